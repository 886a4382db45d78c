//! Which incarnation of a boundary a call is for.
//!
//! **Invariant**: no call is refused because of what this node merely remembers. The boundary may have been deleted and created
//! again a moment ago, so a refusal counts only after a barrier.

use std::sync::Arc;

use tidemark_proto::ApiError;
use tidemark_state_machine::{Boundary, BoundaryState, Fault, catalog::ADMIN_BOUNDARY};
use tidemark_storage::{EventId, Snapshot};
use tokio::time::Instant;

use super::{ReadLevel, StateReader};
use crate::convert::errors;

impl StateReader {
    /// Runs `call` with the incarnation of the active boundary `name`, and once more if the remembered one was outdated.
    pub(crate) fn with_boundary<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        name: &str,
        deadline: Instant,
        mut call: impl FnMut(EventId) -> F,
    ) -> impl Future<Output = Result<T, ApiError>> {
        self.with_boundary_in(&[BoundaryState::Active], name, deadline, move |known| call(known.incarnation))
    }

    /// As [`with_boundary`](Self::with_boundary), for a boundary in one of these states.
    pub(crate) async fn with_boundary_in<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        states: &[BoundaryState],
        name: &str,
        deadline: Instant,
        mut call: impl FnMut(Arc<Boundary>) -> F,
    ) -> Result<T, ApiError> {
        if let Some(remembered) = self.catalog.get(name).filter(|known| states.contains(&known.state)) {
            match call(remembered).await {
                Err(error) if is_about_the_boundary(&error) => {}
                answer => return answer,
            }
        }
        loop {
            Box::pin(self.refresh_catalog(deadline)).await?;
            Box::pin(self.provisioned(name, deadline)).await;
            let boundary = match self.catalog.get(name) {
                Some(boundary) if states.contains(&boundary.state) => boundary,
                Some(boundary) => return Err(errors::unavailable(&boundary)),
                None if self.catalog.get(ADMIN_BOUNDARY).is_none() => return Err(ApiError::Recovering),
                None => return Err(ApiError::BoundaryUnknown { boundary: name.to_owned() }),
            };
            // Schemas often change several times in a row.
            let may_repeat = boundary.schemas_id.is_some() && Instant::now() < deadline;
            match call(boundary).await {
                Err(ApiError::BoundaryNotInstalled { .. }) if may_repeat => {}
                answer => return answer,
            }
        }
    }

    /// Takes over all changes of the catalog that were acknowledged before the call.
    pub(crate) async fn refresh_catalog(&self, deadline: Instant) -> Result<(), ApiError> {
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
        self.catalog.refresh().await.map_err(|fault| errors::fault(&fault))
    }

    /// Waits while the boundary `name` is being provisioned, as far as this node knows, at most until `deadline`.
    /// Before the catalog has begun, no node knows which boundaries there are.
    pub(crate) async fn provisioned(&self, name: &str, deadline: Instant) {
        let mut changes = self.catalog.changes();
        let is_prepared = |_: &u64| {
            self.catalog.get(name).map_or_else(
                || self.catalog.get(ADMIN_BOUNDARY).is_some(),
                |known| known.state != BoundaryState::Provisioning,
            )
        };
        // An error means that the node is stopping: the next call reports that.
        let _ = tokio::time::timeout_at(deadline, changes.wait_for(is_prepared)).await;
    }

    /// Whether this incarnation of the boundary takes requests, as far as this node knows.
    pub(crate) fn is_active(&self, name: &str, incarnation: EventId) -> bool {
        self.catalog.get(name).is_some_and(|boundary| {
            boundary.incarnation == incarnation && boundary.state == BoundaryState::Active
        })
    }

    /// Runs `job` on everything that was stored before the call, for a duty of this incarnation of the boundary.
    pub(crate) async fn read_for_duty<T: Send + 'static>(
        &self,
        boundary: &Boundary,
        deadline: Instant,
        job: impl Fn(&dyn Snapshot, &Boundary) -> Result<T, Fault> + Send + Sync + 'static,
    ) -> Result<T, ApiError> {
        let (name, incarnation) = (&boundary.definition.name, boundary.incarnation);
        let found = self.read(name, ReadLevel::Linearizable, deadline, move |snapshot, current| {
            (current.incarnation == incarnation).then(|| job(snapshot, current)).transpose()
        });
        found.await?.0.ok_or_else(|| ApiError::BoundaryDeleted { boundary: name.clone() })
    }
}

/// All of these mean that nothing was written.
fn is_about_the_boundary(error: &ApiError) -> bool {
    matches!(
        error,
        ApiError::BoundaryUnknown { .. }
            | ApiError::BoundaryNotInstalled { .. }
            | ApiError::BoundaryInactive { .. }
            | ApiError::BoundaryProvisioning { .. }
            | ApiError::BoundaryFailed { .. }
            | ApiError::BoundaryDeleted { .. }
    )
}
