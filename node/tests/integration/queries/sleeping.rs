//! A subscription sleeps through events without its indexed values, and misses nothing.

use std::time::Duration;

use tidemark_client::{Received, Subscription};

use super::*;
use crate::support::wait_until;

/// Less than the ten seconds after which a subscription reads without a wake-up.
const SOON: Duration = Duration::from_secs(8);

async fn shop(definition: v1::BoundaryDefinition, heartbeat_ms: u32) -> (Cluster, Client, Subscription) {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, definition).await;
    create_index(&client, "shop", "by_account", "account").await;
    wait_for_indexes(&client, "shop").await;
    let mut subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        boundary: "shop".into(),
        query: Some(text("@type=Paid and account=7 or account=x")),
        heartbeat_ms,
        ..Default::default()
    });
    while !matches!(subscription.next().await.expect("it goes on"), Received::CaughtUp { .. }) {}
    (cluster, client, subscription)
}

fn paid(account: &str) -> EventToSave {
    EventToSave::new("Paid", format!(r#"{{"account":{account}}}"#))
}

async fn append(client: &Client, event: EventToSave) -> Option<v1::Position> {
    client.save(SaveRequest::new("shop").event(event)).await.expect("it is appended").log_position
}

async fn wakes_for(client: &Client, subscription: &mut Subscription, event: EventToSave) {
    let position = append(client, event).await;
    let received =
        tokio::time::timeout(SOON, subscription.next()).await.expect("it wakes").expect("it goes on");
    assert!(matches!(&received, Received::Event(event) if event.position == position), "{received:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_wakes_for_each_form_of_its_value_and_for_no_other() {
    let (_cluster, client, mut subscription) = shop(boundary("shop"), 60_000).await;
    for account in ["7", "7.0", r#""7""#, r#""x""#, "[1,7]"] {
        wakes_for(&client, &mut subscription, paid(account)).await;
    }
    let mut positions = Vec::new();
    for event in [paid("8"), EventToSave::new("Closed", r#"{"account":7}"#)].into_iter().cycle().take(20) {
        append(&client, event).await;
        positions.push(client.list_subscriptions("shop").await.unwrap().subscriptions[0].position);
    }
    positions.dedup();
    assert!(positions.len() <= 3, "it has read at {positions:?}");
    wakes_for(&client, &mut subscription, paid("7").delay(Duration::from_millis(100))).await;
    client.drop_index("shop", "by_account").await.unwrap();
    wakes_for(&client, &mut subscription, paid("7")).await;
    wakes_for(&client, &mut subscription, paid("7")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn its_heartbeats_pass_the_other_events() {
    let (_cluster, client, mut subscription) = shop(boundary("shop"), 200).await;
    let id = append(&client, paid("8")).await.unwrap().prepare_position;
    let passed = async {
        while !matches!(subscription.next().await.unwrap(), Received::Heartbeat { position } if position.prepare_position >= id)
        {
        }
    };
    tokio::time::timeout(SOON, passed).await.expect("a heartbeat has passed it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_through_the_other_events_is_no_gap() {
    let retention = Some(v1::Retention { max_events: Some(3), ..Default::default() });
    let (_cluster, client, mut subscription) =
        shop(v1::BoundaryDefinition { retention, ..boundary("shop") }, 60_000).await;
    for _ in 0..10 {
        append(&client, paid("8")).await;
    }
    wait_until("the cut", async || client.get_events(everything("shop")).await.unwrap().events.len() == 3)
        .await;
    wakes_for(&client, &mut subscription, paid("7")).await;
}
