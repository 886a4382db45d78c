//! What one client sends, and whether the answer is right.

use std::{convert::Infallible, sync::LazyLock};

use bytes::Bytes;
use tidemark_client::{
    Client, DecideError, Decision, Error, EventToSave, Facts, NOTHING, SaveRequest, tag, v1,
};

use super::{
    history::{Account, History},
    load::{Freshness, Load, Work},
    orders::new_order,
};

/// Bytes of the data of one event.
const EVENT_BYTES: usize = 256;

/// Events of each account that is read.
pub const ACCOUNT_EVENTS: usize = 10;

/// Accounts that are read, for each client.
const ACCOUNTS_PER_CLIENT: usize = 16;

/// Updates have this many accounts for each second of a run, if the history has them. After those, the accounts come again.
const UPDATES_PER_SECOND: u64 = 30_000;

/// One in this number of contending saves is in conflict.
const CONFLICT_EVERY: u64 = 10;

/// Decisions choose among this many turns, whatever the history, so that they meet as many conflicts in every store.
const DECIDED_TURNS: u64 = 1_000_000;

/// Makes the clients ready: writes what they will read, or reads what they will observe.
pub async fn prepare(client: &Client, load: &Load) -> Result<Vec<Caller>, Error> {
    let (mut at_least, mut latest) = (NOTHING, Vec::new());
    match load.work {
        Work::Read(_) if load.history.accounts == 0 => at_least = write_accounts(client, load).await?,
        Work::Update => {
            let wanted = UPDATES_PER_SECOND * (load.warm_up + load.measured).as_secs();
            let turns = load.history.accounts.min(wanted.max(load.clients as u64));
            latest = load.history.latest(client, &load.boundaries, turns).await?;
        }
        Work::Read(_) | Work::Save | Work::SaveConditionally | Work::Contend | Work::Decide | Work::Order => {
        }
    }
    let caller = |number| {
        let latest = latest.iter().skip(number).step_by(load.clients).copied().collect();
        Caller { load: load.clone(), number, sequence: 0, at_least, latest }
    };
    Ok((0..load.clients).map(caller).collect())
}

/// Gives a position that all of their events are at or before.
async fn write_accounts(client: &Client, load: &Load) -> Result<v1::Position, Error> {
    let mut last = NOTHING;
    for number in 0..load.clients {
        // The events of an account do not stand side by side.
        for _ in 0..ACCOUNT_EVENTS {
            let events = (0..ACCOUNTS_PER_CLIENT).map(|account| {
                EventToSave::new("BenchEvent", event_data(&account_name(number, account as u64), ""))
            });
            let written =
                client.save(SaveRequest::new(load.boundaries.nth(number as u64)).events(events)).await?;
            last = written.log_position.unwrap_or(last);
        }
    }
    Ok(last)
}

/// One client.
pub struct Caller {
    load: Load,
    number: usize,
    /// Its reads so far, or the events of its saves.
    sequence: u64,
    /// What its reads must see.
    at_least: v1::Position,
    /// Of the accounts that it updates.
    latest: Vec<v1::Position>,
}

/// How a request was answered.
pub enum Answer {
    /// As expected.
    Right,
    /// A conflict that was meant to be one.
    Conflict,
    /// A read lacks events, a conflict was not seen, or a decision gave up.
    Wrong,
}

impl Caller {
    /// Sends its request of this round; the first one is 1.
    pub async fn ask(&mut self, client: &Client, round: u64) -> Result<Answer, Error> {
        match self.load.work {
            Work::Read(freshness) => self.read(client, freshness).await,
            Work::Update => self.update(client).await,
            Work::Decide => self.decide(client).await,
            Work::Order => client.save(self.with_new_orders(round)).await.map(|_| Answer::Right),
            Work::Contend if round.is_multiple_of(CONFLICT_EVERY) => self.conflict(client).await,
            Work::Save | Work::SaveConditionally | Work::Contend => {
                client.save(self.with_new_accounts()).await.map(|_| Answer::Right)
            }
        }
    }

