//! Makes conditional saves wait before their check rather than after it.
//!
//! Whatever is applied between the check of a save and its entry lengthens its tail. A deep queue of checked saves would
//! outdate itself, so each boundary admits a bounded number of events to the check, in order of arrival.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tidemark_storage::BoundaryHash;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use crate::write_path::{SubmitError, sequencer::acquire};

pub(super) struct Admission {
    /// Events of one boundary between their check and their response.
    events_max: u32,
    boundaries: Mutex<HashMap<u64, Arc<Semaphore>>>,
    /// Each waiting save holds a clone.
    waiting: Arc<()>,
}

impl Admission {
    pub(super) fn new(events_max: u32) -> Self {
        Self { events_max, boundaries: Mutex::default(), waiting: Arc::default() }
    }

    pub(super) fn waiting(&self) -> usize {
        Arc::strong_count(&self.waiting) - 1
    }

    /// Waits until `boundary` has room for a save of `events`.
    pub(super) async fn enter(
        &self,
        boundary: BoundaryHash,
        events: usize,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, SubmitError> {
        // However large a save is, the next one is checked while it commits.
        let events = events.min(self.events_max as usize / 2);
        let _waiting = Arc::clone(&self.waiting);
        acquire(&self.room_of(boundary), events, deadline).await.ok_or(SubmitError::Expired)
    }

    fn room_of(&self, boundary: BoundaryHash) -> Arc<Semaphore> {
        let mut boundaries = self.boundaries.lock();
        if boundaries.len() == boundaries.capacity() {
            // Idle boundaries are forgotten before the map grows.
            boundaries.retain(|_, room| Arc::strong_count(room) > 1);
            let busy = boundaries.len();
            boundaries.reserve(busy);
        }
        let new = || Arc::new(Semaphore::new(self.events_max as usize));
        Arc::clone(boundaries.entry(boundary.0).or_insert_with(new))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_full_boundary_holds_up_only_its_own_saves_and_idle_ones_are_forgotten() {
        let admission = Admission::new(10);
        let enter = |boundary, events| {
            admission.enter(BoundaryHash(boundary), events, Instant::now() + Duration::from_secs(1))
        };
        let (first, _second) = (enter(0, 1_000).await.unwrap(), enter(0, 5).await.unwrap());
        for other in 1..1_000 {
            drop(enter(other, 5).await.unwrap());
        }
        assert!(admission.boundaries.lock().len() < 10);
        let (third, waiting) = tokio::join!(enter(0, 1), async { admission.waiting() });
        assert!(matches!(third, Err(SubmitError::Expired)));
        assert_eq!((waiting, admission.waiting()), (1, 0));
        drop(first);
        assert!(enter(0, 5).await.is_ok());
    }
}
