//! Below its limit, a member purges entries that the archive lacks only to install a snapshot.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.held_logs, |log| log.purged > log.archived.max(log.installed))
}
