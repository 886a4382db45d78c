//! Holds this node's leases and runs the duties that only one node may run, such as relays and provisioning.
//!
//! A holder believes in its lease for four fifths of the time that the lease runs, counted from before it sent the last
//! renewal that succeeded, by a clock that goes on while the machine sleeps. A duty is ended when that time is over, so
//! before the lease expires; and whatever it still proposes carries the epoch, which apply compares.
//!
//! **Invariant**: belief is never extended by an answer alone: what counts is when the question was sent.

mod duty;
mod grant;
mod holder;
mod revoker;

pub use grant::HeldLease;
pub use holder::{AcquireError, LeaseHolder, Options};
pub(crate) use revoker::{ARCHIVE_LEASE, PROVISIONING_LEASE};
