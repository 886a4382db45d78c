//! The events that a boundary has before a run: accounts of ten events each, which lie far apart.

use futures::{StreamExt, TryStreamExt, stream};
use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, event_type, tag, v1};

use super::load::{ACCOUNT_EVENTS, event_data};
use crate::exit::CliError;

const EVENT_TYPE: &str = "BenchHistory";

/// These accounts get their events in turn, before the next ones get theirs.
const BLOCK_ACCOUNTS: u64 = 10_000;

/// A history has whole blocks.
pub const BLOCK_EVENTS: u64 = BLOCK_ACCOUNTS * ACCOUNT_EVENTS as u64;

const EVENTS_PER_SAVE: u64 = 500;
const ACCOUNTS_PER_LOOKUP: usize = 200;
const REQUESTS_IN_FLIGHT: usize = 8;

/// A prime above every number of accounts: its multiples visit each account once, and no two neighbours in a row.
const STRIDE: u128 = 1_618_033_988_749_894_853;

/// The accounts of a history.
#[derive(Clone, Copy, Debug, Default)]
pub struct History {
    /// Their number.
    pub accounts: u64,
}

impl History {
    /// Writes what `boundary` lacks of at least `events` events.
    pub async fn fill(client: &Client, boundary: &str, events: u64) -> Result<Self, CliError> {
        let query = Some(event_type(EVENT_TYPE).into());
        let request = v1::CountEventsRequest { boundary: boundary.to_owned(), query, ..Default::default() };
        let present = client.count_events(request).await?.count;
        if present % BLOCK_EVENTS != 0 {
            return Err(CliError::Usage(
                "an earlier --fill of this boundary was interrupted; name another --boundary",
            ));
        }
        let blocks = events.div_ceil(BLOCK_EVENTS).max(present / BLOCK_EVENTS);
        let rounds = (present / BLOCK_EVENTS..blocks).flat_map(|block| [block; ACCOUNT_EVENTS]);
        let firsts = rounds.flat_map(|block| {
            (block * BLOCK_ACCOUNTS..(block + 1) * BLOCK_ACCOUNTS).step_by(EVENTS_PER_SAVE as usize)
        });
        let save = |first: u64| {
            let events = (first..first + EVENTS_PER_SAVE)
                .map(|number| EventToSave::new(EVENT_TYPE, event_data(&name(number))));
            client.save(SaveRequest::new(boundary).events(events))
        };
        stream::iter(firsts)
            .map(save)
            .buffer_unordered(REQUESTS_IN_FLIGHT)
            .try_for_each(async |_| Ok(()))
            .await?;
        Ok(Self { accounts: blocks * BLOCK_ACCOUNTS })
    }

    /// The account of this turn. Each one has its turn before any has its second.
    pub fn account(self, turn: u64) -> String {
        name((u128::from(turn) * STRIDE % u128::from(self.accounts)) as u64)
    }

    /// The latest position of the account of each of the first `turns`.
    pub async fn latest(
        self,
        client: &Client,
        boundary: &str,
        turns: u64,
    ) -> Result<Vec<v1::Position>, Error> {
        let look_up = async |first: u64| {
            let criteria = (first..turns)
                .take(ACCOUNTS_PER_LOOKUP)
                .map(|turn| tag("account").eq(self.account(turn)).into());
            let request = v1::GetLatestByCriteriaRequest {
                boundary: boundary.to_owned(),
                criteria: criteria.collect(),
                ..Default::default()
            };
            let found = client.get_latest_by_criteria(request).await?.results.into_iter();
            Ok(found.map(|latest| latest.event.and_then(|event| event.position).unwrap_or(NOTHING)).collect())
        };
        stream::iter((0..turns).step_by(ACCOUNTS_PER_LOOKUP))
            .map(look_up)
            .buffered(REQUESTS_IN_FLIGHT)
            .try_concat()
            .await
    }
}

/// Scattered over the index, as ids are.
fn name(number: u64) -> String {
    format!("h{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_account_has_one_turn_in_a_round() {
        let history = History { accounts: 3 * BLOCK_ACCOUNTS };
        let visited: BTreeSet<String> = (0..history.accounts).map(|turn| history.account(turn)).collect();
        assert_eq!(visited, (0..history.accounts).map(name).collect());
    }
}
