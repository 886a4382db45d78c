//! What only Linux has, with fallbacks for macOS. The feature `portable` selects the fallbacks on Linux too.

use std::path::{Path, PathBuf};

use rustix::process::{getpriority_process, setpriority_process};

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

/// Returns a function that makes the thread that calls it nicer by `niceness` than this thread is now. A new thread inherits the
/// nice value of the one that starts it, so adding to its own value would lower some threads twice.
///
/// Only Linux has a nice value for each thread. Elsewhere the function does nothing, because it would slow the whole process.
pub(super) fn priority_lowerer(niceness: i32) -> impl Fn() + Send + Sync {
    let own = getpriority_process(None).ok().filter(|_| IS_LINUX);
    move || {
        if let Some(own) = own {
            // The thread does its work at the old priority too.
            let _ = setpriority_process(None, own + niceness);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_thread_that_a_lowered_one_starts_is_lowered_only_once() {
        const NICEST: i32 = 19;
        let own = getpriority_process(None).unwrap();
        let lower = priority_lowerer(2);
        let lowered = || {
            lower();
            getpriority_process(None).unwrap()
        };
        let both = thread::scope(|threads| {
            let parent = threads.spawn(move || [lowered(), threads.spawn(lowered).join().unwrap()]);
            parent.join().unwrap()
        });

        let expected = if IS_LINUX { NICEST.min(own + 2) } else { own };
        assert_eq!(both, [expected; 2]);
        assert_eq!(getpriority_process(None).unwrap(), own);
    }
}
