//! `tidemark demo`: imports events into three servers, kills the leader halfway, secures the cluster, and checks the guarantees.

mod checks;
mod departures;
mod follower;
mod ledger;
mod relay;
mod securing;

use std::{
    num::{NonZeroU32, NonZeroUsize},
    ops::Range,
    path::PathBuf,
    time::Duration,
};

use clap::Args;
use indicatif::ProgressBar;
use tidemark_client::{Client, Options};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tidemark_proto::v1::{BoundaryDefinition, Event};
use tidemark_server::config::{Engine, UnknownEngine};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use self::{
    checks::{Findings, Report},
    departures::{Contest, Dispatched},
    follower::Follower,
    ledger::{Ledger, Record},
    relay::Nats,
};
use crate::{
    append::{Entries, ImportOptions, Input, Invalid, Order, Scope, Source, Tally, import, prefix},
    bench::current_program,
    boundary::create_and_wait,
    cluster::{Health, LAG_ENTRIES, verdict},
    exit::{CliError, file_error},
    output::{self, Output, counted, grouped},
    pages::Pages,
    signals,
};

const BOUNDARY: &str = "flights";
const NODES: u64 = 3;
const FLIGHTS: &[u8] = include_bytes!("../../../examples/flights/flights.ndjson.gz");

/// Dispatchers per aircraft, each with its own connection.
const DISPATCHERS: usize = 2;

/// For each step that waits for the cluster.
const PATIENCE: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(50);
const PAGE: u32 = 1_000;

/// Demonstrates and checks a failover of three server processes
///
/// Starts three server processes in a temporary directory, imports a log of real flights, kills the leader in the
/// middle, restarts it, and then compares what is readable with what was acknowledged, and the replicas with each
/// other. Meanwhile pairs of dispatchers give aircraft commands that contradict each other, a live subscription follows
/// the import, and if nats-server is installed, a relay publishes it. In a second act the cluster gets TLS and enforces
/// access while programs write. Exits with 0 only if nothing was lost, duplicated, reordered or changed, exactly one of
/// each pair of commands won, and a revoked token stopped within a second.
#[derive(Args, Debug)]
pub struct DemoArgs {
    /// Storage engine.
    #[arg(long, default_value_t, value_parser = parse_engine)]
    engine: Engine,
    /// Events to import, as for `tidemark append` [default: 24,000 events of the public data set nycflights13].
    #[arg(long, value_name = "FILE")]
    flights: Option<PathBuf>,
    /// Events per second; limited so that the failover happens during the import.
    #[arg(long, default_value = "4000", value_name = "EVENTS")]
    rate: NonZeroU32,
    /// Events per append.
    #[arg(long, default_value = "100", value_name = "EVENTS")]
    batch: NonZeroUsize,
    /// Keeps the temporary directory, with data and logs of all nodes.
    #[arg(long)]
    keep: bool,
}

fn parse_engine(text: &str) -> Result<Engine, UnknownEngine> {
    text.parse()
}

/// Runs the command. Always stops the processes that it started.
pub async fn run(args: DemoArgs, output: Output) -> Result<(), CliError> {
    let keep = if args.keep { Keep::Keep } else { Keep::Remove };
    let scratch = Scratch::new(None, "demo", keep)?;
    let built_in = scratch.path().join("flights.ndjson.gz");
    if args.flights.is_none() {
        std::fs::write(&built_in, FLIGHTS).map_err(file_error("write", &built_in))?;
    }
    let source = Source::new(args.flights.as_ref().unwrap_or(&built_in));
    let counted = Input::json(source.clone());
    let total = tokio::task::spawn_blocking(move || prefix(&counted, u64::MAX))
        .await
        .map_err(|error| CliError::System { what: "read the flights", source: error.into() })??
        .lines;
    let nats = Nats::start(&scratch.path().join("nats")).await;
    let mut arguments = vec!["--engine".to_owned(), args.engine.name().to_owned()];
    arguments.extend(nats.iter().flat_map(Nats::arguments));
    let mut cluster = Cluster::new(ClusterOptions {
        program: current_program()?,
        directory: scratch.path().to_owned(),
        nodes: NODES,
        arguments,
    })?;
    let narrator = Narrator { bar: output::progress(Some(total), "events") };
    if nats.is_none() {
        narrator.say("no nats-server here, so no relay is shown");
    }
    narrator.say(&format!("three nodes with {} in {}", args.engine, scratch.path().display()));
    let result = tokio::select! {
        report = story(&args, source, total, &mut cluster, nats.as_ref(), &narrator) => report,
        () = signals::interrupted() => Err(CliError::Interrupted),
    };
    narrator.bar.finish_and_clear();
    cluster.kill_all().await?;
    if args.keep {
        narrator.say(&format!("kept {}", scratch.path().display()));
    }
    let report = result?;
    report.print(output)?;
    if report.holds() { Ok(()) } else { Err(CliError::CheckFailed("the demo found a broken promise")) }
}

