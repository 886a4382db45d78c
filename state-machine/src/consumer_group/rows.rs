//! The replicated rows of consumer groups, typed.

use std::ops::ControlFlow;

use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{
    BoundaryHash, Direction, EventId, KeyRange, Overlay, Position, Read,
    tables::{self, GroupPlace, GroupRow},
};

use super::{GroupDefinition, GroupLife};
use crate::{
    context::{position_from_record, position_to_record},
    fault::Fault,
    positions::place_from_record,
};

/// A consumer group as all replicas know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// Which life of which group of which boundary it is.
    pub life: GroupLife,
    /// What was asked for.
    pub definition: GroupDefinition,
    /// Replicated time of its creation, milliseconds since 1970.
    pub created_at_ms: u64,
    /// It was deleted, and its rows are being removed: nothing takes effect on it but
    /// [`DeleteGroup`](crate::command::DeleteGroup), until that says that there is no more.
    pub is_deleted: bool,
    /// The definition at its creation, once that was changed. Repeating the creation still succeeds.
    pub original: Option<Box<GroupDefinition>>,
}

impl Group {
    /// The row as it is stored and sent to other nodes; boundary and name are not in it.
    pub fn to_record(&self) -> record::ConsumerGroupRow {
        record::ConsumerGroupRow {
            epoch: self.life.epoch.get(),
            created_at_ms: self.created_at_ms,
            definition: Some(self.definition.to_record()),
            deleted: self.is_deleted,
            revision: self.life.revision,
            original: self.original.as_deref().map(GroupDefinition::to_record),
        }
    }

    /// Reads a row of the group `name`; nothing if it is invalid.
    pub fn from_record(boundary: BoundaryHash, name: &str, row: record::ConsumerGroupRow) -> Option<Self> {
        Some(Self {
            life: GroupLife {
                boundary,
                name: name.to_owned(),
                epoch: EventId::new(row.epoch).ok()?,
                revision: row.revision,
            },
            definition: GroupDefinition::from_record(row.definition?).ok()?,
            created_at_ms: row.created_at_ms,
            is_deleted: row.deleted,
            original: row.original.map(GroupDefinition::from_record).transpose().ok()?.map(Box::new),
        })
    }

    pub(crate) fn store(&self, overlay: &mut Overlay<'_>) {
        let key = tables::group_key(self.life.boundary, &self.life.name);
        overlay.put(key, self.to_record().encode_to_vec());
    }

    pub(super) fn decode(physical: &[u8], value: &[u8]) -> Result<Self, Fault> {
        let (boundary, name) = tables::parse_group_key(physical)?;
        let row: record::ConsumerGroupRow = decode(physical, value)?;
        Self::from_record(boundary, name, row).ok_or_else(|| corrupt(physical, None))
    }
}

/// How far a group has come. The counts are kept with every change, so that reads need not count rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupProgress {
    /// Every matching event up to here, itself included, is settled, or waits for a retry because it was replayed.
    pub floor: Position,
    /// Settled ranges above the floor.
    pub settled: u32,
    /// Events that wait for another delivery.
    pub retries: u32,
    /// Parked events.
    pub parked: u32,
    /// Until the floor gets here, a consumer may hold an event that the group no longer finds. Only ordered groups have it.
    pub lost_to: Option<Position>,
    /// Until this time, a consumer of an ordered group may hold an event under a timeout that was lowered since.
    pub held_until_ms: u64,
}

impl GroupProgress {
    pub(super) fn encode(&self) -> Vec<u8> {
        record::GroupProgressRow {
            floor: Some(position_to_record(self.floor)),
            settled: self.settled,
            retries: self.retries,
            parked: self.parked,
            lost_to: self.lost_to.map(position_to_record),
            held_until_ms: self.held_until_ms,
        }
        .encode_to_vec()
    }

    pub(super) fn decode(physical: &[u8], value: &[u8]) -> Result<Self, Fault> {
        let row: record::GroupProgressRow = decode(physical, value)?;
        let floor = place_from_record(row.floor).map_err(|_| corrupt(physical, None))?;
        let lost_to = row.lost_to.map(position_from_record);
        Ok(Self {
            floor,
            settled: row.settled,
            retries: row.retries,
            parked: row.parked,
            lost_to,
            held_until_ms: row.held_until_ms,
        })
    }
}

/// Every matching event in `(after, to]` is settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettledRange {
    /// It begins after this position.
    pub after: Position,
    /// It ends with this position.
    pub to: Position,
}

impl SettledRange {
    /// The range of one event.
    pub(super) fn of(position: Position) -> Self {
        Self { after: position.just_before(), to: position }
    }

    pub(super) fn decode(physical: &[u8], value: &[u8]) -> Result<Self, Fault> {
        Ok(Self { after: tables::decode_position(value)?, to: tables::parse_group_place(physical)? })
    }
}

