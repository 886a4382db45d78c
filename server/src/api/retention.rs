//! Changes a boundary's retention, lists what holds its events, and asks for a confirmation before events are lost.

use tidemark_proto::{ApiError, text, v1};
use tidemark_state_machine::{
    Boundary, BoundaryState, Fault,
    access::AUDIT_BOUNDARY,
    boundary::{BoundaryDefinition, Retention},
    catalog::{ADMIN_BOUNDARY, CatalogEvent},
    read::{self, Budget},
    retention::{self, Preview, Release},
};
use tidemark_storage::Snapshot;
use tokio::time::Instant;

use super::{
    Api,
    boundaries::{Decision, existing, to_message},
    concealed, validate,
};
use crate::{
    convert::{definition_to_message, errors, hold_to_message, preview_to_message},
    reads::ReadLevel,
};

const HOLDS_MAX: usize = 100;

impl Api {
    /// Changes a boundary's description or retention. A change that needs `confirm` and lacks it only gets a preview.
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
        let (asked, now_ms, budget) =
            (request.clone(), self.environment.clock.wall_ms(), self.reads.read_budgets());
        let found =
            self.reads.read(&request.name, ReadLevel::Linearizable, deadline, move |snapshot, known| {
                match validate::changed_definition(&asked, &known.definition) {
                    Ok(wanted) => Change::preview(snapshot, known, wanted, now_ms, &mut budget()),
                    Err(error) => Ok(Err(error)),
                }
            });
        let Change { before, wanted, preview, needs_confirmation } = found.await?.0?;
        let depends_on_groups = wanted.retention == Retention::UntilSettled;
        let preview = preview
            .map(|exact| if depends_on_groups { concealed::preview(&request.name, exact) } else { exact });
        if needs_confirmation && !request.confirm {
            return Ok(v1::ChangeBoundaryResponse {
                boundary: Some(self.with_quota(to_message(before))),
                preview: preview.map(preview_to_message),
                wanted: definition_to_message(wanted).retention,
                removes: None,
            });
        }
        let decide = |known: Option<&Boundary>| {
            let known = existing(known, &request.name)?;
            if known.state != BoundaryState::Active {
                return Err(errors::unavailable(known));
            }
            let definition = validate::changed_definition(request, &known.definition)?;
            if definition == known.definition {
                return Ok(Decision::Done(Box::new(known.clone())));
            }
            if removes_more(&definition, &known.definition)
                && known.definition != before.definition
                && !request.confirm
            {
                return Err(ApiError::invalid(
                    "confirm",
                    "the retention has just changed; repeat the request",
                ));
            }
            // A pause that begins from now on is not meant.
            let resumes = request.paused == Some(false) && known.definition.policy.paused;
            Ok(Decision::Write(CatalogEvent::Changed { incarnation: known.incarnation, definition, resumes }))
        };
        let boundary = self.change_catalog(&request.name, deadline, decide).await?;
        Ok(v1::ChangeBoundaryResponse {
            boundary: Some(self.with_quota(to_message(boundary))),
            removes: preview.and_then(removes),
            ..Default::default()
        })
    }

    /// What retention removes after `release`, if anything.
    ///
    /// # Errors
    ///
    /// [`ApiError::InvalidRequest`] if a reader would lose events and the caller has not confirmed that.
    pub(super) async fn announce(
        &self,
        boundary: &str,
        release: Release,
        is_confirmed: bool,
        deadline: Instant,
    ) -> Result<Option<v1::RetentionPreview>, ApiError> {
        let (action, alternative) = match release {
            Release::NewGroup { .. } => {
                ("creating the first group", "first create a group for all events (--all, without a query)")
            }
            Release::Group(_) => ("deleting the group", "let a consumer settle them"),
            Release::Parked(..) => ("purging the parked events", "replay them"),
            Release::Skipped(..) => ("skipping the backlog", "let a consumer settle them"),
            Release::Reader(_) => ("deleting the position", "let its reader catch up"),
            Release::Pending(_) => ("cancelling the event", "let it happen"),
        };
        let (now_ms, budget, has_relay) =
            (self.environment.clock.wall_ms(), self.reads.read_budgets(), self.relays.publishes_events());
        let found = self.reads.read(boundary, ReadLevel::Linearizable, deadline, move |snapshot, known| {
            retention::preview_release(snapshot, known, (&release, has_relay), now_ms, &mut budget())
        });
        let (preview, _) = found.await?;
        let is_surprise = preview.is_surprise();
        let preview = concealed::preview(boundary, preview);
        if is_surprise && !is_confirmed {
            let lost = text::retention::removal(&preview_to_message(preview));
            let why = format!(
                "{action} would let retention remove {lost}. Nothing was changed: {alternative}, or confirm the loss"
            );
            return Err(ApiError::invalid("confirm", why));
        }
        Ok(removes(preview))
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

/// A change of a boundary that is not made yet.
struct Change {
    before: Boundary,
    wanted: BoundaryDefinition,
    /// Nothing unless it may remove events.
    preview: Option<Preview>,
    needs_confirmation: bool,
}

impl Change {
    fn preview(
        snapshot: &dyn Snapshot,
        before: &Boundary,
        wanted: BoundaryDefinition,
        now_ms: u64,
        budget: &mut dyn Budget,
    ) -> Result<Result<Self, ApiError>, Fault> {
        let (mut preview, mut needs_confirmation) = (None, false);
        if removes_more(&wanted, &before.definition) {
            if retention::breaks_conditions(snapshot, before, &wanted)? {
                return Ok(Err(errors::has_conditions()));
            }
            let after = Boundary { definition: wanted.clone(), ..before.clone() };
            let now_ms = now_ms.max(read::clock_ms(snapshot)?);
            preview = Some(retention::preview(snapshot, &after, now_ms, budget)?);
            // After a pause only ages can surprise: the clock may be wrong, or the events restored.
            needs_confirmation =
                wanted.is_tighter_than(&before.definition) || retention::has_aged(snapshot, &after, now_ms)?;
        }
        Ok(Ok(Self { before: before.clone(), wanted, preview, needs_confirmation }))
    }
}

fn removes_more(wanted: &BoundaryDefinition, before: &BoundaryDefinition) -> bool {
    wanted.is_tighter_than(before) || before.policy.paused && !wanted.policy.paused
}

fn removes(preview: Preview) -> Option<v1::RetentionPreview> {
    (preview.events > 0 || !preview.is_exact).then(|| preview_to_message(preview))
}
