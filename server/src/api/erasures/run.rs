//! Writes the events and the steps of one erasure, under its lease.

use tidemark_proto::{ApiError, UnknownCause};
use tidemark_state_machine::{
    Boundary, EraseOutcome,
    command::{EraseBoundary, EraseRows},
    context::position_to_record,
    erasure::{ErasureEvent, ErasureRow, Planner, lease_name},
};
use tidemark_storage::Position;

use super::step_deadline;
use crate::{
    access::author,
    api::Api,
    catalog::change,
    lease_holder::{AcquireError, HeldLease},
    write_path::{UnstampedCommand, WriteAnswer, WriteRequest},
};

/// Clients repeat the request after this error.
const INTERRUPTED: ApiError = ApiError::OutcomeUnknown { cause: UnknownCause::LeadershipLost };

/// An erasure that has begun. Dropping it releases the lease, and unless it is complete, it then shows as interrupted.
pub(super) struct Run<'a> {
    api: &'a Api,
    boundary: &'a Boundary,
    id: String,
    lease: HeldLease,
}

impl<'a> Run<'a> {
    pub(super) async fn begin(
        api: &'a Api,
        boundary: &'a Boundary,
        row: ErasureRow,
    ) -> Result<Self, ApiError> {
        let acquired = match api.leases.acquire(lease_name(&row.id)).await {
            // The client has given that attempt up, and the new epoch fences it.
            Err(AcquireError::Held { lease, .. }) => {
                api.leases.take_over(lease_name(&row.id), lease.epoch.get()).await
            }
            acquired => acquired,
        };
        let lease = acquired.map_err(|error| match error {
            AcquireError::Unavailable(error) => error,
            AcquireError::Held { .. } | AcquireError::TooLate => INTERRUPTED,
            AcquireError::Rejected(_) => {
                ApiError::Internal { what: format!("take the lease of an erasure: {error}") }
            }
        })?;
        let run = Self { api, boundary, id: row.id.clone(), lease };
        run.save(ErasureEvent { row: Box::new(row), is_finished: false }).await?;
        Ok(run)
    }

    /// Takes `steps`, and plans again until nothing is left.
    pub(super) async fn complete(
        self,
        mut planner: Planner,
        mut steps: Vec<EraseRows>,
    ) -> Result<ErasureRow, ApiError> {
        while !steps.is_empty() {
            for step in steps {
                // The pause lets the checks that a step has outdated succeed.
                self.api.environment.in_turn(self.take(step)).await?;
            }
            let plan;
            (planner, plan) = self.api.plan_erasure(planner, self.boundary).await?;
            steps = plan.steps;
        }
        let (row, _) = self.api.stored_erasure(self.boundary, &self.id).await?.ok_or(INTERRUPTED)?;
        let position = self.save(ErasureEvent { row: Box::new(row.clone()), is_finished: true }).await?;
        tracing::info!(erasure = row.id, boundary = row.name, events = row.events, "finished an erasure");
        Ok(ErasureRow { finished_at: Some(position_to_record(position)), ..row })
    }

    async fn take(&self, step: EraseRows) -> Result<(), ApiError> {
        let (boundary, incarnation) = (self.boundary.hash(), self.boundary.incarnation);
        let erase = EraseBoundary {
            time_ms: 0,
            boundary,
            incarnation,
            fence: self.lease.fence(),
            rows: Some(Box::new(step)),
        };
        match self
            .api
            .router
            .submit(WriteRequest::Single(UnstampedCommand::EraseBoundary(erase)), step_deadline())
            .await?
        {
            WriteAnswer::EraseBoundary(EraseOutcome::Erased { .. }) => Ok(()),
            WriteAnswer::EraseBoundary(EraseOutcome::LeaseLost) => Err(INTERRUPTED),
            WriteAnswer::EraseBoundary(EraseOutcome::Outdated) => {
                Err(ApiError::BoundaryDeleted { boundary: self.boundary.definition.name.clone() })
            }
            WriteAnswer::Refused(error) => Err(error),
            _ => Err(ApiError::Internal { what: "match a response to a step of an erasure".to_owned() }),
        }
    }

    async fn save(&self, event: ErasureEvent) -> Result<Position, ApiError> {
        let event = event.to_event(self.api.new_event_id(), author());
        let saved = change::record(
            &self.api.router,
            &self.api.catalog,
            event,
            Some(self.lease.fence()),
            step_deadline(),
        );
        saved.await.map_err(|error| if error == ApiError::LeaseLost { INTERRUPTED } else { error })
    }
}

impl Drop for Run<'_> {
    fn drop(&mut self) {
        self.api.leases.release_later(self.lease.clone());
    }
}
