//! `chaos boundaries`: measures how fast thousands of boundaries are created, what they cost, how long a start takes
//! with them, and how much the removal of a large one delays saves.

mod measures;
mod stalls;

use std::{
    path::PathBuf,
    process::ExitCode,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use tidemark_client::{Client, Discovery, EventToSave, Options, SaveRequest, v1};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tokio::time::{Instant, sleep};

use self::measures::{Figures, Measures};
use super::{
    Error, program,
    servers::{mebibytes, say},
};

/// Nodes of the cluster.
const NODES: u64 = 3;

/// Size of each node's block cache.
const BLOCK_CACHE: &str = "1 MiB";

/// How long anything may take.
const PATIENCE: Duration = Duration::from_secs(120);

/// How long a node that stops in order may take.
const STOP_PATIENCE: Duration = Duration::from_secs(30);

/// Before a look at memory: threads that had to do with a start end after ten seconds, and give back what they had.
const REST: Duration = Duration::from_secs(15);

/// How long processor time is measured on the idle cluster.
const IDLE: Duration = Duration::from_secs(10);

/// Between two looks at all boundaries.
const LIST_PAUSE: Duration = Duration::from_millis(100);

/// One look at a node that starts.
const LOOK: Duration = Duration::from_secs(1);

/// Between two such looks.
const LOOK_PAUSE: Duration = Duration::from_millis(10);

/// How many boundaries.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// Boundaries to create.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    count: u64,
    /// Creations at the same time.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=1024))]
    callers: u64,
    /// Events of the boundary whose removal is measured.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    events: u64,
    /// The storage engine of all nodes.
    #[arg(long, value_parser = ["sqlite", "rocksdb"])]
    engine: String,
    /// The `tidemark` binary; the one beside this program if not given.
    #[arg(long, value_name = "PATH")]
    tidemark: Option<PathBuf>,
}

/// Measures everything, prints it, and gives the exit code.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
pub fn main(args: Args) -> ExitCode {
    let title = format!("{} boundaries on {NODES} nodes with {}", args.count, args.engine);
    let result = tokio::runtime::Runtime::new()
        .map_err(Error::Threads)
        .and_then(|runtime| runtime.block_on(run(&args)));
    match result {
        Ok(figures) => {
            let misses = figures.misses();
            misses.iter().for_each(|miss| println!("{miss}"));
            let verdict = if misses.is_empty() { "PASS" } else { "FAIL" };
            println!("{verdict}: {title}, {} limits missed", misses.len());
            if misses.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("FAIL: {error}");
            ExitCode::from(2)
        }
    }
}

async fn run(args: &Args) -> Result<Figures, Error> {
    let scratch = Scratch::new(None, "boundaries", Keep::Remove)?;
    let options = ClusterOptions {
        program: program(args.tidemark.as_deref())?,
        directory: scratch.path().to_owned(),
        nodes: NODES,
        // A cache fills up to its size whatever is read: a small one leaves what boundaries cost.
        arguments: ["--engine", &args.engine, "--storage-block-cache-bytes", BLOCK_CACHE]
            .map(ToOwned::to_owned)
            .to_vec(),
    };
    let mut cluster = Cluster::new(options)?;
    cluster.start_all(PATIENCE).await?;
    let options = Options { request_timeout: PATIENCE, ..Options::new(cluster.client_addresses()) };
    let client = Client::connect(options).await?;

    sleep(REST).await;
    report_idle(&cluster, "without boundaries").await?;
    let before = Measures::of(&cluster)?;
    let created_per_second = create_all(&client, args).await?;
    report_memory("once they are created", &before, &Measures::of(&cluster)?, args.count);
    report_idle(&cluster, "with all boundaries").await?;
    let start = restart(&mut cluster, args.count).await?;
    // Both times after a start: caches that fill with whatever is written are no cost of an idle boundary.
    sleep(REST).await;
    let bytes_per_boundary = report_memory("after a start", &before, &Measures::of(&cluster)?, args.count);
    let stall = stalls::measure(&client, args.events).await?;
    cluster.kill_all().await?;
    Ok(Figures { created_per_second, bytes_per_boundary, start, stall })
}

fn name(number: u64) -> String {
    format!("boundary_{number}")
}

