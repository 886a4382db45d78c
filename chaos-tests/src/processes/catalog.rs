//! `chaos catalog`: interrupts a node while it provisions or removes a boundary.
//!
//! Even rounds create a boundary, odd ones delete one that holds events. The node with the duty is killed or paused at
//! a moment within the change. The next holder must finish the change exactly once, which the catalog's events show. A
//! node that was paused wakes up with the belief that it still has the duty; what it sends then must have no effect.

mod audit;
mod probes;
mod report;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_client::{
    ApiError, Client, Discovery, Error as ClientError, EventToSave, Options, SaveRequest, v1,
};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tokio::time::{Instant, sleep};

use self::{
    probes::{Answer, Happening, Probes},
    report::{Finished, Report, Round},
};
use super::{
    Error,
    measure::probe,
    process::{self, LookError, Signal},
    program,
    verify::verify,
    writers::load::Load,
};
use crate::history::History;

/// Nodes of the cluster.
const NODES: u64 = 3;

/// How long nodes may take to start, and everything else that must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// The lease duration: short, so that another node takes the duty over quickly.
const LEASE_MS: &str = "1000";

/// The interval between renewals.
const RENEW_MS: &str = "250";

/// A holder has had the lease for at least this long before it is interrupted.
const SETTLED_MS: u64 = 300;

/// The interruption comes within this time of the change.
const MOMENT_MAX: Duration = Duration::from_millis(60);

/// How long an interrupted node is away: longer than a lease.
const ABSENCE: Duration = Duration::from_millis(2_500);

/// One attempt at one node, which may be paused.
const ATTEMPT: Duration = Duration::from_secs(1);

/// Between two looks at a state.
const LOOK: Duration = Duration::from_millis(10);

/// Events of a boundary that is deleted.
const EVENTS: usize = 3_000;

/// Events of one save.
const BATCH: usize = 1_000;

/// The lease of the duty.
const LEASE: &str = "boundary-provisioning";

/// The boundary that the load goes to.
const STABLE: &str = "stable";

/// Writers of the load.
const WRITERS: u64 = 4;

/// How to interrupt, and how often.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// How many changes of the catalog are interrupted, one after another.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// What is done to the holder of the duty.
    #[arg(long, value_enum, default_value_t = Interrupt::Kill)]
    interrupt: Interrupt,
    /// The storage engine of all nodes.
    #[arg(long, value_parser = ["sqlite", "rocksdb"])]
    engine: String,
    /// The `tidemark` binary; the one beside this program if not given.
    #[arg(long, value_name = "PATH")]
    tidemark: Option<PathBuf>,
    /// Chooses nodes and moments; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Keeps data directories and logs.
    #[arg(long)]
    keep: bool,
}

/// What is done to a node.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Interrupt {
    /// SIGKILL, and a start later on.
    Kill,
    /// SIGSTOP, and SIGCONT later on.
    Pause,
}

/// What happens to a boundary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Creation,
    Deletion,
}

/// When a change was asked for, acknowledged, and finished.
#[derive(Clone, Copy, Debug)]
struct Times {
    began: Instant,
    acknowledged: Instant,
    finished: Instant,
}

/// Runs all rounds and reports.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
pub fn main(args: Args) -> ExitCode {
    let seed = args.seed.unwrap_or_else(rand::random);
    let interrupt = match args.interrupt {
        Interrupt::Kill => "kill",
        Interrupt::Pause => "pause",
    };
    let reproduce = format!(
        "REPRODUCE: chaos catalog --rounds {} --interrupt {interrupt} --engine {} --seed {seed}",
        args.rounds, args.engine
    );
    let title = format!("interrupt {interrupt}, {}, seed {seed}", args.engine);
    let result = tokio::runtime::Runtime::new()
        .map_err(Error::Threads)
        .and_then(|runtime| runtime.block_on(CatalogLoop::run(args, seed)));
    match result {
        Ok(report) => {
            print!("{}", report.table());
            report.problems.iter().for_each(|problem| println!("{problem}"));
            if !report.passed() {
                println!("{reproduce}");
            }
            println!("{}", report.summary(&title));
            if report.passed() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("{reproduce}");
            eprintln!("FAIL: {error}");
            ExitCode::from(2)
        }
    }
}

