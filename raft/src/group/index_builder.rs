//! Builds indexes over the history and removes the entries of dropped ones, at a pace that leaves room for saves.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tidemark_state_machine::index::backfill::IndexBackfill;
use tokio::time::{Instant, sleep};

use crate::{environment::pace::Pacer, machine::Replica, space::Space};

/// Pause after a failed step.
const BUILD_AGAIN: Duration = Duration::from_secs(5);

/// On a disk that is nearly full it only removes.
pub(super) async fn build_indexes(replica: Arc<Replica>, space: Arc<Space>) {
    let last_event_id = || replica.progress.borrow().last_event_id;
    let (changed, mut backfill) = (replica.wake_ups.changed_boundaries(), IndexBackfill::default());
    loop {
        backfill.limit_to(changed.take_with(Some(BTreeSet::new())));
        let mut pacer = Pacer::new(last_event_id());
        loop {
            backfill.set_removes_only(space.is_low());
            let (building, pace) = (Arc::clone(&replica), pacer.pace(last_event_id(), Instant::now()));
            let step = move || building.fill_indexes(&mut backfill, pace.rows).map(|took| (backfill, took));
            match replica.environment.blocking(step).await {
                Ok((next, None)) => {
                    backfill = next;
                    break;
                }
                Ok((next, Some(took))) => {
                    backfill = next;
                    sleep(pace.rest_after(took)).await;
                }
                // Queries do without the index, and apply will tell what is wrong with the database.
                Err(fault) => {
                    tracing::error!(%fault, "could not build an index; trying again");
                    sleep(BUILD_AGAIN).await;
                    backfill = IndexBackfill::default();
                }
            }
        }
        replica.index_work.notified().await;
    }
}
