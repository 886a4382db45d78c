//! Random histories with trims between both checks of a save, against plain searches of the rows.

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{Event, WriteId, conditional::PendingEvent, counters::counters};
use tidemark_storage::EventKey;

use super::*;

const TYPES: [&str; 3] = ["A", "B", "C"];

/// A type, whether it is an `after`, and one of the positions that were ever visible.
type Condition = (usize, bool, Option<Index>);

/// A type, a delay, a time to live, and whether it has a `fire_if`.
type Planned = (usize, u64, u64, bool);

#[derive(Clone, Debug)]
enum Step {
    /// Applies the save that was checked before, and checks this one.
    Save(Vec<Planned>, Option<Condition>),
    Put(usize),
    Wait(u64),
    Trim(u32),
    Commit(Index),
    /// Moves a scheduled or pending event, or cancels it.
    Change(Index, Option<u64>),
}

fn step() -> impl Strategy<Value = Step> {
    let sometimes = || prop_oneof![3 => Just(0), 1 => 1..30_u64];
    let planned = (0..3_usize, sometimes(), sometimes(), prop::bool::weighted(0.1));
    prop_oneof![
        5 => (vec(planned, 1..4), prop::option::of((0..3_usize, any::<bool>(), any::<Option<Index>>()))).prop_map(|(events, context)| Step::Save(events, context)),
        4 => (0..3_usize).prop_map(Step::Put),
        3 => (1..15_u64).prop_map(Step::Wait),
        4 => (1..6_u32).prop_map(Step::Trim),
        1 => any::<Index>().prop_map(Step::Commit),
        1 => (any::<Index>(), prop::option::of(1..30_u64)).prop_map(|(which, by)| Step::Change(which, by)),
    ]
}

struct History {
    run: Run,
    seen: Vec<Position>,
    checked: Option<AppendRequest>,
    /// The first position and the number of events of each save with a context.
    contexts: Vec<(Position, i64)>,
    subscriber: Option<Position>,
}

impl History {
    /// The events that have happened or are scheduled, with their sizes.
    fn events(&self, happened: bool) -> Vec<(Event, u64)> {
        let decoded = self.run.rows(tables::EVENTS).into_iter().map(|(key, value)| {
            (
                Event::decode(tables::parse_event_key(&key).unwrap(), value.clone()).unwrap(),
                value.len() as u64,
            )
        });
        decoded.filter(|(event, _)| (event.stored.happened_at_ms <= self.run.time_ms) == happened).collect()
    }

    fn pending(&self) -> Vec<PendingEvent> {
        let page = conditional::read_pending(
            &*self.run.replica.snapshot(),
            &self.run.boundary(),
            None,
            (999, usize::MAX),
        );
        page.unwrap().events.into_iter().map(|(event, _)| event).collect()
    }

    fn holds(&self, request: &AppendRequest) -> bool {
        let cut = self.run.boundary().removed_to;
        request.context.iter().flat_map(WriteContext::iter).all(|(Observation { query, position }, kind)| {
            let latest = self
                .events(true)
                .into_iter()
                .rfind(|(event, _)| event.stored.event_type == query.criteria[0].tags[0].value);
            let latest = latest.map_or(Position::NONE, |(event, _)| event.position());
            match kind {
                ObservationKind::Latest => latest == *position,
                ObservationKind::After => {
                    latest <= *position && (*position >= cut || *position == Position::START)
                }
            }
        })
    }

    fn save(&mut self, events: Vec<Planned>, context: Option<Condition>, is_counted: bool) {
        if let Some(request) = self.checked.take() {
            let holds = self.holds(&request);
            let saved = self.run.append(request.clone());
            assert_eq!(saved.is_ok(), holds, "{saved:?}");
            self.contexts.extend(
                saved
                    .ok()
                    .filter(|_| is_counted && request.context.is_some())
                    .map(|first| (first, request.events.len() as i64)),
            );
        }
        let events = events.into_iter().enumerate().map(|(index, (of, delay_ms, ttl_ms, is_conditional))| {
            EventToAppend {
                stored: stored_json(TYPES[of], "{}", index),
                ttl_ms: NonZeroU64::new(ttl_ms),
                ..later(
                    delay_ms + u64::from(is_conditional),
                    none(["A", "Never", "Never"][of]).filter(|_| is_conditional),
                )
            }
        });
        let context = context.and_then(|(of, is_after, which)| {
            let position = which.map(|which| *which.get(&self.seen[self.seen.len().saturating_sub(6)..]));
            let (kind, otherwise) = if is_after {
                (ObservationKind::After, Position::START)
            } else {
                (ObservationKind::Latest, Position::NONE)
            };
            condition(TYPES[of], kind, position.unwrap_or(otherwise))
        });
        let request = request(events.collect(), context);
        self.checked = self.run.check(request.clone()).ok();
        assert_eq!(self.checked.is_some(), self.holds(&request));
    }

