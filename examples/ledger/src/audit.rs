//! Audits the ledger from its stored events, independently of what the workers reported.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use tidemark_client::{Client, v1};

use crate::{Entry, LedgerError, OPENING_BALANCE, Plan, entry_of};

/// What the audits found. Each list is empty if its audit holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Entries that were read.
    pub entries: usize,
    /// Transfers that were found.
    pub transfers: usize,
    /// Entries whose balance is not what replaying their account gives.
    pub wrong_balances: Vec<String>,
    /// Accounts that were below zero.
    pub negative: Vec<String>,
    /// What all balances are together, and what was opened, if they differ.
    pub money: Option<(i64, i64)>,
    /// Transfers without exactly one debit and one credit of the same amount in one save.
    pub not_double: Vec<String>,
    /// Entries that do not come after the one before them in their account.
    pub out_of_order: Vec<String>,
}

impl Report {
    /// Whether every audit holds.
    pub fn holds(&self) -> bool {
        self.wrong_balances.is_empty()
            && self.negative.is_empty()
            && self.money.is_none()
            && self.not_double.is_empty()
            && self.out_of_order.is_empty()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} entries, {} transfers", self.entries, self.transfers)?;
        let mut line = |audit: &str, found: &[String]| match found {
            [] => writeln!(f, "{audit:<18} ok"),
            [first, ..] => writeln!(f, "{audit:<18} FAILED {} times, first: {first}", found.len()),
        };
        line("carried balances", &self.wrong_balances)?;
        line("never negative", &self.negative)?;
        let money = self.money.map(|(found, opened)| format!("{found} instead of {opened}"));
        line("money conserved", money.as_slice())?;
        line("double entry", &self.not_double)?;
        line("order", &self.out_of_order)
    }
}

/// Reads the whole ledger and audits it.
pub async fn audit(client: &Client, plan: &Plan) -> Result<Report, LedgerError> {
    let request = v1::ReadEventsRequest { boundary: plan.boundary.clone(), ..Default::default() };
    let mut reader = client.read_events(request);
    let mut events = Vec::new();
    while let Some(event) = reader.next().await? {
        events.push((entry_of(&event)?, event));
    }
    Ok(audit_entries(&events))
}

fn audit_entries(events: &[(Entry, v1::Event)]) -> Report {
    let mut report = Report { entries: events.len(), ..Report::default() };
    let mut balances: BTreeMap<&str, i64> = BTreeMap::new();
    let mut last: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
    let mut transfers: BTreeMap<&str, Vec<(&Entry, &v1::Event)>> = BTreeMap::new();
    for (entry, event) in events {
        let at = event.position.map_or((-1, -1), |at| (at.commit_position, at.prepare_position));
        let place = format!("{} at {}/{}", entry.account, at.0, at.1);
        let balance = balances.entry(&entry.account).or_default();
        *balance += entry.amount;
        if *balance != entry.balance {
            report.wrong_balances.push(format!("{place} says {}, replayed {balance}", entry.balance));
        }
        if *balance < 0 || entry.balance < 0 {
            report.negative.push(place.clone());
        }
        if last.insert(&entry.account, at).is_some_and(|before| before >= at) {
            report.out_of_order.push(place);
        }
        if let Some(transfer) = &entry.transfer {
            transfers.entry(transfer).or_default().push((entry, event));
        }
    }
    let (found, opened) = (balances.values().sum(), balances.len() as i64 * OPENING_BALANCE);
    report.money = (found != opened).then_some((found, opened));
    report.transfers = transfers.len();
    let not_double = transfers.iter().filter(|(_, entries)| !is_double(entries));
    report.not_double = not_double.map(|(transfer, _)| (*transfer).to_owned()).collect();
    report
}

fn is_double(entries: &[(&Entry, &v1::Event)]) -> bool {
    let types: Vec<&str> = entries.iter().map(|(_, event)| event.event_type.as_str()).collect();
    let saves: BTreeSet<&str> = entries.iter().map(|(_, event)| event.write_id.as_str()).collect();
    types == ["Debited", "Credited"]
        && saves.len() == 1
        && entries[0].0.amount < 0
        && entries[0].0.amount == -entries[1].0.amount
        && entries[0].0.account != entries[1].0.account
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(account: &str, amount: i64, balance: i64, transfer: Option<&str>) -> Entry {
        Entry { account: account.to_owned(), balance, amount, transfer: transfer.map(str::to_owned) }
    }

    fn ledger(entries: Vec<(&str, Entry)>) -> Vec<(Entry, v1::Event)> {
        let event = |(at, (event_type, entry)): (usize, (&str, Entry))| {
            let position = Some(v1::Position { commit_position: 1, prepare_position: at as i64 });
            let write_id = entry.transfer.clone().unwrap_or_default();
            let event_type = event_type.to_owned();
            (entry, v1::Event { position, event_type, write_id, ..Default::default() })
        };
        entries.into_iter().enumerate().map(event).collect()
    }

    fn good() -> Vec<(&'static str, Entry)> {
        vec![
            ("AccountOpened", entry("a", 1_000, 1_000, None)),
            ("AccountOpened", entry("b", 1_000, 1_000, None)),
            ("Debited", entry("a", -300, 700, Some("t"))),
            ("Credited", entry("b", 300, 1_300, Some("t"))),
        ]
    }

    #[test]
    fn a_sound_ledger_passes() {
        let report = audit_entries(&ledger(good()));
        assert!(report.holds(), "{report}");
        assert_eq!((report.entries, report.transfers), (4, 1));
    }

    #[test]
    fn each_audit_can_fail() {
        let mut carried = good();
        carried[3].1.balance = 1_299;
        assert!(!audit_entries(&ledger(carried)).wrong_balances.is_empty());
        let mut negative = good();
        (negative[2].1.amount, negative[2].1.balance) = (-1_001, -1);
        let report = audit_entries(&ledger(negative));
        assert!(!report.negative.is_empty() && report.money.is_some() && !report.not_double.is_empty());
        let mut single = good();
        single.pop();
        assert_eq!(audit_entries(&ledger(single)).not_double, ["t"]);
        let mut unordered = ledger(good());
        unordered[2].1.position = unordered[0].1.position;
        assert_eq!(audit_entries(&unordered).out_of_order.len(), 1);
    }
}
