//! `chaos racers`: many clients decide on the same facts at once. In each round exactly one of them may win.
//!
//! Every round has a context of its own that nothing matches yet. All clients save at once with that observation, and
//! each save makes it untrue for the others. So one is accepted, every other one is told of the winner's event, and
//! nothing else is written. Clients whose contexts have nothing in common all succeed.

use std::{fmt, path::PathBuf, process::ExitCode};

use futures::{TryStreamExt, future::join_all};
use tidemark_client::{
    ApiError, Client, Error as ClientError, EventToSave, NOTHING, Options, Query, SaveRequest, event_type,
    tag, v1,
};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tokio::time::Duration;

use super::{Error, program};

/// How long nodes may take to start and to elect a leader.
const START_PATIENCE: Duration = Duration::from_secs(60);

/// A save is settled within this, also while the leader is replaced.
const SAVE_PATIENCE: Duration = Duration::from_secs(60);

const BOUNDARY: &str = "races";

/// Who races, and how often.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// Rounds of each kind.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Rounds in which the leader is killed meanwhile; each takes seconds.
    #[arg(long, default_value_t = 200)]
    kills: u64,
    /// Clients, each with a connection of its own.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u64).range(2..=256))]
    clients: u64,
    /// The storage engine of all nodes.
    #[arg(long, value_parser = ["sqlite", "rocksdb"])]
    engine: String,
    /// The `tidemark` binary; the one beside this program if not given.
    #[arg(long, value_name = "PATH")]
    tidemark: Option<PathBuf>,
}

/// What the racers of a round have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// They observe one key.
    OneKey,
    /// They observe an event type.
    TypeOnly,
    /// Half observe the type, half the key of the same events.
    TypeAgainstKey,
    /// They observe two queries, one of which no save changes.
    TwoObservations,
    /// One connection sends all of them at once, so that they share entries of the log.
    OneBatch,
    /// They have nothing in common: all of them win.
    Disjoint,
    /// As with one key, while the leader is killed.
    LeaderKilled,
}

impl Kind {
    const QUIET: [Self; 6] = [
        Self::OneKey,
        Self::TypeOnly,
        Self::TypeAgainstKey,
        Self::TwoObservations,
        Self::OneBatch,
        Self::Disjoint,
    ];
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::OneKey => "one key",
            Self::TypeOnly => "type only",
            Self::TypeAgainstKey => "type against key",
            Self::TwoObservations => "two observations",
            Self::OneBatch => "within one batch",
            Self::Disjoint => "disjoint contexts",
            Self::LeaderKilled => "across a leader kill",
        })
    }
}

/// What the rounds of one kind came to.
#[derive(Default)]
struct Tally {
    rounds: u64,
    accepted: u64,
    conflicts: u64,
    problems: Vec<String>,
}

/// Runs all rounds, prints what came of them, and gives the exit code.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
pub fn main(args: Args) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(run(&args)),
        Err(error) => {
            eprintln!("chaos: {error}");
            return ExitCode::FAILURE;
        }
    };
    let tallies = match result {
        Ok(tallies) => tallies,
        Err(error) => {
            eprintln!("chaos: {error}");
            return ExitCode::FAILURE;
        }
    };
    let mut problems = 0;
    for (kind, tally) in &tallies {
        println!(
            "{kind:<21} {} rounds, {} accepted, {} conflicts, {} problems",
            tally.rounds,
            tally.accepted,
            tally.conflicts,
            tally.problems.len()
        );
        tally.problems.iter().for_each(|problem| println!("  {problem}"));
        problems += tally.problems.len();
    }
    let rounds: u64 = tallies.iter().map(|(_, tally)| tally.rounds).sum();
    let verdict = if problems == 0 { "PASS" } else { "FAIL" };
    println!("{verdict}: {} clients, {rounds} rounds on {}, {problems} problems", args.clients, args.engine);
    if problems == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn run(args: &Args) -> Result<Vec<(Kind, Tally)>, Error> {
    let scratch = Scratch::new(None, "racers", Keep::Remove)?;
    let options = ClusterOptions {
        program: program(args.tidemark.as_deref())?,
        directory: scratch.path().to_owned(),
        nodes: 3,
        arguments: vec!["--engine".to_owned(), args.engine.clone()],
    };
    let mut cluster = Cluster::new(options)?;
    cluster.start_all(START_PATIENCE).await?;
    let mut clients = Vec::new();
    for _ in 0..args.clients {
        clients.push(Client::connect(Options::new(cluster.client_addresses())).await?);
    }
    let definition = v1::BoundaryDefinition { name: BOUNDARY.to_owned(), ..Default::default() };
    clients[0].create_boundary(definition).await?;
    let mut tallies = Vec::new();
    for kind in Kind::QUIET {
        let mut tally = Tally::default();
        for round in 0..args.rounds {
            race(&clients, kind, round, &mut tally).await?;
        }
        tallies.push((kind, tally));
    }
    let mut tally = Tally::default();
    for round in 0..args.kills {
        let leader = cluster.wait_leader(START_PATIENCE).await?;
        let (raced, killed) = tokio::join!(
            race(&clients, Kind::LeaderKilled, round, &mut tally),
            // Somewhere between the first save and the last answer.
            async {
                tokio::time::sleep(Duration::from_millis(round % 8)).await;
                cluster.kill(leader).await
            }
        );
        raced?;
        killed?;
        cluster.start(leader)?;
        cluster.wait_ready(leader, START_PATIENCE).await?;
    }
    tallies.push((Kind::LeaderKilled, tally));
    cluster.kill_all().await?;
    Ok(tallies)
}

