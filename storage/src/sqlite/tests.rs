//! SQLite passes the suite in both modes, and notices damage.

use std::{fs, os::unix::fs::FileExt};

use bytes::Bytes;

use super::*;
use crate::{
    contract::{Batch, Direction, Durability, KeyRange},
    damage,
    error::{Error, ErrorKind},
    removal::wait_until,
};

fn engine(mode: Mode) -> SqliteEngine {
    SqliteEngine::new(&EngineOptions { mode, ..EngineOptions::default() }).expect("an engine")
}

#[test]
fn sqlite_on_disk_passes_the_contract_suite() {
    let dir = tempfile::tempdir().expect("a directory");
    crate::suite::run_all(Arc::new(engine(Mode::Disk)), dir.path());
}

#[test]
fn sqlite_in_memory_passes_the_contract_suite_and_touches_no_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    crate::suite::run_all(Arc::new(engine(Mode::Memory)), dir.path());
    assert!(!directory::exists(dir.path()).expect("readable"));
}

#[test]
fn private_directories_go_with_their_engine_and_database() {
    let engine = engine(Mode::Memory);
    let db = engine.create(Path::new("kv")).expect("created");
    let private = engine.memory.as_ref().expect("in memory").lock()[Path::new("kv")].path().to_path_buf();
    assert!(private.exists());
    let other = self::engine(Mode::Memory);
    assert!(private.exists(), "a sweep leaves what is in use");
    drop((engine, other));
    assert!(private.exists(), "the database still uses it");
    drop(db);
    assert!(!private.exists());
}

#[test]
fn a_flipped_bit_in_a_value_is_noticed() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = engine(Mode::Disk);
    let marker = *b"a value that occurs once";
    let path = dir.path().join("kv");
    let db = engine.create(&path).expect("created");
    let mut batch = Batch::new();
    (0..500_u32).for_each(|row| batch.put(row.to_be_bytes().to_vec(), vec![row as u8; 100]));
    batch.put("marked", marker.to_vec());
    db.commit(batch, Durability::Flushed).expect("committed");
    drop(db);
    let file = path.join(FILE);
    let content = fs::read(&file).expect("readable");
    let at = content.windows(marker.len()).position(|window| window == marker).expect("stored as it is");
    let damaged = fs::File::options().write(true).open(&file).expect("writable");
    damaged.write_all_at(&[content[at] ^ 1], at as u64).expect("written");
    let db = engine.open(&path).expect("the damage is in no row that is read on opening");
    assert_eq!(db.verify().expect_err("damaged").kind(), ErrorKind::Corruption);
    assert_eq!(db.get(b"marked").expect_err("damaged").kind(), ErrorKind::Corruption);
    let snapshot = db.snapshot().expect("a snapshot");
    let scanned =
        snapshot.scan(&KeyRange::ALL, Direction::Ascending, &mut |_, _| std::ops::ControlFlow::Continue(()));
    assert_eq!(scanned.expect_err("damaged").kind(), ErrorKind::Corruption);
    let healthy = db.get(&7_u32.to_be_bytes()).expect("other rows are readable");
    assert_eq!(healthy.as_deref(), Some(&[7; 100][..]));
}

#[test]
fn no_flipped_bit_changes_what_is_read() {
    damage::no_flipped_bit_changes_what_is_read(&engine(Mode::Disk), |name| name.ends_with("sqlite3"));
}

#[test]
fn the_wal_stays_bounded_while_a_snapshot_comes_and_goes() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine(Mode::Disk).create(&dir.path().join("kv")).expect("created");
    let wal_bytes = || db.statistics().into_iter().find(|(name, _)| name == "wal_bytes").expect("a figure").1;
    let write = |rounds: u32| {
        for round in 0..rounds {
            let mut batch = Batch::new();
            (0..4_u32).for_each(|row| batch.put(row.to_be_bytes().to_vec(), vec![round as u8; 1 << 20]));
            db.commit(batch, Durability::Buffered).expect("committed");
        }
    };
    let limit = 72 << 20;
    write(20);
    assert!(wal_bytes() < limit, "{}", wal_bytes());
    let snapshot = db.snapshot().expect("a snapshot");
    write(24);
    assert!(wal_bytes() > limit, "a snapshot pins the WAL");
    assert_eq!(snapshot.get(&0_u32.to_be_bytes()).expect("readable").map(|value| value[0]), Some(19));
    assert!(db.is_held_back_by_views());
    drop(snapshot);
    wait_until("the WAL is empty", || wal_bytes() == 0 && !db.is_held_back_by_views());
}

