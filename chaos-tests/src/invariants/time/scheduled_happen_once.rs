//! A scheduled event happens exactly once, at its position and not before its time, unless it was cancelled.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_storage::Position;

use crate::{
    history::{History, Planned, Shown},
    invariants::Verdict,
};

/// An event as its client knows it.
struct Known {
    delay_ms: u64,
    ttl_ms: Option<u64>,
    /// Its position, if the client knows it.
    position: Option<Position>,
    is_moved: bool,
}

/// The time at which the event at `position` happens.
fn due_ms(position: Position) -> u64 {
    position.parts().0.get()
}

/// Looks for events that were shown too early, twice, elsewhere, or not at all.
pub fn check(history: &History) -> Verdict {
    let mut known: BTreeMap<&str, Known> = BTreeMap::new();
    for step in &history.planned {
        match step {
            Planned::Saved { event_id, delay_ms, ttl_ms, position } => {
                let (delay_ms, ttl_ms, position) = (*delay_ms, *ttl_ms, *position);
                known.insert(event_id, Known { delay_ms, ttl_ms, position, is_moved: false });
            }
            Planned::Moved { event_id, position } => {
                if let Some(event) = known.get_mut(event_id.as_str()) {
                    (event.position, event.is_moved) = (Some(*position), true);
                }
            }
            Planned::Cancelled { event_id } | Planned::Unclear { event_id } => {
                if let Some(event) = known.get_mut(event_id.as_str()) {
                    (event.position, event.is_moved) = (None, true);
                }
            }
            Planned::Read { clock_ms, events } => read(&known, *clock_ms, events)?,
        }
    }
    Ok(())
}

fn read(known: &BTreeMap<&str, Known>, clock_ms: u64, events: &[Shown]) -> Verdict {
    let mut seen = BTreeSet::new();
    for shown in events {
        let (event_id, due_ms) = (shown.event_id.as_str(), due_ms(shown.position));
        let event = known.get(event_id).ok_or_else(|| format!("no client saved {event_id}"))?;
        let not_before_ms = if event.is_moved { 0 } else { shown.appended_ms + event.delay_ms };
        if due_ms > clock_ms || due_ms < not_before_ms {
            return Err(format!(
                "{event_id} of {due_ms} was seen at {clock_ms}, and is to happen from {not_before_ms} on"
            ));
        }
        if !seen.insert(event_id) {
            return Err(format!("{event_id} was seen twice"));
        }
        if event.position.is_some_and(|position| position != shown.position) {
            return Err(format!("{event_id} is at {}, not at {:?}", shown.position, event.position));
        }
    }
    for (event_id, event) in known {
        let Some(due_ms) = event.position.map(due_ms) else { continue };
        let is_there = due_ms <= clock_ms && event.ttl_ms.is_none_or(|ttl_ms| clock_ms < due_ms + ttl_ms);
        if is_there && !seen.contains(event_id) {
            return Err(format!("{event_id} happened at {due_ms} and was not there at {clock_ms}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    fn at(due_ms: i64) -> Position {
        Position { commit_position: due_ms, prepare_position: 7 }
    }

    fn saved(ttl_ms: Option<u64>) -> Planned {
        Planned::Saved { event_id: "a".to_owned(), delay_ms: 100, ttl_ms, position: Some(at(1_100)) }
    }

    fn seen(clock_ms: u64, places: &[i64]) -> Planned {
        let shown = |due_ms: &i64| Shown {
            event_id: "a".to_owned(),
            position: at(*due_ms),
            appended_ms: 1_000,
            expires_at_ms: None,
        };
        Planned::Read { clock_ms, events: places.iter().map(shown).collect() }
    }

    fn verdict(planned: Vec<Planned>) -> Verdict {
        check(&History { planned, ..fixture::good() })
    }

    #[test]
    fn an_event_is_there_from_its_time_on_until_it_expires() {
        assert_eq!(verdict(vec![saved(None), seen(1_099, &[]), seen(1_100, &[1_100])]), Ok(()));
        assert_eq!(verdict(vec![saved(Some(50)), seen(1_120, &[1_100]), seen(1_150, &[])]), Ok(()));
        assert!(verdict(vec![saved(None), seen(1_050, &[1_100])]).is_err(), "too early");
        assert!(verdict(vec![saved(None), seen(1_200, &[1_050])]).is_err(), "before its delay");
        assert!(verdict(vec![saved(None), seen(1_200, &[])]).is_err(), "lost");
        assert!(verdict(vec![saved(None), seen(1_200, &[1_100, 1_100])]).is_err(), "twice");
    }

    #[test]
    fn an_event_that_was_moved_happens_there_alone() {
        let moved = || Planned::Moved { event_id: "a".to_owned(), position: at(1_150) };
        assert_eq!(verdict(vec![saved(None), moved(), seen(1_200, &[1_150])]), Ok(()));
        assert!(verdict(vec![saved(None), moved(), seen(1_200, &[1_100])]).is_err());
    }
}
