//! The history check: do the observations of a save hold in one view of the state?
//!
//! The leader asks it on a snapshot, outside of apply, because a query may be unindexed and its history long. What
//! it finds goes into the log with the save; apply checks what came after it (`apply::tail_check`).

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use tidemark_storage::{BoundaryHash, EventId, Position, Read, tables::IdempotencyKey};

use crate::{
    boundary::Boundary,
    command::{AppendRequest, FEATURE_LEVEL_RETENTION},
    context::{CheckedHistory, ObservationKind},
    cross_check,
    fault::Fault,
    idempotency,
    index::plan::Planner,
    outcome::{AppendOutcome, AppendRejection},
    read::{self, Budget, Latest, Unlimited, latest::latest_planned, together::SharedSearches, unchanged},
    retention, seeded,
};

/// What the check of a save found.
#[derive(Clone, Debug, PartialEq)]
pub enum HistoryCheck {
    /// The save was accepted before, or another one under its idempotency key. Goes before all else: a retry must not be
    /// told that its own events are in conflict with it.
    Recorded(AppendOutcome),
    /// All observations hold.
    Holds(CheckedHistory),
    /// This one does not.
    Differs {
        /// Index of the observation within the context.
        observation_index: u32,
        /// The position that was observed.
        expected: Position,
        /// The position of the latest match in this view.
        actual: Position,
    },
    /// This one asks that nothing match after a position that this view has not reached. A match before that position
    /// could still be written, and would pass.
    BeyondHead {
        /// Index of the observation within the context.
        observation_index: u32,
        /// The frontier of this view.
        head: Position,
    },
    /// The boundary does not take the save.
    Rejected(AppendRejection),
    /// The budget ended the search for this one.
    OverBudget {
        /// Index of the observation within the context.
        observation_index: u32,
    },
}

/// One view of the state, for any number of checks: what they have in common is read once.
pub struct HistoryView<'s, R: Read + ?Sized> {
    source: &'s R,
    clock_ms: u64,
    last_event_id: EventId,
    boundaries: BTreeMap<BoundaryHash, Option<Known>>,
    /// Only in a view that checks the requests of one boundary.
    pub(super) shared: SharedSearches,
}

/// A boundary and how its queries are planned.
struct Known {
    boundary: Arc<Boundary>,
    planner: Arc<Planner>,
}

impl<'s, R: Read + ?Sized> HistoryView<'s, R> {
    /// Reads what does not depend on a request.
    pub fn new(source: &'s R) -> Result<Self, Fault> {
        let (clock_ms, last_event_id) = (read::clock_ms(source)?, read::last_event_id(source)?);
        Ok(Self {
            source,
            clock_ms,
            last_event_id,
            boundaries: BTreeMap::new(),
            shared: SharedSearches::default(),
        })
    }

    fn known(&mut self, hash: BoundaryHash) -> Result<Option<&Known>, Fault> {
        match self.boundaries.entry(hash) {
            Entry::Occupied(known) => Ok(known.into_mut().as_ref()),
            Entry::Vacant(unknown) => {
                let known = match read::shared_boundary(self.source, hash)? {
                    Some(boundary) => {
                        let planner = Planner::load(self.source, &boundary)?;
                        Some(Known { boundary, planner })
                    }
                    None => None,
                };
                Ok(unknown.insert(known).as_ref())
            }
        }
    }

    /// Checks `request`. If it was checked before, only what became visible since is looked at.
    pub fn check(&mut self, request: &AppendRequest, budget: &mut dyn Budget) -> Result<HistoryCheck, Fault> {
        match self.answer_without_search(request)? {
            Some(answer) if !seeded!(KeyAfterObservations) => Ok(answer),
            answer => match self.search(request, budget)? {
                holds @ HistoryCheck::Holds(_) => Ok(answer.unwrap_or(holds)),
                refusal => Ok(refusal),
            },
        }
    }

    /// As [`check`](Self::check), for a request that is proposed if its observations hold. Then its idempotency key is not
    /// looked up here, because apply does that.
    pub fn check_for_apply(
        &mut self,
        request: &AppendRequest,
        budget: &mut dyn Budget,
    ) -> Result<HistoryCheck, Fault> {
        match self.search(request, budget)? {
            holds @ HistoryCheck::Holds(_) => Ok(holds),
            refusal if seeded!(KeyAfterObservations) => Ok(refusal),
            refusal => Ok(self.answer_without_search(request)?.unwrap_or(refusal)),
        }
    }

    /// What is known of the boundary of `request`, if that takes it.
    fn admit(&mut self, request: &AppendRequest) -> Result<Result<&Known, AppendRejection>, Fault> {
        let known = self.known(request.boundary)?.ok_or(AppendRejection::BoundaryUnknown);
        Ok(known.and_then(|known| known.boundary.rejects(request).map_or(Ok(known), Err)))
    }

