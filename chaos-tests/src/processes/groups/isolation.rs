//! Checks that a group that is slow, fails or sends invalid requests does not disturb another group.

use std::time::Duration;

use tidemark_client::{Client, v1};
use tidemark_local_cluster::Cluster;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Args, BOUNDARY, Error, consumers::take, create_group, open, raw::Raw, tags};
use crate::processes::{
    measure::latencies::{Latencies, milliseconds},
    servers::{PATIENCE, client_of_all, say},
    writers::paced,
};

/// Events per second.
const RATE: u64 = 200;

/// The group that does its work.
const STEADY: &str = "steady";

/// Its latency may grow by at most this much. They all share two processors, a disk and a log, which no group has for
/// itself.
const LONGER_MAX: [(usize, Duration); 2] = [(50, Duration::from_millis(5)), (99, Duration::from_millis(20))];

/// Not measured, at the beginning and when the others begin.
const WARM_UP: Duration = Duration::from_secs(2);

/// Events that a consumer has at a time.
const CREDIT: u32 = 1_000;

/// The acknowledgement timeout of the slow group.
const SLOW_MS: u64 = 1_000;

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(3, &[], &[BOUNDARY]).await?;
    let client = client_of_all(&cluster).await?;
    let steady = v1::GroupDefinition { name: STEADY.to_owned(), ..Default::default() };
    create_group(&client, steady, None).await?;
    let time = WARM_UP + Duration::from_secs(args.seconds);
    let began = Instant::now();
    let total = 2 * time.as_secs() * RATE;
    let mut writing = tokio::spawn(paced::write(client.clone(), BOUNDARY, RATE, total, began));
    let (sender, mut received) = tokio::sync::mpsc::unbounded_channel();
    let settle = move |delivery: tidemark_client::Delivery| {
        // The receiver is gone once the measurement is over.
        let _ = sender.send((paced::sent(&delivery.event), began.elapsed()));
        async move {
            // One that is not confirmed comes again, and is late then.
            let _ = delivery.ack().await;
        }
    };
    let mut background = JoinSet::new();
    background.spawn(take(client.consume(open(STEADY, CREDIT)), settle, || false));
    sleep(time).await;
    let _kept = misbehave(&cluster, &client, &mut background).await?;
    let (mut problems, mut rounds) = (Vec::new(), 0);
    while !writing.is_finished() {
        let leader = cluster.wait_leader(PATIENCE).await?;
        problems.extend(tags::round(&client, &cluster.client_address(leader), rounds).await?);
        rounds += 1;
    }
    (&mut writing).await.expect("it does not panic")?;
    let (mut alone, mut beside) = (Vec::new(), Vec::new());
    for _ in 0..total {
        let late = || Error::Late { what: "the delivery of all events".to_owned(), patience: PATIENCE };
        let next = tokio::time::timeout(PATIENCE, received.recv()).await.map_err(|_| late())?;
        let (sent, taken) = next.ok_or_else(late)?;
        let latency = taken.saturating_sub(sent);
        if sent >= time + WARM_UP {
            beside.push(latency);
        } else if sent >= WARM_UP && sent < time {
            alone.push(latency);
        }
    }
    background.shutdown().await;
    cluster.kill_all().await?;
    let (alone, beside) = (Latencies::of(alone), Latencies::of(beside));
    say(&format!("isolation: append to delivery at {RATE} events/s, one group alone: {}", alone.shown()));
    say(&format!("isolation: beside groups that are slow, fail and send nonsense: {}", beside.shown()));
    say(&format!("isolation: {rounds} rounds of tags that make no sense"));
    for (percent, longer_max) in LONGER_MAX {
        let [before, with] = [&alone, &beside].map(|times| times.percentile(percent));
        if with > before + longer_max {
            let [before, with] = [before, with].map(milliseconds);
            problems.push(format!(
                "isolation: p{percent} is {with:.2} ms beside other groups, and {before:.2} ms alone"
            ));
        }
    }
    Ok(problems)
}

/// Starts groups of which one does not settle, one does not even read, and one fails always.
async fn misbehave(
    cluster: &Cluster,
    client: &Client,
    background: &mut JoinSet<Result<(), Error>>,
) -> Result<Raw, Error> {
    for name in ["slow", "deaf", "failing"] {
        let definition = v1::GroupDefinition {
            name: name.to_owned(),
            ack_timeout_ms: SLOW_MS,
            shortest_backoff_ms: 1,
            ..Default::default()
        };
        create_group(client, definition, None).await?;
    }
    background.spawn(take(
        client.consume(open("slow", CREDIT)),
        |_delivery| std::future::ready(()),
        || false,
    ));
    let fail = |delivery: tidemark_client::Delivery| async move {
        // It fails either way.
        let _ = delivery.nack_after(Duration::ZERO, "it always fails").await;
    };
    background.spawn(take(client.consume(open("failing", CREDIT)), fail, || false));
    let leader = cluster.wait_leader(PATIENCE).await?;
    Raw::open(&cluster.client_address(leader), open("deaf", CREDIT)).await
}
