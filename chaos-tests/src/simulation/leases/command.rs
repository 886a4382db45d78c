//! `chaos leases`: runs one kind of fault with many seeds and prints the result in one line.

use std::{process::ExitCode, time::Duration};

use super::{Trouble, holder_in_trouble, takeovers};
use crate::simulation::{What, run::Failure};

/// What to do to holders of leases, and how often.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// How many times, each with a seed of its own.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// The fault that hits the holder.
    #[arg(long, value_enum)]
    trouble: Trouble,
    /// The seed of the first round; drawn if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// A rule to break first, by its name; may be given several times.
    #[cfg(feature = "seeded-faults")]
    #[arg(long = "fault", value_name = "NAME", value_parser = crate::seeded_fault::parse)]
    faults: Vec<tidemark_state_machine::seeded_faults::SeededFault>,
}

/// What all rounds came to.
#[derive(Debug, Default)]
struct Total {
    /// For each takeover, how long the duty had no holder.
    takeovers: Vec<Duration>,
    refused: usize,
    violations: usize,
    failed: u64,
}

impl Total {
    fn add(&mut self, result: Result<super::Run, Failure>) -> Result<(), Failure> {
        match result {
            Ok(run) => {
                self.takeovers.extend(takeovers(&run.steps));
                self.refused += run.steps.iter().filter(|step| matches!(step.what, What::Refused(_))).count();
                Ok(())
            }
            Err(failure) => {
                self.failed += 1;
                if let Failure::Violated(violations) = &failure {
                    self.violations += violations.len();
                }
                Err(failure)
            }
        }
    }
}

/// Runs the rounds, and says what came of them.
#[expect(clippy::print_stdout, reason = "the report of a command")]
pub fn main(args: Args) -> ExitCode {
    #[cfg(feature = "seeded-faults")]
    let _planted: Vec<_> = args.faults.iter().map(|fault| fault.plant()).collect();
    let first = args.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let value = clap::ValueEnum::to_possible_value(&args.trouble).expect("no kind of trouble is hidden");
    let reproduce = |rounds: u64, seed: u64| {
        println!("REPRODUCE: chaos leases --rounds {rounds} --trouble {} --seed {seed}", value.get_name());
    };
    let mut total = Total::default();
    for seed in (first..=u64::MAX).take(usize::try_from(args.rounds).unwrap_or(usize::MAX)) {
        if let Err(failure) = total.add(holder_in_trouble(seed, args.trouble)) {
            println!("seed {seed}: {failure}");
            reproduce(1, seed);
        }
    }
    let alone = |time: Option<&Duration>| time.map_or("–".to_owned(), |time| format!("{time:.1?}"));
    println!(
        "{} rounds: {} takeovers, {} late attempts refused, {} violations, {} to {} without a holder",
        args.rounds,
        total.takeovers.len(),
        total.refused,
        total.violations,
        alone(total.takeovers.iter().min()),
        alone(total.takeovers.iter().max()),
    );
    reproduce(args.rounds, first);
    println!("{}", if total.failed == 0 { "PASS" } else { "FAIL" });
    if total.failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
