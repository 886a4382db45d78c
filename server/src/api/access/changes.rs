//! Writes a change of access as a save whose context is the latest event about the same subject.

use std::{sync::Arc, time::Duration};

use tidemark_proto::ApiError;
use tidemark_state_machine::{
    Fault, Observation, WriteContext,
    access::{self, AccessEvent, Refusal, Subject, Verifier},
    catalog::ADMIN_BOUNDARY,
    command::AppendRequest,
    read::{self, PreparedQuery, Unlimited},
};
use tidemark_storage::{Position, Snapshot};
use tokio::time::{Instant, sleep};

use crate::{
    access::author,
    api::Api,
    catalog::{catalog_request, change},
    reads::ReadLevel,
};

/// The pause after another change came first.
const CONFLICT_PAUSE: Duration = Duration::from_millis(5);

/// What to write in one state; nothing if it is as requested already.
pub(super) type Decision = Result<Option<AccessEvent>, ApiError>;

impl Api {
    /// Decides on the rows and writes the change, again if another one was faster. Gives the position of its event, if there is
    /// one. This node knows the change afterwards, unless the deadline has passed.
    pub(super) async fn change_access(
        &self,
        subject: Subject,
        verifier: Verifier,
        deadline: Instant,
        decide: impl Fn(&dyn Snapshot) -> Result<Decision, Fault> + Send + Sync + 'static,
    ) -> Result<Option<Position>, ApiError> {
        let (decide, query) = (Arc::new(decide), PreparedQuery::new(subject.query()));
        let query = Arc::new(query);
        loop {
            let (decide, asked, now_ms) =
                (Arc::clone(&decide), Arc::clone(&query), self.environment.clock.wall_ms());
            let read =
                self.reads.read(ADMIN_BOUNDARY, ReadLevel::Linearizable, deadline, move |snapshot, admin| {
                    let clock_ms = read::clock_ms(snapshot)?;
                    let mut decision = decide(snapshot)?;
                    if let Ok(Some(event)) = &decision
                        && let Some(refusal) = access::check(snapshot, event, clock_ms.max(now_ms))?
                    {
                        decision = Err(refused(refusal));
                    }
                    let latest = read::latest_match(
                        snapshot,
                        admin,
                        &asked,
                        Position::NONE,
                        clock_ms,
                        &mut Unlimited,
                    )?;
                    Ok((decision, admin.incarnation, latest.position().unwrap_or(Position::NONE)))
                });
            let ((decision, incarnation, position), _) = read.await?;
            let Some(event) = decision? else { return self.access.refresh().await.map(|()| None) };
            let context = WriteContext::new(vec![Observation { query: query.query().clone(), position }]);
            let request = AppendRequest {
                context: Some(context.with_verifier(verifier.clone())),
                ..catalog_request(incarnation, event.to_event(self.new_event_id(), author()), "", position)
            };
            match change::write(&self.router, request, ADMIN_BOUNDARY, deadline).await {
                Ok(position) => {
                    // It is written, whatever happens now.
                    let _ = self.access.catch_up(deadline).await;
                    return Ok(Some(position));
                }
                Err(ApiError::ContextConflict { .. }) if Instant::now() < deadline => {
                    sleep(CONFLICT_PAUSE).await
                }
                Err(ApiError::ContextConflict { .. }) => return Err(ApiError::DeadlineExceeded),
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes `event`, which does not depend on the rows.
    pub(super) async fn write_access(
        &self,
        event: AccessEvent,
        verifier: Verifier,
        deadline: Instant,
    ) -> Result<Position, ApiError> {
        let written =
            self.change_access(event.subject(), verifier, deadline, move |_| Ok(Ok(Some(event.clone()))));
        Ok(written.await?.unwrap_or(Position::NONE))
    }
}

fn refused(refusal: Refusal) -> ApiError {
    match refusal {
        Refusal::Invalid(field, why) => ApiError::invalid(field, why),
        Refusal::TooMany(limit, maximum, actual) => ApiError::too_large(limit, maximum as u64, actual as u64),
        Refusal::NotFound(what) => ApiError::NotFound { what },
    }
}
