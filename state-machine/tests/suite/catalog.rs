//! The catalog from outside: boundaries come, change and go by events of `tidemark_admin`.

mod archive;
mod erasure;
mod histories;
mod imports;
mod names;

use std::num::NonZeroU64;

use bytes::Bytes;
use tidemark_proto::record::StoredEvent;
use tidemark_state_machine::{
    AcquireLeaseOutcome, AppendOutcome, AppendRejection, Boundary, BoundaryState, CatalogRejection, Command,
    EraseOutcome, Event, Fence, Holder, LeaseName, LeaseRejection, Observation, Outcome, WriteContext,
    boundary::{
        BoundaryDefinition, DESCRIPTION_BYTES_MAX, Erasure, IDEMPOTENCY_RETENTION_MS_MAX, TIME_BUCKET_MS_MAX,
    },
    catalog::{ADMIN_BOUNDARY, BoundaryLife, CatalogEvent, NAME_ATTRIBUTE, admin_hash},
    command::{AcquireLease, AppendBatch, AppendRequest, Bootstrap, Due, EraseBoundary, EventToAppend},
    lease,
    query::{Criterion, Operator, Query, Tag},
    read::{self, HistoryCheck, Unlimited, check_history},
};
use tidemark_storage::{BoundaryHash, EventId, Position, tables};

use crate::fixture::{Entry, Replica, stored, stored_json};

/// Two names with one hash.
const COLLIDING: [&str; 2] = ["blaic5dlxe5hmk", "b3ksrut5niaaeg"];

const RETENTION_MS: u64 = 1_000;

fn definition(name: &str) -> BoundaryDefinition {
    BoundaryDefinition {
        name: name.into(),
        time_bucket_ms: 10,
        idempotency_retention_ms: RETENTION_MS,
        ..BoundaryDefinition::default()
    }
}

fn life(name: &str, incarnation: EventId) -> BoundaryLife {
    BoundaryLife { name: name.into(), incarnation }
}

fn event(label: &str) -> EventToAppend {
    EventToAppend { stored: stored(label, 0), due: Due::Now, ttl_ms: None, fire_if: None }
}

/// A save into one life of a boundary.
fn request(life: &BoundaryLife, events: Vec<EventToAppend>) -> AppendRequest {
    AppendRequest {
        boundary: BoundaryHash::of(&life.name),
        incarnation: life.incarnation,
        events,
        idempotency: None,
        context: None,
        checked: None,
        tracking: None,
        fence: None,
    }
}

/// A replica with the log that it applied.
struct Run {
    replica: Replica,
    log: Vec<Entry>,
    time_ms: u64,
}

impl Run {
    fn new() -> Self {
        Self { replica: Replica::new(), log: Vec::new(), time_ms: 1_000 }
    }

    fn bootstrapped() -> Self {
        let mut run = Self::new();
        let bootstrap = Bootstrap { time_ms: run.time_ms, event_id: run.next_id() };
        assert_eq!(run.apply(&Command::Bootstrap(bootstrap)), Outcome::Bootstrapped);
        run
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.log.push(Entry::command(command));
        self.catch_up(1).pop().flatten().expect("a command has an outcome")
    }

    /// Applies what the replica does not have of the log.
    fn catch_up(&mut self, chunk: usize) -> Vec<Option<Outcome>> {
        let mut outcomes = Vec::new();
        while self.replica.applied_index() < self.log.len() {
            outcomes.extend(self.replica.apply_chunk(&self.log, chunk));
        }
        outcomes
    }

    fn next_id(&self) -> EventId {
        let last = read::last_event_id(&*self.replica.snapshot()).expect("readable");
        last.checked_add(1).expect("in range")
    }

    fn append(&mut self, requests: Vec<AppendRequest>) -> Vec<AppendOutcome> {
        let batch = AppendBatch { time_ms: self.time_ms, first_event_id: self.next_id(), requests };
        match self.apply(&Command::AppendBatch(batch)) {
            Outcome::AppendBatch(outcomes) => outcomes,
            other => panic!("{other:?}"),
        }
    }

    fn save(&mut self, life: &BoundaryLife) -> AppendOutcome {
        self.append(vec![request(life, vec![event("a")])]).pop().expect("one request has one outcome")
    }

    #[track_caller]
    fn assert_takes_events(&mut self, life: &BoundaryLife) {
        let outcome = self.save(life);
        assert!(matches!(outcome, AppendOutcome::Written(_)), "{outcome:?}");
    }

