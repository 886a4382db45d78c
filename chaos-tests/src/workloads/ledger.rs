//! Double-entry transfers between a few accounts. Every event carries the new balance, which its writer computed from
//! the previous one, so balances stay right only if contexts hold.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tokio::time::Instant;

use super::{Nodes, attempts::Caller, newest_seen::NewestSeen, saves::Save};
use crate::history::{History, Query, SeenEvent, Tag};

/// Few, so that transfers meet.
const ACCOUNTS: usize = 4;

/// What is in an account in the beginning.
const OPENS_WITH: i64 = 100;

/// The field that says whose balance it is.
pub(super) const HOLDER_KEY: &str = "holder";
const TRANSFER_KEY: &str = "transfer";
const AMOUNT_KEY: &str = "amount";
const BALANCE_KEY: &str = "balance";

/// What an entry does to an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It is the first one, and brings the money.
    Opened,
    /// It takes.
    Debited,
    /// It gives.
    Credited,
}

impl Kind {
    const ALL: [Self; 3] = [Self::Opened, Self::Debited, Self::Credited];

    fn event_type(self) -> &'static str {
        match self {
            Self::Opened => "AccountOpened",
            Self::Debited => "Debited",
            Self::Credited => "Credited",
        }
    }
}

/// An event about an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) kind: Kind,
    pub(crate) holder: String,
    /// What it belongs to, together with one other entry.
    pub(crate) transfer: String,
    pub(crate) amount: i64,
    /// The balance after this entry.
    pub(crate) balance: i64,
}

impl Entry {
    /// The entry that an event is; nothing: it is about something else.
    pub(crate) fn of(event: &SeenEvent) -> Option<Self> {
        let kind = Kind::ALL.into_iter().find(|kind| kind.event_type() == event.facts.event_type)?;
        let text = |key: &str| event.facts.fields.get(key).cloned().unwrap_or_default();
        // No client writes a negative number, so an unreadable one is reported like a negative balance.
        let number = |key: &str| text(key).parse().unwrap_or(-1);
        let (holder, transfer) = (text(HOLDER_KEY), text(TRANSFER_KEY));
        Some(Self { kind, holder, transfer, amount: number(AMOUNT_KEY), balance: number(BALANCE_KEY) })
    }

    /// What the event says.
    pub(crate) fn texts(&self) -> (&'static str, [(&'static str, String); 4]) {
        let texts = [
            (HOLDER_KEY, self.holder.clone()),
            (TRANSFER_KEY, self.transfer.clone()),
            (AMOUNT_KEY, self.amount.to_string()),
            (BALANCE_KEY, self.balance.to_string()),
        ];
        (self.kind.event_type(), texts)
    }
}

/// A client that moves money.
pub struct LedgerClient<N> {
    id: u64,
    boundary: String,
    random: SmallRng,
    caller: Caller<N>,
    transfers: u64,
}

impl<N: Nodes> LedgerClient<N> {
    /// A client that records what it sees in `history`. Its id must be unique.
    pub fn new(id: u64, seed: u64, nodes: N, boundary: &str, history: Arc<Mutex<History>>) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let caller = Caller::new(id, random.random(), nodes, history);
        Self { id, boundary: boundary.to_owned(), random, caller, transfers: 0 }
    }

    /// Works until `until`, with pauses of up to `pause_max`.
    pub async fn run(mut self, until: Instant, pause_max: Duration) {
        while Instant::now() < until {
            tokio::time::sleep(self.random.random_range(Duration::ZERO..=pause_max)).await;
            self.transfer().await;
        }
    }

    /// Moves some of what is in one account to another one. An account that there is not yet is opened instead.
    async fn transfer(&mut self) {
        let from = self.random.random_range(0..ACCOUNTS);
        let to = (from + self.random.random_range(1..ACCOUNTS)) % ACCOUNTS;
        let mut seen = Vec::new();
        for holder in [from, to].map(|account| format!("h{account}")) {
            let query = Query(vec![vec![Tag { key: HOLDER_KEY.to_owned(), value: holder.clone() }]]);
            let Some(newest) = self.caller.newest(&self.boundary, query).await else { return };
            match newest.event.as_ref().and_then(Entry::of) {
                Some(Entry { balance, .. }) => seen.push((holder, balance, newest)),
                None => return self.save(vec![(Kind::Opened, holder, OPENS_WITH, 0, newest)]).await,
            }
        }
        let [(from, has, debited), (to, had, credited)] =
            <[_; 2]>::try_from(seen).unwrap_or_else(|_| unreachable!("both were looked at"));
        if has > 0 {
            let amount = self.random.random_range(1..=has);
            let debit = (Kind::Debited, from, amount, has, debited);
            self.save(vec![debit, (Kind::Credited, to, amount, had, credited)]).await;
        }
    }

    /// Saves entries, each with the amount, the balance before it, and what that was read from.
    async fn save(&mut self, entries: Vec<(Kind, String, i64, i64, NewestSeen)>) {
        self.transfers += 1;
        let transfer = format!("transfer-{}-{}", self.id, self.transfers);
        let (mut events, mut context) = (Vec::new(), Vec::new());
        for (kind, holder, amount, before, newest) in entries {
            let balance = if kind == Kind::Debited { before - amount } else { before + amount };
            let event_id = format!("{transfer}-{holder}");
            let (event_type, texts) =
                Entry { kind, holder, transfer: transfer.clone(), amount, balance }.texts();
            events.push(super::saves::event(event_id, event_type, &texts));
            context.push(newest.observation);
        }
        // Without a key, an attempt whose answer is lost is the last one.
        let key = if self.random.random_bool(0.8) { transfer } else { String::new() };
        self.caller.settle(&Save::new(&self.boundary, events, context, key)).await;
    }
}
