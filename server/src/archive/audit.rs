//! Records in the catalog that a promotion has begun this cluster. The command itself reaches only the archive.

use serde_json::json;
use tidemark_proto::ApiError;
use tidemark_state_machine::{
    Observation, WriteContext,
    catalog::{
        ADMIN_BOUNDARY,
        archive::{ArchiveEvent, PROMOTED},
    },
    query::{Criterion, Operator, Query, Tag, fields::StoreField},
    timeline::Timeline,
};
use tidemark_storage::Position;
use tokio::time::{Instant, sleep};

use super::{Archiver, CHECK_INTERVAL, RETRY_PAUSE, STEP_TIMEOUT, reported};
use crate::catalog::{catalog_request, change};

impl Archiver {
    /// Every member tries at each start, and the condition lets one succeed.
    pub(super) async fn audit_promotion(&self) {
        let ancestry = Timeline::read(&*self.raft.database()).unwrap_or_default();
        let Some(parent) = ancestry.ancestors().last().filter(|_| self.row().timeline > 0) else { return };
        self.raft.wait_for_recovery().await;
        let mut pause = RETRY_PAUSE / 4;
        while self.record_promotion(parent.clock_ms).await.is_none() {
            sleep(pause).await;
            pause = CHECK_INTERVAL.min(2 * pause);
        }
    }

    /// Nothing: it must be repeated.
    async fn record_promotion(&self, restored_to_ms: u64) -> Option<()> {
        let row = self.row();
        let tip = self.archive().ok()?.tip(reported(&row)).await.ok()?;
        let own = tip.manifest().timelines.iter().find(|timeline| timeline.token == row.token);
        let Some(promotion) = own.and_then(|own| own.promotion.as_ref()) else { return Some(()) };
        let event = ArchiveEvent::Promoted {
            timeline: row.timeline,
            token: row.token,
            promoted_at_ms: promotion.at_ms,
            restored_to_ms,
        };
        let event = event.to_event(
            change::new_event_id(&self.environment),
            json!({"by": promotion.by}).to_string().into(),
        );
        let tags = [(StoreField::EventType.key(), PROMOTED.to_owned()), ("token", row.token.to_string())]
            .map(|(key, value)| Tag { key: key.to_owned(), operator: Operator::Eq, value });
        let query = Query { criteria: vec![Criterion { tags: tags.into() }] }.into_canonical();
        let mut request = catalog_request(
            self.catalog.get(ADMIN_BOUNDARY)?.incarnation,
            event,
            ADMIN_BOUNDARY,
            Position::NONE,
        );
        request.context = Some(WriteContext::new(vec![Observation { query, position: Position::NONE }]));
        let written =
            change::write(&self.router, request, ADMIN_BOUNDARY, Instant::now() + STEP_TIMEOUT).await;
        matches!(written, Ok(_) | Err(ApiError::ContextConflict { .. })).then_some(())
    }
}
