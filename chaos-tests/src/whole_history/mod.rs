//! Whole histories: a shop uses many features on the same events, and three rules judge what it was told.
//!
//! [`play`] knows its cluster only as a [`Site`], and writes a [`Record`]. [`judge()`] knows only that record.
//!
//! **Invariant**: the judge and the record use no code of the product.

mod features;
mod judge;
mod planted;
mod record;
mod workload;

pub use features::{Feature, Meetings};
pub use judge::judge;
pub use record::Record;
pub use workload::play;

use crate::workloads::Nodes;

/// Where a history takes place: the nodes, and what no request can do to them. An error ends the run.
pub trait Site {
    /// How requests reach it.
    type Nodes: Nodes;

    /// The nodes that serve now.
    fn nodes(&self) -> &Self::Nodes;

    /// A token that may do everything, also after a restore.
    fn admin_token(&self) -> String;

    /// Begins faults that end by themselves.
    fn disturb(&mut self);

    /// Waits until the faults have ended and all nodes have caught up.
    fn calm(&mut self) -> impl Future<Output = Result<(), String>>;

    /// Lets a node fall so far behind that it needs a snapshot. Returns whether it has installed one.
    fn send_snapshot(&mut self) -> impl Future<Output = Result<bool, String>>;

    /// Replaces the cluster by one that begins with this backup.
    fn restore(&mut self, backup: &[u8]) -> impl Future<Output = Result<(), String>>;

    /// Everything that the nodes store, uncompressed, in named pieces.
    ///
    /// # Errors
    ///
    /// If it cannot be read.
    fn files(&self) -> Result<Vec<(String, Vec<u8>)>, String>;
}
