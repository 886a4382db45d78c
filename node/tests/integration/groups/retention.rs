//! Boundaries that keep events only until they are settled.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_boundary_keeps_events_until_every_group_is_done_with_them() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    let retention = Some(v1::Retention { until_settled: true, ..Default::default() });
    let created = create(&client, v1::BoundaryDefinition { retention, ..boundary("orders") }).await;
    assert_eq!(created.definition.expect("described").retention, retention);
    let mut groups = groups(&cluster, 0).await;
    create_group(&mut groups, billing()).await;
    create_group(&mut groups, v1::GroupDefinition { name: "search".to_owned(), ..billing() }).await;
    save(&client, 0..10).await;
    let mut consumers = Vec::new();
    for group in ["billing", "search"] {
        let open = v1::ConsumeOpen { group: group.to_owned(), ..open(10) };
        consumers.push(Consumer::open(&mut groups, open).await.expect("it is served"));
    }
    for consumer in &mut consumers {
        for _ in 0..10 {
            let delivery = consumer.delivery().await.expect("delivered");
            // One event is not settled by one group, and holds back what is after it.
            if number(&delivery) == 6 && consumer.started.group.as_ref().is_some_and(is_search) {
                continue;
            }
            assert_eq!(consumer.ack(&delivery).await, Ok(SettleResult::Done));
        }
    }
    let left = async || {
        let events = client.get_events(crate::support::everything("orders")).await.expect("read").events;
        events.iter().map(|event| event.event_id.parse().expect("a number")).collect::<Vec<usize>>()
    };
    wait_until("settled events are gone", async || left().await.len() <= 4).await;
    assert_eq!(left().await, [6, 7, 8, 9]);
}

fn is_search(group: &v1::Group) -> bool {
    group.definition.as_ref().is_some_and(|definition| definition.name == "search")
}

/// The floor moved only for a new event id, which an event does not bring when it comes due.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scheduled_event_that_no_group_needs_is_removed_without_a_later_append() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    let retention = Some(v1::Retention { until_settled: true, ..Default::default() });
    create(&client, v1::BoundaryDefinition { retention, ..boundary("orders") }).await;
    let query = Some(tidemark_client::event_type("Refunded").into());
    create_group(&mut groups(&cluster, 0).await, v1::GroupDefinition { query, ..billing() }).await;
    let reminder = EventToSave::new("Reminded", "{}").delay(Duration::from_secs(3));
    let due = client.save(SaveRequest::new("orders").event(reminder)).await.expect("saved").log_position;
    let cut = async || {
        client.get_boundary("orders").await.expect("it is there").boundary.and_then(|found| found.removed_to)
    };
    wait_until("it is removed", async || {
        cut().await.is_some_and(|cut| Some(cut.commit_position) >= due.map(|due| due.commit_position))
    })
    .await;
}

/// Only a consumer started the task that moves the floor, so settled events stayed after a restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_that_no_group_needs_are_removed_without_a_consumer() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    let retention = Some(v1::Retention { until_settled: true, ..Default::default() });
    create(&client, v1::BoundaryDefinition { retention, ..boundary("orders") }).await;
    let mut groups = groups(&cluster, 0).await;
    create_group(&mut groups, billing()).await;
    let query = Some(tidemark_client::event_type("Refunded").into());
    create_group(&mut groups, v1::GroupDefinition { name: "refunds".to_owned(), query, ..billing() }).await;
    save(&client, 0..3).await;
    let mut consumer = Consumer::of_billing(&mut groups, 2).await;
    for _ in 0..2 {
        let delivery = consumer.delivery().await.expect("delivered");
        assert_eq!(consumer.ack(&delivery).await, Ok(SettleResult::Done));
    }
    drop(consumer);
    cluster.stop_node(0).await;
    cluster.start_node(0).await;
    let left =
        async || client.get_events(crate::support::everything("orders")).await.expect("read").events.len();
    wait_until("only the open event is left", async || left().await == 1).await;
}
