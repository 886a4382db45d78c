//! Runs a private `nats-server` and reads its streams.

use std::{
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use async_nats::jetstream::{self, context::GetStreamErrorKind};
use tidemark_local_cluster::ReservedPort;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep},
};

use super::{Error, PATIENCE};

/// Between two looks.
const LOOK: Duration = Duration::from_millis(50);

/// A server that keeps what it has over restarts.
pub struct NatsServer {
    program: PathBuf,
    directory: PathBuf,
    port: ReservedPort,
    child: Option<Child>,
}

/// One message of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The label of its event.
    pub event_id: String,
    /// Incarnation, and both parts of the position.
    pub origin: String,
    /// Of the lease under which it was published.
    pub epoch: u64,
    /// Who published it.
    pub node: u64,
}

impl NatsServer {
    /// Starts one on a free port, with its files in `directory`.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn start(program: &Path, directory: &Path) -> Result<Self, Error> {
        let port = ReservedPort::new().map_err(Error::Nats)?;
        let directory = directory.to_owned();
        std::fs::create_dir_all(&directory).map_err(Error::Nats)?;
        let mut server = Self { program: program.to_owned(), directory, port, child: None };
        server.start_again().await?;
        Ok(server)
    }

    /// Where it listens.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Starts it again on what it has stored.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn start_again(&mut self) -> Result<(), Error> {
        let log = std::fs::File::create(self.directory.join("log")).map_err(Error::Nats)?;
        let child = Command::new(&self.program)
            .args(["--addr", "127.0.0.1", "--port", &self.port.to_string(), "--jetstream", "--store_dir"])
            .arg(self.directory.join("store"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true)
            .spawn();
        self.child = Some(child.map_err(Error::Nats)?);
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            if let Ok(context) = self.context().await
                && let Err(error) = context.get_stream("NONE").await
                && matches!(error.kind(), GetStreamErrorKind::JetStream(_))
            {
                return Ok(());
            }
            sleep(LOOK).await;
        }
        Err(Error::Late { what: "the start of nats-server".to_owned(), patience: PATIENCE })
    }

    /// Kills it; what it has stored stays.
    ///
    /// # Errors
    /// It cannot be killed.
    pub async fn kill(&mut self) -> Result<(), Error> {
        if let Some(mut child) = self.child.take() {
            child.kill().await.map_err(Error::Nats)?;
        }
        Ok(())
    }

    async fn context(&self) -> Result<jetstream::Context, String> {
        let client = async_nats::connect(self.address()).await.map_err(|error| error.to_string())?;
        Ok(jetstream::new(client))
    }

    /// The sequence number of the last message of a stream; 0 if it is not there.
    pub async fn last(&self, stream: &str) -> u64 {
        let Ok(context) = self.context().await else { return 0 };
        let Ok(stream) = context.get_stream(stream).await else { return 0 };
        stream.cached_info().state.last_sequence
    }

    /// All messages of a stream from its beginning.
    ///
    /// # Errors
    /// Why they cannot be read.
    pub async fn messages(&self, stream: &str) -> Result<Vec<Message>, String> {
        let context = self.context().await?;
        let stream = context.get_stream(stream).await.map_err(|error| error.to_string())?;
        let mut messages = Vec::new();
        for sequence in 1..=stream.cached_info().state.last_sequence {
            let message = stream.get_raw_message(sequence).await;
            let message = message.map_err(|error| format!("message {sequence}: {error}"))?;
            let header = |name: &str| {
                let value = message.headers.get(name).map(|value| value.as_str().to_owned());
                value.ok_or_else(|| format!("message {sequence} has no {name}"))
            };
            let number = |name: &str| {
                header(name)?.parse().map_err(|error| format!("{name} of message {sequence}: {error}"))
            };
            messages.push(Message {
                event_id: header("Tidemark-Event-Id")?,
                origin: header("Tidemark-Position")?,
                epoch: number("Tidemark-Epoch")?,
                node: number("Tidemark-Node")?,
            });
        }
        Ok(messages)
    }
}
