//! Every conflict was true: at some moment between the question and the answer there was a committed state in which the
//! latest match of the observation was where the answer says, and not where the client had seen it.
//!
//! Positions give the states: each is a prefix of the final log. Whatever was acknowledged or read before the question
//! is part of it, and what was asked for after the answer is not.

use std::{collections::BTreeMap, time::Duration};

use tidemark_storage::Position;

use crate::{
    history::{Append, History, Observation, Outcome},
    invariants::{Verdict, evaluator::latest},
};

/// Looks for conflicts that no committed state supports.
pub fn check(history: &History) -> Verdict {
    let began = began(history);
    for append in &history.appends {
        let Outcome::Conflict { observation, expected, actual, asked } = &append.outcome else { continue };
        let Some(observed) = append.context.get(*observation as usize) else {
            return Err(format!("a conflict about an observation that was not made: {append:?}"));
        };
        if observed.position != *expected || expected == actual {
            return Err(format!("a conflict about something that was not observed: {append:?}"));
        }
        let states = States::between(history, append, *asked, &began);
        if !states.have(history, observed, *actual) {
            return Err(format!(
                "of the states with {} to {} events none has the latest match at {actual}: {append:?}",
                states.fewest, states.most
            ));
        }
    }
    Ok(())
}

/// When each event was asked for first.
fn began(history: &History) -> BTreeMap<&str, Duration> {
    let mut began = BTreeMap::new();
    for append in &history.appends {
        for event_id in &append.event_ids {
            let first = began.entry(event_id.as_str()).or_insert(append.began);
            *first = append.began.min(*first);
        }
    }
    began
}

/// Prefixes of the final log, by their lengths.
struct States {
    fewest: usize,
    most: usize,
}

impl States {
    /// Those that an answer to `append` may speak of.
    fn between(
        history: &History,
        append: &Append,
        asked: Duration,
        began: &BTreeMap<&str, Duration>,
    ) -> Self {
        let acknowledged = history.appends.iter().filter(|earlier| earlier.ended < asked);
        let acknowledged = acknowledged.filter_map(|earlier| match earlier.outcome {
            Outcome::Acknowledged { position } => Some(position),
            Outcome::Rejected { .. } | Outcome::Conflict { .. } | Outcome::Unknown => None,
        });
        let read = history.reads.iter().filter(|read| read.ended < asked);
        let read = read.filter_map(|read| read.events.last()).map(|event| event.position);
        let observed = append.context.iter().map(|observation| observation.position);
        let known = acknowledged.chain(read).chain(observed).max().unwrap_or(Position::NONE);
        let events = history.final_events();
        let fewest = events.iter().take_while(|event| event.position <= known).count();
        let is_later = |id: &str| began.get(id).is_some_and(|began| *began > append.ended);
        let most = events.iter().take_while(|event| !is_later(&event.event_id)).count();
        Self { fewest, most }
    }

    /// Whether the latest match is at `actual` in one of them. It only moves forward from state to state.
    fn have(&self, history: &History, observed: &Observation, actual: Position) -> bool {
        let events = history.final_events();
        (self.fewest..=self.most).any(|length| {
            // Only a state that begins the range or ends in `actual` can be the first one of its kind.
            let is_candidate = length == self.fewest || events[length - 1].position == actual;
            is_candidate && latest(&events[..length], &observed.query) == actual
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture::{acknowledged, append, at, conflict, fact, good};

    #[test]
    fn a_conflict_with_a_state_that_is_too_old_is_found() {
        let mut history = good();
        // `e` was acknowledged before the question, so that nothing matches is the answer of a stale state.
        history.appends[8].outcome = conflict(at(7), Position::NONE, 100);
        assert!(check(&history).unwrap_err().contains("of the states with 6 to"));
    }

    #[test]
    fn a_conflict_that_misses_what_was_read_before_is_found() {
        let mut history = good();
        history.finals[0].events.push(fact("h", 12, "Moved", "a1"));
        history.appends[8].outcome = conflict(at(7), at(9), 100);
        assert_eq!(check(&history), Ok(()), "`h` may have come later");
        let mut read = history.reads[0].clone();
        (read.ended, read.events) = (Duration::from_millis(99), history.finals[0].events.clone());
        history.reads.push(read);
        assert!(check(&history).is_err());
    }

    #[test]
    fn a_conflict_with_something_that_was_asked_for_later_is_found() {
        let mut history = good();
        history.finals[0].events.push(fact("h", 12, "Moved", "a1"));
        history.appends.push(append(&["h"], 113, 120, acknowledged(12)));
        history.appends[8].outcome = conflict(at(7), at(12), 100);
        assert!(check(&history).is_err());
    }

    #[test]
    fn a_conflict_with_an_event_that_does_not_match_is_found() {
        let mut history = good();
        history.appends[8].outcome = conflict(at(7), at(6), 100);
        assert!(check(&history).is_err());
    }

    #[test]
    fn a_conflict_about_another_observation_is_found() {
        let mut history = good();
        history.appends[8].outcome = conflict(at(5), at(9), 100);
        assert!(check(&history).unwrap_err().contains("not observed"));
    }
}
