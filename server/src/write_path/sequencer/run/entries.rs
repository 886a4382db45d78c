//! Decides when the next entry is proposed, and which queued requests it holds.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use tidemark_proto::{text::health::replication, v1::Replication};
use tidemark_raft::{Handle, Progress};
use tidemark_state_machine::{
    CheckedHistory, Command,
    command::{AppendRequest, FEATURE_LEVEL_BASELINE, FireOrDrop, ProposedBatch},
};
use tokio::time::Instant;

use super::{CompletedEntry, EntryInFlight, ProposeError, SequencerTask, Stamp};
use crate::write_path::{
    request::SubmitError,
    sequencer::{QueuedSave, TAIL_EVENTS_MAX, UnstampedCommand, feature_levels},
};

/// Up to this number of saves in flight do not delay another entry.
const FEW_SAVES: usize = 8;

/// How long a save waits for others whose contexts are being checked.
const CHECKS_PATIENCE: Duration = Duration::from_millis(1);

/// A command as it goes into the log.
pub(super) struct Entry {
    /// What the members must have agreed on before.
    feature_level: u32,
    encoded: Bytes,
    /// Kept until the entry is applied, which then need not decode it.
    batch: Option<Arc<ProposedBatch>>,
}

impl Entry {
    pub(super) fn of(command: &Command, group_id: u32) -> Self {
        let feature_level = match command {
            // The agreement itself has been made before it is written down.
            Command::RaiseFeatureLevel(_) => 0,
            _ => command.feature_level(),
        };
        Self { feature_level, encoded: command.encode(group_id), batch: None }
    }
}

impl SequencerTask {
    pub(super) async fn propose_what_fits(&mut self) {
        if self.flooding || self.pause_until.is_some_and(|until| until > Instant::now()) {
            return;
        }
        self.pause_until = None;
        if self.quorum.is_missing() {
            return;
        }
        // Whatever is queued may have a context.
        if self.queued() > 0 && self.makes_flood().await {
            self.flooding = true;
            self.tick().await;
            return;
        }
        // Consensus may refuse the first of them.
        while self.pause_until.is_none()
            && self.in_flight.len() < self.options.entries_in_flight
            && self.is_worth_an_entry()
        {
            let Some(mut stamp) = self.stamp.take() else { return };
            let proposed = match self.next_entry(&mut stamp) {
                Some((entry, in_entry)) => {
                    self.propose(&stamp, entry, in_entry).await;
                    true
                }
                None => false,
            };
            self.stamp = Some(stamp);
            if !proposed {
                break;
            }
        }
        if self.next_moment().is_some_and(|moment| moment <= Instant::now()) {
            self.tick().await;
        }
    }

    /// An entry costs every node the same, however few saves it has. So another one goes beside those in flight only if it has
    /// as many as they have together, unless they are few: then there is time enough.
    fn is_worth_an_entry(&self) -> bool {
        !self.commands.is_empty()
            || self.waits_for_checks_until().is_none()
                && (self.saves_in_flight <= FEW_SAVES
                    || self.appends.len() >= self.saves_in_flight
                    || self.is_second_half())
    }

    /// A single node takes saves in two halves, which are rarely equal. The second is synced while the first is applied.
    fn is_second_half(&self) -> bool {
        self.in_flight.len() == 1
            && self.appends.len() >= (self.saves_in_flight / 2).max(2 * FEW_SAVES)
            && self.raft.clocks().is_alone()
    }

    /// Saves come out of their checks one after another: while more are being checked than are queued, those wait a moment
    /// for the others, and none longer.
    pub(super) fn waits_for_checks_until(&self) -> Option<Instant> {
        let until = self.oldest? + CHECKS_PATIENCE;
        let is_worth_it = self.checks.load(Ordering::Relaxed) > self.appends.len();
        (is_worth_it && until > Instant::now()).then_some(until)
    }

    /// Commands go first. But each takes a whole entry, so saves get one in between whenever they have none in flight.
    fn next_entry(&mut self, stamp: &mut Stamp) -> Option<(Entry, EntryInFlight)> {
        let next = if self.follows_command && self.saves_in_flight == 0 {
            self.next_saves(stamp).or_else(|| self.next_command(stamp))
        } else {
            self.next_command(stamp).or_else(|| self.next_saves(stamp))
        };
        self.follows_command = matches!(next, Some((_, EntryInFlight::Command(_))));
        next
    }

    fn next_command(&mut self, stamp: &mut Stamp) -> Option<(Entry, EntryInFlight)> {
        while let Some(mut submission) = self.commands.pop() {
            if let UnstampedCommand::Group(work) = &submission.work
                && work.term().is_some_and(|term| term != stamp.term)
            {
                submission.answer(Err(SubmitError::NotLeader));
                continue;
            }
            if let UnstampedCommand::Resolve(resolutions) = &submission.work
                && resolutions.iter().any(|resolution| match &resolution.verdict {
                    FireOrDrop::Fire(checked) => has_long_tail(checked, &self.progress.borrow()),
                    FireOrDrop::Drop { .. } => false,
                })
            {
                self.check_again(submission);
                continue;
            }
            submission.attempt.room.slot = None;
            let entry = Entry::of(&submission.work.command(stamp), self.raft.group_id());
            return Some((entry, EntryInFlight::Command(Box::new(submission))));
        }
        None
    }

