//! One step of an erasure, and its conversion from and to what is logged.

use tidemark_proto::record::{self, erased_row::Kind};
use tidemark_storage::{EventId, Position};

use super::checked_id;
use crate::{
    context::position_to_record,
    erasure::{Field, Selection},
    fault::Malformed,
    positions::place_from_record,
};

/// Removes fields from some rows of a boundary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EraseRows {
    /// Consumed in any case. Checks from before it are outdated.
    pub event_id: EventId,
    /// The id of the erasure.
    pub erasure: String,
    /// What events lose.
    pub selection: Selection,
    /// The rows.
    pub targets: Vec<Target>,
}

/// A row to change. An erasure changes them in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// Tags of a write context become `exists`.
    Context {
        /// The position of the save's first event.
        save: Position,
        /// Ascending, counted through all observations.
        tags: Vec<u32>,
    },
    /// The reason of a parked event is emptied.
    Parked {
        /// Of the group.
        epoch: EventId,
        /// Of the event.
        position: Position,
    },
    /// A pending event is dropped.
    Dropped {
        /// Its handle.
        handle: EventId,
        /// The first observation of its `fire_if` that has an erased name.
        observation_index: u32,
    },
    /// The pending event with this handle loses fields.
    Pending(EventId),
    /// The event at this position loses fields.
    Event(Position),
}

impl EraseRows {
    pub(super) fn to_record(&self) -> record::EraseRows {
        let fields = |fields: &[Field]| {
            fields
                .iter()
                .cloned()
                .map(|Field { name, prefix }| record::SelectedField { name, prefix })
                .collect()
        };
        record::EraseRows {
            event_id: self.event_id.get(),
            erasure: self.erasure.clone(),
            fields: fields(&self.selection.fields),
            all_except: fields(&self.selection.all_except),
            rows: self.targets.iter().map(Target::to_record).collect(),
        }
    }

    pub(super) fn from_record(step: record::EraseRows) -> Result<Self, Malformed> {
        let fields = |fields: Vec<_>| {
            fields.into_iter().map(|record::SelectedField { name, prefix }| Field { name, prefix }).collect()
        };
        Ok(Self {
            event_id: checked_id(step.event_id)?,
            erasure: step.erasure,
            selection: Selection { fields: fields(step.fields), all_except: fields(step.all_except) },
            targets: step
                .rows
                .into_iter()
                .map(Target::from_record)
                .collect::<Option<_>>()
                .ok_or(Malformed::Erasure)?,
        })
    }
}

impl Target {
    fn to_record(&self) -> record::ErasedRow {
        let (kind, position, id, indexes) = match self.clone() {
            Self::Context { save, tags } => (Kind::Context, Some(save), EventId::ZERO, tags),
            Self::Parked { epoch, position } => (Kind::Parked, Some(position), epoch, Vec::new()),
            Self::Dropped { handle, observation_index } => {
                (Kind::Dropped, None, handle, vec![observation_index])
            }
            Self::Pending(handle) => (Kind::Pending, None, handle, Vec::new()),
            Self::Event(position) => (Kind::Event, Some(position), EventId::ZERO, Vec::new()),
        };
        record::ErasedRow {
            kind: kind.into(),
            position: position.map(position_to_record),
            id: id.get(),
            indexes,
        }
    }

    fn from_record(row: record::ErasedRow) -> Option<Self> {
        let (position, id) = (place_from_record(row.position).ok(), checked_id(row.id).ok()?);
        Some(match row.kind() {
            Kind::Context if row.indexes.is_sorted() => Self::Context { save: position?, tags: row.indexes },
            Kind::Parked => Self::Parked { epoch: id, position: position? },
            Kind::Dropped => Self::Dropped { handle: id, observation_index: *row.indexes.first()? },
            Kind::Pending => Self::Pending(id),
            Kind::Event => Self::Event(position?),
            Kind::Context | Kind::Unspecified => return None,
        })
    }
}
