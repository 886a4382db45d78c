//! Tests on real server processes: one module per command of `chaos`.
//!
//! The commands share `servers` (starts clusters), `nodes` (connects workloads), `process` (signals and `/proc`),
//! `machine` (disks, clocks and links), `proxy` (delays and cuts), `writers` (load), `measure` and `verify` (reads everything back).

pub mod boundaries;
pub mod catalog;
pub mod clients;
pub mod groups;
pub mod kill_loop;
mod machine;
mod measure;
mod nodes;
pub mod power;
pub mod process;
mod proxy;
pub mod racers;
pub mod recovery;
pub mod relay;
pub mod run;
pub mod schedules;
pub mod servers;
pub mod subscriptions;
pub mod syscalls;
pub mod upgrade;
mod verify;
mod writers;

use std::{
    path::{Path, PathBuf},
    process::ExitStatus,
    time::Duration,
};

use tidemark_local_cluster::ProcessError;

use crate::disk::MountError;

/// Why a loop could not be run to its end.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no server to start.
    #[error("no server at {}: build it with `cargo build -p tidemark-node`, or name it with --tidemark", .0.display())]
    NoServer(PathBuf),
    /// A process could not be run.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// A node does not answer.
    #[error("ask the cluster: {0}")]
    Client(#[from] tidemark_client::Error),
    /// No threads.
    #[error("start threads: {0}")]
    Threads(#[source] std::io::Error),
    /// A running process could not be paused or measured.
    #[error(transparent)]
    Look(#[from] process::LookError),
    /// The log of a node that was ended could not be read.
    #[error("look at a log: {0}")]
    Log(#[source] tidemark_raft::log::Error),
    /// NATS or its proxy could not be run.
    #[error("run nats-server: {0}")]
    Nats(#[source] std::io::Error),
    /// A proxy could not listen.
    #[error("start a proxy: {0}")]
    Proxy(#[source] std::io::Error),
    /// Hosts for the nodes could not be made, or messages not be dropped.
    #[error(transparent)]
    Hosts(#[from] run::HostsError),
    /// Nodes cannot have disks that lose power.
    #[error(transparent)]
    Disk(#[from] MountError),
    /// A node with a full disk exited with the wrong status.
    #[error("node {id}, whose disk is full, ended with {status}")]
    FullDisk {
        /// The node.
        id: u64,
        /// How it ended.
        status: ExitStatus,
    },
    /// The library that shifts a process's clock could not be compiled.
    #[error("compile what gives a process another clock: {0}")]
    Clock(#[source] std::io::Error),
    /// The report could not be written.
    #[error("write the report to {}: {source}", path.display())]
    Report {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// A program did not do what it was asked for.
    #[error("{command}: {said}")]
    Command {
        /// With its arguments.
        command: String,
        /// What it wrote to standard error, or why it could not be run.
        said: String,
    },
    /// A wait timed out.
    #[error("{what} did not happen within {} s", patience.as_secs())]
    Late {
        /// What was waited for.
        what: String,
        /// How long the caller waited.
        patience: Duration,
    },
}

/// The server to start: the one given, or the one beside this program.
fn program(given: Option<&Path>) -> Result<PathBuf, Error> {
    let beside = || {
        let own = std::env::current_exe().unwrap_or_default();
        own.with_file_name(format!("tidemark{}", std::env::consts::EXE_SUFFIX))
    };
    let program = given.map_or_else(beside, Path::to_owned);
    if program.is_file() { Ok(program) } else { Err(Error::NoServer(program)) }
}
