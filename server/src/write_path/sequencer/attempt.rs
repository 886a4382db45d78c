//! One attempt at a request, on its way through the history check and the sequencer.

use std::sync::Arc;

use parking_lot::Mutex;
use tidemark_proto::UnknownCause;
use tidemark_state_machine::read::HistoryCheck;
use tokio::{
    sync::{OwnedSemaphorePermit, oneshot},
    time::Instant,
};

use super::{QUEUE_ANSWERS_WITHIN, repeats::Turn};
use crate::write_path::{
    request::{SubmitError, WriteAnswer},
    save_trace::{Moments, SaveTrace},
};

/// The outcome of an attempt.
pub(in crate::write_path) enum AttemptResult {
    /// The history check ended it.
    Checked(HistoryCheck),
    /// The sequencer's answer, or why there is none.
    Answered(Result<WriteAnswer, SubmitError>),
}

/// What a request holds of the limits of the queue.
pub(super) struct Room {
    pub(super) bytes: usize,
    /// Held until the request is answered.
    pub(super) _budget: OwnedSemaphorePermit,
    /// Held until it is proposed.
    pub(super) slot: Option<OwnedSemaphorePermit>,
}

/// Goes with the request, so that no task has to wake up between the check and the answer.
pub(in crate::write_path) struct Attempt {
    pub(super) room: Room,
    pub(super) deadline: Instant,
    /// When a save that is checked again first arrived. It goes ahead of the later saves of its boundary.
    pub(super) place: Option<Instant>,
    told: oneshot::Sender<(AttemptResult, Option<Turn>)>,
    /// Once it is queued, only the sequencer knows its outcome.
    pub(super) moments: Arc<Mutex<Moments>>,
    /// Comes back with the answer, and goes on to the next attempt if the caller has gone away.
    turn: Option<Turn>,
}

impl Attempt {
    /// A new attempt, and who waits for it.
    pub(super) fn new(
        room: Room,
        place: Option<Instant>,
        turn: Option<Turn>,
        deadline: Instant,
    ) -> (Self, Waiting) {
        let (told, answer) = oneshot::channel();
        let moments = Arc::default();
        let waiting = Waiting { deadline, answer, moments: Arc::clone(&moments) };
        (Self { room, deadline, place, told, moments, turn }, waiting)
    }

    /// Whether the caller has stopped waiting.
    pub(super) fn is_given_up(&self, now: Instant) -> bool {
        self.deadline <= now || self.told.is_closed()
    }

    pub(in crate::write_path) fn tell(self, told: AttemptResult) {
        // The caller may have gone away.
        let _ = self.told.send((told, self.turn));
    }
}

/// Waits for an [`Attempt`].
pub(in crate::write_path) struct Waiting {
    deadline: Instant,
    answer: oneshot::Receiver<(AttemptResult, Option<Turn>)>,
    moments: Arc<Mutex<Moments>>,
}

impl Waiting {
    pub(in crate::write_path) async fn answer(
        self,
        trace: Option<&SaveTrace<'_>>,
    ) -> (AttemptResult, Option<Turn>) {
        trace.inspect(|trace| trace.follow(&self.moments));
        // The queue answers at the deadline; an entry in flight answers late or never.
        let answered = tokio::time::timeout_at(self.deadline + QUEUE_ANSWERS_WITHIN, self.answer).await;
        let error = match (answered, self.moments.lock().queued.is_some()) {
            (Ok(Ok(told)), _) => return told,
            (Ok(Err(_)), true) => SubmitError::Unknown(UnknownCause::Stopping),
            (Ok(Err(_)), false) => SubmitError::Stopping,
            (Err(_), true) => SubmitError::Unknown(UnknownCause::Deadline),
            (Err(_), false) => SubmitError::Expired,
        };
        (AttemptResult::Answered(Err(error)), None)
    }
}
