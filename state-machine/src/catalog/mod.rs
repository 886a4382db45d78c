//! The catalog: which boundaries there are, as events of a boundary of its own.
//!
//! Every change is an event in `tidemark_admin`, written like any other event: under observations, so that two
//! changes of one boundary cannot both be based on the same state. From these events apply derives the rows of the
//! boundaries, which everything else goes by. A change that does not fit to the row is refused, whatever its
//! observations say.
//!
//! ```text
//!            Created              Activated               Deactivated               Deleted
//! (nothing) ─────────► provisioning ─────────► active ───────────────► inactive ─────────────► deleted
//!     ▲                  │      ▲                                        ▲  (erased step by step)  │
//!     │                  └──────┼──► failed ───────────────────────────┘                         │
//!     │      ProvisioningFailed └──────┘ Created (retry)                                          │
//!     └───────────────────────────────────────────────────────────────── Created ◄───────────────┘
//! ```
//!
//! A boundary of another cluster begins with `ImportBegun`, gets its rows, and is provisioned after `Imported`.
//!
//! **Invariant**: each life of a boundary has an incarnation, the event id of its `BoundaryCreated`. Whatever names
//! another one is refused, so nothing of one life reaches the next.

pub mod archive;
mod change;
mod event;
pub mod schemas;

use tidemark_storage::BoundaryHash;

pub(crate) use change::{admit, begin_life, take_effect};
pub(crate) use event::to_save;
pub use event::{BoundaryLife, CatalogEvent, MalformedCatalogEvent, NAME_ATTRIBUTE};

/// The boundary whose events are the catalog. It comes with the cluster.
pub const ADMIN_BOUNDARY: &str = tidemark_proto::names::ADMIN_BOUNDARY;

/// The hash of [`ADMIN_BOUNDARY`].
pub fn admin_hash() -> BoundaryHash {
    BoundaryHash::of(ADMIN_BOUNDARY)
}
