//! A whole cluster in one process and one thread, on simulated time, network, disks and clocks.
//!
//! One number, the seed, decides everything: two runs of a seed have the same trace. Consensus, log, state machine,
//! sequencer, router and API are the real ones.
//!
//! **Invariant**: nothing in a simulation reads a real clock, draws an unseeded number or starts a thread.

mod archive;
pub mod clocks;
mod cluster;
mod consumer;
mod contender;
#[cfg(test)]
mod drain;
mod duty;
mod environment;
mod executor;
mod gray;
pub mod histories;
pub mod leases;
mod leftovers;
pub mod lost_leader;
mod nemesis;
mod network;
mod node;
mod nodes;
mod panics;
#[cfg(test)]
mod rejoin;
mod run;
mod scrub;
#[cfg(test)]
mod slow_disks;
mod snapshot;
mod stub;
pub mod sweep;
pub(crate) mod trace;

pub use archive::alone::archive_alone;
pub use consumer::failovers;
pub(crate) use node::CLOCKS;
pub use run::{Failure, Run, Summary, run, run_on, run_with_archive};
pub use snapshot::{slow_snapshot, snapshot_catch_up};
pub use trace::{Step, TraceHash, What};
