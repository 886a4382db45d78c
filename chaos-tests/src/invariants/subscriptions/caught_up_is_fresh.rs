//! A subscription whose first read is linearizable reports "caught up" only after it has sent every event that was
//! acknowledged before it was opened.

use crate::{
    history::{History, Outcome, Told},
    invariants::Verdict,
};

/// Looks for a first "caught up" that comes too early.
pub fn check(history: &History) -> Verdict {
    for (number, subscriber) in history.subscribers.iter().enumerate() {
        let mut opened = None;
        for told in &subscriber.told {
            match told {
                Told::Opened { asked, is_fresh, .. } => opened = is_fresh.then_some(*asked),
                Told::CaughtUp(reached) => {
                    let Some(asked) = opened.take() else { continue };
                    for append in history.appends.iter().filter(|append| append.ended < asked) {
                        if let Outcome::Acknowledged { position } = append.outcome
                            && position > *reached
                        {
                            return Err(format!(
                                "subscriber {number} had everything at {reached:?}; {:?} was acknowledged before at \
                                 {position:?}",
                                append.event_ids
                            ));
                        }
                    }
                }
                Told::Event(_) | Told::Reached(_) | Told::Committed { .. } => {}
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Subscribed;
    use crate::invariants::fixture;

    #[test]
    fn a_place_before_what_was_acknowledged_is_found() {
        let mut history = fixture::good();
        let told = |reached| vec![fixture::opened(None), Told::CaughtUp(fixture::at(reached))];
        history.subscribers = vec![Subscribed { query: None, told: told(9) }];
        assert_eq!(check(&history), Ok(()));
        history.subscribers = vec![Subscribed { query: None, told: told(8) }];
        assert!(check(&history).unwrap_err().contains("\"f\""));
    }
}
