//! The events that a boundary has before a run: accounts of ten events each, which lie far apart.

use futures::{StreamExt, TryStreamExt, stream};
use itertools::Itertools;
use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, tag, v1};

use super::{
    boundaries::Boundaries,
    caller::{ACCOUNT_EVENTS, filled_event_data},
};
use crate::exit::CliError;

/// The first boundary tracks this source: twice the blocks that all of them have, less one while they are being written.
const PROGRESS: &str = "bench_fill";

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

/// One account.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Account<'b> {
    /// Where its events are.
    pub boundary: &'b str,
    /// The value of their field `account`.
    pub name: String,
}

impl<'b> Account<'b> {
    /// The names are scattered over the index, as ids are.
    fn of(boundaries: &'b Boundaries, number: u64) -> Self {
        let name = format!("h{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        Self { boundary: boundaries.nth(number / EVENTS_PER_SAVE), name }
    }
}

impl History {
    /// Writes what `boundaries` together lack of at least `events` events.
    pub async fn fill(client: &Client, boundaries: &Boundaries, events: u64) -> Result<Self, CliError> {
        let (boundary, source) = (boundaries.nth(0).to_owned(), PROGRESS.to_owned());
        let tracked =
            client.get_tracking(v1::GetTrackingRequest { boundary, source, ..Default::default() }).await?;
        let progress = tracked.tracking.map_or(0, |tracking| tracking.position);
        if progress % 2 == 1 {
            return Err(CliError::Usage(
                "an earlier --fill of this boundary was interrupted; name another --boundary",
            ));
        }
        let (present, blocks) = (progress / 2, events.div_ceil(BLOCK_EVENTS));
        if blocks <= present {
            return Ok(Self { accounts: present * BLOCK_ACCOUNTS });
        }
        let note = |progress| {
            let request = SaveRequest::new(boundaries.nth(0)).event(EventToSave::new("BenchFill", "{}"));
            client.save(request.tracking(PROGRESS, progress))
        };
        note(2 * blocks - 1).await?;
        let rounds = (present..blocks).flat_map(|block| [block; ACCOUNT_EVENTS]);
        let firsts = rounds.flat_map(|block| {
            (block * BLOCK_ACCOUNTS..(block + 1) * BLOCK_ACCOUNTS).step_by(EVENTS_PER_SAVE as usize)
        });
        let save = |first: u64| {
            let events =
                (first..first + EVENTS_PER_SAVE).map(|number| event(&Account::of(boundaries, number).name));
            client.save(SaveRequest::new(Account::of(boundaries, first).boundary).events(events))
        };
        stream::iter(firsts)
            .map(save)
            .buffer_unordered(REQUESTS_IN_FLIGHT)
            .try_for_each(async |_| Ok(()))
            .await?;
        note(2 * blocks).await?;
        Ok(Self { accounts: blocks * BLOCK_ACCOUNTS })
    }

    /// The account of this turn. Each one has its turn before any has its second.
    pub fn account(self, boundaries: &Boundaries, turn: u64) -> Account<'_> {
        Account::of(boundaries, (u128::from(turn) * STRIDE % u128::from(self.accounts)) as u64)
    }

    /// The latest position of the account of each of the first `turns`.
    pub async fn latest(
        self,
        client: &Client,
        boundaries: &Boundaries,
        turns: u64,
    ) -> Result<Vec<v1::Position>, Error> {
        let by_boundary = (0..turns).into_group_map_by(|turn| self.account(boundaries, *turn).boundary);
        let look_up = async |boundary: &str, turns: &[u64]| {
            let criteria =
                turns.iter().map(|turn| tag("account").eq(self.account(boundaries, *turn).name).into());
            let request = v1::GetLatestByCriteriaRequest {
                boundary: boundary.to_owned(),
                criteria: criteria.collect(),
                ..Default::default()
            };
            let found = client.get_latest_by_criteria(request).await?.results.into_iter();
            let positions =
                found.map(|latest| latest.event.and_then(|event| event.position).unwrap_or(NOTHING));
            Ok::<Vec<_>, Error>(turns.iter().copied().zip(positions).collect())
        };
        let mut lookups = Vec::new();
        for (boundary, turns) in &by_boundary {
            lookups.extend(turns.chunks(ACCOUNTS_PER_LOOKUP).map(|turns| look_up(boundary, turns)));
        }
        let mut found = stream::iter(lookups).buffer_unordered(REQUESTS_IN_FLIGHT).try_concat().await?;
        found.sort_unstable_by_key(|(turn, _)| *turn);
        Ok(found.into_iter().map(|(_, position)| position).collect())
    }
}

fn event(account: &str) -> EventToSave {
    let mut random = [0_u8; 256];
    rand::fill(&mut random);
    EventToSave::new(
        EVENT_TYPE,
        filled_event_data(account, "", random.into_iter().map(|byte| b'a' + byte % 26)),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_account_has_one_turn_in_a_round() {
        let history = History { accounts: 3 * BLOCK_ACCOUNTS };
        let boundaries = Boundaries::new("bench", 7.try_into().unwrap());
        let visited: BTreeSet<_> =
            (0..history.accounts).map(|turn| history.account(&boundaries, turn)).collect();
        assert_eq!(visited, (0..history.accounts).map(|number| Account::of(&boundaries, number)).collect());
        assert_eq!(visited.iter().map(|account| account.boundary).dedup().count(), 7);
    }
}