/// SQLite never began the WAL anew while one reader or another used it.
#[test]
fn the_wal_stays_bounded_while_readers_overlap() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine(Mode::Disk).create(dir.path()).expect("created");
    let mut view = db.snapshot().expect("a snapshot");
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            for round in 0..150_u8 {
                let mut batch = Batch::new();
                batch.put("row", vec![round; 1 << 20]);
                db.commit(batch, Durability::Buffered).expect("committed");
                let bytes = fs::metadata(wal::path(&dir.path().join(FILE))).expect("a WAL").len();
                assert!(bytes < 2 * checkpointer::WAL_BYTES_MAX + (8 << 20), "{bytes}");
            }
        });
        while !writer.is_finished() {
            let next = db.snapshot().expect("a snapshot");
            // The time is the length of a read.
            std::thread::sleep(std::time::Duration::from_millis(50));
            view.get(b"row").expect("readable");
            view = next;
        }
    });
}

#[test]
fn many_readers_take_turns_with_few_open_files() {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine(Mode::Disk).with_open_files(24).create(dir.path()).expect("created");
    let open = AtomicUsize::new(0);
    std::thread::scope(|threads| {
        for _ in 0..64 {
            threads.spawn(|| {
                let _view = db.snapshot().expect("a snapshot");
                assert!(open.fetch_add(1, SeqCst) < 16);
                // The time is the length of a read.
                std::thread::sleep(std::time::Duration::from_millis(50));
                open.fetch_sub(1, SeqCst);
            });
        }
    });
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs holes in files")]
fn the_space_of_removed_rows_comes_back() {
    crate::removal::space_comes_back(&engine(Mode::Disk));
}

#[test]
fn an_old_page_is_noticed_by_a_check_and_on_opening() {
    const PAGE: usize = 4_096;
    let dir = tempfile::tempdir().expect("a directory");
    let (engine, file) = (engine(Mode::Disk), dir.path().join(FILE));
    drop(engine.create(dir.path()).expect("created"));
    let [old, mut new] = [0..100_u32, 100..200].map(|rows| {
        let mut batch = Batch::new();
        rows.for_each(|row| batch.put([&b"z"[..], &row.to_be_bytes()].concat(), vec![1; 100]));
        engine.open(dir.path()).expect("opened").commit(batch, Durability::Flushed).expect("committed");
        fs::read(&file).expect("readable")
    });
    // The second page is the root of the table.
    new[PAGE..2 * PAGE].copy_from_slice(&old[PAGE..2 * PAGE]);
    fs::write(&file, new).expect("written");
    let checked = engine.inspect(dir.path()).expect("readable").check_structure();
    assert_eq!(checked.expect_err("damaged").kind(), ErrorKind::Corruption);
    assert_eq!(engine.open(dir.path()).map(drop).expect_err("damaged").kind(), ErrorKind::Corruption);
}

#[test]
fn unflushed_commits_are_not_durable_yet() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("kv");
    let applied = |db: &dyn Db, value: &'static str| {
        let mut batch = Batch::new();
        batch.put(crate::tables::raft_applied_key(), value);
        db.commit(batch, Durability::Buffered).expect("committed");
    };
    let db = engine(Mode::Disk).create(&path).expect("created");
    applied(db.as_ref(), "1");
    assert_eq!(db.durable_applied().expect("readable"), None);
    db.flush().expect("flushed");
    applied(db.as_ref(), "2");
    assert_eq!(db.durable_applied().expect("readable").as_deref(), Some(&b"1"[..]));
    drop(db);
    let db = engine(Mode::Disk).open(&path).expect("opened");
    assert_eq!(db.durable_applied().expect("readable").as_deref(), Some(&b"2"[..]), "opening flushes");
}

