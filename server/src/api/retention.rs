//! Changes a boundary's retention, and lists what holds its events.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Boundary, BoundaryState,
    access::AUDIT_BOUNDARY,
    catalog::{ADMIN_BOUNDARY, CatalogEvent},
    retention::{self, Preview},
};
use tokio::time::Instant;

use super::{
    Api,
    boundaries::{Decision, existing, to_message},
    validate,
};
use crate::{
    convert::{errors, hold_to_message},
    reads::ReadLevel,
};

const HOLDS_MAX: usize = 100;

impl Api {
    /// Changes a boundary's description or retention. Without `confirm`, a tighter retention only gets a preview.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A repeated request does no harm.
    pub async fn change_boundary(
        &self,
        request: &v1::ChangeBoundaryRequest,
        deadline: Instant,
    ) -> Result<v1::ChangeBoundaryResponse, ApiError> {
        self.check_changeable(&request.name, deadline).await?;
        let decide = |known: Option<&Boundary>| {
            let known = existing(known, &request.name)?;
            if known.state != BoundaryState::Active {
                return Err(errors::unavailable(known));
            }
            let definition = validate::changed_definition(request, &known.definition)?;
            if definition == known.definition
                || definition.is_tighter_than(&known.definition) && !request.confirm
            {
                return Ok(Decision::Done(Box::new(known.clone())));
            }
            let resumes = request.paused == Some(false);
            Ok(Decision::Write(CatalogEvent::Changed { incarnation: known.incarnation, definition, resumes }))
        };
        let boundary = self.change_catalog(&request.name, deadline, decide).await?;
        let wanted = validate::changed_definition(request, &boundary.definition)?;
        let mut preview = None;
        if wanted.is_tighter_than(&boundary.definition) {
            let (now_ms, budget) = (self.environment.clock.wall_ms(), self.reads.read_budgets());
            let found = self.reads.read(&request.name, ReadLevel::Local, deadline, move |snapshot, known| {
                let changed = Boundary { definition: wanted.clone(), ..known.clone() };
                let is_allowed = !retention::breaks_conditions(snapshot, known, &wanted)?;
                is_allowed.then(|| retention::preview(snapshot, &changed, now_ms, &mut budget())).transpose()
            });
            let Preview { events, bytes, is_exact } = found.await?.0.ok_or_else(errors::has_conditions)?;
            preview = Some(v1::RetentionPreview { events, bytes, is_exact });
        }
        Ok(v1::ChangeBoundaryResponse { boundary: Some(self.with_quota(to_message(boundary))), preview })
    }

    /// The catalog and the audit log keep everything.
    pub(super) async fn check_changeable(&self, name: &str, deadline: Instant) -> Result<(), ApiError> {
        validate::boundary_of(name, &self.limits)?;
        if name == ADMIN_BOUNDARY || name == AUDIT_BOUNDARY && self.access.is_audit(deadline).await? {
            return Err(ApiError::PermissionDenied { what: format!("changing {name}") });
        }
        Ok(())
    }

    /// The earliest holds of a boundary.
    ///
    /// # Errors
    ///
    /// [`ApiError`]: of the request, of the boundary, or because the wanted freshness was not there in time.
    pub async fn list_holds(
        &self,
        request: &v1::ListHoldsRequest,
        deadline: Instant,
    ) -> Result<v1::ListHoldsResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        let (level, has_relay) =
            (validate::level(request.consistency.as_ref())?, self.relays.publishes_events());
        let found = self.reads.read(&request.boundary, level, deadline, move |snapshot, boundary| {
            retention::holds(snapshot, boundary, has_relay)
        });
        Ok(v1::ListHoldsResponse {
            holds: found.await?.0.into_iter().take(HOLDS_MAX).map(hold_to_message).collect(),
        })
    }
}
