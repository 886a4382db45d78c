//! RocksDB passes the suite in both modes, and notices damage.

use std::{collections::BTreeMap, fs, ops::ControlFlow, os::unix::fs::FileExt};

use super::*;
use crate::{
    BoundaryHash, Bucket, EventId, EventKey,
    contract::{Batch, Direction, Durability, KeyRange, Snapshot},
    damage,
    error::ErrorKind,
    tables,
};

fn engine(mode: Mode) -> RocksDbEngine {
    RocksDbEngine::new(&EngineOptions { mode, ..EngineOptions::default() }).expect("an engine")
}

#[test]
fn rocksdb_on_disk_passes_the_contract_suite() {
    let dir = tempfile::tempdir().expect("a directory");
    crate::suite::run_all(Arc::new(engine(Mode::Disk)), dir.path());
}

#[test]
fn rocksdb_in_memory_passes_the_contract_suite_and_writes_no_file() {
    let dir = tempfile::tempdir().expect("a directory");
    crate::suite::run_all(Arc::new(engine(Mode::Memory)), dir.path());
    assert_eq!(directory::bytes(dir.path()).expect("readable"), 0);
    for database in fs::read_dir(dir.path()).expect("readable") {
        assert!(!directory::exists(&database.expect("an entry").path()).expect("readable"));
    }
}

/// Older builds write files whose filters have other prefixes, also after a downgrade.
#[test]
fn lists_are_found_in_files_whose_filters_lack_them() {
    use crate::{contract::Write, suite::lists};
    let (dir, engine) = (tempfile::tempdir().expect("a directory"), engine(Mode::Disk));
    drop(engine.create(dir.path()).expect("created"));
    let mut older = Tuning::new(&EngineOptions::default()).of(families::Family::Others).clone();
    let prefixes = ::rocksdb::SliceTransform::create(
        "keys-looked-for-in-vain",
        |key| key,
        Some(tables::is_usually_absent),
    );
    older.set_prefix_extractor(prefixes);
    for round in 0..3 {
        let families = families::Family::ALL.map(|family| (family.name(), older.clone()));
        let db = ::rocksdb::DB::open_cf_with_opts(&older, dir.path(), families).expect("opened");
        for write in lists::changes(2 * round).writes() {
            match write {
                Write::Put { key, value } => db.put(key, value).expect("written"),
                Write::Delete { key } => db.delete(key).expect("deleted"),
            }
        }
        db.flush().expect("flushed");
        drop(db);
        let db = engine.open(dir.path()).expect("opened");
        assert!(lists::compare(db.snapshot().expect("a snapshot").as_ref()) > 50);
        db.commit(lists::changes(2 * round + 1), Durability::Flushed).expect("committed");
    }
}

#[test]
fn the_space_of_removed_rows_comes_back() {
    crate::removal::space_comes_back(&engine(Mode::Disk));
}

#[test]
fn compactions_pause_while_they_might_not_fit() {
    use super::{families::Family, pace::Pace};
    let dir = tempfile::tempdir().expect("a directory");
    let tuning = Tuning::new(&EngineOptions::default()).creating();
    let shared = Shared::new(tuning.open(dir.path()).expect("created"), dir.path(), &tuning, None);
    let files =
        || shared.levels(Family::Others).expect("listed").files.iter().filter(|file| file.level == 0).count();
    let mut pace = Pace::Normal;
    for round in 0..12 {
        shared.db().put("row", vec![round; 10_000]).expect("written");
        shared.flush().expect("flushed");
        pace = pace.adjust(&shared, Family::Others, 5_000).expect("adjusted");
    }
    assert_eq!((pace, files()), (Pace::Paused, 12));
    assert_eq!(pace.adjust(&shared, Family::Others, 1 << 20).expect("adjusted"), Pace::Small);
    crate::removal::wait_until("the flushed files are compacted", || files() == 0);
}

#[test]
fn open_files_are_bounded() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = FileOptions { open_files_max: 20, ..FileOptions::default() };
    let db = engine(Mode::Disk).with_files(files).create(dir.path()).expect("created");
    for _ in 0..families::FLUSHED_FILES {
        // A compaction gives each of them a file of its own.
        let mut batch = Batch::new();
        (0..60).for_each(|boundary| batch.put(vec![tables::EVENTS, boundary, 0], "event"));
        db.commit(batch, Durability::Flushed).expect("committed");
    }
    let open = || {
        let descriptors = fs::read_dir("/proc/self/fd").expect("Linux").flatten();
        descriptors
            .filter(|entry| fs::read_link(entry.path()).is_ok_and(|file| file.starts_with(dir.path())))
            .count()
    };
    crate::removal::wait_until("few of many files are open", || {
        fs::read_dir(dir.path()).expect("readable").count() > 60
            && rows(&*db.snapshot().expect("a view")).len() == 61
            && open() <= 25
    });
}

