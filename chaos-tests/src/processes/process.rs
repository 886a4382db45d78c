//! Pauses, resumes and measures a running server through signals and `/proc`.

use std::{fs, io, path::PathBuf, process::ExitStatus, time::Duration};

use rustix::{io::Errno, process};

/// Ticks per second of the times in `/proc`; the same on every architecture that Linux runs on here.
const TICKS_PER_SECOND: u64 = 100;

/// Where the times are after the command's name in `/proc/PID/stat`; see proc(5), fields 14 and 15.
const USER_TIME: usize = 11;

/// Why a process could not be paused or measured.
#[derive(Debug, thiserror::Error)]
pub enum LookError {
    /// There is no such process.
    #[error("node {0} is not running")]
    NotRunning(u64),
    /// The signal was not sent.
    #[error("send SIG{signal} to process {pid}: {source}")]
    Kill {
        /// Its name.
        signal: &'static str,
        /// Of the process.
        pid: u32,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Never returned; it stays for programs that name it.
    #[doc(hidden)]
    #[error("send SIG{signal} to process {pid}: kill ended with {status}")]
    NotSent { signal: &'static str, pid: u32, status: ExitStatus },
    /// A file of `/proc` could not be read.
    #[error("read {}: {source}", path.display())]
    Read {
        /// Which.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// It has another form than proc(5) says.
    #[error("{} has another form than expected", .0.display())]
    Form(PathBuf),
}

/// A signal that a process cannot ignore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    /// It stands still.
    Stop,
    /// It goes on.
    Continue,
}

pub(super) fn signal(pid: u32, signal: Signal) -> Result<(), LookError> {
    let (signal, number) = match signal {
        Signal::Stop => ("STOP", process::Signal::STOP),
        Signal::Continue => ("CONT", process::Signal::CONT),
    };
    let target = i32::try_from(pid).ok().and_then(process::Pid::from_raw).ok_or(Errno::SRCH);
    let sent = target.and_then(|target| process::kill_process(target, number));
    sent.map_err(|errno| LookError::Kill { signal, pid, source: errno.into() })
}

/// Resident memory, in bytes.
pub(super) fn resident_bytes(pid: u32) -> Result<u64, LookError> {
    let (path, text) = read(pid, "status")?;
    resident_in(&text).ok_or(LookError::Form(path))
}

/// Processor time that the process has used so far, in user mode and in the kernel.
pub(super) fn cpu_time(pid: u32) -> Result<Duration, LookError> {
    let (path, text) = read(pid, "stat")?;
    cpu_time_in(&text).ok_or(LookError::Form(path))
}

fn read(pid: u32, file: &str) -> Result<(PathBuf, String), LookError> {
    let path = PathBuf::from(format!("/proc/{pid}/{file}"));
    match fs::read_to_string(&path) {
        Ok(text) => Ok((path, text)),
        Err(source) => Err(LookError::Read { path, source }),
    }
}

fn resident_in(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes * 1_024)
}

fn cpu_time_in(stat: &str) -> Option<Duration> {
    // The name may hold blanks and parentheses.
    let (_name, fields) = stat.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(USER_TIME);
    let mut ticks = || times.next()?.parse::<u64>().ok();
    let ticks = ticks()? + ticks()?;
    Some(Duration::from_millis(ticks * 1_000 / TICKS_PER_SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_given_in_kibibytes() {
        assert_eq!(resident_in("VmSize:\t  10 kB\nVmRSS:\t   1234 kB\nThreads:\t1\n"), Some(1_234 * 1_024));
        assert_eq!(resident_in("VmSize:\t  10 kB\n"), None);
    }

    #[test]
    fn a_name_with_blanks_and_parentheses_does_not_shift_the_times() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 150 25 0 0 20 0 1 0 5";
        assert_eq!(cpu_time_in(stat), Some(Duration::from_millis(1_750)));
    }

    #[test]
    fn this_process_can_be_measured() {
        let pid = std::process::id();
        assert!(resident_bytes(pid).expect("it runs") > 0);
        cpu_time(pid).expect("it runs");
    }
}