/// One round: all clients at once, then what they were told against what is there.
async fn race(clients: &[Client], kind: Kind, round: u64, tally: &mut Tally) -> Result<(), Error> {
    let name = format!("{kind}-{round}").replace(' ', "-");
    let saves = clients.iter().enumerate().map(|(number, client)| {
        // One connection multiplexes all saves, and they are drained into one entry.
        let client = if kind == Kind::OneBatch { &clients[0] } else { client };
        client.save(racer(kind, &name, number))
    });
    let outcomes = join_all(saves).await;
    let written: Vec<&v1::WriteResult> = outcomes.iter().flatten().collect();
    let winners = if kind == Kind::Disjoint { clients.len() } else { 1 };
    tally.rounds += 1;
    tally.accepted += written.len() as u64;
    if written.len() != winners {
        tally
            .problems
            .push(format!("round {round}: {} accepted, not {winners}: {outcomes:?}", written.len()));
        return Ok(());
    }
    for outcome in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
        match outcome {
            ClientError::Api(ApiError::ContextConflict { expected, actual, .. })
                if *expected == NOTHING && Some(*actual) == written[0].log_position =>
            {
                tally.conflicts += 1;
            }
            other => tally.problems.push(format!("round {round}: {other:?}")),
        }
    }
    let request = v1::GetEventsRequest {
        boundary: BOUNDARY.to_owned(),
        query: Some(Query::from(tag("race").eq(name)).into()),
        ..Default::default()
    };
    // No index serves this query, so on a slow machine a page may end before the winner's event.
    let found = clients[0].read_all(request).try_collect::<Vec<_>>().await?.len();
    if found != winners {
        tally.problems.push(format!("round {round}: {found} events are there, not {winners}"));
    }
    Ok(())
}

fn racer(kind: Kind, name: &str, number: usize) -> SaveRequest {
    let race_type = format!("Race-{name}");
    let data = format!(r#"{{"race":"{name}","racer":{number},"own":"{name}-{number}"}}"#);
    let save =
        SaveRequest::new(BOUNDARY).event(EventToSave::new(race_type.clone(), data)).timeout(SAVE_PATIENCE);
    let by_key = tag("race").eq(name);
    match kind {
        Kind::OneKey | Kind::OneBatch | Kind::LeaderKilled => save.observe(by_key, NOTHING),
        Kind::TypeOnly => save.observe(event_type(race_type), NOTHING),
        Kind::TypeAgainstKey if number.is_multiple_of(2) => save.observe(event_type(race_type), NOTHING),
        Kind::TypeAgainstKey => save.observe(by_key, NOTHING),
        Kind::TwoObservations => {
            let own = tag("own").eq(format!("{name}-{number}"));
            save.observe(own, NOTHING).observe(by_key.and(event_type(race_type)), NOTHING)
        }
        Kind::Disjoint => save.observe(tag("own").eq(format!("{name}-{number}")), NOTHING),
    }
}
