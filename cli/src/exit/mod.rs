//! The errors and exit codes of the command. Every command uses them, so they name none.

pub mod advice;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use tidemark_client::Error;
use tidemark_local_cluster::ProcessError;
use tidemark_proto::{ApiError, text::invisible::for_terminal};
use tidemark_server::{certificate_authority::CertificateError, config::ConfigError, node::RestoreError};

use crate::api::is_unavailable_or_unknown;

/// How long a server that has failed waits for a stalled standard error to take the reason.
const REASON_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// What `tidemark --help` says about exit codes. A test compares these lines with those of earlier releases.
pub const EXIT_CODES: &str = "\
Exit codes:
    0  done
    1  failed: the request was refused, a check did not hold, input is wrong, or the server cannot start
    2  usage: the command line or the configuration is wrong
       (also: the server was removed from its cluster)
    3  unavailable: no node answered in time, or the outcome is unknown
    4  fault: the server stopped because of its disk or its data; its log says more
       (also: a task of the server has failed, or it could start no thread)
  130  interrupted";

/// An error of a type that belongs to one command.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why a command did not do what it was asked for.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The server refused, or could not be reached.
    #[error(transparent)]
    Client(#[from] Error),
    /// The configuration is not accepted.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A flag or argument is invalid.
    #[error("{0}")]
    Usage(&'static str),
    /// The request does not fit what there is; nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// Reading or writing a file failed.
    #[error("cannot {what} {}: {source}", path.display())]
    File {
        /// What was being done to it.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Standard output failed.
    #[error("cannot write to standard output: {0}")]
    Output(#[source] std::io::Error),
    /// A line of the input is not a valid event.
    #[error("{place}: {reason}")]
    Line {
        /// `file:line`.
        place: String,
        /// What is wrong with it.
        reason: Cause,
    },
    /// The server refused an event of the input.
    #[error("{place}: {source}")]
    EventRefused {
        /// `file:line`.
        place: String,
        /// The cause.
        #[source]
        source: Error,
    },
    /// A save may have been written.
    #[error("{place}: the outcome is unknown")]
    OutcomeUnknown {
        /// `file:line`.
        place: String,
    },
    /// Another save has taken the place of this one in its input.
    #[error(
        "{place}: another import has appended other events at this place of its input; if it was an earlier run of this \
         one, repeat it with the same input and --batch, otherwise run this command again"
    )]
    Contested {
        /// `file:line`.
        place: String,
    },
    /// An input begins like an earlier one, and then differs.
    #[error(
        "{place}: an earlier import had the same events up to here, and then other ones or more; nothing more was \
         written. Append the events that are new from a file of their own, or give a new --key NAME to write all events"
    )]
    Diverged {
        /// `file:line`.
        place: String,
    },
    /// An error, and what to do about it.
    #[error("{source}; {advice}")]
    Advised {
        /// What to do next.
        advice: String,
        /// What was wrong.
        #[source]
        source: Box<CliError>,
    },
    /// The progress file belongs to something else.
    #[error("the progress file {} {mismatch}", path.display())]
    Progress {
        /// The file.
        path: PathBuf,
        /// What does not fit.
        mismatch: Cause,
    },
    /// A child process could not be run.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// The file is damaged or is not a backup.
    #[error("{}: {source}", path.display())]
    Backup {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        source: tidemark_raft::backup::ReadError,
    },
    /// A boundary cannot be taken out of what a node or a backup has.
    #[error("cannot read the boundary {boundary}: {source}")]
    Export {
        /// The boundary.
        boundary: String,
        /// The cause.
        #[source]
        source: Cause,
    },
    /// A line of an exported boundary cannot be used.
    #[error("{place}: {reason}")]
    ExportLine {
        /// `file:line`.
        place: String,
        /// What is wrong with it.
        reason: Cause,
    },
    /// Another process writes the same backup.
    #[error("{} is being written by another process", .0.display())]
    BackupBusy(PathBuf),
    /// No certificate could be made.
    #[error("cannot make a certificate: {0}")]
    Certificate(#[source] CertificateError),
    /// A backup was not restored.
    #[error(transparent)]
    Restore(Box<RestoreError>),
    /// The archive cannot be used.
    #[error(transparent)]
    Archive(#[from] tidemark_raft::archive::Error),
    /// The boundary has no such consumer group.
    #[error("there is no group {group:?} in {boundary}: tidemark group create --boundary {boundary} {group}")]
    NoGroup {
        /// The boundary.
        boundary: String,
        /// The group.
        group: String,
    },
    /// Events were printed, and their acknowledgement was not confirmed.
    #[error("{events} of the printed events may be delivered again: their acknowledgement was not confirmed")]
    Unconfirmed {
        /// How many.
        events: u64,
    },
    /// A wait timed out.
    #[error("{what} did not finish within {seconds} s")]
    TimedOut {
        /// What was waited for.
        what: &'static str,
        /// For how long.
        seconds: u64,
    },
    /// A check found something wrong; the report was printed.
    #[error("{0}")]
    CheckFailed(&'static str),
    /// The server could not start.
    #[error("the server cannot start: {0}")]
    Start(#[source] Cause),
    /// A node could not be made a cluster of its own.
    #[error("cannot make a new cluster of the node: {0}")]
    ForceNew(#[source] Cause),
    /// The server stopped because of a fault.
    #[error("the server stopped because of a fault: {0}")]
    Fault(String),
    /// The cluster has removed the server.
    #[error("{0}")]
    Removed(String),
    /// Logging could not be set up.
    #[error(transparent)]
    Logging(#[from] tidemark_server::telemetry::logging::LoggingError),
    /// A runtime or a signal handler could not be made.
    #[error("cannot {what}: {source}")]
    System {
        /// What was being done.
        what: &'static str,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Ctrl-C or SIGTERM.
    #[error("interrupted")]
    Interrupted,
}

/// Makes the error of a file operation.
pub fn file_error(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> CliError + use<> {
    let path = path.to_owned();
    move |source| CliError::File { what, path, source }
}

impl CliError {
    /// The same error, with what to do next.
    #[must_use]
    pub fn advise(self, advice: impl Into<String>) -> Self {
        Self::Advised { advice: advice.into(), source: Box::new(self) }
    }

    /// The server's error, unless advice was added to it.
    pub(crate) fn of_api(&self) -> Option<&ApiError> {
        match self {
            Self::Client(Error::Api(error)) | Self::EventRefused { source: Error::Api(error), .. } => {
                Some(error)
            }
            _ => None,
        }
    }

    /// The exit code, as [`EXIT_CODES`] documents it.
    pub fn code(&self) -> u8 {
        match self {
            Self::Client(Error::InvalidAddress { .. } | Error::NoAddress) => 2,
            Self::Client(error) | Self::EventRefused { source: error, .. }
                if is_unavailable_or_unknown(error) =>
            {
                3
            }
            Self::Config(_) | Self::Usage(_) | Self::Removed(_) => 2,
            Self::TimedOut { .. } | Self::Unconfirmed { .. } | Self::OutcomeUnknown { .. } => 3,
            Self::Fault(_) => 4,
            Self::Interrupted => 130,
            Self::Advised { source, .. } => source.code(),
            Self::Client(_)
            | Self::EventRefused { .. }
            | Self::Contested { .. }
            | Self::Diverged { .. }
            | Self::File { .. }
            | Self::Output(_)
            | Self::Line { .. }
            | Self::Progress { .. }
            | Self::Process(_)
            | Self::Backup { .. }
            | Self::BackupBusy(_)
            | Self::Certificate(_)
            | Self::Export { .. }
            | Self::ExportLine { .. }
            | Self::Restore(_)
            | Self::Archive(_)
            | Self::NoGroup { .. }
            | Self::Refused(_)
            | Self::CheckFailed(_)
            | Self::Start(_)
            | Self::ForceNew(_)
            | Self::Logging(_)
            | Self::System { .. } => 1,
        }
    }

    /// Reports the error on standard error and gives the exit code. A reader that closed our output, as `head`
    /// does, has what it wanted: that is no error.
    pub fn report(&self) -> ExitCode {
        match self {
            Self::Output(source) if source.kind() == std::io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
            _ => {
                tidemark_server::telemetry::logging::finish(
                    &for_terminal(&format!("tidemark: {self}\n")),
                    REASON_TIMEOUT,
                );
                ExitCode::from(self.code())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_fail_and_silence_is_unavailable() {
        let unknown = ApiError::BoundaryUnknown { boundary: "b".to_owned() };
        assert_eq!(CliError::Client(unknown.into()).code(), 1);
        assert_eq!(CliError::Client(Error::Unavailable { last: None }).code(), 3);
        let key = "k".to_owned();
        assert_eq!(CliError::Client(Error::OutcomeUnknown { idempotency_key: key }).code(), 3);
        assert_eq!(CliError::Client(Error::NoAddress).code(), 2);
        assert_eq!(CliError::Usage("x").code(), 2);
        assert_eq!(CliError::Fault("disk".to_owned()).code(), 4);
    }
}
