//! Consumer groups against a naive model, which knows the fate of each event and no ranges.

pub mod late;
mod limits;
mod losses;
mod retention;

use std::{collections::BTreeMap, num::NonZeroU64};

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{
    Command, CreateGroupOutcome, DeleteGroupOutcome, FloorOutcome, GroupDefinition, GroupLife, GroupSettled,
    Outcome, ParkedOutcome, RemoveSettledOutcome, SettleOutcome, SettleRejection,
    boundary::{BoundaryDefinition, Retention},
    command::{
        AdvanceFloors, AppendBatch, AppendRequest, CreateGroup, DeleteGroup, Due, EventToAppend,
        FloorAdvance, GroupSettlements, ParkedRange, Settle, Settlement, Sweep, Trim, Verdict,
    },
    consumer_group::{self, Retry},
    read,
};
use tidemark_storage::{BoundaryHash, EventId, Position, Snapshot, tables};

use crate::fixture::{Entry, Install, Replica, stored};

const TIME_BUCKET_MS: u64 = 10;
const MAX_ATTEMPTS: u32 = 3;
const MAX_IN_FLIGHT: u32 = 4;

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

fn orders() -> BoundaryHash {
    BoundaryHash::of("orders")
}

fn definition(name: &str) -> GroupDefinition {
    GroupDefinition { max_attempts: MAX_ATTEMPTS, max_in_flight: MAX_IN_FLIGHT, ..GroupDefinition::new(name) }
}

/// One replica with `orders`, and the log that it applied.
struct Run {
    replica: Replica,
    log: Vec<Entry>,
    time_ms: u64,
}

impl Run {
    fn new() -> Self {
        Self::keeping(Retention::UntilSettled)
    }

    fn keeping(retention: Retention) -> Self {
        let definition = BoundaryDefinition {
            name: "orders".into(),
            time_bucket_ms: TIME_BUCKET_MS,
            idempotency_retention_ms: 1_000,
            retention,
            ..BoundaryDefinition::default()
        };
        let install = Install { time_ms: 1_000, event_id: id(1), definition };
        let mut run = Self { replica: Replica::new(), log: vec![Entry::Install(install)], time_ms: 1_000 };
        run.replica.apply_chunk(&run.log, 1);
        run
    }

    fn snapshot(&self) -> std::sync::Arc<dyn Snapshot> {
        self.replica.snapshot()
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.log.push(Entry::command(command));
        let outcome = self.replica.apply_chunk(&self.log, 1).pop().flatten();
        outcome.expect("a command has an outcome")
    }

    fn last_id(&self) -> u64 {
        read::last_event_id(&*self.snapshot()).expect("readable").get()
    }

    fn frontier(&self) -> Position {
        place((self.time_ms / TIME_BUCKET_MS) as i64, self.last_id() as i64)
    }

    fn floor(&self, group: &GroupLife) -> Position {
        consumer_group::progress(&*self.snapshot(), group).expect("readable").expect("alive").floor
    }

    /// Appends events; gives their positions.
    fn append(&mut self, count: usize, ttl_ms: Option<u64>) -> Vec<Position> {
        let event = |index| EventToAppend {
            stored: stored("a", index),
            due: Due::Now,
            ttl_ms: ttl_ms.and_then(NonZeroU64::new),
            fire_if: None,
        };
        let request = AppendRequest {
            boundary: orders(),
            incarnation: id(1),
            events: (0..count).map(event).collect(),
            idempotency: None,
            context: None,
            checked: None,
            tracking: None,
            fence: None,
        };
        let first = self.last_id() + 1;
        let batch = AppendBatch { time_ms: self.time_ms, first_event_id: id(first), requests: vec![request] };
        self.apply(&Command::AppendBatch(batch));
        let bucket = (self.time_ms / TIME_BUCKET_MS) as i64;
        (first..first + count as u64).map(|id| place(bucket, id as i64)).collect()
    }

