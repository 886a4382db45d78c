//! Optimistic reads skip the barrier only where an append can validate them.

use std::time::Duration;

use tidemark_client::ApiError;
use tidemark_proto::v1::{event_store_client::EventStoreClient, read_consistency::Level};
use tokio::time::timeout;

use super::*;

const OPTIMISTIC: Option<v1::ReadConsistency> =
    Some(v1::ReadConsistency { level: Some(Level::Optimistic(v1::Optimistic {})) });

async fn view(client: &Client) -> v1::ReadState {
    let request = v1::GetEventsRequest { consistency: OPTIMISTIC, ..everything("shop") };
    client.get_events(request).await.expect("read").read_state.expect("a state")
}

async fn waits_for_a_quorum<T, E>(read: impl Future<Output = Result<T, E>>) -> bool {
    !matches!(timeout(Duration::from_millis(200), read).await, Ok(Ok(_)))
}

async fn append(cluster: &Cluster, basis: v1::Basis, conditions: usize) -> Result<(), ApiError> {
    let request = v1::SaveEventsRequest {
        boundary: "shop".to_owned(),
        events: vec![v1::EventToSave { event_type: "A".to_owned(), data: "{}".into(), ..Default::default() }],
        consistency: vec![v1::Observation::at(text("a=1"), NOTHING); conditions],
        basis: Some(basis),
        ..Default::default()
    };
    let mut node =
        EventStoreClient::connect(format!("http://{}", cluster.address(0))).await.expect("it listens");
    Ok(node.save_events(request).await.map(drop)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_basis_is_checked_and_only_reads_of_one_view_need_no_quorum() {
    let mut cluster = Cluster::start(2, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    wait_until("the feature level", async || view(&client).await.view_token.is_some()).await;
    let basis = v1::Basis { view_token: view(&client).await.view_token.unwrap(), ..Default::default() };
    assert_eq!(append(&cluster, basis, 1).await, Ok(()));
    for stale in [v1::Basis::default(), v1::Basis { expires_at_ms: 1, ..basis }] {
        let conflict = ApiError::ContextConflict { observation_index: 0, expected: NOTHING, actual: NOTHING };
        assert_eq!(append(&cluster, stale, 1).await, Err(conflict));
    }
    for (invalid, conditions) in [(basis, 0), (v1::Basis { first_position: Some(NOTHING), ..basis }, 1)] {
        assert!(matches!(append(&cluster, invalid, conditions).await, Err(ApiError::InvalidRequest { .. })));
    }

    cluster.stop_node(1).await;
    assert_eq!(view(&client).await.view_token, Some(basis.view_token));
    let node = EventStoreClient::connect(format!("http://{}", cluster.address(0))).await.unwrap();
    let latest = async |count| {
        let (boundary, text) = ("shop".to_owned(), "a=1 or b=1".to_owned());
        let request = v1::GetLatestByCriteriaRequest {
            boundary,
            text,
            count,
            consistency: OPTIMISTIC,
            ..Default::default()
        };
        node.clone().get_latest_by_criteria(request).await
    };
    latest(2).await.unwrap();
    assert!(waits_for_a_quorum(latest(1)).await);
    let request =
        v1::ReadEventsRequest { boundary: "shop".to_owned(), consistency: OPTIMISTIC, ..Default::default() };
    assert!(waits_for_a_quorum(client.read_events(request).next()).await);
}
