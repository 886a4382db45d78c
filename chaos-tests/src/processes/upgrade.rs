//! `chaos upgrade`: upgrades a cluster under load, one node after the other: forward, back, and forward again, stopped
//! in order or killed, until its members agree on everything that the newer program can do. If the older one has an
//! archive, a standby changes its program before the members, and is promoted at the end.

mod standby;

use std::{ops::Range, path::PathBuf, process::ExitCode, time::Duration};

use clap::ValueEnum;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_client::{Client, Options, v1};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tidemark_state_machine::command::{FEATURE_LEVEL, FEATURE_LEVEL_BASELINE};
use tokio::time::Instant;

use self::standby::Standby;
use super::{
    Error,
    measure::probe,
    program,
    verify::verify,
    writers::load::{Load, silences},
};
use crate::history::{History, Outcome};

/// How long a node may take to start, to stop or to serve again.
const PATIENCE: Duration = Duration::from_secs(60);

/// Between two looks at the cluster.
const PAUSE: Duration = Duration::from_millis(50);

const NODES: u64 = 3;

const BOUNDARY: &str = "upgraded";

/// What to upgrade, and how often.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// The older `tidemark` binary.
    #[arg(long, value_name = "PATH")]
    from: PathBuf,
    /// The newer `tidemark` binary; the one beside this program if not given.
    #[arg(long, value_name = "PATH")]
    tidemark: Option<PathBuf>,
    /// Upgrades, each of a cluster of its own.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// The storage engines of the nodes.
    #[arg(long, value_enum)]
    engine: Engines,
    /// Replaces the program of all nodes at once, and never goes back: for programs that a newer one can only follow.
    #[arg(long)]
    at_once: bool,
    /// Concurrent saves.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u64).range(1..=4096))]
    writers: u64,
    /// Chooses who is replaced when, and how; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Keeps data directories and logs.
    #[arg(long)]
    keep: bool,
}

/// Which engine each node has.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Engines {
    Sqlite,
    Rocksdb,
    /// Every second node has another one.
    Mixed,
}

impl Engines {
    fn of(self, node: u64) -> &'static str {
        match self {
            Self::Sqlite => "sqlite",
            Self::Rocksdb => "rocksdb",
            Self::Mixed if node.is_multiple_of(2) => "rocksdb",
            Self::Mixed => "sqlite",
        }
    }
}

/// What a node runs, and up to which feature level.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Build {
    program: PathBuf,
    /// Nothing: all that it can do.
    held_at: Option<u32>,
}

