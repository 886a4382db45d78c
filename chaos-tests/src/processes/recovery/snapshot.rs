//! A new node gets a snapshot while clients save as much as they can.
//!
//! A snapshot once cost the clients of a busy cluster nearly half of their saves, so this part checks their throughput.

use std::time::Duration;

use tidemark_local_cluster::Host;
use tokio::time::{Instant, sleep};

use super::{
    Args, Error, SMALL_LOG, STEADY, STORED, compare, has_installed_snapshot, store, until, until_member,
};
use crate::processes::{
    measure::memory::Memory,
    process::LookError,
    servers::{PATIENCE, TimeLimits, client_of_all, mebibytes, say},
    writers::appends::Appends,
};

/// Clients keep this part of their throughput meanwhile.
const KEPT_MIN: f64 = 0.7;

/// The leader may need this much more memory than it does under the same load without a snapshot.
const GROWTH_MAX: u64 = 64 << 20;

/// With the default settings, this many events cause a purge of the log.
const EVENTS_OF_A_LOG: u64 = 1_000_000;

/// How long saves are counted before the snapshot: long enough for a compaction, which costs some of them too.
const QUIET: Duration = Duration::from_secs(20);

/// Load before that, until the log's cache and the memtables are full and what was saved before is flushed.
const WARM_UP: Duration = Duration::from_secs(20);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    // A small log is cut, and the database flushed for that, so often that compactions cost more saves than the snapshot.
    let log: &[&str] = if args.events < EVENTS_OF_A_LOG { &SMALL_LOG } else { &[] };
    let (mut cluster, _scratch) = args.servers.start(3, log, &[STORED, STEADY]).await?;
    let client = client_of_all(&cluster).await?;
    store(&client, args.events).await?;
    let leader = cluster.wait_leader(PATIENCE).await?;
    let pid = cluster.pid(leader).ok_or(LookError::NotRunning(leader))?;

    let appends = Appends::start(&client, STEADY);
    sleep(WARM_UP).await;
    let memory = Memory::watch(pid)?;
    let (quiet, ()) = appends.rates_during(sleep(QUIET)).await;
    let usual = memory.most();

    let memory = Memory::watch(pid)?;
    let new = cluster.add(Host::default())?;
    let began = Instant::now();
    cluster.start(new)?;
    let (meanwhile, installed) = appends
        .rates_during(until("the install of a snapshot", async || Ok(has_installed_snapshot(&cluster, new))))
        .await;
    installed?;
    let installed_after = began.elapsed();
    let most = memory.most();
    until_member(&client, new, "votes", |member| member.voter).await?;
    let votes_after = began.elapsed();
    drop(appends);

    let (kept, growth) = (meanwhile.mean / quiet.mean, most.saturating_sub(usual));
    say(&format!(
        "snapshot: node {new} had one of {} events after {:.1} s and voted after {:.1} s",
        args.events,
        installed_after.as_secs_f64(),
        votes_after.as_secs_f64()
    ));
    say(&format!(
        "snapshot: saves/s: {:.0} before, {:.0} meanwhile ({:.0} % of that; {:.0} in the slowest second); \
         the leader had {:.1} MiB at most before, {:.1} MiB meanwhile",
        quiet.mean,
        meanwhile.mean,
        kept * 100.0,
        meanwhile.least,
        mebibytes(usual),
        mebibytes(most)
    ));
    let mut problems = Vec::from_iter(compare("snapshot", &client).await?);
    if kept < KEPT_MIN && args.time_limits == TimeLimits::Enforce {
        problems.push(format!("snapshot: clients kept {:.0} % of their saves", kept * 100.0));
    }
    if growth > GROWTH_MAX {
        problems.push(format!("snapshot: it cost the leader {:.1} MiB of memory", mebibytes(growth)));
    }
    cluster.kill_all().await?;
    Ok(problems)
}
