//! Lets the read of a decision stand in for the history check of its save (ADR 074).
//!
//! A decision reads the latest match of a query, and saves on the condition that this is still the latest one. The history check
//! would repeat the read's search. So the leader remembers what the read has found, and in which view.
//!
//! **Invariant**: a remembered read gives exactly what a history check in the view of that read would have given. That is a fact
//! about applied entries, so it stays true under any leader. Apply checks everything that has happened since, as it does for
//! a save that waited after its check: new matches, expiry, removal and erasure. So nothing here has to be invalidated.

use parking_lot::Mutex;
use tidemark_storage::{BoundaryHash, EventId, Position, Read};
use xxhash_rust::xxh64::xxh64;

use super::{Latest, PreparedQuery, head};
use crate::{
    boundary::Boundary,
    command::AppendRequest,
    context::{CheckedHistory, Observation, ObservationKind},
    fault::Fault,
    query::{Query, Tag},
    seeded,
};

/// A read displaces another one with the same slot, whose save then has an ordinary check.
const SLOTS: usize = 4_096;

/// Larger queries are not remembered. This bounds the memory.
const QUERY_BYTES_MAX: usize = 1 << 10;

/// A longer search is left to the check, which has its own limits and reports costly conditions. An indexed criterion takes two keys.
const KEYS_MAX: u64 = 64;

/// Apply looks at what has become visible since a read. So a read is too old after so many new events, or after so long a time: scheduled
/// events that come due take no new ids.
const NEWER_EVENTS_MAX: u64 = 1_024;
const AGE_MS_MAX: u64 = 1_000;

/// The latest matches that recent reads have found.
#[derive(Debug)]
pub struct RememberedReads {
    slots: Box<[Mutex<Option<RememberedRead>>]>,
}

#[derive(Debug)]
struct RememberedRead {
    boundary: BoundaryHash,
    /// As [`Boundary::revision`].
    revision: EventId,
    query: Query,
    /// The position of the latest match, or [`Position::NONE`].
    latest: Position,
    expires_at_ms: Option<u64>,
    frontier: Position,
    clock_ms: u64,
}

impl Default for RememberedReads {
    fn default() -> Self {
        Self { slots: (0..SLOTS).map(|_| Mutex::default()).collect() }
    }
}

impl RememberedReads {
    /// Remembers that a search of the whole history in `source` has `found` this for `asked`. `clock_ms` is the clock of
    /// that view, and the request has looked at `keys` so far.
    pub fn remember(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        asked: &PreparedQuery,
        found: &Latest,
        clock_ms: u64,
        keys: u64,
    ) -> Result<(), Fault> {
        let (latest, expires_at_ms) = match found {
            Latest::Found(event) => (event.position(), event.stored.expires_at_ms),
            Latest::Nothing => (Position::NONE, None),
            Latest::OverBudget => return Ok(()),
        };
        let query = asked.query();
        let query_bytes: usize =
            query.tags().map(|tag| size_of::<Tag>() + tag.key.len() + tag.value.len()).sum();
        if asked.ends_early() || keys > KEYS_MAX || query_bytes > QUERY_BYTES_MAX {
            return Ok(());
        }
        let read = RememberedRead {
            boundary: boundary.hash(),
            revision: boundary.revision(),
            query: query.clone(),
            latest,
            expires_at_ms: expires_at_ms.filter(|_| !seeded!(ReadForgetsExpiry)),
            frontier: head(source, boundary)?,
            clock_ms,
        };
        *self.slot(boundary.hash(), query).lock() = Some(read);
        Ok(())
    }

    /// The history check of `request`, if recent reads in one view have found what each of its observations says.
    /// `last_event_id` and `now_ms` are those of the newest applied state.
    ///
    /// A read serves only one save. A second save with the same observation probably conflicts with the first, which an ordinary
    /// check finds without an entry in the log.
    pub fn take_check(
        &self,
        request: &AppendRequest,
        last_event_id: u64,
        now_ms: u64,
    ) -> Option<CheckedHistory> {
        let mut checked: Option<CheckedHistory> = None;
        for (observation, kind) in request.context.as_ref()?.iter() {
            if kind != ObservationKind::Latest {
                return None;
            }
            let slot = self.slot(request.boundary, &observation.query);
            let read = slot.lock().take_if(|read| read.shows(request, observation))?;
            let all = checked.get_or_insert_with(|| CheckedHistory {
                frontier: read.frontier,
                observed_expires_at_ms: Vec::new(),
                clock_ms: read.clock_ms,
            });
            if seeded!(ReadsOfSeveralViews) {
                all.frontier = all.frontier.max(read.frontier);
            } else if (all.frontier, all.clock_ms) != (read.frontier, read.clock_ms) {
                // An entry has one frontier for all observations of a save.
                return None;
            }
            all.observed_expires_at_ms.push(read.expires_at_ms);
        }
        checked.filter(|checked| {
            let newer_events = last_event_id.saturating_sub(checked.frontier.prepare_position as u64);
            let age_ms = now_ms.saturating_sub(checked.clock_ms);
            newer_events <= NEWER_EVENTS_MAX && age_ms <= AGE_MS_MAX
        })
    }

    fn slot(&self, boundary: BoundaryHash, query: &Query) -> &Mutex<Option<RememberedRead>> {
        let texts = query.tags().flat_map(|tag| [&tag.key, &tag.value]);
        let hash = texts.fold(boundary.0, |hash, text| xxh64(text.as_bytes(), hash));
        &self.slots[hash as usize % SLOTS]
    }
}

impl RememberedRead {
    /// Whether this read has found what `observation` of `request` says.
    fn shows(&self, request: &AppendRequest, observation: &Observation) -> bool {
        let is_same_revision = self.revision == request.incarnation || seeded!(ReadOfAnyIncarnation);
        let is_same_query = self.query == observation.query || seeded!(ReadOfAnyQuery);
        let is_same_match = self.latest == observation.position || seeded!(ReadOfAnyPosition);
        self.boundary == request.boundary && is_same_revision && is_same_query && is_same_match
    }
}
