//! An index that holds its events, in a cluster that is being upgraded.

use tidemark_client::ApiError;
use tidemark_state_machine::command::{FEATURE_LEVEL, FEATURE_LEVEL_HELD_EVENTS};

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_needs_the_level_of_all_members_and_then_changes_no_answer() {
    let older = FEATURE_LEVEL_HELD_EVENTS - 1;
    let held_back = |node_id| (node_id == 3).then_some(u64::from(older));
    let mut cluster =
        Cluster::start(3, |config| config.cluster.feature_level = held_back(config.node_id())).await;
    let client = shop(&cluster, 9).await;
    let odd = v1::GetEventsRequest { query: Some(text("odd=true")), ..everything("shop") };
    let scanned = client.get_events(odd.clone()).await.unwrap().events;
    assert!(scanned.len() > 1);

    let fields = vec![v1::IndexField { json_key: "odd".to_owned(), ..Default::default() }];
    let definition =
        v1::IndexDefinition { name: "by_odd".to_owned(), fields, holds_events: true, ..Default::default() };
    let outdated = ApiError::MemberOutdated {
        node_id: 3,
        feature_level: older,
        needed_level: FEATURE_LEVEL_HELD_EVENTS,
    };
    for node in 0..3 {
        let refused = cluster.client(node).await.create_index("shop", definition.clone()).await;
        assert!(matches!(&refused, Err(Error::Api(error)) if *error == outdated), "{refused:?}");
    }

    cluster.stop_node(2).await;
    cluster.config(2).cluster.feature_level = None;
    cluster.start_node(2).await;
    wait_until("the members agree", async || {
        client.cluster_info().await.is_ok_and(|info| info.feature_level == FEATURE_LEVEL)
    })
    .await;
    let created = client.create_index("shop", definition).await.unwrap();
    assert!(created.definition.unwrap().holds_events);
    for node in 0..3 {
        let client = cluster.client(node).await;
        wait_until("the index is used", async || {
            explain(&client, "shop", "odd=true").await.plans[0].holds_events
        })
        .await;
        assert_eq!(client.get_events(odd.clone()).await.unwrap().events, scanned);
    }
}
