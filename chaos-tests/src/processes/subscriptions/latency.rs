//! Measures the time from an append through the leader to its delivery by another node.

use std::time::Duration;

use tidemark_cli::bench::fsync;
use tidemark_client::Received;
use tokio::time::Instant;

use super::{Args, BOUNDARY, Error, everything};
use crate::processes::{
    measure::latencies::{Latencies, milliseconds},
    servers::{PATIENCE, client_of, follower, say},
    writers::paced,
};

/// At this load the median is below this.
const P50_MAX: Duration = Duration::from_millis(5);

/// And 99 of 100 are below this.
const P99_MAX: Duration = Duration::from_millis(25);

/// Not measured, at the beginning.
const WARM_UP: Duration = Duration::from_secs(2);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, scratch) = args.servers.start(3, &[], &[BOUNDARY]).await?;
    let other = follower(&cluster).await?;
    let leader = cluster.wait_leader(PATIENCE).await?;
    let writer = client_of([cluster.client_address(leader)]).await?;
    let mut subscription = client_of([cluster.client_address(other)]).await?.subscribe(everything());
    while !matches!(subscription.next().await?, Received::CaughtUp { .. }) {}
    let sync = fsync::probe(scratch.path())
        .await
        .map_err(|error| Error::Late { what: format!("a probe of the disk: {error}"), patience: PATIENCE })?;

    let began = Instant::now();
    let total = (WARM_UP + Duration::from_secs(args.seconds)).as_secs() * args.rate;
    let writing = tokio::spawn(paced::write(writer, BOUNDARY, args.rate, total, began));
    let mut latencies = Vec::new();
    for _ in 0..total {
        let event = loop {
            if let Received::Event(event) = subscription.next().await? {
                break event;
            }
        };
        let now = began.elapsed();
        let sent = paced::sent(&event);
        if sent >= WARM_UP {
            latencies.push(now.saturating_sub(sent));
        }
    }
    writing.await.expect("it does not panic")?;
    cluster.kill_all().await?;
    let latencies = Latencies::of(latencies);
    say(&format!(
        "append to delivery by another node at {} events/s: {} over {} events (fsync p50 {:.2} ms)",
        args.rate,
        latencies.shown(),
        latencies.count(),
        milliseconds(sync)
    ));
    Ok(latencies.misses("append to delivery", &[(50, P50_MAX), (99, P99_MAX)]))
}
