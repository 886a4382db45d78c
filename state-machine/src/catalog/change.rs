//! Checks an event of the catalog against the row of its boundary, and updates the row.

use prost::Message;
use tidemark_proto::record::{ImportedHistory, StoredEvent};
use tidemark_storage::{BoundaryHash, EventId, Position, tables};

use super::{
    ADMIN_BOUNDARY, BoundaryLife, CatalogEvent,
    archive::ArchiveEvent,
    event::definition_hash,
    schemas::{self, SchemaEvent, SchemasRow},
};
use crate::{
    access::{self, AccessEvent, Verifier},
    boundary::{
        self, Boundary, BoundaryDefinition, BoundaryState, DESCRIPTION_BYTES_MAX, Erasure,
        IDEMPOTENCY_RETENTION_MS_MAX, TIME_BUCKET_MS_MAX,
    },
    command::{AppendRequest, Due, FEATURE_LEVEL_PREVIEWS},
    erasure::ErasureEvent,
    fault::Fault,
    index::{entry::type_prefix, progress::Progress},
    outcome::CatalogRejection,
    retention,
    scrub::ScrubEvent,
    seeded,
    state::State,
    timeline,
};

/// A change that fits to the row, to take effect once its event is written.
#[derive(Debug)]
pub(crate) enum Change {
    /// With the row that it changes; none: the boundary is new.
    Boundary(CatalogEvent, Option<Box<Boundary>>),
    Access(AccessEvent, Verifier),
    Scrub(ScrubEvent),
    Archive(ArchiveEvent),
    Erasure(ErasureEvent),
    Schemas(Box<Boundary>, SchemasRow),
}

/// Checks a request that writes to the catalog: one event that happens at once, and fits to the row of its boundary.
pub(crate) fn admit(
    state: &mut State<'_>,
    request: &AppendRequest,
) -> Result<Result<Change, CatalogRejection>, Fault> {
    let [event] = &request.events[..] else { return Ok(Err(CatalogRejection::Malformed)) };
    if event.due != Due::Now || event.ttl_ms.is_some() {
        return Ok(Err(CatalogRejection::Malformed));
    }
    let stored = StoredEvent::decode(event.stored.clone()).ok();
    if let Some(event) = stored.as_ref().and_then(ScrubEvent::parse) {
        return Ok(event
            .fits(&state.overlay)?
            .then_some(Change::Scrub(event))
            .ok_or(CatalogRejection::Outdated));
    }
    if let Some(event) = stored.as_ref().and_then(ArchiveEvent::parse) {
        return Ok(Ok(Change::Archive(event)));
    }
    if let Some(event) = stored.as_ref().and_then(ErasureEvent::parse) {
        return Ok(Ok(Change::Erasure(event)));
    }
    if let Some(event) = stored.as_ref().and_then(SchemaEvent::parse) {
        let change = event.admit(state)?.map(|(boundary, row)| Change::Schemas(boundary, row));
        return Ok(change.ok_or(CatalogRejection::Outdated));
    }
    if let Some(event) = stored.as_ref().and_then(AccessEvent::parse) {
        let verifier = request.context.as_ref().map(|context| context.verifier().clone()).unwrap_or_default();
        // The node that proposed it has checked it, so the rows have changed since.
        let is_refused = access::check(&state.overlay, &event, state.cache.clock.0)?.is_some();
        return Ok(if is_refused {
            Err(CatalogRejection::Outdated)
        } else {
            Ok(Change::Access(event, verifier))
        });
    }
    let parsed = stored.and_then(|stored| CatalogEvent::parse(&stored.event_type, &stored.data).ok());
    let Some(event) = parsed else { return Ok(Err(CatalogRejection::Malformed)) };
    let before = state.boundary(BoundaryHash::of(event.name()))?.map(|known| (**known).clone());
    if let (CatalogEvent::Changed { definition, .. }, Some(known)) = (&event, &before)
        && retention::breaks_conditions(&state.overlay, known, definition)?
    {
        return Ok(Err(CatalogRejection::HasConditions));
    }
    Ok(match fits(&event, before.as_ref(), state.cache.clock.0) {
        Some(rejection) => Err(rejection),
        None => Ok(Change::Boundary(event, before.map(Box::new))),
    })
}

