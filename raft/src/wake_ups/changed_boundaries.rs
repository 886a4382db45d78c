//! Tells each background job which boundaries have changed since its last round, so that it need not visit the others.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tidemark_storage::BoundaryHash;

/// A job that has not looked for so many changes visits all boundaries.
const KEPT_MAX: usize = 65_536;

/// Nothing stands for all.
type Changed = Mutex<Option<BTreeSet<BoundaryHash>>>;

/// The boundaries whose row, indexes or groups have changed. New events do not count.
#[derive(Debug)]
pub struct ChangedBoundaries(Arc<Changed>);

impl ChangedBoundaries {
    /// The boundaries to visit: the `unfinished` ones, and those that changed since the last call. In both, nothing stands for all.
    /// Read them in a view that is opened afterwards.
    pub fn take_with(&self, unfinished: Option<BTreeSet<BoundaryHash>>) -> Option<BTreeSet<BoundaryHash>> {
        let mut changed = self.0.lock().replace(BTreeSet::new())?;
        changed.append(&mut unfinished?);
        Some(changed)
    }
}

#[derive(Debug, Default)]
pub(super) struct Feeds(Mutex<Vec<Weak<Changed>>>);

impl Feeds {
    pub(super) fn open(&self) -> ChangedBoundaries {
        let changed = Arc::default();
        self.0.lock().push(Arc::downgrade(&changed));
        ChangedBoundaries(changed)
    }

    pub(super) fn add(&self, boundaries: &[BoundaryHash]) {
        if !boundaries.is_empty() {
            self.each(|changed| {
                changed.take_if(|changed| {
                    changed.extend(boundaries);
                    changed.len() > KEPT_MAX
                });
            });
        }
    }

    pub(super) fn add_all(&self) {
        self.each(|changed| *changed = None);
    }

    fn each(&self, change: impl Fn(&mut Option<BTreeSet<BoundaryHash>>)) {
        self.0.lock().retain(|feed| feed.upgrade().map(|feed| change(&mut feed.lock())).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_visits_all_at_first_and_after_a_snapshot_and_otherwise_what_has_changed() {
        let some = |hashes: &[u64]| Some(BTreeSet::from_iter(hashes.iter().copied().map(BoundaryHash)));
        let feeds = Feeds::default();
        let feed = feeds.open();
        assert_eq!(feed.take_with(some(&[])), None);
        feeds.add(&[BoundaryHash(2)]);
        assert_eq!(feed.take_with(some(&[1])), some(&[1, 2]));
        assert_eq!(feed.take_with(some(&[])), some(&[]));
        assert_eq!(feed.take_with(None), None);
        feeds.add_all();
        assert_eq!(feed.take_with(some(&[])), None);
    }
}