/// An event that waits for another delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    /// Where it is. It may have expired since.
    pub position: Position,
    /// How often it was delivered; 0 if it was replayed.
    pub attempts: u32,
    /// It is not delivered before, milliseconds of the replicated clock.
    pub not_before_ms: u64,
}

impl Retry {
    pub(super) fn encode(&self) -> Vec<u8> {
        record::RetryRow { attempts: self.attempts, not_before_ms: self.not_before_ms }.encode_to_vec()
    }

    pub(super) fn decode(physical: &[u8], value: &[u8]) -> Result<Self, Fault> {
        let row: record::RetryRow = decode(physical, value)?;
        let position = tables::parse_group_place(physical)?;
        Ok(Self { position, attempts: row.attempts, not_before_ms: row.not_before_ms })
    }
}

/// An event that is delivered no more until it is replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parked {
    /// Where it is. It may have expired since.
    pub position: Position,
    /// How often it was delivered.
    pub attempts: u32,
    /// What was said of the last delivery, at most [`REASON_BYTES_MAX`](super::REASON_BYTES_MAX) bytes.
    pub reason: String,
    /// When it was parked, milliseconds of the replicated clock.
    pub parked_at_ms: u64,
}

impl Parked {
    pub(super) fn encode(&self) -> Vec<u8> {
        record::ParkedRow {
            attempts: self.attempts,
            reason: self.reason.clone(),
            parked_at_ms: self.parked_at_ms,
        }
        .encode_to_vec()
    }

    pub(super) fn decode(physical: &[u8], value: &[u8]) -> Result<Self, Fault> {
        let row: record::ParkedRow = decode(physical, value)?;
        Ok(Self {
            position: tables::parse_group_place(physical)?,
            attempts: row.attempts,
            reason: row.reason,
            parked_at_ms: row.parked_at_ms,
        })
    }
}

/// Empties the reason of a parked event; whether it had one.
pub(crate) fn erase_reason(
    overlay: &mut Overlay<'_>,
    boundary: BoundaryHash,
    epoch: EventId,
    position: Position,
) -> Result<bool, Fault> {
    let key = tables::group_place_key(boundary, GroupPlace::Parked, epoch, position);
    let Some(row) = overlay.get(&key)? else { return Ok(false) };
    let mut parked = Parked::decode(&key, &row)?;
    let reason = std::mem::take(&mut parked.reason);
    overlay.put(key, parked.encode());
    Ok(!reason.is_empty())
}

/// Whether a row of the table is well formed.
pub(crate) fn is_intact(physical: &[u8], value: &[u8]) -> bool {
    match tables::parse_group_row(physical) {
        Ok(GroupRow::Group) => {
            Group::decode(physical, value).is_ok_and(|group| group.definition.check().is_ok())
        }
        Ok(GroupRow::Progress) => GroupProgress::decode(physical, value).is_ok(),
        Ok(GroupRow::Place(GroupPlace::Settled)) => SettledRange::decode(physical, value).is_ok(),
        Ok(GroupRow::Place(GroupPlace::Retry)) => Retry::decode(physical, value).is_ok(),
        Ok(GroupRow::Place(GroupPlace::Parked)) => Parked::decode(physical, value).is_ok(),
        Err(_) => false,
    }
}

/// Reads rows of `range` in ascending order until `take` has enough.
pub(super) fn visit<T>(
    source: &(impl Read + ?Sized),
    range: &KeyRange,
    decode: impl Fn(&[u8], &[u8]) -> Result<T, Fault>,
    mut take: impl FnMut(T) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let mut fault = None;
    if !range.is_empty() {
        source.scan(range, Direction::Ascending, &mut |physical, value| match decode(physical, value) {
            Ok(row) => take(row),
            Err(error) => {
                fault = Some(error);
                ControlFlow::Break(())
            }
        })?;
    }
    fault.map_or(Ok(()), Err)
}

/// The places of one kind of a group from `from` on, itself included.
pub(super) fn places_from(
    boundary: BoundaryHash,
    place: tables::GroupPlace,
    epoch: EventId,
    from: Position,
) -> KeyRange {
    let whole = tables::group_places_range(boundary, place, epoch);
    KeyRange { lower: Some(tables::group_place_key(boundary, place, epoch, from)), upper: whole.upper }
}

fn decode<M: Message + Default>(physical: &[u8], value: &[u8]) -> Result<M, Fault> {
    M::decode(value).map_err(|source| corrupt(physical, Some(source)))
}

fn corrupt(physical: &[u8], source: Option<prost::DecodeError>) -> Fault {
    Fault::CorruptRow { table: "consumer groups", key: physical.to_vec(), source }
}