    /// The rejection by the boundary, or the outcome of an earlier save with the same key.
    fn answer_without_search(&mut self, request: &AppendRequest) -> Result<Option<HistoryCheck>, Fault> {
        if let Err(rejection) = self.admit(request)? {
            return Ok(Some(HistoryCheck::Rejected(rejection)));
        }
        Ok(recorded(self.source, request, self.clock_ms)?.map(HistoryCheck::Recorded))
    }

    /// Checks the observations alone.
    fn search(&mut self, request: &AppendRequest, budget: &mut dyn Budget) -> Result<HistoryCheck, Fault> {
        let (source, clock_ms, last_event_id) = (self.source, self.clock_ms, self.last_event_id);
        let shared = self.shared.clone();
        let Known { boundary, planner } = match self.admit(request)? {
            Ok(known) => known,
            Err(rejection) => return Ok(HistoryCheck::Rejected(rejection)),
        };
        let follows_cut = || read::feature_level(source).map(|level| level >= FEATURE_LEVEL_RETENTION);
        if boundary.refuses_conditions() && request.context.is_some() && follows_cut()? {
            return Ok(HistoryCheck::Rejected(AppendRejection::ConditionsRefused {
                removed_to: boundary.removed_to,
            }));
        }
        let mut frontier = Position::new(boundary.clock_bucket(clock_ms), last_event_id);
        if seeded!(FrontierLate) {
            frontier.prepare_position += 1;
        }
        let mut observed_expires_at_ms = Vec::new();
        let prepared =
            request.context.iter().flat_map(|context| context.iter().zip(context.prepared_queries()));
        for (index, ((observation, kind), asked)) in prepared.enumerate() {
            let observation_index = index as u32;
            if kind == ObservationKind::After && observation.position > frontier {
                return Ok(HistoryCheck::BeyondHead { observation_index, head: frontier });
            }
            if boundary.cuts_off(observation, kind) && follows_cut()? {
                return Ok(HistoryCheck::Differs {
                    observation_index,
                    expected: observation.position,
                    actual: retention::REMOVED,
                });
            }
            let checked = request
                .checked
                .as_ref()
                .filter(|checked| !boundary.was_erased_after(checked.frontier) || seeded!(RecheckKeepsOld));
            let known = checked.map(|checked| (checked.frontier, checked.observed_expires_at_ms[index]));
            // What was observed is the latest match up to the frontier of the earlier check, unless it has expired.
            let known = known.filter(|(_, expires_at_ms)| expires_at_ms.is_none_or(|at| at > clock_ms));
            let (after, otherwise) = match known {
                Some((frontier, expires_at_ms)) => (frontier, (observation.position, expires_at_ms)),
                None if kind == ObservationKind::After => {
                    (observation.position, (observation.position, None))
                }
                None => (Position::NONE, (Position::NONE, None)),
            };
            let search = |budget: &mut dyn Budget| {
                latest_planned(source, planner, boundary, &asked, after, clock_ms, budget).map(|found| {
                    match found {
                        Latest::Found(event) => Some(Some((event.position(), event.stored.expires_at_ms))),
                        Latest::Nothing => Some(None),
                        Latest::OverBudget => None,
                    }
                })
            };
            let positions = (after, observation.position);
            let shortcut = match shared.latest_match(asked.query(), after) {
                None => {
                    unchanged::latest_match(source, planner, boundary, &asked, positions, clock_ms, budget)?
                }
                known => known,
            };
            if shortcut.is_some() && cross_check::is_enabled() {
                assert_eq!(shortcut, search(&mut Unlimited)?, "a shortcut differs from the search");
            }
            let Some(found) = (if shortcut.is_some() { shortcut } else { search(budget)? }) else {
                return Ok(HistoryCheck::OverBudget { observation_index });
            };
            let (actual, expires_at_ms) = found.unwrap_or(otherwise);
            if actual != observation.position {
                let expected = observation.position;
                return Ok(HistoryCheck::Differs { observation_index, expected, actual });
            }
            observed_expires_at_ms.push(expires_at_ms.filter(|_| !seeded!(ExpiryNotCarried)));
        }
        Ok(HistoryCheck::Holds(CheckedHistory { frontier, observed_expires_at_ms, clock_ms }))
    }
}

/// Checks one request against the state in `source`.
pub fn check_history(
    source: &(impl Read + ?Sized),
    request: &AppendRequest,
    budget: &mut dyn Budget,
) -> Result<HistoryCheck, Fault> {
    HistoryView::new(source)?.check(request, budget)
}

/// The outcome of a request under a key that a save was accepted under.
fn recorded(
    source: &(impl Read + ?Sized),
    request: &AppendRequest,
    clock_ms: u64,
) -> Result<Option<AppendOutcome>, Fault> {
    let Some(idempotency) = &request.idempotency else { return Ok(None) };
    let key = IdempotencyKey { boundary: request.boundary, key_hash: idempotency.key_hash };
    let save = idempotency::unexpired(source, &key, clock_ms)?;
    Ok(save.map(|save| save.repeated(idempotency.request_digest)))
}