/// Tells what happens, above the progress bar where there is one.
struct Narrator {
    bar: ProgressBar,
}

impl Narrator {
    #[expect(clippy::print_stderr, reason = "a hidden bar prints nothing at all")]
    fn say(&self, text: &str) {
        if self.bar.is_hidden() {
            eprintln!("{text}");
        } else {
            self.bar.println(text);
        }
    }
}

async fn story(
    args: &DemoArgs,
    source: Source,
    total: u64,
    cluster: &mut Cluster,
    nats: Option<&Nats>,
    narrator: &Narrator,
) -> Result<Report, CliError> {
    let leader = cluster.start_all(PATIENCE).await?;
    narrator.say(&format!("node {leader} leads"));
    let addresses = cluster.client_addresses();
    let client = Client::connect(Options::new(addresses.clone())).await?;
    let definition = BoundaryDefinition { name: BOUNDARY.to_owned(), ..BoundaryDefinition::default() };
    create_and_wait(&client, definition.clone(), PATIENCE).await?;
    let definition = BoundaryDefinition { name: departures::BOUNDARY.to_owned(), ..definition };
    create_and_wait(&client, definition, PATIENCE).await?;
    let follower = Follower::start(client.clone());
    let mut dispatchers = Vec::new();
    for _ in 0..DISPATCHERS {
        let options = Options { request_timeout: PATIENCE, ..Options::new(addresses.clone()) };
        dispatchers.push(Client::connect(options).await?);
    }
    narrator.say(&format!("importing {} into boundary {BOUNDARY}", counted(total, "event")));

    let (acknowledged, progress) = watch::channel(0);
    let mut ledger = Ledger::new(narrator.bar.clone(), acknowledged);
    let mut tally = Tally::default();
    let options = ImportOptions {
        boundary: BOUNDARY.to_owned(),
        scope: Scope::once(),
        label: source.label(),
        observations: Vec::new(),
        batch: args.batch.get(),
        skip_lines: 0,
        order: Order::Kept,
        rate: Some(args.rate),
        patience: PATIENCE,
        misfits: None,
        text_mark: None,
        earlier: None,
    };
    let entries = Entries::read(Input::json(source), options.batch, Invalid::Stop);
    let importing = import(&client, entries, &options, &mut tally, &mut ledger);
    let (imported, stop) = watch::channel(false);
    let main_line = async {
        let done = tokio::try_join!(importing, fail_over(cluster, progress, total, narrator));
        imported.send_replace(true);
        done
    };
    narrator.say("pairs of dispatchers send aircraft off, both at once: one of them must be wrong");
    let (((), failover), dispatched) = tokio::try_join!(main_line, departures::dispatch(&dispatchers, stop))?;

    wait_all_applied(&client).await?;
    narrator.say("all nodes have everything; checking");
    let findings = check(&client, &ledger).await?;
    let contest = settle(&client, &dispatched).await?;
    let acknowledged = ledger.records();
    let followed = follower.finish(acknowledged.len(), PATIENCE).await;
    let relayed = match nats {
        Some(nats) => {
            let relayed = nats.finish(acknowledged.len(), PATIENCE).await;
            Some(relayed.map(|relayed| checks::compare(acknowledged, &relayed.records, &relayed.positions)))
        }
        None => None,
    };
    let compared = client.compare_replicas(PATIENCE).await?;
    let secured =
        securing::play(cluster, &client, &cluster.data_dir(1).with_file_name("certificates"), narrator)
            .await?;
    Ok(Report {
        secured,
        acknowledged: ledger.records().len() as u64,
        retries: tally.retries,
        killed: failover.killed,
        killed_at: failover.acknowledged_at_kill,
        total,
        new_leader: failover.new_leader,
        election: failover.election.end - failover.election.start,
        pause: ledger.pause(&failover.election),
        caught_up_in: failover.caught_up_in,
        findings,
        followed: checks::compare(acknowledged, &followed.records, &followed.positions),
        followed_at: followed.nodes.len(),
        relayed,
        contest,
        replicas: compared.replicas.len() as u64,
        replicas_equal: compared.equal,
    })
}

