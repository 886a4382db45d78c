//! Consumer groups: which events each has settled, which wait for another delivery, and which are parked.
//!
//! ```text
//!                 floor
//!  ─────────────────┼───────────(═══════]──────(═]─────(════]────────► positions
//!  settled, but for │   open     settled  open      retry      open
//!  replayed events  │
//! ```
//!
//! Everything up to the floor is settled, and so is what lies in a range above it. A retry says that an event waits for
//! another delivery, and how many it had; a failover does not forget that. Whatever else is above the floor is open:
//! not delivered, or in the hands of a consumer, which only the leader knows. A parked event is settled and remembered.
//! One that is replayed becomes a retry again, wherever the floor is by then.
//!
//! Open events and retries separate the ranges, so `max_in_flight` + 1 ranges are enough. The leader merges them,
//! because only it knows that no event between two of them matches.
//!
//! **Invariant**: above the floor no retry lies in a settled range, and neither floor nor range passes one.
//!
//! **Invariant**: nothing is settled beyond the frontier. What becomes visible later sorts after it, so no event is
//! settled before it was there.

mod backlog;
pub mod definition;
mod losses;
mod places;
mod ranges;
mod read;
mod retention;
mod rows;

use std::sync::Arc;

use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId};

use crate::{
    boundary::{Boundary, BoundaryState},
    command::checked_id,
    fault::{Fault, Malformed},
    seeded,
    state::State,
};

pub use backlog::{Backlog, Counted};
pub use definition::GroupDefinition;
pub(crate) use losses::Expiries;
pub use losses::may_have_lost;
pub(crate) use places::{GroupPlaces, Joined};
pub use read::{
    GroupPage, ParkedPage, SettledPage, Unfinished, group, groups, parked, progress, retries, retries_due,
    settled, unfinished,
};
pub use retention::removable;
pub use rows::{Group, GroupProgress, Parked, Retry, SettledRange};
pub(crate) use rows::{erase_reason, is_intact};

/// Maximum number of groups of one boundary, including those whose rows are being removed. Each gets every event,
/// so a much higher limit would cost more than the boundary itself.
pub const GROUPS_MAX: usize = 256;

/// Settled ranges that a group keeps above its floor: some 3 MiB. Joined in time they are fewer than `max_in_flight`; a
/// group that reaches this settles nothing more until its ranges are joined. A replay, which may part a range in two, is
/// bounded by `max_in_flight` alone. From feature level 10 on, ordered groups may keep more.
pub const SETTLED_MAX: u32 = 32_768;

/// Maximum number of parked events of a group; a person has to review them. At the limit, events that fail keep
/// waiting.
pub const PARKED_MAX: u32 = 10_000;

/// Length of the reason that is kept with a parked event, in bytes; what is longer is cut.
pub const REASON_BYTES_MAX: usize = 512;

/// One life of a consumer group. A later group of the same name has another epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupLife {
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The name, unique in the boundary.
    pub name: String,
    /// The event id that its creation consumed. An import keeps it, so it does not name the incarnation of the boundary.
    pub epoch: EventId,
    /// Changes and rewinds so far.
    pub revision: u64,
}

impl GroupLife {
    /// The life as it is forwarded and logged.
    pub fn to_record(&self) -> record::GroupLife {
        record::GroupLife {
            boundary_hash: self.boundary.0,
            name: self.name.clone(),
            epoch: self.epoch.get(),
            revision: self.revision,
        }
    }

    /// Reads a forwarded or logged life.
    pub fn from_record(life: Option<record::GroupLife>) -> Result<Self, Malformed> {
        let life = life.ok_or(Malformed::Group)?;
        Ok(Self {
            boundary: BoundaryHash(life.boundary_hash),
            name: life.name,
            epoch: checked_id(life.epoch)?,
            revision: life.revision,
        })
    }
}

impl State<'_> {
    /// The boundary of a group, if it is active and of this incarnation. Commands below feature level 10 name none.
    pub(crate) fn boundary_of(
        &mut self,
        life: &GroupLife,
        incarnation: Option<EventId>,
    ) -> Result<Option<Arc<Boundary>>, Fault> {
        let Some(boundary) = self.boundary(life.boundary)? else { return Ok(None) };
        let is_meant =
            incarnation.is_none_or(|meant| meant == boundary.incarnation) || seeded!(GroupsByEpochAlone);
        Ok((is_meant && boundary.state == BoundaryState::Active).then(|| Arc::clone(boundary)))
    }

    /// The group of this life, with its boundary; nothing if either is gone.
    pub(crate) fn group(
        &mut self,
        life: &GroupLife,
        incarnation: Option<EventId>,
    ) -> Result<Option<(Arc<Boundary>, Group)>, Fault> {
        let Some(boundary) = self.boundary_of(life, incarnation)? else { return Ok(None) };
        let group = group(&self.overlay, life.boundary, &life.name)?;
        Ok(group.filter(|group| group.life == *life && !group.is_deleted).map(|group| (boundary, group)))
    }
}
