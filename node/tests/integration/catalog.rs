//! Boundaries come and go through the catalog, and nothing of one incarnation is seen in the next.

use std::time::Duration;

use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, tag};
use tidemark_proto::{ApiError, v1};

use crate::support::{Cluster, boundary, create, everything, wait_until};

const ADMIN: &str = "tidemark_admin";

fn api_error<T: std::fmt::Debug>(result: Result<T, Error>) -> ApiError {
    match result {
        Err(Error::Api(error)) => error,
        other => panic!("expected a typed error, got {other:?}"),
    }
}

/// Fails at once instead of waiting for what passes.
async fn impatient(cluster: &Cluster, index: usize) -> Client {
    let mut options = tidemark_client::Options::new([cluster.address(index)]);
    options.discovery = tidemark_client::Discovery::GivenOnly;
    options.request_timeout = Duration::from_secs(5);
    Client::connect(options).await.expect("the node answers")
}

fn order(number: usize) -> SaveRequest {
    SaveRequest::new("orders")
        .event(
            EventToSave::new("OrderPlaced", format!(r#"{{"order":"o{number}"}}"#))
                .text_attribute("shop", "a"),
        )
        .idempotency_key(format!("key-{number}"))
}

async fn is_gone(client: &Client, name: &str) -> bool {
    match client.get_boundary(name).await {
        Err(Error::Api(ApiError::BoundaryUnknown { .. })) => true,
        Ok(_) => false,
        Err(error) => panic!("{error}"),
    }
}

/// Types of all events of the catalog about `name`, oldest first.
async fn audit(client: &Client, name: &str) -> Vec<String> {
    let request = v1::GetEventsRequest { query: Some(tag("boundary").eq(name).into()), ..everything(ADMIN) };
    let found = client.get_events(request).await.expect("the catalog can be read like any boundary");
    found.events.into_iter().map(|event| event.event_type).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_boundary_is_provisioned_and_every_node_takes_requests_for_it() {
    let cluster = Cluster::start(3, |_| {}).await;
    let clients = [cluster.client(0).await, cluster.client(1).await, cluster.client(2).await];
    let created = clients[0].create_boundary(boundary("orders")).await.expect("created");
    assert!(matches!(created.state(), v1::BoundaryState::Provisioning | v1::BoundaryState::Active));
    for (number, client) in clients.iter().enumerate() {
        client.save(order(number)).await.expect("the client waits for what is being provisioned");
    }
    let found = clients[1].get_boundary("orders").await.expect("described");
    let statistics = found.statistics.expect("with how much it holds");
    assert_eq!(found.boundary.expect("described").incarnation, created.incarnation);
    assert_eq!(statistics.events, 3);
    let read = clients[2].get_events(everything("orders")).await.expect("read");
    assert_eq!(statistics.first_position, read.events[0].position);
    assert_eq!(statistics.last_position, read.events[2].position);
    assert_eq!(audit(&clients[2], "orders").await, ["BoundaryCreated", "BoundaryActivated"]);
    let leases = clients[0].list_leases().await.expect("listed");
    assert!(leases.iter().any(|lease| lease.name == "boundary-provisioning"), "{leases:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_provisioned_fails_with_the_reason_and_can_be_deleted() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    let definition =
        v1::BoundaryDefinition { placement: Some(v1::Placement { group: 7 }), ..boundary("orders") };
    client.create_boundary(definition).await.expect("it is in the catalog");
    let failure = |error: ApiError| match error {
        ApiError::BoundaryFailed { boundary, failure } if boundary == "orders" => failure,
        error => panic!("{error:?}"),
    };
    let state = async || {
        let found = client.get_boundary("orders").await.expect("described");
        found.boundary.expect("described").state()
    };
    wait_until("it fails", async || state().await == v1::BoundaryState::Failed).await;
    assert!(failure(api_error(client.save(order(1)).await)).contains("group 7"));
    assert!(failure(api_error(client.get_events(everything("orders")).await)).contains("group 7"));
    client.retry_boundary("orders").await.expect("it is tried again");
    wait_until("it fails again", async || {
        state().await == v1::BoundaryState::Failed && audit(&client, "orders").await.len() == 4
    })
    .await;
    client.delete_boundary("orders").await.expect("deleted");
    wait_until("it is gone", async || is_gone(&client, "orders").await).await;
    create(&client, boundary("orders")).await;
    client.save(order(1)).await.expect("the name is free");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_of_a_deleted_boundary_is_seen_in_the_next_one_of_its_name() {
    let cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(0).await;
    let first = create(&client, v1::BoundaryDefinition { time_bucket_ms: 10, ..boundary("orders") }).await;
    let neighbour = create(&client, boundary("invoices")).await;
    let field = v1::IndexField { json_key: "order".to_owned(), value_type: v1::IndexValueType::Any.into() };
    let by_order =
        v1::IndexDefinition { name: "by_order".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index("orders", by_order).await.expect("created");
    for number in 0..20 {
        client.save(order(number)).await.expect("saved");
    }
    let many =
        (0..3_000).map(|number| EventToSave::new("OrderPlaced", format!(r#"{{"order":"m{number}"}}"#)));
    let tracked = SaveRequest::new("orders").events(many).observe(tag("order").eq("x"), NOTHING);
    let last = client.save(tracked.tracking("shop", 5)).await.expect("saved").log_position;
    client.save(SaveRequest::new("invoices").event(EventToSave::new("Sent", "{}"))).await.expect("saved");

    client.delete_boundary("orders").await.expect("deleted");
    let refused = api_error(client.save(order(100)).await);
    assert!(
        matches!(&refused, ApiError::BoundaryInactive { .. } | ApiError::BoundaryUnknown { .. }),
        "{refused:?}"
    );
    wait_until("its data is gone", async || is_gone(&client, "orders").await).await;
    let listed = client.list_boundaries().await.expect("listed");
    let names: Vec<_> =
        listed.into_iter().filter_map(|found| found.definition).map(|found| found.name).collect();
    assert_eq!(names, ["invoices", ADMIN]);

    let other_width = v1::BoundaryDefinition { time_bucket_ms: 1_000, ..boundary("orders") };
    let error = api_error(client.create_boundary(other_width).await);
    assert!(
        matches!(&error, ApiError::InvalidRequest { field, .. } if field.contains("time_bucket_ms")),
        "{error:?}"
    );
    let second = create(&client, boundary("orders")).await;
    assert!(second.incarnation > first.incarnation);
    assert_eq!(second.definition.expect("defined").time_bucket_ms, 10, "a name keeps its buckets");

    for index in 0..3 {
        let client = impatient(&cluster, index).await;
        let read = client.get_events(everything("orders")).await.expect("read");
        assert!(read.events.is_empty(), "{:?}", read.events);
        let statistics = client.get_boundary("orders").await.expect("described").statistics;
        assert_eq!(statistics, Some(v1::BoundaryStatistics::default()));
        let indexes = client
            .list_indexes(v1::ListIndexesRequest {
                boundary: "orders".to_owned(),
                include_built_in: true,
                ..Default::default()
            })
            .await
            .expect("listed");
        assert_eq!(indexes.len(), 1, "only the one on the event type: {indexes:?}");
        let latest = v1::GetLatestByCriteriaRequest {
            boundary: "orders".to_owned(),
            criteria: vec![tag("order").eq("o1").into(), tag("shop").eq("a").into()],
            ..Default::default()
        };
        let latest = client.get_latest_by_criteria(latest).await.expect("read");
        assert!(latest.results.iter().all(|found| found.event.is_none()), "{latest:?}");
    }
    let again = client.save(order(1)).await.expect("the key was forgotten with its boundary");
    assert!(!again.already_applied);
    let id = |position: Option<v1::Position>| position.expect("a save has one").prepare_position;
    assert!(id(again.log_position) > id(last), "ids are never used again");
    let tracked = order(200).tracking("shop", 1);
    client.save(tracked).await.expect("the source was forgotten with its boundary");
    let invoices = client.get_events(everything("invoices")).await.expect("read");
    assert_eq!(invoices.events.len(), 1);
    let found = client.get_boundary("invoices").await.expect("described").boundary.expect("described");
    assert_eq!(found.incarnation, neighbour.incarnation);
    let audit = audit(&client, "orders").await;
    let expected = ["Created", "Activated", "Deactivated", "Deleted", "Created", "Activated"];
    assert_eq!(audit, expected.map(|what| format!("Boundary{what}")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_writes_to_the_catalog_but_the_store() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let forged = EventToSave::new("BoundaryDeactivated", r#"{"name":"orders","incarnation":2}"#);
    let error = api_error(client.save(SaveRequest::new(ADMIN).event(forged)).await);
    assert!(matches!(error, ApiError::PermissionDenied { .. }), "{error:?}");
    let error = api_error(client.delete_boundary(ADMIN).await);
    assert!(matches!(error, ApiError::PermissionDenied { .. }), "{error:?}");
    let error = api_error(client.create_boundary(boundary(ADMIN)).await);
    assert!(matches!(error, ApiError::BoundaryExists { .. }), "{error:?}");
    assert_eq!(audit(&client, "orders").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_names_with_one_hash_are_not_confused() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    // xxhash64 of both is 8a6c5dd088a2a008.
    create(&client, boundary("blaic5dlxe5hmk")).await;
    let error = api_error(client.create_boundary(boundary("b3ksrut5niaaeg")).await);
    assert_eq!(
        error,
        ApiError::BoundaryHashCollision {
            boundary: "b3ksrut5niaaeg".to_owned(),
            other: "blaic5dlxe5hmk".to_owned()
        }
    );
    let save = |name: &str| SaveRequest::new(name).event(EventToSave::new("Seen", "{}"));
    client.save(save("blaic5dlxe5hmk")).await.expect("saved");
    for error in [
        api_error(client.save(save("b3ksrut5niaaeg")).await),
        api_error(client.get_events(everything("b3ksrut5niaaeg")).await),
    ] {
        assert!(matches!(error, ApiError::BoundaryUnknown { .. }), "{error:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_many_definitions_for_one_name_exactly_one_is_created() {
    let cluster = Cluster::start(3, |_| {}).await;
    let mut creations = tokio::task::JoinSet::new();
    for number in 0..12_usize {
        let client = cluster.client(number % 3).await;
        creations.spawn(async move {
            let definition =
                v1::BoundaryDefinition { description: format!("wish {number}"), ..boundary("orders") };
            client.create_boundary(definition).await
        });
    }
    let results = creations.join_all().await;
    let created = results.iter().filter(|result| result.is_ok()).count();
    let exists =
        |result: &&Result<_, Error>| matches!(result, Err(Error::Api(ApiError::BoundaryExists { .. })));
    assert_eq!((created, results.iter().filter(exists).count()), (1, 11), "{results:?}");
}
