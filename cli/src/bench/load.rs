//! Generates load in a closed loop: each client waits for an answer before it sends the next request.

use std::{
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use hdrhistogram::Histogram;
use tidemark_client::Client;
use tokio::{
    task::JoinSet,
    time::{Instant, Interval, MissedTickBehavior, interval_at},
};

use super::{
    boundaries::Boundaries,
    caller::{Answer, Caller},
    history::History,
};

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
    /// Saves of orders that observe that nothing has their id yet.
    Order,
    /// Saves that observe the latest event of an account of the history.
    Update,
    /// Reads the latest event of an account and saves on it, until that succeeds.
    Decide,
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

/// What to do.
#[derive(Clone, Debug)]
pub struct Load {
    /// What each client does.
    pub work: Work,
    /// Whether decisions are optimistic.
    pub is_optimistic: bool,
    /// Where to write.
    pub boundaries: Boundaries,
    /// What they have already.
    pub history: History,
    /// The accounts of the history that are read, if not all.
    pub busy_accounts: Option<NonZeroU32>,
    /// Requests per second, at most.
    pub rate: Option<NonZeroU32>,
    /// The lifetime of new events.
    pub ttl: Option<Duration>,
    /// Further members of their data, each with its comma.
    pub numbers: String,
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
    /// The end of the warm-up.
    pub began: SystemTime,
    /// How long it was measured.
    pub lasted: Duration,
    latencies_us: Histogram<u64>,
}

impl Measured {
    fn new(began: SystemTime, lasted: Duration) -> Self {
        let latencies_us = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds above are valid");
        Self { operations: 0, conflicts: 0, errors: 0, began, lasted, latencies_us }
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

/// Runs all clients to the end, or until `stop`.
pub async fn run(
    client: &Client,
    load: &Load,
    callers: Vec<Caller>,
    stop: impl Future<Output = ()>,
) -> Measured {
    let from = Instant::now() + load.warm_up;
    let window = Window { from, until: from + load.measured };
    let mut clients = JoinSet::new();
    // All clients share one histogram, because it is larger than a processor's cache.
    let total = Arc::new(Mutex::new(Measured::new(SystemTime::now() + load.warm_up, load.measured)));
    for (number, caller) in (0..).zip(callers) {
        let turns = load.rate.map(|rate| turns(rate, number, load.clients));
        clients.spawn(repeat(caller, client.clone(), turns, window, Arc::clone(&total)));
    }
    let all_ended = async {
        while let Some(ended) = clients.join_next().await {
            if let Err(panicked) = ended {
                std::panic::resume_unwind(panicked.into_panic());
            }
        }
    };
    tokio::select! {
        () = all_ended => {}
        () = stop => clients.shutdown().await,
    }
    let total = Arc::into_inner(total).expect("all clients have ended");
    let total = total.into_inner().unwrap_or_else(PoisonError::into_inner);
    Measured { lasted: total.lasted.min(from.elapsed()), ..total }
}

/// When the client with this `number` may send. One that is late does not make up for it.
fn turns(rate: NonZeroU32, number: u32, clients: usize) -> Interval {
    let between_all = (Duration::from_secs(1) / rate.get()).max(Duration::from_nanos(1));
    let mut turns = interval_at(Instant::now() + between_all * number, between_all.mul_f64(clients as f64));
    turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
    turns
}

/// When answers count.
#[derive(Clone, Copy)]
struct Window {
    from: Instant,
    until: Instant,
}

async fn repeat(
    mut caller: Caller,
    client: Client,
    mut turns: Option<Interval>,
    window: Window,
    total: Arc<Mutex<Measured>>,
) {
    for round in 1.. {
        if let Some(turns) = &mut turns {
            // The window may end first.
            let _ = tokio::time::timeout_at(window.until, turns.tick()).await;
        }
        let sent = Instant::now();
        if sent >= window.until {
            return;
        }
        let answer = caller.ask(&client, round).await;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_have_quantiles() {
        let mut total = Measured::new(SystemTime::now(), Duration::ZERO);
        for latency_ms in [1, 2, 100] {
            total.record(Duration::from_millis(latency_ms));
        }
        assert_eq!((total.operations, total.errors), (3, 0));
        assert!((total.quantile_ms(0.5) - 2.0).abs() < 0.01);
        assert!((total.quantile_ms(0.99) - 100.0).abs() < 0.1);
    }
}
