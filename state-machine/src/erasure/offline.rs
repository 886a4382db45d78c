//! Erases in a database that belongs to no cluster, such as an unpacked backup. Its clock, ids and log id stay as they are.

use bytes::Bytes;
use prost::Message;
use tidemark_storage::{Db, Durability, Overlay, Position, metadata, tables};

use super::{ErasureRow, PlanError, Planner, Report, Request, find, rows, time_of};
use crate::{
    boundary::BoundaryState,
    boundary_rows::erase_from,
    command::{FEATURE_LEVEL_ERASURE, FEATURE_LEVEL_MAX},
    context::position_to_record,
    fault::Fault,
    read::{self, Unlimited},
    state::State,
    write_contexts,
};

/// Erases in the boundary `name`, whatever uses the fields. Returns nothing if there is no such boundary.
pub fn erase_offline(db: &dyn Db, name: &str, request: Request) -> Result<Option<Report>, PlanError> {
    erase_offline_with(db, name, Planner::new(request))
}

/// As [`erase_offline`], with a planner that may know other names.
pub fn erase_offline_with(
    db: &dyn Db,
    name: &str,
    mut planner: Planner,
) -> Result<Option<Report>, PlanError> {
    let level_needed = read::feature_level(db)?;
    if level_needed > FEATURE_LEVEL_MAX {
        return Err(Fault::NewerState { level_needed, level_supported: FEATURE_LEVEL_MAX }.into());
    }
    let Some(boundary) = read::boundary_by_name(db, name)? else { return Ok(None) };
    if boundary.state == BoundaryState::Inactive {
        // It was being deleted, and some of its tables are gone.
        let mut from = Some(Bytes::new());
        while let Some(key) = from {
            from = change(db, |state| erase_from(state, &boundary, &key))?;
        }
    }
    if !boundary.state.keeps_rows() {
        return Ok(None);
    }
    let mut report = None;
    loop {
        let plan = planner.plan(&*db.snapshot().map_err(Fault::from)?, &boundary, &mut Unlimited)?;
        report.get_or_insert(plan.report);
        if plan.steps.is_empty() {
            return Ok(report);
        }
        for step in &plan.steps {
            change(db, |state| {
                require_level(state);
                rows::erase(state, &boundary, step)
            })?;
        }
    }
}

/// Lists an erasure as finished, and adds the counts of `row` to those that are known. It reads no clock, so all founders get the same row.
pub fn record_offline(db: &dyn Db, row: ErasureRow) -> Result<(), Fault> {
    let incarnation = read::boundary_by_name(db, &row.name)?.map_or(0, |boundary| boundary.incarnation.get());
    let at_ms = read::clock_ms(db)?.max(time_of(&row.id).unwrap_or_default());
    // The catalog has buckets of a millisecond.
    let at = Some(position_to_record(Position {
        commit_position: i64::try_from(at_ms).unwrap_or(i64::MAX),
        prepare_position: read::last_event_id(db)?.get().cast_signed(),
    }));
    let row = match find(db, &row.id)? {
        None => ErasureRow { incarnation, begun_at: at, finished_at: at, ..row },
        Some(known) => ErasureRow {
            incarnation,
            events: known.events + row.events,
            contexts: known.contexts + row.contexts,
            dropped_events: known.dropped_events + row.dropped_events,
            parked_reasons: known.parked_reasons + row.parked_reasons,
            finished_at: known.finished_at.or(at),
            ..known
        },
    };
    change(db, |state| {
        require_level(state);
        state.overlay.put(tables::erasure_key(&row.id), row.encode_to_vec());
        Ok(())
    })
}

/// An earlier release does not know the rows of erasures, and would drop their marks when it moves an event.
fn require_level(state: &mut State<'_>) {
    let level = state.cache.feature_level.max(FEATURE_LEVEL_ERASURE);
    state.overlay.put(tables::feature_level_key(), metadata::encode_u64(level.into()));
}

fn change<T>(db: &dyn Db, write: impl FnOnce(&mut State<'_>) -> Result<T, Fault>) -> Result<T, Fault> {
    let mut state = State::open(Overlay::new(db), None)?;
    let written = write(&mut state)?;
    write_contexts::count_gone(&mut state)?;
    state.store_counters();
    db.commit(state.overlay.into_batch(), Durability::Buffered)?;
    Ok(written)
}
