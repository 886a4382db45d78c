//! Divides the memory for reads between single rows and blocks.
//!
//! The events of a context lie in different blocks, so rows hold it in a tenth of the memory. The block cache has the lists of
//! indexes, and the indexes and filters of files, which would otherwise grow with the store.

use rocksdb::{BlockBasedIndexType, BlockBasedOptions, BlockBasedTablePinningTier as Pinned, Cache, DB};

use super::families::Family;

/// Shared by the databases of an engine.
#[derive(Clone)]
pub(super) struct Caches {
    /// It rules out `DeleteRange`.
    pub(super) rows: Cache,
    blocks: Cache,
    block_bytes: usize,
}

impl Caches {
    pub(super) fn new(bytes: usize) -> Self {
        let half = bytes / 2;
        Self { rows: Cache::new_lru_cache(half), blocks: Cache::new_lru_cache(half), block_bytes: half }
    }

    pub(super) fn table_options(&self, family: Family) -> BlockBasedOptions {
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&self.blocks);
        // In partitions of 4 KiB, so that a miss does not read megabytes. Files of older builds have none, and keep theirs in memory.
        table.set_cache_index_and_filter_blocks(true);
        table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        table.set_partition_filters(true);
        table.set_top_level_index_pinning_tier(Pinned::All);
        table.set_unpartitioned_pinning_tier(Pinned::All);
        table.set_partition_pinning_tier(match family {
            // A flushed file of events is moved and never opened anew, so it would stay pinned.
            Family::Events => Pinned::None,
            Family::Others => Pinned::FlushAndSimilar,
        });
        table
    }

    pub(super) fn statistics(&self, db: &DB) -> [(&'static str, u64); 4] {
        let entries = db.property_value("rocksdb.block-cache-entry-stats").ok().flatten().unwrap_or_default();
        // Each is printed as `Name(count,size,share%)`.
        let percent = |name: &str| {
            entries.split_once(name)?.1.split_once("%)")?.0.rsplit(',').next()?.parse::<f64>().ok()
        };
        let percent: f64 =
            [" IndexBlock(", " FilterBlock(", " FilterMetaBlock("].into_iter().filter_map(percent).sum();
        [
            ("row_cache_bytes", self.rows.get_usage() as u64),
            ("block_cache_bytes", self.blocks.get_usage() as u64),
            ("pinned_block_bytes", self.blocks.get_pinned_usage() as u64),
            ("index_and_filter_bytes", (percent / 100.0 * self.block_bytes as f64) as u64),
        ]
    }
}
