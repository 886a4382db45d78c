//! The closed loop: each client waits for an answer before it sends the next request.

use std::{
    num::NonZeroU64,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use serde_json::{Value, json};

use crate::{
    Event, Store,
    history::{ACCOUNT_EVENTS, History},
};

const ACCOUNTS_PER_CLIENT: usize = 16;
const DECIDED_TURNS: u64 = 1_000_000;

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
    /// The events of the store's history. Reads and decisions choose among its accounts.
    #[arg(long, value_name = "EVENTS")]
    fill: Option<NonZeroU64>,
    /// The store is empty: writes that history first.
    #[arg(long, requires = "fill")]
    empty: bool,
    /// Connections that the clients share.
    #[arg(long, default_value_t = 1)]
    connections: usize,
}

impl Load {
    fn history(self) -> Option<History> {
        self.fill.map(|events| History::of(events.get()))
    }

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
            .map(|(number, store)| Client {
                store: Arc::clone(store),
                load: self,
                number,
                name: format!("{run}-{number}"),
            })
            .collect();
        match self.history() {
            Some(history) if self.empty => history.fill(&*stores[0]).await?,
            None if self.work == Work::Read => {
                try_join_all(clients.iter().map(Client::write_accounts)).await?;
            }
            Some(_) | None => {}
        }
        let warm_up = Duration::from_secs(self.warm_up);
        let (from, began) = (Instant::now() + warm_up, SystemTime::now() + warm_up);
        let tasks = clients.into_iter().map(|client| tokio::spawn(client.run(from)));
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
    load: Load,
    number: usize,
    /// Begins the names of its own accounts.
    name: String,
}

impl<S: Store> Client<S> {
    fn account(&self, number: usize) -> String {
        format!("{}-{number}", self.name)
    }

    fn event(&self, number: usize) -> Event {
        Event::new(self.account(number))
    }

    async fn write_accounts(&self) -> Result<()> {
        for _ in 0..ACCOUNT_EVENTS {
            self.store
                .append((0..ACCOUNTS_PER_CLIENT).map(|number| self.event(number)).collect(), false)
                .await?;
        }
        Ok(())
    }

    /// With a history, the clients together go through all its accounts.
    async fn read(&self, round: usize) -> Result<()> {
        let turn = round * self.load.clients + self.number;
        let account = match self.load.history() {
            Some(history) => history.account(turn as u64),
            None => self.account(round % ACCOUNTS_PER_CLIENT),
        };
        let found = self.store.read(account).await?;
        ensure!(found == ACCOUNT_EVENTS, "an account has {found} events, not {ACCOUNT_EVENTS}");
        Ok(())
    }

    /// The account follows the power law of `tidemark bench`.
    async fn decide(&self) -> Result<()> {
        let history = self.load.history().unwrap_or(History { accounts: DECIDED_TURNS });
        let turn = rand::random::<f64>().powi(3) * DECIDED_TURNS as f64;
        let account = history.account(turn as u64);
        while !self.store.decide(Event::new(account.clone())).await? {}
        Ok(())
    }

    async fn append(&self, round: usize) -> Result<()> {
        let events = (0..self.load.batch).map(|_| self.event(round));
        self.store.append(events.collect(), self.load.work == Work::Conditional).await
    }

    /// The latencies, in microseconds, of the answers that came while the run was measured.
    async fn run(self, from: Instant) -> Result<Vec<u64>> {
        let measured = from..from + Duration::from_secs(self.load.seconds);
        let mut latencies_us = Vec::new();
        for round in 1.. {
            let sent = Instant::now();
            if sent >= measured.end {
                break;
            }
            match self.load.work {
                Work::Read => self.read(round).await?,
                Work::Decide => self.decide().await?,
                Work::Save | Work::Conditional => self.append(round).await?,
            }
            let answered = Instant::now();
            if measured.contains(&answered) {
                latencies_us.push((answered - sent).as_micros().try_into()?);
            }
        }
        Ok(latencies_us)
    }
}
