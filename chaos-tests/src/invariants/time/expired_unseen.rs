//! An event that has expired is in no answer, whether or not it was removed.

use crate::{
    history::{History, Planned},
    invariants::Verdict,
};

/// Looks for reads that show what had expired.
pub fn check(history: &History) -> Verdict {
    for step in &history.planned {
        let Planned::Read { clock_ms, events } = step else { continue };
        let expired = |expires_at_ms: Option<u64>| expires_at_ms.is_some_and(|at_ms| at_ms <= *clock_ms);
        if let Some(shown) = events.iter().find(|shown| expired(shown.expires_at_ms)) {
            return Err(format!(
                "{} expired at {:?} and was there at {clock_ms}",
                shown.event_id, shown.expires_at_ms
            ));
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
    fn an_event_is_not_seen_from_the_moment_on_at_which_it_expires() {
        let read = |clock_ms| {
            let shown = Shown {
                event_id: "a".to_owned(),
                position: Position::START,
                appended_ms: 1,
                expires_at_ms: Some(9),
            };
            History { planned: vec![Planned::Read { clock_ms, events: vec![shown] }], ..fixture::good() }
        };
        assert_eq!(check(&read(8)), Ok(()));
        assert!(check(&read(9)).unwrap_err().contains("expired at Some(9)"));
    }
}
