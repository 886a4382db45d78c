//! The background thread of a database on disk: checks for background errors, paces compactions, turns compression on and reclaims space.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    compression,
    database::{MEMTABLE_BYTES, Shared},
    families::Family,
    pace::{Pace, RESERVE_BYTES, background_jobs, room_of_each},
    reclaim,
};
use crate::{error::Result, space, worker::Worker};

const INTERVAL: Duration = Duration::from_millis(200);

/// Reclaiming reads all removed rows, so it then pauses for this multiple of its working time, up to a limit.
const REST_FACTOR: u32 = 10;
const REST_MAX: Duration = Duration::from_secs(10);

/// Starts the thread for a database that was opened at `pace`.
pub(super) fn start(shared: &Arc<Shared>, pace: Pace) -> Result<Worker> {
    Family::ALL.into_iter().try_for_each(|family| reclaim::resume(shared, family))?;
    let (own, mut paces, mut rests_until) = (Arc::clone(shared), [pace; 2], Instant::now());
    let step = move || {
        own.check_background()?;
        compression::follow(&own)?;
        for (family, pace) in Family::ALL.into_iter().zip(&mut paces) {
            *pace = pace.adjust(&own, family, room_of_each(room(&own), background_jobs()))?;
        }
        let began = Instant::now();
        if began >= rests_until {
            Family::ALL.into_iter().try_for_each(|family| reclaim::run(&own, family, room(&own)))?;
            rests_until = Instant::now() + (REST_FACTOR * began.elapsed()).min(REST_MAX);
        }
        Ok(())
    };
    let worker = Worker::start("tidemark-rocks", shared.dir(), INTERVAL, Arc::clone(&shared.failure), step)?;
    worker.wake();
    Ok(worker)
}

/// Bytes that compactions may write. A file system that does not say how much is free sets no limit.
pub(super) fn room(shared: &Shared) -> u64 {
    let free = space::free_bytes(shared.dir()).unwrap_or(u64::MAX).saturating_sub(shared.sum(MEMTABLE_BYTES));
    // Freeing space takes a little, also when less than the reserve is left.
    free.saturating_sub(RESERVE_BYTES).max(free / 4)
}
