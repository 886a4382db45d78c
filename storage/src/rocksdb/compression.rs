//! Compresses the last level of a large database with zstd.
//!
//! Files of events are otherwise moved there unread, so a small database would only lose speed.

use std::sync::atomic::Ordering::Relaxed;

use rocksdb::Options;

use super::{
    database::{Shared, TABLE_FILE_BYTES},
    families::Family,
};
use crate::{error::Result, metadata, tables};

const OPTIONS: [(&str, &str); 3] = [
    ("bottommost_compression", "kZSTD"),
    // The dictionary is a sample of the file's first 8 MiB. Training it would save only a few percent more.
    (
        "bottommost_compression_opts",
        "{enabled=true;level=3;max_dict_bytes=16384;max_dict_buffer_bytes=8388608}",
    ),
    // There are no blobs, but only this option is refused by a library without zstd.
    ("blob_compression_type", "kZSTD"),
];

/// Begins if the database has grown large, and its feature level allows it.
pub(super) fn follow(shared: &Shared) -> Result<()> {
    if shared.is_compressing.load(Relaxed) {
        return Ok(());
    }
    let bytes = shared.sum(TABLE_FILE_BYTES);
    if bytes <= shared.tuning().files.compress_above_bytes {
        return Ok(());
    }
    let row = shared.get(&tables::feature_level_key(), &Default::default())?;
    let level = row.map_or(Ok(0), |row| metadata::decode_u64("metadata", &row))?;
    begin_for(shared, level, bytes)
}

/// Begins if that suits a state of this level and size.
pub(super) fn begin_for(shared: &Shared, feature_level: u64, bytes: u64) -> Result<()> {
    let suits = feature_level >= tables::ZSTD_FEATURE_LEVEL.into()
        && bytes > shared.tuning().files.compress_above_bytes;
    if suits && shared.is_on_disk() && !shared.is_compressing.swap(true, Relaxed) {
        Family::ALL.into_iter().try_for_each(|family| shared.configure(family, &OPTIONS))?;
        tracing::info!(dir = %shared.dir().display(), "old data is compressed with zstd");
    }
    Ok(())
}

/// The options for a table file that is written outside the database, which does not see the database's changed options.
pub(super) fn for_load(shared: &Shared, family: Family) -> Options {
    let mut options = shared.tuning().of(family).clone();
    if !shared.is_compressing.load(Relaxed) {
        return options;
    }
    let text = OPTIONS.map(|(name, value)| [name, value].join("=")).join(";");
    options.get_options_from_string(text).expect("the database has taken the same options")
}
