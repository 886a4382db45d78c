//! "Cancelled" and "happened" exclude each other: no reader sees an event whose cancellation was acknowledged, before
//! or after.

use std::collections::BTreeSet;

use crate::{
    history::{History, Planned},
    invariants::Verdict,
};

/// Looks for events that were cancelled and happened.
pub fn check(history: &History) -> Verdict {
    let cancelled = history.planned.iter().filter_map(|step| match step {
        Planned::Cancelled { event_id } => Some(event_id.as_str()),
        _ => None,
    });
    let cancelled: BTreeSet<&str> = cancelled.collect();
    for step in &history.planned {
        let Planned::Read { clock_ms, events } = step else { continue };
        if let Some(shown) = events.iter().find(|shown| cancelled.contains(shown.event_id.as_str())) {
            return Err(format!("{} was cancelled and was there at {clock_ms}", shown.event_id));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tidemark_storage::Position;

    use super::*;
    use crate::history::Shown;
    use crate::invariants::fixture;

    #[test]
    fn an_event_that_happened_although_it_was_cancelled_is_found() {
        let shown = Shown {
            event_id: "a".to_owned(),
            position: Position::START,
            appended_ms: 1,
            expires_at_ms: None,
        };
        let read = |events| Planned::Read { clock_ms: 9, events };
        let cancelled = Planned::Cancelled { event_id: "a".to_owned() };
        let mut history =
            History { planned: vec![read(Vec::new()), cancelled, read(Vec::new())], ..fixture::good() };
        assert_eq!(check(&history), Ok(()));
        history.planned[0] = read(vec![shown]);
        assert!(check(&history).unwrap_err().contains("a was cancelled"));
    }
}
