//! One attempt at a save with a context, on its way through the check and the sequencer.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tidemark_proto::UnknownCause;
use tidemark_state_machine::read::HistoryCheck;
use tokio::{sync::oneshot, time::Instant};

use super::repeats::Turn;
use crate::write_path::{
    request::{SubmitError, WriteAnswer},
    sequencer::QUEUE_ANSWERS_WITHIN,
};

/// The outcome of an attempt.
pub(in crate::write_path) enum AttemptResult {
    /// The check ended it, or found no room in the sequencer's queue.
    Checked(HistoryCheck),
    /// The sequencer's answer, or why there is none.
    Answered(Result<WriteAnswer, SubmitError>),
}

/// Goes with the save, so that no task has to wake up between the check and the answer.
pub(in crate::write_path) struct Attempt {
    deadline: Instant,
    told: oneshot::Sender<(AttemptResult, Option<Turn>)>,
    is_queued: Arc<AtomicBool>,
    /// Comes back with the answer, and goes on to the next attempt if the caller has gone away.
    turn: Option<Turn>,
}

impl Attempt {
    /// A new attempt, and who waits for it.
    pub(super) fn new(deadline: Instant, turn: Option<Turn>) -> (Self, Waiting) {
        let (told, answer) = oneshot::channel();
        let is_queued = Arc::new(AtomicBool::new(false));
        let waiting = Waiting { deadline, answer, is_queued: Arc::clone(&is_queued) };
        (Self { deadline, told, is_queued, turn }, waiting)
    }

    pub(in crate::write_path) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// The save is about to be queued: from now on only the sequencer knows its outcome.
    pub(in crate::write_path) fn queued(&self) {
        self.is_queued.store(true, Ordering::Release);
    }

    /// The caller has stopped waiting.
    pub(in crate::write_path) fn is_given_up(&self) -> bool {
        self.told.is_closed()
    }

    pub(in crate::write_path) fn tell(self, told: AttemptResult) {
        // The caller may have gone away.
        let _ = self.told.send((told, self.turn));
    }
}

/// Waits for an [`Attempt`].
pub(super) struct Waiting {
    deadline: Instant,
    answer: oneshot::Receiver<(AttemptResult, Option<Turn>)>,
    is_queued: Arc<AtomicBool>,
}

impl Waiting {
    pub(super) async fn answer(self) -> (AttemptResult, Option<Turn>) {
        // The queue answers at the deadline; an entry in flight answers late or never.
        let answered = tokio::time::timeout_at(self.deadline + QUEUE_ANSWERS_WITHIN, self.answer).await;
        let error = match answered {
            Ok(Ok(told)) => return told,
            Ok(Err(_)) if self.is_queued.load(Ordering::Acquire) => {
                SubmitError::Unknown(UnknownCause::Stopping)
            }
            Ok(Err(_)) => SubmitError::Stopping,
            Err(_) if self.is_queued.load(Ordering::Acquire) => SubmitError::Unknown(UnknownCause::Deadline),
            Err(_) => SubmitError::Expired,
        };
        (AttemptResult::Answered(Err(error)), None)
    }
}
