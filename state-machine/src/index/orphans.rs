//! Finds index entries that belong to no index, and that no removal is going to reach.
//!
//! Earlier releases left them when a snapshot arrived during the removal of an index. Their keys have the values of events, so a scrub
//! has to remove them.

use std::collections::BTreeSet;

use tidemark_storage::{
    Batch, Read,
    tables::{self, INDEX_ENTRIES},
};

use super::{BoundaryIndexes, backfill::living_prefixes, entry, progress::Progress};
use crate::{catalog::admin_hash, fault::Fault, read, scan::first_key};

/// Indexes that are listed for removal together. Their list is one row.
const LISTED_MAX: usize = 256;

/// The indexes that no longer exist, and of which one replica still has entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Orphans {
    prefixes: Vec<Vec<u8>>,
}

impl Orphans {
    /// Reads the definitions of all boundaries, and the first entry of each index. `source` must not change meanwhile.
    pub fn find(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        let known = known_prefixes(source)?;
        let mut prefixes = Vec::new();
        let mut rest = tables::table_range(INDEX_ENTRIES);
        while let Some(key) = first_key(source, &rest)? {
            let corrupt = || Fault::CorruptRow { table: "index entries", key: key.to_vec(), source: None };
            let prefix = entry::prefix_of(&key).ok_or_else(corrupt)?;
            if !known.contains(prefix) {
                prefixes.push(prefix.to_vec());
            }
            rest.lower = tables::prefix_range(&tables::prefixed(INDEX_ENTRIES, prefix)).upper;
        }
        Ok(Self { prefixes })
    }

    /// The number of indexes.
    pub fn count(&self) -> usize {
        self.prefixes.len()
    }

    /// The write that lists them, or the first of many, as dropped indexes of the catalog. The
    /// [backfill](super::backfill::IndexBackfill) then removes their entries, also after a crash. `source` is the newest state, and the
    /// batch must be committed before anything else is.
    pub fn list_as_dropped(&self, source: &(impl Read + ?Sized)) -> Result<Batch, Fault> {
        let mut progress = Progress::load(source, admin_hash())?;
        for prefix in self.prefixes.iter().take(LISTED_MAX) {
            progress.set(prefix, None);
        }
        let mut batch = Batch::new();
        batch.put(tables::local_indexes_key(admin_hash()), progress.encode());
        Ok(batch)
    }
}

/// Those of the indexes that exist, and of those that are being removed.
fn known_prefixes(source: &(impl Read + ?Sized)) -> Result<BTreeSet<Vec<u8>>, Fault> {
    let mut known = BTreeSet::new();
    for boundary in read::boundaries(source, None, usize::MAX)?.boundaries {
        let indexes = BoundaryIndexes::load(source, boundary.hash(), boundary.incarnation)?;
        known.extend(living_prefixes(&boundary, &indexes));
        known.extend(Progress::load(source, boundary.hash())?.prefixes().map(<[u8]>::to_vec));
    }
    Ok(known)
}
