//! One connection of a node to NATS.

use std::{sync::Arc, time::Duration};

use async_nats::{Client, connection::State};
use parking_lot::Mutex;
use tidemark_raft::environment::Executor;
use tokio::sync::watch;

use super::{ConnectError, ConnectOptions};
use crate::relay_status::RelayStates;

/// Between two attempts to connect, at least.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The longest such pause.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The interval at which the connection's state is polled.
const LOOK: Duration = Duration::from_millis(100);

/// A server that answers no ping for twice this long is given up.
const PING: Duration = Duration::from_secs(10);

/// The connection. It is made again whenever it breaks.
#[derive(Clone)]
pub(super) struct Connection {
    client: Client,
    /// How often it was made; nothing while there is none.
    made: watch::Receiver<Option<u64>>,
    last_error: Arc<Mutex<Option<String>>>,
}

impl Connection {
    pub(super) async fn open(
        options: &ConnectOptions,
        node_id: u64,
        executor: &dyn Executor,
        states: Arc<RelayStates>,
    ) -> Result<Self, ConnectError> {
        let last_error = Arc::<Mutex<Option<String>>>::default();
        let client = connect(options, node_id, Arc::clone(&last_error)).await?;
        let (sender, made) = watch::channel(None);
        let connection = Self { client, made, last_error };
        executor.spawn(Box::pin(watch_state(connection.clone(), sender, states)));
        Ok(connection)
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// Why there is no connection, as far as known.
    pub(super) fn problem(&self) -> String {
        self.last_error.lock().clone().unwrap_or_else(|| "not connected".to_owned())
    }

    /// Announces that the connection was made, or broke.
    pub(super) fn changes(&self) -> watch::Receiver<Option<u64>> {
        self.made.clone()
    }

    pub(super) fn is_there(&self) -> bool {
        self.client.connection_state() == State::Connected
    }

    /// Waits until there was no connection for the given time.
    pub(super) async fn missing_for(&self, patience: Duration) {
        let mut made = self.made.clone();
        loop {
            let missing = made.wait_for(Option::is_none).await.is_ok();
            if !missing {
                // The node stops, and with it the waiting task.
                return std::future::pending().await;
            }
            if tokio::time::timeout(patience, made.wait_for(Option::is_some)).await.is_err() {
                return;
            }
        }
    }

    /// Waits until there is a connection.
    pub(super) async fn there(&self) {
        let mut made = self.made.clone();
        // An error means that the node stops, and with it the waiting task.
        let _ = made.wait_for(Option::is_some).await;
    }
}

async fn connect(
    options: &ConnectOptions,
    node_id: u64,
    last_error: Arc<Mutex<Option<String>>>,
) -> Result<Client, ConnectError> {
    let (connecting, servers) = options.prepare().await?;
    let connecting = connecting
        .name(format!("tidemark node {node_id}"))
        .retry_on_initial_connect()
        .max_reconnects(None)
        .ping_interval(PING)
        .reconnect_delay_callback(|attempts| {
            let doubled = PAUSE_MIN.saturating_mul(1 << attempts.min(10));
            doubled.min(PAUSE_MAX)
        })
        .event_callback(move |event| {
            let last_error = Arc::clone(&last_error);
            async move {
                match event {
                    async_nats::Event::Connected => {
                        tracing::info!("connected to NATS");
                        *last_error.lock() = None;
                    }
                    async_nats::Event::ServerError(_) | async_nats::Event::ClientError(_) => {
                        tracing::warn!(%event, "NATS");
                        *last_error.lock() = Some(event.to_string());
                    }
                    other => tracing::warn!(event = %other, "NATS"),
                }
            }
        });
    Ok(connecting.connect(&servers[..]).await?)
}

/// Polls the state, because the NATS client drops its events while their queue is full.
async fn watch_state(connection: Connection, made: watch::Sender<Option<u64>>, states: Arc<RelayStates>) {
    let statistics = connection.client.statistics();
    loop {
        let connects = statistics.connects.load(std::sync::atomic::Ordering::Relaxed);
        let is_there = connection.is_there();
        states.cannot_reach_nats((!is_there).then(|| connection.problem()));
        let now = is_there.then_some(connects);
        made.send_if_modified(|known| std::mem::replace(known, now) != now);
        tokio::time::sleep(LOOK).await;
    }
}