    fn create(&mut self, definition: GroupDefinition, start: Option<Position>) -> CreateGroupOutcome {
        let create = CreateGroup {
            time_ms: self.time_ms,
            event_id: id(self.last_id() + 1),
            boundary: orders(),
            incarnation: id(1),
            definition,
            start,
        };
        match self.apply(&Command::CreateGroup(create)) {
            Outcome::CreateGroup(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn created(&mut self, definition: GroupDefinition) -> GroupLife {
        match self.create(definition, Some(Position::START)) {
            CreateGroupOutcome::Created(group) => group.life,
            other => panic!("{other:?}"),
        }
    }

    fn delete(&mut self, group: &GroupLife) -> DeleteGroupOutcome {
        let delete = DeleteGroup { time_ms: self.time_ms, group: group.clone() };
        match self.apply(&Command::DeleteGroup(delete)) {
            Outcome::DeleteGroup(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn settle_groups(&mut self, groups: Vec<GroupSettlements>) -> Vec<GroupSettled> {
        match self.apply(&Command::Settle(Settle { time_ms: self.time_ms, groups })) {
            Outcome::Settle(outcomes) => outcomes,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn settle(&mut self, group: &GroupLife, settlements: Vec<Settlement>) -> Vec<SettleOutcome> {
        let settlements = GroupSettlements { group: group.clone(), settlements };
        match self.settle_groups(vec![settlements]).pop() {
            Some(GroupSettled::Answered(outcomes)) => outcomes,
            other => panic!("{other:?}"),
        }
    }

    fn advance(&mut self, group: &GroupLife, after: Option<Position>, to: Position) -> FloorOutcome {
        let advances = vec![FloorAdvance { group: group.clone(), after, to }];
        match self.apply(&Command::AdvanceFloors(AdvanceFloors { time_ms: self.time_ms, advances })) {
            Outcome::AdvanceFloors(outcomes) => outcomes[0],
            other => panic!("{other:?}"),
        }
    }

    fn remove_settled(&mut self) -> RemoveSettledOutcome {
        let remove = Trim { time_ms: self.time_ms, boundary: orders(), incarnation: id(1), step: None };
        match self.apply(&Command::RemoveSettled(remove)) {
            Outcome::RemoveSettled(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn replay(&mut self, group: &GroupLife, first: Position, last: Position) -> ParkedOutcome {
        let range = ParkedRange { time_ms: self.time_ms, group: group.clone(), first, last };
        match self.apply(&Command::ReplayParked(range)) {
            Outcome::ReplayParked(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn purge(&mut self, group: &GroupLife, first: Position, last: Position) -> ParkedOutcome {
        let range = ParkedRange { time_ms: self.time_ms, group: group.clone(), first, last };
        match self.apply(&Command::PurgeParked(range)) {
            Outcome::PurgeParked(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }
}

fn place(commit_position: i64, prepare_position: i64) -> Position {
    Position { commit_position, prepare_position }
}

fn ack(position: Position) -> Settlement {
    Settlement { position, verdict: Verdict::Ack }
}

fn nack(position: Position, attempt: u32, retry_at_ms: u64) -> Settlement {
    Settlement { position, verdict: Verdict::Nack { attempt, retry_at_ms, reason: "busy".into() } }
}

fn park(position: Position, attempt: u32) -> Settlement {
    Settlement { position, verdict: Verdict::Park { attempt, reason: "broken".into() } }
}

/// What a consumer might say.
#[derive(Clone, Copy, Debug)]
pub enum Said {
    Ack,
    /// The offset from the current attempt, and the delay of the retry.
    Nack(i32, u64),
    Park(i32),
}

#[derive(Clone, Debug)]
pub enum Step {
    Append {
        ms: u64,
        count: usize,
        ttl_ms: Option<u64>,
    },
    Settle {
        said: Vec<(Index, Said)>,
    },
    /// Between two events; nothing: the floor, or the frontier.
    Advance {
        after: Option<Index>,
        to: Option<Index>,
    },
    Replay(Index, Index),
    Purge(Index, Index),
    /// Removes expired events.
    Sweep,
    /// Removes what every group is done with.
    Remove,
    /// The group goes, and another of its name comes.
    Again,
    Restart,
    Snapshot,
}

pub fn steps() -> impl Strategy<Value = Vec<Step>> {
    let off = || prop_oneof![8 => Just(0), 1 => Just(-1), 1 => Just(1)];
    let said = prop_oneof![
        4 => Just(Said::Ack),
        4 => (off(), 0..50u64).prop_map(|(off, later_ms)| Said::Nack(off, later_ms)),
        1 => off().prop_map(Said::Park),
    ];
    let step = prop_oneof![
        5 => (0..30u64, 1..4usize, prop::option::weighted(0.2, 1..60u64))
            .prop_map(|(ms, count, ttl_ms)| Step::Append { ms, count, ttl_ms }),
        10 => vec((any::<Index>(), said), 1..6).prop_map(|said| Step::Settle { said }),
        4 => (prop::option::of(any::<Index>()), prop::option::weighted(0.8, any::<Index>()))
            .prop_map(|(after, to)| Step::Advance { after, to }),
        1 => (any::<Index>(), any::<Index>()).prop_map(|(first, last)| Step::Replay(first, last)),
        1 => (any::<Index>(), any::<Index>()).prop_map(|(first, last)| Step::Purge(first, last)),
        1 => Just(Step::Sweep),
        2 => Just(Step::Remove),
        1 => Just(Step::Again),
        1 => Just(Step::Restart),
        1 => Just(Step::Snapshot),
    ];
    vec(step, 1..60)
}

/// The state of one event in the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Open,
    Waits { attempts: u32, not_before_ms: u64 },
    Settled,
}

#[derive(Debug, Default)]
struct Model {
    fates: BTreeMap<Position, Fate>,
    /// Attempts.
    parked: BTreeMap<Position, u32>,
    /// When events expire; those that are removed are not in it.
    stored: BTreeMap<Position, Option<u64>>,
}

impl Model {
    fn waiting(&self) -> usize {
        self.fates.values().filter(|fate| matches!(fate, Fate::Waits { .. })).count()
    }

    fn settle(&mut self, settlement: &Settlement, floor: Position) -> SettleOutcome {
        let position = settlement.position;
        let fate = self.fates.get_mut(&position).expect("histories settle events");
        let attempts = match *fate {
            Fate::Settled => return SettleOutcome::AlreadySettled,
            Fate::Open => 0,
            Fate::Waits { attempts, .. } => attempts,
        };
        if !self.stored.contains_key(&position) {
            // One that was replayed may be below the floor.
            *fate = if position <= floor { Fate::Settled } else { Fate::Open };
            return SettleOutcome::EventGone;
        }
        let stale = SettleOutcome::Rejected(SettleRejection::Stale { attempts });
        match settlement.verdict {
            Verdict::Ack => *fate = Fate::Settled,
            Verdict::Nack { attempt, .. } | Verdict::Park { attempt, .. } if attempt != attempts + 1 => {
                return stale;
            }
            Verdict::Nack { attempt: MAX_ATTEMPTS, .. } => {
                *fate = Fate::Settled;
                self.parked.insert(position, MAX_ATTEMPTS);
                return SettleOutcome::ParkedAfterLast;
            }
            Verdict::Nack { attempt, retry_at_ms, .. } => {
                let is_new = *fate == Fate::Open;
                if is_new && self.waiting() == 2 * MAX_IN_FLIGHT as usize {
                    return SettleOutcome::Rejected(SettleRejection::Full);
                }
                self.fates.insert(position, Fate::Waits { attempts: attempt, not_before_ms: retry_at_ms });
            }
            Verdict::Park { attempt, .. } => {
                *fate = Fate::Settled;
                self.parked.insert(position, attempt);
            }
        }
        SettleOutcome::Done
    }

    /// Whether events in `(after, to]` wait; if none does, they are settled.
    fn advance(&mut self, after: Position, to: Position) -> Option<Position> {
        let between = |position: &Position| *position > after && *position <= to;
        let mut events: Vec<_> = self.fates.iter_mut().filter(|(position, _)| between(position)).collect();
        if let Some((position, _)) = events.iter().find(|(_, fate)| matches!(fate, Fate::Waits { .. })) {
            return Some(**position);
        }
        events.iter_mut().for_each(|(_, fate)| **fate = Fate::Settled);
        None
    }

    /// Takes parked events between two positions, at most `most`.
    fn unpark(&mut self, first: Position, last: Position, most: usize) -> (Vec<Position>, ParkedOutcome) {
        let mut events: Vec<_> =
            self.parked.keys().copied().filter(|position| (first..=last).contains(position)).collect();
        let next = events.get(most).copied();
        events.truncate(most);
        events.iter().for_each(|position| {
            self.parked.remove(position);
        });
        let count = events.len() as u32;
        (events, ParkedOutcome::Done { count, next })
    }
}

/// Goes through a history step by step, beside the model; then other replicas go through its log.
pub fn check(steps: &[Step]) {
    let mut run = Run::new();
    let mut group = run.created(definition("billing"));
    // Shares the table, and nothing else.
    let neighbour = run.created(definition("billing2"));
    let mut model = Model::default();
    for step in steps {
        if matches!(step, Step::Remove) {
            let frontier = run.frontier();
            run.advance(&neighbour, None, frontier);
        }
        take(&mut run, &mut group, &mut model, step);
        compare(&run, &group, &model);
    }
    let untouched =
        consumer_group::progress(&*run.snapshot(), &neighbour).expect("readable").expect("it is there");
    assert_eq!([untouched.settled, untouched.retries, untouched.parked], [0; 3]);
    for chunk in [3, 50] {
        let mut other = Replica::new();
        while other.applied_index() < run.log.len() {
            other.apply_chunk(&run.log, chunk);
        }
        assert_eq!(other.digest(), run.replica.digest(), "in chunks of {chunk}");
    }
}

fn take(run: &mut Run, group: &mut GroupLife, model: &mut Model, step: &Step) {
    let events: Vec<_> = model.fates.keys().copied().collect();
    let some = |index: &Index| if events.is_empty() { Position::START } else { *index.get(&events) };
    match step {
        Step::Append { ms, count, ttl_ms } => {
            run.time_ms += ms;
            let expires_at_ms = ttl_ms.map(|ttl_ms| run.time_ms + ttl_ms);
            for position in run.append(*count, *ttl_ms) {
                model.fates.insert(position, Fate::Open);
                model.stored.insert(position, expires_at_ms);
            }
        }
        Step::Settle { said } if !events.is_empty() => {
            let settlements: Vec<_> =
                said.iter().map(|(at, said)| say(run, model, some(at), *said)).collect();
            let floor = run.floor(group);
            let expected = settlements.iter().map(|settlement| model.settle(settlement, floor));
            let expected: Vec<_> = expected.collect();
            assert_eq!(run.settle(group, settlements), expected);
        }
        Step::Advance { after, to } => {
            let floor = run.floor(group);
            let (after, to) = (after.as_ref().map(some), to.as_ref().map_or(run.frontier(), some));
            let outcome = run.advance(group, after, to);
            match model.advance(after.map_or(floor, |after| after.max(floor)), to) {
                Some(position) => assert_eq!(outcome, FloorOutcome::Unsettled { position }),
                None => assert!(matches!(outcome, FloorOutcome::Advanced { more: false, .. }), "{outcome:?}"),
            }
        }
        Step::Replay(first, last) => {
            let room = (MAX_IN_FLIGHT as usize).saturating_sub(model.waiting());
            let (replayed, expected) = model.unpark(some(first), some(last), room);
            assert_eq!(run.replay(group, some(first), some(last)), expected);
            for position in replayed.into_iter().filter(|position| model.stored.contains_key(position)) {
                model.fates.insert(position, Fate::Waits { attempts: 0, not_before_ms: run.time_ms });
            }
        }
        Step::Purge(first, last) => {
            let (_, expected) = model.unpark(some(first), some(last), usize::MAX);
            assert_eq!(run.purge(group, some(first), some(last)), expected);
        }
        Step::Sweep => {
            run.apply(&Command::Sweep(Sweep { time_ms: run.time_ms }));
            model.stored.retain(|_, expires_at_ms| expires_at_ms.is_none_or(|at| at > run.time_ms));
        }
        Step::Remove => {
            let floor = run.floor(group);
            assert_eq!(run.remove_settled(), RemoveSettledOutcome::Removed { more: false });
            let is_done = |position: &Position, fate: &Fate| {
                *position <= floor && *fate == Fate::Settled && !model.parked.contains_key(position)
            };
            let done = model.fates.iter().take_while(|(position, fate)| is_done(position, fate));
            for (position, _) in done {
                model.stored.remove(position);
            }
        }
        Step::Again => {
            assert_eq!(run.delete(group), DeleteGroupOutcome::Deleted { more: false });
            let late = GroupSettlements { group: group.clone(), settlements: vec![ack(Position::START)] };
            *group = run.created(definition("billing"));
            assert_eq!(run.settle_groups(vec![late]), [GroupSettled::GroupGone], "an ack of the life before");
            model.fates.values_mut().for_each(|fate| *fate = Fate::Open);
            model.parked.clear();
        }
        Step::Restart => run.replica.forget(),
        Step::Snapshot => run.replica = run.replica.installed_elsewhere(),
        Step::Settle { .. } => {}
    }
}

fn say(run: &Run, model: &Model, position: Position, said: Said) -> Settlement {
    let present = match model.fates[&position] {
        Fate::Waits { attempts, .. } => attempts + 1,
        Fate::Open | Fate::Settled => 1,
    };
    match said {
        Said::Ack => ack(position),
        Said::Nack(off, later_ms) => {
            nack(position, present.saturating_add_signed(off), run.time_ms + later_ms)
        }
        Said::Park(off) => park(position, present.saturating_add_signed(off)),
    }
}

/// Compares everything that can be read of the group with the model.
fn compare(run: &Run, group: &GroupLife, model: &Model) {
    let snapshot = run.snapshot();
    let rows = run.replica.rows().into_iter().filter(|(key, _)| key[0] == tables::EVENTS);
    let stored = rows.map(|(key, _)| tables::parse_event_key(&key).expect("well formed").position());
    assert_eq!(stored.collect::<Vec<_>>(), model.stored.keys().copied().collect::<Vec<_>>());
    let progress = consumer_group::progress(&*snapshot, group).expect("readable").expect("alive");
    // Pages of two, so that their seams are looked at.
    let (mut ranges, mut from) = (Vec::new(), Some(Position::START));
    while let Some(at) = from {
        let page = consumer_group::settled(&*snapshot, group, at, 2).expect("readable");
        ranges.extend(page.ranges);
        from = page.next;
    }
    let (mut parked, mut from) = (BTreeMap::new(), Some(Position::START));
    while let Some(at) = from {
        let page = consumer_group::parked(&*snapshot, group, at, 2).expect("readable");
        parked.extend(page.parked.into_iter().map(|parked| (parked.position, parked.attempts)));
        from = page.next;
    }
    assert_eq!(parked, model.parked);
    let retries = consumer_group::retries(&*snapshot, group).expect("readable");
    let waiting = model.fates.iter().filter_map(|(position, fate)| match *fate {
        Fate::Waits { attempts, not_before_ms } => {
            Some(Retry { position: *position, attempts, not_before_ms })
        }
        Fate::Open | Fate::Settled => None,
    });
    assert_eq!(retries, waiting.collect::<Vec<_>>());
    let due = consumer_group::retries_due(&*snapshot, group, run.time_ms).expect("readable");
    assert_eq!(due.len(), retries.iter().filter(|retry| retry.not_before_ms <= run.time_ms).count());
    let counts = [progress.settled, progress.retries, progress.parked].map(|count| count as usize);
    assert_eq!(counts, [ranges.len(), retries.len(), parked.len()]);
    let mut end = progress.floor;
    for range in &ranges {
        assert!(end <= range.after && range.after < range.to, "{ranges:?} above {}", progress.floor);
        end = range.to;
    }
    assert!(end <= run.frontier(), "what comes would be settled");
    for (position, fate) in &model.fates {
        let is_in_range = ranges.iter().any(|range| range.after < *position && *position <= range.to);
        let is_waiting = matches!(fate, Fate::Waits { .. });
        assert!(!is_waiting || !is_in_range, "{position} waits in a range");
        let is_settled = !is_waiting && (*position <= progress.floor || is_in_range);
        assert_eq!(is_settled, *fate == Fate::Settled, "{position} of {progress:?} and {ranges:?}");
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(200))]

    #[test]
    fn groups_equal_a_naive_model(steps in steps()) {
        check(&steps);
    }
}
