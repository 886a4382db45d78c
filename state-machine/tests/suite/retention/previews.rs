//! Random histories of limits, changes of groups, expiry, restores and jumps of the clock: no command removes more than its preview says.

use std::collections::{BTreeMap, BTreeSet};

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{
    Event, GroupDefinition, GroupLife,
    consumer_group::{self, Backlog, Counted},
    query::Query,
    read::RowBudget,
    retention::{Preview, Release},
};

use super::*;

const TYPES: [&str; 2] = ["A", "B"];
const GROUPS: [&str; 3] = ["first", "second", "third"];

#[derive(Clone, Debug)]
enum Step {
    /// A type, a delay and a time to live.
    Put(usize, u64, u64),
    Wait(u64),
    Jump,
    Restore(u64),
    Limit(RetentionPolicy, bool),
    /// A group, its type, and whether it starts at the oldest event.
    Create(usize, Option<usize>, bool),
    /// One of the open events of a group, and whether it is parked.
    Settle(usize, Index, bool),
    Rewind(usize),
    /// A group and its new type.
    ChangeQuery(usize, Option<usize>),
    /// A group, and the last event to skip.
    Skip(usize, Index),
    Delete(usize),
    Purge(usize),
    Commit(Index),
    Forget,
}

fn step() -> impl Strategy<Value = Step> {
    let sometimes = || prop_oneof![3 => Just(0), 1 => 1..30_u64];
    let limit = |range| prop::option::weighted(0.4, range);
    let policy = (limit(10..200_u64), limit(1..8), limit(40..400), prop::bool::weighted(0.15)).prop_map(
        |(max_age_ms, max_events, max_bytes, paused)| RetentionPolicy {
            max_age_ms,
            max_events,
            max_bytes,
            paused,
            partial_history: true,
        },
    );
    let group = || 0..GROUPS.len();
    prop_oneof![
        16 => (0..2_usize, sometimes(), sometimes()).prop_map(|(of, delay, ttl)| Step::Put(of, delay, ttl)),
        5 => (1..25_u64).prop_map(Step::Wait),
        1 => Just(Step::Jump),
        1 => (0..100_u64).prop_map(Step::Restore),
        4 => (policy, any::<bool>()).prop_map(|(policy, settled)| Step::Limit(policy, settled)),
        4 => (group(), prop::option::of(0..2_usize), any::<bool>()).prop_map(|(group, of, all)| Step::Create(group, of, all)),
        8 => (group(), any::<Index>(), prop::bool::weighted(0.3)).prop_map(|(group, which, parks)| Step::Settle(group, which, parks)),
        1 => group().prop_map(Step::Rewind),
        3 => (group(), prop::option::of(0..2_usize)).prop_map(|(group, of)| Step::ChangeQuery(group, of)),
        3 => (group(), any::<Index>()).prop_map(|(group, which)| Step::Skip(group, which)),
        3 => group().prop_map(Step::Delete),
        3 => group().prop_map(Step::Purge),
        1 => any::<Index>().prop_map(Step::Commit),
        2 => Just(Step::Forget),
    ]
}

/// What the consumers of a group know, apart from its rows.
#[derive(Default)]
struct Group {
    of: Option<usize>,
    start: Option<Position>,
    settled: BTreeSet<Position>,
    parked: BTreeSet<Position>,
}

fn query_of(of: Option<usize>) -> Option<Query> {
    of.and_then(|of| none(TYPES[of])).map(|context| context.iter().next().unwrap().0.query.clone())
}

fn exactly(events: usize) -> Counted {
    Counted { events: events as u64, is_exact: true }
}

struct History {
    run: Run,
    groups: BTreeMap<usize, Group>,
    subscriber: Option<Position>,
}

