//! `tidemark bench`: how many saves a cluster takes, and how long each of them takes.
//!
//! A closed loop: each of a fixed number of clients sends its next save when the one before was acknowledged, so
//! latencies include all queueing, and no client gets ahead of the cluster.

mod boundaries;
mod caller;
pub mod fsync;
mod history;
mod load;
mod orders;

use std::{
    num::{NonZeroU32, NonZeroUsize},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use boundaries::{AccountIndex, Boundaries};
use clap::Args;
use history::{BLOCK_EVENTS, History};
use load::{Freshness, Work};
use serde::Serialize;
use tidemark_client::{Client, Options};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tidemark_proto::v1;
use tidemark_server::config::{Engine, UnknownEngine};

use crate::{
    access::{Connection, local::Certificates},
    arguments::time::parse_duration,
    exit::CliError,
    output::{Form, Output, grouped},
    signals,
};

/// How long nodes may take to start and to elect a leader.
const START_PATIENCE: Duration = Duration::from_secs(60);

/// Measures appends or reads per second and their latency.
///
/// Starts its own nodes on loopback and removes them at the end; with --url, --profile or --nodes 0 it writes to a running cluster instead. Prints
/// events_per_second, p50_ms and p99_ms of acknowledged appends, errors, and fsync_p50_ms: the time of a 4 KiB append
/// with fdatasync on the file system of the data directories, measured just before. An append cannot be faster than that.
#[derive(Args, Debug)]
pub struct BenchArgs {
    /// Storage engine of the nodes that are started.
    #[arg(long, default_value_t, value_parser = parse_engine)]
    engine: Engine,
    /// Number of nodes to start. 0 uses a running cluster, and is the default with the flag --url or --profile.
    #[arg(long, default_value_t = 3)]
    pub(crate) nodes: u64,
    /// The workload. save: plain appends. indexed: appends with an indexed field. conditional: indexed appends on the condition
    /// that no event has their value of that field. contended: the same, and every tenth is in conflict. update:
    /// indexed appends that are conditional on the latest of an account's ten old events. unindexed: conditional appends without the
    /// index. order: conditional appends of a shop's orders, each with about 350 bytes and several UUIDs.
    /// decide: reads the latest event of an account and appends on it, again after a conflict; a few
    /// of the accounts are chosen often. They are those of --fill, or else a million new ones.
    /// read: linearizable reads of an account's ten events through an index.
    /// read-at-least: the same reads from the node's local state.
    #[arg(long, value_enum, default_value_t)]
    work: WorkName,
    /// With --work decide: the first read of a decision does not wait for a quorum.
    #[arg(long)]
    optimistic: bool,
    /// The index on the account holds its events. Later runs on the same boundary use the same index.
    #[arg(long)]
    hold_events: bool,
    /// Number of concurrent clients, each with one request in flight.
    #[arg(long, default_value = "64")]
    clients: NonZeroUsize,
    /// Events per append, 256 bytes of data each.
    #[arg(long, default_value = "1", value_name = "EVENTS")]
    batch: NonZeroUsize,
    /// Events that the boundary has before the run, in steps of 100,000: ten for each account. Updates, decisions and reads choose
    /// among those accounts. Their data are random, so compression gains little. What an earlier run has filled counts [default: 100000 for update, otherwise 0].
    #[arg(long, value_name = "EVENTS")]
    fill: Option<u64>,
    /// Reads come back to this number of the filled accounts [default: they go through all].
    #[arg(long, value_name = "NUMBER", requires = "fill")]
    busy_accounts: Option<NonZeroU32>,
    /// How long to measure, after the warm-up.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// How long to run before measuring.
    #[arg(long, default_value_t = 2, value_name = "SECONDS")]
    warm_up: u64,
    /// Where the data directories of the nodes go [default: the system's temporary directory].
    #[arg(long, value_name = "DIRECTORY")]
    directory: Option<PathBuf>,
    /// The boundary to write; created when it is missing.
    #[arg(long, default_value = "bench")]
    boundary: String,
    /// Spreads the load and --fill over this number of boundaries, which get numbers after that name.
    #[arg(long, default_value = "1", value_name = "NUMBER")]
    boundaries: NonZeroUsize,
    /// Requests per second of all clients together, at most [default: as many as are answered].
    #[arg(long, value_name = "REQUESTS")]
    rate: Option<NonZeroU32>,
    /// The events of the run expire after this time, for example 30s.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ttl: Option<Duration>,
    /// Fields in the data of the run's events: account, filler, and the numbers n3, n4 and so on.
    #[arg(long, default_value_t = 2, value_name = "NUMBER", value_parser = clap::value_parser!(u8).range(2..=16))]
    fields: u8,
    /// Stops measuring early when standard input closes.
    #[arg(long)]
    stop_with_stdin: bool,
    /// The nodes that are started enforce access, and the clients have TLS and a token.
    #[arg(long)]
    secure: bool,
}

fn parse_engine(text: &str) -> Result<Engine, UnknownEngine> {
    text.parse()
}

/// What the command line calls the work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum WorkName {
    #[default]
    Save,
    Indexed,
    Conditional,
    Contended,
    Update,
    Unindexed,
    Order,
    Decide,
    Read,
    ReadAtLeast,
}

