//! The events that a store has before a run. Accounts, data and order are those of `tidemark bench --fill`.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};

use crate::{Event, Store};

/// Events of each account.
pub const ACCOUNT_EVENTS: usize = 10;

/// These accounts get their events in turn, before the next ones get theirs.
const BLOCK_ACCOUNTS: u64 = 10_000;
const BLOCK_EVENTS: u64 = BLOCK_ACCOUNTS * ACCOUNT_EVENTS as u64;

const EVENTS_PER_APPEND: u64 = 500;
const APPENDS_IN_FLIGHT: usize = 8;

/// A prime above every number of accounts: its multiples visit each account once, and no two neighbours in a row.
const STRIDE: u128 = 1_618_033_988_749_894_853;

/// The accounts of a history.
#[derive(Clone, Copy)]
pub struct History {
    pub accounts: u64,
}

impl History {
    /// One of whole blocks, with at least this many events.
    pub fn of(events: u64) -> Self {
        Self { accounts: events.div_ceil(BLOCK_EVENTS) * BLOCK_ACCOUNTS }
    }

    /// Writes all its events into an empty store.
    pub async fn fill(self, store: &impl Store) -> Result<()> {
        let blocks = self.accounts / BLOCK_ACCOUNTS;
        let rounds = (0..blocks).flat_map(|block| [block; ACCOUNT_EVENTS]);
        let firsts = rounds.flat_map(|block| {
            (block * BLOCK_ACCOUNTS..(block + 1) * BLOCK_ACCOUNTS).step_by(EVENTS_PER_APPEND as usize)
        });
        let append = |first: u64| {
            let accounts = (first..first + EVENTS_PER_APPEND).map(name);
            store.append(accounts.map(Event::random).collect(), false)
        };
        stream::iter(firsts).map(append).buffer_unordered(APPENDS_IN_FLIGHT).try_collect().await
    }

    /// The account of this turn. Each one has its turn before any has its second.
    pub fn account(self, turn: u64) -> String {
        let number = u128::from(turn) * STRIDE % u128::from(self.accounts);
        name(number as u64)
    }
}

/// The names are scattered over the index, as ids are.
fn name(number: u64) -> String {
    format!("h{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
