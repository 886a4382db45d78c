//! Whole histories: a shop uses many features on the same events, and rules judge what it was told.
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
pub(crate) use judge::{SERVES_WITHIN, stops_within};
pub use record::Record;
pub(crate) use record::{SiteName, SiteStep};
pub use workload::{play, play_on_two_sites};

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

/// Two sites with one archive. As a [`Site`], they are the one that serves, and a restore goes to the other one.
pub trait Sites: Site {
    /// Archives everything so far, and nothing from then on.
    fn isolate(&mut self) -> impl Future<Output = Result<(), String>>;

    /// Promotes the other site. Unless this one is isolated, nothing is lost.
    fn fail_over(&mut self) -> impl Future<Output = Result<(), String>>;

    /// Gives the archive to the site that was restored.
    fn take_over(&mut self) -> impl Future<Output = Result<(), String>>;
}
