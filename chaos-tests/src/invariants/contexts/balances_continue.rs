//! Every entry of an account continues the balance of the one before it, and no balance is negative.

use std::collections::BTreeMap;

use crate::{
    history::History,
    invariants::Verdict,
    workloads::ledger::{Entry, Kind},
};

/// Adds up the entries of every account.
pub fn check(history: &History) -> Verdict {
    let mut balances = BTreeMap::new();
    for event in history.final_events() {
        let Some(entry) = Entry::of(event) else { continue };
        let Entry { kind, amount, balance, .. } = entry;
        let before = balances.insert(entry.holder.clone(), balance);
        let expected = match (kind, before) {
            (Kind::Opened, None) => Some(amount),
            (Kind::Debited, Some(before)) => Some(before - amount),
            (Kind::Credited, Some(before)) => Some(before + amount),
            (Kind::Opened, Some(_)) | (Kind::Debited | Kind::Credited, None) => None,
        };
        if expected != Some(balance) || balance < 0 {
            return Err(format!("{entry:?} at {} came after a balance of {before:?}", event.position));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture::{entry, ledger};

    #[test]
    fn a_balance_that_does_not_continue_is_found() {
        let opened =
            || vec![entry(Kind::Opened, "a", "1", 100, 100), entry(Kind::Opened, "b", "2", 100, 100)];
        let with = |more: &[Entry]| check(&ledger(&[opened(), more.to_vec()].concat()));
        let debit = entry(Kind::Debited, "a", "3", 30, 70);
        let credit = entry(Kind::Credited, "b", "3", 30, 130);
        assert_eq!(with(&[debit.clone(), credit]), Ok(()));
        assert!(with(&[debit.clone(), debit.clone()]).is_err(), "two debits began with one balance");
        assert!(with(&[entry(Kind::Credited, "b", "3", 30, 100)]).is_err());
        assert!(with(&[entry(Kind::Opened, "a", "3", 100, 100)]).is_err(), "an account is opened once");
        assert!(with(&[entry(Kind::Credited, "c", "3", 1, 1)]).is_err(), "the account was never opened");
    }

    #[test]
    fn a_negative_balance_is_found() {
        let history =
            ledger(&[entry(Kind::Opened, "a", "1", 10, 10), entry(Kind::Debited, "a", "2", 11, -1)]);
        assert!(check(&history).unwrap_err().contains("balance: -1"));
    }
}
