//! `chaos relay`: runs relays under load, while nodes die or stand still and NATS is stopped, slowed and cut off: the
//! stream must hold every event once, in order.

mod hints;
mod independence;
pub mod judge;
pub mod nats;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use futures::TryStreamExt;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_client::{Client, Options, v1};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tokio::time::{Instant, sleep};

use self::{judge::Expected, nats::NatsServer};
use super::{
    Error,
    process::{self, LookError, Signal},
    program,
    proxy::{Proxy, Way},
    servers::say,
    writers::load::Load,
};

/// Nodes of the cluster.
const NODES: u64 = 3;

/// How long anything may take.
const PATIENCE: Duration = Duration::from_secs(60);

const BOUNDARY: &str = "relayed";

/// The stream of that boundary.
const STREAM: &str = "TIDEMARK_relayed";

/// The lease duration: short, so that another node takes a relay over quickly.
const LEASE_MS: &str = "1000";

/// The interval between renewals.
const RENEW_MS: &str = "250";

/// How long an interruption lasts: longer than a lease.
const ABSENCE: Duration = Duration::from_millis(2_000);

/// Load between two interruptions, at most.
const QUIET_MAX: Duration = Duration::from_millis(900);

/// Of a slow way to NATS, in each direction.
const SLOW: Duration = Duration::from_millis(400);

/// Writers of the load.
const WRITERS: u64 = 8;

/// Between two looks.
const LOOK: Duration = Duration::from_millis(50);

/// What to do.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// The parts to run; all if none is named.
    #[arg(long = "part", value_enum, value_name = "PART")]
    parts: Vec<Part>,
    /// Interruptions of each kind.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// The storage engine of all nodes.
    #[arg(long, value_parser = ["sqlite", "rocksdb"])]
    engine: String,
    /// The `nats-server` to publish to.
    #[arg(long, default_value = "nats-server", value_name = "PATH")]
    nats: PathBuf,
    /// The `tidemark` binary; the one beside this program if not given.
    #[arg(long, value_name = "PATH")]
    tidemark: Option<PathBuf>,
    /// Chooses moments; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
}

/// A part of the run.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Nodes and NATS are interrupted under load.
    Interruptions,
    /// The holder of a relay of hints is paused.
    Hints,
    /// Saves with NATS never configured, stopped and slow.
    Independence,
}

/// What is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interruption {
    LeaderKilled,
    HolderKilled,
    HolderPaused,
    NatsKilled,
    NatsCutOff,
    NatsSlow,
}

const INTERRUPTIONS: [Interruption; 6] = [
    Interruption::LeaderKilled,
    Interruption::HolderKilled,
    Interruption::HolderPaused,
    Interruption::NatsKilled,
    Interruption::NatsCutOff,
    Interruption::NatsSlow,
];

/// Runs the parts, prints what they find, and gives the exit code.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
pub fn main(args: Args) -> ExitCode {
    let seed = args.seed.unwrap_or_else(rand::random);
    let title = format!("relays to {} with {}, seed {seed}", args.nats.display(), args.engine);
    let result = tokio::runtime::Runtime::new()
        .map_err(Error::Threads)
        .and_then(|runtime| runtime.block_on(run(&args, seed)));
    match result {
        Ok(problems) => {
            problems.iter().for_each(|problem| println!("{problem}"));
            let verdict = if problems.is_empty() { "PASS" } else { "FAIL" };
            println!("{verdict}: {title}, {} problems", problems.len());
            if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("FAIL: {title}: {error}");
            ExitCode::from(2)
        }
    }
}

async fn run(args: &Args, seed: u64) -> Result<Vec<String>, Error> {
    let parts = if args.parts.is_empty() {
        &[Part::Interruptions, Part::Hints, Part::Independence][..]
    } else {
        &args.parts
    };
    let mut random = SmallRng::seed_from_u64(seed);
    let mut problems = Vec::new();
    for part in parts {
        problems.extend(match part {
            Part::Interruptions => Relayed::run(args, &mut random).await?,
            Part::Hints => hints::run(args, &mut random).await?,
            Part::Independence => independence::measure(args).await?,
        });
    }
    Ok(problems)
}

struct Relayed {
    cluster: Cluster,
    client: Client,
    nats: NatsServer,
    proxy: Proxy,
    load: Load,
}

impl Relayed {
    async fn run(args: &Args, random: &mut SmallRng) -> Result<Vec<String>, Error> {
        let scratch = Scratch::new(None, "relay", Keep::Remove)?;
        let mut relayed = Self::prepare(args, "event", &scratch).await?;
        for interruption in INTERRUPTIONS {
            let mut delays = Vec::new();
            for _ in 0..args.rounds {
                delays.push(relayed.interrupt(interruption, random).await?);
            }
            delays.sort_unstable();
            say(&format!(
                "{interruption:?}: {} times, the stream went on after {:.2} s (median), {:.2} s (longest)",
                delays.len(),
                delays[delays.len() / 2].as_secs_f64(),
                delays[delays.len() - 1].as_secs_f64()
            ));
        }
        let problems = relayed.judge().await?;
        relayed.cluster.kill_all().await?;
        Ok(problems)
    }