/// All rows, in order.
fn rows(view: &dyn Snapshot) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut rows = Vec::new();
    view.scan(&KeyRange::ALL, Direction::Ascending, &mut |key, value| {
        rows.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })
    .expect("readable");
    rows
}

#[test]
fn events_that_lie_among_other_rows_get_files_of_their_own() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = engine(Mode::Disk);
    let event = |number: u64| [&[tables::EVENTS][..], &number.to_be_bytes()].concat();
    let mut expected = vec![(b"b".to_vec(), b"before".to_vec())];
    expected.extend((0..3_000).map(|number| (event(number), b"an event".to_vec())));
    expected.push((tables::format_key().to_vec(), tables::format_row().to_vec()));
    expected.push((b"x".to_vec(), b"behind".to_vec()));

    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    let db = rocksdb::DB::open(&options, dir.path()).expect("created");
    expected.iter().for_each(|(key, value)| db.put(key, value).expect("written"));
    db.flush().expect("flushed");
    drop(db);

    assert_eq!(rows(&*engine.inspect(dir.path()).expect("it can be read")), expected);
    let families = || rocksdb::DB::list_cf(&options, dir.path()).expect("listed");
    assert_eq!(families(), ["default"], "looking changes nothing");
    let db = engine.open(dir.path()).expect("opened");
    assert_eq!(rows(&*db.snapshot().expect("open")), expected);
    drop(db);
    assert_eq!(families(), ["default", "events"]);

    // As if that had been interrupted.
    let db = rocksdb::DB::open_cf(&options, dir.path(), ["default", "events"]).expect("opened");
    let events = db.cf_handle("events").expect("it is there");
    for number in 1_000..3_000 {
        let value = db.get_cf(events, event(number)).expect("readable").expect("it was moved");
        db.put(event(number), value).expect("written");
        db.delete_cf(events, event(number)).expect("written");
    }
    drop(db);
    fs::write(dir.path().join(migration::MOVING), "").expect("written");
    assert_eq!(rows(&*engine.inspect(dir.path()).expect("it can be read")), expected);
    let db = engine.open(dir.path()).expect("opened");
    assert_eq!(rows(&*db.snapshot().expect("open")), expected);
    drop(db);
    assert!(!dir.path().join(migration::MOVING).exists());
    let db = rocksdb::DB::open_cf(&options, dir.path(), ["default", "events"]).expect("opened");
    assert_eq!(db.get(event(2_000)).expect("readable"), None, "nothing is left where it was");
}

#[test]
fn a_flipped_bit_in_a_table_file_is_noticed_by_an_open_database_with_a_warm_cache() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("kv");
    let db = engine(Mode::Disk).create(&path).expect("created");
    let marker = *b"0a value 1that occ2urs once";
    let mut batch = Batch::new();
    batch.put("marked", marker.to_vec());
    db.commit(batch, Durability::Flushed).expect("committed");
    assert_eq!(db.get(b"marked").expect("readable").as_deref(), Some(&marker[..]));
    db.verify().expect("healthy");
    let tables = fs::read_dir(&path).expect("readable").map(|entry| entry.expect("an entry").path());
    let (file, at) = tables
        .filter(|file| file.extension().is_some_and(|extension| extension == "sst"))
        .find_map(|file| {
            let content = fs::read(&file).expect("readable");
            let at = content.windows(marker.len()).position(|window| window == marker)?;
            Some((file, at))
        })
        .expect("too little to compress, so stored as it is");
    let damaged = fs::File::options().write(true).open(&file).expect("writable");
    damaged.write_all_at(&[marker[0] ^ 1], at as u64).expect("written");
    assert_eq!(db.verify().expect_err("damaged").kind(), ErrorKind::Corruption);
    drop(db);
    let db = engine(Mode::Disk).open(&path).expect("the block is not read on opening");
    assert_eq!(db.get(b"marked").expect_err("damaged").kind(), ErrorKind::Corruption);
}

#[test]
fn no_flipped_bit_changes_what_is_read() {
    damage::no_flipped_bit_changes_what_is_read(&engine(Mode::Disk), |name| {
        name.ends_with(".sst") || name.starts_with("MANIFEST")
    });
}

