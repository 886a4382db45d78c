//! Saves: validate, find the boundary, take the request to the leader.

use std::sync::Arc;

use tidemark_proto::{ApiError, TraceContext, record, v1};
use tidemark_state_machine::{
    AppendOutcome, Boundary, BoundaryState, Fingerprint, access::AUDIT_BOUNDARY, catalog::ADMIN_BOUNDARY,
    command::AppendRequest, context::Basis,
};
use tidemark_storage::Position;
use tokio::time::Instant;

use super::{
    Api,
    stats::save_result,
    validate::{self, FirstIdempotency, ValidSave},
};
use crate::{
    catalog::change,
    convert::{errors, write_result},
    schemas::Passed,
    write_path::{SaveTrace, WriteAnswer, WriteRequest},
};

/// A save after the checks that need no state.
pub(super) struct CheckedSave {
    /// With the name of its boundary.
    valid: Result<(String, Save), Box<ApiError>>,
    caller: Option<Box<TraceContext>>,
    began: Instant,
}

/// A valid save. It is small, and what saves rarely wait for is boxed: each future on a save's way copies the next one.
struct Save {
    request: Arc<AppendRequest>,
    /// Where each observation stands in the client's request: some may have been merged.
    observation_indexes: Vec<u32>,
    /// Indexes of the events that happen only if facts hold then.
    conditional: Vec<usize>,
    first: Option<Box<FirstIdempotency>>,
    fingerprint: Option<Box<Fingerprint>>,
    /// With the client's token in place of the edition.
    basis: Option<Box<record::Basis>>,
}

/// Of its conditions and of each `fire_if`.
fn observed_positions(request: &AppendRequest) -> impl Iterator<Item = Position> {
    let contexts =
        request.context.iter().chain(request.events.iter().filter_map(|event| event.fire_if.as_ref()));
    contexts.flat_map(|context| context.observations()).map(|observation| observation.position)
}

impl CheckedSave {
    pub(super) fn refused(error: ApiError) -> Self {
        Self { valid: Err(Box::new(error)), caller: None, began: Instant::now() }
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
        let caller = TraceContext::parse(&request.traceparent, &request.tracestate).map(Box::new);
        CheckedSave { valid: self.valid_save(request).map_err(Box::new), caller, began }
    }

    fn valid_save(&self, request: v1::SaveEventsRequest) -> Result<(String, Save), ApiError> {
        let first = self.first_idempotency(&request);
        let fingerprint =
            validate::fingerprint(&request.fingerprint, &request.idempotency_key)?.map(Box::new);
        let (ValidSave { boundary, mut request, observation_indexes, conditional, .. }, context) =
            validate::save_with_context(request, &self.limits, || self.new_event_id())?;
        // A save that the replicas cannot decode would stop them all. So it is decoded here, except for its context, whose
        // round trip has a property test.
        request.context.clear();
        let basis = request.basis.take().map(Box::new);
        let request = AppendRequest::from_record(request)
            .map(|request| Arc::new(AppendRequest { context, ..request }))
            .map_err(|error| ApiError::invalid("events", error.to_string()))?;
        Ok((boundary, Save { request, observation_indexes, conditional, first, fingerprint, basis }))
    }

    pub(super) async fn save_checked(
        &self,
        mut save: CheckedSave,
        deadline: Instant,
    ) -> Result<v1::WriteResult, ApiError> {
        let (name, valid) = match &mut save.valid {
            Ok((name, valid)) => (Some(&**name), Ok(valid)),
            Err(error) => (None, Err(&**error)),
        };
        let mut trace = SaveTrace::of_client(self.telemetry(), name, save.caller.take(), save.began);
        let unanswered = self.stats.begin_save(save.began, &*self.environment.clock);
        let (events, answer) = match valid {
            Ok(valid) => (
                valid.request.events.len(),
                self.save(name.unwrap_or_default(), valid, &trace, deadline).await,
            ),
            Err(error) => (0, Err(error.clone())),
        };
        trace.result = save_result(&answer);
        unanswered.finish(name.unwrap_or_default(), events, &answer);
        answer
    }

    async fn save(
        &self,
        name: &str,
        save: &mut Save,
        trace: &SaveTrace<'_>,
        deadline: Instant,
    ) -> Result<v1::WriteResult, ApiError> {
        self.check_writable(name, deadline).await?;
        if !save.conditional.is_empty() {
            Box::pin(self.check_later_conditions(name, &save.request, deadline)).await?;
        }
        self.attach_basis(save)?;
        if let Some(context) = trace.context() {
            Arc::make_mut(&mut save.request).add_trace(context.encode(), self.limits.max_save_bytes);
        }
        if let Some(fingerprint) = &save.fingerprint
            && let Some(idempotency) = &mut Arc::make_mut(&mut save.request).idempotency
        {
            fingerprint.mark(&mut idempotency.request_digest);
        }

        let (conditional, indexes, first) =
            (&*save.conditional, &*save.observation_indexes, save.first.as_deref());
        let call = SaveCall { api: self, name, conditional, indexes, first, trace, deadline };
        let attempt = |boundary: Arc<Boundary>| {
            Arc::make_mut(&mut save.request).incarnation = boundary.revision();
            call.attempt(boundary, Arc::clone(&save.request))
        };
        let answer = self.reads.with_boundary_in(&[BoundaryState::Active], name, deadline, attempt).await;
        answer.map_err(|error| errors::with_boundary(errors::with_observation(error, indexes), name))
    }

