//! Creates, shows, lists and deletes boundaries, and decides which change each state allows.

use std::time::Duration;

use tidemark_proto::{ApiError, record::AuditLevel, v1};
use tidemark_state_machine::{
    Boundary, BoundaryState, Fault,
    access::AUDIT_BOUNDARY,
    boundary::BoundaryDefinition,
    catalog::{ADMIN_BOUNDARY, BoundaryLife, CatalogEvent},
    consumer_group::{self, GROUPS_MAX},
    counters::{Counters, counters},
    read::{self, FirstVisiblePositions},
};
use tidemark_storage::{BoundaryHash, EventId, Position, contract::Db};
use tokio::time::Instant;

use super::{Api, page::containing, validate};
use crate::{
    access::author,
    catalog::{catalog_request, change},
    convert::{definition_to_message, errors, event, position_to_message},
};

/// Boundaries read at a time when all are listed.
const LIST_PAGE: usize = 1_000;

/// A cluster that was just started has no catalog for a moment; it is looked for again after this long.
const CATALOG_PAUSE: Duration = Duration::from_millis(20);

/// The decision on a request to change the catalog, in one state of the catalog.
pub(super) enum Decision {
    /// The catalog is already as requested.
    Done(Box<Boundary>),
    /// The change.
    Write(CatalogEvent),
}

impl Api {
    /// Creates a boundary; the same name and definition again is no error. It answers when the boundary takes requests or
    /// cannot be prepared, or with the state that it has when the caller's time is up.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; only `OutcomeUnknown` means that it may have been created.
    pub async fn create_boundary(
        &self,
        request: v1::CreateBoundaryRequest,
        deadline: Instant,
    ) -> Result<v1::CreateBoundaryResponse, ApiError> {
        let missing = || ApiError::invalid("definition", "it is missing");
        let definition = validate::boundary_definition(request.definition.as_ref().ok_or_else(missing)?)?;
        let name = definition.name.clone();
        let decide = move |known: Option<&Boundary>| creation(&definition, known);
        let boundary = self.change_catalog(&name, deadline, decide).await?;
        let boundary = self.once_provisioned(boundary, request.wait_ms, deadline).await;
        Ok(v1::CreateBoundaryResponse { boundary: Some(to_message(boundary)) })
    }

    /// Deletes a boundary: it takes no more requests, and its data goes in the background.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; only `OutcomeUnknown` means that it may have been deleted.
    pub async fn delete_boundary(
        &self,
        request: v1::DeleteBoundaryRequest,
        deadline: Instant,
    ) -> Result<v1::DeleteBoundaryResponse, ApiError> {
        validate::boundary_of(&request.name, &self.limits)?;
        if request.name == ADMIN_BOUNDARY {
            return Err(ApiError::PermissionDenied { what: format!("deleting {ADMIN_BOUNDARY}") });
        }
        if request.name == AUDIT_BOUNDARY
            && self.access.is_audit(deadline).await?
            && self.access.state().audit() > AuditLevel::Catalog
        {
            return Err(ApiError::PermissionDenied {
                what: format!("deleting {AUDIT_BOUNDARY} while the level of audit is above catalog"),
            });
        }
        let before = v1::GetBoundaryRequest { name: request.name.clone(), consistency: None };
        let events = self.get_boundary(before, deadline).await?.statistics.unwrap_or_default().events;
        let decide = |known: Option<&Boundary>| match existing(known, &request.name)? {
            known if known.state == BoundaryState::Inactive => Ok(Decision::Done(Box::new(known.clone()))),
            known => Ok(Decision::Write(CatalogEvent::Deactivated(life(known)))),
        };
        let boundary = self.change_catalog(&request.name, deadline, decide).await?;
        Ok(v1::DeleteBoundaryResponse { boundary: Some(to_message(boundary)), events })
    }

