//! Counts the system calls that a disk receives, and makes a chosen one fail.

use std::collections::BTreeMap;

use fuser::Errno;

/// Numbered files have at least this many digits, possibly hexadecimal.
const NUMBER_DIGITS_MIN: usize = 6;

/// What a process asks of a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Action {
    Create,
    Open,
    Read,
    Write,
    Resize,
    Sync,
    Rename,
    Remove,
}

/// An action on a kind of file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call {
    pub(crate) action: Action,
    /// From the root of the disk, with `N` for the numbers of segments, table files and the like.
    pub(crate) path: String,
}

/// A call that fails once.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) call: Call,
    /// Which of these calls, from 1.
    pub(crate) nth: u64,
    pub(crate) error: Errno,
}

/// Counts calls.
#[derive(Clone, Debug, Default)]
pub(crate) struct Calls {
    pub(crate) counts: BTreeMap<Call, u64>,
    /// Gone after it has happened.
    pub(crate) failure: Option<Failure>,
}

impl Calls {
    pub(super) fn attempt(&mut self, action: Action, path: &str) -> Result<(), Errno> {
        let runs = path.as_bytes().chunk_by(|one, next| one.is_ascii_hexdigit() && next.is_ascii_hexdigit());
        let path = runs
            .map(|run| if run.len() >= NUMBER_DIGITS_MIN { "N".into() } else { String::from_utf8_lossy(run) })
            .collect();
        let call = Call { action, path };
        let count = self.counts.entry(call.clone()).or_default();
        *count += 1;
        let failure = self.failure.take_if(|failure| failure.call == call && failure.nth == *count);
        failure.map_or(Ok(()), |failure| Err(failure.error))
    }
}
