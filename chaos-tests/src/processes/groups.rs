//! `chaos groups`: checks on real processes whether every event is settled once while everything fails, how many are
//! settled, and whether groups disturb each other.

mod consumers;
mod isolation;
mod ledger;
mod raw;
mod settle;
mod tags;
mod throughput;

use std::process::ExitCode;

use tidemark_client::{Client, EventToSave, SaveRequest, v1};

use super::{
    Error,
    servers::{self, Servers, say},
    writers::filling::fill,
};

/// The boundary of all groups.
const BOUNDARY: &str = "consumed";

/// What to do.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// The parts to run; all if none is named.
    #[arg(long = "part", value_enum, value_name = "PART")]
    parts: Vec<Part>,
    /// Events that each group settles.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    events: u64,
    /// Groups that settle them.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=32))]
    groups: u64,
    /// Consumers of each group.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=256))]
    consumers: u64,
    /// Leaders that are killed meanwhile.
    #[arg(long, default_value_t = 3)]
    kills: u64,
    /// Events that are settled while throughput is measured.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    counted: u64,
    /// Seconds to measure a group's latency, first alone and then beside groups that misbehave.
    #[arg(long, default_value_t = 20, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(5..))]
    seconds: u64,
    /// Chooses which events fail and when consumers leave; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    servers: Servers,
}

/// A part of the run.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Handlers fail, consumers leave, leaders are killed: every event is settled once by each group.
    Settle,
    /// Events that are delivered and acknowledged per second, on one node and on three.
    Throughput,
    /// Groups that are slow, fail, or send nonsense beside one that does not.
    Isolation,
}

impl Part {
    const ALL: [Self; 3] = [Self::Settle, Self::Throughput, Self::Isolation];
}

/// Runs the parts, prints what they find, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    let seed = args.seed.unwrap_or_else(rand::random);
    let drawn = if args.seed.is_none() { format!(" --seed {seed}") } else { String::new() };
    servers::judge("groups", &args.servers, &drawn, run(&args, seed))
}

async fn run(args: &Args, seed: u64) -> Result<Vec<String>, Error> {
    let parts = if args.parts.is_empty() { &Part::ALL[..] } else { &args.parts };
    let mut problems = Vec::new();
    for part in parts {
        problems.extend(match part {
            Part::Settle => settle::run(args, seed).await?,
            Part::Throughput => throughput::measure(args).await?,
            Part::Isolation => isolation::measure(args).await?,
        });
    }
    Ok(problems)
}

/// Saves `events` events that are numbered from `first` on.
async fn fill_numbered(client: &Client, first: u64, events: u64) -> Result<(), Error> {
    let event = |number: u64| EventToSave::new("Numbered", &b"{}"[..]).event_id((first + number).to_string());
    let took = fill(client, events, |numbers| SaveRequest::new(BOUNDARY).events(numbers.map(event))).await?;
    say(&format!("saved {events} events in {:.1} s", took.as_secs_f64()));
    Ok(())
}

/// Creates a group that starts after a position, or with new events.
async fn create_group(
    client: &Client,
    definition: v1::GroupDefinition,
    after_position: Option<v1::Position>,
) -> Result<(), Error> {
    let definition = Some(definition);
    client
        .create_group(v1::CreateGroupRequest {
            boundary: BOUNDARY.to_owned(),
            definition,
            after_position,
            confirm: false,
        })
        .await?;
    Ok(())
}

/// How a consumer of a group begins.
fn open(group: impl Into<String>, credit: u32) -> v1::ConsumeOpen {
    v1::ConsumeOpen { boundary: BOUNDARY.to_owned(), group: group.into(), credit, ..Default::default() }
}
