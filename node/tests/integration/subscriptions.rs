//! Subscriptions on real nodes: everything once and in order, on any node, through restarts, under names.

use std::time::Duration;

use tidemark_client::{
    ApiError, Client, Error, EventToSave, Options, Received, SaveRequest, Subscription, event_type,
};
use tidemark_proto::{PREVIOUS_EPOCH_KEY, v1, v1::subscriptions_client::SubscriptionsClient};

use crate::support::{Cluster, PATIENCE, boundary, create, wait_until};

const START: v1::Position = v1::Position { commit_position: 0, prepare_position: 0 };

fn numbered(number: usize) -> EventToSave {
    let kind = if number.is_multiple_of(2) { "Even" } else { "Odd" };
    EventToSave::new(kind, format!(r#"{{"number":{number}}}"#)).event_id(number.to_string())
}

async fn save(client: &Client, numbers: impl IntoIterator<Item = usize>) {
    for number in numbers {
        let request = SaveRequest::new("orders").event(numbered(number)).idempotency_key(number.to_string());
        client.save(request).await.expect("saved");
    }
}

fn from_start() -> v1::CatchUpSubscribeToEventsRequest {
    v1::CatchUpSubscribeToEventsRequest {
        boundary: "orders".to_owned(),
        after_position: Some(START),
        ..Default::default()
    }
}

async fn received(subscription: &mut Subscription) -> Result<Received, Error> {
    tokio::time::timeout(PATIENCE, subscription.next()).await.expect("something comes in time")
}

/// The numbers of the next `count` events, whatever comes between.
async fn events(subscription: &mut Subscription, count: usize) -> Vec<usize> {
    let mut numbers = Vec::new();
    while numbers.len() < count {
        if let Received::Event(event) = received(subscription).await.expect("it goes on") {
            numbers.push(event.event_id.parse().expect("a number"));
        }
    }
    numbers
}

/// The numbers of all events up to the next word that there are no more.
async fn until_caught_up(subscription: &mut Subscription) -> Vec<usize> {
    let mut numbers = Vec::new();
    loop {
        match received(subscription).await.expect("it goes on") {
            Received::Event(event) => numbers.push(event.event_id.parse().expect("a number")),
            Received::CaughtUp { .. } => return numbers,
            _ => {}
        }
    }
}

async fn all_nodes(cluster: &Cluster) -> Client {
    let addresses: Vec<_> = (0..cluster.nodes.len()).map(|index| cluster.address(index)).collect();
    Client::connect(Options::new(addresses)).await.expect("a node answers")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_sends_what_was_there_and_then_what_comes() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let writer = cluster.client(0).await;
    create(&writer, boundary("orders")).await;
    save(&writer, 0..250).await;
    let mut subscriptions = Vec::new();
    for index in 0..3 {
        subscriptions.push(cluster.client(index).await.subscribe(from_start()));
    }
    for subscription in &mut subscriptions {
        assert_eq!(until_caught_up(subscription).await, (0..250).collect::<Vec<_>>());
    }
    save(&writer, 250..300).await;
    for (index, subscription) in subscriptions.iter_mut().enumerate() {
        assert_eq!(events(subscription, 50).await, (250..300).collect::<Vec<_>>());
        assert_eq!(subscription.node_id(), Some(index as u64 + 1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_selects_and_without_a_position_the_latest_match_comes_first() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let request = v1::CatchUpSubscribeToEventsRequest {
        query: Some(event_type("Even").into()),
        after_position: None,
        ..from_start()
    };
    // Nothing matches yet.
    let mut early = client.subscribe(request.clone());
    assert_eq!(until_caught_up(&mut early).await, [0; 0]);
    save(&client, 0..10).await;
    assert_eq!(events(&mut early, 5).await, [0, 2, 4, 6, 8]);
    let mut late = client.subscribe(request);
    assert_eq!(until_caught_up(&mut late).await, [8]);
    save(&client, 10..13).await;
    assert_eq!(events(&mut late, 2).await, [10, 12]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_tell_how_far_a_query_has_looked() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let request = v1::CatchUpSubscribeToEventsRequest {
        query: Some(event_type("Never").into()),
        heartbeat_ms: 100,
        ..from_start()
    };
    let mut subscription = client.subscribe(request);
    assert_eq!(until_caught_up(&mut subscription).await, [0; 0]);
    save(&client, 0..3).await;
    let written = client.get_boundary("orders").await.expect("it is there").statistics.expect("described");
    let last = written.last_position.expect("there are events").prepare_position;
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        let Received::Heartbeat { position } = received(&mut subscription).await.expect("it goes on") else {
            panic!("nothing matches");
        };
        if position.prepare_position >= last {
            return;
        }
        assert!(tokio::time::Instant::now() < deadline, "{position:?} stays in front of {last}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_goes_on_at_another_node_without_a_gap_or_a_repeat() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let client = all_nodes(&cluster).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..120).await;
    let mut subscription = client.subscribe(from_start());
    let mut seen = events(&mut subscription, 30).await;
    for round in 1..4 {
        let serving = subscription.node_id().expect("a node serves it") as usize - 1;
        cluster.stop_node(serving).await;
        save(&client, round * 120..(round + 1) * 120).await;
        let missing = (round + 1) * 120 - seen.len();
        seen.extend(events(&mut subscription, missing).await);
        assert_eq!(seen, (0..(round + 1) * 120).collect::<Vec<_>>());
        cluster.start_node(serving).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_is_had_by_one_subscriber_and_free_when_it_ends() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let clients = [cluster.client(0).await, cluster.client(1).await, cluster.client(2).await];
    create(&clients[0], boundary("orders")).await;
    save(&clients[0], 0..1).await;
    let request =
        v1::CatchUpSubscribeToEventsRequest { subscriber_name: "billing".to_owned(), ..from_start() };
    let mut first = clients[1].subscribe(request.clone());
    assert_eq!(events(&mut first, 1).await, [0]);
    for client in &clients {
        match received(&mut client.subscribe(request.clone())).await {
            Err(Error::Api(ApiError::SubscriberBusy { subscriber, node_id, .. })) => {
                assert_eq!((subscriber.as_str(), node_id), ("billing", 2));
            }
            other => panic!("{other:?}"),
        }
    }
    // Under another name, and in another boundary, it is another one.
    let other =
        v1::CatchUpSubscribeToEventsRequest { subscriber_name: "search".to_owned(), ..request.clone() };
    assert_eq!(events(&mut clients[0].subscribe(other), 1).await, [0]);
    drop(first);
    let freed = std::time::Instant::now();
    wait_until("the name is free", async || {
        match received(&mut clients[2].subscribe(request.clone())).await {
            Ok(Received::Event(_)) => true,
            Err(Error::Api(ApiError::SubscriberBusy { .. })) => false,
            other => panic!("{other:?}"),
        }
    })
    .await;
    assert!(freed.elapsed() < Duration::from_secs(5), "sooner than the lease would have ended");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_keeps_a_position_that_never_goes_back() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let client = all_nodes(&cluster).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..20).await;
    let request = v1::CatchUpSubscribeToEventsRequest {
        subscriber_name: "billing".to_owned(),
        resume: true,
        ..from_start()
    };
    let mut subscription = client.subscribe(request.clone());
    assert_eq!(events(&mut subscription, 5).await, [0, 1, 2, 3, 4]);
    let early = subscription.position().expect("it has received something");
    assert_eq!(events(&mut subscription, 5).await, [5, 6, 7, 8, 9]);
    subscription.commit().await.expect("committed");
    let late = subscription.position().expect("it has received something");
    drop(subscription);
    let kept = client.commit_position("orders", "billing", early).await.expect("an old one does no harm");
    assert_eq!(kept, late);
    let again = async || match client.subscribe(request.clone()).next().await {
        Ok(Received::Event(event)) => Some(event.event_id),
        Err(Error::Api(ApiError::SubscriberBusy { .. })) => None,
        other => panic!("{other:?}"),
    };
    wait_until("it goes on behind", async || again().await.is_some_and(|number| number == "10")).await;

    let far = v1::Position { prepare_position: late.prepare_position + 1_000_000, ..late };
    let far = v1::Position { commit_position: far.commit_position + 3_600_000, ..far };
    match client.commit_position("orders", "billing", far).await {
        Err(Error::Api(ApiError::InvalidRequest { field, .. })) => assert_eq!(field, "position"),
        other => panic!("{other:?}"),
    }
    let listed = client.list_subscriptions("orders").await.expect("listed");
    let kept = listed.subscriptions.iter().find(|one| one.subscriber_name == "billing").expect("it is kept");
    assert_eq!((kept.committed_position, listed.unanswered.len()), (Some(late), 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_list_shows_who_is_behind_at_which_node() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let clients = [cluster.client(0).await, cluster.client(1).await, cluster.client(2).await];
    create(&clients[0], boundary("orders")).await;
    save(&clients[0], 0..10).await;
    let mut at_second = clients[1].subscribe(from_start());
    let mut at_third = clients[2].subscribe(v1::CatchUpSubscribeToEventsRequest {
        query: Some(event_type("Even").into()),
        ..from_start()
    });
    assert_eq!(until_caught_up(&mut at_second).await.len(), 10);
    assert_eq!(until_caught_up(&mut at_third).await.len(), 5);
    let listed = clients[0].list_subscriptions("").await.expect("listed");
    let shown: Vec<_> = listed
        .subscriptions
        .iter()
        .map(|one| (one.boundary.as_str(), one.node_id, one.lag_events, one.events_sent, one.query.is_some()))
        .collect();
    assert_eq!(shown, [("orders", 2, 0, 10, false), ("orders", 3, 0, 5, true)]);
    drop((at_second, at_third));
    wait_until("those that ended are gone from the list", async || {
        clients[0].list_subscriptions("").await.expect("listed").subscriptions.is_empty()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_boundary_ends_its_subscriptions_with_its_own_reason() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..3).await;
    let mut subscriptions = Vec::new();
    for index in 0..3 {
        let mut subscription = cluster.client(index).await.subscribe(from_start());
        assert_eq!(until_caught_up(&mut subscription).await.len(), 3);
        subscriptions.push(subscription);
    }
    client.delete_boundary("orders").await.expect("deleted");
    for subscription in &mut subscriptions {
        let ended = received(subscription).await;
        let gone = Error::Api(ApiError::BoundaryDeleted { boundary: "orders".to_owned() });
        assert_eq!(ended, Err(gone));
    }
    match received(&mut client.subscribe(from_start())).await {
        // A node that has not yet followed the catalog so far finds out when it reads.
        Err(Error::Api(
            ApiError::BoundaryInactive { .. }
            | ApiError::BoundaryUnknown { .. }
            | ApiError::BoundaryDeleted { .. },
        )) => {}
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_quorum_ends_its_subscriptions_unless_they_are_local() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let alone = (cluster.leader().await + 1) % 3;
    let client = cluster.client(alone).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..3).await;
    let local = v1::ReadConsistency { level: Some(v1::read_consistency::Level::Local(v1::Local {})) };
    let quick =
        |consistency| v1::CatchUpSubscribeToEventsRequest { heartbeat_ms: 200, consistency, ..from_start() };
    let mut options = Options::new([cluster.address(alone)]);
    options.discovery = tidemark_client::Discovery::GivenOnly;
    options.request_timeout = Duration::from_millis(300);
    let impatient = Client::connect(options).await.expect("the node answers");
    let mut fresh = impatient.subscribe(quick(None));
    let mut stale = impatient.subscribe(quick(Some(local)));
    assert_eq!(until_caught_up(&mut fresh).await.len(), 3);
    assert_eq!(until_caught_up(&mut stale).await.len(), 3);
    for other in (0..3).filter(|index| *index != alone) {
        cluster.stop_node(other).await;
    }
    let ended = loop {
        match received(&mut fresh).await {
            Ok(Received::Heartbeat { .. }) => {}
            other => break other,
        }
    };
    assert!(matches!(ended, Err(Error::Unavailable { .. })), "{ended:?}");
    for _ in 0..3 {
        let kept = received(&mut stale).await;
        assert!(matches!(kept, Ok(Received::Heartbeat { .. })), "{kept:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscriber_that_is_slow_misses_nothing_and_disturbs_nobody() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let mut slow = client.subscribe(from_start());
    assert_eq!(until_caught_up(&mut slow).await, [0; 0]);
    let mut quick = client.subscribe(from_start());
    // More than flow control lets through to a subscriber that does not read.
    let text = "x".repeat(64 << 10);
    const COUNT: usize = 128;
    for number in 0..COUNT {
        let data = format!(r#"{{"text":"{text}"}}"#);
        let event = EventToSave::new("Large", data).event_id(number.to_string());
        client.save(SaveRequest::new("orders").event(event)).await.expect("saved");
    }
    assert_eq!(events(&mut quick, COUNT).await, (0..COUNT).collect::<Vec<_>>());
    assert_eq!(events(&mut slow, COUNT).await, (0..COUNT).collect::<Vec<_>>());
}

/// A subscriber that came back went on in the new boundary, and stored its old position there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_neither_goes_on_nor_commits_in_a_boundary_that_was_created_again() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..1).await;
    let mut subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        subscriber_name: "search".to_owned(),
        ..from_start()
    });
    assert_eq!(until_caught_up(&mut subscription).await, [0]);
    client.delete_boundary("orders").await.expect("deleted");
    while received(&mut subscription).await.is_ok() {}
    wait_until("the name is free", async || client.create_boundary(boundary("orders")).await.is_ok()).await;
    save(&client, 1..2).await;
    let deleted = || Error::Api(ApiError::BoundaryDeleted { boundary: "orders".to_owned() });
    assert_eq!(subscription.commit().await, Err(deleted()));
    assert_eq!(received(&mut subscription).await, Err(deleted()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_is_taken_over_with_its_epoch_only() {
    let cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let named = v1::CatchUpSubscribeToEventsRequest { subscriber_name: "board".to_owned(), ..from_start() };
    let mut first = client.subscribe(named.clone());
    until_caught_up(&mut first).await;
    let epoch = client.list_subscriptions("orders").await.unwrap().subscriptions[0].epoch;
    let mut other = SubscriptionsClient::connect(format!("http://{}", cluster.address(1))).await.unwrap();
    let mut take_over = async |previous_epoch: u64| {
        let mut request = tonic::Request::new(named.clone());
        request.metadata_mut().insert(PREVIOUS_EPOCH_KEY, previous_epoch.into());
        other.catch_up_subscribe_to_events(request).await.map(drop).map_err(ApiError::from)
    };
    let refused = take_over(epoch - 1).await;
    assert!(matches!(refused, Err(ApiError::SubscriberBusy { .. })), "{refused:?}");
    assert_eq!(take_over(epoch).await, Ok(()));
}
