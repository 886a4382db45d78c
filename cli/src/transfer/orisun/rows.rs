//! Turns the events of Orisun into stored rows. The same event always gives the same bytes, so an import can be repeated.

use bytes::Bytes;
use prost::Message;
use tidemark_orisun::{COPIED_POSITIONS_END, Data, EVENT_TYPE_KEY, pb};
use tidemark_proto::{record::StoredEvent, v1};
use tidemark_storage::{BoundaryHash, EventKey, Position, tables};

use crate::{exit::CliError, output::printable};

/// Clients for JavaScript hold positions as doubles, and all later events of the cluster get larger ones.
const PREPARE_POSITIONS_END: i64 = 1 << 52;

/// Takes the events of one boundary in their order, from the start of a save on.
pub(super) struct Rows {
    boundary: String,
    hash: BoundaryHash,
    /// Of the first event of the current save.
    save: Position,
    last: Position,
    /// The latest date so far.
    pub(super) latest_ms: u64,
    /// Events whose own field `eventType` is not their type.
    pub(super) own_type_fields: u64,
}

impl Rows {
    pub(super) fn new(boundary: &str) -> Self {
        Self {
            boundary: boundary.to_owned(),
            hash: BoundaryHash::of(boundary),
            save: Position::NONE,
            last: Position::START,
            latest_ms: 0,
            own_type_fields: 0,
        }
    }

    pub(super) fn of(&mut self, event: pb::Event) -> Result<(Bytes, Bytes), CliError> {
        let pb::Position { commit_position, prepare_position } = event.position.unwrap_or_default();
        let (position, id) = (Position { commit_position, prepare_position }, event.event_id.clone());
        self.row(position, event).map_err(|why| {
            CliError::Refused(format!(
                "cannot copy the event {} at {commit_position}/{prepare_position}: {why}",
                printable(&id)
            ))
        })
    }

    fn row(&mut self, position: Position, event: pb::Event) -> Result<(Bytes, Bytes), String> {
        let Position { commit_position, prepare_position } = position;
        if !(0..COPIED_POSITIONS_END).contains(&commit_position)
            || !(0..PREPARE_POSITIONS_END).contains(&prepare_position)
        {
            return Err(
                "its position is out of range; only stores on PostgreSQL and SQLite can be copied".to_owned()
            );
        }
        if position <= self.last {
            return Err(format!("its position is not after {}", self.last));
        }
        self.last = position;
        if commit_position != self.save.commit_position {
            self.save = position;
        }
        let write_index = u32::try_from(prepare_position - self.save.prepare_position)
            .map_err(|_| "it is too far from the first event of its save")?;
        let date_ms = date_ms(&event)
            .filter(|date_ms| *date_ms > commit_position.unsigned_abs())
            .ok_or("it has no valid date")?;
        self.latest_ms = self.latest_ms.max(date_ms);
        let event = v1::EventToSave::from(pb::EventToSave {
            event_id: event.event_id,
            event_type: event.event_type,
            data: event.data,
            metadata: event.metadata,
        });
        let data = Data::parse(&event.data).ok_or("its data is not a JSON object")?;
        if let Some(field) = data.reserved_field() {
            return Err(format!(
                "its data has the field {field:?}, and names that begin with __ are reserved: rename it in Orisun"
            ));
        }
        self.own_type_fields += u64::from(data.contradicts(EVENT_TYPE_KEY, &event.event_type));
        if !event.metadata.is_empty() && Data::parse(&event.metadata).is_none() {
            return Err("its metadata is not a JSON object".to_owned());
        }
        let stored = StoredEvent {
            boundary: self.boundary.clone(),
            event_id: event.event_id,
            event_type: event.event_type,
            data: event.data,
            metadata: event.metadata,
            write_index,
            appended_at_ms: date_ms,
            happened_at_ms: date_ms,
            write_commit_position: commit_position.unsigned_abs(),
            ..Default::default()
        };
        Ok((tables::event_key(&EventKey::at(self.hash, position)), stored.encode_to_vec().into()))
    }
}

pub(super) fn date_ms(event: &pb::Event) -> Option<u64> {
    let date = event.date_created?;
    date.seconds.checked_mul(1_000)?.checked_add((date.nanos / 1_000_000).into())?.try_into().ok()
}