/// What happened to the leader.
struct Failover {
    killed: u64,
    acknowledged_at_kill: u64,
    new_leader: u64,
    election: Range<Instant>,
    caught_up_in: Duration,
}

/// Kills the leader when half of the events are acknowledged, and restarts it when the others go on without it.
async fn fail_over(
    cluster: &mut Cluster,
    mut progress: watch::Receiver<u64>,
    total: u64,
    narrator: &Narrator,
) -> Result<Failover, CliError> {
    wait_for(&mut progress, |acknowledged| acknowledged >= total / 2).await;
    let killed = cluster.wait_leader(PATIENCE).await?;
    let killed_at = Instant::now();
    cluster.kill(killed).await?;
    let acknowledged_at_kill = *progress.borrow();
    narrator.say(&format!(
        "killed node {killed}, the leader, with SIGKILL after {} events",
        grouped(acknowledged_at_kill)
    ));
    let new_leader = cluster.wait_leader(PATIENCE).await?;
    let election = killed_at..Instant::now();
    narrator.say(&format!("node {new_leader} leads after {:.2} s", killed_at.elapsed().as_secs_f64()));
    wait_for(&mut progress, |acknowledged| acknowledged > acknowledged_at_kill).await;
    let restarted_at = Instant::now();
    cluster.start(killed)?;
    cluster.wait_ready(killed, PATIENCE).await?;
    narrator.say(&format!("node {killed} is back"));
    let caught_up_in = wait_caught_up(cluster, new_leader, killed, restarted_at).await?;
    narrator.say(&format!("node {killed} has caught up after {:.2} s", caught_up_in.as_secs_f64()));
    Ok(Failover { killed, acknowledged_at_kill, new_leader, election, caught_up_in })
}

/// Waits until a restarted node lags no more than a healthy one under load, and returns the time since its restart.
async fn wait_caught_up(
    cluster: &Cluster,
    leader: u64,
    restarted: u64,
    restarted_at: Instant,
) -> Result<Duration, CliError> {
    loop {
        let info = cluster.cluster_info(leader).await.unwrap_or_default();
        let caught_up = info.members.iter().any(|member| {
            let unapplied = member.committed_index.saturating_sub(member.applied_index);
            member.node_id == restarted
                && member.reachable
                && member.lag_entries.max(unapplied) <= LAG_ENTRIES
        });
        if caught_up {
            return Ok(restarted_at.elapsed());
        }
        if restarted_at.elapsed() >= PATIENCE {
            return Err(CliError::TimedOut { what: "catching up", seconds: PATIENCE.as_secs() });
        }
        sleep(POLL).await;
    }
}

async fn wait_for(progress: &mut watch::Receiver<u64>, reached: impl Fn(u64) -> bool) {
    // An error means that the import has ended; its own result says why.
    let _ = progress.wait_for(|acknowledged| reached(*acknowledged)).await;
}

/// Waits until every member has applied what the leader has.
async fn wait_all_applied(client: &Client) -> Result<(), CliError> {
    let give_up = Instant::now() + PATIENCE;
    loop {
        let info = client.cluster_info().await?;
        let level = info.members.iter().map(|member| member.applied_index).max();
        let all_level = info
            .members
            .iter()
            .all(|member| member.reachable && member.lag_entries == 0 && Some(member.applied_index) == level);
        if all_level && verdict(&info).health == Health::Good {
            return Ok(());
        }
        if Instant::now() >= give_up {
            return Err(CliError::TimedOut { what: "catching up", seconds: PATIENCE.as_secs() });
        }
        sleep(POLL).await;
    }
}

/// Reads everything back and compares it with what was acknowledged.
async fn check(client: &Client, ledger: &Ledger) -> Result<Findings, CliError> {
    let (mut read, mut positions) = (Vec::new(), Vec::new());
    for event in everything(client, BOUNDARY).await? {
        let position = event.position.unwrap_or_default();
        positions.push((position.commit_position, position.prepare_position));
        read.push(Record::new(&event.event_id, &event.data));
    }
    Ok(checks::compare(ledger.records(), &read, &positions))
}

/// Compares the movements of all aircraft with what the dispatchers were told.
async fn settle(client: &Client, dispatched: &Dispatched) -> Result<Contest, CliError> {
    Ok(departures::judge(dispatched, &everything(client, departures::BOUNDARY).await?))
}

async fn everything(client: &Client, boundary: &str) -> Result<Vec<Event>, CliError> {
    let mut pages = Pages::linearizable(boundary);
    let mut read = Vec::new();
    while let Some(events) = pages.next(client, PAGE).await? {
        read.extend(events);
    }
    Ok(read)
}