struct CatalogLoop {
    args: Args,
    random: SmallRng,
    cluster: Cluster,
    client: Client,
    nodes: Vec<(u64, String)>,
    load: Load,
    report: Report,
}

impl CatalogLoop {
    async fn run(args: Args, seed: u64) -> Result<Report, Error> {
        let keep = if args.keep { Keep::Keep } else { Keep::Remove };
        let scratch = Scratch::new(None, "catalog", keep)?;
        let mut catalog = Self::prepare(args, seed, &scratch).await?;
        for round in 0..catalog.args.rounds {
            catalog.round(round).await?;
        }
        catalog.judge_all().await?;
        catalog.cluster.kill_all().await?;
        Ok(catalog.report)
    }

    async fn prepare(args: Args, seed: u64, scratch: &Scratch) -> Result<Self, Error> {
        let arguments =
            ["--engine", &args.engine, "--leases-duration-ms", LEASE_MS, "--leases-renew-ms", RENEW_MS];
        let options = ClusterOptions {
            program: program(args.tidemark.as_deref())?,
            directory: scratch.path().to_owned(),
            nodes: NODES,
            arguments: arguments.map(ToOwned::to_owned).to_vec(),
        };
        let mut cluster = Cluster::new(options)?;
        cluster.start_all(PATIENCE).await?;
        let options = Options {
            attempt_timeout: ATTEMPT,
            request_timeout: PATIENCE,
            ..Options::new(cluster.client_addresses())
        };
        let client = Client::connect(options).await?;
        client.create_boundary(definition(STABLE)).await?;
        let load = Load::start(&client, STABLE, WRITERS, Instant::now());
        let nodes = (1..=NODES).map(|id| (id, cluster.client_address(id))).collect();
        let random = SmallRng::seed_from_u64(seed);
        Ok(Self { args, random, cluster, client, nodes, load, report: Report::default() })
    }

    async fn round(&mut self, round: u64) -> Result<(), Error> {
        let name = format!("round_{round}");
        let change = if round.is_multiple_of(2) { Change::Creation } else { Change::Deletion };
        if change == Change::Deletion {
            fill(&self.client, &name).await?;
        }
        let moment = self.random.random_range(Duration::ZERO..MOMENT_MAX);
        let asked = self.random.random_range(0..self.nodes.len());
        let held = holder(&self.client).await?;
        let probes = Probes::start(&self.nodes, &name)?;
        let taken = tokio::spawn(next_holder(self.client.clone(), held.epoch));
        let (times, interrupted) = tokio::join!(
            make(&self.client, &self.nodes[asked].1, &name, change),
            interrupt(&mut self.cluster, held.node_id, self.args.interrupt, moment)
        );
        let (times, interrupted) = (times?, interrupted?);
        let (next, taken_at) = taken.await.expect("it does not panic and is never aborted")?;
        let problems = self.judge(&name, change, times, probes).await?;
        let finished = self.finished_by(&name, held.epoch).await?;
        self.report.problems.extend(problems.into_iter().map(|problem| format!("round {round}: {problem}")));
        self.report.rounds.push(Round {
            round,
            change,
            interrupted: held.node_id,
            next: next.node_id,
            moment,
            finished,
            took: times.finished - times.began,
            without_holder: taken_at.saturating_duration_since(interrupted),
        });
        Ok(())
    }

