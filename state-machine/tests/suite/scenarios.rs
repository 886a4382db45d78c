//! Consistency scenarios with the right outcome of every step, made by a naive model that knows nothing of this code,
//! against the history check, the tail check and reads.
//!
//! A save is checked on the state of a few steps ago, so that its tail is long, and several saves share an entry.

use std::num::NonZeroU64;

use serde::Deserialize;
use tidemark_state_machine::{
    AppendOutcome, AppendRejection, CheckedHistory, Command, Observation, Outcome, WriteContext,
    boundary::BoundaryDefinition,
    command::{AppendBatch, AppendRequest, Due, EventToAppend},
    query::{Criterion, Operator, Query, Tag},
    read::{self, HistoryCheck, Latest, PageRequest, PreparedQuery, Unlimited, check_history},
};
use tidemark_storage::{BoundaryHash, Direction, EventId, Position};

use crate::fixture::{Replica, stored_json};

const SCENARIOS: &str = include_str!("../vectors/consistency-scenarios.json");
const NAME: &str = "scenario";

#[derive(Deserialize)]
#[serde(untagged)]
enum Step {
    Save { save: Save, expect: SaveExpected },
    Read { read: Read, expect: Vec<usize> },
    Latest { latest: Vec<Vec<RawTag>>, expect: LatestExpected },
}

#[derive(Deserialize)]
struct Save {
    events: Vec<NewEvent>,
    consistency: Vec<Observed>,
}

#[derive(Deserialize)]
struct NewEvent {
    event_type: String,
    data: String,
}

#[derive(Deserialize)]
struct Observed {
    query: Vec<Vec<RawTag>>,
    observed: Option<usize>,
}

#[derive(Deserialize)]
struct SaveExpected {
    accepted: Option<Vec<usize>>,
    conflict: Option<u32>,
    actual: Option<usize>,
}

#[derive(Deserialize)]
struct Read {
    query: Option<Vec<Vec<RawTag>>>,
    from: Option<usize>,
    direction: String,
    count: usize,
}

#[derive(Deserialize)]
struct LatestExpected {
    results: Vec<Option<usize>>,
    context: Option<usize>,
}

#[derive(Clone, Deserialize)]
struct RawTag {
    key: String,
    operator: String,
    value: String,
}

fn query(criteria: &[Vec<RawTag>]) -> Query {
    let tag = |tag: &RawTag| Tag {
        key: tag.key.clone(),
        operator: Operator::parse(&tag.operator).expect("an operator"),
        value: tag.value.clone(),
    };
    let criterion = |tags: &Vec<RawTag>| Criterion { tags: tags.iter().map(tag).collect() };
    Query { criteria: criteria.iter().map(criterion).collect() }.into_canonical()
}

/// How far back the state is that saves are checked on, and how many saves wait for an entry.
#[derive(Clone, Copy)]
struct Timing {
    lag: usize,
    batch: usize,
}

struct Run {
    replica: Replica,
    /// The states after each step, the newest last.
    states: Vec<std::sync::Arc<dyn tidemark_storage::Snapshot>>,
    /// Positions of the accepted events in order.
    positions: Vec<Position>,
    time_ms: u64,
    queued: Vec<(AppendRequest, SaveExpected)>,
}

impl Run {
    fn new() -> Self {
        let mut replica = Replica::new();
        let definition = BoundaryDefinition { name: NAME.into(), ..BoundaryDefinition::default() };
        replica.install(1, EventId::new(1).expect("in range"), definition);
        let states = vec![replica.snapshot()];
        Self { replica, states, positions: Vec::new(), time_ms: 10, queued: Vec::new() }
    }

    fn position(&self, ordinal: Option<usize>) -> Position {
        ordinal.map_or(Position::NONE, |ordinal| self.positions[ordinal])
    }

    fn step(&mut self, step: &Step, timing: Timing) {
        match step {
            Step::Save { save, expect } => self.save(save, expect, timing),
            Step::Read { read, expect } => {
                self.flush();
                self.read(read, expect);
            }
            Step::Latest { latest, expect } => {
                self.flush();
                self.latest(latest, expect);
            }
        }
    }

    fn save(&mut self, save: &Save, expect: &SaveExpected, timing: Timing) {
        // An observation names an event by its place among the accepted ones, so those must have one.
        let names_queued = save.consistency.iter().filter_map(|observed| observed.observed).max();
        if names_queued.is_some_and(|ordinal| ordinal >= self.positions.len()) {
            self.flush();
        }
        let observations = save.consistency.iter().map(|observed| Observation {
            query: query(&observed.query),
            position: self.position(observed.observed),
        });
        let observations: Vec<_> = observations.collect();
        let events = save.events.iter().enumerate().map(|(index, event)| EventToAppend {
            stored: stored_json(&event.event_type, &event.data, index),
            due: Due::Now,
            ttl_ms: None::<NonZeroU64>,
            fire_if: None,
        });
        let mut request = AppendRequest {
            fence: None,
            boundary: BoundaryHash::of(NAME),
            incarnation: EventId::new(1).expect("in range"),
            events: events.collect(),
            idempotency: None,
            context: (!observations.is_empty()).then(|| WriteContext::new(observations)),
            checked: None,
            tracking: None,
        };
        let old = self.states.len().saturating_sub(1 + timing.lag);
        match self.check(&request, old) {
            Ok(checked) => request.checked = Some(checked),
            // The state of then may differ; what counts is the newest one.
            Err(_) => {
                self.flush();
                match self.check(&request, self.states.len() - 1) {
                    Ok(checked) => request.checked = Some(checked),
                    Err((index, actual)) => {
                        assert_eq!(expect.conflict, Some(index));
                        assert_eq!(actual, self.position(expect.actual));
                        return;
                    }
                }
            }
        }
        let expect = SaveExpected {
            accepted: expect.accepted.clone(),
            conflict: expect.conflict,
            actual: expect.actual,
        };
        self.queued.push((request, expect));
        if self.queued.len() >= timing.batch {
            self.flush();
        }
    }

