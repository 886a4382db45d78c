//! Which incarnation of a boundary a call is for.
//!
//! **Invariant**: no call is refused because of what this node merely remembers. The boundary may have been deleted and created
//! again a moment ago, so a refusal counts only after a barrier.

use tidemark_proto::ApiError;
use tidemark_state_machine::{BoundaryState, catalog::ADMIN_BOUNDARY};
use tidemark_storage::EventId;
use tokio::time::Instant;

use super::{Api, outcome};

impl Api {
    /// Runs `call` with the incarnation of the active boundary `name`, and once more if the remembered one was outdated.
    pub(super) fn in_boundary<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        name: &str,
        deadline: Instant,
        call: impl FnMut(EventId) -> F,
    ) -> impl Future<Output = Result<T, ApiError>> {
        self.in_boundary_with(&[BoundaryState::Active], name, deadline, call)
    }

    /// As [`in_boundary`](Self::in_boundary), for a boundary in one of these states.
    pub(super) async fn in_boundary_with<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        states: &[BoundaryState],
        name: &str,
        deadline: Instant,
        mut call: impl FnMut(EventId) -> F,
    ) -> Result<T, ApiError> {
        if let Some(remembered) = self.catalog.get(name).filter(|known| states.contains(&known.state)) {
            match call(remembered.incarnation).await {
                Err(error) if is_about_the_boundary(&error) => {}
                answer => return answer,
            }
        }
        self.look_again(deadline).await?;
        self.provisioned(name, deadline).await;
        match self.catalog.get(name) {
            Some(boundary) if states.contains(&boundary.state) => call(boundary.incarnation).await,
            Some(boundary) => Err(outcome::unavailable(&boundary)),
            None if self.catalog.get(ADMIN_BOUNDARY).is_none() => Err(ApiError::Recovering),
            None => Err(ApiError::BoundaryUnknown { boundary: name.to_owned() }),
        }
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