    /// The life of the boundary of the catalog.
    fn admin(&self) -> BoundaryLife {
        let admin = read::boundary(&*self.replica.snapshot(), admin_hash()).expect("readable");
        life(ADMIN_BOUNDARY, admin.map_or(EventId::ZERO, |admin| admin.incarnation))
    }

    fn admin_request(&self, events: Vec<EventToAppend>) -> AppendRequest {
        request(&self.admin(), events)
    }

    /// Saves to the catalog.
    fn write(&mut self, events: Vec<EventToAppend>) -> Result<Position, CatalogRejection> {
        let request = self.admin_request(events);
        match self.append(vec![request]).pop() {
            Some(AppendOutcome::Written(written)) => Ok(written.first),
            Some(AppendOutcome::Rejected(AppendRejection::Catalog(rejection))) => Err(rejection),
            other => panic!("{other:?}"),
        }
    }

    fn change(&mut self, event: &CatalogEvent) -> Result<Position, CatalogRejection> {
        self.write(vec![event.to_event("label".into(), Bytes::new())])
    }

    #[track_caller]
    fn create(&mut self, definition: BoundaryDefinition) -> BoundaryLife {
        let name = definition.name.clone();
        self.change(&CatalogEvent::Created(definition)).expect("it can be created");
        life(&name, self.boundary(&name).incarnation)
    }

    /// Creates a boundary that takes events.
    #[track_caller]
    fn open(&mut self, definition: BoundaryDefinition) -> BoundaryLife {
        let life = self.create(definition);
        self.change(&CatalogEvent::Activated(life.clone())).expect("it can be activated");
        life
    }

    #[track_caller]
    fn boundary(&self, name: &str) -> Boundary {
        read::boundary_by_name(&*self.replica.snapshot(), name).expect("readable").expect("it has a row")
    }

