//! The archive: backups of the whole state (*bases*) and the log after them, encrypted, in an object store (ADR 051).
//!
//! **Invariant**: objects are created and never overwritten. Records have consecutive numbers and name the hash of their
//! predecessor, so rival writers collide, and a replay is exact or fails.

mod base;
mod costs;
mod error;
mod hold;
mod keys;
mod listing;
mod objects;
mod parts;
mod plan;
mod reach;
mod record;
mod repair;
mod replay;
mod restore;
mod sharing;
mod standby;
mod standby_file;
#[cfg(test)]
mod tests;
mod tidy;
mod timelines;
mod tip;
mod upkeep;
mod verify;
mod writer;

pub use costs::{Costs, Restorable};
pub use error::{Damage, Error};
pub(crate) use hold::Hold;
pub use keys::{KeySource, Keys};
pub use objects::{Archive, Persistence, RESPONSE_TIMEOUT, Store};
pub use plan::{Plan, Wanted};
#[doc(hidden)]
pub use record::fuzz;
pub use replay::{Replay, Stop};
pub use restore::Restoring;
pub use standby::{Standby, Step};
pub use standby_file::read_standby_file;
pub use timelines::Policy;
pub use tip::Tip;
pub use verify::Verified;
pub use writer::{NewBase, Shipped, Writer};

/// The Raft group whose objects these are.
const GROUP: u32 = 0;

type Result<T, E = Error> = std::result::Result<T, E>;