impl WorkName {
    fn work(self) -> Work {
        match self {
            Self::Save | Self::Indexed => Work::Save,
            Self::Conditional | Self::Unindexed => Work::SaveConditionally,
            Self::Order => Work::Order,
            Self::Contended => Work::Contend,
            Self::Update => Work::Update,
            Self::Decide => Work::Decide,
            Self::Read => Work::Read(Freshness::Linearizable),
            Self::ReadAtLeast => Work::Read(Freshness::AtLeast),
        }
    }

    fn needs_index(self) -> bool {
        !matches!(self, Self::Save | Self::Unindexed)
    }
}

/// What was measured. The rate is of events that were saved, or of reads that were answered.
#[derive(Debug, Serialize)]
struct Report {
    events_per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
    errors: u64,
    fsync_p50_ms: f64,
    engine: String,
    nodes: u64,
    clients: usize,
    batch: usize,
    /// When the warm-up was over, so that a script can tell what the nodes used meanwhile.
    began_unix_seconds: f64,
    seconds: f64,
    operations: u64,
    /// The operations that were meant to be refused, and saved nothing.
    conflicts: u64,
}

/// Runs the command. Always stops the nodes that it started.
pub async fn run(connection: &Connection, args: BenchArgs, output: Output) -> Result<(), CliError> {
    if args.optimistic && args.work != WorkName::Decide {
        return Err(CliError::Usage("--optimistic applies only to decisions: add --work decide"));
    }
    if args.hold_events && !args.work.needs_index() {
        return Err(CliError::Usage("--hold-events needs a workload with an index, such as --work indexed"));
    }
    let scratch = Scratch::new(args.directory.as_deref(), "bench", Keep::Remove)?;
    let mut cluster = None;
    let result = tokio::select! {
        result = measure(connection, &args, scratch.path(), &mut cluster) => result,
        () = signals::interrupted() => Err(CliError::Interrupted),
    };
    if let Some(cluster) = &mut cluster {
        cluster.kill_all().await?;
    }
    let report = result?;
    match output.form() {
        Form::Json => output.json(&report)?,
        Form::Human => output.line(format!(
            "{} {}/s, p50 {:.2} ms, p99 {:.2} ms, {} errors ({} nodes, {}, {} clients, batches of {}, fsync p50 {:.2} ms)",
            grouped(report.events_per_second as u64),
            if matches!(args.work.work(), Work::Read(_)) { "reads" } else { "events" },
            report.p50_ms,
            report.p99_ms,
            report.errors,
            report.nodes,
            report.engine,
            report.clients,
            report.batch,
            report.fsync_p50_ms,
        ))?,
    }
    if report.operations == 0 { Err(CliError::CheckFailed("no request was answered")) } else { Ok(()) }
}

