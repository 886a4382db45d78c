//! A transfer may take any time, and a connection that stands still ends.

use std::sync::Arc;

use tidemark_proto::peer::ReceivedBytes;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream},
    time::{sleep, timeout},
};
use tonic::transport::server::Connected;

use super::*;
use crate::{
    network::traffic::{MemberTraffic, Traffic},
    peer::Lane,
};

const SECOND: Duration = Duration::from_secs(1);
const KEEP_ALIVE: Duration = Duration::from_secs(2);
const HOUR: Duration = Duration::from_secs(3_600);

/// A connection, and its other end.
fn watched<W: Watchdog>(watchdog: W) -> (Watched<DuplexStream, W>, DuplexStream) {
    let (near, far) = tokio::io::duplex(8 << 20);
    (Watched::new(near, watchdog), far)
}

/// Reads until the connection ends, and returns after how many seconds; nothing if it outlasts an hour.
async fn seconds_until_end(connection: &mut (impl AsyncRead + Unpin)) -> Option<u64> {
    let began = Instant::now();
    let error = timeout(HOUR, connection.read_to_end(&mut Vec::new())).await.ok()?.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    Some(began.elapsed().as_secs())
}

/// Reports ten times a second, for `seconds`, that `step` more bytes have arrived.
async fn heartbeats(traffic: &MemberTraffic, seconds: u64, step: u64) {
    for _ in 0..10 * seconds {
        let append = traffic.report().received(Lane::Append) + step;
        traffic.learn(ReceivedBytes { append, ..Default::default() }, SECOND);
        sleep(SECOND / 10).await;
    }
}

/// When a connection for appends ends that has sent something and gets no response, while `network` plays.
async fn end_of_upload(network: impl AsyncFnOnce(&Arc<MemberTraffic>)) -> Option<u64> {
    let traffic = Traffic::default().with(2);
    heartbeats(&traffic, 1, 0).await;
    let (mut connection, _far) = watched(Dialled::new(Lane::Append, Arc::clone(&traffic), KEEP_ALIVE));
    connection.write_all(b"entries").await.unwrap();
    tokio::join!(seconds_until_end(&mut connection), network(&traffic)).0
}

#[tokio::test(start_paused = true)]
async fn an_upload_ends_eight_seconds_after_its_last_byte_has_arrived() {
    let end = end_of_upload(async |traffic| {
        heartbeats(traffic, 600, 1_000).await;
        heartbeats(traffic, 20, 0).await;
    });
    assert_eq!(end.await, Some(608));
}

#[tokio::test(start_paused = true)]
async fn an_interruption_replaces_a_stalled_connection_unless_it_was_in_a_long_transfer() {
    for (step, expected) in [(0, 4), (1_000, 10)] {
        let end = end_of_upload(async |traffic| {
            heartbeats(traffic, 2, step).await;
            sleep(2 * SECOND).await;
            heartbeats(traffic, 20, 0).await;
        });
        assert_eq!(end.await, Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_for_heartbeats_replaces_a_stalled_one_for_appends() {
    let end = end_of_upload(async |traffic| {
        Dialled::new(Lane::Control, Arc::clone(traffic), KEEP_ALIVE);
        heartbeats(traffic, 20, 0).await;
    });
    assert_eq!(end.await, Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_connection_for_heartbeats_ends_after_one_unanswered_ping() {
    let (mut connection, _far) = watched(Dialled::new(Lane::Control, Arc::default(), KEEP_ALIVE));
    assert_eq!(seconds_until_end(&mut connection).await, Some(4));
}

#[tokio::test(start_paused = true)]
async fn the_uploads_of_a_member_are_counted_and_may_pause() {
    let traffic = Traffic::default();
    let (mut connection, mut far) = watched(OfMember::new(traffic.clone(), KEEP_ALIVE));
    connection.connect_info().uploads(2, Lane::Snapshot);
    far.write_all(&[0; 700]).await.unwrap();
    assert_eq!(seconds_until_end(&mut connection).await, Some(10));
    assert_eq!(traffic.with(2).received(), ReceivedBytes { snapshot: 700, ..Default::default() });
}

#[tokio::test(start_paused = true)]
async fn a_silent_client_gets_the_time_that_its_download_needs_and_http1_is_left_alone() {
    let cases = [
        ("PRI * HTTP/2.0", 0, Some(35)),
        ("PRI * HTTP/2.0", 4 << 20, Some(100)),
        ("GET / HTTP/1.1", 0, None),
    ];
    for (greeting, download_bytes, expected) in cases {
        let (mut connection, mut far) = watched(OfClient::default());
        far.write_all(greeting.as_bytes()).await.unwrap();
        connection.read_exact(&mut [0; 14]).await.unwrap();
        connection.write_all(&vec![0; download_bytes]).await.unwrap();
        assert_eq!(seconds_until_end(&mut connection).await, expected, "{greeting}");
    }
}
