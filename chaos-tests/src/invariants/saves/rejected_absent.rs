//! No event of a refused append is in the log.

use std::collections::BTreeSet;

use crate::{
    history::{History, Outcome},
    invariants::{Verdict, places},
};

/// Looks for events of refused appends.
pub fn check(history: &History) -> Verdict {
    let places = places(history.final_events());
    // A repeat under a key of something that was accepted before names the same events.
    let accepted: BTreeSet<&str> = history
        .appends
        .iter()
        .filter(|append| !matches!(append.outcome, Outcome::Rejected { .. } | Outcome::Conflict { .. }))
        .flat_map(|append| append.event_ids.iter().map(String::as_str))
        .collect();
    let nothing = BTreeSet::new();
    for append in &history.appends {
        let (why, excused) = match &append.outcome {
            Outcome::Rejected { why } => (why.as_str(), &accepted),
            // A key that was accepted under is looked up before the observations, so nothing excuses a conflict.
            Outcome::Conflict { .. } => ("conflict", &nothing),
            Outcome::Acknowledged { .. } | Outcome::Unknown => continue,
        };
        let found = append
            .event_ids
            .iter()
            .find(|id| places.contains_key(id.as_str()) && !excused.contains(id.as_str()));
        if let Some(event_id) = found {
            return Err(format!("event {event_id} is there, although it was refused: {why}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    #[test]
    fn an_event_that_was_refused_and_written_is_found() {
        let mut history = fixture::good();
        history.finals[0].events.push(fixture::event("x", 10));
        assert!(check(&history).unwrap_err().contains("event x is there"));
    }

    #[test]
    fn a_conflict_that_was_answered_to_a_repeat_of_what_is_there_is_found() {
        let mut history = fixture::good();
        let mut repeat = history.appends[6].clone();
        repeat.outcome = fixture::conflict(repeat.context[0].position, fixture::at(7), 120);
        history.appends.push(repeat);
        assert!(check(&history).unwrap_err().contains("event e is there"));
    }
}