async fn measure(
    connection: &Connection,
    args: &BenchArgs,
    scratch: &Path,
    cluster: &mut Option<Cluster>,
) -> Result<Report, CliError> {
    let fsync_p50 = fsync::probe(scratch).await?;
    let mut secured = None;
    let client = if args.nodes == 0 {
        connection
            .connect(Options { request_timeout: Options::default().request_timeout, ..connection.options()? })
            .await?
    } else {
        let started = cluster.insert(Cluster::new(ClusterOptions {
            program: current_program()?,
            directory: scratch.join("nodes"),
            nodes: args.nodes,
            arguments: vec!["--engine".to_owned(), args.engine.name().to_owned()],
        })?);
        let certificates = args.secure.then(|| Certificates::new(scratch)).transpose()?;
        if let Some(certificates) = &certificates {
            started.ids().into_iter().for_each(|id| certificates.give_to(started, id));
        }
        started.start_all(START_PATIENCE).await?;
        match certificates {
            Some(certificates) => {
                let any_number = if args.boundaries.get() > 1 { "*" } else { "" };
                let grant = format!("READ,APPEND:{}{any_number}", args.boundary);
                secured = Some(certificates.user(started, "bench", &grant).await?.0);
                let admin = certificates.administrator(started).await?;
                admin.set_access(v1::AccessMode::Enforced, v1::AuditLevel::Unspecified).await?;
                admin
            }
            None => Client::connect(Options::new(started.client_addresses())).await?,
        }
    };
    let boundaries = Boundaries::new(&args.boundary, args.boundaries);
    let index = args.work.needs_index().then_some(AccountIndex { holds_events: args.hold_events });
    boundaries.create(&client, index).await?;
    let history = match args.fill.unwrap_or(if args.work == WorkName::Update { BLOCK_EVENTS } else { 0 }) {
        0 => History::default(),
        events => {
            let history = History::fill(&client, &boundaries, events).await?;
            // A new cluster builds its indexes again once its members have agreed on the feature level.
            boundaries.create(&client, index).await?;
            history
        }
    };
    if args.work == WorkName::Update && history.accounts < args.clients.get() as u64 {
        return Err(CliError::Usage(
            "each client needs an account to update: --fill at least ten events for each",
        ));
    }
    let info = client.cluster_info().await?;
    let load = load::Load {
        work: args.work.work(),
        is_optimistic: args.optimistic,
        boundaries,
        history,
        busy_accounts: args.busy_accounts,
        rate: args.rate,
        ttl: args.ttl,
        numbers: (3..=args.fields).map(|n| format!("\"n{n}\":{n}.50,")).collect(),
        clients: args.clients.get(),
        batch: args.batch.get(),
        warm_up: Duration::from_secs(args.warm_up),
        measured: Duration::from_secs(args.seconds.max(1)),
    };
    let client = secured.unwrap_or(client);
    let callers = caller::prepare(&client, &load).await?;
    let stop = async {
        if args.stop_with_stdin { signals::stdin_closed().await } else { std::future::pending().await }
    };
    let measured = load::run(&client, &load, callers, stop).await;
    let seconds = measured.lasted.as_secs_f64().max(f64::EPSILON);
    let per_operation = if matches!(load.work, Work::Read(_)) { 1.0 } else { args.batch.get() as f64 };
    Ok(Report {
        events_per_second: (measured.operations - measured.conflicts) as f64 * per_operation / seconds,
        p50_ms: measured.quantile_ms(0.50),
        p99_ms: measured.quantile_ms(0.99),
        max_ms: measured.quantile_ms(1.0),
        errors: measured.errors,
        fsync_p50_ms: fsync_p50.as_secs_f64() * 1e3,
        engine: info.members.first().map_or_else(|| args.engine.to_string(), |member| member.engine.clone()),
        nodes: info.members.len() as u64,
        clients: load.clients,
        batch: load.batch,
        began_unix_seconds: measured.began.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64(),
        seconds,
        operations: measured.operations,
        conflicts: measured.conflicts,
    })
}

/// The path of the running binary, for starting servers.
pub fn current_program() -> Result<PathBuf, CliError> {
    std::env::current_exe().map_err(|source| CliError::System { what: "find this binary's own file", source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_one_line_with_the_documented_names() {
        let report = Report {
            events_per_second: 1.0,
            p50_ms: 2.0,
            p99_ms: 3.0,
            max_ms: 3.5,
            began_unix_seconds: 6.5,
            errors: 4,
            fsync_p50_ms: 5.0,
            engine: "sqlite".to_owned(),
            nodes: 3,
            clients: 6,
            batch: 1,
            seconds: 7.0,
            operations: 8,
            conflicts: 0,
        };
        let line = serde_json::to_string(&report).unwrap();
        let names =
            ["events_per_second", "p50_ms", "p99_ms", "errors", "fsync_p50_ms", "engine", "nodes", "clients"];
        assert!(!line.contains('\n'));
        for name in names.iter().chain(&["batch", "seconds", "operations"]) {
            assert!(line.contains(&format!("\"{name}\":")), "{name}");
        }
    }
}