    /// What is wrong after a round: on any node, in the answers to probes, and in the history of the boundary.
    async fn judge(
        &mut self,
        name: &str,
        change: Change,
        times: Times,
        probes: Probes,
    ) -> Result<Vec<String>, Error> {
        let mut problems = Vec::new();
        let mut served = 0;
        for (node, address) in &self.nodes {
            let client = probe::client_of(address)?;
            match (change, client.get_boundary(name).await) {
                (Change::Creation, Ok(found)) if is_active(&found) => {
                    let event = EventToSave::new("Served", format!("{{\"node\":{node}}}"));
                    client.save(SaveRequest::new(name).event(event)).await?;
                    served += 1;
                }
                (Change::Deletion, Err(error)) if is_unknown(&error) => {}
                (Change::Creation | Change::Deletion, other) => {
                    problems.push(format!("after the {change:?}, node {node} says {other:?}"));
                }
            }
            if let Some(status) = self.cluster.ended(*node)? {
                problems.push(format!("node {node} ended by itself with {status}"));
            }
        }
        let saves = probes.finish().await;
        let happening = match change {
            Change::Creation => {
                Happening::Creation { acknowledged: times.acknowledged, active: times.finished }
            }
            Change::Deletion => Happening::Deletion { began: times.began, acknowledged: times.acknowledged },
        };
        problems.extend(probes::violations(&saves, happening));
        self.report.count_answers(&saves);
        let count = |wanted: Answer| saves.iter().filter(|save| save.answer == wanted).count() as u64;
        if change == Change::Creation {
            let (least, unknown) = (served + count(Answer::Saved), count(Answer::Unknown));
            problems.extend(self.wrong_count(name, least, least + unknown).await?);
        }
        let expected = match change {
            Change::Creation => audit::CREATED,
            Change::Deletion => audit::DELETED,
        };
        problems.extend(audit::wrong_life(&audit::of_boundary(&self.client, name).await?, expected));
        Ok(problems)
    }

    /// Whatever was acknowledged is there, once.
    async fn wrong_count(&self, name: &str, least: u64, most: u64) -> Result<Option<String>, Error> {
        let events = self.client.get_boundary(name).await?.statistics.unwrap_or_default().events;
        let fits = (least..=most).contains(&events);
        Ok((!fits).then(|| format!("it holds {events} events, not {least} to {most}")))
    }

    /// Who wrote the last event about a boundary.
    async fn finished_by(&self, name: &str, epoch: u64) -> Result<Finished, Error> {
        let events = audit::of_boundary(&self.client, name).await?;
        Ok(match events.last().and_then(audit::by) {
            Some(by) if by.epoch == epoch => Finished::BeforeInterruption,
            Some(_) => Finished::BySuccessor,
            None => Finished::Never,
        })
    }

    /// What is wrong with the whole catalog, the load and the replicas at the end.
    async fn judge_all(&mut self) -> Result<(), Error> {
        let _paused = self.load.pause().await;
        let (by_duty, unsigned) = audit::of_duty(&audit::everything(&self.client).await?);
        let violations = audit::fencing_violations(&by_duty);
        self.report.by_duty = by_duty.len();
        self.report.fencing_violations = violations.len() + unsigned.len();
        self.report.problems.extend(unsigned);
        self.report.problems.extend(violations);
        let refused = self.load.refused_for_good();
        let refused = refused.iter().map(|error| format!("a writer was refused for good: {error}"));
        self.report.problems.extend(refused);
        let appends = self.load.appends();
        self.report.load_saves = appends.len();
        let mut history = History { appends, ..History::default() };
        self.report.problems.extend(verify(&self.client, &self.nodes, STABLE, &mut history).await?);
        Ok(())
    }
}

fn definition(name: &str) -> v1::BoundaryDefinition {
    v1::BoundaryDefinition { name: name.to_owned(), ..v1::BoundaryDefinition::default() }
}

/// Makes a boundary that is worth deleting.
async fn fill(client: &Client, name: &str) -> Result<(), Error> {
    client.create_boundary(definition(name)).await?;
    for batch in 0..EVENTS / BATCH {
        let event = |number| EventToSave::new("Filled", format!("{{\"number\":{}}}", batch * BATCH + number));
        client.save(SaveRequest::new(name).events((0..BATCH).map(event))).await?;
    }
    Ok(())
}

