//! Events that happen later only if facts hold then, on real nodes and both engines: exactly if they hold, once, also when
//! the leader dies between their time and their happening.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use futures::{StreamExt, stream};
use tidemark_client::{
    ApiError, Client, Error, EventToSave, NOTHING, Options, SaveRequest, event_type, tag, v1,
};
use tidemark_local_cluster as processes;
use tidemark_node::config::Engine;
use v1::get_scheduled_outcome_response::Outcome;

use crate::support::{Cluster, PATIENCE, boundary, create, everything, wait_until};

/// Longer than any test takes.
const MUCH_LATER: Duration = Duration::from_secs(100_000);

fn data(order: usize) -> String {
    format!(r#"{{"order":"o-{order}"}}"#)
}

/// Says that the order was not paid in time, unless it was.
fn deadline(order: usize, delay: Duration) -> EventToSave {
    let paid = event_type("Paid").and(tag("order").eq(format!("o-{order}")));
    EventToSave::new("PaymentOverdue", data(order)).delay(delay).fire_if(paid, NOTHING)
}

async fn save(client: &Client, request: SaveRequest) -> v1::WriteResult {
    client.save(request).await.expect("saved")
}

async fn pay(client: &Client, order: usize) -> v1::Position {
    let paid = SaveRequest::new("orders").event(EventToSave::new("Paid", data(order)));
    save(client, paid).await.log_position.expect("a save has a position")
}

async fn outcome(client: &Client, handle: u64) -> Outcome {
    let found = client.scheduled_outcome("orders", handle).await.expect("it is known");
    found.outcome.expect("it has an outcome")
}

async fn all(client: &Client) -> Vec<v1::Event> {
    let request = v1::ReadEventsRequest { boundary: "orders".to_owned(), ..Default::default() };
    let (mut reader, mut events) = (client.read_events(request), Vec::new());
    while let Some(event) = reader.next().await.expect("read") {
        events.push(event);
    }
    events
}

/// Of whatever a node has, also without a quorum.
fn local() -> v1::ReadConsistency {
    v1::ReadConsistency { level: Some(v1::read_consistency::Level::Local(v1::Local {})) }
}

async fn scheduled(client: &Client, consistency: Option<v1::ReadConsistency>) -> v1::ListScheduledResponse {
    let request = v1::ListScheduledRequest {
        boundary: "orders".to_owned(),
        count: 100,
        consistency,
        ..Default::default()
    };
    client.list_scheduled(request).await.expect("listed")
}

async fn happens_only_if_facts_hold(engine: Engine) {
    let cluster = Cluster::start(3, |config| config.engine = engine).await;
    let leader = cluster.leader().await;
    // A follower forwards.
    let client = cluster.client((leader + 1) % 3).await;
    create(&client, boundary("orders")).await;
    let placed = |order: usize| {
        let placed = EventToSave::new("OrderPlaced", data(order));
        let request = SaveRequest::new("orders").event(placed).idempotency_key(format!("order {order}"));
        request.event(deadline(order, Duration::from_millis(1_500)))
    };
    let first = save(&client, placed(1)).await;
    let second = save(&client, placed(2)).await;
    let ([paid], [unpaid]) = (&first.handles[..], &second.handles[..]) else {
        panic!("one event of each has a handle: {first:?}, {second:?}")
    };
    assert_ne!(paid, unpaid);
    let again = save(&client, placed(1)).await;
    assert_eq!(again, v1::WriteResult { already_applied: true, ..first.clone() }, "the same handle");
    let listed = scheduled(&client, None).await;
    assert_eq!(listed.scheduled, 2);
    let conditions = listed.events.iter().map(|event| event.condition.clone().expect("it has conditions"));
    assert_eq!(conditions.map(|condition| condition.handle).collect::<Vec<_>>(), [*paid, *unpaid]);
    assert!(listed.events.iter().all(|event| event.position.is_none()));
    assert!(matches!(outcome(&client, *paid).await, Outcome::Pending(_)));
    let paid_at = pay(&client, 1).await;

    wait_until("both are decided", async || scheduled(&client, None).await.events.is_empty()).await;
    let dropped = v1::ContextConflict {
        observation_index: 0,
        expected: Some(NOTHING),
        actual: Some(paid_at),
        removed: false,
    };
    assert_eq!(outcome(&client, *paid).await, Outcome::Dropped(dropped));
    let Outcome::Happened(position) = outcome(&client, *unpaid).await else { panic!("nobody paid") };
    for index in 0..3 {
        let events = all(&cluster.client(index).await).await;
        let types: Vec<_> = events.iter().map(|event| event.event_type.as_str()).collect();
        assert_eq!(types, ["OrderPlaced", "OrderPlaced", "Paid", "PaymentOverdue"]);
        let overdue = &events[3];
        assert_eq!((overdue.position, &overdue.data[..]), (Some(position), data(2).as_bytes()));
        let ms = |at: &Option<prost_types::Timestamp>| {
            let at = at.expect("every event has it");
            at.seconds * 1_000 + i64::from(at.nanos / 1_000_000)
        };
        assert!(ms(&overdue.date_created) - ms(&overdue.date_appended) >= 1_500, "never early");
        // Why it happened can be asked like why a save was allowed.
        let request = v1::GetWriteContextRequest {
            boundary: "orders".to_owned(),
            write_id: overdue.write_id.clone(),
            consistency: None,
            ..Default::default()
        };
        let context = client.get_write_context(request).await.expect("it is there");
        assert_eq!(context.observations.len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_happens_only_if_its_facts_hold_with_sqlite() {
    happens_only_if_facts_hold(Engine::Sqlite).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_happens_only_if_its_facts_hold_with_rocksdb() {
    happens_only_if_facts_hold(Engine::RocksDb).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_has_a_handle_is_cancelled_and_moved_by_it() {
    let cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let client = cluster.client((leader + 1) % 3).await;
    create(&client, boundary("orders")).await;
    let plain = EventToSave::new("Reminder", "{}").delay(MUCH_LATER / 2);
    let request = (1..=3).fold(SaveRequest::new("orders").event(plain), |request, order| {
        request.event(deadline(order, MUCH_LATER / order as u32))
    });
    let saved = save(&client, request).await;
    let [cancelled, moved, left] = saved.handles[..] else { panic!("{saved:?}") };
    // With and without conditions, in the order of time, whatever the size of a page.
    let (mut from_position, mut listed) = (None, Vec::new());
    loop {
        let request = v1::ListScheduledRequest {
            query: None,
            boundary: "orders".to_owned(),
            count: 1,
            from_position,
            consistency: None,
        };
        let page = client.list_scheduled(request).await.expect("listed");
        listed.extend(page.events.iter().map(|event| event.condition.as_ref().map(|known| known.handle)));
        from_position = page.next_position;
        if from_position.is_none() {
            break;
        }
    }
    // The plain one takes its id first, and both are due after half of the time.
    assert_eq!(listed, [Some(left), None, Some(moved), Some(cancelled)]);

    client.cancel_conditional("orders", cancelled).await.expect("it has not happened");
    assert!(matches!(outcome(&client, cancelled).await, Outcome::Cancelled(_)));
    let gone = client.cancel_conditional("orders", cancelled).await.expect_err("it is gone");
    assert!(matches!(gone, Error::Api(ApiError::NotFound { .. })), "{gone}");
    client.reschedule_conditional("orders", moved, 0).await.expect("it has not happened");
    wait_until("the event happens", async || matches!(outcome(&client, moved).await, Outcome::Happened(_)))
        .await;
    let late = client.cancel_conditional("orders", moved).await.expect_err("too late");
    assert!(matches!(late, Error::Api(ApiError::EventHappened { .. })), "{late}");
    assert!(matches!(outcome(&client, left).await, Outcome::Pending(_)));
    let unknown = client.scheduled_outcome("orders", left + 1_000).await.expect_err("no such handle");
    assert!(matches!(unknown, Error::Api(ApiError::NotFound { .. })), "{unknown}");
    let events = client.get_events(everything("orders")).await.expect("read").events;
    assert_eq!(events.iter().map(|event| &event.data[..]).collect::<Vec<_>>(), [data(2).as_bytes()]);

    // With the boundary goes what it has not decided.
    client.delete_boundary("orders").await.expect("deleted");
    let is_free = async || client.create_boundary(boundary("orders")).await.is_ok();
    wait_until("the name can be used again", is_free).await;
    create(&client, boundary("orders")).await;
    let gone = client.scheduled_outcome("orders", left).await.expect_err("it went with the boundary");
    assert!(matches!(gone, Error::Api(ApiError::NotFound { .. })), "{gone}");
}

/// A check that looks at more than the limits allow decides nothing, and holds up no other event; an index ends the wait.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_whose_check_takes_too_long_waits_and_others_do_not() {
    let cluster = Cluster::start(1, |config| config.limits.check_scan_keys = 2_000).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let many = |_| SaveRequest::new("orders").events((0..1_000).map(|_| EventToSave::new("Noise", "{}")));
    for request in (0..3).map(many) {
        save(&client, request).await;
    }
    let soon = Duration::from_millis(50);
    let slow = EventToSave::new("Slow", "{}").delay(soon).fire_if(tag("order").eq("o-1"), NOTHING);
    let quick = EventToSave::new("Quick", "{}").delay(soon).fire_if(event_type("Quick"), NOTHING);
    let saved = save(&client, SaveRequest::new("orders").event(slow).event(quick)).await;
    let [slow, quick] = saved.handles[..] else { panic!("{saved:?}") };
    wait_until("the quick one", async || matches!(outcome(&client, quick).await, Outcome::Happened(_))).await;
    assert!(matches!(outcome(&client, slow).await, Outcome::Pending(_)));
    let field = v1::IndexField { json_key: "order".to_owned(), ..Default::default() };
    let index =
        v1::IndexDefinition { name: "by_order".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index("orders", index).await.expect("created");
    wait_until("the slow one", async || matches!(outcome(&client, slow).await, Outcome::Happened(_))).await;
}

/// Server processes that can be killed.
struct Processes {
    cluster: processes::Cluster,
    _dir: tempfile::TempDir,
}

impl Processes {
    async fn start(engine: Engine) -> (Self, u64) {
        let dir = tempfile::TempDir::new().expect("a temporary directory");
        let options = processes::ClusterOptions {
            program: PathBuf::from(env!("CARGO_BIN_EXE_tidemark")),
            directory: dir.path().to_owned(),
            nodes: 3,
            arguments: vec!["--engine".to_owned(), engine.to_string()],
        };
        let mut cluster = processes::Cluster::new(options).expect("there are free ports");
        let leader = cluster.start_all(PATIENCE).await.expect("the nodes start");
        (Self { cluster, _dir: dir }, leader)
    }

    async fn client(&self, addresses: Vec<String>) -> Client {
        let mut options = Options::new(addresses);
        options.discovery = tidemark_client::Discovery::GivenOnly;
        options.request_timeout = PATIENCE;
        Client::connect(options).await.expect("a node answers")
    }

    async fn start_again(&mut self, id: u64) {
        self.cluster.start(id).expect("the node starts");
        self.cluster.wait_ready(id, PATIENCE).await.expect("the node answers");
    }
}

/// Exactly the unpaid orders are overdue, each once, and every handle says so.
async fn audit(client: &Client, handles: &BTreeMap<usize, u64>, paid: &BTreeSet<usize>) {
    wait_until("everything is decided", async || scheduled(client, None).await.events.is_empty()).await;
    let events = all(client).await;
    let overdue: Vec<_> = events.iter().filter(|event| event.event_type == "PaymentOverdue").collect();
    let unpaid: BTreeSet<_> =
        handles.keys().filter(|order| !paid.contains(order)).map(|o| data(*o)).collect();
    let found: BTreeSet<_> =
        overdue.iter().map(|event| String::from_utf8_lossy(&event.data).into_owned()).collect();
    assert_eq!(found, unpaid);
    assert_eq!(overdue.len(), unpaid.len(), "each once");
    let positions: BTreeSet<_> = overdue
        .iter()
        .map(|event| event.position.expect("every event has one"))
        .map(|at| (at.commit_position, at.prepare_position))
        .collect();
    let outcomes = handles.iter().map(async |(order, handle)| (order, outcome(client, *handle).await));
    let outcomes: Vec<_> = stream::iter(outcomes).buffered(64).collect().await;
    for (order, outcome) in outcomes {
        match outcome {
            Outcome::Happened(at) => {
                assert!(
                    positions.contains(&(at.commit_position, at.prepare_position)) && !paid.contains(order)
                );
            }
            Outcome::Dropped(_) => assert!(paid.contains(order)),
            other => panic!("order {order}: {other:?}"),
        }
    }
    let compared = client.compare_replicas(PATIENCE).await.expect("compared");
    assert!(compared.equal, "{compared:?}");
}

/// Observations of one save; see `limits.max_observations`.
const DEADLINES_MAX: usize = 1_000;

/// Saves the deadlines of some orders, all due at one future moment, and returns their handles.
async fn place(client: &Client, orders: usize, ahead: Duration) -> BTreeMap<usize, u64> {
    let clock_ms = scheduled(client, None).await.read_state.expect("it is always there").clock_ms;
    let at_ms = i64::try_from(clock_ms).expect("in range") + i64::try_from(ahead.as_millis()).expect("short");
    let (orders, mut handles) = ((0..orders).collect::<Vec<_>>(), BTreeMap::new());
    for orders in orders.chunks(DEADLINES_MAX) {
        let deadline = |order: &usize| deadline(*order, ahead).deliver_at_ms(at_ms);
        let request = SaveRequest::new("orders").events(orders.iter().map(deadline));
        handles.extend(orders.iter().copied().zip(save(client, request).await.handles));
    }
    handles
}

async fn pay_all(client: &Client, orders: &BTreeSet<usize>) {
    let paid = orders.iter().map(|order| EventToSave::new("Paid", data(*order)));
    save(client, SaveRequest::new("orders").events(paid)).await;
}

/// Without a quorum the leader can decide nothing, so it dies for certain between the time of the events and their
/// happening.
async fn survives_a_leader_that_dies_before_it_can_decide(engine: Engine) {
    let (mut processes, leader) = Processes::start(engine).await;
    let client = processes.client(processes.cluster.client_addresses()).await;
    create(&client, boundary("orders")).await;
    let (began, delay) = (tokio::time::Instant::now(), Duration::from_secs(5));
    let handles = place(&client, 20, delay).await;
    let paid: BTreeSet<_> = (0..20).step_by(2).collect();
    pay_all(&client, &paid).await;
    let followers: Vec<_> = (1..=3).filter(|id| *id != leader).collect();
    for id in &followers {
        processes.cluster.kill(*id).await.expect("killed");
    }
    let alone = processes.client(vec![processes.cluster.client_address(leader)]).await;
    // The replicated clock stands still, so only real time tells.
    tokio::time::sleep_until(began + delay + Duration::from_secs(1)).await;
    assert_eq!(
        scheduled(&alone, Some(local())).await.scheduled,
        20,
        "their time has come and nothing is decided"
    );
    processes.cluster.kill(leader).await.expect("killed");
    for id in followers {
        processes.cluster.start(id).expect("the node starts");
    }
    wait_until("others decide", async || scheduled(&client, None).await.events.is_empty()).await;
    // It comes back with what it could not commit.
    processes.start_again(leader).await;
    audit(&client, &handles, &paid).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_happen_once_although_the_leader_dies_when_they_are_due_with_sqlite() {
    survives_a_leader_that_dies_before_it_can_decide(Engine::Sqlite).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_happen_once_although_the_leader_dies_when_they_are_due_with_rocksdb() {
    survives_a_leader_that_dies_before_it_can_decide(Engine::RocksDb).await;
}

/// The leader is killed while it decides about thousands of events of one moment.
async fn survives_a_leader_that_dies_while_it_decides(engine: Engine) {
    const ORDERS: usize = 4_000;
    let (mut processes, leader) = Processes::start(engine).await;
    let client = processes.client(processes.cluster.client_addresses()).await;
    create(&client, boundary("orders")).await;
    let field = v1::IndexField { json_key: "order".to_owned(), ..Default::default() };
    let index =
        v1::IndexDefinition { name: "by_order".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index("orders", index).await.expect("created");
    let handles = place(&client, ORDERS, Duration::from_secs(15)).await;
    let paid: BTreeSet<_> = (0..ORDERS).step_by(40).collect();
    pay_all(&client, &paid).await;
    let is_overdue = v1::GetEventsRequest {
        query: Some(event_type("PaymentOverdue").into()),
        count: 1,
        ..everything("orders")
    };
    wait_until("the first one", async || {
        !client.get_events(is_overdue.clone()).await.expect("read").events.is_empty()
    })
    .await;
    processes.cluster.kill(leader).await.expect("killed");
    let left = scheduled(&client, Some(local())).await.scheduled;
    assert!(left > 0, "it was killed in the middle");
    processes.start_again(leader).await;
    audit(&client, &handles, &paid).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_happen_once_although_the_leader_dies_in_the_middle_with_sqlite() {
    survives_a_leader_that_dies_while_it_decides(Engine::Sqlite).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_happen_once_although_the_leader_dies_in_the_middle_with_rocksdb() {
    survives_a_leader_that_dies_while_it_decides(Engine::RocksDb).await;
}
