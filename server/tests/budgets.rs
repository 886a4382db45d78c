//! Counts the work that requests cause in a node. Unlike times, these counts hardly depend on the machine.

use std::{alloc::System, ops::Range, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use tidemark_proto::v1;
use tidemark_server::{
    config::{Address, Config, Engine},
    node::Node,
};
use tokio::{sync::Mutex, time::Instant};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The allocator counts for the whole process.
static ALONE: Mutex<()> = Mutex::const_new(());

const BOUNDARY: &str = "accounts";
const UNINDEXED: &str = "orders";

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(300)
}

async fn indexed_node() -> Node {
    let mut config =
        Config { engine: Engine::Memory, listen: Address::new("127.0.0.1", 0), ..Config::default() };
    config.limits.check_scan_ms = 300_000;
    let node = Node::start(config).await.expect("it starts");
    node.recovered().await;
    for name in [BOUNDARY, UNINDEXED] {
        let definition = Some(v1::BoundaryDefinition { name: name.into(), ..Default::default() });
        let request = v1::CreateBoundaryRequest { definition, ..Default::default() };
        node.api().create_boundary(request, deadline()).await.expect("created");
    }
    let fields = vec![v1::IndexField { json_key: "account".into(), ..Default::default() }];
    let definition = Some(v1::IndexDefinition { name: "by_account".into(), fields, ..Default::default() });
    node.api()
        .create_index(v1::CreateIndexRequest { boundary: BOUNDARY.into(), definition }, deadline())
        .await
        .expect("created");
    loop {
        let request = v1::ListIndexesRequest { boundary: BOUNDARY.into(), ..Default::default() };
        let indexes = node.api().list_indexes(request, deadline()).await.expect("listed").indexes;
        if indexes.iter().all(|index| index.state() == v1::IndexState::Ready) {
            return node;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// One save for each account, on the condition that the account is new.
fn openings(accounts: Range<usize>, events: usize) -> impl Iterator<Item = v1::SaveEventsRequest> {
    accounts.map(move |number| {
        let account = format!("a{number}");
        let data = format!(r#"{{"account":"{account}"}}"#).into();
        let event = v1::EventToSave { event_type: "Opened".into(), data, ..Default::default() };
        let criteria = vec![v1::Criterion { tags: vec![v1::Tag::new("account", "", &account)] }];
        let observation = v1::Observation {
            query: Some(v1::Query { criteria, ..Default::default() }),
            position: Some(v1::Position { commit_position: -1, prepare_position: -1 }),
            ..Default::default()
        };
        v1::SaveEventsRequest {
            boundary: BOUNDARY.into(),
            events: vec![event; events],
            consistency: vec![observation],
            idempotency_key: account,
            ..Default::default()
        }
    })
}

/// Sends all requests at once, in order, and returns the id of each one's last event.
async fn save_all(node: &Node, requests: impl IntoIterator<Item = v1::SaveEventsRequest>) -> Vec<i64> {
    let saves = requests.into_iter().map(|request| node.api().save_events(request, deadline()));
    let written = join_all(saves).await.into_iter();
    written.map(|written| written.expect("saved").log_position.expect("given").prepare_position).collect()
}

async fn repeated_checks(node: &Node) -> usize {
    let page = node.metrics().text().await.expect("written");
    let count = page.lines().find_map(|line| line.strip_prefix("tidemark_repeated_checks_total "));
    count.expect("it is exported").parse().expect("a number")
}

/// The allocations of one save with an event and a condition for each of `width` accounts.
async fn allocations(width: usize) -> usize {
    let node = indexed_node().await;
    // Background tasks only add to a round, so the best round is the steady figure.
    let mut least = usize::MAX;
    for round in 0..100 {
        let request = openings(round * width..(round + 1) * width, 1).reduce(|mut all, next| {
            all.events.extend(next.events);
            all.consistency.extend(next.consistency);
            all
        });
        let region = Region::new(ALLOCATOR);
        save_all(&node, request).await;
        least = least.min(region.change().allocations);
    }
    node.shutdown().await;
    least
}

/// One save at a time, because timing decides how many concurrent ones share a snapshot and an entry. The counts leave out
/// gRPC, and include the decoding with which a debug build checks the leader's entries.
#[tokio::test]
async fn a_conditional_save_stays_within_its_allocations() {
    let _alone = ALONE.lock().await;
    let alone = allocations(1).await;
    let further = (allocations(65).await - alone) / 64;
    assert!(
        alone <= 205 && further <= 31,
        "{alone} allocations, and {further} for each further event with a condition"
    );
}

#[tokio::test]
async fn a_deep_queue_does_not_outdate_its_own_checks() {
    let _alone = ALONE.lock().await;
    let node = indexed_node().await;
    save_all(&node, openings(0..200, 100)).await;
    // A thread that is descheduled in a check can still be overtaken, with the 40 saves that were admitted.
    let repeated = repeated_checks(&node).await;
    assert!(repeated <= 40, "{repeated} checks of 200 saves were repeated");
    node.shutdown().await;
}

#[tokio::test]
async fn a_decision_keeps_its_place_in_a_bulk_load() {
    let _alone = ALONE.lock().await;
    let node = indexed_node().await;
    let is_decided = std::cell::Cell::new(false);
    let load = |client: usize| {
        let (node, is_decided) = (&node, &is_decided);
        async move {
            for request in openings(client * 10..(client + 1) * 10, 100).take_while(|_| !is_decided.get()) {
                save_all(node, [v1::SaveEventsRequest { consistency: Vec::new(), ..request }]).await;
            }
        }
    };
    let decide = async {
        // Its turn comes when the load has filled the queue.
        save_all(&node, openings(0..1, 1)).await;
        let id = save_all(&node, openings(1..2, 1)).await[0];
        is_decided.set(true);
        id
    };
    let (_, id) = tokio::join!(join_all((1..=120).map(load)), decide);
    assert!(id < 100_000, "the decision waited for {id} of the load's 120,000 events");
    node.shutdown().await;
}

#[tokio::test]
async fn a_long_fire_if_is_decided_during_a_bulk_load() {
    let _alone = ALONE.lock().await;
    let node = indexed_node().await;
    let plain = |boundary: &str, request| v1::SaveEventsRequest {
        boundary: boundary.into(),
        consistency: Vec::new(),
        ..request
    };
    save_all(&node, openings(0..10, 1_000).map(|request| plain(UNINDEXED, request))).await;
    let mut request = openings(10..11, 1).next().expect("there is one");
    let never = |number| v1::Criterion { tags: vec![v1::Tag::new("account", "gt", format!("z{number}"))] };
    request.consistency[0].query =
        Some(v1::Query { criteria: (0..500).map(never).collect(), ..Default::default() });
    request.events[0].fire_if = request.consistency.clone();
    request.events[0].delivery = Some(v1::event_to_save::Delivery::DelayMs(1));
    save_all(&node, [plain(UNINDEXED, request)]).await;
    let mut load = openings(0..500, 1_000);
    let waiting = v1::ListScheduledRequest { boundary: UNINDEXED.into(), count: 1, ..Default::default() };
    while !node.api().list_scheduled(&waiting, deadline()).await.expect("listed").events.is_empty() {
        save_all(&node, [plain(BOUNDARY, load.next().expect("it is decided before the load ends"))]).await;
    }
    node.shutdown().await;
}

fn of_type(event_type: &str) -> Option<v1::Query> {
    let criteria = vec![v1::Criterion { tags: vec![v1::Tag::new("__eventType", "", event_type)] }];
    Some(v1::Query { criteria, ..Default::default() })
}

/// The allocations of one event that is appended, comes due and is read, and the entries of 20 such rounds.
async fn scheduled_rounds(node: &Node) -> (usize, u64) {
    let entries = async || node.api().cluster_info().await.members[0].last_log_index;
    let (mut least, before) = (usize::MAX, entries().await);
    for _ in 0..20 {
        let region = Region::new(ALLOCATOR);
        let delivery = Some(v1::event_to_save::Delivery::DelayMs(5));
        let events = vec![v1::EventToSave {
            event_type: "Paid".into(),
            data: "{}".into(),
            delivery,
            ..Default::default()
        }];
        save_all(node, [v1::SaveEventsRequest { boundary: BOUNDARY.into(), events, ..Default::default() }])
            .await;
        all_happened(node, BOUNDARY).await;
        least = least.min(region.change().allocations);
    }
    (least, entries().await - before)
}

async fn all_happened(node: &Node, boundary: &str) {
    let waiting = v1::ListScheduledRequest { boundary: boundary.into(), count: 1, ..Default::default() };
    loop {
        tokio::time::sleep(Duration::from_millis(25)).await;
        if node.api().list_scheduled(&waiting, deadline()).await.expect("listed").events.is_empty() {
            return;
        }
    }
}

/// Each append made every group of the boundary search and log its floor, and each due event woke every subscription.
#[tokio::test]
async fn readers_of_other_types_add_nothing_to_an_event() {
    let _alone = ALONE.lock().await;
    let node = indexed_node().await;
    let alone = scheduled_rounds(&node).await;
    for name in (0..100).map(|number| format!("other{number}")) {
        let (boundary, query) = (BOUNDARY.to_owned(), of_type(&name));
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: boundary.clone(),
            query: query.clone(),
            ..Default::default()
        };
        tokio::spawn(node.api().subscribe(&request, deadline()).await.expect("subscribed").count());
        let create = Some(v1::GroupDefinition { name: name.clone(), query, ..Default::default() });
        let open = v1::ConsumeOpen { boundary, group: name, credit: 1, create, ..Default::default() };
        let open = v1::ConsumeRequest { item: Some(v1::consume_request::Item::Open(open)) };
        let mut consumer =
            node.api().consume(stream::iter([Ok(open)]).chain(stream::pending()).boxed(), deadline());
        consumer.next().await.expect("answered").expect("started");
        tokio::spawn(consumer.count());
    }
    let beside = scheduled_rounds(&node).await;
    assert!(
        beside.0 < alone.0 + 300 && beside.1 < alone.1 + 50,
        "{alone:?} alone, {beside:?} beside readers"
    );
    node.shutdown().await;
}

/// Each deadline without an index read its whole boundary, and nothing asked for the index.
#[tokio::test]
async fn deadlines_without_an_index_share_their_searches() {
    let _alone = ALONE.lock().await;
    let node = indexed_node().await;
    let save = async |events| {
        save_all(&node, [v1::SaveEventsRequest { boundary: UNINDEXED.into(), events, ..Default::default() }])
            .await
    };
    save(openings(0..3_000, 1).flat_map(|request| request.events).collect()).await;
    let cost = async |accounts| {
        let overdue = |mut request: v1::SaveEventsRequest| v1::EventToSave {
            event_type: "Overdue".into(),
            fire_if: request.consistency,
            delivery: Some(v1::event_to_save::Delivery::DelayMs(1)),
            ..request.events.remove(0)
        };
        let region = Region::new(ALLOCATOR);
        save(openings(accounts, 1).map(overdue).collect()).await;
        all_happened(&node, UNINDEXED).await;
        region.change().allocations
    };
    let (one, many) = (cost(5_000..5_001).await, cost(2_950..3_250).await);
    assert!(many < 40 * one, "{one} allocations for one deadline, and {many} for 300");
    let overdue = v1::CountEventsRequest {
        boundary: UNINDEXED.into(),
        query: of_type("Overdue"),
        ..Default::default()
    };
    assert_eq!(node.api().count_events(overdue, deadline()).await.expect("counted").count, 251);
    assert_eq!(node.api().cluster_info().await.members[0].costly_conditions[0].fields, ["account"]);
    node.shutdown().await;
}

/// All long checks waited in one queue.
#[tokio::test]
async fn boundaries_take_turns_with_deadlines_that_can_share_no_search() {
    let _alone = ALONE.lock().await;
    let mut config =
        Config { engine: Engine::Memory, listen: Address::new("127.0.0.1", 0), ..Config::default() };
    (config.limits.check_scan_ms, config.limits.check_scan_keys) = (300_000, 3_000);
    let node = Node::start(config).await.expect("it starts");
    node.recovered().await;
    let mut deadlines = Vec::new();
    for (boundary, count) in [(UNINDEXED, 1_000), (BOUNDARY, 1)] {
        let definition = Some(v1::BoundaryDefinition { name: boundary.into(), ..Default::default() });
        node.api()
            .create_boundary(v1::CreateBoundaryRequest { definition, ..Default::default() }, deadline())
            .await
            .expect("created");
        let save = |events| v1::SaveEventsRequest { boundary: boundary.into(), events, ..Default::default() };
        let v1::SaveEventsRequest { events, consistency: mut fire_if, .. } =
            openings(0..1, 1_500).next().expect("there is one");
        fire_if[0].query.as_mut().expect("it has one").criteria[0].tags =
            vec![v1::Tag::new("account", "gt", "z")];
        let delivery = Some(v1::event_to_save::Delivery::DelayMs(1));
        deadlines.push(save(vec![
            v1::EventToSave {
                event_type: "Overdue".into(),
                fire_if,
                delivery,
                ..events[0].clone()
            };
            count
        ]));
        save_all(&node, [save(events)]).await;
    }
    for request in deadlines {
        save_all(&node, [request]).await;
    }
    all_happened(&node, BOUNDARY).await;
    let overdue = v1::CountEventsRequest {
        boundary: UNINDEXED.into(),
        query: of_type("Overdue"),
        ..Default::default()
    };
    let before = node.api().count_events(overdue, deadline()).await.expect("counted").count;
    assert!(before < 900, "it waited for {before} deadlines of the other boundary");
    node.shutdown().await;
}
