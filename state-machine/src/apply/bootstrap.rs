//! Applies the bootstrap of a cluster: creates the catalog's boundary, and adopts boundaries that are older than
//! the catalog.

use crate::{
    boundary::{Boundary, BoundaryDefinition, BoundaryState, IDEMPOTENCY_RETENTION_MS_DEFAULT, Retention},
    catalog::{self, ADMIN_BOUNDARY},
    command::Bootstrap,
    fault::Fault,
    first_format::adopt::adopt,
    outcome::Outcome,
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, bootstrap: &Bootstrap) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(bootstrap.time_ms)?;
    if bootstrap.event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    state.observe_id(bootstrap.event_id);
    let hash = catalog::admin_hash();
    if state.boundary(hash)?.is_some() {
        return Ok(Outcome::Bootstrapped);
    }
    let definition = BoundaryDefinition {
        name: ADMIN_BOUNDARY.to_owned(),
        description: "the catalog: which boundaries there are".to_owned(),
        time_bucket_ms: 1,
        placement_group: 0,
        idempotency_retention_ms: IDEMPOTENCY_RETENTION_MS_DEFAULT,
        retention: Retention::Everything,
        policy: Default::default(),
    };
    catalog::begin_life(state, hash, bootstrap.event_id)?;
    let admin = Boundary::new(definition, bootstrap.event_id, now_ms, BoundaryState::Active);
    state.put_boundary(hash, admin.clone());
    if state.cache.is_first_format {
        adopt(state, &admin)?;
    }
    state.cache.catalog_changed = true;
    Ok(Outcome::Bootstrapped)
}