#[test]
fn unflushed_commits_are_not_durable_yet() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine(Mode::Disk).create(&dir.path().join("kv")).expect("created");
    let mut batch = Batch::new();
    batch.put(crate::tables::raft_applied_key(), "1");
    db.commit(batch, Durability::Buffered).expect("committed");
    assert_eq!(db.durable_applied().expect("readable"), None);
    db.flush().expect("flushed");
    let mut batch = Batch::new();
    batch.delete(crate::tables::raft_applied_key());
    db.commit(batch, Durability::Buffered).expect("committed");
    assert_eq!(db.durable_applied().expect("readable").as_deref(), Some(&b"1"[..]));
}

#[test]
fn files_left_by_a_killed_verification_are_removed() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("kv");
    drop(engine(Mode::Disk).create(&path).expect("created"));
    fs::create_dir(path.join("verify")).expect("created");
    fs::write(path.join("verify/000001.sst"), "left").expect("written");
    engine(Mode::Disk).open(&path).expect("opened").verify().expect("healthy");
    assert!(!path.join("verify").exists());
}

/// Rows with a filter of their own lie between rows without one, in the memtable and in files.
#[test]
fn filters_hide_no_row() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine(Mode::Disk).create(&dir.path().join("kv")).expect("created");
    let key = |version: u8, number: u8| {
        let mut key_hash = [number; tables::KEY_HASH_LENGTH];
        key_hash[6] = version << 4;
        tables::idempotency_key(&tables::IdempotencyKey { boundary: BoundaryHash(7), key_hash })
    };
    let mut written = Vec::new();
    for version in [4, 7, 4, 7] {
        written.push(version);
        let mut batch = Batch::new();
        (0..100).step_by(3).for_each(|number| batch.put(key(version, number), vec![version]));
        db.commit(batch, Durability::Buffered).expect("committed");
        for from in 0..100_u8 {
            for version in [4, 7] {
                let found = db.get(&key(version, from)).expect("readable").is_some();
                assert_eq!(found, from.is_multiple_of(3) && written.contains(&version), "{version}, {from}");
                let range = KeyRange::new(key(version, from), key(version, 250));
                let mut rows = 0;
                let mut count = |_: &[u8], _: &[u8]| {
                    rows += 1;
                    std::ops::ControlFlow::Continue(())
                };
                let snapshot = db.snapshot().expect("open");
                snapshot.scan(&range, crate::Direction::Ascending, &mut count).expect("readable");
                assert!(rows >= (99 - usize::from(from)) / 3, "{rows} rows from {from}");
            }
        }
        db.flush().expect("flushed");
    }
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = fs::read_dir(dir).expect("readable").map(|entry| entry.expect("an entry").path());
    let files = entries.filter(|path| path.is_file());
    files.map(|path| (path.file_name().expect("a name").into(), fs::read(&path).expect("readable"))).collect()
}

const LONG_EVENT: [u8; 300] = [tables::EVENTS; 300];

/// The manifest notes the first and the last key of a file: with long ones, a note lies in several sectors.
fn commit_long_keys(db: &dyn Db, number: u32, with_events: bool) {
    let mut batch = Batch::new();
    batch.put("number", number.to_string());
    batch.put(b"a".repeat(300), "");
    batch.put(b"z".repeat(300), "");
    if with_events {
        batch.put(LONG_EVENT.to_vec(), number.to_string());
    }
    db.commit(batch, Durability::Flushed).expect("committed");
}

/// A power cut once left a database that would not open: the manifest's record of the newest files was torn or lost,
/// which counted as damage. The database now returns to the state before that record. Here the manifest has its new
/// length, but some sectors lack their new content.
#[test]
fn a_manifest_that_a_power_cut_tore_is_mended() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, copy) = (dir.path().join("kv"), dir.path().join("copy"));
    let db = engine(Mode::Disk).create(&path).expect("created");
    let name = fs::read_to_string(path.join(MARKER)).expect("readable").trim_end().to_owned();
    let mut before = fs::read(path.join(&name)).expect("readable").len();
    let mut lost = 0;
    // Few enough that no compaction starts meanwhile.
    for number in 0..6 {
        // With events, two files are noted as one change.
        let with_events = |number: &u32| number % 2 == 1;
        commit_long_keys(&*db, number, with_events(&number));
        let database = files(&path);
        let after = database[Path::new(&name)].len();
        let sectors: Vec<_> = (before / 512..after.div_ceil(512))
            .map(|sector| before.max(512 * sector)..after.min(512 * (sector + 1)))
            .collect();
        assert!(sectors.len() > 1, "{sectors:?}");
        for some in 1..1 << sectors.len() {
            let mut torn = database[Path::new(&name)].clone();
            let chosen = sectors.iter().enumerate().filter(|(place, _)| some >> place & 1 == 1);
            chosen.for_each(|(_, sector)| torn[sector.clone()].fill(0));
            restore(&copy, &database);
            fs::write(copy.join(&name), &torn).expect("written");
            let [found, event] = read_torn(&copy);
            let expected = found.and_then(|found| (0..=found).rev().find(with_events));
            assert_eq!(event, expected, "as old as the rest, {found:?}");
            let is_lost = found != Some(number);
            assert!(!is_lost || found == number.checked_sub(1), "{found:?} instead of {number}");
            lost += usize::from(is_lost);
        }
        before = after;
    }
    assert!(lost > 40, "{lost}");
}