#[test]
fn every_flush_changes_a_row_outside_the_keyspace() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("kv");
    let db = engine(Mode::Disk).create(&path).expect("created");
    let other = connection::reader(&path.join(FILE), 0).expect("a connection of its own");
    let count =
        || other.query_row("SELECT count FROM flush", [], |row| row.get::<_, i64>(0)).expect("one row");
    let rows =
        || other.query_row("SELECT count(*) FROM kv", [], |row| row.get::<_, i64>(0)).expect("a number");
    let (flushes, keyspace) = (count(), rows());
    for _ in 0..3 {
        db.flush().expect("flushed");
    }
    db.commit(Batch::new(), Durability::Flushed).expect("flushed");
    // A transaction that changes nothing would sync nothing.
    assert_eq!((count(), rows()), (flushes + 4, keyspace));
}

#[test]
fn a_full_disk_and_damage_are_told_from_other_faults() {
    use rusqlite::ffi;
    for (code, kind) in [
        (ffi::SQLITE_FULL, ErrorKind::NoSpace),
        (ffi::SQLITE_CORRUPT, ErrorKind::Corruption),
        (ffi::SQLITE_NOTADB, ErrorKind::Corruption),
        (ffi::SQLITE_IOERR_FSYNC, ErrorKind::Io),
    ] {
        let error = rusqlite::Error::SqliteFailure(ffi::Error::new(code), None);
        assert_eq!(fault("write", Path::new("kv"), error).kind(), kind, "SQLite's code {code}");
    }
}

#[test]
fn a_directory_without_a_database_file_is_no_database() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("notes.txt"), "mine").expect("written");
    let engine = engine(Mode::Disk);
    assert!(matches!(engine.open(dir.path()), Err(Error::Usage(Usage::NoDatabase { .. }))));
    assert!(matches!(engine.create(dir.path()), Err(Error::Usage(Usage::NotEmpty(_)))));
}

#[test]
fn a_file_that_is_no_database_is_corrupt() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join(FILE), Bytes::from(vec![7; 8192])).expect("written");
    let opened = engine(Mode::Disk).open(dir.path());
    assert_eq!(opened.map(|_| ()).expect_err("not a database").kind(), ErrorKind::Corruption);
}

#[test]
fn looking_at_what_a_crash_left_finds_the_newest_commits_and_changes_no_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = engine(Mode::Disk);
    let (running, crashed) = (dir.path().join("running"), dir.path().join("100% crashed?"));
    let db = engine.create(&running).expect("created");
    let mut batch = Batch::new();
    batch.put("k", "in the WAL");
    db.commit(batch, Durability::Buffered).expect("committed");
    // As after a crash of the process: the files are there and were never closed.
    fs::create_dir(&crashed).expect("created");
    let data = || {
        [FILE.to_owned(), format!("{FILE}-wal")].map(|name| fs::read(crashed.join(name)).expect("readable"))
    };
    for name in [FILE.to_owned(), format!("{FILE}-wal")] {
        fs::copy(running.join(&name), crashed.join(&name)).expect("copied");
    }
    let before = data();
    assert!(!before[1].is_empty(), "the commit is in the WAL");
    let view = engine.inspect(&crashed).expect("readable");
    assert_eq!(view.get(b"k").expect("readable"), Some(Bytes::from_static(b"in the WAL")));
    drop(view);
    assert!(data() == before, "the files were changed");
    drop(db);
    let closed = fs::read_dir(&running).expect("readable").count();
    drop(engine.inspect(&running).expect("readable"));
    assert_eq!(fs::read_dir(&running).expect("readable").count(), closed, "no file was made beside it");
}

