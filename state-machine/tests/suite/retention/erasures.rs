//! Random histories in which the steps of erasures come between both checks of a save, beside trims, moves, index builds and restarts.

mod reach;

use std::collections::VecDeque;

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{
    EraseOutcome, Event, Fence, GroupDefinition, Holder, IndexDefinition, IndexField, LeaseName, ValueType,
    consumer_group::{self, definition::Ordering},
    counters::counters,
    erasure::{Field, MATCHES_MAX, Pass, PlanError, Planner, Request, Selection},
    query::Matcher,
    read::{PageRequest, PreparedQuery},
};
use tidemark_storage::Direction;

use super::*;

#[derive(Clone, Debug)]
enum Step {
    /// One save of events with a person's address: each has a delay, a time to live, and perhaps a `fire_if` on this name.
    Put(usize, Vec<(u64, u64, Option<&'static str>)>),
    /// Somebody else's condition has the address.
    Mention(usize),
    /// Applies the save that was checked before, and checks one on the person's events with or without an address.
    Decide(usize, bool),
    Recheck,
    Wait(u64),
    Move(u64),
    Trim,
    Index(Index),
    /// Takes the next step of the erasure, or begins that of this person.
    Erase(usize),
    /// The node that erases has crashed, and the request is repeated.
    Interrupt,
}

fn history() -> impl Strategy<Value = (bool, Vec<Step>)> {
    let sometimes = || prop_oneof![2 => Just(0), 1 => 1..20_u64];
    let fire_if = prop::option::weighted(0.2, prop::sample::select(&["email", "other"][..]));
    let step = prop_oneof![
        5 => (0..2_usize, vec((sometimes(), sometimes(), fire_if), 1..4)).prop_map(|(person, events)| Step::Put(person, events)),
        1 => (0..2_usize).prop_map(Step::Mention),
        3 => (0..2_usize, any::<bool>()).prop_map(|(person, has_address)| Step::Decide(person, has_address)),
        1 => Just(Step::Recheck),
        2 => (1..10_u64).prop_map(Step::Wait),
        1 => (1..20_u64).prop_map(Step::Move),
        1 => Just(Step::Trim),
        2 => any::<Index>().prop_map(Step::Index),
        12 => (0..2_usize).prop_map(Step::Erase),
        1 => Just(Step::Interrupt),
    ];
    (prop::bool::weighted(0.3), vec(step, 30..80))
}

fn query(tags: &[(&str, &str, &str)]) -> Query {
    let tag = |(key, operator, value): &(&str, &str, &str)| Tag {
        key: (*key).into(),
        operator: Operator::parse(operator).unwrap(),
        value: (*value).into(),
    };
    Query { criteria: vec![Criterion { tags: tags.iter().map(tag).collect() }] }
}

struct Erasure {
    request: Request,
    address: String,
    planner: Planner,
    /// It never uses an index.
    scanner: Planner,
    steps: VecDeque<EraseRows>,
}

struct History {
    run: Run,
    fence: Fence,
    /// A person returns with a new address after each erasure.
    generations: [u32; 2],
    checked: Option<AppendRequest>,
    erasure: Option<Erasure>,
}

impl History {
    fn new(has_limit: bool) -> Self {
        let mut run = Run::new(if has_limit { at_most(8) } else { RetentionPolicy::default() });
        let fence = Fence { lease: LeaseName::duty("erasure"), epoch: run.next_id() };
        let holder = Holder { node_id: 1, instance: [1; 16] };
        run.apply(&Command::AcquireLease(AcquireLease {
            time_ms: run.time_ms,
            event_id: fence.epoch,
            lease: fence.lease.clone(),
            holder,
            duration_ms: 60_000,
        }));
        Self { run, fence, generations: [0; 2], checked: None, erasure: None }
    }

    fn address(&self, person: usize) -> String {
        format!("mail-{person}-{}.", self.generations[person])
    }

    fn events(&self) -> Vec<Event> {
        self.run
            .rows(tables::EVENTS)
            .into_iter()
            .map(|(key, value)| Event::decode(tables::parse_event_key(&key).unwrap(), value).unwrap())
            .collect()
    }

    /// By a plain search, which a read through the indexes must agree with.
    fn matches(&self, query: &Query) -> Vec<Position> {
        let (matcher, mut events) = (Matcher::new(query), self.events());
        events.retain(|event| event.stored.happened_at_ms <= self.run.time_ms && matcher.matches(event));
        let all = PageRequest {
            from: None,
            until: None,
            direction: Direction::Ascending,
            count_max: 999,
            bytes_max: usize::MAX,
        };
        let page = read::read_events(
            &*self.run.replica.snapshot(),
            &self.run.boundary(),
            &all,
            Some(&PreparedQuery::new(query.clone())),
            &mut Unlimited,
        );
        let positions = Vec::from_iter(events.iter().map(Event::position));
        assert_eq!(
            Vec::from_iter(page.unwrap().events.iter().map(|(key, _)| key.position())),
            positions,
            "a read differs from the rows"
        );
        positions
    }

    fn observe(&self, query: Query) -> Option<WriteContext> {
        Some(WriteContext::new(vec![Observation {
            position: self.matches(&query).pop().unwrap_or(Position::NONE),
            query,
        }]))
    }

    fn holds(&self, request: &AppendRequest) -> bool {
        self.observe(request.context.as_ref().unwrap().observations()[0].query.clone()) == request.context
    }

    fn put(&mut self, person: usize, events: Vec<(u64, u64, Option<&str>)>) {
        let address = self.address(person);
        let data = format!(r#"{{"person":{person},"email":"{address}","town":"Kiel"}}"#);
        let mut all = Vec::new();
        for (delay_ms, ttl_ms, name) in events {
            let fire_if = name.and_then(|name| {
                self.observe(query(&[
                    (name, "eq", if name == "email" { &address } else { "x" }),
                    ("never", "eq", "1"),
                ]))
            });
            let scheduled = later(delay_ms + u64::from(fire_if.is_some()), fire_if);
            all.push(EventToAppend {
                stored: stored_json("Own", &data, all.len()),
                ttl_ms: NonZeroU64::new(ttl_ms),
                ..scheduled
            });
            // It shares index rows with the person's events, before and after their erasure.
            all.push(EventToAppend {
                stored: stored_json("Other", r#"{"town":"Kiel","email":null}"#, all.len()),
                ..event("")
            });
        }
        let checked = self.run.check(request(all, self.observe(query(&[("email", "eq", &address)]))));
        self.run.append(checked.unwrap()).unwrap();
    }

    fn mention(&mut self, person: usize) {
        let by_address = query(&[("email", "eq", &self.address(person))]);
        // An erasure learns the address only from an event that is still there.
        let stays =
            |event: &Event| event.stored.expires_at_ms.is_none() && Matcher::new(&by_address).matches(event);
        if !self.run.boundary().definition.removes_events() && self.events().iter().any(stays) {
            self.run.save(event("Asked"), self.observe(by_address)).unwrap();
        }
    }

    fn decide(&mut self, person: usize, has_address: bool) {
        if let Some(request) = self.checked.take() {
            let (holds, saved) = (self.holds(&request), self.run.append(request));
            assert!(
                saved.is_ok() == holds || saved == Err(AppendRejection::ContextOutdated),
                "apply differs from a whole check: {saved:?}"
            );
        }
        let asked = query(&[
            ("person", "eq", &person.to_string()),
            ("email", if has_address { "exists" } else { "not exists" }, ""),
        ]);
        self.checked = Some(self.run.check(request(vec![event("Decided")], self.observe(asked))).unwrap());
    }

    fn index(&mut self, which: Index) {
        let without_address = Some(query(&[("email", "not exists", "")]));
        let all = [
            (&["email"][..], None),
            (&["town"], None),
            (&["person"], None),
            (&["person", "email"], None),
            (&["__eventType", "town"], None),
            (&["person"], without_address),
        ];
        let (keys, condition) = which.get(&all).clone();
        let fields =
            keys.iter().map(|key| IndexField { key: (*key).into(), value_type: ValueType::Any }).collect();
        let holds_events = which.index(2 * all.len()) % 2 == 1;
        let definition = IndexDefinition {
            name: format!("by_{}", which.index(all.len())),
            fields,
            condition,
            holds_events,
        };
        self.run.apply(&Command::CreateIndex(CreateIndex {
            time_ms: self.run.time_ms,
            event_id: self.run.next_id(),
            boundary: orders(),
            incarnation: id(1),
            definition,
        }));
    }

    fn begin(&mut self, person: usize) -> Erasure {
        let fields = ["email", "town"].map(|name| Field { name: name.into(), prefix: None }).into();
        let request = Request {
            id: "1".into(),
            query: query(&[("person", "eq", &person.to_string())]),
            selection: Selection { fields, all_except: Vec::new() },
            release: Vec::new(),
            reference: String::new(),
            until_ms: self.run.time_ms,
        };
        let address = self.address(person);
        self.generations[person] += 1;
        self.run.wait(1);
        let [planner, scanner] =
            [Pass::DryRun, Pass::Repeat].map(|pass| Planner::new(request.clone()).for_pass(pass));
        Erasure { planner, scanner, request, address, steps: VecDeque::new() }
    }

    fn rows_with(&self, text: &str) -> Vec<Bytes> {
        let has = |bytes: &Bytes| memchr::memmem::find(bytes, text.as_bytes()).is_some();
        self.run
            .replica
            .rows()
            .into_iter()
            .filter(|(key, value)| has(key) || has(value))
            .map(|(key, _)| key)
            .collect()
    }

    fn erase(&mut self, person: usize) {
        let mut erasure = self.erasure.take().unwrap_or_else(|| self.begin(person));
        if let Some(step) = erasure.steps.pop_front() {
            self.take(step);
        } else {
            let [mut plan, scanned] = [&mut erasure.planner, &mut erasure.scanner].map(|planner| {
                planner.plan(&*self.run.replica.snapshot(), &self.run.boundary(), &mut Unlimited).unwrap()
            });
            // Only the first plan's is used, and later ones miss the changed events.
            plan.report.reach = scanned.report.reach.clone();
            // All erasures here have one id, so from the second on, a scan takes the changed events for those of an earlier attempt.
            if !matches!(self.generations, [1, 0] | [0, 1]) {
                plan.report.unmatched_values.clone_from(&scanned.report.unmatched_values);
            }
            assert_eq!(
                (&plan.steps, plan.report),
                (&scanned.steps, scanned.report),
                "indexes change the plan"
            );
            erasure.steps = plan.steps.into();
            if erasure.steps.is_empty() {
                return assert_eq!(self.rows_with(&erasure.address), [""; 0], "an erased value remains");
            }
        }
        self.erasure = Some(erasure);
    }

    fn take(&mut self, step: EraseRows) {
        let spared = [
            ("person", "0".to_owned()),
            ("person", "1".to_owned()),
            ("email", self.address(0)),
            ("email", self.address(1)),
        ];
        let answers = |history: &Self| {
            spared.each_ref().map(|(key, value)| history.matches(&query(&[(key, "eq", value)])))
        };
        let before = answers(self);
        self.take_only(step);
        assert_eq!(answers(self), before, "an erasure has changed another answer");
        self.matches(&query(&[("town", "eq", "Kiel")]));
        self.matches(&query(&[("__eventType", "eq", "Own"), ("town", "eq", "Kiel")]));
    }

    fn take_only(&mut self, step: EraseRows) {
        let rows = Some(Box::new(EraseRows { event_id: self.run.next_id(), ..step }));
        let erase = EraseBoundary {
            time_ms: self.run.time_ms,
            boundary: orders(),
            incarnation: id(1),
            fence: self.fence.clone(),
            rows,
        };
        assert_eq!(
            self.run.apply(&Command::EraseBoundary(erase)),
            Outcome::EraseBoundary(EraseOutcome::Erased { more: false })
        );
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Put(person, events) => self.put(person, events),
            Step::Mention(person) => self.mention(person),
            Step::Decide(person, has_address) => self.decide(person, has_address),
            Step::Recheck => {
                let Some(request) = self.checked.take() else { return };
                self.checked = self.run.check(request.clone()).ok();
                assert_eq!(
                    self.checked.is_some(),
                    self.holds(&request),
                    "a second check differs from a whole one"
                );
            }
            Step::Wait(ms) => self.run.wait(ms),
            Step::Move(ms) => {
                let (time_ms, Some(last)) = (self.run.time_ms, self.events().pop()) else { return };
                let (event, deliver_at_ms) = (ScheduledEvent::At(last.position()), Some(time_ms + ms));
                self.run.apply(&Command::ChangeScheduled(ChangeScheduled {
                    time_ms,
                    boundary: orders(),
                    incarnation: id(1),
                    event,
                    deliver_at_ms,
                }));
            }
            Step::Trim => _ = self.run.trim(),
            Step::Index(which) => self.index(which),
            Step::Erase(person) => self.erase(person),
            Step::Interrupt => {
                let Some(erasure) = &mut self.erasure else { return };
                erasure.scanner = Planner::new(erasure.request.clone());
                (erasure.planner, erasure.steps) = (Planner::new(erasure.request.clone()), VecDeque::new());
            }
        }
    }
}

fn check((has_limit, steps): (bool, Vec<Step>)) {
    let mut history = History::new(has_limit);
    for step in steps {
        history.step(step);
        history.run.replica.fill(3);
    }
    let (mut run, mut restarted) = (history.run, Replica::new());
    run.wait(100);
    while restarted.applied_index() < run.log.len() {
        restarted.apply_chunk(&run.log, 5);
        restarted.forget();
    }
    assert_eq!(restarted.digest(), run.replica.digest(), "a restarted replica differs");
    run.wait(100);
    let counted = counters(&*run.replica.snapshot(), orders()).unwrap();
    let bytes: usize = run.rows(tables::EVENTS).iter().map(|(_, value)| value.len()).sum();
    assert_eq!((counted.bytes, counted.scheduled_bytes), (bytes as u64, 0));
}

proptest! {
    #![proptest_config(crate::property_cases::cases(48))]

    #[test]
    fn erasures_leave_no_value_and_change_no_other_answer(history in history()) {
        check(history);
    }
}

#[test]
fn reasons_of_parked_events_go_and_a_group_whose_key_is_erased_starts_again() {
    let mut history = History::new(false);
    let ordering = Ordering::ByKey("email".into());
    let definition = GroupDefinition {
        name: "mailer".into(),
        query: None,
        ack_timeout_ms: 30_000,
        max_attempts: 1,
        shortest_backoff_ms: 1,
        longest_backoff_ms: 1,
        max_in_flight: 10,
        ordering,
    };
    history.run.apply(&Command::CreateGroup(CreateGroup {
        time_ms: 1_000,
        event_id: history.run.next_id(),
        boundary: orders(),
        incarnation: id(1),
        definition,
        start: Some(Position::START),
    }));
    history.put(0, vec![(0, 0, None), (0, 1, None), (0, 0, None)]);
    let (events, address) = (history.events(), history.address(0));
    let life = |run: &Run| {
        consumer_group::group(&*run.replica.snapshot(), orders(), "mailer").unwrap().unwrap().life
    };
    let park = |run: &mut Run, index: usize, reason: &str| {
        let settlements = vec![Settlement {
            position: events[index].position(),
            verdict: Verdict::Park { attempt: 1, reason: reason.into() },
        }];
        run.apply(&Command::Settle(Settle {
            time_ms: run.time_ms,
            groups: vec![GroupSettlements { group: life(run), settlements }],
        }));
    };
    // A match, somebody else's event, and a match that expires.
    for (index, reason) in [address.as_str(), "timeout", &address].into_iter().enumerate() {
        park(&mut history.run, index, reason);
    }
    history.erase(0);
    while history.erasure.is_some() {
        history.erase(0);
    }
    park(&mut history.run, 4, &address);
    let parked =
        consumer_group::parked(&*history.run.replica.snapshot(), &life(&history.run), Position::START, 9)
            .unwrap()
            .parked;
    assert_eq!(Vec::from_iter(parked.iter().map(|parked| &parked.reason)), ["", "timeout", "", ""]);
    assert_eq!(life(&history.run).revision, 1);
}

#[test]
fn too_many_matches_need_a_narrower_query() {
    let mut history = History::new(false);
    let event = EventToAppend { stored: stored_json("Own", r#"{"person":0}"#, 0), ..event("") };
    history.run.append(request(vec![event; MATCHES_MAX as usize + 1], None)).unwrap();
    let plan = history.begin(0).planner.plan(
        &*history.run.replica.snapshot(),
        &history.run.boundary(),
        &mut Unlimited,
    );
    assert!(matches!(plan, Err(PlanError::TooMany(MATCHES_MAX, _))));
}

#[cfg(feature = "seeded-faults")]
#[test]
fn the_histories_find_each_seeded_fault_of_erasure() {
    use proptest::{strategy::ValueTree, test_runner::TestRunner};
    use tidemark_state_machine::seeded_faults::SeededFault::*;

    for (fault, symptom) in [
        (ErasureUnseen, "apply differs from a whole check: Ok"),
        (RecheckKeepsOld, "a second check differs"),
        (WindowKept, "apply differs from a whole check: Err"),
        (EntryHandedToErased, "an erased value remains"),
        (EventsBeforeContexts, "an erased value remains"),
        (OnePlanOnly, "an erased value remains"),
        (ErasureKeepsCopy, "an erased value remains"),
        (CopyOutlivesEvent, "the copy in an index differs"),
    ] {
        let (_planted, mut runner) = (fault.plant(), TestRunner::deterministic());
        let found = (0..1_000).position(|_| {
            let history = history().new_tree(&mut runner).unwrap().current();
            std::panic::catch_unwind(|| check(history)).is_err_and(|panic| {
                panic
                    .downcast_ref::<String>()
                    .map(String::as_str)
                    .or(panic.downcast_ref().copied())
                    .is_some_and(|text: &str| text.contains(symptom))
            })
        });
        println!("{fault:?} is found in history {}", found.unwrap_or_else(|| panic!("{fault:?} passed")));
    }
}
