//! Checks that large numbers of events that are due in a year cost nothing until then.

use std::time::Duration;

use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{Args, Error, SCHEDULED};
use crate::processes::{
    measure::{
        latencies::{Latencies, milliseconds},
        probe,
    },
    process::{self, LookError},
    servers::{client_of, client_of_all, follower, mebibytes, say},
    writers::filling::fill,
};

/// How far in the future the events are due.
const AHEAD: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Events of the store that the full one is compared with.
const FEW: u64 = 1_000;

/// Questions for the count, of which the median counts.
const COUNTS: usize = 200;

/// Restarts of a node, of which the median counts.
const RESTARTS: usize = 5;

/// With all events, a count may take this much longer.
const COUNT_LONGER_MAX: Duration = Duration::from_millis(1);

/// With all events, a start may take this much longer.
const START_LONGER_MAX: Duration = Duration::from_millis(500);

/// The extra memory that a node may use after a start; far less than the size of the events.
const GROWTH_MAX: u64 = 32 << 20;

/// After the last save or a start, until the node has done what is left to do.
const REST: Duration = Duration::from_secs(3);

/// How long a node that stops in order may take.
const STOP_PATIENCE: Duration = Duration::from_secs(30);

/// What one node needs.
struct Costs {
    /// What it says when it is asked for the count.
    counted: u64,
    count: Duration,
    start: Duration,
    resident: u64,
}

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(3, &[], &[SCHEDULED]).await?;
    let client = client_of_all(&cluster).await?;
    schedule(&client, FEW).await?;
    let few = costs(&mut cluster).await?;
    schedule(&client, args.events).await?;
    let many = costs(&mut cluster).await?;
    cluster.kill_all().await?;
    let mut problems = Vec::new();
    if (few.counted, many.counted) != (FEW, FEW + args.events) {
        let counted = [few.counted, many.counted];
        problems.push(format!("far: {counted:?} events are counted, and not all that were scheduled"));
    }
    for (what, few, many, longer_max) in [
        ("a count", few.count, many.count, COUNT_LONGER_MAX),
        ("a start", few.start, many.start, START_LONGER_MAX),
    ] {
        if many > few + longer_max {
            let [few, many] = [few, many].map(milliseconds);
            problems.push(format!("far: {what} takes {many:.1} ms instead of {few:.1} ms"));
        }
    }
    let growth = many.resident.saturating_sub(few.resident);
    if growth > GROWTH_MAX {
        problems.push(format!("far: the events cost {:.1} MiB of memory", mebibytes(growth)));
    }
    Ok(problems)
}

async fn schedule(client: &Client, events: u64) -> Result<(), Error> {
    let event = |number| EventToSave::new("Far", format!("{{\"number\":{number}}}")).delay(AHEAD);
    let took = fill(client, events, |numbers| SaveRequest::new(SCHEDULED).events(numbers.map(event))).await?;
    say(&format!("far: scheduled {events} events in {:.1} s", took.as_secs_f64()));
    sleep(REST).await;
    Ok(())
}

/// Restarts a node that does not lead and asks it for the count.
async fn costs(cluster: &mut Cluster) -> Result<Costs, Error> {
    let node = follower(cluster).await?;
    let mut starts = Vec::new();
    for _ in 0..RESTARTS {
        cluster.stop(node, STOP_PATIENCE).await?;
        let began = Instant::now();
        cluster.start(node)?;
        let serves = probe::serves(&cluster.client_address(node), SCHEDULED, began).await?;
        let what = || Error::Late { what: format!("the start of node {node}"), patience: probe::GIVE_UP };
        starts.push(serves.ok_or_else(what)?);
    }
    sleep(REST).await;
    let client = client_of([cluster.client_address(node)]).await?;
    let (mut counts, mut counted) = (Vec::new(), 0);
    for _ in 0..COUNTS {
        let began = Instant::now();
        counted = client.get_boundary(SCHEDULED).await?.statistics.unwrap_or_default().scheduled;
        counts.push(began.elapsed());
    }
    let resident = process::resident_bytes(cluster.pid(node).ok_or(LookError::NotRunning(node))?)?;
    let (count, start) = (Latencies::of(counts).percentile(50), Latencies::of(starts).percentile(50));
    say(&format!(
        "far: with {counted} events a count takes {:.2} ms, a start {:.0} ms, and the node has {:.1} MiB",
        milliseconds(count),
        milliseconds(start),
        mebibytes(resident)
    ));
    Ok(Costs { counted, count, start, resident })
}
