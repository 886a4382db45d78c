//! A rolling upgrade: new features wait for the last member, and the error names that member.

use tidemark_client::{Client, Error};
use tidemark_node::{
    config::Address,
    node::{Node, StartError},
};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::error::StartError as GroupError;
use tidemark_state_machine::{
    Fault,
    command::{FEATURE_LEVEL, FEATURE_LEVEL_AGREED, FEATURE_LEVEL_COMMON},
};

use crate::support::{Cluster, boundary, create, wait_until};

/// What a release supports that every cluster can be upgraded from.
const OLD: Option<u64> = Some(FEATURE_LEVEL_COMMON as u64);

async fn agreed(client: &Client) -> u32 {
    client.cluster_info().await.expect("the node answers").feature_level
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_feature_level_is_agreed_on_once_the_last_member_supports_it() {
    let mut cluster = Cluster::start(3, |config| {
        if config.node_id() == 3 {
            config.cluster.feature_level = OLD;
        }
    })
    .await;
    let client = cluster.client(0).await;
    cluster.leader().await;
    wait_until("all members say what they support", async || {
        let info = client.cluster_info().await.expect("the node answers");
        let levels: Vec<_> = info.members.iter().map(|member| member.feature_level).collect();
        levels == [FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL_COMMON]
    })
    .await;
    let refused = client.begin_import(boundary("moved")).await.expect_err("node 3 would stop at it");
    let Error::Api(ApiError::MemberOutdated { node_id, feature_level, needed_level }) = refused else {
        panic!("{refused:?}")
    };
    assert_eq!((node_id, feature_level, needed_level), (3, FEATURE_LEVEL_COMMON, FEATURE_LEVEL_AGREED));
    assert_eq!(agreed(&client).await, FEATURE_LEVEL_COMMON);
    // What the old release knows goes on in the meantime.
    create(&client, boundary("orders")).await;

    cluster.stop_node(2).await;
    cluster.config(2).cluster.feature_level = None;
    cluster.start_node(2).await;
    wait_until("the members agree", async || agreed(&client).await == FEATURE_LEVEL).await;
    let begun = client.begin_import(boundary("moved")).await.expect("every member knows it now");
    assert_eq!(begun.state(), v1::BoundaryState::Importing);

    // There is no way back after the agreement, and a node that has applied it says so when it is older, instead of
    // stopping later.
    wait_until("node 3 has applied everything", async || {
        let info = client.cluster_info().await.expect("the node answers");
        info.members.iter().all(|member| member.reachable && member.lag_entries == 0)
    })
    .await;
    cluster.stop_node(2).await;
    cluster.config(2).cluster.feature_level = OLD;
    let refused = Node::start(cluster.config(2).clone()).await.map(|_| ()).expect_err("it is too old");
    assert!(
        matches!(
            refused,
            StartError::Group(GroupError::State {
                source: Fault::NewerState { level_needed: FEATURE_LEVEL, .. },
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
    })
    .await;
    let client = cluster.client(0).await;
    wait_until("the member agrees with itself", async || agreed(&client).await == FEATURE_LEVEL).await;
    let member = cluster.config(0).listen.clone();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut config = cluster.config(0).clone();
    config.data_dir = dir.path().join("node");
    (config.listen.port, config.peer_listen) = (7_409, Some(Address::new(&member.host, 7_509)));
    config.cluster.node_id = None;
    config.cluster.join = Some(member);
    config.cluster.feature_level = OLD;
    let refused = Node::start(config).await.map(|_| ()).expect_err("it is too old").to_string();
    assert!(refused.contains("start the release that the others run"), "{refused}");
    assert_eq!(client.cluster_info().await.expect("the node answers").members.len(), 1);
}