    /// Provisions a boundary again that could not be prepared, and answers as [`create_boundary`](Self::create_boundary)
    /// does. Any other is left as it is.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn retry_boundary(
        &self,
        request: v1::RetryBoundaryRequest,
        deadline: Instant,
    ) -> Result<v1::RetryBoundaryResponse, ApiError> {
        validate::boundary_of(&request.name, &self.limits)?;
        let decide = |known: Option<&Boundary>| match existing(known, &request.name)? {
            known if known.state == BoundaryState::Failed => {
                Ok(Decision::Write(CatalogEvent::Created(known.definition.clone())))
            }
            known if known.state == BoundaryState::Inactive => Err(errors::unavailable(known)),
            known => Ok(Decision::Done(Box::new(known.clone()))),
        };
        let boundary = self.change_catalog(&request.name, deadline, decide).await?;
        let boundary = self.once_provisioned(boundary, request.wait_ms, deadline).await;
        Ok(v1::RetryBoundaryResponse { boundary: Some(to_message(boundary)) })
    }

    /// One boundary, whatever its state, with how much it holds.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when that cannot be shown to be current.
    pub async fn get_boundary(
        &self,
        request: v1::GetBoundaryRequest,
        deadline: Instant,
    ) -> Result<v1::GetBoundaryResponse, ApiError> {
        validate::boundary_of(&request.name, &self.limits)?;
        self.catalog_as_fresh_as(request.consistency.as_ref(), deadline).await?;
        let (db, name) = (self.raft.database(), request.name.clone());
        let beginnings = self.reads.first_visible();
        let found = self.environment.blocking(move || describe(&*db, &beginnings, &name)).await;
        let found = found.map_err(|fault| errors::fault(&fault))?;
        let (boundary, statistics) = found.ok_or(ApiError::BoundaryUnknown { boundary: request.name })?;
        Ok(v1::GetBoundaryResponse {
            boundary: Some(self.with_quota(to_message(boundary))),
            statistics: Some(statistics),
        })
    }

    /// All boundaries, ascending by name.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when the list cannot be shown to be current.
    pub async fn list_boundaries(&self, deadline: Instant) -> Result<v1::ListBoundariesResponse, ApiError> {
        self.boundaries_page(&v1::ListBoundariesRequest::default(), deadline).await
    }

    /// A page of the boundaries, ascending by name.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when the list cannot be shown to be current.
    pub(crate) async fn boundaries_page(
        &self,
        request: &v1::ListBoundariesRequest,
        deadline: Instant,
    ) -> Result<v1::ListBoundariesResponse, ApiError> {
        self.catalog_as_fresh_as(request.consistency.as_ref(), deadline).await?;
        let db = self.raft.database();
        let listed = self.environment.blocking(move || {
            let snapshot = db.snapshot()?;
            let (mut all, mut from) = (Vec::new(), None);
            loop {
                let page = read::boundaries(&*snapshot, from, LIST_PAGE)?;
                all.extend(page.boundaries);
                match page.next {
                    Some(next) => from = Some(next),
                    None => return Ok::<_, Fault>(all),
                }
            }
        });
        let mut boundaries = listed.await.map_err(|fault| errors::fault(&fault))?;
        let is_wanted = containing(&request.name_contains);
        boundaries.retain(|boundary| {
            let name = &boundary.definition.name;
            boundary.state != BoundaryState::Deleted && *name >= request.from_name && is_wanted(name)
        });
        boundaries.sort_by(|a, b| a.definition.name.cmp(&b.definition.name));
        let boundaries = boundaries.into_iter().map(|boundary| self.with_quota(to_message(boundary)));
        let (boundaries, next) = self.page_size(request.count).take(boundaries);
        let next_name = next.and_then(|next| next.definition).unwrap_or_default().name;
        Ok(v1::ListBoundariesResponse { boundaries, next_name })
    }

    /// Waits until boundaries and their quotas are as fresh as a read wants them.
    async fn catalog_as_fresh_as(
        &self,
        consistency: Option<&v1::ReadConsistency>,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        self.reads.fresh_enough(validate::level(consistency)?, deadline).await?;
        self.access.refresh().await
    }

    /// The boundary that was just created as it is once it has been provisioned, or when the caller's time is up.
    async fn once_provisioned(
        &self,
        boundary: Boundary,
        wait_ms: Option<u32>,
        deadline: Instant,
    ) -> Boundary {
        if boundary.state != BoundaryState::Provisioning || wait_ms == Some(0) {
            return boundary;
        }
        let until = wait_ms
            .map_or(deadline, |wait_ms| deadline.min(Instant::now() + Duration::from_millis(wait_ms.into())));
        let name = boundary.definition.name.as_str();
        // Without a quorum the answer is still that it was created.
        if self.reads.refresh_catalog(until).await.is_ok() {
            self.reads.provisioned(name, until).await;
        }
        let known = self.catalog.get(name).filter(|known| known.incarnation == boundary.incarnation);
        match known {
            Some(known) if known.changed_at > boundary.changed_at => (*known).clone(),
            Some(_) | None => boundary,
        }
    }

    /// Decides on the state of the boundary `name` and writes the change, again if another one was faster.
    pub(super) async fn change_catalog(
        &self,
        name: &str,
        deadline: Instant,
        decide: impl Fn(Option<&Boundary>) -> Result<Decision, ApiError>,
    ) -> Result<Boundary, ApiError> {
        self.reads.serving(deadline).await?;
        loop {
            self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
            let (db, hash) = (self.raft.database(), BoundaryHash::of(name));
            let read = self.environment.blocking(move || {
                let snapshot = db.snapshot()?;
                let admin = read::boundary_by_name(&*snapshot, ADMIN_BOUNDARY)?;
                Ok::<_, Fault>((admin, read::boundary(&*snapshot, hash)?))
            });
            let (admin, known) = read.await.map_err(|fault| errors::fault(&fault))?;
            let Some(admin) = admin else {
                if Instant::now() >= deadline {
                    return Err(ApiError::Recovering);
                }
                tokio::time::sleep(CATALOG_PAUSE).await;
                continue;
            };
            if let Some(other) = known.as_ref().filter(|known| known.definition.name != name) {
                let other = other.definition.name.clone();
                return Err(ApiError::BoundaryHashCollision { boundary: name.to_owned(), other });
            }
            let known = known.filter(|known| known.definition.name == name);
            let event = match decide(known.as_ref())? {
                Decision::Done(boundary) => return Ok(*boundary),
                Decision::Write(event) => event,
            };
            let changed_at = known.as_ref().map_or(Position::NONE, |known| known.changed_at);
            let saved = event.to_event(self.new_event_id(), author());
            let request = catalog_request(admin.incarnation, saved, name, changed_at);
            match change::write(&self.router, request, name, deadline).await {
                Ok(position) => return Ok(changed(event, known, position)),
                // Another change came first: decide again.
                Err(ApiError::ContextConflict { .. } | ApiError::BoundaryExists { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Decides on a request to create a boundary whose state is `known`.
fn creation(wanted: &BoundaryDefinition, known: Option<&Boundary>) -> Result<Decision, ApiError> {
    let width = match known {
        Some(known) if wanted.time_bucket_ms == 0 => known.definition.time_bucket_ms,
        Some(_) | None => wanted.time_bucket_ms.max(1),
    };
    let wanted = BoundaryDefinition { time_bucket_ms: width, ..wanted.clone() };
    let Some(known) = known else { return Ok(Decision::Write(CatalogEvent::Created(wanted))) };
    match known.state {
        BoundaryState::Deleted if known.definition.time_bucket_ms != width => {
            Err(errors::time_bucket_kept(known.definition.time_bucket_ms))
        }
        BoundaryState::Deleted => Ok(Decision::Write(CatalogEvent::Created(wanted))),
        BoundaryState::Inactive | BoundaryState::Importing => Err(errors::unavailable(known)),
        BoundaryState::Provisioning | BoundaryState::Active | BoundaryState::Failed => {
            if known.is_defined_as(&wanted) {
                Ok(Decision::Done(Box::new(known.clone())))
            } else {
                Err(ApiError::BoundaryExists { boundary: wanted.name })
            }
        }
    }
}

pub(super) fn existing<'b>(known: Option<&'b Boundary>, name: &str) -> Result<&'b Boundary, ApiError> {
    known
        .filter(|known| known.state != BoundaryState::Deleted)
        .ok_or_else(|| ApiError::BoundaryUnknown { boundary: name.to_owned() })
}

pub(super) fn life(boundary: &Boundary) -> BoundaryLife {
    BoundaryLife { name: boundary.definition.name.clone(), incarnation: boundary.incarnation }
}

/// What the boundary is right after `event`, which is at `position`.
fn changed(event: CatalogEvent, before: Option<Boundary>, position: Position) -> Boundary {
    match (event, before) {
        (CatalogEvent::Created(definition), _) => begun(definition, BoundaryState::Provisioning, position),
        (CatalogEvent::ImportBegun(definition), _) => begun(definition, BoundaryState::Importing, position),
        (CatalogEvent::Imported { removed_to, .. }, Some(before)) => {
            Boundary { state: BoundaryState::Provisioning, changed_at: position, removed_to, ..before }
        }
        (CatalogEvent::Changed { definition, resumes, .. }, Some(before)) => {
            before.changed(definition, resumes, position, position.commit_position.unsigned_abs())
        }
        (_, Some(before)) => Boundary { state: BoundaryState::Inactive, changed_at: position, ..before },
        (_, None) => unreachable!("without a boundary there is nothing but its creation to decide on"),
    }
}

fn begun(definition: BoundaryDefinition, state: BoundaryState, position: Position) -> Boundary {
    let incarnation = EventId::new(position.prepare_position.unsigned_abs()).unwrap_or(EventId::MAX);
    // The catalog has buckets of a millisecond.
    let created_at_ms = position.commit_position.unsigned_abs();
    Boundary { changed_at: position, ..Boundary::new(definition, incarnation, created_at_ms, state) }
}

fn describe(
    db: &dyn Db,
    beginnings: &FirstVisiblePositions,
    name: &str,
) -> Result<Option<(Boundary, v1::BoundaryStatistics)>, Fault> {
    let snapshot = db.snapshot()?;
    let found = read::boundary_by_name(&*snapshot, name)?;
    let Some(boundary) = found.filter(|found| found.state != BoundaryState::Deleted) else { return Ok(None) };
    let hash = boundary.hash();
    let counters @ Counters { events, bytes, scheduled, .. } = counters(&*snapshot, hash)?;
    let (first, last) = match boundary.state {
        BoundaryState::Active => beginnings.ends(&*snapshot, &boundary)?.unzip(),
        // Earlier events may still arrive, so the first one must not be remembered.
        BoundaryState::Importing => (None, read::last(&*snapshot, &boundary)?),
        _ => (None, None),
    };
    let groups = consumer_group::groups(&*snapshot, hash, "", GROUPS_MAX)?.groups;
    let groups = groups.iter().filter(|group| !group.is_deleted).count();
    let statistics = v1::BoundaryStatistics {
        events,
        bytes,
        quota_bytes: counters.quota_bytes(),
        first_position: first.map(position_to_message),
        last_position: last.map(position_to_message),
        groups: groups as u64,
        scheduled,
    };
    Ok(Some((boundary, statistics)))
}

pub(super) fn to_message(boundary: Boundary) -> v1::Boundary {
    let state = match boundary.state {
        BoundaryState::Provisioning => v1::BoundaryState::Provisioning,
        BoundaryState::Importing => v1::BoundaryState::Importing,
        BoundaryState::Active => v1::BoundaryState::Active,
        BoundaryState::Failed => v1::BoundaryState::Failed,
        BoundaryState::Inactive | BoundaryState::Deleted => v1::BoundaryState::Inactive,
    };
    v1::Boundary {
        removed_to: boundary.cut().map(position_to_message),
        held_since: boundary.trim.held_since_ms.map(event::timestamp),
        paused_by_clock: boundary.trim.paused_by_clock,
        paused_by_restore: boundary.trim.paused_by_restore,
        definition: Some(definition_to_message(boundary.definition)),
        state: state.into(),
        incarnation: boundary.incarnation.get(),
        created_at: Some(event::timestamp(boundary.created_at_ms)),
        failure: boundary.failure,
        quota: None,
        schema_mode: boundary.schema_mode.into(),
    }
}
