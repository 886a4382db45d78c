//! Backups: the replicated state at one entry of the log, in a file that depends on neither engine nor cluster.
//!
//! The rows are those of a snapshot, in the same blocks and with the same digest. [`Encoder`] writes the file piece by
//! piece from a view of the database, [`Reader`] checks everything in it, and [`restore`](restore()) makes a data
//! directory of it.
//!
//! **Invariant**: a restored state begins a new cluster. It keeps neither the members nor the leases of the old
//! one, and neither a member of the old cluster nor one that was not restored from the same state can take part in
//! the new one.

mod encoder;
mod error;
mod frame;
pub(crate) mod point;
mod reader;
pub(crate) mod restore;
#[cfg(test)]
mod tests;

pub use encoder::Encoder;
pub use error::{Damage, ReadError};
pub use reader::Reader;
pub use restore::{Error as RestoreError, Restored, Target, restore};
pub use tidemark_proto::record::BackupHeader as Header;

/// Version of the file's format.
pub const FORMAT_VERSION: u32 = 1;

/// How long a receiver may take for one piece of a backup, whose view holds the database back meanwhile.
pub const STALL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);
