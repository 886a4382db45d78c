//! A relay during the import, if `nats-server` is installed. Its stream must hold every event once and in order.

use std::{path::Path, process::Stdio, time::Duration};

use async_nats::jetstream;
use tidemark_local_cluster::ReservedPort;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep},
};

use super::{BOUNDARY, ledger::Record};

/// Debian installs it in a directory that is not in every user's `PATH`.
const PROGRAMS: [&str; 2] = ["nats-server", "/usr/sbin/nats-server"];

/// How long the server may take to start.
const START_PATIENCE: Duration = Duration::from_secs(10);

const POLL: Duration = Duration::from_millis(100);

/// A server of the demo's own.
pub struct Nats {
    address: String,
    _child: Child,
}

/// What is in the stream.
#[derive(Clone, Debug, Default)]
pub struct Relayed {
    /// Its events in their order.
    pub records: Vec<Record>,
    /// Their positions.
    pub positions: Vec<(i64, i64)>,
}

impl Nats {
    /// Starts a server that keeps its files in `directory`; nothing if there is none here.
    pub async fn start(directory: &Path) -> Option<Self> {
        let port = ReservedPort::new().ok()?;
        let spawn = |program: &&str| {
            let mut command = Command::new(program);
            command.args(["--addr", "127.0.0.1", "--port", &port.to_string(), "--jetstream", "--store_dir"]);
            command.arg(directory).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            command.kill_on_drop(true).spawn().ok()
        };
        let child = PROGRAMS.iter().find_map(spawn)?;
        let server = Self { address: format!("127.0.0.1:{port}"), _child: child };
        let began = Instant::now();
        while began.elapsed() < START_PATIENCE {
            if async_nats::connect(&server.address).await.is_ok() {
                return Some(server);
            }
            sleep(POLL).await;
        }
        None
    }

    /// What nodes need to know to publish every event.
    pub fn arguments(&self) -> [String; 4] {
        let url = format!("nats://{}", self.address);
        ["--nats-url".to_owned(), url, "--nats-mode".to_owned(), "event".to_owned()]
    }

    /// Waits until the stream has that many events, at most for `patience`, and reads it. An error says why it cannot be
    /// read.
    pub async fn finish(&self, count: usize, patience: Duration) -> Result<Relayed, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let client = async_nats::connect(&self.address).await.map_err(|error| text(&error))?;
        let context = jetstream::new(client);
        let began = Instant::now();
        let stream = loop {
            let stream = context.get_stream(format!("TIDEMARK_{BOUNDARY}")).await;
            match stream {
                Ok(stream) if stream.cached_info().state.last_sequence >= count as u64 => break stream,
                Ok(stream) if began.elapsed() >= patience => break stream,
                Err(error) if began.elapsed() >= patience => return Err(text(&error)),
                Ok(_) | Err(_) => sleep(POLL).await,
            }
        };
        let mut relayed = Relayed::default();
        for sequence in 1..=stream.cached_info().state.last_sequence {
            let message = stream.get_raw_message(sequence).await.map_err(|error| text(&error))?;
            let header = |name: &str| message.headers.get(name).map(|value| value.as_str().to_owned());
            let position = header("Tidemark-Position").unwrap_or_default();
            let mut parts = position.split('/').skip(1).map(|part| part.parse::<i64>().unwrap_or(0));
            relayed.positions.push((parts.next().unwrap_or(0), parts.next().unwrap_or(0)));
            let event_id = header("Tidemark-Event-Id").unwrap_or_default();
            relayed.records.push(Record::new(&event_id, &message.payload));
        }
        Ok(relayed)
    }
}
