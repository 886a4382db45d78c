//! The committed positions of a boundary's readers: named subscribers and the relay.
//!
//! A reader resumes after its stored position. Only a rewind moves that back, so a late or repeated commit does no
//! harm.

use std::ops::ControlFlow;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, Direction, Overlay, Position, Read, tables};

use crate::{
    context::{position_from_record, position_to_record},
    fault::{Fault, Malformed},
    lease::NAME_BYTES_MAX,
};

/// Who commits a position of a boundary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PositionReader {
    /// A subscriber, by its name: 1 to [`NAME_BYTES_MAX`] bytes.
    Subscriber(String),
    /// The relay of the boundary.
    Relay,
    /// A tracked source, by its name. Saves store its position, so it can only be deleted.
    Source(String),
}

impl PositionReader {
    pub(crate) fn kind(&self) -> record::position_commit::Reader {
        match self {
            Self::Subscriber(_) => record::position_commit::Reader::Subscriber,
            Self::Relay => record::position_commit::Reader::Relay,
            Self::Source(_) => record::position_commit::Reader::Source,
        }
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Subscriber(name) | Self::Source(name) => name,
            Self::Relay => "",
        }
    }

    pub(crate) fn new(kind: i32, name: String) -> Result<Self, Malformed> {
        use record::position_commit::Reader;
        match Reader::try_from(kind) {
            Ok(Reader::Subscriber) if (1..=NAME_BYTES_MAX).contains(&name.len()) => {
                Ok(Self::Subscriber(name))
            }
            Ok(Reader::Relay) if name.is_empty() => Ok(Self::Relay),
            Ok(Reader::Subscriber | Reader::Relay | Reader::Source | Reader::Unspecified) | Err(_) => {
                Err(Malformed::Reader)
            }
        }
    }

    pub(crate) fn key(&self, boundary: BoundaryHash) -> Bytes {
        if let Self::Source(name) = self {
            return tables::tracking_key(boundary, name);
        }
        // A kind is a small number.
        tables::position_key(boundary, self.kind() as u8, self.name())
    }
}

/// What a reader has committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommittedPosition {
    /// Everything up to here, itself included, is done with.
    pub position: Position,
    /// When it was committed, milliseconds of the replicated clock.
    pub committed_at_ms: u64,
}

/// Why a subscriber makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriberFailure {
    /// At most [`REASON_BYTES_MAX`](crate::consumer_group::REASON_BYTES_MAX) bytes.
    pub message: String,
    /// The event that it could not handle, if one is the cause.
    pub position: Option<Position>,
    /// Milliseconds of the replicated clock. Apply sets it.
    pub failed_at_ms: u64,
}

impl SubscriberFailure {
    pub(crate) fn to_record(&self) -> record::SubscriberFailure {
        record::SubscriberFailure {
            message: self.message.clone(),
            position: self.position.map(position_to_record),
            failed_at_ms: self.failed_at_ms,
        }
    }

    pub(crate) fn from_record(failure: record::SubscriberFailure) -> Self {
        let record::SubscriberFailure { message, position, failed_at_ms } = failure;
        Self { message, position: position.map(position_from_record), failed_at_ms }
    }
}

impl CommittedPosition {
    pub(crate) fn encode(&self, failure: Option<&SubscriberFailure>) -> Bytes {
        let row = record::CommittedPositionRow {
            position: Some(position_to_record(self.position)),
            committed_at_ms: self.committed_at_ms,
            failure: failure.map(SubscriberFailure::to_record),
        };
        row.encode_to_vec().into()
    }

    fn decode(physical: &[u8], value: &[u8]) -> Result<(Self, Option<SubscriberFailure>), Fault> {
        let corrupt = |source| Fault::CorruptRow { table: "positions", key: physical.to_vec(), source };
        let row = record::CommittedPositionRow::decode(value).map_err(|source| corrupt(Some(source)))?;
        let position = place_from_record(row.position).map_err(|_| corrupt(None))?;
        Ok((
            Self { position, committed_at_ms: row.committed_at_ms },
            row.failure.map(SubscriberFailure::from_record),
        ))
    }
}

