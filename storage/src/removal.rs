//! A test for each engine on disk: the file system gets the space of removed rows back.

use std::time::{Duration, Instant};

use crate::{Batch, Db, Durability, Engine, tables};

const ROWS: u8 = 100;
const ROW_BYTES: usize = 60_000;
const BOUNDARY_BYTES: u64 = ROWS as u64 * ROW_BYTES as u64;

pub(crate) fn space_comes_back(engine: &dyn Engine) {
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine.create(dir.path()).expect("created");
    let shrinks_to = |db: &dyn Db, boundaries: u64| {
        let limit = boundaries * BOUNDARY_BYTES + BOUNDARY_BYTES / 2;
        wait_until("the space is back", || db.disk_bytes().expect("measured") < limit);
    };
    fill(&*db, &[1, 2, 3]);
    let view = db.snapshot().expect("a view");
    remove(&*db, 2);
    // Wakes SQLite's thread, and takes none of the free pages for good.
    fill(&*db, &[4]);
    remove(&*db, 4);
    assert!((0..ROWS).all(|row| view.get(&key(2, row)).expect("readable") == Some(value(2, row).into())));
    drop(view);
    shrinks_to(&*db, 2);

    // Freed space is used again, and an opening finishes what was left.
    fill(&*db, &[5]);
    remove(&*db, 1);
    drop(db);
    let db = engine.open(dir.path()).expect("opened");
    shrinks_to(&*db, 2);
    db.verify().expect("whole");
    for boundary in [3, 5] {
        assert!(
            (0..ROWS).all(
                |row| db.get(&key(boundary, row)).expect("readable") == Some(value(boundary, row).into())
            )
        );
    }
}

#[track_caller]
pub(crate) fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn fill(db: &dyn Db, boundaries: &[u8]) {
    let mut batch = Batch::new();
    for row in 0..ROWS {
        boundaries.iter().for_each(|boundary| batch.put(key(*boundary, row), value(*boundary, row)));
    }
    db.commit(batch, Durability::Flushed).expect("committed");
}

fn remove(db: &dyn Db, boundary: u8) {
    let mut batch = Batch::new();
    (0..ROWS).for_each(|row| batch.delete(key(boundary, row)));
    db.commit(batch, Durability::Buffered).expect("committed");
}

fn key(boundary: u8, row: u8) -> Vec<u8> {
    [&[tables::EVENTS][..], &[boundary; 8], &[row]].concat()
}

/// Bytes that cannot be compressed.
fn value(boundary: u8, row: u8) -> Vec<u8> {
    let mut value = vec![0; ROW_BYTES];
    blake3::Hasher::new().update(&[boundary, row]).finalize_xof().fill(&mut value);
    value
}
