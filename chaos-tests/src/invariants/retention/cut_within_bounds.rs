//! The cut never goes back, passes no hold, and leaves what the limit allows.

use tidemark_storage::Position;

use crate::{
    history::{History, KEPT_EVENTS_MIN, Retained},
    invariants::Verdict,
};

/// Looks at the cut of each read.
pub fn check(history: &History) -> Verdict {
    for steps in &history.retained {
        let (mut before, mut hold) = (Position::NONE, None);
        for step in steps {
            match step {
                Retained::Holds(position) => hold = *position,
                Retained::Read { after, events, cut } => {
                    let is_short =
                        after.is_none() && *cut != Position::NONE && (events.len() as u64) < KEPT_EVENTS_MIN;
                    if *cut < before || hold.is_some_and(|hold| hold < *cut) || is_short {
                        return Err(format!("{step:?} follows the cut {before} and the hold {hold:?}"));
                    }
                    before = *cut;
                }
                Retained::Saved { .. } => {}
            }
        }
    }
    Ok(())
}
