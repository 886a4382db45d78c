//! Plans, runs and lists erasures (ADR 037). The query never leaves the node that has taken the request.

mod run;

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use tidemark_proto::{ApiError, text::erasure::misses, v1};
use tidemark_raft::{Operation, Operations};
use tidemark_state_machine::{
    Boundary, Fault,
    catalog::schemas,
    erasure::{self, ErasureRow, ErasureState, Pass, Plan, Planner},
    read::{self, Budget},
    scrub::Scrubs,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::run::Run;
use super::{Api, validate};
use crate::{
    convert::{erasure as convert, errors},
    reads::ReadLevel,
    schemas::renames,
};

/// An erasure goes on for as long as its caller waits, unless one step takes longer than this.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

fn step_deadline() -> Instant {
    Instant::now() + STEP_TIMEOUT
}

/// Reports the progress of a search, and ends it when its caller has gone away.
struct WhileAwaited {
    is_abandoned: CancellationToken,
    operations: Operations,
    operation: Option<Operation>,
}

impl Budget for WhileAwaited {
    fn spend(&mut self) -> bool {
        self.operation.iter_mut().for_each(Operation::count);
        !self.is_abandoned.is_cancelled()
    }

    fn expect(&mut self, rows: u64) {
        self.operation = Some(self.operations.begin("searches a boundary for an erasure", rows));
    }
}

impl Api {
    /// Erases fields of the events that match; without `confirm`, only reports them. `deadline` bounds only its start.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. After an error, or if the future is dropped, the same request completes the erasure.
    pub async fn erase(
        &self,
        request: &v1::EraseRequest,
        deadline: Instant,
    ) -> Result<v1::EraseResponse, ApiError> {
        let deadline = deadline.min(step_deadline());
        self.check_changeable(&request.boundary, deadline).await?;
        let mut valid = validate::erasure(request, &self.limits)?;
        let found =
            self.reads.read(&request.boundary, ReadLevel::Linearizable, deadline, |view, boundary| {
                Ok((boundary.clone(), Arc::new(schemas::read(view, boundary.hash())?)))
            });
        let ((boundary, schemas), state) = found.await?;
        let is_new = valid.id.is_empty();
        if is_new {
            valid.until_ms = state.clock_ms;
        }

        let _one_at_a_time = self.erasing.lock().await;
        let known = if is_new { None } else { self.stored_erasure(&boundary, &request.id).await? };
        if known.as_ref().is_some_and(|(row, _)| {
            (&row.name, &row.fields, &row.all_except)
                != (&request.boundary, &request.fields, &request.all_except)
        }) {
            return Err(ApiError::invalid(
                "id",
                "belongs to an erasure of another boundary or of other fields",
            ));
        }
        let (own, message) = (Arc::clone(&schemas), request.clone());
        let planner =
            self.environment.blocking(move || renames::erasure_planner(valid, &own, &message)).await?;
        let pass = match (known.is_some() || request.release_all, request.confirm || request.skip_copies) {
            (true, _) => Pass::Repeat,
            (false, false) => Pass::DryRun,
            (false, true) => Pass::Confirmation,
        };
        let (planner, Plan { steps, report }) = self.plan_erasure(planner.for_pass(pass), &boundary).await?;
        let (warnings, mut report) =
            self.environment.blocking(move || (renames::warnings(&report, &schemas), report)).await;
        let before = known.as_ref().map(|(row, _)| row.clone());
        let is_finished = before.as_ref().is_some_and(|row| row.finished_at.is_some());
        let is_done = is_finished && steps.is_empty();
        if !request.release_all {
            if !is_new && !is_done {
                convert::check_previewed(&report, &request.id, before.is_some() && !is_finished)?;
            }
            // What has begun must be able to finish, whatever uses its names by now.
            if before.is_none() || is_finished {
                convert::check_released(&report)?;
                convert::check_unstored(&report)?;
            }
        }
        let mut row =
            ErasureRow { incarnation: boundary.incarnation.get(), ..convert::to_row(request, report.counts) };
        if is_new {
            let random = self.environment.random.next_u64() as u32;
            row.id = erasure::new_id(state.clock_ms, random, &report.reach);
        }
        // A repeat may no longer find the values that a new reference has, and a replay goes on without it.
        if let Some(before) = &before {
            row.reference.clone_from(&before.reference);
        } else if report.would_store.contains("reference") {
            row.reference.clear();
        }
        let erasure = match known {
            _ if !request.confirm => convert::to_message(row, None),
            // After an import, only a new record shows that the boundary is clean.
            Some((known, state)) if is_done && known.incarnation == row.incarnation => {
                convert::to_message(known, Some(state))
            }
            Some(_) | None => {
                let finished = Run::begin(self, &boundary, row).await?.complete(planner, steps).await?;
                report.counts = convert::changed_since(&before.unwrap_or_default(), &finished);
                convert::to_message(finished, Some(ErasureState::Finished))
            }
        };
        let mut response = convert::to_response(erasure, &report, warnings);
        // A repeat or a replay is expected to find less.
        if let Some(report) = response.report.as_mut().filter(|_| pass != Pass::Repeat) {
            report.coded_warnings.extend(misses(&request.fields, report));
            report.warnings = v1::Warning::messages(&report.coded_warnings);
        }
        Ok(response)
    }

    async fn stored_erasure(
        &self,
        boundary: &Boundary,
        id: &str,
    ) -> Result<Option<(ErasureRow, ErasureState)>, ApiError> {
        let id = id.to_owned();
        let found = self.reads.read_for_duty(boundary, step_deadline(), move |view, _| {
            let Some(row) = erasure::find(view, &id)? else { return Ok(None) };
            erasure::state_of(view, &row, &Scrubs::read(view)?).map(|state| Some((row, state)))
        });
        found.await
    }

    /// Plans on everything that was acknowledged before the call.
    async fn plan_erasure(
        &self,
        mut planner: Planner,
        boundary: &Boundary,
    ) -> Result<(Planner, Plan), ApiError> {
        self.reads.fresh_enough(ReadLevel::Linearizable, step_deadline()).await?;
        let (db, boundary, awaited) = (self.raft.database(), boundary.clone(), CancellationToken::new());
        let _cancels = awaited.clone().drop_guard();
        let mut budget = WhileAwaited {
            is_abandoned: awaited,
            operations: self.raft.operations().clone(),
            operation: None,
        };
        let search = move || {
            let view = db.snapshot().map_err(|error| errors::fault(&error.into()))?;
            let current = read::boundary(&*view, boundary.hash()).map_err(|fault| errors::fault(&fault))?;
            if current.is_none_or(|current| {
                (current.incarnation, current.state) != (boundary.incarnation, boundary.state)
            }) {
                return Err(ApiError::BoundaryDeleted { boundary: boundary.definition.name });
            }
            let plan = planner.plan(&*view, &boundary, &mut budget);
            Ok((planner, plan.map_err(|error| convert::plan_error(&error))?))
        };
        self.environment.background(search).await
    }

    /// A page of the erasures, the newest first.
    ///
    /// # Errors
    ///
    /// [`ApiError`] if the wanted freshness was not there in time.
    pub async fn list_erasures(
        &self,
        request: v1::ListErasuresRequest,
        deadline: Instant,
    ) -> Result<v1::ListErasuresResponse, ApiError> {
        self.erasures_page(request, |_| true, deadline).await
    }

    pub(super) async fn erasures_page(
        &self,
        request: v1::ListErasuresRequest,
        is_visible: impl Fn(&str) -> bool + Send + 'static,
        deadline: Instant,
    ) -> Result<v1::ListErasuresResponse, ApiError> {
        self.reads.fresh_enough(validate::level(request.consistency.as_ref())?, deadline).await?;
        let (db, size) = (self.raft.database(), self.page_size(request.count));
        let archive = self.archiver.row();
        let listed = self.environment.blocking(move || {
            let (view, mut found) = (db.snapshot()?, Vec::new());
            let scrubs = Scrubs::read(&*view)?;
            erasure::visit_newest(&*view, &request.from_id, |row| {
                if (request.boundary.is_empty() || request.boundary == row.name) && is_visible(&row.name) {
                    let state = erasure::state_of(&*view, &row, &scrubs)?;
                    found.push(convert::to_listed(row, state, &archive));
                }
                Ok(if found.len() > size.count { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
            Ok::<_, Fault>(found)
        });
        let (erasures, next) = size.take(listed.await.map_err(|fault| errors::fault(&fault))?);
        Ok(v1::ListErasuresResponse { erasures, next_id: next.unwrap_or_default().id })
    }
}
