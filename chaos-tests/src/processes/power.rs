//! `chaos power`: cuts the power of all nodes at once, under load, again and again. Everything acknowledged must be
//! there afterwards.

use std::{process::ExitCode, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_client::Client;
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{
    Error,
    machine::disks::{Disks, SMALL},
    servers::{self, PATIENCE, client_of_all, say},
    verify::verify,
    writers::load::Load,
};
use crate::history::History;

const BOUNDARY: &str = "powered";

/// How often the power goes.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    #[command(flatten)]
    servers: servers::Servers,
    /// How many power cuts, one after another.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    nodes: u64,
    /// Concurrent saves.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u64).range(1..=4096))]
    writers: u64,
    /// Reads everything back each time this many rounds have passed, and at the end.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    verify_every: u64,
    /// Chooses moments, and what survives of unsynced writes; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    fault: servers::SeededFault,
}

/// Runs all rounds, reports, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    let seed = args.seed.unwrap_or_else(rand::random);
    let drawn = if args.seed.is_some() { String::new() } else { format!(" --seed {seed}") };
    let servers = args.servers.clone();
    servers::judge("power", &servers, &drawn, run(args, seed))
}

async fn run(args: Args, seed: u64) -> Result<Vec<String>, Error> {
    let mut random = SmallRng::seed_from_u64(seed);
    let arguments = [SMALL.as_slice(), &args.fault.arguments()].concat();
    let (mut cluster, _scratch) = args.servers.prepare(args.nodes, &arguments)?;
    let mut disks = Disks::mount(&cluster, args.nodes, &mut random)?;
    let problems = cut_power(&args, random, &mut cluster, &mut disks).await;
    cluster.kill_all().await?;
    problems
}

async fn cut_power(
    args: &Args,
    mut random: SmallRng,
    cluster: &mut Cluster,
    disks: &mut Disks,
) -> Result<Vec<String>, Error> {
    servers::start(cluster, &[BOUNDARY]).await?;
    let client = client_of_all(cluster).await?;
    let load = Load::start(&client, BOUNDARY, args.writers, Instant::now());
    let mut problems = Vec::new();
    for round in 1..=args.rounds {
        // The writers back off after a cut. Until they resume, another cut would have no new save to lose.
        if !load.acknowledged(PATIENCE).await {
            problems.push(format!("round {round}: no save was acknowledged within {PATIENCE:?}"));
            break;
        }
        // The moment of a power cut is part of the fault, not a wait for something.
        let worked = random.random_range(Duration::from_millis(100)..Duration::from_millis(1_500));
        sleep(worked).await;
        disks.cut_power(cluster).await?;
        // It may go again while the nodes look at what the first cut has left.
        let again =
            random.random_bool(0.25).then(|| random.random_range(Duration::ZERO..Duration::from_millis(300)));
        if let Some(recovered) = again {
            (1..=args.nodes).try_for_each(|id| cluster.start(id))?;
            sleep(recovered).await;
            disks.cut_power(cluster).await?;
        }
        let began = Instant::now();
        if let Err(error) = cluster.start_all(PATIENCE).await {
            problems.push(format!("round {round}: after the power cut, {error}"));
            break;
        }
        let acknowledged = load.appends().iter().filter(|append| append.is_acknowledged()).count();
        say(&format!(
            "round {round}: cut after {} ms{}, a leader again after {} ms, {acknowledged} saves acknowledged so far",
            worked.as_millis(),
            if again.is_some() { " and while they started" } else { "" },
            began.elapsed().as_millis()
        ));
        if round == args.rounds || round % args.verify_every == 0 {
            problems.extend(look(&client, cluster, &load).await?);
            if !problems.is_empty() {
                break;
            }
        }
    }
    let refused = load.refused_for_good();
    problems.extend(refused.iter().map(|error| format!("a writer was refused for good: {error}")));
    Ok(problems)
}

/// Reads everything back.
async fn look(client: &Client, cluster: &Cluster, load: &Load) -> Result<Vec<String>, Error> {
    let _paused = load.pause().await;
    let nodes: Vec<(u64, String)> = (1..).zip(cluster.client_addresses()).collect();
    let mut history = History { appends: load.appends(), ..History::default() };
    Ok(verify(client, &nodes, BOUNDARY, &mut history).await?)
}
