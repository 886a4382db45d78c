//! Replays recorded flights with a deadline for each, waits, and audits which of them are overdue.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use clap::Parser;
use tidemark_client::{Client, Options};
use tidemark_example_deadlines::{Plan, Report, audit, open, read_log, replay, wait};

/// Replays flights, each with a deadline that only the cluster watches over, then audits which are overdue.
#[derive(Parser)]
struct Args {
    /// A node; the client finds the others.
    #[arg(long, default_value = "127.0.0.1:7400")]
    url: String,
    /// The boundary, created if it is missing.
    #[arg(long, default_value = "watched_flights")]
    boundary: String,
    /// The recorded flights.
    #[arg(long, default_value = "examples/flights/flights.ndjson.gz")]
    file: PathBuf,
    /// Maximum number of events to replay.
    #[arg(long, default_value_t = 24_000)]
    events: usize,
    /// Seconds that a flight has, after it was scheduled, until it is overdue.
    #[arg(long, default_value_t = 20)]
    window: u64,
}

#[tokio::main]
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
async fn main() -> ExitCode {
    match run(Args::parse()).await {
        Ok(report) => {
            print!("{report}");
            if report.holds() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("deadlines: {error}");
            ExitCode::FAILURE
        }
    }
}

#[expect(clippy::print_stdout, reason = "the report of a command")]
async fn run(args: Args) -> Result<Report, Box<dyn std::error::Error>> {
    let plan = Plan { boundary: args.boundary, window: Duration::from_secs(args.window) };
    let events = read_log(&args.file, args.events)?;
    let client = Client::connect(Options::new([args.url])).await?;
    open(&client, &plan).await?;
    let deadlines = replay(&client, &plan, &events).await?;
    println!("{} events replayed; waiting for {} deadlines", events.len(), deadlines.len());
    wait(&client, &plan).await?;
    Ok(audit(&client, &plan, &deadlines).await?)
}
