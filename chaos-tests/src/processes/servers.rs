//! Starts fresh servers and clients for the parts of a command, and reports the command's verdict.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use tidemark_client::{Client, Discovery, Options, v1};
use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};

use super::{Error, machine::command, program, run::security::secured};
use crate::invariants::liveness::Tolerance;

/// How long anything may take.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);

/// The position before every event.
pub(super) const START: v1::Position = v1::Position { commit_position: 0, prepare_position: 0 };

/// Which servers are started.
#[derive(clap::Args, Debug, Clone)]
pub struct Servers {
    /// The storage engine of all nodes.
    #[arg(long, value_parser = ["sqlite", "rocksdb"])]
    engine: String,
    /// The `tidemark` binary; the one beside this program if not given.
    #[arg(long, value_name = "PATH")]
    tidemark: Option<PathBuf>,
}

impl Servers {
    pub(super) fn new(engine: &str, tidemark: PathBuf) -> Self {
        Self { engine: engine.to_owned(), tidemark: Some(tidemark) }
    }

    /// Their storage engine.
    pub(super) fn engine(&self) -> &str {
        &self.engine
    }

    /// A cluster that is not started yet. Its directory goes when it is dropped.
    pub(super) fn prepare(&self, nodes: u64, arguments: &[&str]) -> Result<(Cluster, Scratch), Error> {
        let scratch = Scratch::new(None, "chaos", Keep::Remove)?;
        let engine = ["--engine", self.engine.as_str()];
        let options = ClusterOptions {
            program: program(self.tidemark.as_deref())?,
            directory: scratch.path().to_owned(),
            nodes,
            arguments: engine.iter().chain(arguments).map(|argument| (*argument).to_owned()).collect(),
        };
        Ok((Cluster::new(options)?, scratch))
    }

    /// Runs another command of the `tidemark` binary to its end, and gives what it printed.
    pub(super) async fn command(&self, arguments: &[String]) -> Result<String, Error> {
        command::run(&program(self.tidemark.as_deref())?, arguments).await
    }

    /// A fresh cluster that runs and has these boundaries.
    pub(super) async fn start(
        &self,
        nodes: u64,
        arguments: &[&str],
        boundaries: &[&str],
    ) -> Result<(Cluster, Scratch), Error> {
        let (mut cluster, scratch) = self.prepare(nodes, arguments)?;
        start(&mut cluster, boundaries).await?;
        Ok((cluster, scratch))
    }
}

/// A fault that the servers plant in themselves.
#[derive(clap::Args, Debug, Clone)]
pub(super) struct SeededFault {
    /// A rule that the servers break, by its name.
    #[cfg_attr(feature = "seeded-faults", arg(long, value_name = "NAME"))]
    #[cfg_attr(not(feature = "seeded-faults"), arg(skip))]
    fault: Option<String>,
}

impl SeededFault {
    pub(super) fn arguments(&self) -> Vec<&str> {
        self.fault.iter().flat_map(|name| ["--fault", name]).collect()
    }
}

/// Starts all nodes and creates boundaries.
pub(super) async fn start(cluster: &mut Cluster, boundaries: &[&str]) -> Result<(), Error> {
    cluster.start_all(PATIENCE).await?;
    let client = client_of_all(cluster).await?;
    for name in boundaries {
        let definition =
            v1::BoundaryDefinition { name: (*name).to_owned(), ..v1::BoundaryDefinition::default() };
        client.create_boundary(definition).await?;
    }
    Ok(())
}

/// A client that follows the leader.
pub(super) async fn client_of_all(cluster: &Cluster) -> Result<Client, Error> {
    let options = Options { request_timeout: PATIENCE, ..Options::new(cluster.client_addresses()) };
    Ok(Client::connect(secured(options)).await?)
}

/// A client of these nodes, in this order, and of no others.
pub(super) async fn client_of(addresses: impl IntoIterator<Item = String>) -> Result<Client, Error> {
    let options =
        Options { discovery: Discovery::GivenOnly, request_timeout: PATIENCE, ..Options::new(addresses) };
    Ok(Client::connect(secured(options)).await?)
}

/// What measured times are for.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeLimits {
    /// A time above its limit is a problem.
    Enforce,
    /// They are reported; only a node that does not come back is a problem.
    Report,
}

impl TimeLimits {
    /// What the rules of liveness leave to the machine.
    pub(super) fn tolerance(self) -> Tolerance {
        match self {
            Self::Enforce => Tolerance::STRICT,
            Self::Report => Tolerance::BUSY_MACHINE,
        }
    }

    /// Whether a time, or that something never came, is a problem.
    pub(super) fn too_late(self, time: Option<Duration>, limit: Duration) -> bool {
        match self {
            Self::Enforce => time.is_none_or(|time| time >= limit),
            Self::Report => time.is_none(),
        }
    }
}

/// A node that does not lead at the moment.
pub(super) async fn follower(cluster: &Cluster) -> Result<u64, Error> {
    let leader = cluster.wait_leader(PATIENCE).await?;
    Ok(cluster.running().into_iter().find(|id| *id != leader).unwrap_or(leader))
}

/// Runs `parts`, prints what they find, and gives the exit code. `drawn` are flags that were not given, and without which
/// the same command would do something else.
#[expect(clippy::print_stdout, clippy::print_stderr, reason = "the report of a command")]
pub(super) fn judge(
    name: &str,
    servers: &Servers,
    drawn: &str,
    parts: impl Future<Output = Result<Vec<String>, Error>>,
) -> ExitCode {
    let engine = &servers.engine;
    let result =
        tokio::runtime::Runtime::new().map_err(Error::Threads).and_then(|runtime| runtime.block_on(parts));
    let code = match result {
        Ok(problems) => {
            problems.iter().for_each(|problem| println!("PROBLEM: {problem}"));
            let verdict = if problems.is_empty() { "PASS" } else { "FAIL" };
            println!("{verdict}: {name} with {engine}, {} problems", problems.len());
            if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("FAIL: {name} with {engine}: {error}");
            ExitCode::from(2)
        }
    };
    if code != ExitCode::SUCCESS {
        let given: Vec<String> = std::env::args().skip(1).collect();
        println!("REPRODUCE: chaos {}{drawn}", given.join(" "));
    }
    code
}

/// One line of the report, as soon as it is known: a run takes minutes.
#[expect(clippy::print_stdout, reason = "the report of a command")]
pub(super) fn say(line: &str) {
    println!("{line}");
}

pub(super) fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
