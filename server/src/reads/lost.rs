//! Refuses positions of a history that a restore has lost (ADR 046).

use std::sync::Arc;

use tidemark_proto::{ApiError, ClusterIdentity, v1};
use tidemark_state_machine::{
    Boundary, Fault,
    timeline::{self, SKIPPED_EVENT_IDS_MIN, Timeline},
};
use tidemark_storage::{EventId, Position, Snapshot};
use tokio::time::Instant;

use super::{ReadLevel, StateReader};
use crate::convert::position_to_message;

/// The timeline of a state that had at least this last event id.
pub(super) struct KnownTimeline {
    last_event_id: u64,
    timeline: Timeline,
}

/// The refusal of `position`, if it is lost.
pub(super) fn refusal(
    snapshot: &dyn Snapshot,
    boundary: &Boundary,
    position: Position,
) -> Result<Option<ApiError>, Fault> {
    let last = timeline::lost(snapshot, boundary, position)?;
    Ok(last.map(|last| ApiError::history_lost(position_to_message(last))))
}

impl StateReader {
    /// Refuses a position that is lost.
    pub(crate) async fn check_survived(
        &self,
        name: &str,
        position: Position,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        if self.first_suspect(name, [position]).is_none() {
            return Ok(());
        }
        let found = self.read(name, ReadLevel::Linearizable, deadline, move |snapshot, boundary| {
            refusal(snapshot, boundary, position)
        });
        Box::pin(found).await?.0.map_or(Ok(()), Err)
    }

    /// The first position that may be lost, by what this node remembers. It usually reads nothing.
    pub(crate) fn first_suspect(
        &self,
        name: &str,
        positions: impl IntoIterator<Item = Position>,
    ) -> Option<Position> {
        let mut positions = positions.into_iter().filter(|position| *position > Position::START).peekable();
        let first = *positions.peek()?;
        let Some(boundary) = self.catalog.get(name) else { return Some(first) };
        let (clock_ms, last_event_id) = self.applied_clock_and_id();
        let Some(known) = self.timeline(boundary.changed_at.prepare_position, last_event_id) else {
            return Some(first);
        };
        let head = Position::new(boundary.clock_bucket(clock_ms), EventId::new(last_event_id).ok()?);
        positions.find(|position| {
            known.timeline.lost(&boundary, *position, head).is_some()
                || known.timeline.outlived(&boundary, *position).is_some()
                || timeline::was_never_assigned(*position, head) && self.raft.archive().borrow().timeline > 1
        })
    }

    /// The clusters whose state this one began with, the oldest first.
    pub(crate) fn ancestors(&self) -> Vec<v1::Ancestor> {
        let known = self.timeline(0, self.applied_clock_and_id().1);
        let ancestors = known.iter().flat_map(|known| known.timeline.ancestors()).map(|ancestor| {
            let cluster_id = ancestor.cluster_id[..].try_into().unwrap_or_default();
            v1::Ancestor {
                cluster_identity: ClusterIdentity::new(cluster_id, ancestor.nonce).to_string(),
                last_event_id: ancestor.last_event_id,
                clock_ms: ancestor.clock_ms,
            }
        });
        ancestors.collect()
    }

    fn applied_clock_and_id(&self) -> (u64, u64) {
        let progress = self.raft.progress();
        let progress = progress.borrow();
        (progress.clock_ms, progress.last_event_id)
    }

    /// It has all imports up to the event of the catalog with the id `changed_id`. A read that fails stops the node by itself.
    fn timeline(&self, changed_id: i64, last_event_id: u64) -> Option<Arc<KnownTimeline>> {
        let is_current = |known: &Arc<KnownTimeline>| {
            u64::try_from(changed_id).unwrap_or(0) <= known.last_event_id
                && last_event_id.saturating_sub(known.last_event_id) < SKIPPED_EVENT_IDS_MIN
        };
        let remembered = self.timeline.read().clone();
        remembered.filter(is_current).or_else(|| {
            let timeline = Timeline::read(&*self.raft.database()).ok()?;
            Some(Arc::clone(
                self.timeline.write().insert(Arc::new(KnownTimeline { last_event_id, timeline })),
            ))
        })
    }
}
