//! The report of `chaos run`: text, JSON, and the history for other checkers.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufWriter, Write},
    ops::Range,
    path::Path,
    time::Duration,
};

use serde::Serialize;

use super::{Args, Workload, export, nemesis::Nemesis, page, round::Round};
use crate::{
    history::Outcome,
    processes::measure::times::{Times, millis},
};

/// All rounds.
pub(super) struct Report {
    pub(super) summary: Summary,
    pub(super) rounds: Vec<Round>,
    pub(super) problems: Vec<String>,
}

/// The run in numbers.
#[derive(Debug, Serialize)]
pub(super) struct Summary {
    pub(super) passed: bool,
    pub(super) engine: String,
    pub(super) nodes: u64,
    pub(super) seed: u64,
    pub(super) workloads: Vec<Workload>,
    pub(super) nemeses: Vec<Nemesis>,
    pub(super) rounds: usize,
    /// Appends of all clients.
    pub(super) acknowledged: usize,
    pub(super) conflicts: usize,
    pub(super) unknown: usize,
    pub(super) reads: usize,
    /// For each kind of fault that leaves a majority and struck alone: the longest time without an acknowledged save of an application.
    pub(super) silent_for: BTreeMap<String, Times>,
    pub(super) problems: Vec<String>,
}

impl Report {
    pub(super) fn new(args: &Args, seed: u64, rounds: Vec<Round>) -> Self {
        let mut problems = Vec::new();
        let mut after: BTreeMap<Nemesis, Vec<u64>> = BTreeMap::new();
        for (number, round) in (1..).zip(&rounds) {
            problems.extend(round.problems.iter().map(|problem| format!("round {number}: {problem}")));
            for fault in round.faults.iter().filter(|fault| fault.is_alone && fault.nemesis.leaves_majority())
            {
                let silences = round.silences(fault);
                let longest = |length: &dyn Fn(&Range<Duration>) -> Duration| {
                    silences.as_ref().and_then(|silences| silences.iter().map(length).max())
                };
                let time = longest(&|silence| silence.end - silence.start);
                let unchanged = longest(&|silence| fault.unchanged(silence));
                if fault
                    .nemesis
                    .silence_max()
                    .is_some_and(|limit| args.time_limits.too_late(unchanged, limit))
                {
                    let time = time.map_or_else(|| "ever".to_owned(), |time| format!("{} ms", millis(time)));
                    problems
                        .push(format!("round {number}: {}: no save was acknowledged for {time}", fault.what));
                }
                after.entry(fault.nemesis).or_default().extend(time.map(millis));
            }
        }
        let count = |wanted: fn(&Outcome) -> bool| {
            let appends = rounds.iter().flat_map(|round| round.history.appends.iter().chain(&round.steady));
            appends.filter(|append| wanted(&append.outcome)).count()
        };
        let acknowledged = count(|outcome| matches!(outcome, Outcome::Acknowledged { .. }));
        if acknowledged == 0 {
            problems.push("nothing was acknowledged: the run proves nothing".to_owned());
        }
        let times =
            |(nemesis, times): (Nemesis, Vec<u64>)| (nemesis.to_string(), Times::of(times.into_iter()));
        let summary = Summary {
            passed: problems.is_empty(),
            engine: args.servers.engine().to_owned(),
            nodes: args.nodes,
            seed,
            workloads: args.workload.clone(),
            nemeses: args.nemesis.clone(),
            rounds: rounds.len(),
            acknowledged,
            conflicts: count(|outcome| matches!(outcome, Outcome::Conflict { .. })),
            unknown: count(|outcome| matches!(outcome, Outcome::Unknown)),
            reads: rounds.iter().map(|round| round.history.reads.len()).sum(),
            silent_for: after.into_iter().map(times).collect(),
            problems: problems.clone(),
        };
        Self { summary, rounds, problems }
    }

    /// Lines for people.
    pub(super) fn shown(&self) -> Vec<String> {
        let summary = &self.summary;
        let mut lines = vec![format!(
            "{} rounds on {} nodes: {} appends acknowledged, {} conflicts, {} unknown, {} reads",
            summary.rounds,
            summary.nodes,
            summary.acknowledged,
            summary.conflicts,
            summary.unknown,
            summary.reads
        )];
        let line = |(nemesis, times): (&String, &Times)| {
            let Times { count, median_ms, max_ms } = times;
            format!(
                "{nemesis}: no save was acknowledged for {median_ms} ms (median of {count}), {max_ms} ms at most"
            )
        };
        lines.extend(summary.silent_for.iter().map(line));
        lines
    }

    /// Writes the page, the numbers and the history.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        fs::create_dir_all(directory)?;
        fs::write(directory.join("index.html"), page::page(&self.summary, &self.rounds))?;
        fs::write(directory.join("report.json"), serde_json::to_vec_pretty(&self.summary)?)?;
        let mut history = BufWriter::new(File::create(directory.join("history.ndjson"))?);
        for (number, round) in (1..).zip(&self.rounds) {
            for line in export::lines(number, round) {
                writeln!(history, "{line}")?;
            }
        }
        history.flush()
    }
}

/// Copies what the nodes have logged. Their directory goes with the run.
pub(super) fn keep_logs(from: &Path, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for entry in fs::read_dir(from)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            fs::copy(&path, directory.join(path.file_name().expect("an entry has a name")))?;
        }
    }
    Ok(())
}