    async fn prepare(args: &Args, mode: &str, scratch: &Scratch) -> Result<Self, Error> {
        let nats = NatsServer::start(&args.nats, &scratch.path().join("nats")).await?;
        let proxy = Proxy::start(nats.address(), Way::Open(Duration::ZERO)).map_err(Error::Nats)?;
        let url = format!("nats://{}", proxy.address());
        let arguments = [
            "--engine",
            &args.engine,
            "--leases-duration-ms",
            LEASE_MS,
            "--leases-renew-ms",
            RENEW_MS,
            "--nats-url",
            &url,
            "--nats-mode",
            mode,
        ];
        let mut cluster = Cluster::new(ClusterOptions {
            program: program(args.tidemark.as_deref())?,
            directory: scratch.path().join("nodes"),
            nodes: NODES,
            arguments: arguments.map(ToOwned::to_owned).to_vec(),
        })?;
        cluster.start_all(PATIENCE).await?;
        let options = Options { request_timeout: PATIENCE, ..Options::new(cluster.client_addresses()) };
        let client = Client::connect(options).await?;
        let definition =
            v1::BoundaryDefinition { name: BOUNDARY.to_owned(), ..v1::BoundaryDefinition::default() };
        client.create_boundary(definition).await?;
        let load = Load::start(&client, BOUNDARY, WRITERS, Instant::now());
        Ok(Self { cluster, client, nats, proxy, load })
    }

    /// Interrupts something for a while; how long it takes from then on until the stream goes on.
    async fn interrupt(
        &mut self,
        interruption: Interruption,
        random: &mut SmallRng,
    ) -> Result<Duration, Error> {
        // The moment is part of the fault.
        sleep(random.random_range(Duration::ZERO..QUIET_MAX)).await;
        match interruption {
            Interruption::LeaderKilled => {
                let leader = self.cluster.wait_leader(PATIENCE).await?;
                self.kill(leader).await?;
            }
            Interruption::HolderKilled => {
                let holder = self.holder().await?;
                self.kill(holder).await?;
            }
            Interruption::HolderPaused => {
                let holder = self.holder().await?;
                let pid = self.cluster.pid(holder).ok_or(LookError::NotRunning(holder))?;
                process::signal(pid, Signal::Stop)?;
                sleep(ABSENCE).await;
                process::signal(pid, Signal::Continue)?;
            }
            Interruption::NatsKilled => {
                self.nats.kill().await?;
                sleep(ABSENCE / 2).await;
                self.nats.start_again().await?;
            }
            Interruption::NatsCutOff => {
                self.proxy.set(Way::Cut);
                sleep(ABSENCE / 2).await;
                self.proxy.set(Way::Open(Duration::ZERO));
            }
            Interruption::NatsSlow => {
                self.proxy.set(Way::Open(SLOW));
                sleep(ABSENCE / 2).await;
                self.proxy.set(Way::Open(Duration::ZERO));
            }
        }
        self.goes_on().await
    }

    async fn kill(&mut self, node: u64) -> Result<(), Error> {
        self.cluster.kill(node).await?;
        sleep(ABSENCE).await;
        self.cluster.start(node)?;
        Ok(self.cluster.wait_ready(node, PATIENCE).await?)
    }

    /// The node that has the relay.
    async fn holder(&self) -> Result<u64, Error> {
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            let leases = self.client.list_leases().await?;
            let relay = leases
                .into_iter()
                .find(|lease| lease.kind() == v1::LeaseKind::Relay && lease.boundary == BOUNDARY);
            if let Some(relay) = relay {
                return Ok(relay.node_id);
            }
            sleep(LOOK).await;
        }
        Err(Error::Late { what: "a node taking over the relay".to_owned(), patience: PATIENCE })
    }

    /// Waits until the stream has grown.
    async fn goes_on(&self) -> Result<Duration, Error> {
        let began = Instant::now();
        let before = self.nats.last(STREAM).await;
        while began.elapsed() < PATIENCE {
            if self.nats.last(STREAM).await > before {
                return Ok(began.elapsed());
            }
            sleep(LOOK).await;
        }
        Err(Error::Late { what: "a new message in the stream".to_owned(), patience: PATIENCE })
    }

    async fn judge(&mut self) -> Result<Vec<String>, Error> {
        let _paused = self.load.pause().await;
        let request = v1::GetEventsRequest {
            boundary: BOUNDARY.to_owned(),
            count: 5_000,
            ..v1::GetEventsRequest::default()
        };
        let events: Vec<v1::Event> = self.client.read_all(request).try_collect().await?;
        let expected: Vec<Expected> = events
            .into_iter()
            .map(|event| {
                let at = event.position.unwrap_or_default();
                Expected {
                    event_id: event.event_id,
                    place: format!("{}/{}", at.commit_position, at.prepare_position),
                }
            })
            .collect();
        let began = Instant::now();
        while self.nats.last(STREAM).await < expected.len() as u64 && began.elapsed() < PATIENCE {
            sleep(LOOK).await;
        }
        // One that came too often would come now.
        sleep(ABSENCE).await;
        let mut problems = match self.nats.messages(STREAM).await {
            Ok(messages) => {
                let epochs: std::collections::BTreeSet<u64> =
                    messages.iter().map(|message| message.epoch).collect();
                say(&format!(
                    "{} events, {} messages under {} epochs",
                    expected.len(),
                    messages.len(),
                    epochs.len()
                ));
                judge::problems(&expected, &messages)
            }
            Err(error) => vec![format!("the stream cannot be read: {error}")],
        };
        let refused = self.load.refused_for_good();
        problems.extend(refused.iter().map(|error| format!("a writer was refused for good: {error}")));
        Ok(problems)
    }
}