/// Creates all; boundaries per second until they are acknowledged.
async fn create_all(client: &Client, args: &Args) -> Result<f64, Error> {
    let next = AtomicU64::new(0);
    let caller = || async {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= args.count {
                return Ok::<_, Error>(());
            }
            let definition =
                v1::BoundaryDefinition { name: name(number), ..v1::BoundaryDefinition::default() };
            client.create_boundary(definition).await?;
        }
    };
    let began = Instant::now();
    try_join_all((0..args.callers).map(|_| caller())).await?;
    let acknowledged = began.elapsed();
    wait_active(client, "boundary_", args.count).await?;
    let active = began.elapsed();
    let rate = |time: Duration| args.count as f64 / time.as_secs_f64();
    say(&format!(
        "creation: {:.0}/s until acknowledged ({:.1} s), {:.0}/s until all are active ({:.1} s)",
        rate(acknowledged),
        acknowledged.as_secs_f64(),
        rate(active),
        active.as_secs_f64()
    ));
    Ok(rate(acknowledged))
}

/// Waits until `count` boundaries whose names begin with `prefix` take requests.
pub(super) async fn wait_active(client: &Client, prefix: &str, count: u64) -> Result<(), Error> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let all = client.list_boundaries().await?;
        let ours = all.iter().filter(|boundary| {
            let named = boundary.definition.as_ref().is_some_and(|found| found.name.starts_with(prefix));
            named && boundary.state() == v1::BoundaryState::Active
        });
        if ours.count() as u64 >= count {
            return Ok(());
        }
        sleep(LIST_PAUSE).await;
    }
    Err(Error::Late { what: "the provisioning of all boundaries".to_owned(), patience: PATIENCE })
}

/// Says what memory the nodes have; the most bytes per boundary.
fn report_memory(when: &str, before: &Measures, after: &Measures, count: u64) -> u64 {
    let mut most = 0;
    for (node, (before, after)) in before.resident.iter().zip(&after.resident).enumerate() {
        let each = after.saturating_sub(*before) / count;
        most = each.max(most);
        say(&format!(
            "memory of node {} {when}: {:.1} MiB without boundaries, {:.1} MiB with them, {each} bytes per boundary",
            node + 1,
            mebibytes(*before),
            mebibytes(*after)
        ));
    }
    most
}

async fn report_idle(cluster: &Cluster, when: &str) -> Result<(), Error> {
    let before = Measures::of(cluster)?;
    sleep(IDLE).await;
    let after = Measures::of(cluster)?;
    for (node, (before, cpu)) in before.cpu.iter().zip(&after.cpu).enumerate() {
        say(&format!(
            "idle node {} {when}: {} ms of processor time in {} s, {:.1} MiB",
            node + 1,
            cpu.saturating_sub(*before).as_millis(),
            IDLE.as_secs(),
            mebibytes(after.resident[node])
        ));
    }
    Ok(())
}

/// Stops all nodes in order and starts them again; how long it takes until each has taken a save.
async fn restart(cluster: &mut Cluster, count: u64) -> Result<Duration, Error> {
    let stopping = Instant::now();
    for id in 1..=NODES {
        cluster.stop(id, STOP_PATIENCE).await?;
    }
    say(&format!("stop of all nodes: {:.2} s", stopping.elapsed().as_secs_f64()));
    let began = Instant::now();
    for id in 1..=NODES {
        cluster.start(id)?;
    }
    let serving = (1..=NODES).map(|id| {
        let boundary = name(rand::random_range(0..count));
        serves(cluster.client_address(id), boundary, began)
    });
    let mut slowest = Duration::ZERO;
    for (node, served) in join_all(serving).await.into_iter().enumerate() {
        let served = served?;
        say(&format!("start of node {}: serves a save after {:.2} s", node + 1, served.as_secs_f64()));
        slowest = served.max(slowest);
    }
    Ok(slowest)
}

/// Saves to one boundary through one node until that succeeds.
async fn serves(address: String, boundary: String, since: Instant) -> Result<Duration, Error> {
    let options = Options { discovery: Discovery::GivenOnly, ..Options::new([address]) };
    while since.elapsed() < PATIENCE {
        let save = SaveRequest::new(&boundary).event(EventToSave::new("Started", &b"{}"[..])).timeout(LOOK);
        // A client remembers for a while that a node was unreachable: a fresh one does not.
        if Client::connect_lazy(options.clone())?.save(save).await.is_ok() {
            return Ok(since.elapsed());
        }
        sleep(LOOK_PAUSE).await;
    }
    Err(Error::Late { what: "a save after the start".to_owned(), patience: PATIENCE })
}