/// What was synced after a lost sector shows that no power cut tore it: cutting there would lose files that count.
#[test]
fn a_manifest_with_a_hole_is_damaged() {
    for with_events in [|_| false, |_| true, |number| number % 2 == 0, |number| number % 2 == 1] {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("kv");
        let db = engine(Mode::Disk).create(&path).expect("created");
        let name = fs::read_to_string(path.join(MARKER)).expect("readable").trim_end().to_owned();
        let length = || fs::read(path.join(&name)).expect("readable").len();
        let mut ends = vec![length()];
        for number in 0..8 {
            commit_long_keys(&*db, number, with_events(number));
            ends.push(length());
        }
        drop(db);
        let whole = files(&path);
        for record_end in &ends[..ends.len() - 2] {
            let mut database = whole.clone();
            let sector = record_end.next_multiple_of(512);
            database.get_mut(Path::new(&name)).expect("there")[sector..sector + 512].fill(0);
            restore(&path, &database);
            engine(Mode::Disk).inspect(&path).map(drop).expect_err("a sector is lost");
            let error = engine(Mode::Disk).open(&path).map(drop).expect_err("a sector is lost");
            assert!(matches!(error, Error::Corruption { .. }), "{error:?}");
            assert_eq!(files(&path)[Path::new(&name)], database[Path::new(&name)], "what is left is kept");
        }
    }
}

/// The name in `CURRENT` is durable, and the file is not.
#[test]
fn a_new_manifest_that_a_power_cut_lost_is_done_without() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, copy) = (dir.path().join("kv"), dir.path().join("copy"));
    let db = engine(Mode::Disk).create(&path).expect("created");
    let mut batch = Batch::new();
    batch.put("number", "7");
    db.commit(batch, Durability::Flushed).expect("committed");
    drop(db);
    let mut database = files(&path);
    database.insert(MARKER.into(), b"MANIFEST-000999\n".to_vec());
    restore(&copy, &database);
    assert_eq!(read_torn(&copy), [Some(7), None]);

    // Without another one there is nothing to go back to.
    database.retain(|name, _| !name.to_string_lossy().starts_with("MANIFEST"));
    restore(&copy, &database);
    engine(Mode::Disk).inspect(&copy).map(drop).expect_err("nothing says what it consists of");
    let error = engine(Mode::Disk).open(&copy).map(drop).expect_err("nothing says what it consists of");
    assert!(error.to_string().contains("MANIFEST-000999"), "{error}");
}

/// Makes `dir` what `files` found.
fn restore(dir: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) {
    let _ = fs::remove_dir_all(dir);
    fs::create_dir(dir).expect("created");
    files.iter().for_each(|(name, content)| fs::write(dir.join(name), content).expect("written"));
}

/// The number and the event in a database that a power cut tore.
fn read_torn(dir: &Path) -> [Option<u32>; 2] {
    let number = |value: Option<bytes::Bytes>| {
        Some(String::from_utf8(value?.to_vec()).ok()?.parse().expect("a number"))
    };
    let left = files(dir);
    let looked_at = engine(Mode::Disk).inspect(dir).expect("it can be looked at");
    let read = |get: &dyn Fn(&[u8]) -> Result<Option<bytes::Bytes>>| {
        [&b"number"[..], &LONG_EVENT].map(|key| number(get(key).expect("readable")))
    };
    let seen = read(&|key| looked_at.get(key));
    drop(looked_at);
    assert!(files(dir) == left, "looking at it changes no file");
    let db = engine(Mode::Disk).open(dir).expect("it opens");
    assert_eq!(read(&|key| db.get(key)), seen);
    drop(db);
    engine(Mode::Disk).open(dir).expect("and again").verify().expect("it is whole");
    seen
}