    fn acquire(&mut self, lease: LeaseName) -> AcquireLeaseOutcome {
        let acquire = AcquireLease {
            time_ms: self.time_ms,
            event_id: self.next_id(),
            lease,
            holder: Holder { node_id: 1, instance: [1; 16] },
            duration_ms: lease::DURATION_MS_MAX,
        };
        match self.apply(&Command::AcquireLease(acquire)) {
            Outcome::AcquireLease(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn fence(&mut self, lease: LeaseName) -> Fence {
        match self.acquire(lease.clone()) {
            AcquireLeaseOutcome::Granted(granted) => Fence { lease, epoch: granted.epoch },
            other => panic!("{other:?}"),
        }
    }

    /// The fence of the duty that removes boundaries.
    #[track_caller]
    fn duty(&mut self) -> Fence {
        self.fence(LeaseName::duty("provisioning"))
    }

    fn erase(&mut self, life: &BoundaryLife, fence: &Fence) -> EraseOutcome {
        let erase = EraseBoundary {
            time_ms: self.time_ms,
            boundary: BoundaryHash::of(&life.name),
            incarnation: life.incarnation,
            fence: fence.clone(),
            rows: None,
        };
        match self.apply(&Command::EraseBoundary(erase)) {
            Outcome::EraseBoundary(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn erase_all(&mut self, life: &BoundaryLife, fence: &Fence) {
        // No boundary here has enough rows to take longer.
        for _ in 0..100 {
            match self.erase(life, fence) {
                EraseOutcome::Erased { more: true } => {}
                EraseOutcome::Erased { more: false } => return,
                other => panic!("{other:?}"),
            }
        }
        panic!("the erasure never ends");
    }

    /// Takes a boundary from active to deleted.
    #[track_caller]
    fn delete(&mut self, life: &BoundaryLife, fence: &Fence) {
        self.change(&CatalogEvent::Deactivated(life.clone())).expect("it can be deactivated");
        self.erase_all(life, fence);
        self.change(&CatalogEvent::Deleted(life.clone())).expect("it can be deleted");
    }

    /// All rows but the metadata, which every entry changes.
    fn rows(&self) -> Vec<(Bytes, Bytes)> {
        self.replica.rows().into_iter().filter(|(key, _)| key[0] != tables::METADATA).collect()
    }

    fn catalog(&self) -> Vec<CatalogEvent> {
        let range = tables::boundary_range(tables::EVENTS, admin_hash());
        let rows = self.replica.rows().into_iter().filter(|(key, _)| range.contains(key));
        let events = rows.map(|(key, value)| {
            let key = tables::parse_event_key(&key).expect("well formed");
            let event = Event::decode(key, value).expect("well formed");
            CatalogEvent::parse(&event.stored.event_type, &event.stored.data).expect("of the catalog")
        });
        events.collect()
    }
}

fn not_active(state: BoundaryState) -> AppendOutcome {
    AppendOutcome::Rejected(AppendRejection::BoundaryNotActive { state })
}

#[test]
fn bootstrap_creates_the_boundary_of_the_catalog_once() {
    let mut run = Run::bootstrapped();
    let admin = run.boundary(ADMIN_BOUNDARY);
    assert_eq!((admin.state, admin.incarnation.get()), (BoundaryState::Active, 1));
    assert_eq!((admin.changed_at, admin.created_at_ms), (Position::NONE, 1_000));
    run.open(definition("orders"));
    let before = run.rows();
    run.time_ms += 5;
    let again = Bootstrap { time_ms: run.time_ms, event_id: run.next_id() };
    assert_eq!(run.apply(&Command::Bootstrap(again)), Outcome::Bootstrapped);
    assert_eq!(run.rows(), before);
    assert_eq!(run.next_id().get(), again.event_id.get() + 1, "the id is used up all the same");
}

#[test]
fn bootstrap_with_ids_that_are_taken_is_stale() {
    let mut run = Run::new();
    run.fence(LeaseName::duty("other"));
    let (time_ms, taken) = (run.time_ms, EventId::new(1).expect("in range"));
    let outcome = run.apply(&Command::Bootstrap(Bootstrap { time_ms, event_id: taken }));
    assert_eq!(outcome, Outcome::StaleBatch { last_id: taken });
    assert_eq!(read::boundary(&*run.replica.snapshot(), admin_hash()).expect("readable"), None);
    let created = CatalogEvent::Created(definition("orders")).to_event("label".into(), Bytes::new());
    let request = run.admin_request(vec![created]);
    let unknown = AppendOutcome::Rejected(AppendRejection::BoundaryUnknown);
    assert_eq!(run.append(vec![request]), [unknown], "without a catalog there is nothing to write to");
}

#[test]
fn a_boundary_lives_dies_and_lives_again() {
    let mut run = Run::bootstrapped();
    let neighbour = run.open(definition("payments"));
    let duty = run.duty();

    let first = run.create(definition("orders"));
    let row = run.boundary("orders");
    assert_eq!((row.state, row.definition), (BoundaryState::Provisioning, definition("orders")));
    assert_eq!(row.changed_at.prepare_position as u64, first.incarnation.get(), "it is the id of its event");
    assert_eq!(run.save(&first), not_active(BoundaryState::Provisioning));

    run.time_ms += 5;
    let changed_at = run.change(&CatalogEvent::Activated(first.clone())).expect("it fits");
    let row = run.boundary("orders");
    assert_eq!((row.state, row.incarnation), (BoundaryState::Active, first.incarnation));
    assert_eq!((row.changed_at, row.created_at_ms), (changed_at, 1_000));
    run.assert_takes_events(&first);
    let hash = BoundaryHash::of("orders");
    let relay = run.fence(LeaseName::relay(hash, first.incarnation));
    let subscriber = run.fence(LeaseName::subscriber(hash, first.incarnation, "mailer"));
    let other = run.fence(LeaseName::relay(BoundaryHash::of("payments"), neighbour.incarnation));
    assert_eq!(run.erase(&first, &duty), EraseOutcome::Outdated);

    run.change(&CatalogEvent::Deactivated(first.clone())).expect("it fits");
    let row = run.boundary("orders");
    assert_eq!((row.state, row.erasure), (BoundaryState::Inactive, Some(Erasure::START)));
    assert_eq!(run.save(&first), not_active(BoundaryState::Inactive));
    let held = |run: &Run, fence: &Fence| {
        lease::lease(&*run.replica.snapshot(), &fence.lease).expect("readable").0.is_some()
    };
    assert!(!held(&run, &relay) && !held(&run, &subscriber), "they end with it");
    assert!(held(&run, &other) && held(&run, &duty), "all others stay");
    for (fence, ends) in [(relay, true), (subscriber, true), (other, false)] {
        let gone = AcquireLeaseOutcome::Rejected(LeaseRejection::BoundaryGone);
        assert_eq!(run.acquire(fence.lease.clone()) == gone, ends);
        let fenced = AppendRequest { fence: Some(fence), ..request(&neighbour, vec![event("late")]) };
        let lost = AppendOutcome::Rejected(AppendRejection::LeaseLost);
        // Another grant has ended that of the neighbour, too.
        assert_eq!(run.append(vec![fenced]), [lost]);
    }

    let unknown = Fence { epoch: EventId::ZERO, ..duty.clone() };
    assert_eq!(run.erase(&first, &unknown), EraseOutcome::LeaseLost);
    assert_eq!(run.boundary("orders").erasure, Some(Erasure::START), "without the lease nothing goes");
    run.erase_all(&first, &duty);
    assert_eq!(run.boundary("orders").erasure, Some(Erasure::Done));
    assert_eq!(run.erase(&first, &duty), EraseOutcome::Erased { more: false });
    run.change(&CatalogEvent::Deleted(first.clone())).expect("it fits");
    let row = run.boundary("orders");
    assert_eq!((row.state, row.erasure), (BoundaryState::Deleted, None));
    assert_eq!(run.save(&first), not_active(BoundaryState::Deleted));
    assert_eq!(run.erase(&first, &duty), EraseOutcome::Outdated);

    let second = run.open(definition("orders"));
    assert!(second.incarnation > first.incarnation);
    let recreated = AppendRejection::BoundaryRecreated { incarnation: second.incarnation };
    assert_eq!(run.save(&first), AppendOutcome::Rejected(recreated));
    run.assert_takes_events(&second);
    let lease = LeaseName::relay(hash, first.incarnation);
    assert_eq!(run.acquire(lease), AcquireLeaseOutcome::Rejected(LeaseRejection::BoundaryGone));
    let events = [
        CatalogEvent::Created(definition("payments")),
        CatalogEvent::Activated(neighbour),
        CatalogEvent::Created(definition("orders")),
        CatalogEvent::Activated(first.clone()),
        CatalogEvent::Deactivated(first.clone()),
        CatalogEvent::Deleted(first),
        CatalogEvent::Created(definition("orders")),
        CatalogEvent::Activated(second),
    ];
    assert_eq!(run.catalog(), events, "refused changes are no part of the catalog");
}

#[test]
fn a_boundary_that_could_not_be_prepared_says_why_and_can_be_tried_again() {
    let mut run = Run::bootstrapped();
    let first = run.create(definition("orders"));
    let failed = CatalogEvent::ProvisioningFailed { life: first.clone(), error: "no room".into() };
    run.change(&failed).expect("it fits");
    let row = run.boundary("orders");
    assert_eq!((row.state, row.failure.as_str()), (BoundaryState::Failed, "no room"));
    assert_eq!(run.save(&first), not_active(BoundaryState::Failed));
    let other = BoundaryDefinition { placement_group: 1, ..definition("orders") };
    assert_eq!(run.change(&CatalogEvent::Created(other)), Err(CatalogRejection::BoundaryExists));
    let second = run.create(definition("orders"));
    let row = run.boundary("orders");
    assert_eq!((row.state, row.failure.as_str()), (BoundaryState::Provisioning, ""));
    assert_eq!(run.change(&CatalogEvent::Activated(first)), Err(CatalogRejection::Outdated));
    run.change(&CatalogEvent::Activated(second.clone())).expect("it fits");
    run.assert_takes_events(&second);
}

/// A boundary `orders` in every state, or none, and the life that it lives.
fn in_every_state() -> Vec<(&'static str, Run, BoundaryLife)> {
    let mut runs = Vec::new();
    let mut add = |state, until: usize| {
        let mut run = Run::bootstrapped();
        let duty = run.duty();
        let unknown = life("orders", run.next_id());
        let orders = if until == 0 { unknown } else { run.create(definition("orders")) };
        let events = [
            CatalogEvent::Activated(orders.clone()),
            CatalogEvent::Deactivated(orders.clone()),
            CatalogEvent::Deleted(orders.clone()),
        ];
        for (step, event) in events.iter().enumerate().take(until.saturating_sub(1)) {
            if step == 2 {
                run.erase_all(&orders, &duty);
            }
            run.change(event).expect("it fits");
        }
        match state {
            "failed" => {
                let error = "no room".into();
                run.change(&CatalogEvent::ProvisioningFailed { life: orders.clone(), error })
                    .expect("it fits");
            }
            "erased" => run.erase_all(&orders, &duty),
            _ => {}
        }
        runs.push((state, run, orders));
    };
    add("nothing", 0);
    add("provisioning", 1);
    add("failed", 1);
    add("active", 2);
    add("inactive", 3);
    add("erased", 3);
    add("deleted", 4);
    runs
}

#[test]
fn every_change_fits_to_its_states_only() {
    check_every_change();
}

/// Makes every change in every state.
pub fn check_every_change() {
    use CatalogRejection::{BoundaryExists, NotErased, Outdated};
    // What fits is `None`.
    let expected = |state: &str| match state {
        "nothing" => [None, Some(Outdated), Some(Outdated), Some(Outdated), Some(Outdated)],
        "provisioning" => [Some(BoundaryExists), None, None, None, Some(Outdated)],
        "failed" => [None, Some(Outdated), Some(Outdated), None, Some(Outdated)],
        "active" => [Some(BoundaryExists), Some(Outdated), Some(Outdated), None, Some(Outdated)],
        "inactive" => [Some(BoundaryExists), Some(Outdated), Some(Outdated), Some(Outdated), Some(NotErased)],
        "erased" => [Some(BoundaryExists), Some(Outdated), Some(Outdated), Some(Outdated), None],
        "deleted" => [None, Some(Outdated), Some(Outdated), Some(Outdated), Some(Outdated)],
        other => panic!("no state is called {other}"),
    };
    let events = |life: &BoundaryLife| {
        [
            CatalogEvent::Created(definition(&life.name)),
            CatalogEvent::Activated(life.clone()),
            CatalogEvent::ProvisioningFailed { life: life.clone(), error: "no room".into() },
            CatalogEvent::Deactivated(life.clone()),
            CatalogEvent::Deleted(life.clone()),
        ]
    };
    for number in 0..5 {
        for (state, mut run, orders) in in_every_state() {
            let before = run.rows();
            // The same change of a life that is not the present one fits nowhere.
            if number > 0 {
                let other = BoundaryLife { incarnation: EventId::ZERO, ..orders.clone() };
                assert_eq!(run.change(&events(&other)[number]), Err(Outdated), "{number} of another life");
            }
            assert_eq!(run.rows(), before);
            let rejection = run.change(&events(&orders)[number]).err();
            let wanted = expected(state)[number].clone();
            assert_eq!(rejection, wanted, "{:?} when {state}", events(&orders)[number]);
            assert_eq!(run.rows() == before, rejection.is_some(), "what is refused writes nothing");
        }
    }
}

#[test]
fn what_is_no_single_event_of_the_catalog_is_malformed() {
    let mut run = Run::bootstrapped();
    let created = || CatalogEvent::Created(definition("orders")).to_event("label".into(), Bytes::new());
    let with = |change: fn(&mut BoundaryDefinition)| {
        let mut definition = definition("orders");
        change(&mut definition);
        vec![CatalogEvent::Created(definition).to_event("label".into(), Bytes::new())]
    };
    let text = |event_type, data: &str| {
        vec![EventToAppend {
            stored: stored_json(event_type, data, 0),
            due: Due::Now,
            ttl_ms: None,
            fire_if: None,
        }]
    };
    let before = run.rows();
    for (what, events) in [
        ("two events", vec![created(), created()]),
        ("a delay", vec![EventToAppend { due: Due::After { delay_ms: 1 }, ..created() }]),
        ("a time", vec![EventToAppend { due: Due::At { time_ms: 0 }, ..created() }]),
        ("a lifetime", vec![EventToAppend { ttl_ms: NonZeroU64::new(1), ..created() }]),
        ("another type", text("BoundaryRenamed", r#"{"name":"orders","incarnation":1}"#)),
        ("an own event", vec![event("a")]),
        ("no JSON", text("BoundaryCreated", "orders")),
        ("a missing field", text("BoundaryActivated", r#"{"name":"orders"}"#)),
        (
            "no incarnation",
            text("BoundaryActivated", r#"{"name":"orders","incarnation":18446744073709551615}"#),
        ),
        ("no record", vec![EventToAppend { stored: Bytes::from_static(b"\x08"), ..created() }]),
        ("no width", with(|definition| definition.time_bucket_ms = 0)),
        ("too wide", with(|definition| definition.time_bucket_ms = TIME_BUCKET_MS_MAX + 1)),
        ("no retention", with(|definition| definition.idempotency_retention_ms = 0)),
        (
            "too long a retention",
            with(|definition| definition.idempotency_retention_ms = IDEMPOTENCY_RETENTION_MS_MAX + 1),
        ),
        ("a novel", with(|definition| definition.description = "x".repeat(DESCRIPTION_BYTES_MAX + 1))),
    ] {
        assert_eq!(run.write(events), Err(CatalogRejection::Malformed), "{what}");
    }
    assert_eq!(run.rows(), before);
    let largest = with(|definition| {
        definition.time_bucket_ms = TIME_BUCKET_MS_MAX;
        definition.idempotency_retention_ms = IDEMPOTENCY_RETENTION_MS_MAX;
        definition.description = "x".repeat(DESCRIPTION_BYTES_MAX);
    });
    assert!(run.write(largest).is_ok());
}

#[test]
fn the_boundary_of_the_catalog_stays() {
    let mut run = Run::bootstrapped();
    let (admin, duty) = (run.admin(), run.duty());
    let before = run.boundary(ADMIN_BOUNDARY);
    for incarnation in [admin.incarnation, EventId::ZERO] {
        let deactivated = CatalogEvent::Deactivated(life(ADMIN_BOUNDARY, incarnation));
        assert_eq!(run.change(&deactivated), Err(CatalogRejection::Reserved));
    }
    let created = CatalogEvent::Created(before.definition.clone());
    assert_eq!(run.change(&created), Err(CatalogRejection::BoundaryExists));
    let outdated = [
        CatalogEvent::Activated(admin.clone()),
        CatalogEvent::ProvisioningFailed { life: admin.clone(), error: String::new() },
        CatalogEvent::Deleted(admin.clone()),
    ];
    for change in outdated {
        assert_eq!(run.change(&change), Err(CatalogRejection::Outdated));
    }
    assert_eq!(run.erase(&admin, &duty), EraseOutcome::Outdated);
    assert_eq!(run.boundary(ADMIN_BOUNDARY), before);
}

#[test]
fn requests_of_one_entry_see_the_changes_before_them() {
    let mut run = Run::bootstrapped();
    let to_event = |event: CatalogEvent| vec![event.to_event("label".into(), Bytes::new())];
    let created = run.admin_request(to_event(CatalogEvent::Created(definition("orders"))));
    let orders = life("orders", run.next_id());
    let activated = run.admin_request(to_event(CatalogEvent::Activated(orders.clone())));
    let deactivated = run.admin_request(to_event(CatalogEvent::Deactivated(orders.clone())));
    let save = || request(&orders, vec![event("a")]);
    let outcomes = run.append(vec![created.clone(), save(), created, activated, save(), deactivated, save()]);
    let exists = AppendRejection::Catalog(CatalogRejection::BoundaryExists);
    assert_eq!(outcomes[1], not_active(BoundaryState::Provisioning));
    assert_eq!(outcomes[2], AppendOutcome::Rejected(exists));
    assert_eq!(outcomes[6], not_active(BoundaryState::Inactive));
    let written = outcomes.iter().filter(|outcome| matches!(outcome, AppendOutcome::Written(_)));
    assert_eq!(written.count(), 4);
}

#[test]
fn of_two_changes_based_on_the_same_state_one_is_refused() {
    let mut run = Run::bootstrapped();
    let change = |run: &Run, group| {
        let definition = BoundaryDefinition { placement_group: group, ..definition("orders") };
        let event = CatalogEvent::Created(definition).to_event("label".into(), Bytes::new());
        let stored: StoredEvent = prost::Message::decode(event.stored.clone()).expect("encoded just now");
        assert_eq!(stored.attributes[0].key, NAME_ATTRIBUTE);
        let tag = Tag { key: NAME_ATTRIBUTE.into(), operator: Operator::Eq, value: "orders".into() };
        let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
        let context = Some(WriteContext::new(vec![Observation { query, position: Position::NONE }]));
        let mut request = AppendRequest { context, ..run.admin_request(vec![event]) };
        match check_history(&*run.replica.snapshot(), &request, &mut Unlimited).expect("readable") {
            HistoryCheck::Holds(checked) => request.checked = Some(checked),
            other => panic!("{other:?}"),
        }
        request
    };
    let both = vec![change(&run, 1), change(&run, 2)];
    let outcomes = run.append(both);
    let AppendOutcome::Written(written) = outcomes[0] else { panic!("{outcomes:?}") };
    let conflict = AppendRejection::ContextConflict {
        observation_index: 0,
        expected: Position::NONE,
        actual: written.first,
    };
    assert_eq!(outcomes[1], AppendOutcome::Rejected(conflict));
    assert_eq!(run.boundary("orders").definition.placement_group, 1);
}