/// The lease of the duty, once a node has held it for a while.
async fn holder(client: &Client) -> Result<v1::Lease, Error> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let found = client.list_leases().await?.into_iter().find(|lease| lease.name == LEASE);
        if let Some(lease) = found.filter(|lease| lease.held_ms >= SETTLED_MS) {
            return Ok(lease);
        }
        sleep(LOOK).await;
    }
    Err(late("a node taking over the duty"))
}

/// The first lease of the duty after the one with `epoch`, and when it was seen.
async fn next_holder(client: Client, epoch: u64) -> Result<(v1::Lease, Instant), Error> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let found = client.list_leases().await?.into_iter().find(|lease| lease.name == LEASE);
        if let Some(lease) = found.filter(|lease| lease.epoch != epoch) {
            return Ok((lease, Instant::now()));
        }
        sleep(LOOK).await;
    }
    Err(late("another node taking over the duty"))
}

/// Asks one node for the change, and another one if that does not answer; then waits until it is finished.
async fn make(client: &Client, address: &str, name: &str, change: Change) -> Result<Times, Error> {
    let options = Options {
        discovery: Discovery::GivenOnly,
        request_timeout: ATTEMPT,
        ..Options::new([address.to_owned()])
    };
    let one = Client::connect_lazy(options)?;
    let began = Instant::now();
    match change {
        Change::Creation => {
            if let Err(ClientError::Unavailable { .. }) = one.create_boundary(definition(name)).await {
                client.create_boundary(definition(name)).await?;
            }
        }
        Change::Deletion => match one.delete_boundary(name).await {
            Ok(()) => {}
            // The first request may have been heard, and the boundary be gone by now.
            Err(ClientError::Unavailable { .. }) => match client.delete_boundary(name).await {
                Err(error) if !is_unknown(&error) => return Err(error.into()),
                Ok(()) | Err(_) => {}
            },
            Err(error) => return Err(error.into()),
        },
    }
    let acknowledged = Instant::now();
    while acknowledged.elapsed() < PATIENCE {
        let done = match (change, client.get_boundary(name).await) {
            (Change::Creation, Ok(found)) => is_active(&found),
            (Change::Deletion, Ok(_)) => false,
            (Change::Deletion, Err(error)) if is_unknown(&error) => true,
            (Change::Creation | Change::Deletion, Err(error)) => return Err(error.into()),
        };
        if done {
            return Ok(Times { began, acknowledged, finished: Instant::now() });
        }
        sleep(LOOK).await;
    }
    Err(late(&format!("the {change:?} of {name}")))
}

/// Takes a node away for a while; gives the time from which on it was away.
async fn interrupt(
    cluster: &mut Cluster,
    node: u64,
    interrupt: Interrupt,
    moment: Duration,
) -> Result<Instant, Error> {
    // The moment is part of the fault, not a wait for something.
    sleep(moment).await;
    let away = match interrupt {
        Interrupt::Kill => {
            cluster.kill(node).await?;
            let away = Instant::now();
            sleep(ABSENCE).await;
            cluster.start(node)?;
            away
        }
        Interrupt::Pause => {
            let pid = cluster.pid(node).ok_or(LookError::NotRunning(node))?;
            process::signal(pid, Signal::Stop)?;
            let away = Instant::now();
            sleep(ABSENCE).await;
            process::signal(pid, Signal::Continue)?;
            away
        }
    };
    cluster.wait_ready(node, PATIENCE).await?;
    Ok(away)
}

fn is_active(found: &v1::GetBoundaryResponse) -> bool {
    found.boundary.as_ref().is_some_and(|boundary| boundary.state() == v1::BoundaryState::Active)
}

fn is_unknown(error: &ClientError) -> bool {
    matches!(error, ClientError::Api(ApiError::BoundaryUnknown { .. }))
}

fn late(what: &str) -> Error {
    Error::Late { what: what.to_owned(), patience: PATIENCE }
}
