//! Raft for Tidemark: the only crate that names openraft.
//!
//! [`start`] brings up one group on this node and returns its [`Handle`]; nothing of openraft shows outside.
//!
//! **Invariant**: the segment log is the only write-ahead log. State is committed to the database without a sync
//! and replayed from the log after a crash.

pub mod archive;
pub mod backup;
mod barrier;
mod catch_up;
pub mod clocks;
mod convert;
mod counters;
mod database;
pub mod disk_health;
mod drain;
pub mod environment;
pub mod error;
pub mod examination;
mod files;
mod force_new;
pub mod founding;
mod group;
mod handle;
mod identity;
pub mod log;
mod machine;
mod members;
pub mod network;
pub mod peer;
mod progress;
pub mod scrub;
pub mod snapshot;
pub mod space;
pub mod stores;
pub mod types;
pub mod vfs;
pub mod wake_ups;

pub use convert::{log_id_from_record, log_id_to_record};
pub use counters::RaftCounters;
pub use drain::{Drain, Handover};
pub use force_new::{ForceNewReport, SKIPPED_EVENT_IDS, force_new};
pub use group::{Options, Retention, Timing, start, start_supervised};
pub use handle::{Handle, Leadership, MemberStatus, Proposal, Role, Status};
pub use identity::{Identity, cluster_id};
pub use machine::Commit;
pub use machine::Digests;
pub use members::MemberChange;
pub use openraft_rt_tokio::TokioRuntime;
pub use progress::{
    Progress,
    operations::{Operation, Operations},
};

/// The runtime of simulations: tokio with a seeded generator for everything that consensus draws at random.
pub type SimulatedRuntime = openraft_rt::deterministic_rng::DeterministicRng<TokioRuntime>;
