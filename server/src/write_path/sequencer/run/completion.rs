//! What became of entries.

use tidemark_proto::UnknownCause;
use tidemark_raft::{Leadership, error::ProposeError, types::LogId};
use tidemark_state_machine::Outcome;
use tidemark_storage::EventId;
use tokio::time::Instant;

use super::{Cargo, Landed, REFUSED_PAUSE, Run};
use crate::write_path::{
    request::{Answer, SubmitError},
    sequencer::Single,
};

/// Whether the command moved the clock.
fn has_stamp(outcome: &Outcome) -> bool {
    !matches!(
        outcome,
        Outcome::Digest { .. } | Outcome::GaveNodeIds { .. } | Outcome::RaisedFeatureLevel { .. }
    )
}

impl Run {
    pub(super) fn arrived(&mut self, landed: Landed) {
        self.saves_in_flight -= landed.cargo.saves();
        self.land(landed);
    }

    pub(super) fn land(&mut self, landed: Landed) {
        let Landed { term, cargo, result } = landed;
        self.flooding &= !matches!(cargo, Cargo::Tick);
        // The stamp does not tell: it is with whoever proposes.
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
                self.put_back(cargo);
            }
            Ok((log_id, outcome)) => self.answer(cargo, log_id, outcome),
            Err(ProposeError::NotProposed { .. }) => {
                // Others have to run before this task can learn that consensus has ended, so it must not try on and on.
                if is_present {
                    self.pause_until = Some(Instant::now() + REFUSED_PAUSE);
                }
                self.put_back(cargo);
            }
            Err(ProposeError::Unknown) => self.give_up(cargo),
        }
    }

    fn put_back(&mut self, cargo: Cargo) {
        match cargo {
            Cargo::Appends(submissions) => {
                for submission in submissions.into_iter().rev() {
                    self.appends.push_front(submission.work.boundary.0, submission);
                }
            }
            Cargo::Command(submission) => self.commands.push_front(0, *submission),
            // If it is still needed, there will be another one.
            Cargo::Tick => {}
        }
        if matches!(*self.leadership.borrow(), Leadership::Following { .. } | Leadership::Unknown) {
            self.turn_away(&SubmitError::NotLeader);
        }
    }

    fn answer(&mut self, cargo: Cargo, log_id: LogId, outcome: Outcome) {
        match (cargo, outcome) {
            (Cargo::Appends(submissions), Outcome::AppendBatch(outcomes)) => {
                assert_eq!(submissions.len(), outcomes.len(), "apply answers every request of a batch");
                for (submission, outcome) in submissions.into_iter().zip(outcomes) {
                    self.release(&submission.work);
                    submission.reply.send(Ok(Answer::Append(outcome)));
                }
            }
            // What was due is visible now; whoever waits was woken by apply.
            (Cargo::Tick, Outcome::Ticked { .. }) => {}
            (Cargo::Command(submission), outcome) => match Single::answer(log_id, outcome) {
                Some(answer) => submission.reply.send(Ok(answer)),
                None => self.give_up_mismatched(Cargo::Command(submission), log_id),
            },
            (cargo, _) => self.give_up_mismatched(cargo, log_id),
        }
    }

    fn give_up_mismatched(&mut self, cargo: Cargo, log_id: LogId) {
        tracing::error!(%log_id, "the outcome is not of the command that was proposed");
        self.give_up(cargo);
    }

    fn give_up(&mut self, cargo: Cargo) {
        self.refuse(cargo, &SubmitError::Unknown(UnknownCause::LeadershipLost));
    }

    pub(super) fn refuse(&mut self, cargo: Cargo, error: &SubmitError) {
        match cargo {
            Cargo::Appends(submissions) => {
                for submission in submissions {
                    self.release(&submission.work);
                    submission.reply.send(Err(error.clone()));
                }
            }
            Cargo::Command(submission) => {
                submission.reply.send(Err(error.clone()));
            }
            Cargo::Tick => {}
        }
    }
}
