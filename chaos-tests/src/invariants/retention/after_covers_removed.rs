//! A save with an `after` commits only if nothing matched after that position, whether or not the match was removed since.

use crate::{
    history::{History, Retained},
    invariants::Verdict,
};

/// Looks for a save that has passed over a match.
pub fn check(history: &History) -> Verdict {
    for steps in &history.retained {
        for step in steps {
            let Retained::Saved { position, seat, after: Some(after) } = step else { continue };
            let is_between = |other: &&Retained| matches!(other, Retained::Saved { position: at, seat: of, .. } if of == seat && after < at && at < position);
            if let Some(missed) = steps.iter().find(is_between) {
                return Err(format!("{step:?} has committed in spite of {missed:?}"));
            }
        }
    }
    Ok(())
}