/// Events that come in order are written once, whatever there is of other boundaries.
#[test]
fn compactions_move_events_and_do_not_write_them_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let tuning = Tuning::new(&EngineOptions::default()).creating();
    let db = RocksDb::create(&dir.path().join("kv"), &tuning, None).expect("created");
    let key = |boundary: u64, id: u64| {
        let (bucket, event_id) = (Bucket::new(id / 100).expect("small"), EventId::new(id).expect("small"));
        tables::event_key(&EventKey { boundary: BoundaryHash(boundary), bucket, event_id })
    };
    let shared = db.downgrade().upgrade().expect("open");
    let files = || -> BTreeMap<String, i32> {
        let files = shared.db().live_files().expect("listed").into_iter();
        files.filter(|file| file.column_family_name == "events").map(|file| (file.name, file.level)).collect()
    };
    let mut flushed = BTreeMap::new();
    for round in 0..40 {
        let mut batch = Batch::new();
        (0..100).for_each(|id| batch.put(key(3 << 56, 1_000 * round + id), vec![7; 100]));
        if round == 0 {
            batch.put(key(1 << 56, 500), "seldom");
            batch.put(key(5 << 56, 501), "seldom");
        }
        let before = files();
        db.commit(batch, Durability::Flushed).expect("committed");
        flushed.extend(files().into_iter().filter(|(name, _)| !before.contains_key(name)));
        // Now RocksDB looks for files with rows that only this reader could see.
        drop(db.snapshot().expect("a snapshot"));
        while db.statistics().iter().any(|(name, running)| name == "compactions_running" && *running > 0) {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    }
    let left = files();
    let moved = flushed.keys().filter(|name| left.get(*name).is_some_and(|level| *level > 0)).count();
    assert!(moved > 20, "{moved} of {}: {left:?}", flushed.len());
}

fn numbered_event(number: u64) -> bytes::Bytes {
    let position = crate::Position { commit_position: 1, prepare_position: number.cast_signed() };
    tables::event_key(&EventKey::at(BoundaryHash(1), position))
}

fn statistic(db: &dyn Db, name: &str) -> u64 {
    db.statistics().into_iter().find(|(known, _)| known == name).expect(name).1
}

#[test]
fn cached_rows_show_each_view_its_own_state() {
    let dir = tempfile::tempdir().expect("a directory");
    let (db, key) = (engine(Mode::Disk).create(dir.path()).expect("created"), numbered_event(1));
    let mut views = Vec::new();
    // Also two versions in one file.
    for (step, value) in [Some("secret"), Some("erased"), None, Some("again"), None].into_iter().enumerate() {
        let mut batch = Batch::new();
        match value {
            Some(value) => batch.put(key.clone(), value),
            None => batch.delete(key.clone()),
        }
        db.commit(batch, if step == 1 { Durability::Buffered } else { Durability::Flushed })
            .expect("committed");
        views.push((db.snapshot().expect("a snapshot"), value));
        for (view, value) in views.iter().chain(views.iter().rev()) {
            assert_eq!(view.get(&key).expect("readable").as_deref(), value.map(str::as_bytes));
        }
    }
    assert!(statistic(&*db, "row_cache_bytes") > 0);
}

#[test]
fn lookups_and_replays_keep_few_blocks_and_file_indexes_are_not_pinned() {
    let dir = tempfile::tempdir().expect("a directory");
    let db = engine(Mode::Disk).create(dir.path()).expect("created");
    let mut batch = Batch::new();
    (0..20_000).for_each(|number| batch.put(numbered_event(number), vec![7; 1_000]));
    db.commit(batch, Durability::Flushed).expect("committed");
    let (view, mut replayed) = (db.snapshot().expect("a snapshot"), 0);
    assert!((0..1_000).all(|number| view.get(&numbered_event(20 * number)).expect("readable").is_some()));
    let replay = view.scan(&tables::table_range(tables::EVENTS), Direction::Ascending, &mut |key, _| {
        assert_eq!(key, numbered_event(replayed));
        replayed += 1;
        ControlFlow::Continue(())
    });
    replay.expect("readable");
    assert_eq!(replayed, 20_000);
    let [rows, blocks, pinned] =
        ["row_cache_bytes", "block_cache_bytes", "pinned_block_bytes"].map(|name| statistic(&*db, name));
    assert!(rows > 1_000_000 && blocks < 1_000_000 && pinned < 20_000, "{rows}, {blocks}, {pinned}");
    // RocksDB counts them at most every ten seconds.
    crate::removal::wait_until("the indexes are counted", || {
        (100_000..blocks).contains(&statistic(&*db, "index_and_filter_bytes"))
    });
}
