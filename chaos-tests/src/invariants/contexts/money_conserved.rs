//! Money is moved, and neither made nor lost: every transfer has one debit and one credit of the same amount, and all accounts
//! together have what they were opened with.

use std::collections::BTreeMap;

use crate::{
    history::History,
    invariants::Verdict,
    workloads::ledger::{Entry, Kind},
};

/// Balances the books.
pub fn check(history: &History) -> Verdict {
    let mut transfers = BTreeMap::<String, Vec<(Kind, i64)>>::new();
    let (mut opened_with, mut balances) = (0, BTreeMap::new());
    for Entry { kind, holder, transfer, amount, balance } in
        history.final_events().iter().filter_map(Entry::of)
    {
        balances.insert(holder, balance);
        match kind {
            Kind::Opened => opened_with += amount,
            Kind::Debited | Kind::Credited => transfers.entry(transfer).or_default().push((kind, amount)),
        }
    }
    let is_complete = |entries: &[(Kind, i64)]| match entries {
        [(Kind::Debited, taken), (Kind::Credited, given)] => taken == given,
        _ => false,
    };
    if let Some((transfer, entries)) = transfers.iter().find(|(_, entries)| !is_complete(entries)) {
        return Err(format!("{transfer} is {entries:?}"));
    }
    let total: i64 = balances.values().sum();
    if total == opened_with {
        Ok(())
    } else {
        Err(format!("the accounts have {total} and were opened with {opened_with}: {balances:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture::{entry, ledger};

    #[test]
    fn a_transfer_without_its_debit_or_its_credit_is_found() {
        let with = |more: &[Entry]| {
            let opened = [entry(Kind::Opened, "a", "1", 100, 100), entry(Kind::Opened, "b", "2", 100, 100)];
            check(&ledger(&[&opened[..], more].concat()))
        };
        let (debit, credit) =
            (entry(Kind::Debited, "a", "3", 30, 70), entry(Kind::Credited, "b", "3", 30, 130));
        assert_eq!(with(&[debit.clone(), credit.clone()]), Ok(()));
        assert!(with(std::slice::from_ref(&debit)).unwrap_err().contains("3 is"));
        assert!(with(std::slice::from_ref(&credit)).unwrap_err().contains("3 is"));
        assert!(with(&[debit.clone(), credit.clone(), credit]).is_err(), "it was given twice");
        assert!(
            with(&[debit, entry(Kind::Credited, "b", "3", 31, 131)]).is_err(),
            "more was given than taken"
        );
    }

    #[test]
    fn money_out_of_nowhere_is_found() {
        let transfer = [entry(Kind::Debited, "a", "2", 30, 90), entry(Kind::Credited, "b", "2", 30, 30)];
        let opened = entry(Kind::Opened, "a", "1", 100, 100);
        let history = ledger(&[&[opened][..], &transfer].concat());
        assert!(check(&history).unwrap_err().contains("have 120 and were opened with 100"));
    }
}
