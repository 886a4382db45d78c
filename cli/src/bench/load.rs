//! Generates load in a closed loop: each client waits for an answer before it sends the next request.

use std::{
    sync::{Arc, LazyLock, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use hdrhistogram::Histogram;
use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, tag, v1};
use tokio::{task::JoinSet, time::Instant};

use super::history::History;

/// Bytes of the data of one event.
const EVENT_BYTES: usize = 256;

/// Latencies are kept in microseconds with three digits, up to this many.
const LONGEST_US: u64 = 600_000_000;

/// What each client does over and over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Saves without a context.
    Save,
    /// Saves that observe that nothing has their account yet: a fresh context each.
    SaveConditionally,
    /// The same, but every tenth one observes that of an account that has an event.
    Contend,
    /// Saves that observe the latest event of an account of the history.
    Update,
    /// Reads the events of one account.
    Read(Freshness),
}

/// How fresh a read has to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// It sees everything acknowledged before.
    Linearizable,
    /// It sees the events that it is about, which are there already.
    AtLeast,
}

/// Events of each account that is read.
pub const ACCOUNT_EVENTS: usize = 10;

/// Accounts that are read, for each client.
const ACCOUNTS_PER_CLIENT: usize = 16;

/// Updates have this many accounts for each second of a run, if the history has them. After those, the accounts come again.
const UPDATES_PER_SECOND: u64 = 30_000;

/// One in this number of contending saves is in conflict.
const CONFLICT_EVERY: u64 = 10;

/// What to do.
#[derive(Clone, Debug)]
pub struct Load {
    /// What each client does.
    pub work: Work,
    /// The boundary to write.
    pub boundary: String,
    /// What it has already.
    pub history: History,
    /// Saves in flight.
    pub clients: usize,
    /// Events per save.
    pub batch: usize,
    /// Not measured.
    pub warm_up: Duration,
    /// Measured, after the warm-up.
    pub measured: Duration,
}

/// The results of a run.
#[derive(Debug)]
pub struct Measured {
    /// Saves and reads that were answered while it was measured.
    pub operations: u64,
    /// Those of them that were refused, as they were meant to be.
    pub conflicts: u64,
    /// Saves that failed, or whose outcome stayed unknown; reads that failed or lacked events.
    pub errors: u64,
    latencies_us: Histogram<u64>,
}

impl Measured {
    fn new() -> Self {
        let latencies_us = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds above are valid");
        Self { operations: 0, conflicts: 0, errors: 0, latencies_us }
    }

    fn record(&mut self, latency: Duration) {
        self.operations += 1;
        self.latencies_us.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX).max(1));
    }

    /// A quantile of the latencies.
    pub fn quantile_ms(&self, quantile: f64) -> f64 {
        self.latencies_us.value_at_quantile(quantile) as f64 / 1000.0
    }
}

/// Makes the clients ready: writes what they will read, or reads what they will observe.
pub async fn prepare(client: &Client, load: &Load) -> Result<Vec<Caller>, Error> {
    let (mut at_least, mut latest) = (NOTHING, Vec::new());
    match load.work {
        Work::Read(_) if load.history.accounts == 0 => at_least = write_accounts(client, load).await?,
        Work::Update => {
            let wanted = UPDATES_PER_SECOND * (load.warm_up + load.measured).as_secs();
            let turns = load.history.accounts.min(wanted.max(load.clients as u64));
            latest = load.history.latest(client, &load.boundary, turns).await?;
        }
        Work::Read(_) | Work::Save | Work::SaveConditionally | Work::Contend => {}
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
                EventToSave::new("BenchEvent", event_data(&account_name(number, account as u64)))
            });
            let written = client.save(SaveRequest::new(load.boundary.clone()).events(events)).await?;
            last = written.log_position.unwrap_or(last);
        }
    }
    Ok(last)
}

