//! The errors of starting, stopping and waiting for servers.

use std::{io, path::PathBuf, process::ExitStatus};

use crate::ports::PORTS;

/// Why a process could not be run.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// A directory or file could not be prepared.
    #[error("cannot prepare {}: {source}", path.display())]
    Prepare {
        /// The directory or file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The program could not be started.
    #[error("cannot start {}: {source}", program.display())]
    Spawn {
        /// The program.
        program: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The process could not be killed or waited for.
    #[error("cannot stop node {id}: {source}")]
    Stop {
        /// The node.
        id: u64,
        /// The cause.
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
        /// Its exit status.
        status: ExitStatus,
        /// The end of its log.
        log: String,
    },
    /// A node does not answer in time.
    #[error("node {id} did not respond within {seconds} s; its log ends with\n{log}")]
    Silent {
        /// The node.
        id: u64,
        /// How long the caller waited.
        seconds: u64,
        /// The end of its log.
        log: String,
    },
    /// No leader was elected in time.
    #[error("the nodes elected no leader within {seconds} s")]
    NoLeader {
        /// How long the caller waited.
        seconds: u64,
    },
}
