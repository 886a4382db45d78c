//! Lists and reads that are larger than the messages that their receiver takes.

use std::time::Duration;

use futures::TryStreamExt;
use tidemark_client::{Discovery, Options};
use tidemark_proto::v1::{boundaries_client::BoundariesClient, subscriptions_client::SubscriptionsClient};

use super::*;

const PAGE_BYTES: usize = 1_024;

/// Of each list: several pages of them.
const ITEMS: usize = 20;

async fn receiver(cluster: &Cluster, max_message_bytes: usize) -> Client {
    let options = Options {
        max_message_bytes,
        discovery: Discovery::GivenOnly,
        request_timeout: crate::support::PATIENCE,
        ..Options::new([cluster.address(0)])
    };
    Client::connect(options).await.expect("the node answers")
}

/// A cluster with small pages, and a client that can receive little more than one.
async fn with_small_pages(nodes: u64) -> (Cluster, Client) {
    let cluster = Cluster::start(nodes, |config| config.limits.max_page_bytes = PAGE_BYTES as u64).await;
    let client = receiver(&cluster, PAGE_BYTES + 150).await;
    crate::support::create(&client, boundary("orders")).await;
    (cluster, client)
}

fn names() -> Vec<String> {
    (0..ITEMS).map(|number| format!("n{number:060}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_come_in_pages_that_the_client_joins() {
    let (_cluster, client) = with_small_pages(1).await;
    let boundary = || "orders".to_owned();
    let mut save = SaveRequest::new("orders");
    for name in names() {
        let event = EventToSave::new("Placed", "{}").text_attribute("k", &name);
        save = save.event(event).observe(tag("k").eq(name), NOTHING);
    }
    let written = client.save(save).await.expect("saved");
    let events: Vec<_> = client.read_all(everything("orders")).try_collect().await.expect("read");
    assert_eq!(events.len(), ITEMS);

    let criteria: Vec<v1::Criterion> = names().into_iter().map(|name| tag("k").eq(name).into()).collect();
    let request = v1::GetLatestByCriteriaRequest {
        boundary: boundary(),
        criteria: criteria.clone(),
        ..Default::default()
    };
    let latest = client.get_latest_by_criteria(request.clone()).await.expect("read");
    assert!(latest.results.into_iter().filter_map(|result| result.event).eq(events));
    let request = v1::GetLatestByCriteriaRequest { from_index: 1, count: 2, ..request };
    let page = client.get_latest_by_criteria(request).await.expect("read");
    assert_eq!((page.results.len(), page.next_index, page.context_position), (2, 3, written.log_position));

    let request =
        v1::GetWriteContextRequest { boundary: boundary(), write_id: written.write_id, ..Default::default() };
    assert_eq!(client.get_write_context(request).await.expect("read").observations.len(), ITEMS);
    let request = v1::ExplainQueryRequest {
        boundary: boundary(),
        query: Some(v1::Query { criteria, ..Default::default() }),
        ..Default::default()
    };
    assert_eq!(client.explain_query(request).await.expect("explained").plans.len(), ITEMS);

    let large = EventToSave::new("Placed", "{}").text_attribute("k", "v".repeat(2 * PAGE_BYTES));
    client.save(SaveRequest::new("orders").event(large)).await.expect("saved");
    let error =
        client.read_all(everything("orders")).try_collect::<Vec<_>>().await.expect_err("it cannot be split");
    assert!(error.to_string().contains("raise `max_message_bytes`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_come_in_pages_that_the_client_and_the_command_join() {
    let (cluster, client) = with_small_pages(1).await;
    for name in names() {
        crate::support::create(&client, boundary(&name)).await;
        let fields = vec![v1::IndexField { json_key: name.clone(), ..Default::default() }];
        let later =
            EventToSave::new("Due", "{}").integer_attribute(&name, 1).delay(Duration::from_secs(3_600));
        client.save(SaveRequest::new("orders").event(later)).await.expect("saved");
        client
            .create_index("orders", v1::IndexDefinition { name, fields, ..Default::default() })
            .await
            .expect("created");
    }
    let boundaries = client.list_boundaries().await.expect("listed");
    assert_eq!(boundaries.len(), ITEMS + 2);
    let mut earlier =
        BoundariesClient::connect(format!("http://{}", cluster.address(0))).await.expect("it listens");
    let whole =
        earlier.list_boundaries(v1::ListBoundariesRequest::default()).await.expect("listed").into_inner();
    assert_eq!((whole.boundaries, whole.next_name), (boundaries, String::new()), "no count means everything");

    let request = v1::ListIndexesRequest {
        boundary: "orders".to_owned(),
        include_built_in: true,
        ..Default::default()
    };
    let indexes = client.list_indexes(request).await.expect("listed");
    assert_eq!(indexes.len(), 2 * ITEMS + 1);
    assert!(indexes.is_sorted_by_key(|index| index.built_in));

    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidemark"));
    command.args([
        "schedule",
        "list",
        "-b",
        "orders",
        "--limit",
        "17",
        "--json",
        "--url",
        &cluster.address(0),
    ]);
    let output = command.output().await.expect("it runs");
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 17, "{output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_subscriptions_of_all_nodes_and_their_leases_are_listed_once_each() {
    let (cluster, client) = with_small_pages(3).await;
    let all = [vec![String::new(); ITEMS], names()].concat();
    let mut streams = Vec::new();
    for (number, name) in all.iter().enumerate() {
        let address = format!("http://{}", cluster.address(number / 14));
        let mut node = SubscriptionsClient::connect(address).await.expect("it listens");
        let (boundary, subscriber_name) = ("orders".to_owned(), name.clone());
        if !name.is_empty() {
            let commit = v1::CommitPositionRequest {
                boundary: boundary.clone(),
                subscriber_name: name.clone(),
                position: Some(v1::Position::default()),
                ..Default::default()
            };
            node.commit_position(commit).await.expect("kept");
        }
        let query = Some(tag("k").eq("v".repeat(200)).into());
        let request =
            v1::CatchUpSubscribeToEventsRequest { boundary, subscriber_name, query, ..Default::default() };
        streams.push(node.catch_up_subscribe_to_events(request).await.expect("subscribed"));
    }
    crate::support::wait_until("all nodes answer in time", async || {
        let listed = client.list_subscriptions("").await.expect("listed");
        let found: Vec<_> = listed.subscriptions.into_iter().map(|one| one.subscriber_name).collect();
        assert!(found == all || !listed.unanswered.is_empty(), "{found:?}");
        found == all
    })
    .await;
    let leases = client.list_leases().await.expect("listed").into_iter();
    assert!(
        leases.filter(|lease| lease.kind() == v1::LeaseKind::Subscriber).map(|lease| lease.name).eq(names())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_condition_of_more_than_four_mebibytes_is_listed_in_parts() {
    let (cluster, _) = single(|_| {}).await;
    let client = receiver(&cluster, 4 << 20).await;
    let later = EventToSave::new("Due", "{}").delay(Duration::from_secs(3_600));
    let value = |number| format!("{number}{}", "v".repeat(64_000));
    let later = (0..70).fold(later, |event, number| event.fire_if(tag("k").eq(value(number)), NOTHING));
    client.save(SaveRequest::new("orders").event(later)).await.expect("saved");
    let request = v1::ListScheduledRequest { boundary: "orders".to_owned(), count: 1, ..Default::default() };
    let listed = client.list_scheduled(request).await.expect("listed").events.remove(0);
    let queries = listed.condition.expect("it has one").fire_if.into_iter().filter_map(|fact| fact.query);
    assert!(queries.map(|query| query.criteria[0].tags[0].value.clone()).eq((0..70).map(value)));
}