/// Runs all clients to the end.
pub async fn run(client: &Client, load: &Load, callers: Vec<Caller>) -> Measured {
    let from = Instant::now() + load.warm_up;
    let window = Window { from, until: from + load.measured };
    let mut clients = JoinSet::new();
    // All clients share one histogram, because it is larger than a processor's cache.
    let total = Arc::new(Mutex::new(Measured::new()));
    for caller in callers {
        clients.spawn(caller.run(client.clone(), window, Arc::clone(&total)));
    }
    while let Some(ended) = clients.join_next().await {
        if let Err(panicked) = ended {
            std::panic::resume_unwind(panicked.into_panic());
        }
    }
    let total = Arc::into_inner(total).expect("all clients have ended");
    total.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// When answers count.
#[derive(Clone, Copy)]
struct Window {
    from: Instant,
    until: Instant,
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

enum Answer {
    Right,
    /// A conflict that was meant to be one.
    Conflict,
    Wrong,
}

impl Caller {
    async fn run(mut self, client: Client, window: Window, total: Arc<Mutex<Measured>>) {
        for round in 1.. {
            let sent = Instant::now();
            if sent >= window.until {
                return;
            }
            let answer = match self.load.work {
                Work::Read(freshness) => self.read(&client, freshness).await,
                Work::Update => self.update(&client).await,
                Work::Contend if round % CONFLICT_EVERY == 0 => self.conflict(&client).await,
                Work::Save | Work::SaveConditionally | Work::Contend => {
                    client.save(self.with_new_accounts()).await.map(|_| Answer::Right)
                }
            };
            let now = Instant::now();
            // An answer counts where it arrives: the throughput is of the window, whenever its saves were sent.
            if now < window.from || now >= window.until {
                continue;
            }
            let mut measured = total.lock().unwrap_or_else(PoisonError::into_inner);
            match answer {
                Ok(Answer::Right) => measured.record(now - sent),
                Ok(Answer::Conflict) => {
                    measured.record(now - sent);
                    measured.conflicts += 1;
                }
                Ok(Answer::Wrong) => measured.errors += 1,
                Err(error) => {
                    tracing::debug!(%error, "a request failed");
                    measured.errors += 1;
                }
            }
        }
    }

    /// The account of the history that is this client's `nth`.
    fn old_account(&self, nth: u64) -> String {
        self.load.history.account(nth * self.load.clients as u64 + self.number as u64)
    }

    async fn read(&mut self, client: &Client, freshness: Freshness) -> Result<Answer, Error> {
        self.sequence += 1;
        let account = match self.load.history.accounts {
            0 => account_name(self.number, self.sequence % ACCOUNTS_PER_CLIENT as u64),
            _ => self.old_account(self.sequence),
        };
        let level = match freshness {
            Freshness::Linearizable => v1::read_consistency::Level::Linearizable(v1::Linearizable {}),
            Freshness::AtLeast => v1::read_consistency::Level::AtLeast(self.at_least),
        };
        let request = v1::GetEventsRequest {
            boundary: self.load.boundary.clone(),
            query: Some(tag("account").eq(account).into()),
            count: 100,
            consistency: Some(v1::ReadConsistency { level: Some(level) }),
            ..v1::GetEventsRequest::default()
        };
        // Earlier runs may have updated it.
        let is_whole = client.get_events(request).await?.events.len() >= ACCOUNT_EVENTS;
        Ok(if is_whole { Answer::Right } else { Answer::Wrong })
    }

    fn with_new_accounts(&mut self) -> SaveRequest {
        let mut request = SaveRequest::new(self.load.boundary.clone());
        for _ in 0..self.load.batch {
            let account = account_name(self.number, self.sequence);
            let data = event_data(&account);
            self.sequence += 1;
            if self.load.work != Work::Save {
                request = request.observe(tag("account").eq(account), NOTHING);
            }
            request = request.event(EventToSave::new("BenchEvent", data));
        }
        request
    }

    /// A save to `account`, whose latest event is said to be at `observed`.
    fn to_account(&self, account: String, observed: v1::Position) -> SaveRequest {
        let events = (0..self.load.batch).map(|_| EventToSave::new("BenchEvent", event_data(&account)));
        let request = SaveRequest::new(self.load.boundary.clone()).events(events);
        request.observe(tag("account").eq(account), observed)
    }

    async fn update(&mut self, client: &Client) -> Result<Answer, Error> {
        let nth = self.sequence as usize % self.latest.len();
        self.sequence += 1;
        let written = client.save(self.to_account(self.old_account(nth as u64), self.latest[nth])).await?;
        self.latest[nth] = written.log_position.unwrap_or(NOTHING);
        Ok(Answer::Right)
    }

    async fn conflict(&self, client: &Client) -> Result<Answer, Error> {
        match client.save(self.to_account(account_name(self.number, self.sequence - 1), NOTHING)).await {
            Ok(_) => Ok(Answer::Wrong),
            Err(error) if error.is_conflict() => Ok(Answer::Conflict),
            Err(error) => Err(error),
        }
    }
}

fn account_name(client: usize, number: u64) -> String {
    /// Tells apart what several runs on one boundary write. Asking for it each time would show in the figures.
    static PROCESS: LazyLock<u32> = LazyLock::new(std::process::id);
    format!("{}-{client}-{number}", *PROCESS)
}

/// A JSON object of exactly [`EVENT_BYTES`] bytes.
pub fn event_data(account: &str) -> Bytes {
    const END: &[u8] = b"\"}";
    let mut text = Vec::with_capacity(EVENT_BYTES);
    text.extend_from_slice(b"{\"account\":\"");
    text.extend_from_slice(account.as_bytes());
    text.extend_from_slice(b"\",\"filler\":\"");
    text.resize(text.len().max(EVENT_BYTES - END.len()), b'x');
    text.extend_from_slice(END);
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_json_objects_of_256_bytes() {
        for (client, sequence) in [(0, 0), (9_999, u64::MAX)] {
            let account = account_name(client, sequence);
            let data = event_data(&account);
            assert_eq!(data.len(), 256);
            let parsed: serde_json::Value = serde_json::from_slice(&data).unwrap();
            assert_eq!(parsed["account"], account);
        }
    }

    #[test]
    fn latencies_have_quantiles() {
        let mut total = Measured::new();
        for latency_ms in [1, 2, 100] {
            total.record(Duration::from_millis(latency_ms));
        }
        assert_eq!((total.operations, total.errors), (3, 0));
        assert!((total.quantile_ms(0.5) - 2.0).abs() < 0.01);
        assert!((total.quantile_ms(0.99) - 100.0).abs() < 0.1);
    }
}
