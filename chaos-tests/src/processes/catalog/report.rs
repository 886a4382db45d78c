//! The report of `chaos catalog`.

use std::{fmt::Write, time::Duration};

use super::{
    Change,
    probes::{Answer, Save},
};

/// Who finished a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finished {
    /// The node that was interrupted was faster.
    BeforeInterruption,
    /// Another grant of the lease was needed.
    BySuccessor,
    /// No node finished it.
    Never,
}

/// One interrupted change.
#[derive(Clone, Debug)]
pub(super) struct Round {
    pub(super) round: u64,
    pub(super) change: Change,
    /// The node that had the duty.
    pub(super) interrupted: u64,
    /// The node that had it next.
    pub(super) next: u64,
    /// From the beginning of the change to the interruption.
    pub(super) moment: Duration,
    pub(super) finished: Finished,
    /// From the request to ACTIVE, or until the boundary was gone.
    pub(super) took: Duration,
    /// From the interruption until the next holder was seen.
    pub(super) without_holder: Duration,
}

/// Answers to probes, by kind.
#[derive(Clone, Copy, Debug, Default)]
struct Answers {
    saved: u64,
    unknown: u64,
    unavailable: u64,
    not_yet: u64,
    no_boundary: u64,
    inactive: u64,
    other: u64,
}

/// The whole run.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) rounds: Vec<Round>,
    answers: Answers,
    /// Events of the catalog that the duty wrote.
    pub(super) by_duty: usize,
    /// Those that a former holder wrote, or that do not say who wrote them.
    pub(super) fencing_violations: usize,
    /// Saves of the load.
    pub(super) load_saves: usize,
    /// What went wrong; empty if nothing did.
    pub(super) problems: Vec<String>,
}

impl Report {
    pub(super) fn passed(&self) -> bool {
        self.problems.is_empty()
    }

    pub(super) fn count_answers(&mut self, saves: &[Save]) {
        let answers = &mut self.answers;
        for save in saves {
            let count = match save.answer {
                Answer::Saved => &mut answers.saved,
                Answer::Unknown => &mut answers.unknown,
                Answer::Unavailable => &mut answers.unavailable,
                Answer::NotYet => &mut answers.not_yet,
                Answer::NoBoundary => &mut answers.no_boundary,
                Answer::Inactive => &mut answers.inactive,
                Answer::Other(_) => &mut answers.other,
            };
            *count += 1;
        }
    }

    /// One line per round.
    pub(super) fn table(&self) -> String {
        let mut table = format!(
            "{:>5} {:<9} {:>11} {:>5} {:>10} {:<20} {:>10} {:>15}\n",
            "round", "change", "interrupted", "next", "after", "finished", "took", "without holder"
        );
        for round in &self.rounds {
            let change = match round.change {
                Change::Creation => "creation",
                Change::Deletion => "deletion",
            };
            let finished = match round.finished {
                Finished::BeforeInterruption => "before interruption",
                Finished::BySuccessor => "by successor",
                Finished::Never => "never",
            };
            let _ = writeln!(
                table,
                "{:>5} {change:<9} {:>11} {:>5} {:>7} ms {finished:<20} {:>7} ms {:>12} ms",
                round.round,
                round.interrupted,
                round.next,
                round.moment.as_millis(),
                round.took.as_millis(),
                round.without_holder.as_millis()
            );
        }
        table
    }

    /// The last lines: what came out.
    pub(super) fn summary(&self, title: &str) -> String {
        let count = |change, finished| {
            self.rounds.iter().filter(|round| round.change == change && round.finished == finished).count()
        };
        let longest = |time: fn(&Round) -> Option<Duration>| {
            self.rounds.iter().filter_map(time).max().unwrap_or_default()
        };
        let answers = &self.answers;
        let verdict = if self.passed() { "PASS" } else { "FAIL" };
        format!(
            "creations: {} finished before the interruption, {} by a successor; deletions: {} and {}\n\
             saves meanwhile: {} written, {} unknown, {} unavailable, {} not yet, {} no boundary, {} inactive, {} others\n\
             the duty wrote {} events, {} fencing violations; the load made {} saves\n\
             longest: {} ms from creation to ACTIVE, {} ms from deletion to gone, {} ms without a holder of the duty\n\
             {verdict}: {} rounds, {title}, {} problems",
            count(Change::Creation, Finished::BeforeInterruption),
            count(Change::Creation, Finished::BySuccessor),
            count(Change::Deletion, Finished::BeforeInterruption),
            count(Change::Deletion, Finished::BySuccessor),
            answers.saved,
            answers.unknown,
            answers.unavailable,
            answers.not_yet,
            answers.no_boundary,
            answers.inactive,
            answers.other,
            self.by_duty,
            self.fencing_violations,
            self.load_saves,
            longest(|round| (round.change == Change::Creation).then_some(round.took)).as_millis(),
            longest(|round| (round.change == Change::Deletion).then_some(round.took)).as_millis(),
            longest(|round| Some(round.without_holder)).as_millis(),
            self.rounds.len(),
            self.problems.len()
        )
    }
}
