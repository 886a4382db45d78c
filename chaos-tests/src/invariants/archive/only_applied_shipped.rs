//! A node ships only entries that it has applied, so the archive has only committed ones.

use crate::{history::History, invariants::Verdict};

pub fn check(history: &History) -> Verdict {
    super::none(&history.archive.shipments, |shipment| shipment.index > shipment.applied)
}
