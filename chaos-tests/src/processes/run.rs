//! `chaos run`: runs workloads on real processes under faults. Each round injects faults, repairs them, waits for the
//! clients, and checks their history with the invariants of the simulation.

pub(super) mod archive;
mod deep_proxy;
mod export;
mod fault_injector;
mod hosts;
mod members;
mod nemesis;
mod page;
mod report;
mod round;
pub(super) mod security;
mod sizes;
mod trial;
mod watch;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use serde::Serialize;
use tidemark_client::Client;
use tidemark_local_cluster::{Cluster, Keep, Scratch};
use tokio::time::Instant;

use self::{
    fault_injector::FaultInjector,
    hosts::Hosts,
    nemesis::Nemesis,
    report::Report,
    round::Round,
    sizes::{Cargo, Sizes},
    trial::Plan,
};
use super::{
    Error,
    machine::{disks::Disks, other_clock::OtherClock, wire::Wire},
    servers::{self, PATIENCE, client_of_all, say},
};

pub use self::hosts::HostsError;

/// While a majority is up and connected, saves are acknowledged again within this time.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// What clients do.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Workload {
    /// Saves, decisions on what was read, races, repeats under one key, and reads at all levels.
    Decisions,
    /// Money that is moved between accounts, each time by what both balances were.
    Ledger,
    /// Names that many clients register at the same moment, and give back.
    Registration,
    /// Boundaries that are created, filled, deleted and created again.
    Churn,
    /// Subscribers, of which some have a name, go from node to node while events are saved.
    Subscriptions,
    /// Events that happen later, are cancelled, moved, or expire.
    Schedules,
    /// Consumer groups whose consumers come and go, and fail now and then.
    Groups,
    /// Users that get a token, save with it, and lose it. Only with --secure.
    Revocations,
}

/// What to run, and what to break.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    #[command(flatten)]
    servers: servers::Servers,
    /// What clients do; several at once, separated by commas. All of it if not given.
    #[arg(long, value_enum, value_delimiter = ',')]
    workload: Vec<Workload>,
    /// What breaks; several, separated by commas, overlap.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "kill")]
    nemesis: Vec<Nemesis>,
    /// What has to cross a slow, lossy or long link, or a proxy between members. Follows from the seed if not given.
    #[arg(long, value_enum)]
    cargo: Option<Cargo>,
    /// Starts new rounds for this many seconds. A round takes about 30.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..))]
    time: u64,
    /// Nodes and clients encrypt, access is enforced, and all clients show a token.
    #[arg(long, required_if_eq("workload", "revocations"))]
    secure: bool,
    /// The nodes write an archive to a directory. It is flushed and replayed after each round.
    #[arg(long)]
    archive: bool,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(3..=9))]
    nodes: u64,
    /// Whether a slow recovery of writes fails the run. Times mean little on a busy machine, so `report` fails it
    /// only for a standstill, or for a false status that lasts.
    #[arg(long, value_enum, default_value_t = servers::TimeLimits::Enforce)]
    time_limits: servers::TimeLimits,
    /// Chooses what clients do and what breaks when; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Writes `index.html`, `report.json` and `history.ndjson` into this directory, and the logs of all nodes if the run fails.
    #[arg(long, value_name = "DIRECTORY")]
    report: Option<PathBuf>,
    #[command(flatten)]
    fault: servers::SeededFault,
}

/// Runs all rounds, reports, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    let seed = args.seed.unwrap_or_else(rand::random);
    let drawn = if args.seed.is_some() { String::new() } else { format!(" --seed {seed}") };
    let servers = args.servers.clone();
    servers::judge("run", &servers, &drawn, run(args, seed))
}

