//! `chaos recovery`: measures how a cluster recovers when a node needs a snapshot, is replaced, loses its volume or has a full
//! disk, and when it is restored from a backup.

mod backup;
mod disk_full;
mod installs;
mod replace;
mod small_disk;
mod snapshot;
mod volumes;

use std::{process::ExitCode, time::Duration};

use tidemark_client::{Client, EventToSave, SaveRequest, v1::MemberInfo};
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{
    Error,
    servers::{self, PATIENCE, Servers, TimeLimits, say},
    verify,
    writers::filling::fill,
};

/// The boundary that is filled before anything happens.
const STORED: &str = "stored";

/// The boundary that clients save to meanwhile.
const STEADY: &str = "steady";

/// Segments of the log are so small that few events are enough to have it cut. Its cache has what is kept of it, as it has with
/// the defaults: otherwise it would grow while a snapshot keeps the log from being cut.
const SMALL_LOG: [&str; 8] = [
    "--limits-max-event-bytes=256 KiB",
    "--limits-max-save-bytes=512 KiB",
    "--sequencer-entry-bytes=512 KiB",
    "--limits-max-entry-bytes=1 MiB",
    "--raft-segment-bytes=4 MiB",
    "--raft-snapshot-log-bytes=8 MiB",
    "--raft-keep-log-bytes=4 MiB",
    "--raft-log-cache-bytes=4 MiB",
];

/// While a majority is up, saves are acknowledged again within this time.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// Between two looks at something that is to come.
const LOOK: Duration = Duration::from_millis(50);

/// What to do.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// The parts to run; all if none is named.
    #[arg(long = "part", value_enum, value_name = "PART")]
    parts: Vec<Part>,
    /// Events that are stored before, 256 bytes of data each.
    #[arg(long, default_value_t = 1_000_898, value_parser = clap::value_parser!(u64).range(50_000..))]
    events: u64,
    /// Whether times and rates that miss their limits fail the run. They mean little on a busy machine.
    #[arg(long, value_enum, default_value_t = TimeLimits::Enforce)]
    time_limits: TimeLimits,
    #[command(flatten)]
    servers: Servers,
}

/// A part of the run.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// A new node gets a snapshot while clients save.
    Snapshot,
    /// A node is killed at ten points of the install of a snapshot.
    Installs,
    /// Each node is replaced by a new one while clients save and read.
    Replace,
    /// One node loses its volume five times while clients save, and nobody helps.
    Volumes,
    /// The disk of a node is full, while it follows and while it leads; needs root.
    DiskFull,
    /// A backup that is taken while clients save begins a new cluster.
    Backup,
}

impl Part {
    const ALL: [Self; 6] =
        [Self::Snapshot, Self::Installs, Self::Replace, Self::Volumes, Self::DiskFull, Self::Backup];
}

/// Runs the parts, prints what they find, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    servers::judge("recovery", &args.servers, "", run(&args))
}

async fn run(args: &Args) -> Result<Vec<String>, Error> {
    let parts = if args.parts.is_empty() { &Part::ALL[..] } else { &args.parts };
    let mut problems = Vec::new();
    for part in parts {
        problems.extend(match part {
            Part::Snapshot => snapshot::measure(args).await?,
            Part::Installs => installs::measure(args).await?,
            Part::Replace => replace::measure(args).await?,
            Part::Volumes => volumes::measure(args).await?,
            Part::DiskFull => disk_full::measure(args).await?,
            Part::Backup => backup::measure(args).await?,
        });
    }
    Ok(problems)
}

/// An event with the given number of unique 64-character blocks, which neither the engine nor a snapshot can compress
/// away.
fn event(number: u64, hashes: u64) -> EventToSave {
    let text = |part: u64| blake3::hash(&(number * hashes + part).to_le_bytes()).to_hex().to_string();
    let text: String = (0..hashes).map(text).collect();
    EventToSave::new("Stored", format!("{{\"number\":{number},\"text\":\"{text}\"}}"))
}

/// Saves events and waits until the leader's log is purged, so that a node with an empty log needs a snapshot.
async fn store(client: &Client, events: u64) -> Result<(), Error> {
    let save = |numbers: std::ops::Range<u64>| {
        SaveRequest::new(STORED).events(numbers.map(|number| event(number, 3)))
    };
    let took = fill(client, events, save).await?;
    until("a cut of the log", async || {
        let info = client.cluster_info().await?;
        let leader = info.members.iter().find(|member| member.node_id == info.leader_id);
        Ok(leader.is_some_and(|leader| leader.first_log_index > 1))
    })
    .await?;
    say(&format!("saved {events} events in {:.1} s", took.as_secs_f64()));
    Ok(())
}

/// Waits until the condition holds.
async fn until(what: &str, is_so: impl AsyncFn() -> Result<bool, Error>) -> Result<(), Error> {
    let give_up = Instant::now() + PATIENCE;
    while !is_so().await? {
        if Instant::now() >= give_up {
            return Err(Error::Late { what: what.to_owned(), patience: PATIENCE });
        }
        sleep(LOOK).await;
    }
    Ok(())
}

/// Waits until the cluster says this of a member.
async fn until_member(
    client: &Client,
    node_id: u64,
    what: &str,
    is_so: impl Fn(&MemberInfo) -> bool,
) -> Result<(), Error> {
    until(&format!("node {node_id} {what}"), async || {
        let info = client.cluster_info().await?;
        Ok(info.members.iter().any(|member| member.node_id == node_id && is_so(member)))
    })
    .await
}

/// Under load, a member that lags by no more than this many entries is up to date.
const LAG_ENTRIES: u64 = 64;

/// Whether a member has what the leader has, but for the last moment.
pub(super) fn has_caught_up(member: &MemberInfo) -> bool {
    member.reachable && member.applied_index > 0 && member.lag_entries <= LAG_ENTRIES
}

/// Whether a node's state came from a snapshot.
fn has_installed_snapshot(cluster: &Cluster, id: u64) -> bool {
    // The pointer names the database in use; the first one is that of a node that has only applied entries.
    let pointer = std::fs::read_to_string(cluster.data_dir(id).join("kv/CURRENT"));
    pointer.is_ok_and(|database| database.trim_end() != "db-1")
}

/// Whether all replicas hold the same.
async fn compare(part: &str, client: &Client) -> Result<Option<String>, Error> {
    let compared = verify::compare(client, PATIENCE).await?;
    Ok((!compared.equal).then(|| format!("{part}: the replicas differ: {:?}", compared.replicas)))
}
