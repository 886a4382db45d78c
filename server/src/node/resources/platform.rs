//! What only Linux has, with fallbacks for macOS. The feature `portable` selects the fallbacks on Linux too.

use std::path::{Path, PathBuf};

const IS_LINUX: bool = cfg!(all(target_os = "linux", not(feature = "portable")));

/// The highest soft limit of open files that every release of macOS accepts: `OPEN_MAX` in its setrlimit(2).
const OPEN_MAX: u64 = 10_240;

/// The folder in which the kernel describes the machine and its processes. Without it, a node does not know how much memory
/// the machine has or the node uses, and reports neither.
pub(in crate::node) fn proc() -> Option<&'static Path> {
    IS_LINUX.then(|| Path::new("/proc"))
}

/// The folder for files that need not outlive their process. On Linux it is in memory.
pub(in crate::node) fn transient_files() -> PathBuf {
    if IS_LINUX { PathBuf::from("/dev/shm") } else { std::env::temp_dir() }
}

/// The soft limit of open files to ask for, given the `current` one and the `hard` one. `None` means unlimited, which
/// macOS has as its hard limit and may refuse as a soft one.
pub(super) fn open_files_wanted(current: Option<u64>, hard: Option<u64>) -> Option<u64> {
    if IS_LINUX {
        return hard;
    }
    let accepted = hard.map_or(OPEN_MAX, |hard| hard.min(OPEN_MAX));
    current.map(|current| current.max(accepted))
}

/// Adds `niceness` to the nice value of this thread. Only Linux has one for each thread: elsewhere the call would slow the
/// whole process.
pub(super) fn lower_thread_priority(niceness: i32) {
    if IS_LINUX {
        // The thread does its work at the old priority too.
        let _ = rustix::process::nice(niceness);
    }
}
