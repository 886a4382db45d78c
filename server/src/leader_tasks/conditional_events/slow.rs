//! Checks the conditional events that need a long search. Boundaries take turns, and the events of one share their searches.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_state_machine::{
    Fault,
    command::{AppendRequest, Resolution},
    conditional::due,
    read::{HistoryCheck, check_together},
};
use tidemark_storage::{BoundaryHash, Snapshot, tables::ConditionalKey};
use tokio::{
    sync::{Notify, Semaphore},
    time::Instant,
};

use super::{ConditionChecker, LONG_PAUSE, Remaining};
use crate::{scan_budget::ScanBudget, write_path::fields_that_help};

/// Events of one boundary that are known here. The others wait in the state.
const KNOWN_MAX: usize = 16_384;

/// Events that are checked together, and their bytes.
const TOGETHER_MAX: usize = 2_048;
const TOGETHER_BYTES_MAX: usize = 16 << 20;

/// Boundaries whose searches compete with those of appends.
const AT_ONCE: usize = 4;

pub(super) struct SlowChecks {
    checker: ConditionChecker,
    boundaries: Mutex<BTreeMap<BoundaryHash, Queue>>,
    turns: Semaphore,
    /// Notified when events are no longer known here.
    pub(super) is_over: Notify,
}

#[derive(Default)]
struct Queue {
    known: BTreeSet<ConditionalKey>,
    fresh: VecDeque<ConditionalKey>,
    /// Those for which a joint check had too little budget.
    alone: VecDeque<ConditionalKey>,
    has_task: bool,
}

/// An event, with the request of its earlier check if there was one.
type Candidate = (ConditionalKey, Option<AppendRequest>);

#[derive(Default)]
struct Checked {
    decided: VecDeque<(Resolution, AppendRequest)>,
    alone: Vec<ConditionalKey>,
    /// They exceed a limit by themselves.
    stuck: Vec<ConditionalKey>,
    /// They are gone, or there was no room for them.
    others: Vec<ConditionalKey>,
}

