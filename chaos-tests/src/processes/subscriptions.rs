//! `chaos subscriptions`: measures how fast subscriptions are, what they cost, and what they miss when nodes die.

mod failover;
mod idle;
mod latency;
mod replay;

use std::process::ExitCode;

use tidemark_client::v1;

use super::{
    Error,
    servers::{self, START, Servers},
};

/// The boundary of all parts.
const BOUNDARY: &str = "subscribed";

/// What to do.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// The parts to run; all if none is named.
    #[arg(long = "part", value_enum, value_name = "PART")]
    parts: Vec<Part>,
    /// Events of a replay, 256 bytes of data each.
    #[arg(long, default_value_t = 1_000_898, value_parser = clap::value_parser!(u64).range(10_000..))]
    events: u64,
    /// Replays, of which the median counts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    replays: u64,
    /// Seconds for which a subscriber stops reading.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    stall: u64,
    /// Seconds to measure latency.
    #[arg(long, default_value_t = 30, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Events per second of that load.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    rate: u64,
    /// Subscriptions that have nothing to do.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    idle: u64,
    /// Kills of each kind.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    kills: u64,
    #[command(flatten)]
    servers: Servers,
}

/// A part of the run.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Everything that is there, from one node; then the same with a pause in the middle.
    Replay,
    /// From an append at one node to its delivery by another one.
    Latency,
    /// What subscriptions cost that have nothing to do.
    Idle,
    /// The serving node and the leader are killed under load.
    Failover,
}

impl Part {
    const ALL: [Self; 4] = [Self::Replay, Self::Latency, Self::Idle, Self::Failover];
}

/// Runs the parts, prints what they find, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    servers::judge("subscriptions", &args.servers, "", run(&args))
}

async fn run(args: &Args) -> Result<Vec<String>, Error> {
    let parts = if args.parts.is_empty() { &Part::ALL[..] } else { &args.parts };
    let mut misses = Vec::new();
    for part in parts {
        misses.extend(match part {
            Part::Replay => replay::measure(args).await?,
            Part::Latency => latency::measure(args).await?,
            Part::Idle => idle::measure(args).await?,
            Part::Failover => failover::measure(args).await?,
        });
    }
    Ok(misses)
}

/// Everything from the beginning.
fn everything() -> v1::CatchUpSubscribeToEventsRequest {
    v1::CatchUpSubscribeToEventsRequest {
        boundary: BOUNDARY.to_owned(),
        after_position: Some(START),
        ..v1::CatchUpSubscribeToEventsRequest::default()
    }
}