    fn next_saves(&mut self, stamp: &mut Stamp) -> Option<(Entry, EntryInFlight)> {
        let waits = self.options.batch_delay;
        let full = self.appends.len() >= self.options.entry_requests;
        if !full && self.oldest.is_some_and(|oldest| oldest.elapsed() < waits) {
            return None;
        }
        let (requests, submissions) = self.next_batch()?;
        let events = requests.iter().map(|request| request.events.len() as u64).sum();
        self.stats.requests.fetch_add(requests.len() as u64, Ordering::Relaxed);
        self.stats.events.fetch_add(events, Ordering::Relaxed);
        self.stats.entry_saves.observe(requests.len() as f64);
        if let Some(oldest) = submissions.iter().map(|submission| submission.queued_at).min() {
            self.stats.queue_seconds.observe(oldest.elapsed().as_secs_f64());
        }
        let time_ms = stamp.time_ms();
        let batch =
            Arc::new(ProposedBatch::new(time_ms, stamp.take_ids(events), requests, self.raft.group_id()));
        self.raft.remember(&batch);
        let entry = Entry {
            feature_level: FEATURE_LEVEL_BASELINE,
            encoded: batch.encoded().clone(),
            batch: Some(batch),
        };
        Some((entry, EntryInFlight::Appends(submissions)))
    }

    fn next_batch(&mut self) -> Option<(Vec<Arc<AppendRequest>>, Vec<QueuedSave>)> {
        let now = Instant::now();
        let progress = *self.progress.borrow();
        let (mut requests, mut submissions, mut events, mut bytes) = (Vec::new(), Vec::new(), 0, 0);
        while let Some(next) = self.appends.peek() {
            let dead = next.attempt.is_given_up(now);
            let is_outdated = next.work.checked.as_ref().is_some_and(|checked| {
                if next.attempt.place.is_some() {
                    precedes_flood(checked, &progress)
                } else {
                    has_long_tail(checked, &progress)
                }
            });
            let over = events + next.work.events.len() > self.options.entry_events
                || bytes + next.attempt.room.bytes > self.options.entry_bytes;
            // A request that is larger than an entry may be has one of its own.
            let stays_out = dead || is_outdated;
            if !stays_out && !requests.is_empty() && (over || requests.len() >= self.options.entry_requests) {
                break;
            }
            let mut submission = self.appends.pop().expect("it was just looked at");
            if stays_out {
                if dead {
                    submission.answer(Err(SubmitError::Expired));
                } else {
                    self.check_again(submission);
                }
                continue;
            }
            events += submission.work.events.len();
            bytes += submission.attempt.room.bytes;
            submission.attempt.room.slot = None;
            requests.push(Arc::clone(&submission.work));
            submissions.push(submission);
        }
        if self.appends.is_empty() {
            self.oldest = None;
        }
        (!requests.is_empty()).then_some((requests, submissions))
    }

    /// The member that could not apply a command of the level `needed`.
    fn member_outdated(&self, needed: u32) -> SubmitError {
        let (node_id, level) = feature_levels::outdated(&self.raft, needed);
        SubmitError::MemberOutdated { node_id, level, needed }
    }

    pub(super) async fn propose(&mut self, stamp: &Stamp, entry: Entry, in_entry: EntryInFlight) {
        let Entry { feature_level, encoded, batch } = entry;
        if feature_level > self.progress.borrow().feature_level {
            let error = self.member_outdated(feature_level);
            self.refuse(in_entry, &error);
            return;
        }
        self.stats.entries.fetch_add(1, Ordering::Relaxed);
        let term = stamp.term;
        let (maximum, actual) = (self.options.max_entry_bytes, encoded.len() as u64);
        if actual > maximum {
            // The log would refuse it, and a log that fails stops the node.
            self.refuse(in_entry, &SubmitError::TooLarge { limit: "max_entry_bytes", maximum, actual });
            return;
        }
        let (proposed_at, saves) = (Instant::now(), in_entry.saves());
        in_entry.note(|moments| (moments.proposed, moments.entry_saves) = (Some(proposed_at), saves));
        match self.raft.propose(encoded, term).await {
            Ok(proposal) => {
                let (limit, stats) = (self.options.flush_timeout, Arc::clone(&self.stats));
                let (alone, raft) = (self.quorum.missing(), self.raft.clone());
                self.saves_in_flight += saves;
                self.in_flight.push(Box::pin(async move {
                    let result = tokio::select! {
                        biased;
                        result = proposal => result,
                        () = standstill(&raft, limit) => Err(ProposeError::Unknown),
                        () = alone => Err(ProposeError::Unknown),
                    };
                    let commit = batch.and_then(|batch| raft.commit_of(&batch));
                    let applied = result.as_ref().ok().map(|(log_id, _)| (Instant::now(), log_id.index));
                    in_entry.note(|moments| (moments.commit, moments.applied) = (commit, applied));
                    if let Some((at, _)) = applied {
                        stats.entry_seconds.observe((at - proposed_at).as_secs_f64());
                    }
                    CompletedEntry { term, in_entry, result }
                }));
            }
            Err(error) => self.complete(CompletedEntry { term, in_entry, result: Err(error) }),
        }
    }
}

/// Whether apply would have to look at too much since a context was checked.
pub(super) fn has_long_tail(checked: &CheckedHistory, progress: &Progress) -> bool {
    let checked_id = checked.frontier.prepare_position as u64;
    progress.last_event_id.saturating_sub(checked_id) > u64::from(TAIL_EVENTS_MAX)
        || precedes_flood(checked, progress)
}

fn precedes_flood(checked: &CheckedHistory, progress: &Progress) -> bool {
    checked.clock_ms < progress.flooded_at_ms
}

/// Waits for `limit`, and beyond it for as long as a slow member is still receiving entries.
async fn standstill(raft: &Handle, limit: Duration) {
    tokio::time::sleep(limit).await;
    let is_receiving =
        |progress: &Replication| replication::is_stalled(progress) && replication::is_moving(progress);
    while raft.replication().iter().any(|(_, progress)| is_receiving(progress)) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
