//! Snapshots: a sorted, engine-neutral stream of rows in checksummed, compressed blocks.
//!
//! Nothing is stored: a snapshot is a view of the database that is encoded while it is sent. Rows that a replica
//! derives for itself (index rows, `local/`) stay out. The receiver builds a fresh database beside its own and
//! switches to it only when every row is there and the digest agrees.
//!
//! Members with the same engine and release exchange the files of a checkpoint instead, if the engine has them (ADR 063).

pub(crate) mod block;
mod rate_limit;
mod receive;
pub(crate) mod rows;
mod send;
pub(crate) mod send_files;

use std::sync::Arc;

use tidemark_state_machine::command::FEATURE_LEVEL;
use tidemark_storage::contract::{Db, Snapshot};

pub use block::{BLOCK_BYTES_MAX, BlockError};
pub use rate_limit::RateLimit;
pub(crate) use rate_limit::transfer_time;
pub(crate) use receive::{Received, Receiver, Reception};
pub(crate) use send::send;

use crate::{
    database::Databases,
    types::{LogId, StoredMembership, Vote},
};

/// Version of the stream's format.
pub(crate) const FORMAT_VERSION: u32 = 1;

/// Members with the same text can open each other's files. Nothing if `db` has none to share. Blocks on disk.
fn file_format(db: &dyn Db) -> Option<String> {
    db.files().map(|_| format!("{} {} {FEATURE_LEVEL}", db.engine(), env!("CARGO_PKG_VERSION")))
}

/// How snapshots are sent.
#[derive(Clone, Debug)]
pub struct Options {
    /// A block is closed when its rows reach this many bytes; a larger row has a block of its own.
    pub block_bytes: usize,
    /// The stream is slowed down to this rate, so that it leaves room for appends.
    pub bytes_per_second: u64,
}

/// What openraft hands around as a snapshot.
pub enum SnapshotData {
    /// A view to send.
    Source(Source),
    /// A database to switch to.
    Received(Box<Received>),
}

/// A view of the state at one applied log id.
pub struct Source {
    pub(crate) snapshot: Arc<dyn Snapshot>,
    /// Where a checkpoint of this state or a later one comes from.
    pub(crate) databases: Option<Arc<Databases>>,
}

/// What a stream begins with.
#[derive(Clone)]
pub(crate) struct Header {
    pub(crate) cluster_id: [u8; 16],
    pub(crate) group_id: u32,
    pub(crate) vote: Vote,
    pub(crate) meta_log_id: Option<LogId>,
    pub(crate) membership: StoredMembership,
}
