//! Erases in a database that belongs to no cluster, such as an unpacked backup. Its clock, ids and log id stay as they are.

use bytes::Bytes;
use tidemark_storage::{Db, Durability, Overlay, metadata, tables};

use super::{PlanError, Planner, Report, Request, rows};
use crate::{
    boundary::BoundaryState,
    boundary_rows::erase_from,
    command::{FEATURE_LEVEL, FEATURE_LEVEL_ERASURE},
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
    if level_needed > FEATURE_LEVEL {
        return Err(Fault::NewerState { level_needed, level_supported: FEATURE_LEVEL }.into());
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
                // An earlier release would drop the marks when it moves an event.
                let level = state.cache.feature_level.max(FEATURE_LEVEL_ERASURE);
                state.overlay.put(tables::feature_level_key(), metadata::encode_u64(level.into()));
                rows::erase(state, &boundary, step)
            })?;
        }
    }
}

fn change<T>(db: &dyn Db, write: impl FnOnce(&mut State<'_>) -> Result<T, Fault>) -> Result<T, Fault> {
    let mut state = State::open(Overlay::new(db), None)?;
    let written = write(&mut state)?;
    write_contexts::count_gone(&mut state)?;
    state.store_counters();
    db.commit(state.overlay.into_batch(), Durability::Buffered)?;
    Ok(written)
}
