//! A node that was replaced while it was down once came back, took the lease that provisions boundaries, and did nothing with it.

use futures::{StreamExt, channel::mpsc};
use tempfile::TempDir;
use tidemark_client::{Client, Discovery};
use tidemark_local_cluster::{Cluster, Host};
use tidemark_proto::{
    peer,
    v1::{RemoveMember, change_members_request::Change},
};
use tidemark_raft::{
    network::grpc::{GrpcOptions, GrpcTransport, PeerIdentity},
    peer::{Lane, PeerAddress, PeerError, Transport},
};

use super::{PATIENCE, any_engine, client, create, end_of, order, processes, processes_with};

async fn ends_as_removed(cluster: &mut Cluster, id: u64) {
    let (code, log) = end_of(cluster, id).await;
    assert_eq!(code, Some(2), "{log}");
    assert!(log.lines().last().unwrap_or_default().contains(&format!("node {id} was removed")), "{log}");
}

async fn remove(client: &Client, node_id: u64) {
    client.change_members(Change::Remove(RemoveMember { node_id })).await.expect("it is removed");
}

#[tokio::test]
async fn a_removed_node_says_so_and_ends_with_code_2_at_every_start() {
    let directory = TempDir::new().expect("a temporary directory");
    let mut cluster = processes(directory.path(), any_engine());
    let leader = cluster.start_all(PATIENCE).await.expect("the nodes start");
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    let joined = cluster.add(Host::default()).expect("ports are free");
    cluster.start(joined).expect("it starts");
    cluster.wait_ready(joined, PATIENCE).await.expect("it joins");
    remove(&all, joined).await;
    ends_as_removed(&mut cluster, joined).await;

    let down = leader % 3 + 1;
    cluster.kill(down).await.expect("it can be killed");
    remove(&all, down).await;
    for id in [joined, down] {
        cluster.start(id).expect("it starts");
        ends_as_removed(&mut cluster, id).await;
    }
    all.save(order(0)).await.expect("the others go on");
}

/// Calls the leader as a member would that is removed meanwhile. Whether the leader still serves a stream from before, a new
/// stream, and a read index.
async fn served_after_removal(more: &[(&str, &str)]) -> [bool; 3] {
    let directory = TempDir::new().expect("a temporary directory");
    let mut cluster = processes_with(directory.path(), any_engine(), 3, more);
    cluster.start_all(PATIENCE).await.expect("the nodes start");
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    let info = all.cluster_info().await.expect("the cluster answers");
    let node_id = info.leader_id % 3 + 1;
    cluster.kill(node_id).await.expect("it can be killed");

    let cluster_id = info.cluster_id.as_ref().try_into().expect("16 bytes");
    let options = GrpcOptions {
        message_bytes_max: 1 << 20,
        connect_timeout: PATIENCE,
        keep_alive: PATIENCE,
        certificates: None,
    };
    let transport =
        GrpcTransport::new(PeerIdentity { cluster_id, group_id: info.group_id, node_id }, options);
    let address = info.members[info.leader_id as usize - 1].peer_address.clone();
    let leader = transport.connect(&PeerAddress { node_id: info.leader_id, address }, Lane::Forward);
    let (requests, sent) = mpsc::unbounded();
    let mut answers = leader.forward(sent.boxed()).await.expect("a member is served");
    let mut is_answered = async || {
        requests.unbounded_send(peer::ForwardRequest::default()).is_ok()
            && matches!(answers.next().await, Some(Ok(_)))
    };
    assert!(is_answered().await);

    remove(&all, node_id).await;
    all.save(order(0)).await.expect("the others go on");
    [
        is_answered().await,
        !matches!(leader.forward(futures::stream::empty().boxed()).await, Err(PeerError::Refused(_))),
        !matches!(leader.read_index(peer::ReadIndexRequest::default()).await, Err(PeerError::Refused(_))),
    ]
}

#[tokio::test]
async fn a_leader_serves_no_removed_node() {
    assert_eq!(served_after_removal(&[]).await, [false; 3]);
}

#[cfg(feature = "seeded-faults")]
#[tokio::test]
async fn seeded_fault_serves_removed_nodes_is_caught() {
    assert_eq!(served_after_removal(&[("fault", "serves-removed-nodes")]).await, [true; 3]);
}
