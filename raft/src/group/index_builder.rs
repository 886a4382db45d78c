//! Builds indexes over the history and removes the entries of dropped ones, at a pace that leaves room for saves. A member that
//! lacks its indexes takes no clients, so it builds without pauses.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::{BoxFuture, OptionFuture};
use tidemark_state_machine::{Fault, index::backfill::IndexBackfill};
use tokio::time::{Instant, sleep};

use crate::{environment::pace::Pacer, machine::Replica, space::Space};

/// Pause after a failed step.
const BUILD_AGAIN: Duration = Duration::from_secs(5);

/// Events of a step without a pause. Apply gets its turn between two steps.
const UNPACED_ROWS: usize = 1_024;

/// A new member is `catching_up` with a log that may create further indexes.
pub(super) async fn build_indexes(
    replica: Arc<Replica>,
    space: Arc<Space>,
    mut catching_up: Option<BoxFuture<'static, ()>>,
) {
    let (changed, mut backfill) = (replica.wake_ups.changed_boundaries(), IndexBackfill::default());
    loop {
        backfill.limit_to(changed.take_with(Some(BTreeSet::new())));
        backfill = loop {
            match round(&replica, &space, backfill, catching_up.is_none()).await {
                Ok(next) => break next,
                // Queries do without the index, and apply will tell what is wrong with the database.
                Err(fault) => tracing::error!(%fault, "could not build an index; trying again"),
            }
            sleep(BUILD_AGAIN).await;
            backfill = IndexBackfill::default();
        };
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(catching_up.as_mut()) => catching_up = None,
            () = replica.index_work.notified() => {}
        }
    }
}

/// Takes steps until no work is left. On a disk that is nearly full it only removes.
async fn round(
    replica: &Arc<Replica>,
    space: &Space,
    mut backfill: IndexBackfill,
    has_caught_up: bool,
) -> Result<IndexBackfill, Fault> {
    let last_event_id = || replica.progress.borrow().last_event_id;
    let (mut pacer, mut operation) = (Pacer::new(last_event_id()), None);
    loop {
        let (is_low, pace) = (space.is_low(), pacer.pace(last_event_id(), Instant::now()));
        let is_urgent = replica.drain.lacks_indexes() && !is_low;
        backfill.set_removes_only(is_low);
        let (building, rows) = (Arc::clone(replica), if is_urgent { UNPACED_ROWS } else { pace.rows });
        let step = move || {
            let (took, databases) = (building.fill_indexes(&mut backfill, rows)?, &building.databases);
            if is_urgent && took.is_some() {
                databases.operations.note_index_step(&mut operation, &*databases.current())?;
            }
            Ok::<_, Fault>((backfill, operation, took))
        };
        let took;
        (backfill, operation, took) = replica.environment.blocking(step).await?;
        replica.drain.set_building(is_urgent && took.is_some());
        match took {
            Some(_) if is_urgent => {}
            Some(took) => sleep(pace.rest_after(took)).await,
            None if is_urgent && has_caught_up => {
                // A snapshot may have arrived during this round. Then the next step begins another, over all boundaries.
                let checking = Arc::clone(replica);
                if !replica.environment.blocking(move || checking.check_lost_indexes()).await? {
                    return Ok(backfill);
                }
            }
            None => return Ok(backfill),
        }
    }
}
