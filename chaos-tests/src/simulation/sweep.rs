//! `chaos sim`: runs many seeds, one per processor at a time.

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    ops::Range,
    process::ExitCode,
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

#[cfg(feature = "seeded-faults")]
use tidemark_state_machine::seeded_faults::SeededFault;

use super::{
    cluster::NODES,
    run::{Failure, Run, Summary, run_on, run_with_archive},
    trace::TraceHash,
};
use crate::history::Archived;

/// Which seeds run, and how.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct Seeds {
    /// Seeds to run, the end excluded.
    #[arg(long, value_name = "FROM..TO", value_parser = seeds, default_value = "0..100")]
    seeds: Range<u64>,
    /// Seeds that run at the same time, each in one thread [default: as many as there are processors].
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// A rule to break first, by its name; may be given several times.
    #[cfg(feature = "seeded-faults")]
    #[arg(long = "fault", value_name = "NAME", value_parser = crate::seeded_fault::parse)]
    faults: Vec<SeededFault>,
}

/// What to simulate.
#[derive(clap::Args, Clone, Debug)]
pub struct Args {
    #[command(flatten)]
    each: Seeds,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = NODES, value_parser = clap::value_parser!(u64).range(3..=9))]
    nodes: u64,
    /// Gives every seed an archive, instead of one in seven.
    #[arg(long)]
    archive: bool,
    /// The same with one client instead of all workloads, which is much faster.
    #[arg(long, conflicts_with = "archive")]
    archive_alone: bool,
}

type Simulation = fn(u64, u64) -> Result<Run, Failure>;

impl Args {
    /// What to run, and the flag that chose it.
    fn simulation(&self) -> (Simulation, &'static str) {
        match (self.archive, self.archive_alone) {
            (true, _) => (run_with_archive, " --archive"),
            (_, true) => (super::archive_alone, " --archive-alone"),
            _ => (run_on, ""),
        }
    }
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let (from, to) = text.split_once("..").ok_or("give a range like 0..100")?;
    let number = |text: &str| text.trim().parse::<u64>().map_err(|error| format!("{text:?}: {error}"));
    let seeds = number(from)?..number(to)?;
    if seeds.is_empty() {
        Err("the range is empty: a run without seeds proves nothing".to_owned())
    } else {
        Ok(seeds)
    }
}

/// What is kept of a run without a violation: whole ones of many seeds would not fit in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Clean {
    trace: TraceHash,
    steps: usize,
    simulated: Duration,
    summary: Summary,
    /// The end of the seed's line, if it has an archive.
    archive: String,
}

impl Clean {
    fn of(run: &Run) -> Self {
        let Archived { records, restores, flushes, .. } = &run.history.archive;
        let archive = records.last().map(|last| {
            let (restores, flushes) = (restores.len(), flushes.len());
            format!(
                ", {} records on {} timelines, {restores} restores, {flushes} flushes",
                last.number, last.timeline
            )
        });
        Self {
            trace: run.hash(),
            steps: run.steps.len(),
            simulated: run.steps.last().map_or(Duration::ZERO, |step| step.at),
            summary: run.summary(),
            archive: archive.unwrap_or_default(),
        }
    }
}

fn sweep(args: &Args, tell: impl FnMut(u64, Result<Clean, Failure>)) {
    let (run, _) = args.simulation();
    each_seed(&args.each, |seed| run(args.nodes, seed).map(|run| Clean::of(&run)), tell);
}

/// Runs all seeds and reports their results in order.
pub(super) fn each_seed<T: Send>(args: &Seeds, run: impl Fn(u64) -> T + Sync, mut tell: impl FnMut(u64, T)) {
    let jobs = args.jobs.or_else(|| thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get);
    let next = AtomicU64::new(args.seeds.start);
    let (sender, results) = mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..jobs {
            let (sender, next, run) = (sender.clone(), &next, &run);
            scope.spawn(move || {
                // They are planted on one thread each.
                #[cfg(feature = "seeded-faults")]
                let _planted: Vec<_> = args.faults.iter().map(|fault| fault.plant()).collect();
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if !args.seeds.contains(&seed) {
                        return;
                    }
                    sender.send((seed, run(seed))).expect("the receiver lives until all threads have ended");
                }
            });
        }
        drop(sender);
        let (mut early, mut due) = (BTreeMap::new(), args.seeds.clone());
        for (seed, result) in results {
            early.insert(seed, result);
            while let Some(result) = early.remove(&due.start) {
                tell(due.start, result);
                due.start += 1;
            }
        }
    });
}

/// Runs the command, and gives the exit code.
#[expect(clippy::print_stdout, reason = "the report of a command")]
pub fn main(args: &Args) -> ExitCode {
    let (nodes, (_, flag)) = (args.nodes, args.simulation());
    let (mut failed, mut total) = (0_u64, Summary::default());
    let mut simulated = Duration::ZERO;
    sweep(args, |seed, result| match result {
        Ok(clean) => {
            let Summary {
                acknowledged,
                rejected,
                unknown,
                conditional,
                conflicts,
                racers,
                reads,
                elections,
                faults,
                ..
            } = clean.summary;
            println!(
                "seed {seed}: trace {}, {} steps, {acknowledged} appends acknowledged ({conditional} conditional), \
                 {rejected} refused, {conflicts} conflicts, {racers} racers, {unknown} unknown, {reads} reads, \
                 {elections} leaderships, {faults} faults{}",
                clean.trace, clean.steps, clean.archive
            );
            simulated += clean.simulated;
            total.acknowledged += acknowledged;
            total.conditional += conditional;
            total.conflicts += conflicts;
            total.racers += racers;
            total.unknown += unknown;
            total.reads += reads;
            total.faults += faults;
        }
        Err(failure) => {
            println!("seed {seed}: {failure}");
            println!("REPRODUCE: chaos sim{flag} --nodes {nodes} --seeds {seed}..{}", seed + 1);
            failed += 1;
        }
    });
    let count = args.each.seeds.end - args.each.seeds.start;
    println!(
        "{}: {} of {count} seeds without a violation on {nodes} nodes in {:.1} simulated hours; {} appends \
         acknowledged, {} of them conditional saves, {} conflicts, {} racers, {} unknown, {} reads, {} faults",
        if failed == 0 { "PASS" } else { "FAIL" },
        count - failed,
        simulated.as_secs_f64() / 3_600.0,
        total.acknowledged,
        total.conditional,
        total.conflicts,
        total.racers,
        total.unknown,
        total.reads,
        total.faults
    );
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_without_seeds_is_refused() {
        assert_eq!(seeds("3..7"), Ok(3..7));
        assert!(seeds("7..7").is_err());
        assert!(seeds("7").is_err());
    }

    #[test]
    fn seeds_side_by_side_have_the_traces_that_they_have_alone() {
        let run = |jobs| {
            let each = Seeds {
                seeds: 1..4,
                jobs: NonZeroUsize::new(jobs),
                #[cfg(feature = "seeded-faults")]
                faults: Vec::new(),
            };
            let args = Args { each, nodes: NODES, archive: false, archive_alone: false };
            let mut told = Vec::new();
            sweep(&args, |seed, result| told.push((seed, result.expect("no violation"))));
            told
        };
        let alone = run(1);
        assert_eq!(alone.iter().map(|(seed, _)| *seed).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(run(3), alone);
    }
}
