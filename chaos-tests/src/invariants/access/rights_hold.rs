//! A right that was granted counts on every node at once, and one that was revoked on no node that hears the leader.

use crate::{
    history::{History, Standing, TokenUse},
    invariants::Verdict,
};

/// Looks for a save that was refused although it had the right, or written although it had none.
pub fn check(history: &History) -> Verdict {
    let is_wrong = |used: &&TokenUse| match used.standing {
        Standing::Granted => used.is_refused,
        Standing::Revoked => used.is_written,
    };
    history.token_uses.iter().find(is_wrong).map_or(Ok(()), |used| Err(format!("{used:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_grant_and_a_written_revocation_are_found() {
        let holds = |standing, is_written: bool| {
            let used =
                TokenUse { event_id: "e".into(), node: 1, standing, is_refused: !is_written, is_written };
            check(&History { token_uses: vec![used], ..History::default() }).is_ok()
        };
        assert!(holds(Standing::Granted, true) && holds(Standing::Revoked, false));
        assert!(!holds(Standing::Granted, false) && !holds(Standing::Revoked, true));
    }
}
