//! Decides, on the leader, whether a conditional event that is due happens: only if its `fire_if` holds.
//!
//! When the clock has passed the time of such events, their observations are checked on a snapshot, many at a time, and
//! the result is proposed; apply has the last word. An event whose check takes longer is checked separately, so that it
//! holds up no other. What a former leader began is in the state: the next one finds what is left.

use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use tidemark_raft::{Handle, Leadership, environment::Environment};
use tidemark_state_machine::{
    AppendRejection, Fault, ResolutionOutcome,
    command::{AppendRequest, Resolution},
    conditional::due::{self, DueEvents},
    context::Missed,
    read::HistoryCheck,
};
use tidemark_storage::tables::ConditionalKey;
use tokio::{
    sync::{Notify, Semaphore},
    time::Instant,
};

use super::{LeaderTask, Term, while_leading};
use crate::{
    scan_budget::SHORT_SEARCH_KEYS,
    schemas::renames::RenameCache,
    write_path::{SubmitError, UnstampedCommand, WriteAnswer, WritePath, WriteRequest, fields_that_help},
};

/// How long an entry, or the check of one event, may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// Events that wait for a separate check.
const LONG_MAX: usize = 16_384;

/// Separate checks that run at a time.
const LONG_AT_ONCE: usize = 4;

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
    let long = Arc::new(SlowChecks {
        events: Mutex::default(),
        turns: Semaphore::new(LONG_AT_ONCE),
        is_over: Notify::new(),
    });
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

/// Events that are checked separately.
struct SlowChecks {
    events: Mutex<BTreeSet<ConditionalKey>>,
    turns: Semaphore,
    /// Notified when a separate check ends.
    is_over: Notify,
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
            for event in found.long {
                if !self.start_slow_check(event) {
                    remaining = Remaining::Some(LONG_PAUSE);
                }
            }
            if let Some(next) = found.next {
                from = next;
                continue;
            }
            if remaining == Remaining::Nothing && self.long.events.lock().is_empty() {
                // Whatever is added comes due after the clock.
                self.nothing_before_ms = began_at_ms + 1;
            }
            return remaining;
        }
    }

    async fn read_due(&self, from: Bytes) -> Result<DueEvents, Fault> {
        let (db, long) = (self.checker.raft.database(), Arc::clone(&self.long));
        let is_known = move |event: &ConditionalKey| long.events.lock().contains(event);
        let renames = Arc::clone(&self.checker.renames);
        let read_due = move || {
            let view = db.snapshot()?;
            due::due_events_with(&*view, &from, SHORT_SEARCH_KEYS, is_known, |request| {
                renames.add_missed(&*view, request)
            })
        };
        self.checker.environment.blocking(read_due).await
    }

    /// Starts a separate check of an event. Returns whether there was room for it.
    fn start_slow_check(&self, event: ConditionalKey) -> bool {
        let mut events = self.long.events.lock();
        if events.len() >= LONG_MAX {
            return false;
        }
        events.insert(event);
        let (checker, long) = (self.checker.clone(), Arc::clone(&self.long));
        self.checker.environment.executor.spawn(Box::pin(async move {
            while checker.leads() {
                let remaining = match long.turns.acquire().await {
                    Ok(_turn) => checker.check_slowly(event).await,
                    // The semaphore is never closed.
                    Err(_) => Remaining::Nothing,
                };
                match remaining {
                    Remaining::Nothing => break,
                    Remaining::Some(pause) => tokio::time::sleep(pause).await,
                }
            }
            long.events.lock().remove(&event);
            long.is_over.notify_one();
        }));
        true
    }
}

impl ConditionChecker {
    fn leads(&self) -> bool {
        matches!(*self.raft.leadership().borrow(), Leadership::Ready { .. })
    }

    /// An append whose conditions are what `event` depends on, and those of them that renames add.
    async fn request_of(&self, event: ConditionalKey) -> Result<(AppendRequest, Vec<Missed>), Remaining> {
        let (db, renames) = (self.raft.database(), Arc::clone(&self.renames));
        let found = self.environment.blocking(move || {
            let view = db.snapshot()?;
            let Some(mut request) = due::request_of(&*view, &event)? else { return Ok(None) };
            renames.add_missed(&*view, &mut request).map(|missed| Some((request, missed)))
        });
        match found.await {
            Ok(Some((request, Some(missed)))) => return Ok((request, missed)),
            Ok(None) => return Err(Remaining::Nothing),
            Ok(Some((_, None))) => tracing::warn!(
                boundary = %event.boundary,
                handle = event.handle.get(),
                "an event waits because renames give its fire_if too many alternatives: cancel it, or withdraw a rename"
            ),
            Err(fault) => tracing::error!(%fault, "cannot read a conditional event"),
        }
        Err(Remaining::Some(LONG_PAUSE))
    }

    /// Looks at an event whose check takes long.
    async fn check_slowly(&self, event: ConditionalKey) -> Remaining {
        let (mut request, missed) = match self.request_of(event).await {
            Ok(found) => found,
            Err(remaining) => return remaining,
        };
        let found = loop {
            let checked = self.write_path.check_history(request.clone(), Instant::now() + STEP_TIMEOUT).await;
            let Ok(Some(found)) = checked else {
                return Remaining::Some(LONG_PAUSE);
            };
            let Some(verdict) = due::verdict(&found) else { break found };
            // Apply notices only the renames that are declared after the check.
            match self.request_of(event).await {
                Ok((_, current)) if current == missed => {}
                other => return other.err().unwrap_or(Remaining::Some(Duration::ZERO)),
            }
            if let Some(remaining) =
                self.resolve(vec![Resolution { event, verdict, missed: missed.clone() }]).await
            {
                return remaining;
            }
            // The next check continues from this frontier: under load, each search of the whole history would end outdated.
            if let HistoryCheck::Holds(checked) = found {
                request.checked = Some(checked);
            }
        };
        // The schemas have changed during the check.
        if matches!(found, HistoryCheck::Rejected(AppendRejection::BoundaryRecreated { .. })) {
            return Remaining::Some(Duration::ZERO);
        }
        // Otherwise its boundary is being deleted.
        let HistoryCheck::OverBudget { observation_index } = found else { return Remaining::Nothing };
        tracing::warn!(
            boundary = %event.boundary,
            handle = event.handle.get(),
            observation_index,
            fields = fields_that_help(&request, observation_index).join(", "),
            "an event waits because its fire_if takes too long to check: create an index"
        );
        Remaining::Some(LONG_PAUSE)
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
