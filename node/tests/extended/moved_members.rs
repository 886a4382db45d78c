//! Members that keep their disks and get new addresses.

use tidemark_client::{EventToSave, SaveRequest};
use tidemark_node::{config::Address, node::Node};

use crate::support::{Cluster, PATIENCE, boundary, create, everything, own_host, wait_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_move_and_then_one_and_the_cluster_remembers_it() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    create(&cluster.client(0).await, boundary("orders")).await;
    for (earlier, moved) in [1..=3_u16, 2..=2].into_iter().enumerate() {
        let host = own_host();
        let addresses = moved.map(|id| (u64::from(id), Address::new(&host, 7_500 + id)));
        for index in 0..3 {
            cluster.stop_node(index).await;
            cluster.config(index).cluster.moved_members.extend(addresses.clone());
        }
        let mut wrong = cluster.config(0).clone();
        wrong.cluster.initial_members.extend(addresses);
        assert!(Node::start(wrong).await.err().unwrap().to_string().contains("moved_members"));
        for index in 0..3 {
            cluster.start_node(index).await;
        }
        cluster
            .client(0)
            .await
            .save(SaveRequest::new("orders").event(EventToSave::new("Moved", "{}")))
            .await
            .unwrap();

        let follower = (cluster.leader().await + 1) % 3;
        cluster.stop_node(follower).await;
        cluster.config(follower).cluster.moved_members.retain(|id, _| *id == follower as u64 + 1);
        cluster.start_node(follower).await;
        let client = cluster.client(follower).await;
        wait_until("it reaches all without the setting", async || {
            client.cluster_info().await.unwrap().members.iter().all(|member| member.reachable)
        })
        .await;
        assert_eq!(client.get_events(everything("orders")).await.unwrap().events.len(), earlier + 1);
    }
}

/// The empty node once asked only the first addresses of the founders, for ever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lost_its_volume_rejoins_members_that_have_moved() {
    let (mut cluster, host) = (Cluster::start(3, |config| config.cluster.rejoin = true).await, own_host());
    for index in 0..3 {
        cluster.stop_node(index).await;
        cluster.config(index).cluster.moved_members =
            (1..=3).map(|id| (u64::from(id), Address::new(&host, 7_500 + id))).collect();
    }
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    cluster.config(2).cluster.moved_members.retain(|id, _| *id == 3);
    for index in 0..3 {
        tokio::time::timeout(PATIENCE, cluster.start_node(index)).await.expect("it finds its cluster");
    }
    let client = cluster.client(0).await;
    wait_until("it has its vote again", async || {
        let members = client.cluster_info().await.unwrap().members;
        members.iter().filter(|member| member.voter).map(|voter| voter.node_id).eq([1, 2, 4])
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_moves_by_a_rolling_restart() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    create(&cluster.client(0).await, boundary("orders")).await;
    let leader = cluster.leader().await;
    let (moved, last) = ((leader + 1) % 3, (leader + 2) % 3);
    let address = Address::new(own_host(), 7_500);
    for index in [moved, leader, last] {
        cluster.stop_node(index).await;
        cluster.config(index).cluster.moved_members.insert(moved as u64 + 1, address.clone());
        cluster.start_node(index).await;
        let save = SaveRequest::new("orders").event(EventToSave::new("Restarted", "{}"));
        cluster.client(last).await.save(save).await.unwrap();
    }
    assert_eq!(cluster.client(moved).await.get_events(everything("orders")).await.unwrap().events.len(), 3);
}