/// Runs the upgrades and reports.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
pub fn main(args: Args) -> ExitCode {
    let seed = args.seed.unwrap_or_else(rand::random);
    let mut failed = false;
    for round in 0..args.rounds {
        let seed = seed.wrapping_add(round);
        let result = tokio::runtime::Runtime::new()
            .map_err(Error::Threads)
            .and_then(|runtime| runtime.block_on(Upgrade::run(&args, seed)));
        let reproduce = || {
            let engine = args.engine.to_possible_value().expect("no engine is hidden");
            let at_once = if args.at_once { " --at-once" } else { "" };
            format!(
                "REPRODUCE: chaos upgrade --from {} --engine {}{at_once} --writers {} --seed {seed}",
                args.from.display(),
                engine.get_name(),
                args.writers
            )
        };
        match result {
            Ok(report) => {
                println!("{}", report.text(round + 1));
                if !report.problems.is_empty() {
                    report.problems.iter().for_each(|problem| println!("{problem}"));
                    println!("{}", reproduce());
                    failed = true;
                }
            }
            Err(error) => {
                eprintln!("{}\nFAIL: {error}", reproduce());
                return ExitCode::from(2);
            }
        }
    }
    println!("{}", if failed { "FAIL" } else { "PASS" });
    if failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

struct Report {
    replaced: u32,
    killed: u32,
    acknowledged: usize,
    unknown: usize,
    longest_silence: Option<Duration>,
    feature_level: u32,
    problems: Vec<String>,
}

impl Report {
    fn text(&self, round: u64) -> String {
        let Self { replaced, killed, acknowledged, unknown, feature_level, .. } = self;
        let silence_ms = self.longest_silence.unwrap_or_default().as_millis();
        format!(
            "upgrade {round}: {replaced} replacements, {killed} of them after a kill; {acknowledged} saves acknowledged, \
             {unknown} of unknown outcome, the longest time without one {silence_ms} ms; feature level {feature_level}"
        )
    }
}

struct Upgrade {
    engines: Engines,
    random: SmallRng,
    cluster: Cluster,
    standby: Option<Standby>,
    client: Client,
    load: Load,
    start: Instant,
    /// When the load went on after each of its pauses for a verification.
    resumed: Vec<Duration>,
    replaced: u32,
    killed: u32,
    problems: Vec<String>,
}

impl Upgrade {
    async fn run(args: &Args, seed: u64) -> Result<Report, Error> {
        let keep = if args.keep { Keep::Keep } else { Keep::Remove };
        let scratch = Scratch::new(None, "upgrade", keep)?;
        let from = program(Some(&args.from))?;
        let standby = Standby::prepare(&from, args.engine.of(NODES + 1), scratch.path()).await?;
        // The way back is open as long as no member lets newer commands into the log.
        let held_at = (!args.at_once).then_some(FEATURE_LEVEL_BASELINE);
        let old = Build { program: from, held_at };
        let new = Build { program: program(args.tidemark.as_deref())?, held_at };
        let mut upgrade = Self::prepare(args, seed, &old, standby, &scratch).await?;
        if args.at_once {
            upgrade.replace_at_once(&new).await?;
            upgrade.verify().await?;
        } else {
            for build in [&new, &old, &new, &Build { held_at: None, ..new.clone() }] {
                upgrade.replace_all(build).await?;
                upgrade.verify().await?;
            }
        }
        let feature_level = upgrade.agreed().await?;
        let _paused = upgrade.load.pause().await;
        upgrade.promote().await?;
        let report = upgrade.report(feature_level);
        upgrade.cluster.kill_all().await?;
        Ok(report)
    }

    async fn prepare(
        args: &Args,
        seed: u64,
        old: &Build,
        mut standby: Option<Standby>,
        scratch: &Scratch,
    ) -> Result<Self, Error> {
        let options = ClusterOptions {
            program: old.program.clone(),
            directory: scratch.path().to_owned(),
            nodes: NODES,
            arguments: standby.iter().flat_map(|standby| standby.flags.clone()).collect(),
        };
        let mut cluster = Cluster::new(options)?;
        for node in 1..=NODES {
            cluster.set_variables(node, variables(args.engine, node, old));
        }
        cluster.start_all(PATIENCE).await?;
        let client = Client::connect(Options::new(cluster.client_addresses())).await?;
        let definition = v1::BoundaryDefinition { name: BOUNDARY.to_owned(), ..Default::default() };
        client.create_boundary(definition).await?;
        if let Some(standby) = &mut standby {
            standby.start(&client).await?;
        }
        let start = Instant::now();
        let load = Load::start(&client, BOUNDARY, args.writers, start);
        let random = SmallRng::seed_from_u64(seed);
        Ok(Self {
            engines: args.engine,
            random,
            cluster,
            standby,
            client,
            load,
            start,
            resumed: Vec::new(),
            replaced: 0,
            killed: 0,
            problems: Vec::new(),
        })
    }

    /// Replaces the program of every node, the leader's last.
    async fn replace_all(&mut self, build: &Build) -> Result<(), Error> {
        self.replace_standby(build).await?;
        let mut waiting: Vec<u64> = (1..=NODES).collect();
        while !waiting.is_empty() {
            // The moment is part of the upgrade, not a wait for something.
            let moment = self.random.random_range(Duration::from_millis(100)..Duration::from_millis(1_000));
            tokio::time::sleep(moment).await;
            let leader = self.cluster.wait_leader(PATIENCE).await?;
            let followers: Vec<u64> = waiting.iter().copied().filter(|node| *node != leader).collect();
            let node = match &followers[..] {
                [] => leader,
                followers => followers[self.random.random_range(0..followers.len())],
            };
            self.replace(node, build).await?;
            waiting.retain(|other| *other != node);
        }
        Ok(())
    }

    /// Replaces the programs while nothing runs.
    async fn replace_at_once(&mut self, build: &Build) -> Result<(), Error> {
        self.load.acknowledged(PATIENCE).await;
        self.replace_standby(build).await?;
        for node in 1..=NODES {
            tokio::time::sleep(self.random.random_range(Duration::ZERO..Duration::from_millis(500))).await;
            self.end(node, build).await?;
        }
        self.cluster.start_all(PATIENCE).await?;
        self.load.acknowledged(PATIENCE).await;
        Ok(())
    }

    async fn replace_standby(&mut self, build: &Build) -> Result<(), Error> {
        let Some(standby) = &mut self.standby else { return Ok(()) };
        standby.replace(&build.program).await
    }

    async fn promote(&mut self) -> Result<(), Error> {
        let Some(standby) = self.standby.take() else { return Ok(()) };
        let history = History { appends: self.load.appends(), ..History::default() };
        self.problems.extend(standby.promote(&self.client, history).await?);
        let give_up = Instant::now() + PATIENCE;
        for node in 1..=NODES {
            while self.cluster.ended(node)?.is_none() {
                if Instant::now() >= give_up {
                    self.problems.push(format!("node {node} still runs after the promotion"));
                    break;
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Ends a node, which has another program from then on.
    async fn end(&mut self, node: u64, build: &Build) -> Result<(), Error> {
        if self.random.random_bool(0.5) {
            self.cluster.kill(node).await?;
            self.killed += 1;
        } else if let Some(status) = self.cluster.stop(node, PATIENCE).await?
            && !status.success()
        {
            self.problems.push(format!("node {node} was stopped and ended with {status}"));
        }
        self.cluster.set_program(node, build.program.clone());
        self.cluster.set_variables(node, variables(self.engines, node, build));
        self.replaced += 1;
        Ok(())
    }

    async fn replace(&mut self, node: u64, build: &Build) -> Result<(), Error> {
        self.end(node, build).await?;
        self.cluster.start(node)?;
        self.cluster.wait_ready(node, PATIENCE).await?;
        let address = self.cluster.client_address(node);
        if probe::serves(&address, BOUNDARY, Instant::now()).await?.is_none() {
            self.problems.push(format!("node {node} does not serve after its program was replaced"));
        }
        Ok(())
    }

    /// Waits until the members agree on what the newer program can do.
    async fn agreed(&mut self) -> Result<u32, Error> {
        let give_up = Instant::now() + PATIENCE;
        loop {
            let level = self.client.cluster_info().await?.feature_level;
            if level == FEATURE_LEVEL {
                return Ok(level);
            }
            if Instant::now() >= give_up {
                self.problems.push(format!("the members agree on level {level}, not {FEATURE_LEVEL}"));
                return Ok(level);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn verify(&mut self) -> Result<(), Error> {
        let _paused = self.load.pause().await;
        let nodes: Vec<(u64, String)> = (1..=NODES).map(|id| (id, self.cluster.client_address(id))).collect();
        let mut history = History { appends: self.load.appends(), ..History::default() };
        self.problems.extend(verify(&self.client, &nodes, BOUNDARY, &mut history).await?);
        self.resumed.push(self.start.elapsed());
        Ok(())
    }

    fn report(&mut self, feature_level: u32) -> Report {
        let appends = self.load.appends();
        let refused = self.load.refused_for_good();
        self.problems.extend(refused.iter().map(|error| format!("a writer was refused: {error}")));
        let acknowledged = appends.iter().filter(|append| append.is_acknowledged()).count();
        if acknowledged == 0 {
            self.problems.push("nothing was acknowledged: the run proves nothing".to_owned());
        }
        let whole: Range<Duration> = Duration::ZERO..self.start.elapsed();
        let is_unplanned = |silence: &Range<Duration>| !self.resumed.iter().any(|at| silence.contains(at));
        let unplanned = silences(&appends, whole).into_iter().flatten().filter(is_unplanned);
        Report {
            replaced: self.replaced,
            killed: self.killed,
            acknowledged,
            unknown: appends.iter().filter(|append| matches!(append.outcome, Outcome::Unknown)).count(),
            longest_silence: unplanned.map(|silence| silence.end - silence.start).max(),
            feature_level,
            problems: std::mem::take(&mut self.problems),
        }
    }
}

fn variables(engines: Engines, node: u64, build: &Build) -> Vec<(String, String)> {
    let engine = ("TIDEMARK_ENGINE".to_owned(), engines.of(node).to_owned());
    let held_at = build.held_at.map(|level| ("TIDEMARK_CLUSTER_FEATURE_LEVEL".to_owned(), level.to_string()));
    [Some(engine), held_at].into_iter().flatten().collect()
}
