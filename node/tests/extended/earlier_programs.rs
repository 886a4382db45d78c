//! Programs that were written for earlier builds keep working. They use the generated client, which repeats nothing.

use std::time::{Duration, Instant};

use tidemark_proto::v1::{self, boundaries_client::BoundariesClient, event_store_client::EventStoreClient};
use tonic::{Request, transport::Channel};

use crate::support::{self, Cluster, boundary, everything};

async fn channel(cluster: &Cluster, index: usize) -> Channel {
    let address = format!("http://{}", cluster.address(index));
    Channel::from_shared(address).expect("an address").connect().await.expect("the node answers")
}

fn definition(name: &str, group: u32) -> v1::BoundaryDefinition {
    v1::BoundaryDefinition { placement: Some(v1::Placement { group }), ..boundary(name) }
}

fn save(name: &str) -> v1::SaveEventsRequest {
    let event =
        v1::EventToSave { event_type: "Placed".to_owned(), data: "{}".into(), ..v1::EventToSave::default() };
    v1::SaveEventsRequest { boundary: name.to_owned(), events: vec![event], ..Default::default() }
}

async fn create(channel: &Channel, request: v1::CreateBoundaryRequest) -> v1::Boundary {
    let created = BoundariesClient::new(channel.clone()).create_boundary(request).await;
    created.expect("created").into_inner().boundary.expect("a boundary is described")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_boundary_takes_saves_and_reads_at_once_through_any_node() {
    let cluster = Cluster::start(3, |_| {}).await;
    let channels = [channel(&cluster, 0).await, channel(&cluster, 1).await, channel(&cluster, 2).await];
    for number in 0..30 {
        let name = format!("orders_{number}");
        let request = v1::CreateBoundaryRequest { definition: Some(definition(&name, 0)), wait_ms: None };
        let created = create(&channels[number % 3], request).await;
        assert_eq!(created.state(), v1::BoundaryState::Active, "{created:?}");
        let mut other = EventStoreClient::new(channels[(number + 1 + number / 3 % 2) % 3].clone());
        other.save_events(save(&name)).await.expect("saved at once");
        let read = other.get_events(everything(&name)).await.expect("read at once").into_inner();
        assert_eq!(read.events.len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_waits_for_a_boundary_that_is_being_provisioned() {
    let cluster = Cluster::start(3, |_| {}).await;
    let channel = channel(&cluster, 0).await;
    for number in 0..10 {
        let name = format!("orders_{number}");
        let request = v1::CreateBoundaryRequest { definition: Some(definition(&name, 0)), wait_ms: Some(0) };
        let created = create(&channel, request).await;
        assert_eq!(created.state(), v1::BoundaryState::Provisioning, "it was not waited for");
        let mut store = EventStoreClient::new(channel.clone());
        if number % 2 == 0 {
            store.get_events(everything(&name)).await.expect("read");
        } else {
            store.save_events(save(&name)).await.expect("saved");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_answer_to_a_creation_says_that_it_failed_and_keeps_the_deadline() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let channel = channel(&cluster, leader).await;
    let failing = |name| v1::CreateBoundaryRequest { definition: Some(definition(name, 7)), wait_ms: None };
    let failed = create(&channel, failing("orders")).await;
    assert_eq!(failed.state(), v1::BoundaryState::Failed, "{failed:?}");
    let mut boundaries = BoundariesClient::new(channel.clone());
    let again = v1::RetryBoundaryRequest { name: "orders".to_owned(), wait_ms: None };
    let again = boundaries.retry_boundary(again).await.expect("tried again").into_inner();
    assert_eq!(again.boundary.map(|boundary| boundary.state()), Some(v1::BoundaryState::Failed));

    // Without a quorum nothing is created, and the caller learns that in time.
    for index in (0..3).filter(|index| *index != leader) {
        cluster.stop_node(index).await;
    }
    let mut request = Request::new(failing("invoices"));
    request.set_timeout(Duration::from_millis(1_500));
    let began = Instant::now();
    let refused = boundaries.create_boundary(request).await.expect_err("nobody can agree");
    assert!(began.elapsed() < Duration::from_millis(1_500), "{:?}: {refused}", began.elapsed());
    assert_ne!(refused.code(), tonic::Code::DeadlineExceeded, "the node has something to say: {refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_health_of_every_service_is_known() {
    use tonic_health::pb::{
        HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
    };
    let cluster = Cluster::start(1, |_| {}).await;
    let health = HealthClient::new(channel(&cluster, 0).await);
    for name in
        "EventStore Backups Boundaries Indexes Groups Leases Schedules Subscriptions Cluster".split(' ')
    {
        support::wait_until(name, async || {
            let answer =
                health.clone().check(HealthCheckRequest { service: format!("tidemark.v1.{name}") }).await;
            answer.expect(name).get_ref().status() == ServingStatus::Serving
        })
        .await;
    }
}