    /// The account of the history that is this client's `nth`.
    fn old_account(&self, nth: u64) -> Account<'_> {
        self.load.history.account(&self.load.boundaries, nth * self.load.clients as u64 + self.number as u64)
    }

    /// The account of its `nth` new event. Those of one save are in one boundary.
    fn new_account(&self, nth: u64) -> Account<'_> {
        let boundary = self.load.boundaries.nth(self.number as u64 * 31 + nth / self.load.batch as u64);
        Account { boundary, name: account_name(self.number, nth) }
    }

    fn event(&self, account: &str) -> EventToSave {
        let event = EventToSave::new("BenchEvent", event_data(account, &self.load.numbers));
        match self.load.ttl {
            Some(ttl) => event.ttl(ttl),
            None => event,
        }
    }

    async fn read(&mut self, client: &Client, freshness: Freshness) -> Result<Answer, Error> {
        self.sequence += 1;
        let account = match (self.load.history.accounts, self.load.busy_accounts) {
            (0, _) => Account {
                boundary: self.load.boundaries.nth(self.number as u64),
                name: account_name(self.number, self.sequence % ACCOUNTS_PER_CLIENT as u64),
            },
            (_, Some(busy)) => {
                self.load.history.account(&self.load.boundaries, rand::random_range(0..busy.get()).into())
            }
            (_, None) => self.old_account(self.sequence),
        };
        let level = match freshness {
            Freshness::Linearizable => v1::read_consistency::Level::Linearizable(v1::Linearizable {}),
            Freshness::AtLeast => v1::read_consistency::Level::AtLeast(self.at_least),
        };
        let request = v1::GetEventsRequest {
            boundary: account.boundary.to_owned(),
            query: Some(tag("account").eq(account.name).into()),
            count: 100,
            consistency: Some(v1::ReadConsistency { level: Some(level) }),
            ..v1::GetEventsRequest::default()
        };
        let found = client.get_events(request).await?.events.len();
        // Earlier runs may have updated an account of the history.
        let is_whole = found == ACCOUNT_EVENTS || found > ACCOUNT_EVENTS && self.load.history.accounts > 0;
        Ok(if is_whole { Answer::Right } else { Answer::Wrong })
    }

    fn with_new_accounts(&mut self) -> SaveRequest {
        let first = self.new_account(self.sequence);
        let mut request = SaveRequest::new(first.boundary);
        let others = (self.sequence + 1..).map(|nth| account_name(self.number, nth));
        for account in std::iter::once(first.name).chain(others).take(self.load.batch) {
            request = request.event(self.event(&account));
            if self.load.work != Work::Save {
                request = request.observe(tag("account").eq(account), NOTHING);
            }
        }
        self.sequence += self.load.batch as u64;
        request
    }

    fn with_new_orders(&self, round: u64) -> SaveRequest {
        let request = SaveRequest::new(self.load.boundaries.nth(self.number as u64 + round));
        std::iter::repeat_with(new_order).take(self.load.batch).fold(request, |request, (id, data)| {
            request.event(EventToSave::new("OrderPlaced", data)).observe(tag("account").eq(id), NOTHING)
        })
    }

    /// A save to `account`, whose latest event is said to be at `observed`.
    fn to_account(&self, account: Account<'_>, observed: v1::Position) -> SaveRequest {
        let events = (0..self.load.batch).map(|_| self.event(&account.name));
        SaveRequest::new(account.boundary).events(events).observe(tag("account").eq(account.name), observed)
    }

    async fn update(&mut self, client: &Client) -> Result<Answer, Error> {
        let nth = self.sequence as usize % self.latest.len();
        self.sequence += 1;
        let written = client.save(self.to_account(self.old_account(nth as u64), self.latest[nth])).await?;
        self.latest[nth] = written.log_position.unwrap_or(NOTHING);
        Ok(Answer::Right)
    }

    async fn decide(&self, client: &Client) -> Result<Answer, Error> {
        let turn = skewed(rand::random());
        let account = decided_among(self.load.history).account(&self.load.boundaries, turn);
        let events = || Decision::events((0..self.load.batch).map(|_| self.event(&account.name)));
        let decide = client.decide(account.boundary, Facts::latest(tag("account").eq(account.name.clone())));
        match decide.optimistic(self.load.is_optimistic).run(|_| Ok::<_, Infallible>(events())).await {
            Ok(_) => Ok(Answer::Right),
            Err(DecideError::Client(error)) => Err(error),
            Err(_) => Ok(Answer::Wrong),
        }
    }

    async fn conflict(&self, client: &Client) -> Result<Answer, Error> {
        match client.save(self.to_account(self.new_account(self.sequence - 1), NOTHING)).await {
            Ok(_) => Ok(Answer::Wrong),
            Err(error) if error.is_conflict() => Ok(Answer::Conflict),
            Err(error) => Err(error),
        }
    }
}

/// In a history each decision finds an event. If it has fewer accounts than there are turns, each has several turns.
fn decided_among(filled: History) -> History {
    if filled.accounts == 0 { History { accounts: DECIDED_TURNS } } else { filled }
}

/// A power law over the turns: the first gets 1 % of the decisions, and the first thousand 10 %.
fn skewed(uniform: f64) -> u64 {
    (uniform.powi(3) * DECIDED_TURNS as f64) as u64
}

fn account_name(client: usize, number: u64) -> String {
    /// Tells apart what several runs on one boundary write. Asking for it each time would show in the figures.
    static PROCESS: LazyLock<u32> = LazyLock::new(std::process::id);
    format!("{}-{client}-{number}", *PROCESS)
}

fn event_data(account: &str, numbers: &str) -> Bytes {
    filled_event_data(account, numbers, std::iter::repeat(b'x'))
}

/// A JSON object of exactly [`EVENT_BYTES`] bytes.
pub fn filled_event_data(account: &str, numbers: &str, letters: impl Iterator<Item = u8>) -> Bytes {
    const END: &[u8] = b"\"}";
    let mut text = Vec::with_capacity(EVENT_BYTES);
    text.extend_from_slice(b"{\"account\":\"");
    text.extend_from_slice(account.as_bytes());
    text.extend_from_slice(b"\",");
    text.extend_from_slice(numbers.as_bytes());
    text.extend_from_slice(b"\"filler\":\"");
    text.extend(letters.take((EVENT_BYTES - END.len()).saturating_sub(text.len())));
    text.extend_from_slice(END);
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_accounts_get_many_decisions() {
        let chosen = Vec::from_iter((0..1000).map(|step| skewed((f64::from(step) + 0.5) / 1000.0)));
        let below = |rank| chosen.iter().filter(|chosen| **chosen < rank).count();
        assert_eq!([below(1), below(1000), below(DECIDED_TURNS)], [10, 100, 1000]);
    }

    #[test]
    fn decisions_take_the_filled_accounts_if_there_are_any() {
        assert_eq!(decided_among(History { accounts: 10_000 }).accounts, 10_000);
        assert_eq!(decided_among(History::default()).accounts, 1_000_000);
    }

    #[test]
    fn events_are_json_objects_of_256_bytes() {
        for (client, sequence) in [(0, 0), (9_999, u64::MAX)] {
            let account = account_name(client, sequence);
            let data = event_data(&account, r#""n3":3.50,"#);
            assert_eq!(data.len(), 256);
            let parsed: serde_json::Value = serde_json::from_slice(&data).unwrap();
            assert_eq!(parsed["account"], account);
        }
    }
}
