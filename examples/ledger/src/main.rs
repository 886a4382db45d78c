//! Runs transfers against a cluster and audits what is left.

use std::process::ExitCode;

use clap::Parser;
use tidemark_client::{Client, Options};
use tidemark_example_ledger::{Plan, audit, open, transfer_all};

/// Transfers money between accounts from many workers, then audits the ledger.
#[derive(Parser)]
struct Args {
    /// A node; the client finds the others.
    #[arg(long, default_value = "127.0.0.1:7400")]
    url: String,
    /// The boundary, created if it is missing. Its accounts are opened once.
    #[arg(long, default_value = "ledger")]
    boundary: String,
    /// Accounts, each opened with 1,000.
    #[arg(long, default_value_t = 20)]
    accounts: usize,
    /// Number of concurrent transfers.
    #[arg(long, default_value_t = 16)]
    workers: usize,
    /// Total number of transfers.
    #[arg(long, default_value_t = 2_000)]
    transfers: usize,
}

#[tokio::main]
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
async fn main() -> ExitCode {
    let args = Args::parse();
    let plan = Plan {
        boundary: args.boundary,
        accounts: args.accounts.max(2),
        workers: args.workers.max(1),
        transfers: args.transfers,
    };
    let result = async {
        let client = Client::connect(Options::new([args.url])).await?;
        open(&client, &plan).await?;
        let tally = transfer_all(&client, &plan).await?;
        println!(
            "{} transfers made, {} refused for want of money, {} decided again after a conflict",
            tally.made, tally.refused, tally.repeats
        );
        audit(&client, &plan).await
    };
    match result.await {
        Ok(report) => {
            print!("{report}");
            if report.holds() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("ledger: {error}");
            ExitCode::FAILURE
        }
    }
}
