//! A client can register a name only while it is free, and only its owner can release it.

use std::collections::BTreeMap;

use crate::{history::History, invariants::Verdict, workloads::registration::Claim};

/// Looks for names with two owners, and for releases by a client that was not the owner.
pub fn check(history: &History) -> Verdict {
    let mut owners = BTreeMap::<String, String>::new();
    for event in history.final_events() {
        let Some(Claim { name, owner, is_registered }) = Claim::of(event) else { continue };
        let has = owners.remove(&name);
        match (is_registered, has) {
            (true, None) => drop(owners.insert(name, owner)),
            (false, Some(has)) if has == owner => {}
            (true, Some(has)) => return Err(format!("{owner} registered {name}, which {has} had")),
            (false, has) => return Err(format!("{owner} gave {name} back, which {has:?} had")),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    fn verdict(claims: &[(&str, &str, bool)]) -> Verdict {
        let claim = |(name, owner, is_registered): &(&str, &str, bool)| Claim {
            name: (*name).to_owned(),
            owner: (*owner).to_owned(),
            is_registered: *is_registered,
        };
        let claims: Vec<Claim> = claims.iter().map(claim).collect();
        check(&fixture::events(claims.iter().map(Claim::texts)))
    }

    #[test]
    fn a_name_that_two_have_is_found() {
        assert_eq!(
            verdict(&[("n", "a", true), ("m", "b", true), ("n", "a", false), ("n", "b", true)]),
            Ok(())
        );
        assert!(verdict(&[("n", "a", true), ("n", "b", true)]).unwrap_err().contains("which a had"));
        assert!(verdict(&[("n", "a", true), ("n", "a", true)]).is_err(), "once is enough");
    }

    #[test]
    fn a_name_is_given_back_by_its_owner_only() {
        assert!(verdict(&[("n", "a", true), ("n", "b", false)]).is_err());
        assert!(verdict(&[("n", "a", false)]).is_err());
    }
}
