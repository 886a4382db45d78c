//! The identity of a cluster: it tells equal configurations apart, and a client stays with it.

use tidemark_client::{ApiError, Client, ClientBuilder, ClusterIdentity, Error, Options};
use tidemark_proto::{CLUSTER_IDENTITY_KEY, v1, v1::event_store_client::EventStoreClient};

use crate::support::{Cluster, boundary, create, everything, wait_until};

async fn reported(cluster: &Cluster, index: usize) -> ClusterIdentity {
    let info = cluster.client(index).await.server_info().await.expect("the node responds");
    info.cluster_identity.parse().expect("a valid identity")
}

async fn with_nonce(cluster: &Cluster, index: usize) -> ClusterIdentity {
    wait_until("the nonce", async || reported(cluster, index).await.has_nonce()).await;
    reported(cluster, index).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_created_anew_has_another_identity_and_only_a_strict_client_refuses_it() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let first = with_nonce(&cluster, 0).await;
    assert_eq!([with_nonce(&cluster, 1).await, with_nonce(&cluster, 2).await], [first; 2]);
    let options = Options::new([cluster.address(0)]);
    let client = Client::connect(options.clone()).await.unwrap();
    let cluster_id = client.server_info().await.unwrap().cluster_id;
    for index in 0..3 {
        cluster.stop_node(index).await;
        std::fs::remove_dir_all(cluster.data_dir(index)).unwrap();
    }
    for index in 0..3 {
        cluster.start_node(index).await;
    }
    let second = with_nonce(&cluster, 0).await;
    assert_ne!(first, second);

    create(&client, boundary("orders")).await;
    assert_eq!(
        (client.cluster_identity(), client.server_info().await.unwrap().cluster_id),
        (Some(second), cluster_id)
    );
    let strict = ClientBuilder::new(options).cluster_identity(first).connect().await;
    assert_eq!(strict.unwrap_err(), Error::Api(ApiError::OtherCluster { found: second }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_for_another_cluster_does_nothing() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (own, client) = (with_nonce(&cluster, 0).await, cluster.client(0).await);
    create(&client, boundary("orders")).await;
    let mut service = EventStoreClient::connect(format!("http://{}", cluster.address(0))).await.unwrap();
    let mut save_for = async |identity: &str| {
        let events =
            vec![v1::EventToSave { event_type: "Placed".into(), data: "{}".into(), ..Default::default() }];
        let mut request = tonic::Request::new(v1::SaveEventsRequest {
            boundary: "orders".into(),
            events,
            ..Default::default()
        });
        request.metadata_mut().insert(CLUSTER_IDENTITY_KEY, identity.parse().unwrap());
        service.save_events(request).await.map_err(ApiError::from)
    };
    let (text, zeros) = (own.to_string(), "0".repeat(32));
    for other in [zeros.clone(), format!("{}-{}", &text[..32], &zeros[..16])] {
        assert_eq!(save_for(&other).await.unwrap_err(), ApiError::OtherCluster { found: own });
    }
    assert_eq!(save_for("production").await.unwrap_err().field(), Some("cluster_identity"));
    assert!(client.get_events(everything("orders")).await.unwrap().events.is_empty());
    for meant in [&text, &text[..32]] {
        save_for(meant).await.unwrap();
    }
}
