//! `chaos histories`: runs many seeds, and counts how often each pair of features met.

use std::process::ExitCode;

use super::{Outcome, run, run_on_two_sites};
use crate::{
    simulation::sweep::{Seeds, each_seed},
    whole_history::Meetings,
};

/// Which histories to simulate.
#[derive(clap::Args, Clone, Debug)]
pub struct Args {
    #[command(flatten)]
    each: Seeds,
    /// Prints what callers did and were told.
    #[arg(long)]
    record: bool,
    /// Fails unless every pair of features has met.
    #[arg(long)]
    all_pairs: bool,
    /// Moves each history between two sites with an archive and standbys.
    #[arg(long)]
    two_sites: bool,
}

/// Runs the command, and gives the exit code.
#[expect(clippy::print_stdout, reason = "the report of a command")]
pub fn main(args: &Args) -> ExitCode {
    let (mut clean, mut failed, mut meetings) = (0, 0, Meetings::default());
    let (run, flag): (fn(u64) -> Outcome, _) =
        if args.two_sites { (run_on_two_sites, " --two-sites") } else { (run, "") };
    each_seed(&args.each, run, |seed, Outcome { record, trace, verdict }| {
        if args.record {
            print!("{record}");
        }
        match verdict {
            Ok(met) => {
                println!("seed {seed}: trace {trace}");
                meetings.add(&met);
                clean += 1;
            }
            Err(failure) => {
                println!("seed {seed}: {failure}");
                println!("REPRODUCE: chaos histories{flag} --record --seeds {seed}..{}", seed + 1);
                failed += 1;
            }
        }
    });
    let unmet = meetings.unmet().len();
    let passes = failed == 0 && (unmet == 0 || !args.all_pairs);
    println!("\nEvents on which two features met:\n{meetings}");
    println!(
        "{}: {clean} of {} seeds without a violation; {unmet} pairs of features never met",
        if passes { "PASS" } else { "FAIL" },
        clean + failed
    );
    if passes { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
