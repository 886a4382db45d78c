//! Measures the cost of idle subscriptions.

use std::time::Duration;

use futures::future::try_join_all;
use tidemark_client::{Client, EventToSave, Received, SaveRequest, Subscription};
use tidemark_local_cluster::Cluster;
use tokio::time::sleep;

use super::{Args, BOUNDARY, Error, everything};
use crate::processes::{
    process::{self, LookError},
    servers::{client_of, say},
};

/// All of them together take less than this part of one core.
const CORE_MAX: f64 = 0.02;

/// Each takes less than this of the node's memory.
const BYTES_MAX: u64 = 20 << 10;

/// Clients, each with a connection of its own.
const CLIENTS: u64 = 10;

/// How long processor time is measured: a few heartbeats.
const WATCHED: Duration = Duration::from_secs(30);

/// Before memory is looked at.
const REST: Duration = Duration::from_secs(5);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(1, &[], &[BOUNDARY]).await?;
    let client = client_of(cluster.client_addresses()).await?;
    client.save(SaveRequest::new(BOUNDARY).event(EventToSave::new("First", &b"{}"[..]))).await?;
    // What the first ones make the node allocate is not theirs alone.
    let warm = subscribe(&cluster, CLIENTS).await?;
    sleep(REST).await;
    let before = look(&cluster).await?;
    let all = subscribe(&cluster, args.idle).await?;
    sleep(REST).await;
    let after = look(&cluster).await?;
    let each = after.resident.saturating_sub(before.resident) / args.idle;
    let core = (after.cpu.saturating_sub(before.cpu)).as_secs_f64() / WATCHED.as_secs_f64();
    say(&format!(
        "{} idle subscriptions over {CLIENTS} connections: {:.2} % of one core ({} ms without, {} ms with them in {} s), \
         {each} bytes each",
        args.idle,
        core * 100.0,
        before.cpu.as_millis(),
        after.cpu.as_millis(),
        WATCHED.as_secs()
    ));
    drop((warm, all));
    cluster.kill_all().await?;
    let mut misses = Vec::new();
    if core >= CORE_MAX {
        misses.push(format!("idle subscriptions take {:.2} % of one core", core * 100.0));
    }
    if each >= BYTES_MAX {
        misses.push(format!("an idle subscription takes {each} bytes, not less than {BYTES_MAX}"));
    }
    Ok(misses)
}

/// That many subscriptions, each of which has everything, kept alive by tasks of their own.
async fn subscribe(cluster: &Cluster, count: u64) -> Result<Vec<Kept>, Error> {
    let clients: Vec<Client> =
        try_join_all((0..CLIENTS).map(|_| client_of(cluster.client_addresses()))).await?;
    let mut kept = Vec::new();
    for number in 0..count {
        let mut subscription = clients[(number % CLIENTS) as usize].subscribe(everything());
        while !matches!(subscription.next().await?, Received::CaughtUp { .. }) {}
        kept.push(Kept(tokio::spawn(keep(subscription))));
    }
    Ok(kept)
}

async fn keep(mut subscription: Subscription) {
    while subscription.next().await.is_ok() {}
}

/// A subscription that ends when this is dropped.
struct Kept(tokio::task::JoinHandle<()>);

impl Drop for Kept {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Look {
    resident: u64,
    /// In the time that it is watched.
    cpu: Duration,
}

async fn look(cluster: &Cluster) -> Result<Look, Error> {
    let pid = cluster.pid(1).ok_or(LookError::NotRunning(1))?;
    let resident = process::resident_bytes(pid)?;
    let before = process::cpu_time(pid)?;
    sleep(WATCHED).await;
    Ok(Look { resident, cpu: process::cpu_time(pid)?.saturating_sub(before) })
}
