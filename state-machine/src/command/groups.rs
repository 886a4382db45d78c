//! The commands of consumer groups, and their conversion from and to what is logged.

use tidemark_proto::record::{self, settlement::Verdict as VerdictRecord};
use tidemark_storage::{BoundaryHash, EventId, Position};

use super::{checked_id, checked_time};
use crate::{
    consumer_group::{GroupDefinition, GroupLife},
    context::position_to_record,
    fault::Malformed,
    positions::place_from_record,
};

/// Creates a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateGroup {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// Consumed whether or not the group is created; its epoch.
    pub event_id: EventId,
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The incarnation of the boundary that the request was checked against.
    pub incarnation: EventId,
    /// What to create.
    pub definition: GroupDefinition,
    /// Delivery starts after this position; `None`: new events only. Ignored if the group exists.
    pub start: Option<Position>,
}

/// Deletes a consumer group and removes its next rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteGroup {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// The group.
    pub group: GroupLife,
}

/// Settles deliveries of any number of consumer groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settle {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// In the order in which they are answered.
    pub groups: Vec<GroupSettlements>,
}

/// The settlements of one consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSettlements {
    /// The group.
    pub group: GroupLife,
    /// In the order in which they take effect and are answered.
    pub settlements: Vec<Settlement>,
}

/// The result of delivering one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settlement {
    /// Where the event is.
    pub position: Position,
    /// What is said of it.
    pub verdict: Verdict,
}

/// What a consumer, or the leader for it, says of a delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The event is done with, whichever attempt it was.
    Ack,
    /// The attempt failed. After the last one that the group allows the event is parked.
    Nack {
        /// Which attempt, from 1.
        attempt: u32,
        /// The next one is not before, milliseconds of the replicated clock.
        retry_at_ms: u64,
        /// Why; kept if the event is parked.
        reason: String,
    },
    /// The event is not delivered again until it is replayed.
    Park {
        /// Which attempt it was, from 1.
        attempt: u32,
        /// Why.
        reason: String,
    },
}

/// Says that nothing is left to deliver in parts of boundaries, also where no event matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceFloors {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// In the order in which they are answered.
    pub advances: Vec<FloorAdvance>,
}

/// Every event after one position up to another is settled, or does not match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FloorAdvance {
    /// The group.
    pub group: GroupLife,
    /// Where that begins; `None`, or below the floor: at the floor, which moves. Above it, what is settled there
    /// becomes one range, so that one event that waits does not let the rows of those after it pile up.
    pub after: Option<Position>,
    /// Where it ends, itself included; not beyond the frontier.
    pub to: Position,
}

/// Parked events of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParkedRange {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// The group.
    pub group: GroupLife,
    /// None before this position.
    pub first: Position,
    /// None after this position.
    pub last: Position,
}

impl CreateGroup {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::CreateGroup {
        record::CreateGroup {
            time_ms: self.time_ms,
            event_id: self.event_id.get(),
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            definition: Some(self.definition.to_record()),
            start: self.start.map(position_to_record),
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(create: record::CreateGroup) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(create.time_ms)?,
            event_id: checked_id(create.event_id)?,
            boundary: BoundaryHash(create.boundary_hash),
            incarnation: checked_id(create.incarnation)?,
            definition: GroupDefinition::from_record(create.definition.ok_or(Malformed::Group)?)?,
            start: create.start.map(|start| place(Some(start))).transpose()?,
        })
    }
}

impl DeleteGroup {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::DeleteGroup {
        record::DeleteGroup { time_ms: self.time_ms, group: Some(self.group.to_record()) }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(delete: record::DeleteGroup) -> Result<Self, Malformed> {
        Ok(Self { time_ms: checked_time(delete.time_ms)?, group: GroupLife::from_record(delete.group)? })
    }
}

impl Settle {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::Settle {
        let group = |group: &GroupSettlements| record::GroupSettlements {
            group: Some(group.group.to_record()),
            settlements: group.settlements.iter().map(Settlement::to_record).collect(),
        };
        record::Settle { time_ms: self.time_ms, groups: self.groups.iter().map(group).collect() }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(settle: record::Settle) -> Result<Self, Malformed> {
        let group = |group: record::GroupSettlements| {
            let settlements = group.settlements.into_iter().map(Settlement::from_record);
            Ok(GroupSettlements {
                group: GroupLife::from_record(group.group)?,
                settlements: settlements.collect::<Result<_, Malformed>>()?,
            })
        };
        Ok(Self {
            time_ms: checked_time(settle.time_ms)?,
            groups: settle.groups.into_iter().map(group).collect::<Result<_, Malformed>>()?,
        })
    }
}

impl Settlement {
    fn to_record(&self) -> record::Settlement {
        let verdict = match &self.verdict {
            Verdict::Ack => VerdictRecord::Ack(record::Ack {}),
            Verdict::Nack { attempt, retry_at_ms, reason } => VerdictRecord::Nack(record::Nack {
                attempt: *attempt,
                retry_at_ms: *retry_at_ms,
                reason: reason.clone(),
            }),
            Verdict::Park { attempt, reason } => {
                VerdictRecord::Park(record::Park { attempt: *attempt, reason: reason.clone() })
            }
        };
        record::Settlement { position: Some(position_to_record(self.position)), verdict: Some(verdict) }
    }

    fn from_record(settlement: record::Settlement) -> Result<Self, Malformed> {
        let verdict = match settlement.verdict.ok_or(Malformed::Group)? {
            VerdictRecord::Ack(record::Ack {}) => Verdict::Ack,
            VerdictRecord::Nack(nack) => Verdict::Nack {
                attempt: nack.attempt,
                retry_at_ms: checked_time(nack.retry_at_ms)?,
                reason: nack.reason,
            },
            VerdictRecord::Park(park) => Verdict::Park { attempt: park.attempt, reason: park.reason },
        };
        Ok(Self { position: place(settlement.position)?, verdict })
    }
}

impl AdvanceFloors {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::AdvanceFloors {
        let advance = |advance: &FloorAdvance| record::FloorAdvance {
            group: Some(advance.group.to_record()),
            after: advance.after.map(position_to_record),
            to: Some(position_to_record(advance.to)),
        };
        record::AdvanceFloors { time_ms: self.time_ms, advances: self.advances.iter().map(advance).collect() }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(advance: record::AdvanceFloors) -> Result<Self, Malformed> {
        let one = |advance: record::FloorAdvance| {
            Ok(FloorAdvance {
                group: GroupLife::from_record(advance.group)?,
                after: advance.after.map(|after| place(Some(after))).transpose()?,
                to: place(advance.to)?,
            })
        };
        Ok(Self {
            time_ms: checked_time(advance.time_ms)?,
            advances: advance.advances.into_iter().map(one).collect::<Result<_, Malformed>>()?,
        })
    }
}

impl ParkedRange {
    /// The range as it is forwarded and logged.
    pub fn to_record(&self) -> record::ParkedRange {
        record::ParkedRange {
            time_ms: self.time_ms,
            group: Some(self.group.to_record()),
            first: Some(position_to_record(self.first)),
            last: Some(position_to_record(self.last)),
        }
    }

    /// Reads a forwarded or logged range.
    pub fn from_record(range: record::ParkedRange) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(range.time_ms)?,
            group: GroupLife::from_record(range.group)?,
            first: place(range.first)?,
            last: place(range.last)?,
        })
    }
}

fn place(position: Option<record::Position>) -> Result<Position, Malformed> {
    place_from_record(position).map_err(|_| Malformed::Group)
}