impl History {
    fn new() -> Self {
        let mut run = Run::new(RetentionPolicy::default());
        run.apply(&Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL_PREVIEWS }));
        Self { run, groups: BTreeMap::new(), subscriber: None }
    }

    fn stored_events(&self) -> impl Iterator<Item = Event> {
        let rows = self.run.rows(tables::EVENTS).into_iter();
        rows.map(|(key, value)| Event::decode(tables::parse_event_key(&key).unwrap(), value).unwrap())
    }

    fn visible(&self) -> BTreeMap<Position, Event> {
        let now_ms = self.run.time_ms;
        self.stored_events()
            .filter(|event| event.stored.happened_at_ms <= now_ms)
            .filter(|event| event.stored.expires_at_ms.is_none_or(|expires_at_ms| expires_at_ms > now_ms))
            .map(|event| (event.position(), event))
            .collect()
    }

    fn open(&self, group: &Group) -> Vec<Position> {
        let is_open = |(position, event): &(Position, Event)| {
            group.of.is_none_or(|of| event.stored.event_type == TYPES[of])
                && Some(*position) > group.start
                && !group.settled.contains(position)
        };
        self.visible().into_iter().filter(is_open).map(|(position, _)| position).collect()
    }

    fn stored(&self, group: usize) -> consumer_group::Group {
        consumer_group::group(&*self.run.replica.snapshot(), orders(), GROUPS[group]).unwrap().unwrap()
    }

    fn life(&self, group: usize) -> GroupLife {
        self.stored(group).life
    }

    fn head(&self) -> Position {
        read::head(&*self.run.replica.snapshot(), &self.run.boundary()).unwrap()
    }

    /// Nothing is swept, so rows of expired and of due events stay.
    fn pass(&mut self, ms: u64) {
        self.run.time_ms += ms;
        self.run.apply(&Command::Tick(Tick { time_ms: self.run.time_ms }));
    }

    fn store(&mut self, row: Bytes) {
        self.run.replica.overwrite(tables::boundary_key(orders()), row);
        self.run.replica.forget();
    }

    /// Does all that a leader does unasked, the first trims before the sweep. Returns the events that retention has removed.
    fn converge(&mut self) -> BTreeSet<Position> {
        let before = self.visible();
        let advances = self.groups.iter().map(|(index, group)| FloorAdvance {
            group: self.life(*index),
            after: None,
            to: self.open(group).first().map_or(self.head(), |open| open.just_before()),
        });
        let advances = AdvanceFloors { time_ms: self.run.time_ms, advances: advances.collect() };
        self.run.apply(&Command::AdvanceFloors(advances));
        self.run.trim();
        self.run.wait(0);
        self.run.trim();
        let after = self.visible();
        before.into_keys().filter(|position| !after.contains_key(position)).collect()
    }

    fn limit(&mut self, policy: RetentionPolicy, until_settled: bool) {
        let before = self.run.boundary();
        let retention = if until_settled { Retention::UntilSettled } else { Retention::Everything };
        let definition = BoundaryDefinition { policy, retention, ..before.definition.clone() };
        let after = before.changed(definition, true, Position::START, self.run.time_ms);
        let count = |budget: &mut dyn read::Budget| {
            retention::preview(&*self.run.replica.snapshot(), &after, self.run.time_ms, budget).unwrap()
        };
        let (preview, short) = (count(&mut Unlimited), count(&mut RowBudget(3)));
        assert!(preview.is_exact && short.events <= preview.events, "{short:?} {preview:?}");
        assert!(!short.is_exact || short == preview);
        self.store(after.encode().into());
        let removed = self.converge().len() as u64;
        assert!(removed <= preview.events, "{removed} {preview:?}");
        if !policy.paused && self.groups.is_empty() && self.subscriber.is_none() {
            assert_eq!(removed, preview.events);
        }
    }

    /// `needed`: the events that the reader of `release` has not handled.
    fn release(
        &mut self,
        release: &Release,
        needed: impl Fn(&Self) -> Vec<Position>,
        apply: impl Fn(&mut Self),
    ) {
        self.converge();
        let (snapshot, boundary) = (self.run.replica.snapshot(), self.run.boundary());
        let preview: Preview = retention::preview_release(
            &*snapshot,
            &boundary,
            (release, false),
            self.run.time_ms,
            &mut Unlimited,
        )
        .unwrap();
        let (needed, visible, had_groups) = (needed(self), self.visible(), !self.groups.is_empty());
        apply(self);
        let is_queue = boundary.definition.retention == Retention::UntilSettled && !self.groups.is_empty();
        if is_queue && !(had_groups && matches!(release, Release::NewGroup { .. })) {
            let is_wanted = |at| {
                self.groups.values().any(|group| group.parked.contains(at) || self.open(group).contains(at))
            };
            let unwanted = needed.iter().filter(|at| visible.contains_key(at) && !is_wanted(at)).count();
            assert_eq!(preview.undelivered - preview.scheduled, unwanted as u64, "{release:?}");
        }
        let removed = self.converge();
        let lost = needed.iter().filter(|position| removed.contains(position)).count() as u64;
        assert!(
            removed.len() as u64 <= preview.events && lost <= preview.undelivered,
            "{removed:?} {preview:?}"
        );
        assert_eq!(preview.is_surprise(), preview.undelivered > 0);
        // Otherwise a preview includes events whose removal is only put off.
        let is_parked = self.groups.values().any(|group| !group.parked.is_empty());
        if !boundary.definition.policy.paused && !is_parked && self.subscriber.is_none() {
            assert_eq!(removed.len() as u64 - lost, preview.events - preview.undelivered);
        }
    }

    fn create(&mut self, index: usize, of: Option<usize>, from_oldest: bool) {
        let query = query_of(of);
        let start = if from_oldest { Position::START } else { self.head() };
        let release = Release::NewGroup { query: query.clone(), start };
        self.release(
            &release,
            |history| history.visible().into_keys().collect(),
            |history| {
                history.run.apply(&Command::CreateGroup(CreateGroup {
                    time_ms: history.run.time_ms,
                    event_id: history.run.next_id(),
                    boundary: orders(),
                    incarnation: id(1),
                    definition: GroupDefinition {
                        query: query.clone(),
                        ..GroupDefinition::new(GROUPS[index])
                    },
                    start: Some(start),
                }));
                history.groups.insert(index, Group { of, start: Some(start), ..Group::default() });
            },
        );
    }

    fn settle(&mut self, index: usize, which: Index, parks: bool) {
        let open = self.open(&self.groups[&index]);
        let Some(&position) = open.get(which.index(open.len().clamp(1, 3))) else { return };
        self.settle_at(index, position, parks);
    }

    fn settle_at(&mut self, index: usize, position: Position, parks: bool) {
        let verdict = if parks { Verdict::Park { attempt: 1, reason: String::new() } } else { Verdict::Ack };
        let settlements = vec![Settlement { position, verdict }];
        let groups = vec![GroupSettlements { group: self.life(index), settlements }];
        self.run.apply(&Command::Settle(Settle { time_ms: self.run.time_ms, groups }));
        let group = self.groups.get_mut(&index).unwrap();
        group.settled.insert(position);
        group.parked.extend(parks.then_some(position));
    }

    fn update(&mut self, update: UpdateGroup) {
        let change = GroupChange::Update(Box::new(UpdateGroup { time_ms: self.run.time_ms, ..update }));
        self.run.apply(&Command::ChangeGroups(ChangeGroups { change, incarnations: vec![id(1)] }));
    }

    fn backlog(&self, index: usize) -> Backlog {
        Backlog::of(&*self.run.replica.snapshot(), self.stored(index)).unwrap().unwrap()
    }

    fn change_query(&mut self, index: usize, of: Option<usize>) {
        self.converge();
        let (snapshot, boundary, query) = (self.run.replica.snapshot(), self.run.boundary(), query_of(of));
        let (group, backlog) = (&self.groups[&index], self.backlog(index));
        let open = self.open(group);
        let floor = open.first().map_or(self.head(), |first| first.just_before());
        let (before, after) = (
            self.open(&Group { of: group.of, ..Group::default() }),
            self.open(&Group { of, ..Group::default() }),
        );
        let scheduled = self.stored_events().filter(|event| event.stored.happened_at_ms > self.run.time_ms);
        let has = |of: Option<usize>, event: &Event| of.is_none_or(|of| event.stored.event_type == TYPES[of]);
        let dropped = open.iter().filter(|position| !after.contains(position)).count()
            + scheduled.filter(|event| has(group.of, event) && !has(of, event)).count();
        let is_passed = |position: &&Position| **position <= floor || group.settled.contains(position);
        let passed = after.iter().filter(|position| !before.contains(position)).filter(is_passed).count();
        assert_eq!(
            backlog.count_dropped(&*snapshot, &boundary, query.as_ref(), &mut Unlimited).unwrap(),
            exactly(dropped)
        );
        assert_eq!(
            backlog.count_passed(&*snapshot, &boundary, query.as_ref(), &mut Unlimited).unwrap(),
            exactly(passed)
        );

        let mut update = UpdateGroup { changes_query: true, ..UpdateGroup::of(&self.stored(index)) };
        update.definition.query = query;
        self.update(update);
        let group = self.groups.get_mut(&index).unwrap();
        (group.of, group.start) = (of, Some(floor));
        let left = self.backlog(index).count_skipped(
            &*self.run.replica.snapshot(),
            &boundary,
            self.head(),
            &mut Unlimited,
        );
        assert_eq!(left.unwrap(), exactly(self.open(&self.groups[&index]).len()));
    }

    fn skip(&mut self, index: usize, which: Index) {
        self.converge();
        let visible = Vec::from_iter(self.visible().into_keys());
        let to = visible.get(which.index(visible.len() + 1)).copied().unwrap_or(self.head());
        let skipped = |history: &Self| {
            Vec::from_iter(history.open(&history.groups[&index]).into_iter().filter(|open| *open <= to))
        };
        let counted = self.backlog(index).count_skipped(
            &*self.run.replica.snapshot(),
            &self.run.boundary(),
            to,
            &mut Unlimited,
        );
        assert_eq!(counted.unwrap(), exactly(skipped(self).len()));
        self.release(&Release::Skipped(GROUPS[index].into(), to), skipped, |history| {
            history.update(UpdateGroup { skip_to: Some(to), ..UpdateGroup::of(&history.stored(index)) });
            let group = history.groups.get_mut(&index).unwrap();
            group.start = group.start.max(Some(to));
        });
        assert!(!self.backlog(index).begins_by(&*self.run.replica.snapshot(), to).unwrap());
    }

    fn rewind(&mut self, index: usize) {
        self.converge();
        let (visible, parked) = (self.visible(), self.groups[&index].parked.clone());
        let rewound = Group { of: self.groups[&index].of, ..Group::default() };
        let again = self.open(&rewound);
        let lost = parked.iter().filter(|at| visible.contains_key(at) && !again.contains(at)).count();
        let forgotten = self.backlog(index).count_forgotten(&*self.run.replica.snapshot(), Position::START);
        assert_eq!(forgotten.unwrap(), lost as u64);
        // The node refuses such a rewind.
        if lost > 0 {
            return;
        }
        let update = UpdateGroup { rewind_to: Some(Position::START), ..UpdateGroup::of(&self.stored(index)) };
        self.update(update);
        self.groups.insert(index, rewound);
        // A parked event that has expired has only put off the removal of later events, which the group does not match.
        let expired = parked.iter().find(|at| !visible.contains_key(at));
        let was_put_off = |at: &Position| expired.is_some_and(|expired| expired < at) && !again.contains(at);
        let removed = self.converge();
        assert!(removed.iter().all(was_put_off), "{removed:?}");
    }

    fn restore(&mut self, later_ms: u64) {
        let key = tables::boundary_key(orders());
        let Some(row) = retention::restored_row(&key, &self.run.boundary().encode()).unwrap() else { return };
        self.store(row);
        self.pass(later_ms);
        let policy = self.run.boundary().definition.policy;
        let is_old =
            |event: &Event| event.stored.happened_at_ms + policy.max_age_ms.unwrap() <= self.run.time_ms;
        let has_old = self.visible().values().any(is_old);
        let has_expired = self.visible().len() < self.run.rows(tables::EVENTS).len();
        let removed = self.converge();
        assert!(!has_old || removed.is_empty(), "{removed:?}");
        if !policy.paused && (has_old || !has_expired) {
            assert_eq!(self.run.boundary().trim.paused_by_restore, has_old);
        }
    }

    fn take(&mut self, step: Step) {
        let time_ms = self.run.time_ms;
        match step {
            Step::Put(of, delay_ms, ttl_ms) => {
                let due = if delay_ms == 0 { Due::Now } else { Due::After { delay_ms } };
                self.run
                    .save(EventToAppend { due, ttl_ms: NonZeroU64::new(ttl_ms), ..event(TYPES[of]) }, None)
                    .unwrap();
            }
            Step::Wait(ms) => self.pass(ms),
            Step::Jump => {
                self.pass(8 * DAY_MS);
                let has_age_limit = self.run.boundary().definition.policy.max_age_ms.is_some();
                assert!(self.converge().is_empty() || !has_age_limit);
            }
            Step::Restore(later_ms) => self.restore(later_ms),
            Step::Limit(policy, until_settled) => self.limit(policy, until_settled),
            Step::Create(index, of, all) if !self.groups.contains_key(&index) => self.create(index, of, all),
            Step::Settle(index, ..)
            | Step::ChangeQuery(index, _)
            | Step::Skip(index, _)
            | Step::Rewind(index)
            | Step::Delete(index)
            | Step::Purge(index)
                if !self.groups.contains_key(&index) => {}
            Step::Create(..) => {}
            Step::Settle(index, which, parks) => self.settle(index, which, parks),
            Step::Rewind(index) => self.rewind(index),
            Step::ChangeQuery(index, of) => self.change_query(index, of),
            Step::Skip(index, which) => self.skip(index, which),
            Step::Delete(index) => {
                let needed = |history: &Self| {
                    let group = &history.groups[&index];
                    history.open(group).into_iter().chain(group.parked.iter().copied()).collect()
                };
                self.release(&Release::Group(GROUPS[index].into()), needed, |history| {
                    history
                        .run
                        .apply(&Command::DeleteGroup(DeleteGroup { time_ms, group: history.life(index) }));
                    history.groups.remove(&index);
                });
            }
            Step::Purge(index) => {
                let (first, last) = (Position::START, self.head());
                let parked = |history: &Self| history.groups[&index].parked.iter().copied().collect();
                self.release(&Release::Parked(GROUPS[index].into(), first, last), parked, |history| {
                    let range = ParkedRange { time_ms, group: history.life(index), first, last };
                    history.run.apply(&Command::PurgeParked(range));
                    history.groups.get_mut(&index).unwrap().parked.clear();
                });
            }
            Step::Commit(which) => {
                let visible = Vec::from_iter(self.visible().into_keys());
                if let Some(&position) = visible.get(which.index(visible.len().max(1))) {
                    self.subscriber = self.subscriber.max(Some(position));
                    self.run.subscriber(PositionAction::Advance, position);
                }
            }
            Step::Forget => {
                let unread = |history: &Self| {
                    history
                        .visible()
                        .into_keys()
                        .filter(|position| history.subscriber.is_some_and(|at| at < *position))
                        .collect()
                };
                self.release(
                    &Release::Reader(PositionReader::Subscriber("ledger".into())),
                    unread,
                    |history| {
                        history.run.subscriber(PositionAction::Delete, Position::START);
                        history.subscriber = None;
                    },
                );
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(128))]

    #[test]
    fn no_command_removes_more_than_its_preview_says(steps in vec(step(), 30..90)) {
        let mut history = History::new();
        steps.into_iter().for_each(|step| history.take(step));
    }
}

