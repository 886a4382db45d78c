//! The events of the catalog that begin and finish an erasure, and the row that apply derives from them.

use std::ops::ControlFlow;

use bytes::Bytes;
use prost::Message;
pub use tidemark_proto::record::ErasureRow;
use tidemark_proto::record::StoredEvent;
use tidemark_storage::{Direction, Position, Read, tables};

use crate::{
    boundary::BoundaryState,
    catalog::{self, ADMIN_BOUNDARY},
    command::EventToAppend,
    context::{position_from_record, position_to_record},
    fault::Fault,
    lease::{self, LeaseName},
    read,
    scrub::{self, Scrubs},
    state::State,
    timeline::Timeline,
};

const BEGUN: &str = "ErasureBegun";
const FINISHED: &str = "ErasureFinished";

/// An event of the catalog about an erasure.
#[derive(Clone, Debug, PartialEq)]
pub struct ErasureEvent {
    /// The erasure. Apply takes its counts from the row that it has.
    pub row: Box<ErasureRow>,
    /// Otherwise it begins, perhaps again.
    pub is_finished: bool,
}

impl ErasureEvent {
    /// The event as it is saved. `event_id` is its label; `metadata` is JSON, or nothing.
    pub fn to_event(&self, event_id: String, metadata: Bytes) -> EventToAppend {
        let data = serde_json::to_vec(&self.row).expect("strings and numbers are JSON");
        catalog::to_save(
            ADMIN_BOUNDARY,
            if self.is_finished { FINISHED } else { BEGUN },
            data.into(),
            event_id,
            metadata,
        )
    }

    pub(crate) fn parse(stored: &StoredEvent) -> Option<Self> {
        let is_finished = [BEGUN, FINISHED].iter().position(|known| *known == stored.event_type)? == 1;
        Some(Self { row: serde_json::from_slice(&stored.data).ok()?, is_finished })
    }

    pub(crate) fn take_effect(self, state: &mut State<'_>, position: Position) -> Result<(), Fault> {
        let (known, at) =
            (find(&state.overlay, &self.row.id)?.unwrap_or_default(), Some(position_to_record(position)));
        let ErasureRow { events, contexts, dropped_events, parked_reasons, .. } = known;
        let (begun_at, finished_at) = if self.is_finished { (known.begun_at, at) } else { (at, None) };
        let row = ErasureRow {
            events,
            contexts,
            dropped_events,
            parked_reasons,
            begun_at,
            finished_at,
            ..*self.row
        };
        state.overlay.put(tables::erasure_key(&row.id), row.encode_to_vec());
        if self.is_finished { scrub::note_need(state) } else { Ok(()) }
    }
}

/// The lease that a node holds while it runs the erasure. It fences the events and the steps.
pub fn lease_name(id: &str) -> LeaseName {
    LeaseName::duty(format!("erasure/{id}"))
}

/// The erasure with this id.
pub fn find(source: &(impl Read + ?Sized), id: &str) -> Result<Option<ErasureRow>, Fault> {
    let key = tables::erasure_key(id);
    source.get(&key)?.map(|value| decode(&key, &value)).transpose()
}

/// Whether the erasure has finished, and no import under its boundary's name can have brought the values back since.
pub fn is_in_effect(source: &(impl Read + ?Sized), id: &str) -> Result<bool, Fault> {
    let Some(row) = find(source, id)?.filter(|row| row.finished_at.is_some()) else { return Ok(false) };
    Ok(match crate::read::boundary_by_name(source, &row.name)? {
        Some(later) if later.incarnation.get() != row.incarnation => {
            later.state != BoundaryState::Importing && Timeline::read(source)?.imported_to(&later).is_none()
        }
        _ => true,
    })
}

/// Visits erasures, the newest first, from the id `from` on if that is not empty.
pub fn visit_newest(
    source: &(impl Read + ?Sized),
    from: &str,
    mut visit: impl FnMut(ErasureRow) -> Result<ControlFlow<()>, Fault>,
) -> Result<(), Fault> {
    let (mut range, mut flow) = (tables::table_range(tables::ERASURES), Ok(ControlFlow::Continue(())));
    if !from.is_empty() {
        range.upper = Some(tables::just_after(&tables::erasure_key(from)));
    }
    source.scan(&range, Direction::Descending, &mut |key, value| {
        flow = decode(key, value).and_then(&mut visit);
        *flow.as_ref().unwrap_or(&ControlFlow::Break(()))
    })?;
    flow.map(drop)
}

fn decode(key: &[u8], value: &[u8]) -> Result<ErasureRow, Fault> {
    ErasureRow::decode(value).map_err(|source| Fault::CorruptRow {
        table: "erasures",
        key: key.to_vec(),
        source: Some(source),
    })
}

/// How far an erasure is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErasureState {
    /// A node holds its lease.
    Running,
    /// The request has to be repeated.
    Interrupted,
    /// No row has the values.
    Finished,
    /// A later scrub was requested.
    Scrubbing,
    /// All members have finished a later scrub.
    Scrubbed,
}

/// The state of an erasure. The deletion of its boundary finishes it, too.
pub fn state_of(
    source: &(impl Read + ?Sized),
    row: &ErasureRow,
    scrubs: &Scrubs,
) -> Result<ErasureState, Fault> {
    let finished_id = match row.finished_at {
        Some(position) => position_from_record(position).parts().1,
        None => match read::boundary_by_name(source, &row.name)? {
            Some(later) if later.incarnation.get() != row.incarnation => later.incarnation,
            Some(deleted) if deleted.state != BoundaryState::Active => deleted.changed_at.parts().1,
            _ => {
                let (lease, now_ms) = lease::lease(source, &lease_name(&row.id))?;
                let is_held = lease.is_some_and(|lease| lease.expires_at_ms > now_ms);
                return Ok(if is_held { ErasureState::Running } else { ErasureState::Interrupted });
            }
        },
    };
    Ok(match finished_id.get() {
        id if id < scrubs.finished => ErasureState::Scrubbed,
        id if id < scrubs.wanted => ErasureState::Scrubbing,
        _ => ErasureState::Finished,
    })
}
