//! The closed loop: each client waits for an answer before it sends the next request.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use serde_json::{Value, json};

use crate::{Event, Store};

const EVENT_BYTES: usize = 256;
const ACCOUNT_EVENTS: usize = 10;
const ACCOUNTS_PER_CLIENT: usize = 16;
const DECIDED_ACCOUNTS: f64 = 1e6;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Work {
    Save,
    Conditional,
    Decide,
    Read,
}

/// The flags are those of `tidemark bench`.
#[derive(Args, Clone, Copy)]
pub struct Load {
    #[arg(long)]
    work: Work,
    #[arg(long)]
    clients: usize,
    #[arg(long, default_value_t = 1)]
    batch: usize,
    #[arg(long)]
    seconds: u64,
    #[arg(long)]
    warm_up: u64,
    /// Connections that the clients share.
    #[arg(long, default_value_t = 1)]
    connections: usize,
}

impl Load {
    /// The first request that fails ends the run: a figure with errors compares nothing.
    pub async fn run<S: Store>(self, address: &str) -> Result<Value> {
        ensure!(self.work != Work::Decide || self.batch == 1, "a decision has one event");
        let mut stores = Vec::new();
        for _ in 0..self.connections.clamp(1, self.clients) {
            stores.push(Arc::new(S::connect(address).await?));
        }
        let run = std::process::id();
        let clients = stores.iter().cycle().take(self.clients).enumerate();
        let clients: Vec<Client<S>> = clients
            .map(|(number, store)| Client { store: Arc::clone(store), name: format!("{run}-{number}") })
            .collect();
        if self.work == Work::Read {
            try_join_all(clients.iter().map(Client::write_accounts)).await?;
        }
        let warm_up = Duration::from_secs(self.warm_up);
        let (from, began) = (Instant::now() + warm_up, SystemTime::now() + warm_up);
        let tasks = clients.into_iter().map(|client| tokio::spawn(client.run(self, from)));
        let mut latencies_us = Histogram::<u64>::new(3)?;
        for of_client in try_join_all(tasks).await? {
            of_client?.into_iter().try_for_each(|latency| latencies_us.record(latency))?;
        }
        Ok(json!({
            "events_per_second": (latencies_us.len() * self.batch as u64) as f64 / self.seconds as f64,
            "p50_ms": latencies_us.value_at_quantile(0.5) as f64 / 1e3,
            "p99_ms": latencies_us.value_at_quantile(0.99) as f64 / 1e3,
            "errors": 0,
            "seconds": self.seconds,
            "operations": latencies_us.len(),
            "began_unix_seconds": began.duration_since(UNIX_EPOCH)?.as_secs_f64(),
        }))
    }
}

struct Client<S> {
    store: Arc<S>,
    name: String,
}

impl<S: Store> Client<S> {
    fn account(&self, number: usize) -> String {
        format!("{}-{number}", self.name)
    }

    fn event(&self, number: usize) -> Event {
        Event { account: self.account(number), data: vec![b'x'; EVENT_BYTES] }
    }

    async fn write_accounts(&self) -> Result<()> {
        for _ in 0..ACCOUNT_EVENTS {
            self.store
                .append((0..ACCOUNTS_PER_CLIENT).map(|number| self.event(number)).collect(), false)
                .await?;
        }
        Ok(())
    }

    /// The latencies, in microseconds, of the answers that came while the run was measured.
    async fn run(self, load: Load, from: Instant) -> Result<Vec<u64>> {
        let measured = from..from + Duration::from_secs(load.seconds);
        let mut latencies_us = Vec::new();
        for round in 0.. {
            let sent = Instant::now();
            if sent >= measured.end {
                break;
            }
            if load.work == Work::Read {
                let found = self.store.read(self.account(round % ACCOUNTS_PER_CLIENT)).await?;
                ensure!(found == ACCOUNT_EVENTS, "an account has {found} events, not {ACCOUNT_EVENTS}");
            } else if load.work == Work::Decide {
                // The power law of `tidemark bench`.
                let account = format!("d{}", (rand::random::<f64>().powi(3) * DECIDED_ACCOUNTS) as u64);
                let event = || Event { account: account.clone(), data: vec![b'x'; EVENT_BYTES] };
                while !self.store.decide(event()).await? {}
            } else {
                let events = (0..load.batch).map(|_| self.event(round));
                self.store.append(events.collect(), load.work == Work::Conditional).await?;
            }
            let answered = Instant::now();
            if measured.contains(&answered) {
                latencies_us.push((answered - sent).as_micros().try_into()?);
            }
        }
        Ok(latencies_us)
    }
}
