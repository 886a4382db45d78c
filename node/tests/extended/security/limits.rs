//! Quotas, the limits of a node, and the audit.

use std::time::Duration;

use serde_json::{Value, json};
use tidemark_proto::v1::{
    self, Quota, event_store_client::EventStoreClient, subscriptions_client::SubscriptionsClient,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use super::{
    support::{everything, wait_until},
    *,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_holds_on_every_node_spares_neighbours_and_repeats_and_stays_with_its_name() {
    let cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    create(&client, boundary("other")).await;
    let quota = Quota { events_per_second: 1, ..Quota::default() };
    client.set_quota("orders", quota).await.unwrap();
    let leader = cluster.client(cluster.leader().await).await;
    assert_eq!(leader.get_boundary("orders").await.unwrap().boundary.unwrap().quota, Some(quota));
    let large =
        SaveRequest::new("orders").events(vec![EventToSave::new("T", "{}"); 1_000]).idempotency_key("large");
    let written = client.save(large.clone()).await.unwrap();
    for index in 0..3 {
        let events =
            vec![v1::EventToSave { event_type: "T".into(), data: "{}".into(), ..Default::default() }];
        let save = v1::SaveEventsRequest { boundary: "orders".into(), events, ..Default::default() };
        let refused = ApiError::from(
            EventStoreClient::new(channel(&cluster.address(index))).save_events(save).await.unwrap_err(),
        );
        assert!(
            refused.to_string().contains("quota.events_per_second is 1")
                && refused.retryable() == tidemark_client::Retry::AfterBackoff,
            "{refused}"
        );
    }
    assert_eq!(client.save(large).await.unwrap().log_position, written.log_position);
    client.save(SaveRequest::new("other").event(EventToSave::new("T", "{}"))).await.unwrap();

    client.set_quota("orders", Quota { stored_bytes: 1_000, ..Quota::default() }).await.unwrap();
    leader.get_boundary("orders").await.unwrap();
    assert!(api_error(client.save(order()).await).to_string().contains("quota.stored_bytes is 1000"));
    client.delete_boundary("orders").await.unwrap();
    wait_until("it is gone", async || client.get_boundary("orders").await.is_err()).await;
    create(&client, boundary("orders")).await;
    assert_eq!(
        leader.get_boundary("orders").await.unwrap().boundary.unwrap().quota.unwrap().stored_bytes,
        1_000
    );
    client.save(order()).await.unwrap();

    client.delete_boundary("orders").await.unwrap();
    wait_until("it is gone", async || client.get_boundary("orders").await.is_err()).await;
    client.set_quota("orders", Quota::default()).await.unwrap();
    assert!(matches!(api_error(client.set_quota("orders", quota).await), ApiError::BoundaryUnknown { .. }));
    create(&client, boundary("orders")).await;
    assert_eq!(leader.get_boundary("orders").await.unwrap().boundary.unwrap().quota, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_takes_few_subscriptions_and_no_endless_greeting() {
    let cluster =
        Cluster::start(1, |config| (config.limits.subscriptions, config.limits.handshake_ms) = (1, 2_000))
            .await;
    create(&cluster.client(0).await, boundary("orders")).await;
    let subscribe = async || {
        let request = v1::CatchUpSubscribeToEventsRequest { boundary: "orders".into(), ..Default::default() };
        SubscriptionsClient::new(channel(&cluster.address(0))).catch_up_subscribe_to_events(request).await
    };
    let first = subscribe().await.unwrap();
    assert_eq!(subscribe().await.unwrap_err().message(), "subscriptions is 1, and 2 exceeds it");
    drop(first);
    wait_until("its place is free", async || subscribe().await.is_ok()).await;
    let mut slow = tokio::net::TcpStream::connect(cluster.address(0)).await.unwrap();
    slow.write_all(b"PRI").await.unwrap();
    assert!(timeout(Duration::from_secs(9), slow.read_to_end(&mut Vec::new())).await.is_ok());
}

pub(super) async fn records(admin: &Client) -> Vec<(String, Value)> {
    let events = admin.get_events(everything("tidemark_audit")).await.expect("it is read").events;
    assert!(events.iter().all(|event| event.expires_at.is_some()));
    events
        .into_iter()
        .map(|event| (event.event_type, serde_json::from_slice(&event.data).expect("JSON")))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_says_who_changed_what_and_who_was_refused_and_nobody_else_writes_it() {
    let mut secured = Secured::start(1, |_| {}).await;
    let issued = secured.user("anna", &["MANAGE,APPEND:*"]).await;
    let (anna, shown) = (secured.client(0, &issued.secret), format!("token {:x}", issued.token.unwrap().id));
    secured.admin.set_access(AccessMode::Unspecified, AuditLevel::Use).await.unwrap();
    anna.create_boundary(boundary("new")).await.unwrap();
    let definition = Some(v1::GroupDefinition { name: "mailer".into(), ..Default::default() });
    anna.create_group(v1::CreateGroupRequest {
        boundary: "new".into(),
        definition,
        after_position: None,
        confirm: false,
    })
    .await
    .unwrap();
    refusal(anna.get_events(everything("tidemark_audit")).await);
    refusal(anna.log_in("anna", "a guess").await);
    refusal(anna.log_in("typed in the wrong field", "").await);
    for _ in 0..3 {
        anna.save(order()).await.unwrap();
    }
    refusal(
        secured.admin.save(SaveRequest::new("tidemark_audit").event(EventToSave::new("Changed", "{}"))).await,
    );
    refusal(secured.admin.delete_boundary("tidemark_audit").await);
    wait_until("the records are saved", async || records(&secured.admin).await.len() >= 4).await;
    // What waits is saved when the node stops.
    secured.cluster.stop_node(0).await;
    secured.cluster.start_node(0).await;

    let catalog = secured.admin.get_events(everything("tidemark_admin")).await.unwrap().events;
    let created = catalog.iter().rfind(|event| event.event_type == "BoundaryCreated").unwrap();
    assert_eq!(
        serde_json::from_slice::<Value>(&created.metadata).unwrap(),
        json!({"by": "anna", "shown": shown, "host": "127.0.0.1"})
    );
    let (records, host) = (records(&secured.admin).await, "127.0.0.1");
    for (event_type, data) in [
        (
            "Changed",
            json!({"by": "anna", "shown": shown, "host": host, "rpc": "Groups.CreateGroup", "boundary": "new", "name": "mailer", "count": 1, "node": 1}),
        ),
        (
            "Refused",
            json!({"by": "anna", "shown": shown, "host": host, "rpc": "EventStore.GetEvents", "boundary": "tidemark_audit", "why": "needs READ", "count": 1, "node": 1}),
        ),
        ("LogInFailed", json!({"by": "anna", "host": host, "count": 1, "node": 1})),
        ("LogInFailed", json!({"host": host, "count": 1, "node": 1})),
    ] {
        assert!(records.contains(&(event_type.to_owned(), data.clone())), "{data} in {records:#?}");
    }
    let is_save = |data: &&Value| data["by"] == "anna" && data["right"] == "APPEND";
    assert_eq!(
        records
            .iter()
            .map(|(_, data)| data)
            .filter(is_save)
            .filter_map(|data| data["count"].as_u64())
            .sum::<u64>(),
        3
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_boundary_that_had_the_name_of_the_audit_stays_its_owners() {
    let cluster = Cluster::start(1, |_| {}).await;
    let admin = client(&cluster.address(0), Credentials::token_file(admin_token(&cluster, 0)));
    create(&admin, boundary("tidemark_audit")).await;
    assert_eq!(
        admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap().audit(),
        AuditLevel::Catalog
    );
    assert!(matches!(
        api_error(admin.set_access(AccessMode::Unspecified, AuditLevel::Changes).await),
        ApiError::BoundaryExists { .. }
    ));
    admin.save(SaveRequest::new("tidemark_audit").event(EventToSave::new("Own", "{}"))).await.unwrap();
}
