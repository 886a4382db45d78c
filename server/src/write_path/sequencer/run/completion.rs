//! Answers the callers of an entry after it was applied or has failed.

use tidemark_proto::UnknownCause;
use tidemark_raft::{Leadership, error::ProposeError, types::LogId};
use tidemark_state_machine::Outcome;
use tidemark_storage::EventId;
use tokio::time::Instant;

use super::{CompletedEntry, EntryInFlight, REFUSED_PAUSE, SequencerTask};
use crate::write_path::{
    request::{SubmitError, WriteAnswer},
    sequencer::UnstampedCommand,
};

/// Whether the command moved the clock.
fn has_stamp(outcome: &Outcome) -> bool {
    !matches!(
        outcome,
        Outcome::Digest { .. } | Outcome::GaveNodeIds { .. } | Outcome::RaisedFeatureLevel { .. }
    )
}

impl SequencerTask {
    pub(super) fn complete_in_flight(&mut self, completed: CompletedEntry) {
        self.saves_in_flight -= completed.in_entry.saves();
        self.complete(completed);
    }

    pub(super) fn complete(&mut self, completed: CompletedEntry) {
        let CompletedEntry { term, in_entry, result } = completed;
        self.flooding &= !matches!(in_entry, EntryInFlight::Tick);
        // The stamp does not tell, because the proposing code holds it.
        let is_present =
            matches!(*self.leadership.borrow(), Leadership::Ready { term: present } if present == term);
        if is_present && matches!(&result, Ok((_, outcome)) if has_stamp(outcome)) {
            self.is_fresh = false;
        }
        if result.is_ok() {
            self.quorum.forget();
        }
        match result {
            Ok((_, Outcome::StaleBatch { last_id })) => {
                if let Some(stamp) = &mut self.stamp {
                    stamp.next_id = stamp.next_id.max(last_id.checked_add(1).unwrap_or(EventId::MAX));
                }
                self.put_back(in_entry);
            }
            Ok((log_id, outcome)) => self.answer(in_entry, log_id, outcome),
            Err(ProposeError::NotProposed { .. }) => {
                // Others have to run before this task can learn that consensus has ended, so it must not try on and on.
                if is_present {
                    self.pause_until = Some(Instant::now() + REFUSED_PAUSE);
                }
                self.put_back(in_entry);
            }
            Err(ProposeError::Unknown) => self.give_up(in_entry),
        }
    }

    fn put_back(&mut self, in_entry: EntryInFlight) {
        match in_entry {
            EntryInFlight::Appends(submissions) => {
                for submission in submissions.into_iter().rev() {
                    self.appends.push_front(submission.work.boundary.0, submission);
                }
            }
            EntryInFlight::Command(submission) => self.commands.push_front(0, *submission),
            // If it is still needed, there will be another one.
            EntryInFlight::Tick => {}
        }
        if matches!(*self.leadership.borrow(), Leadership::Following { .. } | Leadership::Unknown) {
            self.turn_away(&SubmitError::NotLeader);
        }
    }

    fn answer(&mut self, in_entry: EntryInFlight, log_id: LogId, outcome: Outcome) {
        match (in_entry, outcome) {
            (EntryInFlight::Appends(submissions), Outcome::AppendBatch(outcomes)) => {
                assert_eq!(submissions.len(), outcomes.len(), "apply answers every request of a batch");
                for (submission, outcome) in submissions.into_iter().zip(outcomes) {
                    submission.answer(Ok(WriteAnswer::Append(outcome)));
                }
            }
            // What was due is visible now; apply has woken the readers.
            (EntryInFlight::Tick, Outcome::Ticked { .. }) => {}
            (EntryInFlight::Command(submission), outcome) => {
                match UnstampedCommand::answer(log_id, outcome) {
                    Some(answer) => submission.answer(Ok(answer)),
                    None => self.give_up_mismatched(EntryInFlight::Command(submission), log_id),
                }
            }
            (in_entry, _) => self.give_up_mismatched(in_entry, log_id),
        }
    }

    fn give_up_mismatched(&mut self, in_entry: EntryInFlight, log_id: LogId) {
        tracing::error!(%log_id, "the outcome is not of the command that was proposed");
        self.give_up(in_entry);
    }

    fn give_up(&mut self, in_entry: EntryInFlight) {
        self.refuse(in_entry, &SubmitError::Unknown(UnknownCause::LeadershipLost));
    }

    pub(super) fn refuse(&mut self, in_entry: EntryInFlight, error: &SubmitError) {
        match in_entry {
            EntryInFlight::Appends(submissions) => {
                for submission in submissions {
                    submission.answer(Err(error.clone()));
                }
            }
            EntryInFlight::Command(submission) => {
                submission.answer(Err(error.clone()));
            }
            EntryInFlight::Tick => {}
        }
    }
}
