//! A real `nats-server` for tests: on a free port, with JetStream, gone when it is dropped.

use std::{
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use async_nats::{ConnectOptions, jetstream::context::GetStreamErrorKind};
use tempfile::TempDir;
use tidemark_local_cluster::ReservedPort;

/// A server must be there by then.
const PATIENCE: Duration = Duration::from_secs(30);

/// The servers to test with. They differ in how they treat a repeat: one looks at its id before its sequence number, the
/// other one after it. `NATS_SERVERS` names others, separated by colons.
pub fn programs() -> Vec<PathBuf> {
    match std::env::var_os("NATS_SERVERS") {
        Some(named) => std::env::split_paths(&named).collect(),
        None => vec![PathBuf::from("nats-server")],
    }
}

/// A running server.
pub struct NatsServer {
    program: PathBuf,
    directory: TempDir,
    port: ReservedPort,
    child: Option<Child>,
    /// What its clients need, if it demands a login or TLS.
    login: Option<Box<dyn Fn() -> ConnectOptions + Send + Sync>>,
}

impl NatsServer {
    /// Starts one.
    pub async fn start(program: &Path) -> Self {
        Self::with_config(program, "").await
    }

    /// Starts one with a configuration file.
    pub async fn with_config(program: &Path, config: &str) -> Self {
        let mut server = Self::prepare(program, config);
        server.start_again().await;
        server
    }

    /// Starts one whose clients need `login`. It does not wait for JetStream.
    pub async fn secured(
        program: &Path,
        config: &str,
        login: impl Fn() -> ConnectOptions + Send + Sync + 'static,
    ) -> Self {
        let mut server = Self::prepare(program, config);
        server.login = Some(Box::new(login));
        server.start_again().await;
        server
    }

    fn prepare(program: &Path, config: &str) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        std::fs::write(directory.path().join("config"), format!("jetstream: enabled\n{config}"))
            .expect("it is written");
        let port = ReservedPort::new().expect("a port is free");
        Self { program: program.to_owned(), directory, port, child: None, login: None }
    }

    /// Starts a cluster of two, which is the smallest that has JetStream.
    pub async fn pair(program: &Path) -> [Self; 2] {
        let ports = [(); 2].map(|()| ReservedPort::new().expect("a port is free"));
        let configs = [(0, 1), (1, 0)].map(|(own, other)| {
            let routes = format!("routes: [\"nats://127.0.0.1:{}\"]", ports[other]);
            format!(
                "server_name: s{own}\ncluster {{ name: pair, listen: \"127.0.0.1:{}\", {routes} }}",
                ports[own]
            )
        });
        tokio::join!(Self::with_config(program, &configs[0]), Self::with_config(program, &configs[1])).into()
    }

    /// Where it listens.
    pub fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port)
    }

    /// Starts it again on what it has stored.
    pub async fn start_again(&mut self) {
        let log = std::fs::File::create(self.directory.path().join("log")).expect("the log is made");
        let child = Command::new(&self.program)
            .args(["--addr", "127.0.0.1", "--port", &self.port.to_string(), "--store_dir"])
            .arg(self.directory.path().join("store"))
            .arg("--config")
            .arg(self.directory.path().join("config"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        let child = child.unwrap_or_else(|error| panic!("start {}: {error}", self.program.display()));
        self.child = Some(child);
        let began = Instant::now();
        loop {
            if let Ok(client) = self.connect().await {
                if self.login.is_some() {
                    return;
                }
                // An answer of JetStream, because this stream does not exist.
                let context = async_nats::jetstream::new(client);
                let answer = context.get_stream("NONE").await.map_err(|error| error.kind());
                if matches!(answer, Err(GetStreamErrorKind::JetStream(_))) {
                    return;
                }
            }
            assert!(began.elapsed() < PATIENCE, "{} does not answer", self.program.display());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Kills it; what it has stored stays.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("it runs");
            child.wait().expect("it ends");
        }
    }

    /// The file with the first messages of a stream.
    pub fn first_block(&self, stream: &str) -> PathBuf {
        self.directory.path().join(format!("store/jetstream/$G/streams/{stream}/msgs/1.blk"))
    }

    /// A client of it.
    pub async fn client(&self) -> async_nats::Client {
        self.connect().await.expect("it answers")
    }

    async fn connect(&self) -> Result<async_nats::Client, async_nats::ConnectError> {
        self.login.as_ref().map_or_else(ConnectOptions::new, |login| login()).connect(self.url()).await
    }
}

impl Drop for NatsServer {
    fn drop(&mut self) {
        self.kill();
    }
}
