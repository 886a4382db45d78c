//! Which results a node keeps, and which count has the next turn.
//!
//! **Invariant**: a count advances only if it has room to reach its largest size. So the count that advanced last can always finish,
//! and no result that is in use must make room.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use tidemark_proto::ApiError;
use tidemark_state_machine::{Boundary, BoundaryState, read::Census};
use tidemark_storage::{BoundaryHash, EventId, Position};
use tokio::{sync::watch, time::Instant};

/// Of all results together.
const BYTES_MAX: usize = 4 * Census::BYTES_MAX;

/// This long after the last call a count pauses, and its result may make room for others.
const IN_USE_FOR: Duration = Duration::from_secs(15);

/// How far a count has come, or why it stopped.
type Progress = Result<Position, ApiError>;

/// What a caller needs.
#[derive(Clone, Copy)]
pub(crate) struct Wanted {
    /// Not after the head.
    pub(crate) until: Position,
    /// A count that began before this log index is too old.
    pub(crate) since_index: u64,
    /// The log index of the caller's view.
    pub(crate) applied_index: u64,
}

pub(super) struct Entry {
    pub(super) census: Census,
    pub(super) cut: Option<Position>,
    pub(super) until: Position,
    version: (EventId, EventId),
    began_index: u64,
    asked_at: Instant,
    progress: watch::Sender<Progress>,
}

/// It grows whenever counted events change.
fn version(boundary: &Boundary) -> (EventId, EventId) {
    (boundary.incarnation, boundary.erased_id)
}

impl Entry {
    pub(super) fn describes(&self, boundary: &Boundary) -> bool {
        boundary.state == BoundaryState::Active && version(boundary) == self.version
    }

    fn is_in_use(&self, now: Instant) -> bool {
        now < self.asked_at + IN_USE_FOR
    }
}

#[derive(Default)]
pub(super) struct Results {
    entries: BTreeMap<BoundaryHash, Entry>,
    turns: VecDeque<BoundaryHash>,
    bytes: usize,
}

impl Results {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, hash: BoundaryHash) -> Option<&Entry> {
        self.entries.get(&hash)
    }

    /// Those of `hashes` that have a result; nothing stands for all.
    pub(super) fn among(&self, hashes: Option<BTreeSet<BoundaryHash>>) -> Vec<BoundaryHash> {
        match hashes {
            Some(hashes) => hashes.into_iter().filter(|hash| self.entries.contains_key(hash)).collect(),
            None => self.entries.keys().copied().collect(),
        }
    }

    /// The channel closes when the result is discarded.
    pub(super) fn ask(
        &mut self,
        boundary: &Boundary,
        wanted: Wanted,
        now: Instant,
    ) -> watch::Receiver<Progress> {
        let hash = boundary.hash();
        if self
            .get(hash)
            .is_some_and(|old| old.version < version(boundary) || old.began_index < wanted.since_index)
        {
            self.remove(hash);
        }
        let entry = self.entries.entry(hash).or_insert_with(|| Entry {
            census: Census::default(),
            cut: boundary.cut(),
            until: wanted.until,
            version: version(boundary),
            began_index: wanted.applied_index,
            asked_at: now,
            progress: watch::Sender::new(Ok(Position::START)),
        });
        (entry.until, entry.asked_at) = (entry.until.max(wanted.until), now);
        entry.progress.send_modify(|progress| *progress = Ok(entry.census.counted_to));
        if !self.turns.contains(&hash) {
            self.turns.push_back(hash);
        }
        entry.progress.subscribe()
    }

    pub(super) fn next_turn(&mut self, now: Instant) -> Option<BoundaryHash> {
        for _ in 0..self.turns.len() {
            let hash = self.turns.pop_front()?;
            let is_running = |entry: &&Entry| entry.is_in_use(now) && entry.census.counted_to < entry.until;
            let Some(entry) = self.get(hash).filter(is_running) else { continue };
            let growth = Census::BYTES_MAX - entry.census.bytes;
            self.turns.push_back(hash);
            if self.make_room(growth, now) {
                return Some(hash);
            }
        }
        None
    }

    /// `change` returns whether to keep the result. After an error the count waits for the next call.
    pub(super) fn update(
        &mut self,
        hash: BoundaryHash,
        change: impl FnOnce(&mut Entry) -> Result<bool, ApiError>,
    ) {
        let Some(entry) = self.entries.get_mut(&hash) else { return };
        let before = entry.census.bytes;
        let is_kept = change(entry);
        self.bytes += entry.census.bytes - before;
        match is_kept {
            Ok(false) => self.remove(hash),
            Ok(true) => entry.progress.send_modify(|progress| *progress = Ok(entry.census.counted_to)),
            Err(error) => {
                entry.until = entry.census.counted_to;
                entry.progress.send_modify(|progress| *progress = Err(error));
            }
        }
    }

    fn make_room(&mut self, bytes: usize, now: Instant) -> bool {
        while self.bytes + bytes > BYTES_MAX {
            let unused = self.entries.iter().filter(|(_, entry)| !entry.is_in_use(now));
            let Some((&oldest, _)) = unused.min_by_key(|(_, entry)| entry.asked_at) else { return false };
            self.remove(oldest);
        }
        true
    }

    fn remove(&mut self, hash: BoundaryHash) {
        self.bytes -= self.entries.remove(&hash).map_or(0, |entry| entry.census.bytes);
    }
}