fn raise_level(db: &dyn Db, level: u32) {
    let mut batch = Batch::new();
    batch.put(crate::tables::feature_level_key(), crate::metadata::encode_u64(level.into()));
    db.commit(batch, Durability::Buffered).expect("committed");
}

fn count_of(dir: &Path, rows: &str) -> usize {
    let other = connection::reader(&dir.join(FILE), 0).expect("opened");
    other
        .query_row(&format!("SELECT count(*) FROM {rows}"), [], |row| row.get::<_, u32>(0))
        .expect("a number") as usize
}

#[test]
fn large_values_move_at_their_feature_level_while_rows_change_and_the_database_reopens() {
    let (dir, engine) = (tempfile::tempdir().expect("a directory"), engine(Mode::Disk));
    let (mut db, mut model) = (engine.create(dir.path()).expect("created"), BTreeMap::new());
    let mut change = |db: &dyn Db, step: usize| {
        let mut batch = Batch::new();
        for row in (0..3_000_usize).step_by(step) {
            let key = Bytes::from(format!("e{row:04}"));
            if let Some(size) = [0, 981, 982, 3_000, 20_000].get((row / step + step) % 6) {
                let value = Bytes::from(vec![(row + step) as u8; *size]);
                batch.put(key.clone(), value.clone());
                model.insert(key, value);
            } else {
                model.remove(&key);
                batch.delete(key);
            }
        }
        db.commit(batch, Durability::Buffered).expect("committed");
        model.clone()
    };
    let compare = |view: &dyn Snapshot, model: &BTreeMap<Bytes, Bytes>| {
        let rows = view.rows(&KeyRange::new("e", "f"), Direction::Descending).expect("readable");
        assert!(rows.map(|row| row.expect("readable")).eq(model.clone().into_iter().rev()));
        assert!(model.iter().all(|(key, value)| view.get(key).expect("readable").as_ref() == Some(value)));
    };
    raise_level(&*db, 20);
    let (mut rows, old_view) = (change(&*db, 1), db.snapshot().expect("a snapshot"));
    assert_eq!(count_of(dir.path(), "kv WHERE typeof(v) != 'blob'"), 0, "an older release can still read it");
    raise_level(&*db, 21);
    compare(&*old_view, &rows);
    drop(old_view);
    for step in [7, 5, 4] {
        rows = change(&*db, step);
        compare(&*db.snapshot().expect("a snapshot"), &rows);
        drop(db);
        compare(&*engine.inspect(dir.path()).expect("opened"), &rows);
        db = engine.open(dir.path()).expect("opened");
    }
    wait_until("all have moved", || count_of(dir.path(), "moving") == 0);
    assert_eq!(count_of(dir.path(), "kv WHERE length(k) + length(v) > 990"), 0);
    assert_eq!(count_of(dir.path(), "large"), rows.values().filter(|value| value.len() > 981).count());
    compare(&*db.snapshot().expect("a snapshot"), &rows);
    db.verify().expect("intact");
}

#[test]
fn a_large_value_that_is_missing_or_belongs_to_another_key_is_damage() {
    for damage in
        ["DELETE FROM large", "DROP TABLE large", "UPDATE kv SET v = 3 - v WHERE typeof(v) = 'integer'"]
    {
        let (dir, engine) = (tempfile::tempdir().expect("a directory"), engine(Mode::Disk));
        let (db, mut batch) = (engine.create(dir.path()).expect("created"), Batch::new());
        raise_level(&*db, 21);
        ["a", "b"].into_iter().for_each(|key| batch.put(key, vec![0; 5_000]));
        db.commit(batch, Durability::Flushed).expect("committed");
        drop(db);
        rusqlite::Connection::open(dir.path().join(FILE))
            .and_then(|file| file.execute_batch(damage))
            .expect("damaged");
        let read = engine.inspect(dir.path()).expect("opened").get(b"a");
        assert_eq!(read.expect_err(damage).kind(), ErrorKind::Corruption);
    }
}