    /// Waits until the node serves, and refuses the boundaries that only the cluster writes.
    async fn check_writable(&self, name: &str, deadline: Instant) -> Result<(), ApiError> {
        let refusal = || ApiError::PermissionDenied { what: format!("writing to {name}") };
        if name == ADMIN_BOUNDARY {
            return Err(refusal());
        }
        self.reads.serving(deadline).await?;
        if name == AUDIT_BOUNDARY && Box::pin(self.access.is_audit(deadline)).await? {
            return Err(refusal());
        }
        Ok(())
    }

    /// Gives the conditions of an optimistic decision the view that they were read from.
    fn attach_basis(&self, save: &mut Save) -> Result<(), ApiError> {
        let Some(mut basis) = save.basis.take() else { return Ok(()) };
        basis.edition ^= self.reads.token_mask().ok_or(ApiError::Recovering)?;
        let context = &mut Arc::make_mut(&mut save.request).context;
        *context = context.take().map(|context| context.with_basis(Some(Basis::from_record(*basis))));
        Ok(())
    }

    pub(super) fn new_event_id(&self) -> String {
        change::new_event_id(&self.environment)
    }
}

/// The part of a save that all its attempts share. A save is attempted again if its boundary has changed meanwhile.
struct SaveCall<'a> {
    api: &'a Api,
    name: &'a str,
    conditional: &'a [usize],
    indexes: &'a [u32],
    first: Option<&'a FirstIdempotency>,
    trace: &'a SaveTrace<'a>,
    deadline: Instant,
}

impl SaveCall<'_> {
    async fn attempt(
        &self,
        boundary: Arc<Boundary>,
        mut request: Arc<AppendRequest>,
    ) -> Result<v1::WriteResult, ApiError> {
        self.check_history(&request).await?;
        if let Some(first) = self.first
            && let Some(earlier) = Box::pin(self.api.saved_at_first(self.name, *first)).await?
        {
            return self.response(earlier);
        }
        let passed = match self.check_schemas(&boundary, &request).await? {
            Ok(passed) => passed,
            Err(earlier) => return self.response(earlier),
        };
        self.guard_renames(&boundary, &passed, &mut request).await;
        let written = self.submit(&boundary, &passed, request).await;
        written.map_err(|error| self.api.blame_rename(error, &passed, self.indexes))
    }

    /// Refuses a condition on a position that a recovery has lost.
    async fn check_history(&self, request: &AppendRequest) -> Result<(), ApiError> {
        let reads = &self.api.reads;
        let Some(position) = reads.first_suspect(self.name, observed_positions(request)) else {
            return Ok(());
        };
        Box::pin(reads.check_survived(self.name, position, self.deadline)).await
    }

    /// The inner error is the outcome of an earlier save with the same key, which the schemas of its time let pass.
    async fn check_schemas(
        &self,
        boundary: &Boundary,
        request: &Arc<AppendRequest>,
    ) -> Result<Result<Passed, AppendOutcome>, ApiError> {
        if let Some(passed) = self.api.validator.pass_quickly(boundary, request) {
            return Ok(Ok(passed));
        }
        Box::pin(self.api.judge(boundary, Arc::clone(request), self.indexes.to_vec(), self.deadline)).await
    }

    /// Adds conditions on the other names of renamed types and fields.
    async fn guard_renames(
        &self,
        boundary: &Arc<Boundary>,
        passed: &Passed,
        request: &mut Arc<AppendRequest>,
    ) {
        let Some(guarded) = passed.guarded(request).map(Arc::new) else { return };
        *request = guarded;
        Box::pin(self.api.keep_indexes_renamed(boundary, self.deadline)).await;
    }

    async fn submit(
        &self,
        boundary: &Boundary,
        passed: &Passed,
        request: Arc<AppendRequest>,
    ) -> Result<v1::WriteResult, ApiError> {
        match self
            .api
            .router
            .submit_traced(WriteRequest::Append(request), Some(self.trace), self.deadline)
            .await?
        {
            WriteAnswer::Append(outcome) => {
                if matches!(outcome, AppendOutcome::Written(_)) {
                    self.api.validator.report(boundary, passed);
                }
                self.response(outcome)
            }
            WriteAnswer::Refused(error) => Err(error),
            _ => Err(ApiError::Internal { what: "match a response to an append".to_owned() }),
        }
    }

    fn response(&self, outcome: AppendOutcome) -> Result<v1::WriteResult, ApiError> {
        write_result(outcome, self.name, self.conditional)
    }
}
