//! Requests above the size of a message, from a generated client, which checks nothing before it sends.

use futures::{TryStreamExt, stream};
use tidemark_proto::v1::{
    boundaries_client::BoundariesClient, event_store_client::EventStoreClient,
    save_events_stream_response::Result as Outcome,
};

use super::*;

#[track_caller]
fn limit_of(error: impl Into<ApiError>) -> String {
    match error.into() {
        ApiError::LimitExceeded { limit, kind: LimitKind::Size, .. } => limit,
        other => panic!("{other:?}"),
    }
}

/// Such a save ended its stream, and the saves around it never got their answers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_is_too_large_is_refused_alone_and_by_the_name_of_its_limit() {
    let cluster = Cluster::start(3, |_| {}).await;
    let follower = (cluster.leader().await + 1) % 3;
    let client = cluster.client(follower).await;
    crate::support::create(&client, boundary("orders")).await;
    let address = format!("http://{}", cluster.address(follower));
    let mut store = EventStoreClient::connect(address.clone()).await.expect("it listens");
    let save = |events| v1::SaveEventsRequest { boundary: "orders".to_owned(), events, ..Default::default() };
    let (small, large) = (save(vec![event("{}")]), save(vec![event(vec![b' '; 20 << 20])]));
    let many = save(vec![v1::EventToSave::default(); 50_000]);

    let saves = (0..).zip([small.clone(), large.clone(), small.clone(), many, small]);
    let saves = saves.map(|(request_id, save)| v1::SaveEventsStreamRequest {
        request_id,
        save: Some(save),
        timeout_ms: 0,
    });
    let answers = store.save_events_stream(stream::iter(saves)).await.expect("it opens").into_inner();
    let mut answers: Vec<_> = answers.try_collect().await.expect("it ends in order");
    answers.sort_by_key(|answer| answer.request_id);
    let told = answers.into_iter().map(|answer| match answer.result.expect("it has a result") {
        Outcome::Written(_) => "written".to_owned(),
        Outcome::Error(error) => limit_of(error),
    });
    assert_eq!(
        told.collect::<Vec<_>>(),
        ["written", "max_save_bytes", "written", "max_events_per_save", "written"]
    );

    assert_eq!(limit_of(store.save_events(large).await.expect_err("too large")), "max_save_bytes");
    let mut boundaries = BoundariesClient::connect(address).await.expect("it listens");
    let found = boundaries
        .get_boundary(v1::GetBoundaryRequest { name: "n".repeat(5 << 20), consistency: None })
        .await;
    assert_eq!(limit_of(found.expect_err("too large")), "bytes of one request");
    assert_alive_with(&client, 4).await;
}