#[cfg(test)]
mod tests {
    use tidemark_state_machine::boundary::BoundaryDefinition;

    use super::*;

    const STEPS: usize = 4;
    const WANTED: Wanted = Wanted {
        until: Position { commit_position: 0, prepare_position: STEPS as i64 },
        since_index: 0,
        applied_index: 1,
    };

    fn boundary(number: u32) -> Boundary {
        let definition = BoundaryDefinition { name: format!("b{number}"), ..Default::default() };
        Boundary::new(definition, EventId::ZERO, 0, BoundaryState::Active)
    }

    #[test]
    fn more_counts_than_fit_all_finish_within_the_limit_and_none_begins_twice() {
        let (mut results, mut now, mut steps) = (Results::default(), Instant::now(), 0);
        let mut waiting = Vec::from_iter((0..20).map(boundary));
        for _ in 0..50 {
            waiting.retain(|boundary| *results.ask(boundary, WANTED, now).borrow() != Ok(WANTED.until));
            while let Some(hash) = results.next_turn(now) {
                results.update(hash, |entry| {
                    entry.census.bytes += Census::BYTES_MAX / STEPS;
                    entry.census.counted_to.prepare_position += 1;
                    Ok(true)
                });
                steps += 1;
                assert!(results.bytes() <= BYTES_MAX);
            }
            now += IN_USE_FOR;
        }
        assert_eq!((waiting.len(), steps), (0, 20 * STEPS));
    }

    #[test]
    fn a_count_pauses_without_a_caller_and_after_an_error() {
        let (mut results, now, boundary) = (Results::default(), Instant::now(), boundary(1));
        let progress = results.ask(&boundary, WANTED, now);
        results.update(boundary.hash(), |_| Err(ApiError::Recovering));
        assert_eq!((progress.borrow().clone(), results.next_turn(now)), (Err(ApiError::Recovering), None));
        results.ask(&boundary, WANTED, now);
        assert_eq!([now, now + IN_USE_FOR].map(|now| results.next_turn(now)), [Some(boundary.hash()), None]);
    }

    #[test]
    fn a_caller_who_has_seen_an_erasure_discards_the_result_before_any_sweep() {
        let (mut results, now, boundary) = (Results::default(), Instant::now(), boundary(1));
        let before = results.ask(&boundary, WANTED, now);
        let after = results.ask(&Boundary { erased_id: EventId::MAX, ..boundary.clone() }, WANTED, now);
        results.ask(&boundary, WANTED, now);
        assert!(before.has_changed().is_err() && after.has_changed().is_ok());
    }
}
