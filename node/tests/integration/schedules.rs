//! Events that happen later, on real nodes: at their time and not before, once, through failovers, or never if they were
//! cancelled.

use std::time::Duration;

use tidemark_client::{ApiError, Client, Error, EventToSave, Received, SaveRequest, v1};

use crate::support::{Cluster, PATIENCE, boundary, create, everything, wait_until};

const START: v1::Position = v1::Position { commit_position: 0, prepare_position: 0 };

/// Longer than any test takes.
const MUCH_LATER: Duration = Duration::from_secs(100_000);

fn event(label: &str) -> EventToSave {
    EventToSave::new("Reminder", "{}").event_id(label)
}

async fn save(client: &Client, event: EventToSave) -> v1::Position {
    let saved = client.save(SaveRequest::new("orders").event(event)).await.expect("saved");
    saved.log_position.expect("a save has a position")
}

async fn visible(client: &Client) -> Vec<String> {
    let page = client.get_events(everything("orders")).await.expect("read");
    page.events.into_iter().map(|event| event.event_id).collect()
}

async fn scheduled(client: &Client) -> Vec<v1::Event> {
    let request =
        v1::ListScheduledRequest { boundary: "orders".to_owned(), count: 100, ..Default::default() };
    client.list_scheduled(request).await.expect("listed").events
}

fn ms(at: Option<prost_types::Timestamp>) -> i64 {
    let at = at.expect("every event has it");
    at.seconds * 1_000 + i64::from(at.nanos / 1_000_000)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_happens_at_its_time_on_every_node_although_nothing_is_written() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let mut subscriptions = Vec::new();
    for index in 0..3 {
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: "orders".to_owned(),
            after_position: Some(START),
            ..Default::default()
        };
        subscriptions.push(cluster.client(index).await.subscribe(request));
    }
    let position = save(&client, event("soon").delay(Duration::from_millis(700))).await;
    save(&client, event("now")).await;
    assert_eq!(visible(&client).await, ["now"]);
    for subscription in &mut subscriptions {
        let mut seen = Vec::new();
        while seen.len() < 2 {
            let next = tokio::time::timeout(PATIENCE, subscription.next()).await.expect("it comes in time");
            if let Received::Event(event) = next.expect("it goes on") {
                seen.push(event);
            }
        }
        let ids: Vec<_> = seen.iter().map(|event| event.event_id.as_str()).collect();
        assert_eq!(ids, ["now", "soon"], "it sorts where it happens");
        assert_eq!(seen[1].position, Some(position));
        assert_eq!(ms(seen[1].date_created) - ms(seen[1].date_appended), 700);
    }
    assert_eq!(visible(&client).await, ["now", "soon"]);
    assert_eq!(scheduled(&client).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_cancelled_never_happens_and_what_happened_stays() {
    let cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    // A follower forwards.
    let client = cluster.client((leader + 1) % 3).await;
    create(&client, boundary("orders")).await;
    let cancelled = save(&client, event("cancelled").delay(MUCH_LATER)).await;
    let moved = save(&client, event("moved").delay(MUCH_LATER)).await;
    let listed = scheduled(&client).await;
    assert_eq!(
        listed.iter().map(|event| event.event_id.as_str()).collect::<Vec<_>>(),
        ["cancelled", "moved"]
    );
    assert_eq!(listed[0].position, Some(cancelled));
    client.cancel_scheduled("orders", cancelled).await.expect("it has not happened");
    let gone = client.cancel_scheduled("orders", cancelled).await.expect_err("it is gone");
    assert!(matches!(gone, Error::Api(ApiError::NotFound { .. })), "{gone}");
    // In the past: as soon as possible.
    let happens = client.reschedule("orders", moved, 0).await.expect("it has not happened");
    assert_ne!(happens, moved);
    wait_until("the event happens", async || visible(&client).await == ["moved"]).await;
    let late = client.cancel_scheduled("orders", happens).await.expect_err("too late");
    assert!(matches!(late, Error::Api(ApiError::EventHappened { .. })), "{late}");
    let late = client.reschedule("orders", happens, i64::MAX).await.expect_err("too late");
    assert!(matches!(late, Error::Api(ApiError::EventHappened { .. })), "{late}");
    let unknown = client.cancel_scheduled("nowhere", happens).await.expect_err("no such boundary");
    assert!(matches!(unknown, Error::Api(ApiError::BoundaryUnknown { .. })), "{unknown}");
    let statistics = client.get_boundary("orders").await.expect("there").statistics.expect("always there");
    assert_eq!(statistics.events, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedules_survive_a_restart_of_all_nodes_and_are_kept_by_the_next_leader() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    save(&client, event("later").delay(Duration::from_secs(2))).await;
    drop(client);
    for index in 0..3 {
        cluster.stop_node(index).await;
    }
    // It comes due while there is no leader, or soon after: either way the next leader must notice by itself.
    for index in 0..3 {
        cluster.start_node(index).await;
    }
    let client = cluster.client(1).await;
    wait_until("the event happens", async || visible(&client).await == ["later"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_has_expired_is_not_shown_and_soon_not_stored() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    save(&client, event("brief").ttl(Duration::from_millis(300))).await;
    save(&client, event("stays").ttl(MUCH_LATER)).await;
    wait_until("the event expires", async || visible(&client).await == ["stays"]).await;
    let is_removed = async || {
        let found = client.get_boundary("orders").await.expect("it is there");
        found.statistics.is_some_and(|statistics| statistics.events == 1)
    };
    wait_until("the event is removed", is_removed).await;
}