fn fits(event: &CatalogEvent, before: Option<&Boundary>, now_ms: u64) -> Option<CatalogRejection> {
    if let Some(known) = before
        && known.definition.name != event.name()
    {
        // The hash is all that an event key knows of its boundary: two names under one hash would read each other's
        // events.
        return Some(CatalogRejection::HashCollision { existing: known.definition.name.clone() });
    }
    match event {
        CatalogEvent::Created(definition) => refuses_creation(definition, before),
        CatalogEvent::Changed { incarnation, definition, .. } => {
            let life = BoundaryLife { name: definition.name.clone(), incarnation: *incarnation };
            not_in(before, &life, &[BoundaryState::Active])
                .or_else(|| refuses_change(definition, &before?.definition))
        }
        // Its provisioning must not fail when it is full: a retry would begin another life beside those rows.
        CatalogEvent::ImportBegun(definition) if definition.placement_group != 0 => {
            Some(CatalogRejection::Malformed)
        }
        CatalogEvent::ImportBegun(definition) => refuses_creation(definition, before),
        // Until then, some events that had happened in the other cluster would still be in the future here.
        CatalogEvent::Imported { clock_ms, .. } if now_ms < *clock_ms => Some(CatalogRejection::TooEarly),
        CatalogEvent::Imported { life, .. } => not_in(before, life, &[BoundaryState::Importing]),
        CatalogEvent::Activated(life) | CatalogEvent::ProvisioningFailed { life, .. } => {
            not_in(before, life, &[BoundaryState::Provisioning])
        }
        CatalogEvent::Deactivated(life) if life.name == ADMIN_BOUNDARY => Some(CatalogRejection::Reserved),
        CatalogEvent::Deactivated(life) => {
            let states = [
                BoundaryState::Provisioning,
                BoundaryState::Active,
                BoundaryState::Failed,
                BoundaryState::Importing,
            ];
            not_in(before, life, &states)
        }
        CatalogEvent::Deleted(life) => not_in(before, life, &[BoundaryState::Inactive]).or_else(|| {
            let erased = before.is_some_and(|known| known.erasure == Some(Erasure::Done));
            (!erased).then_some(CatalogRejection::NotErased)
        }),
    }
}

fn refuses_change(wanted: &BoundaryDefinition, before: &BoundaryDefinition) -> Option<CatalogRejection> {
    if wanted.name == ADMIN_BOUNDARY {
        return Some(CatalogRejection::Reserved);
    }
    if (wanted.time_bucket_ms, wanted.placement_group) != (before.time_bucket_ms, before.placement_group)
        || before.accepts_partial_history() && !wanted.accepts_partial_history()
    {
        return Some(CatalogRejection::Malformed);
    }
    refuses_creation(wanted, None)
}

fn refuses_creation(definition: &BoundaryDefinition, before: Option<&Boundary>) -> Option<CatalogRejection> {
    if !boundary::is_valid_name(&definition.name) {
        return Some(CatalogRejection::InvalidName);
    }
    if definition.description.len() > DESCRIPTION_BYTES_MAX
        || definition.policy.limits().contains(&Some(0))
        || !(1..=TIME_BUCKET_MS_MAX).contains(&definition.time_bucket_ms)
        || !(1..=IDEMPOTENCY_RETENTION_MS_MAX).contains(&definition.idempotency_retention_ms)
    {
        return Some(CatalogRejection::Malformed);
    }
    let known = before?;
    match known.state {
        BoundaryState::Deleted if known.definition.time_bucket_ms != definition.time_bucket_ms => {
            Some(CatalogRejection::TimeBucketKept { time_bucket_ms: known.definition.time_bucket_ms })
        }
        BoundaryState::Deleted => None,
        // Another attempt at the same.
        BoundaryState::Failed if known.definition == *definition => None,
        BoundaryState::Failed
        | BoundaryState::Provisioning
        | BoundaryState::Active
        | BoundaryState::Importing
        | BoundaryState::Inactive => Some(CatalogRejection::BoundaryExists),
    }
}

fn not_in(
    before: Option<&Boundary>,
    life: &BoundaryLife,
    states: &[BoundaryState],
) -> Option<CatalogRejection> {
    if seeded!(CatalogUnchecked) {
        return before.is_none().then_some(CatalogRejection::Outdated);
    }
    let fits =
        before.is_some_and(|known| known.incarnation == life.incarnation && states.contains(&known.state));
    (!fits).then_some(CatalogRejection::Outdated)
}