    fn trim(&mut self, events_max: u32) {
        let (boundary, events) = (self.run.boundary(), self.events(true));
        let (policy, mut cut) = (boundary.definition.policy, boundary.removed_to);
        let saved_at = self
            .pending()
            .into_iter()
            .map(|event| Position::new(boundary.clock_bucket(event.appended_at_ms), event.key.handle));
        let hold = saved_at.chain(self.subscriber.filter(|position| *position >= cut)).min();
        for (index, (event, _)) in events.iter().enumerate().take(events_max as usize) {
            let is_over = policy.max_events.is_some_and(|most| (events.len() - index) as u64 > most)
                || policy
                    .max_bytes
                    .is_some_and(|most| events[index..].iter().map(|(_, bytes)| bytes).sum::<u64>() > most)
                || policy
                    .max_age_ms
                    .is_some_and(|most| event.stored.happened_at_ms + most <= self.run.time_ms);
            if !is_over || hold.is_some_and(|hold| hold < event.position()) {
                break;
            }
            cut = event.position();
        }
        if let Some(step) = self.run.plan() {
            self.run.step(Some(TrimStep { events_max, ..step }));
        }
        assert_eq!(self.run.boundary().removed_to, cut);
        assert_eq!(
            self.events(true),
            Vec::from_iter(events.into_iter().filter(|(event, _)| event.position() > cut))
        );
    }

    fn change(&mut self, which: Index, by_ms: Option<u64>) {
        let mut all =
            Vec::from_iter(self.events(false).iter().map(|(event, _)| ScheduledEvent::At(event.position())));
        all.extend(self.pending().iter().map(|event| ScheduledEvent::Conditional(event.key.handle)));
        if !all.is_empty() {
            let (time_ms, event) = (self.run.time_ms, *which.get(&all));
            let deliver_at_ms = by_ms.map(|by_ms| time_ms + by_ms);
            self.run.apply(&Command::ChangeScheduled(ChangeScheduled {
                time_ms,
                boundary: orders(),
                incarnation: id(1),
                event,
                deliver_at_ms,
            }));
        }
    }

    fn contexts_live_as_long_as_their_events(&self) {
        let snapshot = self.run.replica.snapshot();
        let stored = Vec::from_iter(
            [true, false]
                .into_iter()
                .flat_map(|happened| self.events(happened))
                .map(|(event, _)| event.key.event_id),
        );
        let lives = |handle| match conditional::conditional_event(
            &*snapshot,
            &tables::ConditionalKey { boundary: orders(), handle },
        )
        .unwrap()
        {
            Some(ConditionalEvent::Pending(_)) => true,
            Some(ConditionalEvent::Happened(position)) => stored.contains(&position.parts().1),
            _ => stored.contains(&handle),
        };
        for (first, count) in &self.contexts {
            let context =
                read::write_context(&*snapshot, &WriteId::new(EventKey::at(orders(), *first))).unwrap();
            assert_eq!(
                context.is_some(),
                (0..*count).any(|index| lives(id((first.prepare_position + index) as u64))),
                "{first}"
            );
        }
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(128))]

    #[test]
    fn trims_saves_and_contexts_agree_with_the_rows(
        (max_events, max_bytes) in (prop::option::of(1..6_u64), prop::option::of(40..300_u64)),
        max_age_ms in 10..200_u64,
        steps in vec(step(), 20..70),
        upgrade_at in 0..15_usize,
    ) {
        let policy = RetentionPolicy { max_age_ms: Some(max_age_ms), max_events, max_bytes, ..at_most(1) };
        let mut run = Run::before_upgrade(policy, Retention::Everything);
        let mut history = History { seen: run.fill::<1>().into(), run, checked: None, contexts: Vec::new(), subscriber: None };
        for (index, step) in steps.into_iter().enumerate() {
            if index == upgrade_at {
                history.run.upgrade();
            }
            match step {
                Step::Save(events, context) => history.save(events, context, index >= upgrade_at),
                Step::Put(of) => history.seen.push(history.run.save(event(TYPES[of]), None).unwrap()),
                Step::Wait(ms) => history.run.wait(ms),
                Step::Trim(_) if index < upgrade_at => {}
                Step::Trim(events_max) => history.trim(events_max),
                Step::Commit(which) => {
                    history.subscriber = history.subscriber.max(Some(*which.get(&history.seen)));
                    history.run.subscriber(PositionAction::Advance, *which.get(&history.seen));
                }
                Step::Change(which, by_ms) => history.change(which, by_ms),
            }
            history.contexts_live_as_long_as_their_events();
        }
        let mut run = history.run;
        // Another replica applies the log in other chunks, and restarts between them.
        let mut other = Replica::new();
        while other.applied_index() < run.log.len() {
            other.apply_chunk(&run.log, 7);
            other.forget();
        }
        prop_assert_eq!(other.digest(), run.replica.digest());

        run.subscriber(PositionAction::Delete, Position::START);
        run.wait(100);
        run.fill::<1>();
        run.wait(DAY_MS);
        run.trim();
        prop_assert_eq!(counters(&*run.replica.snapshot(), orders()).unwrap(), Default::default());
        for table in [tables::EVENTS, tables::CONDITIONAL_EVENTS, tables::INDEX_ENTRIES, tables::SCHEDULE, tables::WRITE_CONTEXTS, tables::EXPIRY] {
            prop_assert_eq!(run.rows(table), []);
        }
    }
}
