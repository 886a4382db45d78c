//! Each record continues the one before it, and no writer adds one after a later timeline or epoch has.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(history.archive.records.windows(2), |pair| {
        let (before, record) = (&pair[0], &pair[1]);
        record.number != before.number + 1
            || record.previous != Some(before.hash)
            || (record.timeline, record.epoch) < (before.timeline, before.epoch)
    })
}
