//! The outcomes of the commands of consumer groups.

use tidemark_storage::Position;

use crate::consumer_group::{Group, definition::GroupDefinitionError};

/// The answer to the creation or update of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CreateGroupOutcome {
    /// It was created or updated.
    Created(Group),
    /// A group of this name and definition was there already, wherever it began.
    AlreadyExists(Group),
    /// Nothing was created.
    Rejected(GroupRejection),
}

/// Why a consumer group was not created or updated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupRejection {
    /// The definition is invalid.
    Definition(GroupDefinitionError),
    /// The boundary is gone, or it is another one of the same name by now.
    BoundaryGone,
    /// A group of this name exists with another definition.
    GroupExists,
    /// The rows of a deleted group of this name are still being removed.
    BeingDeleted,
    /// The boundary has [`crate::consumer_group::GROUPS_MAX`] groups.
    TooManyGroups,
    /// The start position is after the end of the boundary.
    Beyond {
        /// Bucket of the clock and last event id.
        frontier: Position,
    },
    /// The start position is before the cut.
    Removed {
        /// The cut.
        removed_to: Position,
    },
    /// The group to update is gone, or has another revision.
    Outdated,
    /// A rewind would move the floor forward.
    AfterFloor {
        /// The floor.
        floor: Position,
    },
    /// The group has too many settled ranges to be rewound in one step.
    TooManyRanges,
}

/// The answer to the deletion of a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteGroupOutcome {
    /// It is deleted.
    Deleted {
        /// Whether there are more rows of it: the command is to be proposed again.
        more: bool,
    },
    /// This life of the group is over, or its boundary is gone.
    GroupGone,
}

/// The answer to the settlements of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupSettled {
    /// For each settlement, in order.
    Answered(Vec<SettleOutcome>),
    /// This life of the group is over, or its boundary is gone. Nothing was written.
    GroupGone,
}

/// The answer to one settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettleOutcome {
    /// It is settled, waits for its next attempt, or is parked, as was asked for.
    Done,
    /// It was the last attempt, so the event is parked.
    ParkedAfterLast,
    /// The event was settled or parked before.
    AlreadySettled,
    /// There is no event any more, so there is nothing left to do.
    EventGone,
    /// Nothing was changed.
    Rejected(SettleRejection),
}

/// Why an event was not settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettleRejection {
    /// The settlement is about another attempt than the present one.
    Stale {
        /// Number of failed attempts; the current attempt is the next one.
        attempts: u32,
    },
    /// The position is after the end of the boundary.
    Beyond {
        /// Bucket of the clock and last event id.
        frontier: Position,
    },
    /// The group keeps as much as it may: [`SETTLED_MAX`](crate::consumer_group::SETTLED_MAX) ranges, which are to be joined,
    /// [`PARKED_MAX`](crate::consumer_group::PARKED_MAX) parked events, or twice `max_in_flight` retries.
    Full,
}

/// The answer to the advance of one floor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FloorOutcome {
    /// What was named is settled.
    Advanced {
        /// The floor now.
        floor: Position,
        /// Only a part of it was done: the same is to be proposed again.
        more: bool,
    },
    /// An event there waits for another delivery. Nothing was changed.
    Unsettled {
        /// The first such event.
        position: Position,
    },
    /// The position is after the end of the boundary.
    Beyond {
        /// Bucket of the clock and last event id.
        frontier: Position,
    },
    /// The group has [`SETTLED_MAX`](crate::consumer_group::SETTLED_MAX) settled ranges, and this would be one more.
    Full,
    /// This life of the group is over, or its boundary is gone.
    GroupGone,
}

/// The answer to the replay or the purge of parked events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParkedOutcome {
    /// It was done.
    Done {
        /// Events that are parked no more.
        count: u32,
        /// The first event of the range that is still parked, if there is one. Of a replay it may have to wait until
        /// fewer than `max_in_flight` events wait for another delivery.
        next: Option<Position>,
    },
    /// This life of the group is over, or its boundary is gone.
    GroupGone,
}

/// The answer to the removal of settled events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoveSettledOutcome {
    /// Events were removed, unless there was none to remove.
    Removed {
        /// Whether there may be more.
        more: bool,
    },
    /// The boundary is gone, or it is another one of the same name by now.
    BoundaryGone,
}
