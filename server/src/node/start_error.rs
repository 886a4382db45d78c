//! Why a node does not start.

use std::path::PathBuf;

use tidemark_proto::ApiError;
use tidemark_raft::{error::StartError as GroupError, network::tls::CertificateError};
use tidemark_storage::space::Shortage;

use super::{TlsError, membership::removal};
use crate::{config::Address, relay};

/// Why a node could not be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// An address could not be listened on.
    #[error("listen on {address}: {source}")]
    Listen {
        /// The address.
        address: Address,
        /// What happened.
        source: std::io::Error,
    },
    /// The engine could not be set up.
    #[error("set up the storage engine: {0}")]
    Engine(#[source] tidemark_storage::error::Error),
    /// The threads of consensus could not be started.
    #[error("start the threads of consensus: {0}")]
    Threads(#[source] std::io::Error),
    /// The disk of the data directory is full.
    #[error("the disk of {} is full: {shortage}; free space there, then start the node again", path.display())]
    DiskFull {
        /// The data directory.
        path: PathBuf,
        /// What a node needs to go on, and what there is.
        shortage: Shortage,
    },
    /// A file with a certificate or a key cannot be read.
    #[error("{source}")]
    CertificateFile {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// Other members could not be shown or checked with what `peer_tls` names.
    #[error("cannot use the files of [peer_tls]: {0}")]
    Certificates(#[from] CertificateError),
    /// Clients could not be served with what `tls` names.
    #[error("{0}")]
    Tls(#[from] TlsError),
    /// The Raft group could not be started.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The way to NATS could not be set up.
    #[error(transparent)]
    Nats(#[from] relay::ConnectError),
    /// The cluster does not take the node in.
    #[error("join the cluster at {address}: {source}")]
    Join {
        /// The member that was asked.
        address: Address,
        /// Why.
        source: ApiError,
    },
    /// A private directory in memory could not be made.
    #[error("make a directory in memory at {}: {source}", path.display())]
    MemoryDirectory {
        /// The directory.
        path: PathBuf,
        /// What happened.
        source: std::io::Error,
    },
    /// The process ran out of something while it started.
    #[error("the start was interrupted")]
    Interrupted,
}

impl StartError {
    /// Whether the cluster has removed this node.
    pub fn is_removed(&self) -> bool {
        matches!(self, Self::Join { source, .. } if removal::says_removed(source))
    }
}
