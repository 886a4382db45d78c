//! Saves: validate, find the boundary, take the request to the leader.

use std::sync::Arc;

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    AppendOutcome, ObservationKind, access::AUDIT_BOUNDARY, catalog::ADMIN_BOUNDARY, command::AppendRequest,
    first_format, read,
};
use tidemark_storage::BoundaryHash;
use tokio::time::Instant;

use super::{
    Api,
    validate::{self, FirstIdempotency, ValidSave},
};
use crate::{
    convert::{errors, write_result},
    reads::ReadLevel,
    write_path::{WriteAnswer, WriteRequest},
};

/// A save after the checks that need no state.
pub(super) struct CheckedSave {
    valid: Result<ValidSave, ApiError>,
    first: Option<FirstIdempotency>,
    began: Instant,
}

impl CheckedSave {
    pub(super) fn refused(error: ApiError) -> Self {
        Self { valid: Err(error), first: None, began: Instant::now() }
    }
}

impl Api {
    /// Saves events, all or none.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; only `OutcomeUnknown` means that something may have been written.
    pub async fn save_events(
        &self,
        request: v1::SaveEventsRequest,
        deadline: Instant,
    ) -> Result<v1::WriteResult, ApiError> {
        self.save_checked(self.check_save(request), deadline).await
    }

    pub(super) fn check_save(&self, request: v1::SaveEventsRequest) -> CheckedSave {
        let began = Instant::now();
        let first = if self.catalog.may_have_first_keys() { FirstIdempotency::of(&request) } else { None };
        CheckedSave { valid: validate::save(request, &self.limits, || self.new_event_id()), first, began }
    }

    pub(super) async fn save_checked(
        &self,
        save: CheckedSave,
        deadline: Instant,
    ) -> Result<v1::WriteResult, ApiError> {
        let (events, answer) = match save.valid {
            Ok(valid) => (valid.events, self.save(valid, save.first, deadline).await),
            Err(error) => (0, Err(error)),
        };
        self.stats.saved(events, &answer, save.began.elapsed());
        answer
    }

    async fn save(
        &self,
        valid: ValidSave,
        first: Option<FirstIdempotency>,
        deadline: Instant,
    ) -> Result<v1::WriteResult, ApiError> {
        let refusal = || ApiError::PermissionDenied { what: format!("writing to {}", valid.boundary) };
        if valid.boundary == ADMIN_BOUNDARY {
            return Err(refusal());
        }
        self.reads.serving(deadline).await?;
        if valid.boundary == AUDIT_BOUNDARY && Box::pin(self.access.is_audit(deadline)).await? {
            return Err(refusal());
        }
        let (name, indexes, conditional) = (valid.boundary, valid.observation_indexes, valid.conditional);
        // Observations that were merged have other indexes in the log than in the request.
        let named = |error| errors::with_boundary(errors::with_observation(error, &indexes), &name);
        let request = AppendRequest::from_record(valid.request).map_err(|error| {
            ApiError::InvalidRequest { field: "events".to_owned(), why: error.to_string() }
        })?;
        self.check_later_conditions(&name, &request, deadline).await?;
        let mut request = Arc::new(request);
        let (name, conditional) = (&name, &conditional);
        let submit = |incarnation| {
            Arc::make_mut(&mut request).incarnation = incarnation;
            let request = Arc::clone(&request);
            async move {
                if let Some(first) = first
                    && let Some(outcome) = self.saved_at_first(name, first).await?
                {
                    return write_result(outcome, name, conditional);
                }
                match self.router.submit(WriteRequest::Append(request), deadline).await? {
                    WriteAnswer::Append(outcome) => write_result(outcome, name, conditional),
                    WriteAnswer::Refused(error) => Err(error),
                    _ => Err(ApiError::Internal { what: "match an answer to a save".to_owned() }),
                }
            }
        };
        self.reads.with_boundary(name, deadline, submit).await.map_err(named)
    }

    /// Refuses a `fire_if` with an `after` beyond the head. The history check sees it only when the event is due.
    async fn check_later_conditions(
        &self,
        name: &str,
        request: &AppendRequest,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let contexts =
            request.events.iter().enumerate().filter_map(|(at, event)| Some((at, event.fire_if.as_ref()?)));
        let afters = contexts.flat_map(|(event, context)| {
            let afters = context.iter().enumerate().filter(|(_, (_, kind))| *kind == ObservationKind::After);
            afters.map(move |(index, (observation, _))| (observation.position, event, index))
        });
        let Some((latest, event, index)) = afters.max() else { return Ok(()) };
        let head = |level| {
            self.reads.read(name, level, deadline, |snapshot, boundary| read::head(snapshot, boundary))
        };
        if head(ReadLevel::Local).await.is_ok_and(|(head, _)| latest <= head) {
            return Ok(());
        }
        match head(ReadLevel::Linearizable).await? {
            (head, _) if latest <= head => Ok(()),
            (head, _) => Err(errors::beyond_head(format!("events[{event}].fire_if[{index}].after"), head)),
        }
    }

    /// The outcome of a request that was accepted before there was a catalog, and is repeated now. Everything of that
    /// time is applied here once the catalog is known.
    async fn saved_at_first(
        &self,
        name: &str,
        first: FirstIdempotency,
    ) -> Result<Option<AppendOutcome>, ApiError> {
        if !self.catalog.may_have_first_keys() {
            return Ok(None);
        }
        let (db, boundary) = (self.raft.database(), BoundaryHash::of(name));
        let look = move || first_format::recorded_save(&*db, boundary, first.key_hash);
        let found = self.environment.blocking(look).await.map_err(|fault| errors::fault(&fault))?;
        Ok(found.map(|save| save.repeated(first.request_digest)))
    }

    pub(super) fn new_event_id(&self) -> String {
        let random = self.environment.random_id();
        uuid::Builder::from_random_bytes(random).into_uuid().to_string()
    }
}
