//! What readers commit, against a naive model, across failovers, restarts and snapshots.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tidemark_state_machine::{
    Command, Fence, Holder, LeaseName, Outcome, PositionOutcome, PositionReader, PositionRejection,
    boundary::BoundaryDefinition,
    command::{
        AcquireLease, AppendBatch, AppendRequest, CommitPositions, Due, EventToAppend, PositionCommit,
    },
    positions,
};
use tidemark_storage::{BoundaryHash, EventId, Position};

use crate::fixture::{Replica, stored};

const NAMES: [&str; 2] = ["billing", "search"];
const TIME_BUCKET_MS: u64 = 10;

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

fn orders() -> BoundaryHash {
    BoundaryHash::of("orders")
}

fn reader(number: usize) -> PositionReader {
    NAMES.get(number).map_or(PositionReader::Relay, |name| PositionReader::Subscriber((*name).to_owned()))
}

#[derive(Clone, Debug)]
pub enum Step {
    /// An event, some time later.
    Append {
        ms: u64,
    },
    /// Positions in one command: the reader, and the distance in ids from the last event, in either direction.
    Commit {
        commits: Vec<(usize, i64)>,
    },
    /// One in another life of the boundary.
    CommitElsewhere,
    Restart,
    Snapshot,
}

pub fn steps() -> impl Strategy<Value = Vec<Step>> {
    let commit = (0..=NAMES.len(), -6..3i64);
    let step = prop_oneof![
        4 => (0..30u64).prop_map(|ms| Step::Append { ms }),
        4 => prop::collection::vec(commit, 1..5).prop_map(|commits| Step::Commit { commits }),
        1 => Just(Step::CommitElsewhere),
        1 => Just(Step::Restart),
        1 => Just(Step::Snapshot),
    ];
    prop::collection::vec(step, 1..60)
}

/// Goes through a history step by step, beside the model.
pub fn check(steps: &[Step]) {
    let mut replica = Replica::new();
    let definition = BoundaryDefinition {
        name: "orders".into(),
        time_bucket_ms: TIME_BUCKET_MS,
        ..BoundaryDefinition::default()
    };
    replica.install(1_000, id(1), definition);
    let (mut clock_ms, mut last_id) = (1_000, 1);
    let mut model = BTreeMap::<PositionReader, Position>::new();
    for step in steps {
        match step {
            Step::Append { ms } => {
                clock_ms += ms;
                last_id += 1;
                append(&mut replica, clock_ms, last_id);
            }
            Step::Commit { commits } => {
                let bucket = (clock_ms / TIME_BUCKET_MS) as i64;
                let frontier = Position { commit_position: bucket, prepare_position: last_id as i64 };
                let commits: Vec<_> = commits
                    .iter()
                    .map(|(who, ahead)| {
                        let prepare_position = (last_id as i64 + ahead).max(0);
                        commit(id(1), reader(*who), Position { prepare_position, ..frontier })
                    })
                    .collect();
                let expected = commits.iter().map(|commit| {
                    let before = model.get(&commit.reader).copied();
                    if let Some(before) = before.filter(|before| *before >= commit.position) {
                        return PositionOutcome::Committed(before);
                    }
                    if commit.position > frontier {
                        return PositionOutcome::Rejected(PositionRejection::Beyond { frontier });
                    }
                    model.insert(commit.reader.clone(), commit.position);
                    PositionOutcome::Committed(commit.position)
                });
                let expected: Vec<_> = expected.collect();
                assert_eq!(apply(&mut replica, clock_ms, commits), expected);
            }
            Step::CommitElsewhere => {
                let outcomes = apply(&mut replica, clock_ms, vec![commit(id(7), reader(0), Position::START)]);
                assert_eq!(outcomes, [PositionOutcome::Rejected(PositionRejection::BoundaryGone)]);
            }
            Step::Restart => replica.forget(),
            Step::Snapshot => replica = replica.installed_elsewhere(),
        }
        let stored = positions::all_committed(&*replica.snapshot(), orders()).expect("readable");
        let stored: BTreeMap<_, _> = stored.into_iter().map(|(who, at)| (who, at.position)).collect();
        assert_eq!(stored, model);
    }
}

fn append(replica: &mut Replica, time_ms: u64, event_id: u64) {
    let request = AppendRequest {
        boundary: orders(),
        incarnation: id(1),
        events: vec![EventToAppend { stored: stored("a", 0), due: Due::Now, ttl_ms: None, fire_if: None }],
        idempotency: None,
        context: None,
        checked: None,
        tracking: None,
        fence: None,
    };
    let batch = AppendBatch { time_ms, first_event_id: id(event_id), requests: vec![request] };
    replica.apply(&Command::AppendBatch(batch));
}

fn commit(incarnation: EventId, reader: PositionReader, position: Position) -> PositionCommit {
    PositionCommit {
        boundary: orders(),
        incarnation,
        reader,
        position,
        fence: None,
        action: Default::default(),
        health: Default::default(),
    }
}

fn apply(replica: &mut Replica, time_ms: u64, commits: Vec<PositionCommit>) -> Vec<PositionOutcome> {
    match replica.apply(&Command::CommitPositions(CommitPositions { time_ms, archive: None, commits })) {
        Outcome::CommitPositions(outcomes) => outcomes,
        other => panic!("{other:?}"),
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(200))]

    #[test]
    fn positions_equal_a_naive_model(steps in steps()) {
        check(&steps);
    }
}

#[test]
fn a_duty_commits_only_while_it_holds_its_lease() {
    let mut replica = Replica::new();
    let definition = BoundaryDefinition { name: "orders".into(), ..BoundaryDefinition::default() };
    replica.install(1_000, id(1), definition);
    let lease = LeaseName::relay(orders(), id(1));
    replica.apply(&Command::AcquireLease(AcquireLease {
        time_ms: 1_000,
        event_id: id(2),
        lease: lease.clone(),
        holder: Holder { node_id: 1, instance: [1; 16] },
        duration_ms: 1_000,
    }));
    let position = Position { commit_position: 1_000, prepare_position: 2 };
    let under = |epoch| PositionCommit {
        fence: Some(Fence { lease: lease.clone(), epoch: id(epoch) }),
        ..commit(id(1), PositionReader::Relay, position)
    };
    let lost = [PositionOutcome::Rejected(PositionRejection::LeaseLost)];
    assert_eq!(apply(&mut replica, 1_001, vec![under(1)]), lost);
    assert_eq!(apply(&mut replica, 1_001, vec![under(2)]), [PositionOutcome::Committed(position)]);
    assert_eq!(apply(&mut replica, 2_000, vec![under(2)]), lost);
}
