//! The latest match of a query is a register that acknowledged saves write and linearizable reads read. There is an order in
//! which all of that could have happened, whatever the log says.

use std::collections::BTreeMap;

use tidemark_storage::Position;

use crate::{
    history::{History, Level, Lookup, Query},
    invariants::{Verdict, evaluator::matches},
    linearizability::{self, Call, Object},
};

/// The place of the latest match.
struct Latest;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Found(Position),
    /// A save whose last match is there, and which may depend on what was before.
    Saved {
        expected: Option<Position>,
        position: Position,
    },
}

impl Object for Latest {
    type State = Position;
    type Operation = Operation;

    fn apply(state: &Position, operation: &Operation) -> Option<Position> {
        match *operation {
            Operation::Found(position) => (position == *state).then_some(position),
            Operation::Saved { expected, position } => {
                expected.is_none_or(|expected| expected == *state).then_some(position)
            }
        }
    }
}

/// Looks for such an order for every query that a client has asked.
pub fn check(history: &History) -> Verdict {
    let asked = history.lookups.iter().filter(|lookup| lookup.level == Level::Linearizable);
    let mut queries: Vec<(&Query, Vec<&Lookup>)> = Vec::new();
    for lookup in asked {
        match queries.iter_mut().find(|(query, _)| *query == &lookup.query) {
            Some((_, lookups)) => lookups.push(lookup),
            None => queries.push((&lookup.query, vec![lookup])),
        }
    }
    for (query, lookups) in queries {
        let mut calls = saves(history, query);
        calls.extend(lookups.iter().map(|lookup| Call {
            began: lookup.began,
            ended: Some(lookup.ended),
            operation: Operation::Found(lookup.position),
        }));
        linearizability::check::<Latest>(Position::NONE, &calls).map_err(|call| {
            let Call { began, ended, operation } = &calls[call];
            format!(
                "{operation:?} from {began:?} to {ended:?} has no place among what else happened to {query:?}"
            )
        })?;
    }
    Ok(())
}

/// Every save with a match that is in the log, once, however often it was repeated.
fn saves(history: &History, query: &Query) -> Vec<Call<Operation>> {
    let events = history.final_events().iter().filter(|event| matches(query, &event.facts));
    let places: BTreeMap<&str, Position> =
        events.map(|event| (event.event_id.as_str(), event.position)).collect();
    let mut saves: BTreeMap<&[String], Call<Operation>> = BTreeMap::new();
    for append in &history.appends {
        let last = append.event_ids.iter().filter_map(|id| places.get(id.as_str())).max();
        let Some(position) = last else { continue };
        let ended = append.is_acknowledged().then_some(append.ended);
        let expected = append.context.iter().find(|observation| &observation.query == query);
        let operation = Operation::Saved {
            expected: expected.map(|observation| observation.position),
            position: *position,
        };
        saves
            .entry(&append.event_ids)
            .and_modify(|save| {
                save.began = save.began.min(append.began);
                // The earliest acknowledgement is the tightest bound.
                save.ended = save.ended.into_iter().chain(ended).min();
            })
            .or_insert(Call { began: append.began, ended, operation });
    }
    saves.into_values().collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::invariants::fixture::{at, good, of_account};

    /// In the good history, a1 has events at 7 (saved from 92 to 96 ms) and at 9 (from 100 to 110 ms).
    fn with(found: &[(u64, u64, Position)]) -> History {
        let lookup = |(from_ms, to_ms, position): &(u64, u64, Position)| Lookup {
            query: of_account("a1"),
            level: Level::Linearizable,
            began: Duration::from_millis(*from_ms),
            ended: Duration::from_millis(*to_ms),
            position: *position,
        };
        History { lookups: found.iter().map(lookup).collect(), ..good() }
    }

    #[test]
    fn what_each_look_finds_is_the_latest_at_some_time_of_it() {
        let looks = [(0, 5, Position::NONE), (93, 94, Position::NONE), (97, 99, at(7)), (101, 120, at(7))];
        assert_eq!(check(&with(&looks)), Ok(()));
        assert_eq!(check(&with(&[(101, 105, at(9)), (111, 112, at(9))])), Ok(()));
    }

    #[test]
    fn a_look_at_the_past_is_found() {
        assert!(check(&with(&[(97, 99, Position::NONE)])).is_err(), "an acknowledged save is missing");
        assert!(check(&with(&[(101, 103, at(9)), (104, 105, at(7))])).is_err(), "back in time");
        let mut history = with(&[(97, 99, Position::NONE)]);
        history.lookups[0].level = Level::Local;
        assert_eq!(check(&history), Ok(()), "a local look may be old");
    }
}
