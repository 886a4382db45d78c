//! A position that a subscriber committed is kept: later answers name it or a later one, and so does the beginning of every
//! subscription that resumes.

use crate::{
    history::{History, Told},
    invariants::Verdict,
};

/// Looks for a position that went back.
pub fn check(history: &History) -> Verdict {
    for (number, subscriber) in history.subscribers.iter().enumerate() {
        let mut known = None;
        for told in &subscriber.told {
            match told {
                Told::Committed { position, kept, .. } => {
                    if kept < position || known.is_some_and(|known| *kept < known) {
                        return Err(format!(
                            "subscriber {number} committed {position:?} after {known:?}, and {kept:?} is kept"
                        ));
                    }
                    known = Some(*kept);
                }
                Told::Opened { after, is_resumed: true, .. } => {
                    if known.is_some() && *after < known {
                        return Err(format!("subscriber {number} resumed after {after:?}, not {known:?}"));
                    }
                }
                Told::Opened { .. } | Told::Event(_) | Told::Reached(_) | Told::CaughtUp(_) => {}
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tidemark_storage::Position;

    use super::*;
    use crate::history::Subscribed;
    use crate::invariants::fixture;

    fn committed(position: i64, kept: i64) -> Told {
        let (position, kept) = (fixture::at(position), fixture::at(kept));
        Told::Committed { position, kept, ended: Duration::from_secs(1) }
    }

    fn resumed(after: Position) -> Told {
        Told::Opened { asked: Duration::from_secs(2), is_fresh: true, after: Some(after), is_resumed: true }
    }

    #[test]
    fn a_position_that_goes_back_is_found() {
        let verdict = |told: Vec<Told>| {
            check(&History { subscribers: vec![Subscribed { query: None, told }], ..fixture::good() })
        };
        assert_eq!(verdict(vec![committed(5, 5), committed(3, 5), resumed(fixture::at(5))]), Ok(()));
        assert!(verdict(vec![committed(5, 3)]).is_err());
        assert!(verdict(vec![committed(5, 5), committed(3, 3)]).is_err());
        assert!(verdict(vec![committed(5, 5), resumed(fixture::at(4))]).is_err());
    }
}
