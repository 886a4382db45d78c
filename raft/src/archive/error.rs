//! Why the archive cannot be written or read. No error contains a key or a credential.

use std::{io, sync::Arc};

use tidemark_state_machine::Fault;

use crate::{
    backup::{ReadError, RestoreError},
    error::StartError,
};

/// What has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("cannot {action} {name} in the archive: {source}")]
    Store { action: &'static str, name: String, source: io::Error },
    #[error("the archive's object {name} {damage}")]
    Object { name: String, damage: Damage },
    #[error("the archive has no records: check archive.url; `tidemark archive start` begins a new archive")]
    Empty,
    #[error("another writer has added to the archive")]
    Overtaken,
    #[error("another cluster has superseded this one: the archive is at timeline {0}")]
    Superseded(u64),
    /// The request or the settings do not fit the archive. The text says what to do.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    State(#[from] Fault),
    #[error(transparent)]
    Log(#[from] Arc<crate::log::Error>),
    #[error(transparent)]
    Directory(Box<RestoreError>),
}

/// What is wrong with an object. The texts continue its name.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum Damage {
    #[error("is missing")]
    Missing,
    #[error("was not written by Tidemark, or is truncated")]
    Foreign,
    #[error("has format {0}, which needs a newer release")]
    Format(u32),
    #[error("needs feature level {0}: upgrade this node")]
    Level(u32),
    #[error("is encrypted with the key {0:016x}, which archive.key_file does not have")]
    Key(u64),
    #[error("was altered, or written under another name")]
    Altered,
    #[error("does not continue the object before it: one of them is from another archive")]
    Chain,
    #[error("cannot be decoded")]
    Undecodable,
    #[error("does not match the replayed log")]
    Digest,
    #[error("is not a valid part of its base: {0}")]
    Base(ReadError),
}

impl Damage {
    pub(super) fn of(self, name: impl Into<String>) -> Error {
        Error::Object { name: name.into(), damage: self }
    }
}

impl From<tidemark_storage::error::Error> for Error {
    fn from(error: tidemark_storage::error::Error) -> Self {
        Self::State(error.into())
    }
}

impl From<RestoreError> for Error {
    fn from(error: RestoreError) -> Self {
        Self::Directory(Box::new(error))
    }
}

impl From<StartError> for Error {
    fn from(error: StartError) -> Self {
        RestoreError::from(error).into()
    }
}
