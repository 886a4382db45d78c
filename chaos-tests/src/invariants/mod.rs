//! The guarantees that must hold under every fault: one folder per subject, one file per invariant, each a pure
//! function of the history.

mod access;
pub(crate) mod archive;
mod catalog;
mod consensus;
mod consumer_groups;
mod contexts;
mod leases;
pub mod liveness;
mod reads;
mod retention;
mod saves;
mod schemas;
mod subscriptions;
mod time;

mod evaluator;
#[cfg(test)]
mod fixture;

use std::{collections::BTreeMap, fmt};

pub use self::{
    access::rights_hold,
    catalog::{catalog_in_order, lives_apart},
    consensus::{applied_never_changes, election_safety, log_matching, replicas_equal},
    consumer_groups::{all_settled, attempts_counted, keys_in_order, one_consumer_per_key, settled_for_good},
    contexts::{
        balances_continue, conflicts_true, contexts_held, money_conserved, one_registration, one_winner,
    },
    leases::{fenced_effects, lease_linearizable, leases_run_their_time, one_holder},
    reads::{at_least_reads, latest_linearizable, linearizable_reads, reads_are_prefixes},
    retention::{
        after_covers_removed, conditions_see_erasure, cut_within_bounds, erased_is_gone,
        erasure_keeps_the_rest, no_silent_gap, removed_leaves_no_rows, scrub_leaves_no_log,
    },
    saves::{
        acknowledged_once, idempotent_repeats, nothing_unasked, one_attempt_per_entry, positions_increase,
        real_time_order, rejected_absent, unknown_at_most_once,
    },
    subscriptions::{caught_up_is_fresh, one_subscriber, positions_are_kept, subscriptions_complete},
    time::{cancelled_never_happen, clock_stays_right, expired_unseen, scheduled_happen_once},
};
use crate::history::{History, SeenEvent};

/// An invariant that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Its name: that of its file.
    pub invariant: &'static str,
    /// The evidence.
    pub evidence: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.evidence)
    }
}

/// The evidence against an invariant, if there is any.
pub type Verdict = Result<(), String>;

/// Judges a history.
pub type Check = fn(&History) -> Verdict;

/// All invariants, except those of the archive.
pub const ALL: &[(&str, Check)] = &[
    ("election_safety", election_safety::check),
    ("log_matching", log_matching::check),
    ("one_attempt_per_entry", one_attempt_per_entry::check),
    ("applied_never_changes", applied_never_changes::check),
    ("replicas_equal", replicas_equal::check),
    ("acknowledged_once", acknowledged_once::check),
    ("rejected_absent", rejected_absent::check),
    ("unknown_at_most_once", unknown_at_most_once::check),
    ("nothing_unasked", nothing_unasked::check),
    ("idempotent_repeats", idempotent_repeats::check),
    ("positions_increase", positions_increase::check),
    ("real_time_order", real_time_order::check),
    ("contexts_held", contexts_held::check),
    ("conflicts_true", conflicts_true::check),
    ("one_winner", one_winner::check),
    ("views_current", contexts::views_current::check),
    ("balances_continue", balances_continue::check),
    ("money_conserved", money_conserved::check),
    ("one_registration", one_registration::check),
    ("reads_are_prefixes", reads_are_prefixes::check),
    ("linearizable_reads", linearizable_reads::check),
    ("latest_linearizable", latest_linearizable::check),
    ("at_least_reads", at_least_reads::check),
    ("one_holder", one_holder::check),
    ("fenced_effects", fenced_effects::check),
    ("lease_linearizable", lease_linearizable::check),
    ("leases_run_their_time", leases_run_their_time::check),
    ("clock_stays_right", clock_stays_right::check),
    ("lives_apart", lives_apart::check),
    ("catalog_in_order", catalog_in_order::check),
    ("subscriptions_complete", subscriptions_complete::check),
    ("caught_up_is_fresh", caught_up_is_fresh::check),
    ("positions_are_kept", positions_are_kept::check),
    ("one_subscriber", one_subscriber::check),
    ("scheduled_happen_once", scheduled_happen_once::check),
    ("cancelled_never_happen", cancelled_never_happen::check),
    ("expired_unseen", expired_unseen::check),
    ("all_settled", all_settled::check),
    ("settled_for_good", settled_for_good::check),
    ("attempts_counted", attempts_counted::check),
    ("keys_in_order", keys_in_order::check),
    ("one_consumer_per_key", one_consumer_per_key::check),
    ("rights_hold", rights_hold::check),
    ("no_silent_gap", no_silent_gap::check),
    ("cut_within_bounds", cut_within_bounds::check),
    ("after_covers_removed", after_covers_removed::check),
    ("removed_leaves_no_rows", removed_leaves_no_rows::check),
    ("scrub_leaves_no_log", scrub_leaves_no_log::check),
    ("conditions_see_erasure", conditions_see_erasure::check),
    ("erasure_keeps_the_rest", erasure_keeps_the_rest::check),
    ("erased_is_gone", erased_is_gone::check),
    ("apply_never_validates", schemas::apply_never_validates::check),
    ("current_schemas_judge", schemas::current_schemas_judge::check),
    ("repeats_outlast_schemas", schemas::repeats_outlast_schemas::check),
];

/// Every violation, one per invariant.
pub fn violations(history: &History) -> Vec<Violation> {
    violations_of(&[ALL, archive::ALL].concat(), history)
}

pub(crate) fn violations_of(invariants: &[(&'static str, Check)], history: &History) -> Vec<Violation> {
    let violated = |(invariant, check): &(&'static str, Check)| {
        check(history).err().map(|evidence| Violation { invariant, evidence })
    };
    invariants.iter().filter_map(violated).collect()
}

/// The places of every event id in the final log.
fn places(events: &[SeenEvent]) -> BTreeMap<&str, Vec<usize>> {
    let mut places: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (place, event) in events.iter().enumerate() {
        places.entry(&event.event_id).or_default().push(place);
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_good_history_violates_nothing() {
        assert_eq!(violations(&fixture::good()), vec![]);
    }

    #[test]
    fn an_invariant_is_named_like_its_file() {
        let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src/invariants");
        let entries = |folder| std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<String> = entries(directory)
            // The rules of liveness judge more than a history, and are in no list.
            .filter(|path| path.is_dir() && !path.ends_with("liveness"))
            .flat_map(entries)
            .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
            .filter(|name| name != "mod")
            .collect();
        let mut names: Vec<&str> = ALL.iter().chain(archive::ALL).map(|(name, _)| *name).collect();
        files.sort_unstable();
        names.sort_unstable();
        assert_eq!(files, names);
    }
}