/// Changes the rows, once the event is written at `position`.
pub(crate) fn take_effect(
    state: &mut State<'_>,
    change: Change,
    position: Position,
    now_ms: u64,
) -> Result<(), Fault> {
    state.cache.catalog_changed = true;
    let (event, before) = match change {
        Change::Boundary(event, before) => (event, before.map(|before| *before)),
        Change::Archive(event) => return event.take_effect(state, position),
        Change::Erasure(event) => return event.take_effect(state, position),
        Change::Schemas(boundary, row) => {
            schemas::take_effect(state, *boundary, &row, position);
            return Ok(());
        }
        Change::Scrub(event) => {
            event.take_effect(state, position);
            return Ok(());
        }
        Change::Access(event, verifier) => {
            return access::take_effect(state, (event, verifier), position, now_ms);
        }
    };
    let hash = BoundaryHash::of(event.name());
    let changed = match (event, before) {
        (CatalogEvent::Created(definition), before) => {
            begin(state, definition, BoundaryState::Provisioning, before, (position, now_ms))?
        }
        (CatalogEvent::ImportBegun(definition), before) => {
            begin(state, definition, BoundaryState::Importing, before, (position, now_ms))?
        }
        (_, None) => unreachable!("only what is created has no row, as `fits` checked"),
        (CatalogEvent::Changed { definition, resumes, .. }, Some(known)) => {
            known.changed(definition, resumes, position, now_ms)
        }
        (CatalogEvent::Imported { removed_to, clock_ms, last_event_id, .. }, Some(mut known)) => {
            known.removed_to = removed_to;
            known.note_schemas(&schemas::read(&state.overlay, hash)?, position);
            if state.cache.feature_level >= FEATURE_LEVEL_PREVIEWS {
                let (incarnation, finished_id) = (known.incarnation.get(), position.parts().1.get());
                timeline::note_import(
                    state,
                    ImportedHistory { incarnation, clock_ms, last_event_id, finished_id },
                )?;
                known.mark_restored();
                known.observe_restore(&state.overlay, now_ms)?;
            } else if known.definition.policy.has_limit() {
                // An old export looks like a jump of the clock.
                known.trim.trimmed_at_ms = clock_ms;
            }
            Boundary { state: BoundaryState::Provisioning, changed_at: position, ..known }
        }
        (CatalogEvent::Activated(_), Some(known)) => {
            Boundary { state: BoundaryState::Active, changed_at: position, ..known }
        }
        (CatalogEvent::ProvisioningFailed { error, .. }, Some(known)) => {
            Boundary { state: BoundaryState::Failed, failure: error, changed_at: position, ..known }
        }
        (CatalogEvent::Deactivated(_), Some(known)) => {
            if state.cache.feature_level < crate::command::FEATURE_LEVEL_QUOTAS {
                access::forget_quota(state, &known.definition.name)?;
            }
            timeline::forget(state, known.incarnation)?;
            state.change_leases(|leases, rows| leases.remove_of(hash, known.incarnation, rows))?;
            Boundary {
                state: BoundaryState::Inactive,
                changed_at: position,
                erasure: Some(Erasure::START),
                ..known
            }
        }
        (CatalogEvent::Deleted(_), Some(known)) => {
            state.forget_indexes(hash, known.incarnation);
            // From now on all entries of its indexes are to be removed.
            state.cache.indexes_changed = true;
            Boundary { state: BoundaryState::Deleted, changed_at: position, erasure: None, ..known }
        }
    };
    state.put_boundary(hash, changed);
    Ok(())
}

impl Boundary {
    /// The boundary after a [`CatalogEvent::Changed`] at `position`.
    #[must_use]
    pub fn changed(
        mut self,
        mut definition: BoundaryDefinition,
        resumes: bool,
        position: Position,
        now_ms: u64,
    ) -> Self {
        self.original_hash.get_or_insert(definition_hash(&self.definition));
        self.observe_time(now_ms);
        definition.policy.paused |= self.definition.policy.paused && !resumes;
        self.trim.paused_by_clock &= definition.policy.paused;
        self.trim.paused_by_restore &= definition.policy.paused;
        if definition.policy != self.definition.policy {
            self.trim.held_since_ms = None;
        }
        Self { definition, changed_at: position, ..self }
    }
}

/// The first row of a life that begins with the event at `position`.
fn begin(
    state: &mut State<'_>,
    definition: BoundaryDefinition,
    begins_as: BoundaryState,
    before: Option<Boundary>,
    (position, now_ms): (Position, u64),
) -> Result<Boundary, Fault> {
    let hash = BoundaryHash::of(&definition.name);
    if let Some(before) = before {
        state.forget_indexes(hash, before.incarnation);
    }
    let incarnation = EventId::new(position.prepare_position as u64)?;
    begin_life(state, hash, incarnation)?;
    Ok(Boundary { changed_at: position, ..Boundary::new(definition, incarnation, now_ms, begins_as) })
}

/// Without a history the index on the event type is complete at once.
pub(crate) fn begin_life(
    state: &mut State<'_>,
    hash: BoundaryHash,
    incarnation: EventId,
) -> Result<(), Fault> {
    // What is left of indexes of an earlier life stays mentioned, so that it gets removed.
    let mut progress = Progress::load(&state.overlay, hash)?;
    progress.set(&type_prefix(incarnation), None);
    state.overlay.put(tables::local_indexes_key(hash), progress.encode());
    state.cache.indexes_changed = true;
    Ok(())
}
