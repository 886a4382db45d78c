//! `chaos syscalls`: makes one system call of a server fail once, for each call that the server makes on each kind of
//! file.
//!
//! The server must go on, or end and say what is true. It must end after a failed sync. Every acknowledged event must be there after
//! a power cut, whether or not the server ran again before it.

mod trial;

use std::{fmt, process::ExitCode};

use fuser::Errno;
use futures::{StreamExt, stream};

use super::{
    Error,
    servers::{self, say},
};
use crate::disk::calls::{Action, Call, Failure};

/// This many syncs of one file in one phase fail in turn, because different code makes them.
const SYNCS_MAX: u64 = 4;

/// Which calls fail.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    #[command(flatten)]
    servers: servers::Servers,
    /// Only a few cases, which take seconds.
    #[arg(long)]
    short: bool,
    /// Only the cases that have this text in their names, for example "Load Sync".
    #[arg(long, default_value = "", value_name = "TEXT")]
    only: String,
    /// Cases that run at a time.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
    /// Chooses what survives of unsynced writes.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    #[command(flatten)]
    fault: servers::SeededFault,
}

/// What the server does when the call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// It starts for the first time.
    Start,
    /// It takes saves.
    Load,
    /// It takes saves while a slow backup reads.
    Backup,
    /// It starts after it was killed.
    Restart,
    /// It joins a cluster and receives a snapshot.
    Join,
}

#[derive(Clone, Debug)]
struct Case {
    phase: Phase,
    failure: Option<Failure>,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(Failure { call, nth, error }) = &self.failure else {
            return write!(f, "{:?} without a failure", self.phase);
        };
        let name = ERRORS.iter().find(|(known, _)| known == error).map_or("", |(_, name)| name);
        write!(f, "{:?} {:?} {name} {} #{nth}", self.phase, call.action, call.path)
    }
}

const ERRORS: [(Errno, &str); 3] = [(Errno::EIO, "EIO"), (Errno::ENOSPC, "ENOSPC"), (Errno::EINTR, "EINTR")];

/// Runs all cases, reports, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    servers::judge("syscalls", &args.servers, "", run(&args))
}

async fn run(args: &Args) -> Result<Vec<String>, Error> {
    let mut problems = Vec::new();
    let mut cases =
        if args.short { short_cases(args.servers.engine()) } else { all_cases(args, &mut problems).await? };
    cases.retain(|case| case.to_string().contains(&args.only));
    let trials = stream::iter(&cases).map(async |case| (case, trial::run(args, case).await));
    let (mut trials, mut tried) = (trials.buffer_unordered(args.jobs.into()), 0);
    while let Some((case, outcome)) = trials.next().await {
        let outcome = outcome?;
        let has_failed = outcome.calls.failure.is_none();
        tried += usize::from(has_failed);
        say(&format!("{case}: {}", if has_failed { &outcome.reaction } else { "the call did not come" }));
        problems.extend(outcome.problems.iter().map(|problem| format!("{case}: {problem}")));
    }
    say(&format!("the call failed in {tried} of {} cases", cases.len()));
    if tried == 0 || args.short && tried < cases.len() {
        problems.push("calls that should fail did not come: the run proves too little".to_owned());
    }
    Ok(problems)
}

/// Runs each phase without a failure, and makes cases of its calls.
async fn all_cases(args: &Args, problems: &mut Vec<String>) -> Result<Vec<Case>, Error> {
    let controls = [Phase::Start, Phase::Load, Phase::Backup, Phase::Restart, Phase::Join]
        .map(|phase| Case { phase, failure: None });
    let outcomes =
        futures::future::try_join_all(controls.iter().map(|control| trial::run(args, control))).await?;
    let mut cases = Vec::new();
    for (control, outcome) in controls.iter().zip(outcomes) {
        problems.extend(outcome.problems.iter().map(|problem| format!("{control}: {problem}")));
        for (call, count) in outcome.calls.counts {
            for (error, _) in ERRORS {
                let failures = (1..=count.min(turns(control.phase, &call, error))).map(|nth| Failure {
                    call: call.clone(),
                    nth,
                    error,
                });
                cases.extend(failures.map(|failure| Case { phase: control.phase, failure: Some(failure) }));
            }
        }
    }
    Ok(cases)
}

/// How many of these calls fail with `error` in turn.
fn turns(phase: Phase, call: &Call, error: Errno) -> u64 {
    let is_new = match phase {
        Phase::Start | Phase::Load | Phase::Restart => true,
        Phase::Backup => call.path.starts_with("/kv") && matches!(call.action, Action::Sync | Action::Read),
        Phase::Join => call.path.starts_with("/kv") && !call.path.contains("db-1") && error == Errno::EIO,
    };
    let is_possible = match call.action {
        Action::Create | Action::Write | Action::Resize | Action::Sync => true,
        Action::Open | Action::Read => error != Errno::ENOSPC,
        Action::Rename | Action::Remove => error == Errno::EIO,
    };
    // The kernel pages mapped memory in and out without a call of the process.
    let is_mapped = call.path.ends_with("-shm") && matches!(call.action, Action::Read | Action::Write);
    if !is_new || !is_possible || is_mapped {
        return 0;
    }
    if call.action == Action::Sync && error == Errno::EIO { SYNCS_MAX } else { 1 }
}

fn short_cases(engine: &str) -> Vec<Case> {
    use Action::{Read, Resize, Sync};
    let cases: &[_] = if engine == "sqlite" {
        &[
            (Phase::Load, Sync, "/kv/db-1/kv.sqlite3", Errno::EIO),
            (Phase::Backup, Sync, "/kv/db-1/kv.sqlite3-wal", Errno::EIO),
            (Phase::Start, Sync, "/kv/db-1/kv.sqlite3-journal", Errno::EIO),
            (Phase::Start, Sync, "/kv/db-1/kv.sqlite3-journal", Errno::EINTR),
            (Phase::Load, Read, "/kv/db-1/kv.sqlite3-wal", Errno::EIO),
        ]
    } else {
        &[
            (Phase::Load, Sync, "/kv/db-1/N.sst", Errno::ENOSPC),
            (Phase::Load, Sync, "/kv/db-1/MANIFEST-N", Errno::EIO),
            (Phase::Load, Sync, "/log/N.log", Errno::EIO),
            (Phase::Start, Resize, "/log/N.log", Errno::EINTR),
            (Phase::Start, Sync, "/kv", Errno::EIO),
        ]
    };
    let case = |&(phase, action, path, error): &(Phase, Action, &str, Errno)| Case {
        phase,
        failure: Some(Failure { call: Call { action, path: path.to_owned() }, nth: 1, error }),
    };
    cases.iter().map(case).collect()
}
