//! What decisions need of a node: reads as of a position, results by key, and positions that skip nothing.

use std::time::Duration;

use futures::future::try_join_all;
use tidemark_client::{Client, Decision, Error, EventToSave, Facts, NOTHING, SaveRequest, tag};
use tidemark_proto::v1;

use crate::support::{Cluster, boundary, create, everything, wait_until};

const HOUR: Duration = Duration::from_secs(3_600);

fn sold() -> EventToSave {
    EventToSave::new("Sold", r#"{"sku":"a"}"#)
}

fn sale(events: impl IntoIterator<Item = EventToSave>) -> SaveRequest {
    SaveRequest::new("shop").events(events)
}

async fn shop() -> (Cluster, Client) {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_latest_match_until_a_position_is_the_same_with_and_without_an_index() {
    let (_cluster, client) = shop().await;
    let head =
        async || client.get_events(everything("shop")).await.unwrap().read_state.unwrap().head_position;
    let mut expected = vec![(head().await, Some(NOTHING))];
    for _ in 0..3 {
        let position = client.save(sale([sold()])).await.unwrap().log_position;
        expected.extend([(position, position), (head().await, position)]);
    }
    for is_indexed in [false, true] {
        if is_indexed {
            let fields = vec![v1::IndexField { json_key: "sku".to_owned(), ..Default::default() }];
            client
                .create_index(
                    "shop",
                    v1::IndexDefinition { name: "sku".to_owned(), fields, ..Default::default() },
                )
                .await
                .unwrap();
            let explain = v1::ExplainQueryRequest {
                boundary: "shop".into(),
                query: Some(tag("sku").eq("a").into()),
                ..Default::default()
            };
            wait_until("the index", async || {
                client.explain_query(explain.clone()).await.unwrap().plans[0].indexes == ["sku"]
            })
            .await;
        }
        for (until_position, latest) in expected.clone() {
            let request = v1::GetLatestByCriteriaRequest {
                boundary: "shop".into(),
                text: "sku=a".into(),
                until_position,
                ..Default::default()
            };
            assert_eq!(client.get_latest_by_criteria(request).await.unwrap().context_position, latest);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_result_of_a_key_is_that_of_a_repeat() {
    let (_cluster, client) = shop().await;
    let conditional = || sold().delay(HOUR).fire_if(tag("sku").eq("b"), NOTHING);
    let save = sale([sold(), conditional(), sold().delay(HOUR), conditional()]).idempotency_key("k");
    assert_eq!(client.write_result("shop", "k").await, Ok(None));
    assert_eq!(client.save(save.clone()).await.unwrap().handles.len(), 2);
    assert_eq!(client.write_result("shop", "k").await, client.save(save).await.map(Some));

    let rejected = sale([sold()]).observe(tag("sku").eq("a"), NOTHING).idempotency_key("rejected");
    assert!(client.save(rejected).await.unwrap_err().is_conflict());
    assert_eq!(client.write_result("shop", "rejected").await, Ok(None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_hundred_decisions_on_one_context_all_succeed_in_few_attempts() {
    let (_cluster, client) = shop().await;
    let sell = |_| {
        client
            .decide("shop", Facts::latest(tag("sku").eq("a")))
            .run(|_| Ok::<_, String>(Decision::event(sold())))
    };
    let attempts: u32 =
        try_join_all((0..200).map(sell)).await.unwrap().iter().map(|decided| decided.attempts).sum();
    assert!(attempts <= 600, "{attempts}");
    assert_eq!(client.get_events(everything("shop")).await.unwrap().events.len(), 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_starts_after_an_event_that_has_not_happened() {
    let (_cluster, client) = shop().await;
    let future = client.save(sale([sold().delay(HOUR)])).await.unwrap().log_position;
    let is_refused =
        |error: Error| matches!(error, Error::Api(error) if error.field() == Some("after_position"));
    let subscribe = |after_position| {
        client.subscribe(v1::CatchUpSubscribeToEventsRequest {
            boundary: "shop".into(),
            after_position,
            ..Default::default()
        })
    };
    assert!(is_refused(subscribe(future).next().await.unwrap_err()));
    let fan_out =
        v1::ConsumeOpen { boundary: "shop".into(), credit: 1, after_position: future, ..Default::default() };
    assert!(is_refused(client.consume(fan_out).next().await.unwrap_err()));
    let definition = Some(v1::GroupDefinition { name: "billing".into(), ..Default::default() });
    let group = |after_position| v1::CreateGroupRequest {
        boundary: "shop".into(),
        definition: definition.clone(),
        after_position,
        confirm: false,
    };
    assert!(is_refused(client.create_group(group(future)).await.unwrap_err()));

    // A group that exists ignores its start, and a mere time is meant as such.
    client.create_group(group(None)).await.unwrap();
    client.create_group(group(future)).await.unwrap();
    subscribe(future.map(|future| v1::Position { prepare_position: 0, ..future })).next().await.unwrap();
}