/// Expired events that were not swept yet counted against the limit, so retention removed lasting events in their place.
#[test]
fn expired_events_count_against_no_limit() {
    let mut history = History::new();
    history.limit(at_most(20), false);
    let lasting = history.run.fill::<5>();
    // More than one step sweeps.
    (0..300).for_each(|_| history.take(Step::Put(0, 0, 5)));
    history.pass(5);
    assert_eq!(history.run.trim(), Position::NONE);
    assert_eq!(Vec::from_iter(history.visible().into_keys()), lasting);
}

#[test]
fn a_rewind_forgets_a_parked_event_only_once_it_has_expired() {
    let mut history = History::new();
    history.limit(RetentionPolicy::default(), true);
    history.create(0, None, true);
    history.take(Step::Put(0, 0, 5));
    let [parked] = Vec::from_iter(history.visible().into_keys())[..] else { panic!() };
    history.settle_at(0, parked, true);
    history.change_query(0, Some(1));
    history.take(Step::Put(0, 0, 0));
    history.take(Step::Put(1, 0, 0));
    history.rewind(0);
    assert_eq!(history.visible().len(), 3);

    history.pass(5);
    history.converge();
    assert_eq!(history.visible().len(), 2);
    history.rewind(0);
    assert_eq!(Vec::from_iter(history.visible().into_values().map(|event| event.stored.event_type)), ["B"]);
}

