//! Builds indexes over the history and removes the entries of dropped ones, at a pace that leaves room for saves.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tidemark_state_machine::index::backfill::IndexBackfill;
use tokio::time::{Instant, sleep};

use crate::{environment::REST_MIN, machine::Replica, space::Space};

/// Pause after a failed step.
const BUILD_AGAIN: Duration = Duration::from_secs(5);

/// A replica counts as busy for this long after it has applied a save.
const BUSY_FOR: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Pace {
    /// Events that one step reads while apply waits.
    rows: usize,
    /// The pause after a step, as a multiple of its duration.
    rest: u32,
}

/// Steps of a few milliseconds, for half of the time.
const IDLE: Pace = Pace { rows: 256, rest: 1 };

/// Steps of less than a millisecond, for at most a quarter of the time.
const BUSY: Pace = Pace { rows: 64, rest: 3 };

/// Chooses the pace by how recently events were saved.
struct Pacer {
    last_event_id: u64,
    busy_until: Instant,
}

impl Pacer {
    fn pace(&mut self, last_event_id: u64, now: Instant) -> Pace {
        if last_event_id != self.last_event_id {
            *self = Self { last_event_id, busy_until: now + BUSY_FOR };
        }
        if now < self.busy_until { BUSY } else { IDLE }
    }
}

/// On a disk that is nearly full it only removes.
pub(super) async fn build_indexes(replica: Arc<Replica>, space: Arc<Space>) {
    let last_event_id = || replica.progress.borrow().last_event_id;
    let (changed, mut backfill) = (replica.wake_ups.changed_boundaries(), IndexBackfill::default());
    loop {
        backfill.limit_to(changed.take_with(Some(BTreeSet::new())));
        let mut pacer = Pacer { last_event_id: last_event_id(), busy_until: Instant::now() };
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
                    sleep(REST_MIN.max(took * pace.rest)).await;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_slows_down_while_events_are_saved_and_speeds_up_after_them() {
        let began = Instant::now();
        let mut pacer = Pacer { last_event_id: 7, busy_until: began };
        let steps = [(0, 7), (5, 8), (104, 8), (105, 8), (500, 9)];
        let paces =
            steps.map(|(ms, last_event_id)| pacer.pace(last_event_id, began + Duration::from_millis(ms)));
        assert_eq!(paces, [IDLE, BUSY, BUSY, IDLE, BUSY]);
    }
}
