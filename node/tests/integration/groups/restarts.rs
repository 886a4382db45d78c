//! Ordered groups while nodes stop in order.

use super::*;

async fn ordered(size: u64, ack_timeout_ms: u64) -> (Cluster, Client) {
    let cluster = Cluster::start(size, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let definition = v1::GroupDefinition {
        ordered_by: "customer".to_owned(),
        ack_timeout_ms,
        max_in_flight: 1,
        ..billing()
    };
    create_group(&mut groups(&cluster, 0).await, definition).await;
    (cluster, client)
}

/// The whole group waited for its timeout after the leader's stop. After a follower's, the value in progress went to another consumer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_value_in_progress_waits_after_a_stop() {
    for (size, after_leader) in [(1, 0), (3, 0), (3, 1)] {
        let (mut cluster, client) = ordered(size, 3_600_000).await;
        save(&client, [0, 3, 1]).await;
        let stopped = (cluster.leader().await + after_leader) % 3;
        let mut first = of_any(&cluster, &[stopped], &open(1)).await;
        assert_eq!(number(&first.delivery().await.expect("delivered")), 0);
        cluster.stop_node(stopped).await;
        cluster.start_node(stopped).await;
        let mut second = of_any(&cluster, &[stopped], &open(9)).await;
        assert_eq!(number(&second.delivery().await.expect("delivered")), 1);
    }
}

/// The next leader waited for the former timeout from the change on, but the consumer had been promised it from its extension on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_extension_is_confirmed_after_the_timeout_was_lowered() {
    let (cluster, client) = ordered(1, 3_600_000).await;
    // With a backlog and no credit, the group fetches nothing, and so does not notice the change.
    let events = (0..200).map(|customer| EventToSave::new("Placed", format!(r#"{{"customer":{customer}}}"#)));
    client.save(SaveRequest::new("orders").events(events)).await.expect("saved");
    let mut consumer = of_any(&cluster, &[0], &open(1)).await;
    let delivery = consumer.delivery().await.expect("delivered");
    let (boundary, name) = ("orders".to_owned(), billing().name);
    let change = v1::ChangeGroupRequest { boundary, name, ack_timeout_ms: 1_000, ..Default::default() };
    client.change_group(change).await.expect("changed");
    let extended = consumer.settle(&[delivery], settle_request::Verdict::Extend(v1::Extend {})).await;
    assert_ne!(extended.ok(), Some(vec![SettleResult::Done]));
}