async fn run(mut args: Args, seed: u64) -> Result<Vec<String>, Error> {
    if args.workload.is_empty() {
        args.workload = <Workload as clap::ValueEnum>::value_variants().to_vec();
        args.workload.retain(|workload| args.secure || *workload != Workload::Revocations);
    }
    let mut random = SmallRng::seed_from_u64(seed);
    let needs_hosts = args.nemesis.iter().any(|nemesis| nemesis.needs_hosts());
    // The network between hosts of their own is as private as loopback.
    let mut arguments = if needs_hosts || args.secure { vec!["--insecure"] } else { Vec::new() };
    let needs_disks = args.nemesis.iter().any(|nemesis| nemesis.needs_disks());
    let plan = plan(&args, seed, needs_disks);
    arguments.extend(plan.sizes.flags());
    arguments.extend(args.fault.arguments());
    let certificates = Scratch::new(None, "certificates", Keep::Remove)?;
    let securing = security::arguments(certificates.path());
    arguments.extend(securing.iter().map(String::as_str).filter(|_| args.secure));
    let archive_dir = Scratch::new(None, "archive", Keep::Remove)?;
    let archiving =
        if args.archive { archive::prepare(&args.servers, archive_dir.path()).await? } else { Vec::new() };
    arguments.extend(archiving.iter().map(String::as_str));
    let (mut cluster, scratch) = args.servers.prepare(args.nodes, &arguments)?;
    cluster.alternate_threads();
    cluster.serve_metrics()?;
    let needs_wire = args.nemesis.iter().any(|nemesis| nemesis.needs_wire());
    let wire = needs_wire.then(|| Wire::start(scratch.path())).transpose().map_err(HostsError::Wire)?;
    let hosts = needs_hosts.then(|| Hosts::new(args.nodes, wire)).transpose()?;
    for id in 1..=args.nodes {
        if let Some(hosts) = &hosts {
            cluster.set_host(id, hosts.host(id));
        }
    }
    let disks = needs_disks.then(|| Disks::mount(&cluster, args.nodes, &mut random)).transpose()?;
    let clock = clock(&args, &scratch).await?;
    if args.secure {
        // Also for nodes that join later.
        let of_hosts = hosts.iter().flat_map(|hosts| (1..100).map(|id| hosts.address(id).to_string()));
        let addresses: Vec<_> = of_hosts.chain(["127.0.0.1".to_owned()]).collect();
        let failed = |source| Error::Report { path: certificates.path().to_owned(), source };
        security::write_certificates(certificates.path(), &addresses).map_err(failed)?;
        cluster.join_at_peer_addresses();
    }
    cluster.start_all(PATIENCE).await?;
    if args.secure {
        security::enforce(&cluster, certificates.path()).await?;
    }
    let client = client_of_all(&cluster).await?;
    if args.archive {
        archive::start(&client).await?;
    }
    let (nemeses, seed_of_faults) = (args.nemesis.clone(), random.random());
    let mut injector = FaultInjector::new(nemeses, plan, seed_of_faults, hosts, disks, clock, client.clone());
    let rounds = rounds(&args, &archiving, random, &mut cluster, &client, &mut injector).await;
    cluster.kill_all().await?;
    let report = rounds.map(|rounds| Report::new(&args, seed, rounds));
    if let Some(directory) = &args.report {
        let failed = |source| Error::Report { path: directory.clone(), source };
        if !report.as_ref().is_ok_and(|report| report.summary.passed) {
            report::keep_logs(scratch.path(), directory).map_err(failed)?;
        }
        if let Ok(report) = &report {
            report.write(directory).map_err(failed)?;
        }
    }
    let report = report?;
    report.shown().iter().for_each(|line| say(line));
    if let Some(directory) = &args.report {
        say(&format!("report: {}", directory.join("index.html").display()));
    }
    Ok(report.problems)
}

/// Chooses the cargo, and the limits under which it comes about.
fn plan(args: &Args, seed: u64, needs_disks: bool) -> Plan {
    let cargos = <Cargo as clap::ValueEnum>::value_variants();
    let cargo = args.cargo.unwrap_or(cargos[(seed % cargos.len() as u64) as usize]);
    let ships_snapshots =
        cargo == Cargo::Snapshot && args.nemesis.iter().any(|nemesis| nemesis.ships_cargo());
    let sizes = match (needs_disks, ships_snapshots) {
        (true, _) => Sizes::Small,
        (false, true) => Sizes::ShortLog,
        (false, false) => Sizes::Default,
    };
    Plan { cargo, sizes, tolerance: args.time_limits.tolerance() }
}

/// New rounds as long as there is time and nothing is wrong.
async fn rounds(
    args: &Args,
    archiving: &[String],
    mut random: SmallRng,
    cluster: &mut Cluster,
    client: &Client,
    injector: &mut FaultInjector,
) -> Result<Vec<Round>, Error> {
    let (until, mut rounds) = (Instant::now() + Duration::from_secs(args.time), Vec::new());
    while rounds.is_empty() || Instant::now() < until {
        let number = rounds.len() + 1;
        let mut round =
            Round::run(number, &args.workload, random.random(), cluster, client, injector).await?;
        if args.archive
            && let Err(error) = archive::verify(&args.servers, client, archiving).await
        {
            round.problems.push(error.to_string());
        }
        say(&format!("round {number}: {}", round.shown()));
        for fault in round.faults.iter().filter(|fault| fault.nemesis.long_fault().is_some()) {
            say(&format!("  {}: {}, for {:.1?}", fault.nemesis, fault.what, fault.ended - fault.began));
        }
        let is_good = round.problems.is_empty();
        rounds.push(round);
        if !is_good {
            break;
        }
    }
    Ok(rounds)
}

async fn clock(args: &Args, scratch: &Scratch) -> Result<Option<OtherClock>, Error> {
    if !args.nemesis.contains(&Nemesis::Clock) {
        return Ok(None);
    }
    let clock = OtherClock::compile(scratch.path()).await;
    clock.map(Some).map_err(Error::Clock)
}
