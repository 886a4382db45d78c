//! Retention moves a boundary's cut, [`Boundary::removed_to`]: every event up to it is gone (ADR 035).
//!
//! **Invariant**: the cut never goes back and passes no hold. A reader gets every event or an error, and so does a condition
//! that names a position.

mod gap;
mod holds;
mod plan;
mod policy;
mod preview;
mod restored;
pub(crate) mod upgrade;

use tidemark_storage::{Position, Read, tables};

pub use gap::{Gap, gap};
pub use holds::{Hold, HoldKind, holds};
pub(crate) use holds::{of_groups, of_readers, pending_holds};
pub(crate) use plan::{Excess, remaining};
pub use plan::{has_aged, next_step, removes_expired};
pub use policy::{CLOCK_JUMP_MS_MAX, RetentionPolicy, TrimState};
pub use preview::{Preview, Release, preview, preview_release};
pub use restored::restored_row;

use crate::{
    boundary::{Boundary, BoundaryDefinition, Retention},
    context::{Observation, ObservationKind},
    fault::Fault,
    scan::first_key,
    seeded,
};

/// The `actual` of a conflict whose observation names a removed position. No event has this position.
pub const REMOVED: Position = Position::START;

impl BoundaryDefinition {
    /// Whether retention removes events, unless it is paused.
    pub fn removes_events(&self) -> bool {
        self.retention == Retention::UntilSettled || self.policy.has_limit()
    }

    /// Whether the owner has accepted that conditions see only the remaining events.
    pub fn accepts_partial_history(&self) -> bool {
        self.retention == Retention::UntilSettled || self.policy.partial_history
    }

    /// Whether it may remove an event that `before` keeps.
    pub fn is_tighter_than(&self, before: &Self) -> bool {
        let is_lower =
            |(new, old): (Option<u64>, Option<u64>)| new.is_some_and(|new| old.is_none_or(|old| new < old));
        (self.retention, before.retention) == (Retention::UntilSettled, Retention::Everything)
            || self.policy.limits().into_iter().zip(before.policy.limits()).any(is_lower)
    }
}

impl Boundary {
    /// The cut, if any event was removed.
    pub fn cut(&self) -> Option<Position> {
        (self.removed_to != Position::NONE).then_some(self.removed_to)
    }

    /// Whether a reader that continues after `position` would skip removed events. The start means the oldest remaining one.
    pub fn has_gap_after(&self, position: Position) -> bool {
        Position::START < position && position < self.removed_to && !seeded!(GapUntold)
    }

    /// Whether conditions could hold only because events are missing, which the owner has not accepted.
    pub(crate) fn refuses_conditions(&self) -> bool {
        (self.definition.policy.has_limit() || self.cut().is_some())
            && !self.definition.accepts_partial_history()
    }

    /// Whether the observation depends on removed events.
    pub(crate) fn cuts_off(&self, observation: &Observation, kind: ObservationKind) -> bool {
        needs_events_after(observation, kind).is_some_and(|position| position < self.removed_to)
            && !(seeded!(AfterIgnoresCut) && kind == ObservationKind::After)
    }
}

/// The position after which an observation needs all events; nothing if it is about whatever remains.
pub(crate) fn needs_events_after(observation: &Observation, kind: ObservationKind) -> Option<Position> {
    (observation.position > Position::START).then(|| match kind {
        ObservationKind::Latest => observation.position.just_before(),
        ObservationKind::After => observation.position,
    })
}

/// Whether `wanted` would refuse conditions although `boundary` has stored some.
pub fn breaks_conditions(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    wanted: &BoundaryDefinition,
) -> Result<bool, Fault> {
    Ok(wanted.policy.has_limit() && !wanted.accepts_partial_history() && has_conditions(source, boundary)?)
}

fn has_conditions(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<bool, Fault> {
    let hash = boundary.hash();
    Ok(first_key(source, &tables::boundary_range(tables::WRITE_CONTEXTS, hash))?.is_some()
        || first_key(source, &tables::pending_from(hash, Position::START))?.is_some())
}
