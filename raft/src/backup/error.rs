//! Why a backup cannot be read.

use std::io;

use tidemark_state_machine::StateDigest;

use super::FORMAT_VERSION;
use crate::snapshot::BlockError;

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file could not be read.
    #[error("cannot read it: {0}")]
    Io(#[source] io::Error),
    /// The file begins with something else.
    #[error("it is not a backup file")]
    NoBackup,
    /// Another release wrote it.
    #[error(
        "it has format {found}, this release reads format {FORMAT_VERSION}: use the release that wrote it"
    )]
    Unsupported {
        /// The format of the file.
        found: u32,
    },
    /// The file is not as it was written.
    #[error("it is damaged at byte {offset}: {damage}")]
    Damaged {
        /// Where the part begins that is not intact.
        offset: u64,
        /// What is wrong with it.
        damage: Damage,
    },
}

/// What is wrong with a part of a backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The file is incomplete or was truncated.
    #[error("the file ends before the backup does")]
    CutOff,
    /// Something in this part was changed.
    #[error("wrong checksum")]
    Checksum,
    /// A part that does not belong here.
    #[error("a record is of an unexpected kind")]
    Misplaced,
    /// The checksum is right, but the content cannot be decoded.
    #[error("it cannot be decoded")]
    Undecodable,
    /// Rows cannot be unpacked.
    #[error(transparent)]
    Block(#[from] BlockError),
    /// Rows are missing, repeated or in another order.
    #[error("the rows are not in order")]
    Order,
    /// Every replica derives such rows for itself.
    #[error("it holds a replica-local row, which no backup may contain")]
    LocalRow,
    /// The rows are not those that were written.
    #[error("the digest of the rows is {found}, it should be {wanted}")]
    Digest {
        /// That of the rows in the file.
        found: StateDigest,
        /// That of the trailer.
        wanted: StateDigest,
    },
    /// The header is that of another backup.
    #[error("the header does not match the rows")]
    Header,
    /// The file has bytes after the trailer.
    #[error("the file has data after the end of the backup")]
    Trailing,
}
