//! What only a leader does, and how other nodes reach it.
//!
//! `router → checker → sequencer` on the leader, `router → forwarder ⇒ accept → checker → sequencer` from another node.

mod accept;
mod catalog;
mod checker;
mod clock;
pub mod conditional;
mod fair_queue;
pub mod features;
mod forwarder;
mod groups;
pub mod janitor;
mod router;
mod sequencer;
mod work;

pub use accept::accept;
pub use catalog::catalog_request;
pub use checker::{Checker, Options as CheckerOptions};
pub use clock::ClockOptions;
pub(crate) use clock::{LeaderClock, Leading};
pub use groups::{GroupAnswer, GroupWork};
pub use router::Router;
pub(crate) use router::api_error;
pub use sequencer::{Options as SequencerOptions, Sequencer, SequencerStats, Single};
pub use work::{Answer, SubmitError, Work};
