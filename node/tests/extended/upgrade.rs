//! Feature levels: a cluster raises itself to the baseline, and a higher level waits for the last member.

use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_state_machine::command::FEATURE_LEVEL_BASELINE;

use crate::support::{Cluster, boundary, create, shell::Shell};

async fn agreed(client: &Client) -> u32 {
    client.cluster_info().await.expect("the node answers").feature_level
}

/// An agreement on the baseline would wait for the third member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_initial_members_serve_at_the_baseline() {
    let cluster = Cluster::start(2, |config| {
        let members = &mut config.cluster.initial_members;
        let mut absent = members[&2].clone();
        absent.port += 1;
        members.insert(3, absent);
    })
    .await;
    for node in 0..2 {
        let client = cluster.client(node).await;
        create(&client, boundary("orders")).await;
        assert_eq!(agreed(&client).await, FEATURE_LEVEL_BASELINE);
        let append = SaveRequest::new("orders").event(EventToSave::new("Placed", "{}"));
        let unseen = tidemark_client::tag("customer.name").eq("Bob");
        client
            .save(append.observe(unseen, tidemark_client::NOTHING))
            .await
            .expect("it needs no third member");
        assert_eq!(client.cluster_info().await.expect("the node answers").members.len(), 3);
    }
}

#[tokio::test]
async fn a_node_is_not_held_below_the_baseline() {
    Shell::new().fails("tidemark server --feature-level 31", "stop all members, remove the setting").await;
}

/// Only a build for tests has a level above the baseline.
#[cfg(feature = "seeded-faults")]
mod above_the_baseline {
    use tidemark_node::{
        config::Address,
        node::{Node, StartError},
    };
    use tidemark_raft::error::StartError as GroupError;
    use tidemark_state_machine::{
        Fault,
        command::{FEATURE_LEVEL, FEATURE_LEVEL_MAX},
    };

    use super::*;
    use crate::support::wait_until;

    /// The setting with which a node plays the next release.
    const NEXT: Option<u64> = Some(FEATURE_LEVEL_MAX as u64);

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_feature_level_is_agreed_on_once_the_last_member_supports_it() {
        let mut cluster = Cluster::start(3, |config| {
            if config.node_id() != 3 {
                config.cluster.feature_level = NEXT;
            }
        })
        .await;
        let client = cluster.client(0).await;
        cluster.leader().await;
        wait_until("all members say what they support", async || {
            let info = client.cluster_info().await.expect("the node answers");
            let levels: Vec<_> = info.members.iter().map(|member| member.feature_level).collect();
            levels == [FEATURE_LEVEL_MAX, FEATURE_LEVEL_MAX, FEATURE_LEVEL]
        })
        .await;
        // What the old release knows goes on in the meantime.
        create(&client, boundary("orders")).await;
        assert_eq!(agreed(&client).await, FEATURE_LEVEL);

        cluster.stop_node(2).await;
        cluster.config(2).cluster.feature_level = NEXT;
        cluster.start_node(2).await;
        wait_until("the members agree", async || agreed(&client).await == FEATURE_LEVEL_MAX).await;

        // There is no way back after the agreement, and a node that has applied it says so when it is older, instead of
        // stopping later.
        wait_until("node 3 has applied everything", async || {
            let info = client.cluster_info().await.expect("the node answers");
            info.members.iter().all(|member| member.reachable && member.lag_entries == 0)
        })
        .await;
        cluster.stop_node(2).await;
        cluster.config(2).cluster.feature_level = None;
        let refused = Node::start(cluster.config(2).clone()).await.map(|_| ()).expect_err("it is too old");
        assert!(
            matches!(
                refused,
                StartError::Group(GroupError::State {
                    source: Fault::NewerState { level_needed: FEATURE_LEVEL_MAX, .. },
                    ..
                })
            ),
            "{refused:?}"
        );
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_node_of_an_older_release_does_not_join() {
        let mut cluster = Cluster::start(1, |config| {
            config.peer_listen = Some(Address::new(&config.listen.host, 7_501));
            config.cluster.feature_level = NEXT;
        })
        .await;
        let client = cluster.client(0).await;
        wait_until("the member agrees with itself", async || agreed(&client).await == FEATURE_LEVEL_MAX)
            .await;
        let member = cluster.config(0).listen.clone();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut config = cluster.config(0).clone();
        config.data_dir = dir.path().join("node");
        (config.listen.port, config.peer_listen) = (7_409, Some(Address::new(&member.host, 7_509)));
        config.cluster.node_id = None;
        config.cluster.join = Some(member);
        config.cluster.feature_level = None;
        let refused = Node::start(config).await.map(|_| ()).expect_err("it is too old").to_string();
        assert!(refused.contains("start the release that the others run"), "{refused}");
        assert_eq!(client.cluster_info().await.expect("the node answers").members.len(), 1);
    }
}