/// Whether a row of the table is well formed.
pub(crate) fn is_intact(physical: &[u8], value: &[u8]) -> bool {
    let reader = tables::parse_position_key(physical).ok();
    let reader = reader.and_then(|(_, kind, name)| PositionReader::new(kind.into(), name.to_owned()).ok());
    reader.is_some() && CommittedPosition::decode(physical, value).is_ok()
}

/// Whether the row with this key is of a subscriber.
pub fn is_of_subscriber(physical: &[u8]) -> Result<bool, Fault> {
    let (_, kind, _) = tables::parse_position_key(physical)?;
    Ok(i32::from(kind) == i32::from(record::position_commit::Reader::Subscriber))
}

/// What `reader` has committed in `boundary`; nothing if it never has.
pub fn committed(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    reader: &PositionReader,
) -> Result<Option<CommittedPosition>, Fault> {
    Ok(stored(source, boundary, reader)?.map(|(committed, _)| committed))
}

/// As [`committed`], with the failure that the reader has reported last, unless it has recovered.
pub fn stored(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    reader: &PositionReader,
) -> Result<Option<(CommittedPosition, Option<SubscriberFailure>)>, Fault> {
    let physical = reader.key(boundary);
    source.get(&physical)?.map(|row| CommittedPosition::decode(&physical, &row)).transpose()
}

/// Empties the messages of all failures in `boundary`: each may quote any event.
pub(crate) fn erase_failures(overlay: &mut Overlay<'_>, boundary: BoundaryHash) -> Result<(), Fault> {
    for (reader, committed, failure) in first_stored(overlay, boundary, usize::MAX)? {
        if let Some(mut failure) = failure {
            failure.message.clear();
            overlay.put(reader.key(boundary), committed.encode(Some(&failure)));
        }
    }
    Ok(())
}

/// What all readers of `boundary` have committed, ascending by kind and name.
pub fn all_committed(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
) -> Result<Vec<(PositionReader, CommittedPosition)>, Fault> {
    first_committed(source, boundary, usize::MAX)
}

/// The first `count_max` of [`all_committed`].
pub(crate) fn first_committed(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    count_max: usize,
) -> Result<Vec<(PositionReader, CommittedPosition)>, Fault> {
    let stored = first_stored(source, boundary, count_max)?;
    Ok(stored.into_iter().map(|(reader, committed, _)| (reader, committed)).collect())
}

/// The first `count_max` of [`all_committed`], each with its failure.
pub fn first_stored(
    source: &(impl Read + ?Sized),
    boundary: BoundaryHash,
    count_max: usize,
) -> Result<Vec<(PositionReader, CommittedPosition, Option<SubscriberFailure>)>, Fault> {
    let (mut all, mut fault) = (Vec::new(), None);
    let range = tables::boundary_range(tables::POSITIONS, boundary);
    source.scan(&range, Direction::Ascending, &mut |physical, value| {
        let corrupt = || Fault::CorruptRow { table: "positions", key: physical.to_vec(), source: None };
        let read = || {
            let (_, kind, name) = tables::parse_position_key(physical)?;
            let reader = PositionReader::new(kind.into(), name.to_owned()).map_err(|_| corrupt())?;
            let (committed, failure) = CommittedPosition::decode(physical, value)?;
            Ok((reader, committed, failure))
        };
        match read() {
            Ok(row) => {
                all.push(row);
                if all.len() < count_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            }
            Err(error) => {
                fault = Some(error);
                ControlFlow::Break(())
            }
        }
    })?;
    fault.map_or(Ok(all), Err)
}

/// A place of an event, or before all.
pub(crate) fn place_from_record(position: Option<record::Position>) -> Result<Position, Malformed> {
    let position = position_from_record(position.ok_or(Malformed::Reader)?);
    if position >= Position::START { Ok(position) } else { Err(Malformed::Reader) }
}

/// The number of positions that a boundary stores, but at most `most`.
pub fn count(source: &(impl Read + ?Sized), boundary: BoundaryHash, most: usize) -> Result<usize, Fault> {
    let mut count = 0;
    source.scan(
        &tables::boundary_range(tables::POSITIONS, boundary),
        Direction::Ascending,
        &mut |_, _| {
            count += 1;
            if count < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        },
    )?;
    Ok(count)
}
