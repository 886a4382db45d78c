//! Plans, runs and lists erasures (ADR 037). The query never leaves the node that has taken the request.

mod run;

use std::{ops::ControlFlow, time::Duration};

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Boundary, Fault,
    command::FEATURE_LEVEL_ERASURE,
    erasure::{self, ErasureRow, ErasureState, Plan, Planner},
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
};

/// An erasure goes on for as long as its caller waits, unless one step takes longer than this.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

fn step_deadline() -> Instant {
    Instant::now() + STEP_TIMEOUT
}

/// Ends a search when its caller has gone away.
struct WhileAwaited(CancellationToken);

impl Budget for WhileAwaited {
    fn spend(&mut self) -> bool {
        !self.0.is_cancelled()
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
        let found = self
            .reads
            .read(&request.boundary, ReadLevel::Linearizable, deadline, |_, boundary| Ok(boundary.clone()));
        let (boundary, state) = found.await?;
        self.router.await_level(FEATURE_LEVEL_ERASURE, deadline).await?;
        if valid.id.is_empty() {
            valid.until_ms = state.clock_ms;
            valid.id = convert::new_id(state.clock_ms, self.environment.random.next_u64() as u32);
        }

        let _one_at_a_time = self.erasing.lock().await;
        let (id, known) = (valid.id.clone(), self.stored_erasure(&boundary, &valid.id).await?);
        if known.as_ref().is_some_and(|(row, _)| {
            (&row.name, &row.fields, &row.all_except)
                != (&request.boundary, &request.fields, &request.all_except)
        }) {
            return Err(ApiError::invalid(
                "id",
                "belongs to an erasure of another boundary or of other fields",
            ));
        }
        let (planner, Plan { steps, report }) = self.plan_erasure(Planner::new(valid), &boundary).await?;
        // What has begun must be able to finish, whatever uses its names by now.
        if !request.release_all && known.as_ref().is_none_or(|(row, _)| row.finished_at.is_some()) {
            convert::check_released(&report)?;
        }
        let row = ErasureRow {
            id,
            incarnation: boundary.incarnation.get(),
            ..convert::to_row(request, report.counts)
        };
        let erasure = match known {
            _ if !request.confirm => convert::to_message(row, None),
            Some((row, state)) if row.finished_at.is_some() && steps.is_empty() => {
                convert::to_message(row, Some(state))
            }
            Some(_) | None => {
                let finished = Run::begin(self, &boundary, row).await?.complete(planner, steps).await?;
                convert::to_message(finished, Some(ErasureState::Finished))
            }
        };
        Ok(convert::to_response(erasure, &report))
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
        let search = move || {
            let view = db.snapshot().map_err(|error| errors::fault(&error.into()))?;
            let current = read::boundary(&*view, boundary.hash()).map_err(|fault| errors::fault(&fault))?;
            if current.is_none_or(|current| {
                (current.incarnation, current.state) != (boundary.incarnation, boundary.state)
            }) {
                return Err(ApiError::BoundaryDeleted { boundary: boundary.definition.name });
            }
            let plan = planner.plan(&*view, &boundary, &mut WhileAwaited(awaited));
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
        let listed = self.environment.blocking(move || {
            let (view, mut found) = (db.snapshot()?, Vec::new());
            let scrubs = Scrubs::read(&*view)?;
            erasure::visit_newest(&*view, &request.from_id, |row| {
                if (request.boundary.is_empty() || request.boundary == row.name) && is_visible(&row.name) {
                    let state = erasure::state_of(&*view, &row, &scrubs)?;
                    found.push(convert::to_message(row, Some(state)));
                }
                Ok(if found.len() > size.count { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
            Ok::<_, Fault>(found)
        });
        let (erasures, next) = size.take(listed.await.map_err(|fault| errors::fault(&fault))?);
        Ok(v1::ListErasuresResponse { erasures, next_id: next.unwrap_or_default().id })
    }
}
