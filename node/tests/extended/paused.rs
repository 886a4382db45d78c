//! A node whose process stands still while the cluster changes, and then goes on as if nothing had happened.

use std::{path::PathBuf, time::Duration};

use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tidemark_client::{Client, Discovery, EventToSave, Options, SaveRequest};
use tidemark_local_cluster::{Cluster, ClusterOptions};
use tidemark_proto::v1::{
    self, catch_up_subscribe_to_events_response::Item, event_store_client::EventStoreClient,
    read_consistency::Level, subscriptions_client::SubscriptionsClient,
};

/// Everything must be done by then.
const PATIENCE: Duration = Duration::from_secs(60);

/// How often a leader is stopped. What is looked for happens within milliseconds.
const PAUSES: usize = 3;

/// Clients that save all the time, so that answers are in flight when the leader is paused.
const WRITERS: usize = 8;

/// Reads that are waiting when the leader resumes.
const READERS: usize = 32;

async fn client(addresses: Vec<String>, discovery: Discovery) -> Client {
    let options = Options { discovery, request_timeout: PATIENCE, ..Options::new(addresses) };
    Client::connect(options).await.expect("the cluster answers")
}

async fn start(directory: &TempDir, arguments: &[&str]) -> Cluster {
    let options = ClusterOptions {
        program: PathBuf::from(env!("CARGO_BIN_EXE_tidemark")),
        directory: directory.path().to_owned(),
        nodes: 3,
        arguments: arguments.iter().chain(&["--engine=sqlite"]).map(ToString::to_string).collect(),
    };
    let mut cluster = Cluster::new(options).expect("ports are free");
    cluster.start_all(PATIENCE).await.expect("the nodes start");
    cluster
}

async fn save(client: &Client) -> v1::Position {
    let event = EventToSave::new("Ordered", "{}");
    let saved = client.save(SaveRequest::new("orders").event(event)).await.expect("the cluster goes on");
    saved.log_position.expect("it was written")
}

fn place(position: v1::Position) -> (i64, i64) {
    (position.commit_position, position.prepare_position)
}

fn newest() -> v1::GetEventsRequest {
    v1::GetEventsRequest {
        boundary: "orders".to_owned(),
        count: 1,
        direction: v1::Direction::Descending.into(),
        consistency: Some(v1::ReadConsistency { level: Some(Level::Linearizable(v1::Linearizable {})) }),
        ..Default::default()
    }
}

/// A leader that was paused while another one was elected once answered a few reads, and refused saves with a context,
/// from its old state. It took answers from before the pause as proof that it still led.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stood_still_does_not_answer_by_its_old_state() {
    let directory = TempDir::new().expect("a temporary directory");
    let mut cluster = start(&directory, &[]).await;
    let all = client(cluster.client_addresses(), Discovery::Members).await;
    let definition = v1::BoundaryDefinition { name: "orders".to_owned(), ..Default::default() };
    all.create_boundary(definition).await.expect("the boundary is created");
    let writers: Vec<_> = (0..WRITERS)
        .map(|_| {
            let all = all.clone();
            tokio::spawn(async move {
                loop {
                    save(&all).await;
                }
            })
        })
        .collect();

    for pause in 0..PAUSES {
        let leader = cluster.wait_leader(PATIENCE).await.expect("there is one");
        let only = client(vec![cluster.client_address(leader)], Discovery::GivenOnly).await;
        let pid = cluster.pid(leader).and_then(|pid| Pid::from_raw(pid.cast_signed())).expect("it runs");
        kill_process(pid, Signal::STOP).expect("it can be stopped");
        // By the new leader.
        let saved = place(save(&all).await);
        let reads = join_all((0..READERS).map(|_| only.get_events(newest())));
        let go_on = async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            kill_process(pid, Signal::CONT).expect("it goes on");
        };
        let (reads, ()) = tokio::join!(reads, go_on);
        for read in reads {
            let page = read.expect("it finds the others again");
            let found = place(page.events[0].position.expect("it was written"));
            assert!(found >= saved, "pause {pause}: {found:?} is the newest, but {saved:?} was there before");
        }
    }
    writers.iter().for_each(tokio::task::JoinHandle::abort);
    cluster.kill_all().await.expect("they can be killed");
}

/// It sent saves on with the incarnation that it remembered, and handed the leader's refusal to its client.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_stood_still_serves_a_boundary_that_was_created_again() {
    let directory = TempDir::new().expect("a temporary directory");
    // The follower may hold the lease for provisioning.
    let mut cluster = start(&directory, &["--leases-duration-ms=1000", "--leases-renew-ms=200"]).await;
    let leader = cluster.wait_leader(PATIENCE).await.expect("there is one");
    let follower = leader % 3 + 1;
    let leader = client(vec![cluster.client_address(leader)], Discovery::GivenOnly).await;
    let boundary = || "orders".to_owned();
    let definition = v1::BoundaryDefinition { name: boundary(), ..Default::default() };
    leader.create_boundary(definition.clone()).await.expect("created");
    // Generated clients repeat nothing.
    let address = format!("http://{}", cluster.client_address(follower));
    let mut store = EventStoreClient::connect(address.clone()).await.expect("it listens");
    let subscriptions = SubscriptionsClient::connect(address).await.expect("it listens");
    let event = v1::EventToSave { event_type: "Ordered".to_owned(), data: "{}".into(), ..Default::default() };
    let request = v1::SaveEventsRequest { boundary: boundary(), events: vec![event], ..Default::default() };
    store.save_events(request.clone()).await.expect("saved");

    let pid = cluster.pid(follower).and_then(|pid| Pid::from_raw(pid.cast_signed())).expect("it runs");
    kill_process(pid, Signal::STOP).expect("it can be stopped");
    leader.delete_boundary(boundary()).await.expect("deleted");
    let created = async {
        while !leader
            .create_boundary(definition.clone())
            .await
            .is_ok_and(|made| made.state() == v1::BoundaryState::Active)
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, created).await.expect("its name becomes free");
    let first = save(&leader).await;
    let subscribe = async |name: &str| {
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: boundary(),
            subscriber_name: name.to_owned(),
            after_position: Some(v1::Position::default()),
            ..Default::default()
        };
        let mut stream = subscriptions
            .clone()
            .catch_up_subscribe_to_events(request)
            .await
            .expect("subscribed")
            .into_inner();
        loop {
            if let Some(Item::Events(batch)) =
                stream.message().await.expect("served").expect("it goes on").item
            {
                break assert_eq!(batch.into_events().expect("well formed")[0].position, Some(first));
            }
        }
    };
    let go_on = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        kill_process(pid, Signal::CONT).expect("it goes on");
    };
    let (saved, ..) = tokio::join!(store.save_events(request), subscribe(""), subscribe("billing"), go_on);
    saved.expect("saved into the new boundary");
    cluster.kill_all().await.expect("they can be killed");
}
