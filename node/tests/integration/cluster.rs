//! Three real nodes in one process: any node takes any request, and none of them forgets.

use std::{ops::Range, time::Duration};

use tidemark_client::{EventToSave, NOTHING, SaveRequest, tag};
use tidemark_node::config::Config;
use tidemark_proto::{
    ApiError, LimitKind,
    v1::{self, event_store_client::EventStoreClient},
};
use tokio::task::JoinSet;

use crate::support::{self, Cluster, PATIENCE, boundary, create, everything, wait_until};

fn numbered(number: usize) -> SaveRequest {
    let data = format!(r#"{{"number":{number}}}"#);
    SaveRequest::new("orders")
        .event(EventToSave::new("OrderPlaced", data).event_id(format!("event-{number}")))
}

fn ids(response: &v1::GetEventsResponse) -> Vec<String> {
    response.events.iter().map(|event| event.event_id.clone()).collect()
}

fn expected(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("event-{number}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_takes_saves_and_every_linearizable_read_sees_them() {
    let cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let clients = [cluster.client(0).await, cluster.client(1).await, cluster.client(2).await];
    clients[(leader + 1) % 3].create_boundary(boundary("orders")).await.expect("a follower forwards");
    for number in 0..12 {
        clients[number % 3].save(numbered(number)).await.expect("any node takes a save");
        let read =
            clients[(number + 1) % 3].get_events(everything("orders")).await.expect("any node answers");
        assert_eq!(ids(&read), expected(number + 1), "a linearizable read sees what was acknowledged");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_can_be_read_on_any_replica_at_its_position() {
    let cluster = Cluster::start(3, |_| {}).await;
    let clients = [cluster.client(0).await, cluster.client(1).await, cluster.client(2).await];
    clients[0].create_boundary(boundary("orders")).await.expect("the boundary is created");
    for number in 0..9 {
        let written = clients[number % 3].save(numbered(number)).await.expect("any node takes a save");
        let level =
            v1::read_consistency::Level::AtLeast(written.log_position.expect("a save has a position"));
        let consistency = Some(v1::ReadConsistency { level: Some(level) });
        for client in &clients {
            let request = v1::GetEventsRequest { consistency, ..everything("orders") };
            let read = client.get_events(request).await.expect("the replica catches up");
            assert_eq!(ids(&read), expected(number + 1));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saves_go_on_when_the_leader_stops_and_it_catches_up_when_it_is_back() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let other = (leader + 1) % 3;
    let client = cluster.client(other).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    client.save(numbered(0)).await.expect("the first save");
    cluster.stop_node(leader).await;
    for number in 1..6 {
        client.save(numbered(number)).await.expect("two of three go on");
    }
    cluster.start_node(leader).await;
    let returned = cluster.client(leader).await;
    let read = returned.get_events(everything("orders")).await.expect("it serves again");
    assert_eq!(ids(&read), expected(6));
    let compared = client.compare_replicas(PATIENCE).await.expect("all replicas answer");
    assert!(compared.equal, "{compared:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_down_while_the_log_was_cut_catches_up_through_a_snapshot() {
    let mut cluster = Cluster::start(3, support::keep_little_log).await;
    let away = (cluster.leader().await + 1) % 3;
    let client = cluster.client((away + 1) % 3).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    client.save(numbered(0)).await.expect("the first save");
    cluster.stop_node(away).await;
    let text = "x".repeat(8_000);
    let mut number = 1;
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        let data = format!(r#"{{"number":{number},"text":"{text}"}}"#);
        let event = EventToSave::new("OrderPlaced", data).event_id(format!("event-{number}"));
        client.save(SaveRequest::new("orders").event(event)).await.expect("two of three go on");
        number += 1;
        let info = client.cluster_info().await.expect("the cluster answers");
        let cut =
            info.members.iter().filter(|member| member.reachable).all(|member| member.first_log_index > 10);
        if cut {
            break;
        }
        assert!(tokio::time::Instant::now() < deadline, "the log was not cut: {info:?}");
    }
    cluster.start_node(away).await;
    let returned = cluster.client(away).await;
    let mut request = everything("orders");
    request.count = 10_000;
    let mut read = Vec::new();
    loop {
        let page = returned.get_events(request.clone()).await.expect("it serves again");
        read.extend(ids(&page));
        match page.next_position {
            Some(next) if page.has_more => request.from_position = Some(next),
            _ => break,
        }
    }
    assert_eq!(read, expected(number));
    let compared = client.compare_replicas(PATIENCE).await.expect("all replicas answer");
    assert!(compared.equal, "{compared:?}");
    assert!(cluster.metric(away, "tidemark_raft_snapshots_received_total").await > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_that_stays_full_is_a_typed_error_and_nothing_of_it_is_stored() {
    // Two requests wait for others to share their entry with, and two for their place in the queue: others find it full.
    let (mut cluster, raw) = holding_saves(|config| config.limits.queue_requests = 2).await;
    let waiting = save_at_once(&raw, 0..4, HOUR);
    wait_until("four saves take all places", async || {
        cluster.metric(0, "tidemark_queued_requests").await == 4
    })
    .await;
    // On a busy machine, a save's time can be up before it has reached the queue.
    wait_until("all further saves find the queue full", async || {
        let refused = save_at_once(&raw, 4..8, Duration::from_secs(1)).join_all().await;
        refused.into_iter().map(|refused| refused.expect_err("it has no place")).all(|refused| {
            matches!(refused, ApiError::LimitExceeded { limit, kind: LimitKind::Queue, .. } if limit == "queue_requests")
        })
    })
    .await;
    drop((waiting, raw));
    cluster.stop_node(0).await;
    cluster.start_node(0).await;
    let read = cluster.client(0).await.get_events(everything("orders")).await.expect("the node answers");
    assert!(ids(&read).iter().all(|id| expected(4).contains(id)), "{read:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeat_that_expires_behind_its_first_attempt_has_an_unknown_outcome() {
    let (cluster, raw) = holding_saves(|config| config.sequencer.entry_requests = 3).await;
    let nothing = v1::Observation {
        query: Some(tag("number").eq("1").into()),
        position: Some(NOTHING),
        ..v1::Observation::default()
    };
    let saves = [(0, vec![]), (1, vec![nothing])].map(|(number, consistency)| v1::SaveEventsRequest {
        idempotency_key: format!("key-{number}"),
        consistency,
        ..raw_save(number)
    });
    let send_all =
        |timeout| saves.iter().map(|save| send(&raw, save.clone(), timeout)).collect::<JoinSet<_>>();
    let first = send_all(HOUR);
    wait_until("both saves are queued", async || cluster.metric(0, "tidemark_queued_requests").await == 2)
        .await;
    wait_until("both repeats have an unknown outcome", async || {
        let repeats = send_all(Duration::from_secs(1)).join_all().await;
        repeats.iter().all(|repeat| matches!(repeat, Err(ApiError::OutcomeUnknown { .. })))
    })
    .await;
    send(&raw, raw_save(2), PATIENCE).await.expect("it fills the entry");
    for written in first.join_all().await {
        assert!(!written.expect("the first attempt goes on").already_applied);
    }
}

const HOUR: Duration = Duration::from_secs(3_600);

/// A node with the boundary `orders` that proposes saves only when they fill an entry.
async fn holding_saves(
    adjust: impl Fn(&mut Config),
) -> (Cluster, EventStoreClient<tonic::transport::Channel>) {
    let mut cluster = Cluster::start(1, |_| {}).await;
    create(&cluster.client(0).await, boundary("orders")).await;
    cluster.stop_node(0).await;
    cluster.config(0).sequencer.batch_delay_ms = HOUR.as_secs() * 1_000;
    adjust(cluster.config(0));
    cluster.start_node(0).await;
    cluster.client(0).await.get_events(everything("orders")).await.expect("it has recovered");
    let raw = EventStoreClient::connect(format!("http://{}", cluster.address(0))).await;
    (cluster, raw.expect("the node answers"))
}

/// A save for each of `numbers`, all at once, each with `timeout` to be answered.
fn save_at_once(
    raw: &EventStoreClient<tonic::transport::Channel>,
    numbers: Range<usize>,
    timeout: Duration,
) -> JoinSet<Result<v1::WriteResult, ApiError>> {
    numbers.map(|number| send(raw, raw_save(number), timeout)).collect()
}

fn raw_save(number: usize) -> v1::SaveEventsRequest {
    let event = v1::EventToSave {
        event_id: format!("event-{number}"),
        event_type: "OrderPlaced".to_owned(),
        data: format!(r#"{{"number":{number}}}"#).into(),
        ..v1::EventToSave::default()
    };
    v1::SaveEventsRequest {
        boundary: "orders".to_owned(),
        events: vec![event],
        ..v1::SaveEventsRequest::default()
    }
}

fn send(
    raw: &EventStoreClient<tonic::transport::Channel>,
    save: v1::SaveEventsRequest,
    timeout: Duration,
) -> impl Future<Output = Result<v1::WriteResult, ApiError>> + use<> {
    let (mut raw, mut request) = (raw.clone(), tonic::Request::new(save));
    request.set_timeout(timeout);
    async move { raw.save_events(request).await.map(tonic::Response::into_inner).map_err(ApiError::from) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_quorum_answers_local_reads_only() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(0).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    let written = client.save(numbered(0)).await.expect("the first save");
    let at_least = v1::read_consistency::Level::AtLeast(written.log_position.expect("a save has a position"));
    let request = v1::GetEventsRequest {
        consistency: Some(v1::ReadConsistency { level: Some(at_least) }),
        ..everything("orders")
    };
    client.get_events(request).await.expect("the write has arrived here");
    cluster.stop_node(1).await;
    cluster.stop_node(2).await;

    let local = v1::GetEventsRequest {
        consistency: Some(v1::ReadConsistency {
            level: Some(v1::read_consistency::Level::Local(v1::Local {})),
        }),
        ..everything("orders")
    };
    let read = client.get_events(local).await.expect("a local read needs nobody");
    assert_eq!(ids(&read), expected(1));

    let mut options = tidemark_client::Options::new([cluster.address(0)]);
    options.discovery = tidemark_client::Discovery::GivenOnly;
    options.request_timeout = Duration::from_secs(2);
    let impatient = tidemark_client::Client::connect_lazy(options).expect("the address is one");
    impatient.get_events(everything("orders")).await.expect_err("nobody can confirm that nothing is newer");
    impatient.save(numbered(1)).await.expect_err("nobody can confirm the write");
}
