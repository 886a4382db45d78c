use std::time::Duration;

use tokio::time::Instant;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_behind_minus_one_replays_everything() {
    let (_cluster, program, client) = start(1, |_| {}).await;
    program.save_if(None, vec![event("Placed", "{}"); 1_500]).await.unwrap();
    let mut subscription = program.subscribe("mailer", Some(NO_MATCH), Some(pb::Query::default())).await;
    program.save("Placed", "{}").await;
    for position in positions(&program.all().await) {
        assert_eq!(next(&mut subscription).await.unwrap(), position);
    }
    client.delete_boundary(ORDERS).await.unwrap();
    refused(next(&mut subscription).await, Code::FailedPrecondition, r#"boundary "orders" is not active"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_without_a_position_begins_with_the_latest_match() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    program.save("Placed", "{}").await;
    let latest = program.save("Placed", "{}").await;
    program.save("Paid", "{}").await;
    let mut subscription = program.subscribe("mailer", None, Some(query("eventType", "Placed"))).await;
    assert_eq!(next(&mut subscription).await.unwrap(), latest);
    let new = program.save("Placed", "{}").await;
    assert_eq!(next(&mut subscription).await.unwrap(), new);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_outlives_a_change_of_leaders() {
    let (mut cluster, _, _) = start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let (own, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let (program, client) = (Program::of(&cluster, own), cluster.client(own).await);
    let mut named = program.subscribe("mailer", Some(NO_MATCH), None).await;
    // It has sent no event after which it could resume.
    let mut unmatched = program.subscribe("", None, Some(query("eventType", "Paid"))).await;
    let first = program.save("Placed", "{}").await;
    assert_eq!(next(&mut named).await.unwrap(), first);
    let request = tidemark_proto::v1::CatchUpSubscribeToEventsRequest {
        boundary: ORDERS.to_owned(),
        ..Default::default()
    };
    let mut bare = tidemark_proto::v1::subscriptions_client::SubscriptionsClient::new(client.channel());
    let mut ends = bare.catch_up_subscribe_to_events(request).await.unwrap().into_inner();

    cluster.stop_node(other).await;
    cluster.stop_node(leader).await;
    while ends.message().await.is_ok() {}
    cluster.start_node(other).await;
    let last = program.save_if(None, vec![event("Paid", "{}"); 3]).await.unwrap();
    for position in &positions(&program.all().await)[1..] {
        assert_eq!(
            (next(&mut named).await.unwrap(), next(&mut unmatched).await.unwrap()),
            (*position, *position)
        );
    }
    assert_eq!(positions(&program.all().await)[3], last);
    cluster.stop_node(own).await;
    refused(next(&mut named).await, Code::Unavailable, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_free_for_who_comes_back_at_once() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let saved = program.save("Placed", "{}").await;
    for _ in 0..5 {
        assert_eq!(next(&mut program.subscribe("mailer", Some(NO_MATCH), None).await).await.unwrap(), saved);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_in_use_is_refused_after_three_attempts() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    program.save("Placed", "{}").await;
    let mut holder = program.subscribe("mailer", None, None).await;
    next(&mut holder).await.unwrap();
    let began = Instant::now();
    refused(
        next(&mut program.subscribe("mailer", None, None).await).await,
        Code::AlreadyExists,
        "failed to acquire lock: ",
    );
    assert!(began.elapsed() >= Duration::from_secs(1));
    let saved = program.save("Placed", "{}").await;
    assert_eq!(next(&mut holder).await.unwrap(), saved);
}