#[test]
fn a_cancelled_deadline_releases_events_up_to_the_next_one() {
    let mut run = Run::new(at_most(1));
    let mut wait = || {
        let deadline = run.save(later(DAY_MS, none("Paid")), None).unwrap();
        run.fill::<3>();
        deadline.parts().1
    };
    let deadlines = [wait(), wait()];
    let released = deadlines.map(|handle| {
        let release = (&Release::Pending(handle), false);
        let preview =
            retention::preview_release(&*run.replica.snapshot(), &run.boundary(), release, 0, &mut Unlimited);
        preview.map(|preview| (preview.events, preview.is_surprise())).unwrap()
    });
    assert_eq!(released, [(3, false), (0, false)]);
}

#[test]
fn a_start_by_time_meets_the_cut_only_if_removed_events_may_be_as_late() {
    let mut run = Run::new(at_most(1));
    for _ in 0..3 {
        run.fill::<1>();
        run.wait(1_000);
    }
    run.trim();
    let gap = |after, operator, second| {
        let tag =
            Tag { key: "__dateCreated".into(), operator, value: format!("1970-01-01T00:00:0{second}Z") };
        let asked = read::PreparedQuery::new(Query { criteria: vec![Criterion { tags: vec![tag] }] });
        retention::gap(&*run.replica.snapshot(), &run.boundary(), after, Some(&asked)).unwrap()
    };
    let since = |second| gap(Position::START, Operator::Gte, second);
    assert_eq!(["1.000000000", "2.000000000"].map(since), [Some(retention::Gap::Time); 2]);
    assert_eq!(["2.001000000", "9.000000000"].map(since), [None; 2]);
    assert_eq!(gap(Position::START, Operator::Lt, "9.000000000"), None);
    assert_eq!(gap(run.boundary().removed_to, Operator::Gte, "1.000000000"), None);
}
