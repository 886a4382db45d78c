//! A restore from a damaged archive has the replicas' digest, or fails and names the object.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.damaged_restores, |(name, restore)| match &restore.restored {
        Ok(digest) => *digest != restore.replica,
        Err(error) => !error.contains(name),
    })
}
