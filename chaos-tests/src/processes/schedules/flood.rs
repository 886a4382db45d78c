//! Very many events come due in one millisecond, while others save.

use std::time::Duration;

use tidemark_client::{EventToSave, Received, SaveRequest};
use tidemark_local_cluster::Cluster;
use tidemark_raft::{
    log::{Kind, inspect},
    vfs::RealVfs,
};
use tokio::time::{Instant, sleep};

use super::{Args, Error, SCHEDULED, STEADY, everything, fill_for_a_moment, until};
use crate::processes::{
    servers::{PATIENCE, client_of_all, mebibytes, say},
    writers::{appends::Appends, filling::take},
};

/// A subscriber has all of them after less than this.
const VISIBLE_MAX: Duration = Duration::from_secs(30);

/// Others keep this part of their throughput meanwhile.
const KEPT_MIN: f64 = 0.3;

/// No entry of the log is larger; as the nodes are told.
const ENTRY_BYTES_MAX: usize = 1 << 20;

/// How long saves are counted before the events come due.
const QUIET: Duration = Duration::from_secs(5);

/// How long they are counted afterwards, while the schedule is emptied.
const SWEPT: Duration = Duration::from_secs(10);

/// After the last event was scheduled, until the nodes have done what is left to do.
const REST: Duration = Duration::from_secs(3);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let entry_bytes = ENTRY_BYTES_MAX.to_string();
    // The whole log is looked at in the end.
    let arguments = ["--sequencer-entry-bytes", &entry_bytes, "--raft-snapshot-log-bytes", "64 GiB"];
    let (mut cluster, scratch) = args.servers.start(3, &arguments, &[SCHEDULED, STEADY]).await?;
    let client = client_of_all(&cluster).await?;
    let due_ms = fill_for_a_moment(&client, args.events, QUIET + 2 * REST, |boundary, numbers, due_ms| {
        let event =
            |number| EventToSave::new("Due", format!("{{\"number\":{number}}}")).deliver_at_ms(due_ms);
        SaveRequest::new(boundary).events(numbers.map(event))
    })
    .await?;
    let mut subscription = client.subscribe(everything());
    while !matches!(subscription.next().await?, Received::CaughtUp { .. }) {}
    sleep(until(due_ms).saturating_sub(QUIET + REST)).await;

    let appends = Appends::start(&client, STEADY);
    sleep(until(due_ms).saturating_sub(QUIET)).await;
    let (quiet, ()) = appends.rates_during(sleep(until(due_ms))).await;
    let due = Instant::now();
    let (flooded, taken) = appends.rates_during(take(&mut subscription, args.events)).await;
    let visible_after = due.elapsed();
    taken?;
    let (swept, ()) = appends.rates_during(sleep(SWEPT)).await;
    drop(appends);
    let left = client.get_boundary(SCHEDULED).await?.statistics.unwrap_or_default().scheduled;
    let largest = largest_entry(&mut cluster, scratch.path()).await?;
    say(&format!(
        "flood: a subscriber had {} events {:.2} s after they were due at once",
        args.events,
        visible_after.as_secs_f64()
    ));
    say(&format!(
        "flood: saves/s of others: {:.0} before, {:.0} until then ({:.0} in the slowest second), {:.0} in the {} s behind it, \
         when {left} rows of the schedule were left",
        quiet.mean,
        flooded.mean,
        flooded.least,
        swept.mean,
        SWEPT.as_secs()
    ));
    say(&format!("flood: the largest entry of the log has {:.3} MiB", mebibytes(largest as u64)));
    let mut problems = Vec::new();
    if visible_after >= VISIBLE_MAX {
        problems.push(format!("flood: all events were there after {:.1} s", visible_after.as_secs_f64()));
    }
    for (when, rate) in [("while events were delivered", flooded), ("while the schedule was emptied", swept)]
    {
        let kept = rate.mean / quiet.mean;
        if kept < KEPT_MIN {
            problems.push(format!("flood: others kept {:.0} % of their saves {when}", kept * 100.0));
        }
    }
    if largest > ENTRY_BYTES_MAX {
        problems.push(format!("flood: an entry of the log has {largest} bytes, not {ENTRY_BYTES_MAX}"));
    }
    Ok(problems)
}

/// Ends the nodes and looks at the log of the one that led.
async fn largest_entry(cluster: &mut Cluster, directory: &std::path::Path) -> Result<usize, Error> {
    let leader = cluster.wait_leader(PATIENCE).await?;
    cluster.kill_all().await?;
    let log = directory.join(format!("node-{leader}/log"));
    let looking = tokio::task::spawn_blocking(move || {
        let mut largest = 0;
        inspect(&RealVfs, &log, None, |record| {
            if record.kind == Kind::Command {
                largest = record.payload.len().max(largest);
            }
        })?;
        Ok(largest)
    });
    looking.await.expect("it does not panic").map_err(Error::Log)
}
