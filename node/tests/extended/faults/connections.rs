//! Idle connections once took all descriptors of a node, which ended when it opened its next file.

use tempfile::TempDir;
use tidemark_client::Discovery;
use tidemark_local_cluster::Host;
use tidemark_proto::{
    ApiError,
    v1::{PingRequest, event_store_client::EventStoreClient},
};
use tokio::net::TcpStream;

use super::{PATIENCE, any_engine, client, create, engines, equal_disks::bulky, processes_with, until};

#[tokio::test]
async fn connections_to_every_listener_leave_descriptors_for_log_and_database() {
    for engine in engines() {
        let directory = TempDir::new().expect("a temporary directory");
        let mut cluster = processes_with(directory.path(), engine, 1, &[("storage-flush-interval-ms", "50")]);
        let launcher = ["prlimit", "--nofile=64:128"].map(str::to_owned).into();
        cluster.set_host(1, Host { launcher, ..Host::default() });
        cluster.start_all(PATIENCE).await.expect("the node starts");
        let limits = std::fs::read_to_string(format!("/proc/{}/limits", cluster.pid(1).expect("it runs")))
            .expect("readable");
        let files =
            limits.lines().find_map(|line| line.strip_prefix("Max open files")).expect("it is listed");
        assert_eq!(files.split_whitespace().next(), Some("128"), "the soft limit was raised");

        let early = client(cluster.client_addresses(), Discovery::GivenOnly, PATIENCE).await;
        create(&early).await;
        early.save(bulky("orders", 0)).await.expect("saved");
        let member = early.cluster_info().await.expect("it answers").members.remove(0);
        let mut idle = Vec::new();
        for address in [&member.client_address, &member.peer_address] {
            for _ in 0..120 {
                idle.push(TcpStream::connect(address).await.expect("the system takes it"));
            }
        }
        // More than a segment of the log.
        for number in 1..50 {
            early.save(bulky("orders", number)).await.expect("the node goes on");
        }
        assert_eq!(cluster.ended(1).expect("it can be asked for"), None, "{engine}");
    }
}

#[tokio::test]
async fn a_connection_beyond_the_limit_hears_why_and_gets_the_next_free_place() {
    let directory = TempDir::new().expect("a temporary directory");
    let mut cluster = processes_with(directory.path(), any_engine(), 1, &[("limits-connections", "3")]);
    cluster.start_all(PATIENCE).await.expect("the node starts");
    let connect = async || {
        let address = format!("http://{}", cluster.client_address(1));
        let mut client = EventStoreClient::connect(address).await.expect("it listens");
        client.ping(PingRequest::default()).await.map(|_| client).map_err(ApiError::from)
    };
    let mut served = Vec::new();
    until("three connections are served", async || {
        served.extend(connect().await);
        served.len() == 3
    })
    .await;
    until("the fourth one hears why it is not", async || {
        let refused = connect().await.expect_err("there is no place for it");
        matches!(refused, ApiError::LimitExceeded { limit, maximum: 3, .. } if limit == "connections")
    })
    .await;
    served.pop();
    until("the place is free", async || connect().await.is_ok()).await;
}