impl SlowChecks {
    pub(super) fn new(checker: ConditionChecker) -> Self {
        Self { checker, boundaries: Mutex::default(), turns: Semaphore::new(AT_ONCE), is_over: Notify::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.boundaries.lock().is_empty()
    }

    /// Whether `event` is being checked here, or has to wait for room.
    pub(super) fn passes_over(&self, event: &ConditionalKey) -> bool {
        let boundaries = self.boundaries.lock();
        boundaries
            .get(&event.boundary)
            .is_some_and(|queue| queue.fresh.len() >= 2 * TOGETHER_MAX || queue.known.contains(event))
    }

    pub(super) fn add(self: &Arc<Self>, events: Vec<ConditionalKey>) {
        let mut boundaries = self.boundaries.lock();
        for event in events {
            let queue = boundaries.entry(event.boundary).or_default();
            if queue.known.len() < KNOWN_MAX && queue.known.insert(event) {
                queue.fresh.push_back(event);
                if !std::mem::replace(&mut queue.has_task, true) {
                    self.checker.environment.executor.spawn(Box::pin(Arc::clone(self).work(event.boundary)));
                }
            }
        }
    }

    fn with<T>(&self, boundary: BoundaryHash, change: impl FnOnce(&mut Queue) -> T) -> T {
        let mut boundaries = self.boundaries.lock();
        let queue = boundaries.entry(boundary).or_default();
        let result = change(queue);
        if queue.known.is_empty() && !queue.has_task {
            boundaries.remove(&boundary);
        }
        result
    }

    async fn work(self: Arc<Self>, boundary: BoundaryHash) {
        let next = |queue: &mut Queue| {
            let together = Vec::from_iter(queue.fresh.drain(..queue.fresh.len().min(TOGETHER_MAX)));
            let alone = Vec::from_iter(queue.alone.pop_front());
            queue.has_task = !together.is_empty() || !alone.is_empty();
            queue.has_task.then_some([together, alone])
        };
        while let Some(turns) = self.with(boundary, next) {
            for events in turns {
                let mut decided = self.check(events.into_iter().map(|event| (event, None)).collect()).await;
                while !decided.is_empty() {
                    self.resolve(next_entry(&mut decided)).await;
                }
            }
        }
    }

    async fn resolve(self: &Arc<Self>, mut entry: VecDeque<(Resolution, AppendRequest)>) {
        while !entry.is_empty() {
            let (resolutions, requests): (Vec<_>, Vec<_>) = entry.into_iter().unzip();
            let events = Vec::from_iter(resolutions.iter().map(|resolution| resolution.event));
            match self.checker.resolve(resolutions).await {
                Some(Remaining::Nothing) => return self.forget(events, Duration::ZERO),
                Some(Remaining::Some(pause)) => return self.forget(events, pause),
                // The next check continues from this one: under load, each search of the whole history would end outdated.
                None => {
                    entry = self.check(events.into_iter().zip(requests.into_iter().map(Some)).collect()).await
                }
            }
        }
    }

    /// Returns the events that have a verdict, and takes care of the others.
    async fn check(self: &Arc<Self>, candidates: Vec<Candidate>) -> VecDeque<(Resolution, AppendRequest)> {
        let events = Vec::from_iter(candidates.iter().map(|(event, _)| *event));
        let Some(boundary) = events.first().map(|event| event.boundary) else { return VecDeque::new() };
        let _turn = self.turns.acquire().await;
        let checked = if self.checker.leads() {
            let (checker, now) = (self.checker.clone(), Instant::now());
            let search = self
                .checker
                .write_path
                .search_long(move |view, budget| checker.check(view, candidates, budget, now));
            search.await.unwrap_or(Checked { stuck: events, ..Checked::default() })
        } else {
            Checked { others: events, ..Checked::default() }
        };
        self.with(boundary, |queue| queue.alone.extend(checked.alone));
        self.forget(checked.stuck, LONG_PAUSE);
        self.forget(checked.others, Duration::ZERO);
        checked.decided
    }

    /// After `pause`, the search for due events finds those again that are still undecided.
    fn forget(self: &Arc<Self>, events: Vec<ConditionalKey>, pause: Duration) {
        if events.is_empty() {
            return;
        }
        let checks = Arc::clone(self);
        self.checker.environment.executor.spawn(Box::pin(async move {
            tokio::time::sleep(pause).await;
            for event in events {
                checks.with(event.boundary, |queue| queue.known.remove(&event));
            }
            checks.is_over.notify_one();
        }));
    }
}

impl ConditionChecker {
    /// Reads renames and history from one view, because apply notices only the renames that are declared after the check.
    fn check(
        &self,
        view: &dyn Snapshot,
        candidates: Vec<Candidate>,
        budget: &mut ScanBudget,
        now: Instant,
    ) -> Result<Checked, Fault> {
        let (mut checked, mut events, mut requests, mut bytes) =
            (Checked::default(), Vec::new(), Vec::new(), 0);
        for (event, earlier) in candidates {
            let request = if bytes < TOGETHER_BYTES_MAX { due::request_of(view, &event)? } else { None };
            let Some(mut request) = request else {
                checked.others.push(event);
                continue;
            };
            let Some(missed) = self.renames.add_missed(view, &mut request)? else {
                tracing::warn!(
                    boundary = %event.boundary,
                    handle = event.handle.get(),
                    "an event waits because renames give its fire_if too many alternatives: cancel it, or withdraw a rename"
                );
                checked.stuck.push(event);
                continue;
            };
            request.checked = earlier
                .filter(|earlier| earlier.context == request.context)
                .and_then(|earlier| earlier.checked);
            bytes += size(&request);
            events.push((event, missed));
            requests.push(request);
        }
        let (results, is_alone) = (check_together(view, &requests, budget)?, requests.len() == 1);
        self.write_path.costly_conditions().note_due(view, &requests, budget, now);
        for (((event, missed), mut request), result) in events.into_iter().zip(requests).zip(results) {
            match (due::verdict(&result), result) {
                (Some(verdict), result) => {
                    if let HistoryCheck::Holds(history) = result {
                        request.checked = Some(history);
                    }
                    checked.decided.push_back((Resolution { event, verdict, missed }, request));
                }
                (None, HistoryCheck::OverBudget { observation_index }) if is_alone => {
                    tracing::warn!(
                        boundary = %event.boundary,
                        handle = event.handle.get(),
                        observation_index,
                        fields = fields_that_help(&request, observation_index).join(", "),
                        "an event waits because its fire_if takes too long to check: create an index"
                    );
                    checked.stuck.push(event);
                }
                (None, HistoryCheck::OverBudget { .. }) => checked.alone.push(event),
                // Its boundary is being deleted.
                (None, _) => checked.others.push(event),
            }
        }
        Ok(checked)
    }
}

fn size(request: &AppendRequest) -> usize {
    let context = request.context.as_ref().map_or(0, |context| context.encoded().len());
    context + request.events.iter().map(|event| event.stored.len()).sum::<usize>()
}

/// Takes as many verdicts as one entry may have.
fn next_entry(decided: &mut VecDeque<(Resolution, AppendRequest)>) -> VecDeque<(Resolution, AppendRequest)> {
    let (mut entry, mut bytes) = (VecDeque::new(), 0);
    while entry.len() < due::EVENTS_MAX
        && bytes < due::BYTES_MAX
        && let Some(next) = decided.pop_front()
    {
        bytes += size(&next.1);
        entry.push_back(next);
    }
    entry
}
