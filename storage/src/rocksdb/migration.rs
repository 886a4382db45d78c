//! Upgrades an older database when it is opened: moves its events into their own column family.
//!
//! Each event is always in one of the two families, even if the move is interrupted. A marker file exists during
//! the move, so that the next open continues it and other opens need not search.

use std::{fs, path::Path, time::Instant};

use rocksdb::{DB, FlushOptions, ReadOptions, WriteBatch, WriteOptions};

use super::{
    families::{Family, Tuning, are_missing},
    fault,
};
use crate::{
    directory,
    error::{Error, Result},
    tables,
};

/// The file that is there from the beginning of a move to its end.
pub(super) const MOVING: &str = "events-are-moving";

/// Bytes that are moved together.
const BATCH_BYTES: usize = 1 << 20;

/// Bytes that one round moves. Their old space is freed only after the round, because its iterator pins it.
const ROUND_BYTES: usize = 256 << 20;

/// Where the events lie among the other rows.
const EVENTS: [u8; 1] = [tables::EVENTS];
const EVENTS_END: [u8; 1] = [tables::EVENTS + 1];

/// Opens the database in `dir`, with all events where they belong.
pub(super) fn open(dir: &Path, tuning: &Tuning) -> Result<DB> {
    let opened = match tuning.open(dir) {
        Err(error) if error.kind() != rocksdb::ErrorKind::IOError && are_missing(dir) => {
            fs::write(dir.join(MOVING), "").map_err(|error| Error::io("write into", dir, error))?;
            directory::sync(dir)?;
            tuning.adding_families().open(dir)
        }
        opened => opened,
    };
    let db = opened.map_err(|error| fault("open", dir, error))?;
    if has_begun(dir) {
        move_all(&db, dir)?;
    }
    Ok(db)
}

/// Whether events may lie among the other rows although there is a family for them.
pub(super) fn has_begun(dir: &Path) -> bool {
    dir.join(MOVING).exists()
}

fn move_all(db: &DB, dir: &Path) -> Result<()> {
    let began = Instant::now();
    tracing::info!(dir = %dir.display(), "moving events into files of their own, once");
    let (mut from, mut count) = (EVENTS.to_vec(), 0_u64);
    while let Some(last) =
        move_some(db, &from, &mut count).map_err(|error| fault("move events in", dir, error))?
    {
        from = last;
        tracing::info!(events = count, "still moving events");
    }
    let mut wait = FlushOptions::default();
    wait.set_wait(true);
    db.flush_cfs_opt(&Family::ALL.map(|family| family.handle(db)), &wait)
        .map_err(|error| fault("flush", dir, error))?;
    // Frees their old space.
    db.compact_range_cf(Family::Others.handle(db), Some(EVENTS), Some(EVENTS_END));
    fs::remove_file(dir.join(MOVING)).map_err(|error| Error::io("remove from", dir, error))?;
    directory::sync(dir)?;
    tracing::info!(events = count, seconds = began.elapsed().as_secs(), "events have files of their own");
    Ok(())
}

/// Moves the next events from the key `from` on; gives the last one, unless it was the last of all.
fn move_some(db: &DB, from: &[u8], count: &mut u64) -> std::result::Result<Option<Vec<u8>>, rocksdb::Error> {
    let (events, others) = (Family::Events.handle(db), Family::Others.handle(db));
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    let mut rows = db.raw_iterator_cf_opt(others, among_others(from));
    rows.seek_to_first();
    let (mut batch, mut moved) = (WriteBatch::default(), 0);
    while let Some((key, value)) = rows.item() {
        batch.put_cf(events, key, value);
        batch.delete_cf(others, key);
        *count += 1;
        let last = (moved + batch.size_in_bytes() >= ROUND_BYTES).then(|| key.to_vec());
        if last.is_some() || batch.size_in_bytes() >= BATCH_BYTES {
            moved += batch.size_in_bytes();
            db.write_opt(std::mem::take(&mut batch), &options)?;
        }
        if last.is_some() {
            return Ok(last);
        }
        rows.next();
    }
    rows.status()?;
    db.write_opt(batch, &options)?;
    Ok(None)
}

fn among_others(from: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_total_order_seek(true);
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(EVENTS_END);
    options
}
