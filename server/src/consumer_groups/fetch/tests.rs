use std::path::Path;

use bytes::Bytes;
use tidemark_raft::environment::SystemClock;
use tidemark_state_machine::{
    Command, CreateGroupOutcome, FloorOutcome, GroupDefinition, Outcome, StateMachine,
    boundary::BoundaryDefinition,
    command::{
        AdvanceFloors, AppendBatch, AppendRequest, CreateGroup, Due, EventToAppend, FloorAdvance,
        GroupSettlements, Settle, Settlement, Verdict,
    },
};
use tidemark_storage::{
    Batch, BoundaryHash, Db, Durability, Engine, EventId,
    metadata::{ClockMs, encode_clock, encode_last_id},
    model::{ModelDisk, ModelEngine},
    tables,
};

use super::*;

const TIME_MS: u64 = 1_000;

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

fn at(number: i64) -> Position {
    Position { commit_position: 1_000, prepare_position: number }
}

/// A replica with the boundary `orders`.
struct Replica {
    db: Arc<dyn Db>,
    machine: StateMachine,
    index: u64,
}

impl Replica {
    fn new() -> Self {
        let db = ModelEngine::new(ModelDisk::new()).create(Path::new("/replica")).expect("the disk is empty");
        let definition = BoundaryDefinition {
            name: "orders".to_owned(),
            time_bucket_ms: 1,
            ..BoundaryDefinition::default()
        };
        let boundary = Boundary::new(definition, id(1), TIME_MS, BoundaryState::Active);
        let mut batch = Batch::new();
        batch.put(tables::boundary_key(boundary.hash()), boundary.encode());
        batch.put(tables::clock_key(), encode_clock(ClockMs(TIME_MS)));
        batch.put(tables::last_id_key(), encode_last_id(id(1)));
        batch.put(tables::raft_applied_key(), Bytes::from_static(&[0; 8]));
        db.commit(batch, Durability::Buffered).expect("the disk has room");
        Self { db, machine: StateMachine::new(), index: 0 }
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.index += 1;
        let mut chunk = self.machine.begin(&*self.db).expect("the state is readable");
        let command = Command::decode(command.encode(0), 0).expect("just encoded");
        let outcome = chunk.apply(1, &command).expect("the state is sound");
        let chunk =
            chunk.finish(Bytes::copy_from_slice(&self.index.to_be_bytes())).expect("the state is sound");
        self.db.commit(chunk.batch, Durability::Buffered).expect("the disk has room");
        outcome
    }

    /// Saves events with the ids from `first`.
    fn save(&mut self, first: u64, count: u64) {
        let event = |number| EventToAppend {
            stored: tidemark_proto::record::StoredEvent {
                event_id: format!("event {number}"),
                event_type: "Ordered".to_owned(),
                data: Bytes::from_static(b"{}"),
                ..Default::default()
            }
            .encode_to_vec()
            .into(),
            due: Due::Now,
            ttl_ms: None,
            fire_if: None,
        };
        let request = AppendRequest {
            boundary: BoundaryHash::of("orders"),
            incarnation: id(1),
            events: (first..first + count).map(event).collect(),
            idempotency: None,
            context: None,
            checked: None,
            tracking: None,
            fence: None,
        };
        let batch = AppendBatch { time_ms: TIME_MS, first_event_id: id(first), requests: vec![request] };
        self.apply(&Command::AppendBatch(batch));
    }

    fn create_group(&mut self, epoch: u64) -> GroupLife {
        let create = CreateGroup {
            time_ms: TIME_MS,
            event_id: id(epoch),
            boundary: BoundaryHash::of("orders"),
            incarnation: id(1),
            definition: GroupDefinition::new("billing"),
            start: Some(Position::START),
        };
        match self.apply(&Command::CreateGroup(create)) {
            Outcome::CreateGroup(CreateGroupOutcome::Created(group)) => group.life,
            other => panic!("{other:?}"),
        }
    }
}

/// A leader that had lost its quorum for a moment had taken settlements and a higher floor into the log. The next task
/// of the group had read the old floor before they were applied, found no settled ranges after it, and delivered the
/// events again.
#[test]
fn what_lies_below_the_floor_is_not_open_whatever_floor_was_known() {
    let mut replica = Replica::new();
    replica.save(2, 3);
    let group = replica.create_group(5);
    let request = FetchRequest {
        life: group.clone(),
        incarnation: id(1),
        asked: None,
        ordered_by: None,
        after: Some(Position::START),
        wanted: Vec::new(),
        with_retries: false,
        with_losses: false,
    };
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
    let open = |replica: &Replica| {
        let snapshot = replica.db.snapshot().expect("readable");
        let found = fetch(&*snapshot, &request, &clock).expect("readable").expect("the group is there");
        (found.open, found.cursor)
    };
    assert_eq!(open(&replica).0, [at(2), at(3), at(4)]);

    let settlements = [2, 3].map(|event| Settlement { position: at(event), verdict: Verdict::Ack }).to_vec();
    let groups = vec![GroupSettlements { group: group.clone(), settlements }];
    replica.apply(&Command::Settle(Settle { time_ms: TIME_MS, groups }));
    assert_eq!(open(&replica).0, [at(4)]);

    let advances = vec![FloorAdvance { group, after: None, to: at(3) }];
    let advanced = replica.apply(&Command::AdvanceFloors(AdvanceFloors { time_ms: TIME_MS, advances }));
    let floor = FloorOutcome::Advanced { floor: at(3), more: false };
    assert_eq!(advanced, Outcome::AdvanceFloors(vec![floor]));
    let (events, cursor) = open(&replica);
    assert_eq!(events, [at(4)]);
    assert!(cursor >= at(4), "{cursor:?}");
}
