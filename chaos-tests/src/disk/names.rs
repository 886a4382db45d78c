//! Directory entries. A name is durable only after its directory was synced.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
};

use rand::rngs::SmallRng;
use tidemark_raft::vfs::Survivors;

/// The directory in which everything is.
pub(super) const ROOT: u64 = 1;

/// A directory and a name in it.
pub(super) type Place = (u64, OsString);

/// What one operation does, at once: to what each name leads then.
type Change = Vec<(Place, Option<u64>)>;

#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    current: BTreeMap<Place, u64>,
    durable: BTreeMap<Place, u64>,
    unsynced: Vec<Change>,
}

impl Names {
    pub(super) fn get(&self, directory: u64, name: &OsStr) -> Option<u64> {
        self.current.get(&(directory, name.to_owned())).copied()
    }

    /// Names in a directory, ascending, and where they lead.
    pub(super) fn list(&self, directory: u64) -> impl Iterator<Item = (&OsStr, u64)> {
        let within = self.current.range((directory, OsString::new())..(directory + 1, OsString::new()));
        within.map(|((_, name), inode)| (name.as_os_str(), *inode))
    }

    /// A path of `inode` from the root; empty for the root, and for what has no name.
    pub(super) fn path(&self, inode: u64) -> String {
        let place = self.current.iter().find(|(_, named)| **named == inode);
        place
            .map(|((directory, name), _)| format!("{}/{}", self.path(*directory), name.display()))
            .unwrap_or_default()
    }

    pub(super) fn links(&self, inode: u64) -> usize {
        self.current.values().filter(|named| **named == inode).count()
    }

    pub(super) fn change(&mut self, change: Change) {
        apply(&mut self.current, &change);
        self.unsynced.push(change);
    }

    /// Makes the names in a directory durable. A name that was moved from or to another directory takes that one's with it:
    /// a rename is never durable by half, nor overtaken by what was done before it.
    pub(super) fn sync(&mut self, directory: u64) {
        let mut directories = BTreeSet::from([directory]);
        let touches = |change: &Change, directories: &BTreeSet<u64>| {
            change.iter().any(|((directory, _), _)| directories.contains(directory))
        };
        loop {
            let touching = self.unsynced.iter().filter(|change| touches(change, &directories));
            let reached: Vec<u64> = touching.flatten().map(|((directory, _), _)| *directory).collect();
            let before = directories.len();
            directories.extend(reached);
            if directories.len() == before {
                break;
            }
        }
        let changes = std::mem::take(&mut self.unsynced);
        let (synced, rest): (Vec<Change>, _) =
            changes.into_iter().partition(|change| touches(change, &directories));
        self.unsynced = rest;
        synced.iter().for_each(|change| apply(&mut self.durable, change));
    }

    /// Keeps what is durable and, as `random` says, some of the other changes. What no name leads to any more is gone.
    pub(super) fn lose_power(&mut self, random: &mut SmallRng, is_directory: impl Fn(u64) -> bool) {
        let changes = std::mem::take(&mut self.unsynced);
        let survivors = Survivors::choose(random, changes.len());
        for (place, change) in changes.iter().enumerate() {
            if survivors.include(random, place) {
                apply(&mut self.durable, change);
            }
        }
        self.current = std::mem::take(&mut self.durable);
        let (mut reached, mut open) = (BTreeSet::from([ROOT]), vec![ROOT]);
        while let Some(directory) = open.pop() {
            let names: Vec<(OsString, u64)> =
                self.list(directory).map(|(name, inode)| (name.to_owned(), inode)).collect();
            for (name, inode) in names {
                // Of two renames of a directory, only the later one may have survived: then the first name found counts.
                if !is_directory(inode) || reached.insert(inode) {
                    self.durable.insert((directory, name), inode);
                    open.extend(is_directory(inode).then_some(inode));
                }
            }
        }
        self.current = self.durable.clone();
    }

    /// Everything that a name leads to, or may lead to after a power cut.
    pub(super) fn named(&self) -> BTreeSet<u64> {
        let unsynced = self.unsynced.iter().flatten().filter_map(|(_, inode)| *inode);
        self.current.values().chain(self.durable.values()).copied().chain(unsynced).collect()
    }
}

fn apply(names: &mut BTreeMap<Place, u64>, change: &[(Place, Option<u64>)]) {
    for (place, inode) in change {
        match inode {
            Some(inode) => names.insert(place.clone(), *inode),
            None => names.remove(place),
        };
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn place(directory: u64, name: &str) -> Place {
        (directory, name.into())
    }

    /// What is left of `names` in many power cuts, where 2 and 3 are directories.
    fn after_power_cuts(names: &Names) -> Vec<Vec<(Place, u64)>> {
        let after = |seed| {
            let mut names = names.clone();
            names.lose_power(&mut SmallRng::seed_from_u64(seed), |inode| inode == 2 || inode == 3);
            names.current.into_iter().collect()
        };
        (0..200).map(after).collect()
    }

    #[test]
    fn a_name_is_durable_when_its_directory_was_synced() {
        let mut names = Names::default();
        names.change(vec![(place(ROOT, "a"), Some(7))]);
        assert!(after_power_cuts(&names).contains(&vec![]));
        names.sync(ROOT);
        assert!(after_power_cuts(&names).iter().all(|left| *left == [(place(ROOT, "a"), 7)]));
    }

    #[test]
    fn an_unsynced_removal_may_be_undone() {
        let mut names = Names::default();
        names.change(vec![(place(ROOT, "a"), Some(7))]);
        names.sync(ROOT);
        names.change(vec![(place(ROOT, "a"), None)]);
        let left = after_power_cuts(&names);
        assert!(left.contains(&vec![]) && left.contains(&vec![(place(ROOT, "a"), 7)]));
    }

    #[test]
    fn a_rename_happens_whole_or_not_at_all() {
        let mut names = Names::default();
        names.change(vec![(place(ROOT, "new"), Some(7)), (place(ROOT, "old"), Some(8))]);
        names.sync(ROOT);
        names.change(vec![(place(ROOT, "new"), None), (place(ROOT, "old"), Some(7))]);
        for left in after_power_cuts(&names) {
            let before = [(place(ROOT, "new"), 7), (place(ROOT, "old"), 8)];
            assert!(left == before || left == [(place(ROOT, "old"), 7)], "{left:?}");
        }
    }

    #[test]
    fn a_directory_that_was_not_synced_takes_what_is_in_it_along() {
        let mut names = Names::default();
        names.change(vec![(place(ROOT, "directory"), Some(2))]);
        names.change(vec![(place(2, "file"), Some(7))]);
        names.sync(2);
        let left = after_power_cuts(&names);
        assert!(left.contains(&vec![]));
        assert!(left.iter().all(|left| left.is_empty() || left.len() == 2), "{left:?}");
    }

    #[test]
    fn a_name_that_was_given_again_is_not_lost_to_the_rename_before() {
        let mut names = Names::default();
        names.change(vec![(place(ROOT, "a"), Some(2))]);
        names.change(vec![(place(ROOT, "b"), Some(3))]);
        names.change(vec![(place(2, "file"), Some(7))]);
        names.change(vec![(place(2, "file"), None), (place(3, "file"), Some(7))]);
        names.change(vec![(place(2, "file"), Some(8))]);
        names.sync(2);
        names.sync(3);
        names.sync(ROOT);
        assert!(after_power_cuts(&names).iter().all(|left| left.len() == 4));
    }
}
