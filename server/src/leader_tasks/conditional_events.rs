//! Decides, on the leader, whether a conditional event that is due happens: only if its `fire_if` holds.
//!
//! When the clock has passed the time of such events, their observations are checked on a snapshot, many at a time, and
//! the result is proposed; apply has the last word. An event whose check takes longer is checked separately, so that it
//! holds up no other. What a former leader began is in the state: the next one finds what is left.

mod slow;

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use tidemark_raft::{Handle, Leadership, environment::Environment};
use tidemark_state_machine::{
    Fault, ResolutionOutcome,
    command::Resolution,
    conditional::due::{self, DueEvents},
};
use tidemark_storage::tables::ConditionalKey;
use tokio::time::Instant;

use self::slow::SlowChecks;
use super::{LeaderTask, Term, while_leading};
use crate::{
    scan_budget::SHORT_SEARCH_KEYS,
    schemas::renames::RenameCache,
    write_path::{SubmitError, UnstampedCommand, WriteAnswer, WritePath, WriteRequest},
};

/// How long an entry may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause before an undecided event is checked again.
const PAUSE: Duration = Duration::from_millis(20);

/// The pause before an event is checked again after its check exceeded the limits.
const LONG_PAUSE: Duration = Duration::from_secs(10);

/// Events whose joint check was outdated this often in a row are checked separately.
const OUTDATED_MAX: usize = 3;

/// Starts the duty on a node.
pub fn start(raft: Handle, environment: &Environment, write_path: WritePath) {
    let checker = ConditionChecker {
        raft,
        environment: environment.clone(),
        write_path,
        renames: Arc::new(RenameCache::new()),
    };
    let long = Arc::new(SlowChecks::new(checker.clone()));
    let task = ConditionalEvents { checker, long, term: 0, nothing_before_ms: 0 };
    environment.executor.spawn(Box::pin(while_leading(task.checker.raft.leadership(), task)));
}

struct ConditionalEvents {
    checker: ConditionChecker,
    long: Arc<SlowChecks>,
    /// The leadership that the next field is about.
    term: u64,
    /// Everything is decided that came due before.
    nothing_before_ms: u64,
}

/// Checks events and proposes their outcomes.
#[derive(Clone)]
struct ConditionChecker {
    raft: Handle,
    environment: Environment,
    write_path: WritePath,
    renames: Arc<RenameCache>,
}

/// What is left after events were looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remaining {
    /// Nothing, or what is looked at by itself.
    Nothing,
    /// Events to be looked at again, after a pause.
    Some(Duration),
}

impl LeaderTask for ConditionalEvents {
    async fn round(&mut self, term: &mut Term) -> ControlFlow<()> {
        if !term.may_decide(&self.checker.write_path).await {
            return ControlFlow::Continue(());
        }
        let mut ended_waits = self.checker.raft.ended_waits();
        ended_waits.mark_unchanged();
        if term.number != self.term {
            (self.term, self.nothing_before_ms) = (term.number, 0);
        }
        let pause = match self.check_all_due().await {
            Remaining::Some(pause) => Some(pause),
            Remaining::Nothing => None,
        };
        tokio::select! {
            () = term.ended() => {}
            changed = ended_waits.changed() => if changed.is_err() { return ControlFlow::Break(()) },
            () = self.long.is_over.notified() => {}
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
        ControlFlow::Continue(())
    }
}

impl ConditionalEvents {
    /// Decides about everything that is due.
    async fn check_all_due(&mut self) -> Remaining {
        let mut from = due::look_from(self.nothing_before_ms);
        let (mut remaining, mut began_at_ms, mut outdated) = (Remaining::Nothing, None, 0);
        let mut leaves_some = !self.long.is_empty();
        loop {
            let mut found = match self.read_due(from.clone()).await {
                Ok(found) => found,
                Err(fault) => {
                    tracing::error!(%fault, "cannot read which conditional events are due");
                    return Remaining::Some(LONG_PAUSE);
                }
            };
            let began_at_ms = *began_at_ms.get_or_insert(found.clock_ms);
            if !found.resolutions.is_empty() {
                let events: Vec<_> = found.resolutions.iter().map(|resolution| resolution.event).collect();
                let resolved = self.checker.resolve(found.resolutions).await;
                outdated = if resolved.is_some() { 0 } else { outdated + 1 };
                match resolved {
                    Some(Remaining::Nothing) => {}
                    Some(some) => remaining = some,
                    None if outdated < OUTDATED_MAX => continue,
                    None => found.long.extend(events),
                }
            }
            leaves_some |= !found.long.is_empty();
            self.long.add(found.long);
            if let Some(next) = found.next {
                from = next;
                continue;
            }
            if remaining == Remaining::Nothing && !leaves_some {
                // Whatever is added comes due after the clock.
                self.nothing_before_ms = began_at_ms + 1;
            }
            return remaining;
        }
    }

    async fn read_due(&self, from: Bytes) -> Result<DueEvents, Fault> {
        let (db, long) = (self.checker.raft.database(), Arc::clone(&self.long));
        let is_known = move |event: &ConditionalKey| long.passes_over(event);
        let renames = Arc::clone(&self.checker.renames);
        let read_due = move || {
            let view = db.snapshot()?;
            due::due_events_with(&*view, &from, SHORT_SEARCH_KEYS, is_known, |request| {
                renames.add_missed(&*view, request)
            })
        };
        self.checker.environment.blocking(read_due).await
    }
}

impl ConditionChecker {
    fn leads(&self) -> bool {
        matches!(*self.raft.leadership().borrow(), Leadership::Ready { .. })
    }

    /// `None`: the tail has grown too long since the checks.
    async fn resolve(&self, resolutions: Vec<Resolution>) -> Option<Remaining> {
        Some(
            match self
                .write_path
                .submit(
                    WriteRequest::Single(UnstampedCommand::Resolve(resolutions)),
                    Instant::now() + STEP_TIMEOUT,
                )
                .await
            {
                Ok(WriteAnswer::Resolved(outcomes)) if !outcomes.contains(&ResolutionOutcome::Undecided) => {
                    Remaining::Nothing
                }
                Ok(_) => Remaining::Some(PAUSE),
                Err(SubmitError::TailTooLong) => return None,
                Err(error) => {
                    tracing::debug!(%error, "could not decide about conditional events");
                    Remaining::Some(PAUSE)
                }
            },
        )
    }
}
