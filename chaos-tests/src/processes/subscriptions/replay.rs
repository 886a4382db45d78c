//! Measures how fast one node replays all stored events.

use std::time::Duration;

use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{Args, BOUNDARY, Error, everything};
use crate::processes::{
    measure::memory::Memory,
    process::LookError,
    servers::{client_of, mebibytes, say},
    writers::filling::{fill, take},
};

/// Events per second, at least.
const RATE_MIN: f64 = 400_000.0;

/// Bytes of the data of one event.
const EVENT_BYTES: usize = 256;

/// After the last save, until the node has done what is left to do.
const REST: Duration = Duration::from_secs(3);

/// A replay, or a subscriber that stops reading, may cost a process this much memory: what its caches, allocator and
/// one connection's flow control hold, and far less than the events have.
const GROWTH_MAX: u64 = 48 << 20;

/// A subscriber that stops reading may cost the node this much memory: one batch, and what the allocator makes of it.
const STALL_GROWTH_MAX: u64 = 4 << 20;

/// Events that a subscriber takes before it stops.
const BEFORE_STALL: u64 = 1_000;

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(1, &[], &[BOUNDARY]).await?;
    let client = client_of(cluster.client_addresses()).await?;
    let took = fill(&client, args.events, |numbers| SaveRequest::new(BOUNDARY).events(numbers.map(event)));
    say(&format!("filled with {} events in {:.1} s", args.events, took.await?.as_secs_f64()));
    sleep(REST).await;
    let mut misses = Vec::new();
    let mut rates = Vec::new();
    for number in 0..args.replays {
        let memory = memory(&cluster)?;
        let began = Instant::now();
        let mut subscription = client.subscribe(everything());
        take(&mut subscription, args.events).await?;
        let rate = args.events as f64 / began.elapsed().as_secs_f64();
        let [server, subscriber] = memory.map(|memory| memory.growth());
        say(&format!(
            "replay {number}: {rate:.0} events/s, memory grew by {:.1} MiB at the node, {:.1} MiB at the subscriber",
            mebibytes(server),
            mebibytes(subscriber)
        ));
        rates.push(rate);
        // The first one warms caches up.
        if number > 0 || args.replays == 1 {
            for (whose, growth) in [("the node", server), ("the subscriber", subscriber)] {
                if growth > GROWTH_MAX {
                    misses.push(format!(
                        "replay {number}: memory of {whose} grew by {:.1} MiB",
                        mebibytes(growth)
                    ));
                }
            }
        }
    }
    rates.sort_by(f64::total_cmp);
    let median = rates[rates.len() / 2];
    say(&format!("replay: median {median:.0} events/s of {EVENT_BYTES} bytes"));
    if median < RATE_MIN {
        misses.push(format!("{median:.0} events/s, not {RATE_MIN:.0}"));
    }
    if args.stall > 0 {
        misses.extend(stall(args, &client, &cluster).await?);
    }
    cluster.kill_all().await?;
    Ok(misses)
}

/// A subscriber stops reading for a while, and then goes on.
async fn stall(args: &Args, client: &Client, cluster: &Cluster) -> Result<Option<String>, Error> {
    let mut subscription = client.subscribe(everything());
    take(&mut subscription, BEFORE_STALL).await?;
    sleep(REST).await;
    let memory = memory(cluster)?;
    sleep(Duration::from_secs(args.stall)).await;
    let [server, _] = memory.map(|memory| memory.growth());
    take(&mut subscription, args.events - BEFORE_STALL).await?;
    say(&format!(
        "a subscriber that stopped reading for {} s cost the node {:.2} MiB and missed nothing",
        args.stall,
        mebibytes(server)
    ));
    Ok((server > STALL_GROWTH_MAX).then(|| format!("a stalled subscriber cost the node {server} bytes")))
}

fn event(number: u64) -> EventToSave {
    let mut data = format!("{{\"number\":{number},\"filler\":\"");
    const END: &str = "\"}";
    let filler = EVENT_BYTES.saturating_sub(data.len() + END.len());
    data.extend(std::iter::repeat_n('x', filler));
    data.push_str(END);
    EventToSave::new("Replayed", data)
}

/// Watches the memory of the node and of this process.
fn memory(cluster: &Cluster) -> Result<[Memory; 2], LookError> {
    let node = cluster.pid(1).ok_or(LookError::NotRunning(1))?;
    Ok([Memory::watch(node)?, Memory::watch(std::process::id())?])
}
