//! A reader gets every event or an error.

use crate::{
    history::{History, Retained},
    invariants::Verdict,
};

/// Looks for a read that lacks an event that was acknowledged before it.
pub fn check(history: &History) -> Verdict {
    for steps in &history.retained {
        let mut saved = Vec::new();
        for step in steps {
            match step {
                Retained::Saved { position, .. } => saved.push(*position),
                Retained::Read { after, events, cut } => {
                    if let Some(lost) =
                        saved.iter().find(|at| **at > after.unwrap_or(*cut) && !events.contains(at))
                    {
                        return Err(format!("the event at {lost} is missing in {step:?}"));
                    }
                }
                Retained::Holds(_) => {}
            }
        }
    }
    Ok(())
}
