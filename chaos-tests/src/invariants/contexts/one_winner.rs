//! Of saves that race on one observed state, at most one is accepted.

use std::collections::BTreeMap;

use crate::{
    history::History,
    invariants::{Verdict, places},
};

/// Looks for races that two saves have won.
pub fn check(history: &History) -> Verdict {
    let places = places(history.final_events());
    let mut winners: BTreeMap<u64, &str> = BTreeMap::new();
    for append in &history.appends {
        let (Some(race), Some(first)) = (append.race, append.event_ids.first()) else { continue };
        if !places.contains_key(first.as_str()) {
            continue;
        }
        // A repeat of the winner is the winner.
        let winner = *winners.entry(race).or_insert(first);
        if winner != first {
            return Err(format!("{winner} and {first} both won race {race} on {:?}", append.context));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    #[test]
    fn two_winners_are_found() {
        let mut history = fixture::good();
        history.finals[0].events.push(fixture::fact("g", 10, "Moved", "a1"));
        assert!(check(&history).unwrap_err().contains("f and g"));
    }

    #[test]
    fn a_repeat_of_the_winner_and_a_race_without_one_are_fine() {
        let mut history = fixture::good();
        history.appends.push(history.appends[7].clone());
        assert_eq!(check(&history), Ok(()));
        history.finals[0].events.retain(|event| event.event_id != "f");
        assert_eq!(check(&history), Ok(()));
    }
}
