//! The errors of starting, stopping and waiting for servers.

use std::{io, path::PathBuf, process::ExitStatus};

use crate::ports::PORTS;

/// Why a process could not be run.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// A directory or file could not be prepared.
    #[error("cannot prepare {}: {source}", path.display())]
    Prepare {
        /// What.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The program could not be started.
    #[error("cannot start {}: {source}", program.display())]
    Spawn {
        /// The program.
        program: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The process could not be killed or waited for.
    #[error("cannot stop node {id}: {source}")]
    Stop {
        /// The node.
        id: u64,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// No free port was found.
    #[error("no free port on 127.0.0.1 between {} and {}", PORTS.start, PORTS.end)]
    NoPort,
    /// A node ended by itself.
    #[error("node {id} ended with {status}; its log ends with\n{log}")]
    Ended {
        /// The node.
        id: u64,
        /// How.
        status: ExitStatus,
        /// The end of its log.
        log: String,
    },
    /// A node does not answer in time.
    #[error("node {id} did not answer within {seconds} s; its log ends with\n{log}")]
    Silent {
        /// The node.
        id: u64,
        /// How long it was waited for.
        seconds: u64,
        /// The end of its log.
        log: String,
    },
    /// No leader was elected in time.
    #[error("the nodes elected no leader within {seconds} s")]
    NoLeader {
        /// How long it was waited for.
        seconds: u64,
    },
}