    fn check(&self, request: &AppendRequest, state: usize) -> Result<CheckedHistory, (u32, Position)> {
        match check_history(&*self.states[state], request, &mut Unlimited).expect("readable") {
            HistoryCheck::Holds(checked) => Ok(checked),
            HistoryCheck::Differs { observation_index, actual, .. } => Err((observation_index, actual)),
            other => panic!("nothing else can happen here: {other:?}"),
        }
    }

    /// Applies what is queued as one entry.
    fn flush(&mut self) {
        if self.queued.is_empty() {
            return;
        }
        self.time_ms += 1;
        let last = read::last_event_id(&*self.replica.snapshot()).expect("readable");
        let (requests, expected): (Vec<_>, Vec<_>) = self.queued.drain(..).unzip();
        let batch = AppendBatch {
            time_ms: self.time_ms,
            first_event_id: last.checked_add(1).expect("in range"),
            requests,
        };
        let ids: Vec<usize> = batch.requests.iter().map(|request| request.events.len()).collect();
        let first = batch.first_event_id;
        let Outcome::AppendBatch(outcomes) = self.replica.apply(&Command::AppendBatch(batch)) else {
            panic!("a batch was applied")
        };
        let mut next = first;
        for ((outcome, expect), count) in outcomes.into_iter().zip(expected).zip(ids) {
            match (outcome, expect.accepted) {
                (AppendOutcome::Written(written), Some(ordinals)) => {
                    assert_eq!(written.first.prepare_position as u64, next.get());
                    assert_eq!(ordinals[0], self.positions.len());
                    for offset in 0..count as i64 {
                        let prepare_position = written.first.prepare_position + offset;
                        self.positions.push(Position { prepare_position, ..written.first });
                    }
                }
                (
                    AppendOutcome::Rejected(AppendRejection::ContextConflict {
                        observation_index,
                        actual,
                        ..
                    }),
                    None,
                ) => {
                    assert_eq!(expect.conflict, Some(observation_index));
                    assert_eq!(actual, self.position(expect.actual));
                }
                (outcome, _) => panic!("conflict {:?} was expected, not {outcome:?}", expect.conflict),
            }
            next = next.checked_add(count as u64).expect("in range");
        }
        self.states.push(self.replica.snapshot());
    }

    fn read(&self, wanted: &Read, expect: &[usize]) {
        let snapshot = self.replica.snapshot();
        let boundary = read::boundary_by_name(&*snapshot, NAME).expect("readable").expect("created");
        let asked = wanted.query.as_ref().map(|criteria| PreparedQuery::new(query(criteria)));
        let direction = if wanted.direction == "ASC" { Direction::Ascending } else { Direction::Descending };
        let request = PageRequest {
            from: wanted.from.map(|ordinal| self.positions[ordinal]),
            until: None,
            direction,
            count_max: wanted.count,
            bytes_max: usize::MAX,
        };
        let page = read::read_events(&*snapshot, &boundary, &request, asked.as_ref(), &mut Unlimited);
        let found: Vec<_> =
            page.expect("readable").events.into_iter().map(|(key, _)| key.position()).collect();
        let expected: Vec<_> = expect.iter().map(|ordinal| self.positions[*ordinal]).collect();
        assert_eq!(found, expected);
    }

    fn latest(&self, criteria: &[Vec<RawTag>], expect: &LatestExpected) {
        let snapshot = self.replica.snapshot();
        let boundary = read::boundary_by_name(&*snapshot, NAME).expect("readable").expect("created");
        let clock_ms = read::clock_ms(&*snapshot).expect("readable");
        let mut context = Position::NONE;
        for (criterion, expected) in criteria.iter().zip(&expect.results) {
            let asked = PreparedQuery::new(query(std::slice::from_ref(criterion)));
            let latest =
                read::latest_match(&*snapshot, &boundary, &asked, Position::NONE, clock_ms, &mut Unlimited);
            let latest: Latest = latest.expect("readable");
            let position = latest.position().expect("nothing bounds the search");
            assert_eq!(position, self.position(*expected));
            context = context.max(position);
        }
        assert_eq!(context, self.position(expect.context));
    }
}

fn run_all(timing: Timing) {
    let scenarios: Vec<Vec<Step>> = serde_json::from_str(SCENARIOS).expect("well formed");
    assert_eq!(scenarios.len(), 80);
    for steps in scenarios {
        let mut run = Run::new();
        steps.iter().for_each(|step| run.step(step, timing));
        run.flush();
    }
}

#[test]
fn every_scenario_has_its_outcome_when_each_save_has_an_entry_of_its_own() {
    run_all(Timing { lag: 0, batch: 1 });
}

#[test]
fn every_scenario_has_its_outcome_when_saves_were_checked_on_old_states() {
    run_all(Timing { lag: 3, batch: 1 });
    run_all(Timing { lag: 1_000, batch: 1 });
}

#[test]
fn every_scenario_has_its_outcome_when_saves_share_entries() {
    run_all(Timing { lag: 0, batch: 3 });
    run_all(Timing { lag: 5, batch: 1_000 });
}
