//! The context of every stored save held at its position: for each observation, the latest match before the save is the
//! observed event.

use crate::{
    history::History,
    invariants::{Verdict, evaluator::latest, places},
};

/// Replays the final log. Whatever its client was told, a save that is there was accepted.
pub fn check(history: &History) -> Verdict {
    let events = history.final_events();
    let places = places(events);
    for append in &history.appends {
        let first = append.event_ids.first().and_then(|event_id| places.get(event_id.as_str()));
        let Some(first) = first.and_then(|places| places.first()) else { continue };
        for observation in &append.context {
            let actual = latest(&events[..*first], &observation.query);
            if actual != observation.position {
                return Err(format!(
                    "{:?} was written at {} on the observation {observation:?}, and the latest match was at {actual}",
                    append.event_ids, events[*first].position
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    #[test]
    fn a_match_between_the_observation_and_the_save_is_found() {
        let mut history = fixture::good();
        history.finals[0].events.insert(6, fixture::fact("between", 8, "Moved", "a1"));
        assert!(check(&history).unwrap_err().contains("was at"));
    }

    #[test]
    fn an_observed_event_that_was_never_there_is_found() {
        let mut history = fixture::good();
        history.appends[7].context[0].position = fixture::at(8);
        assert!(check(&history).is_err());
    }

    #[test]
    fn a_save_of_unknown_outcome_that_is_there_must_have_had_its_context() {
        let mut history = fixture::good();
        history.appends[6].outcome = crate::history::Outcome::Unknown;
        history.appends[6].context[0].query = fixture::of_type("");
        assert!(check(&history).is_err());
        history.finals[0].events.retain(|event| event.event_id != "e");
        history.appends.truncate(7);
        assert_eq!(check(&history), Ok(()));
    }

    #[test]
    fn what_comes_after_the_save_is_no_matter_to_it() {
        let mut history = fixture::good();
        history.finals[0].events.push(fixture::fact("later", 12, "Moved", "a1"));
        assert_eq!(check(&history), Ok(()));
    }
}
