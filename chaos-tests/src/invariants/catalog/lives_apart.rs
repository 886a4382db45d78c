//! A reader sees every acknowledged event since the boundary was last created, and nothing from an earlier boundary of
//! the same name.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    history::{Churned, History},
    invariants::Verdict,
};

#[derive(Default)]
struct Life<'h> {
    incarnation: u64,
    attempted: BTreeSet<&'h str>,
    acknowledged: BTreeSet<&'h str>,
    deleted: bool,
}

/// Goes through what the only client of each name did, in its order.
pub fn check(history: &History) -> Verdict {
    let mut lives: BTreeMap<&str, Life<'_>> = BTreeMap::new();
    for step in &history.churn {
        let (name, life) = (&step.boundary, lives.entry(&step.boundary).or_default());
        match &step.what {
            Churned::Created { incarnation } => {
                if *incarnation <= life.incarnation {
                    return Err(format!("{name} was created as {incarnation} after {}", life.incarnation));
                }
                *life = Life { incarnation: *incarnation, ..Life::default() };
            }
            Churned::Saved { event_id, acknowledged } => {
                life.attempted.insert(event_id);
                if *acknowledged {
                    if life.deleted {
                        return Err(format!("{event_id} was acknowledged after {name} was deleted"));
                    }
                    life.acknowledged.insert(event_id);
                }
            }
            Churned::Read { event_ids } => {
                let seen: BTreeSet<&str> = event_ids.iter().map(String::as_str).collect();
                if let Some(foreign) = seen.difference(&life.attempted).next() {
                    return Err(format!("{name} {} has {foreign} of an earlier life", life.incarnation));
                }
                if let Some(lost) = life.acknowledged.difference(&seen).next() {
                    return Err(format!("{name} {} has lost {lost}", life.incarnation));
                }
            }
            Churned::Deleted => life.deleted = true,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::ChurnStep;
    use crate::invariants::fixture;

    fn history(steps: Vec<Churned>) -> History {
        let step = |what| ChurnStep { boundary: "churn".to_owned(), what };
        History { churn: steps.into_iter().map(step).collect(), ..fixture::good() }
    }

    fn saved(event_id: &str, acknowledged: bool) -> Churned {
        Churned::Saved { event_id: event_id.to_owned(), acknowledged }
    }

    fn read(event_ids: &[&str]) -> Churned {
        Churned::Read { event_ids: event_ids.iter().map(|id| (*id).to_owned()).collect() }
    }

    #[test]
    fn events_of_an_earlier_life_and_lost_ones_are_found() {
        let two_lives = |last: Churned| {
            history(vec![
                Churned::Created { incarnation: 3 },
                saved("a", true),
                saved("b", false),
                read(&["a", "b"]),
                Churned::Deleted,
                Churned::Created { incarnation: 9 },
                saved("c", true),
                last,
            ])
        };
        assert_eq!(check(&two_lives(read(&["c"]))), Ok(()));
        assert!(check(&two_lives(read(&["b", "c"]))).unwrap_err().contains("b of an earlier life"));
        assert!(check(&two_lives(read(&[]))).unwrap_err().contains("lost c"));
        assert!(check(&two_lives(Churned::Created { incarnation: 9 })).is_err());
    }
}
