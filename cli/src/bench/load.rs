//! Generates load in a closed loop: each client waits for an answer before it sends the next request.

use std::{
    sync::{Arc, LazyLock, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use hdrhistogram::Histogram;
use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, tag, v1};
use tokio::{task::JoinSet, time::Instant};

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
const ACCOUNT_EVENTS: usize = 10;

/// Accounts that are read, for each client.
const ACCOUNTS_PER_CLIENT: usize = 16;

/// What to do.
#[derive(Clone, Debug)]
pub struct Load {
    /// What each client does.
    pub work: Work,
    /// The boundary to write.
    pub boundary: String,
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
    /// Saves that were acknowledged, or reads that were answered, while it was measured.
    pub operations: u64,
    /// Saves that failed, or whose outcome stayed unknown; reads that failed or lacked events.
    pub errors: u64,
    latencies_us: Histogram<u64>,
}

impl Measured {
    fn new() -> Self {
        let latencies_us = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds above are valid");
        Self { operations: 0, errors: 0, latencies_us }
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

/// Writes what is to be read, and gives a position that all of it is at or before.
pub async fn prepare(client: &Client, load: &Load) -> Result<v1::Position, Error> {
    let mut last = NOTHING;
    if !matches!(load.work, Work::Read(_)) {
        return Ok(last);
    }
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

/// Runs all clients to the end. Reads see at least `position`.
pub async fn run(client: &Client, load: &Load, position: v1::Position) -> Measured {
    let from = Instant::now() + load.warm_up;
    let window = Window { from, until: from + load.measured };
    let mut clients = JoinSet::new();
    // All clients share one histogram, because it is larger than a processor's cache.
    let total = Arc::new(Mutex::new(Measured::new()));
    for number in 0..load.clients {
        clients.spawn(one_client(client.clone(), load.clone(), number, window, position, Arc::clone(&total)));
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

async fn one_client(
    client: Client,
    load: Load,
    number: usize,
    window: Window,
    position: v1::Position,
    total: Arc<Mutex<Measured>>,
) {
    let mut sequence = 0;
    loop {
        let operation = operation(&load, number, &mut sequence, position);
        let sent = Instant::now();
        if sent >= window.until {
            return;
        }
        let answer = match operation {
            Operation::Save(request) => client.save(request).await.map(|_| true),
            Operation::Read(request) => {
                client.get_events(request).await.map(|page| page.events.len() == ACCOUNT_EVENTS)
            }
        };
        let now = Instant::now();
        // An answer counts where it arrives: the throughput is of the window, whenever its saves were sent.
        if now < window.from || now >= window.until {
            continue;
        }
        let mut measured = total.lock().unwrap_or_else(PoisonError::into_inner);
        match answer {
            Ok(true) => measured.record(now - sent),
            Ok(false) => measured.errors += 1,
            Err(error) => {
                tracing::debug!(%error, "a request failed");
                measured.errors += 1;
            }
        }
    }
}

enum Operation {
    Save(SaveRequest),
    Read(v1::GetEventsRequest),
}

fn operation(load: &Load, number: usize, sequence: &mut u64, position: v1::Position) -> Operation {
    if let Work::Read(freshness) = load.work {
        *sequence += 1;
        let account = account_name(number, *sequence % ACCOUNTS_PER_CLIENT as u64);
        let level = match freshness {
            Freshness::Linearizable => v1::read_consistency::Level::Linearizable(v1::Linearizable {}),
            Freshness::AtLeast => v1::read_consistency::Level::AtLeast(position),
        };
        return Operation::Read(v1::GetEventsRequest {
            boundary: load.boundary.clone(),
            query: Some(tag("account").eq(account).into()),
            count: 100,
            consistency: Some(v1::ReadConsistency { level: Some(level) }),
            ..v1::GetEventsRequest::default()
        });
    }
    let mut request = SaveRequest::new(load.boundary.clone());
    for _ in 0..load.batch {
        let account = account_name(number, *sequence);
        let data = event_data(&account);
        *sequence += 1;
        if load.work == Work::SaveConditionally {
            request = request.observe(tag("account").eq(account), NOTHING);
        }
        request = request.event(EventToSave::new("BenchEvent", data));
    }
    Operation::Save(request)
}

fn account_name(client: usize, number: u64) -> String {
    /// Tells apart what several runs on one boundary write. Asking for it each time would show in the figures.
    static PROCESS: LazyLock<u32> = LazyLock::new(std::process::id);
    format!("{}-{client}-{number}", *PROCESS)
}

/// A JSON object of exactly [`EVENT_BYTES`] bytes.
fn event_data(account: &str) -> Bytes {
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
