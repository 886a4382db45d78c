use std::{cell::Cell, collections::BTreeSet, fs, path::Path};

use super::*;
use crate::{
    Batch, Db, Durability, Engine, EngineOptions, engines::FileOptions, metadata, removal::wait_until,
    rocksdb::RocksDbEngine, tables,
};

const ROWS: u32 = 4_000;
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

thread_local! {
    /// A seeded fault: a rewrite takes all files of the last level for clean.
    pub(super) static KEEPS_LAST_LEVEL: Cell<bool> = const { Cell::new(false) };
}

fn engine(compress_above_bytes: u64) -> RocksDbEngine {
    let files = FileOptions { file_bytes: 16 << 10, compress_above_bytes, ..FileOptions::default() };
    RocksDbEngine::new(&EngineOptions::default()).unwrap().with_files(files)
}

/// Bytes that no compressor changes, so they can be found in the files.
fn secret(number: u32) -> Vec<u8> {
    let mut value = vec![0; 400];
    blake3::Hasher::new().update(&number.to_be_bytes()).finalize_xof().fill(&mut value);
    value
}

fn event(number: u32) -> Vec<u8> {
    [&[tables::EVENTS; 9][..], &number.to_be_bytes()].concat()
}

/// As the last key of a file, it gets into the manifest.
fn entry(number: u32) -> Vec<u8> {
    [&b"z"[..], &secret(number)[100..140]].concat()
}

fn commit(db: &dyn Db, write: impl FnOnce(&mut Batch)) {
    let mut batch = Batch::new();
    write(&mut batch);
    db.commit(batch, Durability::Flushed).unwrap();
}

fn files_with(dir: &Path, wanted: &[u8]) -> Vec<String> {
    let has = |name: &String| {
        fs::read(dir.join(name)).is_ok_and(|all| all.windows(wanted.len()).any(|part| part == wanted))
    };
    names(dir).into_iter().filter(has).collect()
}

fn names(dir: &Path) -> BTreeSet<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn finish(mut rewrite: Box<dyn Rewrite>) {
    loop {
        match rewrite.step().unwrap() {
            RewriteStep::Done => return,
            RewriteStep::Rewrote { .. } | RewriteStep::WaitsForEngine => {}
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn old_rows_leave_the_files_although_a_view_took_them_to_the_last_level_and_other_files_stay() {
    let (root, engine) = (tempfile::tempdir().unwrap(), engine(u64::MAX));
    let [dir, next] = ["db-1", "db-2"].map(|name| root.path().join(name));
    let db = engine.create(&dir).unwrap();
    let files = db.files().unwrap();
    commit(&*db, |batch| (0..ROWS).for_each(|number| batch.put(event(number), secret(number))));
    commit(&*db, |batch| batch.put(entry(7), ""));
    finish(files.rewrite());
    let before = names(&dir);

    let (mut earlier, view) = (files.rewrite(), db.snapshot().unwrap());
    commit(&*db, |batch| {
        batch.put(event(7), "erased");
        batch.delete(entry(7));
    });
    let mut rewrite = files.rewrite();
    assert_eq!(rewrite.step().unwrap(), RewriteStep::WaitsForViews);
    // Ordinary compactions take both versions down meanwhile.
    while earlier.step().unwrap() != RewriteStep::Done {}
    for _ in 0..super::super::families::FLUSHED_FILES {
        commit(&*db, |batch| [event(7), vec![b'z'; 50]].into_iter().for_each(|key| batch.put(key, "erased")));
    }
    let pending = |name: &str| db.statistics().iter().any(|(own, value)| own == name && *value > 0);
    wait_until("the compactions end", || {
        !pending("compactions_running") && !pending("compaction_pending_bytes")
    });
    drop(view);
    assert!(!files_with(&dir, &secret(7)[..40]).is_empty());
    finish(rewrite);
    assert!(
        files_with(&dir, &entry(7)).iter().any(|name| name.starts_with("MANIFEST")),
        "only the switch removes keys"
    );

    files.checkpoint(&next).unwrap();
    let switched = engine.open(&next).unwrap();
    for gone in [&secret(7)[..40], &entry(7)[1..]] {
        assert_eq!(files_with(&next, gone), [""; 0]);
    }
    assert_eq!(
        [7, 8].map(|number| switched.get(&event(number)).unwrap().unwrap()),
        [b"erased".to_vec(), secret(8)]
    );
    let tables = |names: BTreeSet<String>| names.into_iter().filter(|name| name.ends_with(".sst")).count();
    let replaced = tables(&before - &names(&next));
    assert!(replaced <= 4 && tables(before) > 50, "{replaced} files were rewritten");
}

#[test]
fn an_old_row_leaves_although_its_replacement_is_replaced_after_the_start() {
    let (root, engine) = (tempfile::tempdir().unwrap(), engine(u64::MAX));
    let [dir, next] = ["db-1", "db-2"].map(|name| root.path().join(name));
    let db = engine.create(&dir).unwrap();
    let files = db.files().unwrap();
    commit(&*db, |batch| (0..ROWS).for_each(|number| batch.put(event(number), secret(number))));
    finish(files.rewrite());

    let replace = |value: &'static str| {
        let mut batch = Batch::new();
        batch.put(event(7), value);
        db.commit(batch, Durability::Buffered).unwrap();
    };
    replace("erased");
    let rewrite = files.rewrite();
    replace("erased again");
    finish(rewrite);
    files.checkpoint(&next).unwrap();
    assert_eq!(files_with(&next, &secret(7)[..40]), [""; 0]);
}

#[test]
fn an_old_row_in_a_file_that_is_moved_unread_stays_unless_the_last_level_is_rewritten() {
    for is_faulty in [true, false] {
        KEEPS_LAST_LEVEL.set(is_faulty);
        let (root, engine) = (tempfile::tempdir().unwrap(), engine(u64::MAX));
        let [dir, next] = ["db-1", "db-2"].map(|name| root.path().join(name));
        let db = engine.create(&dir).unwrap();
        let mut batch = Batch::new();
        batch.put(event(7), secret(7));
        db.commit(batch, Durability::Buffered).unwrap();
        // With a view between them, both versions are flushed into one file.
        let (view, files) = (db.snapshot().unwrap(), db.files().unwrap());
        commit(&*db, |batch| batch.put(event(7), "erased"));
        drop(view);
        finish(files.rewrite());
        files.checkpoint(&next).unwrap();
        assert_eq!(files_with(&next, &secret(7)[..40]).len(), usize::from(is_faulty));
    }
}

#[test]
fn destroying_a_database_removes_the_links_of_its_unfinished_checkpoint() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("db-2.tmp")).unwrap();
    fs::write(root.path().join("db-2.tmp/000007.sst"), "old rows").unwrap();
    engine(u64::MAX).destroy(&root.path().join("db-2")).unwrap();
    assert_eq!(names(root.path()), BTreeSet::new());
}

#[test]
fn only_a_large_database_at_its_feature_level_gets_zstd_in_compactions_and_loads() {
    let level = tables::ZSTD_FEATURE_LEVEL;
    let rows = || (0..ROWS).map(|number| (event(number), hex::encode(&secret(number % 50)[..100])));
    for (level, above, is_compressed) in
        [(level, 1_000, true), (level - 1, 1_000, false), (level, 1 << 30, false)]
    {
        let (root, engine) = (tempfile::tempdir().unwrap(), engine(above));
        let [grown, loaded] = ["grown", "loaded"].map(|name| root.path().join(name));
        let db = engine.create(&grown).unwrap();
        commit(&*db, |batch| {
            rows().for_each(|(key, value)| batch.put(key, value));
            batch.put(tables::feature_level_key(), metadata::encode_u64(level.into()));
        });
        drop(db);
        let db = engine.open(&grown).unwrap();
        if is_compressed {
            wait_until("compression begins", || {
                !files_with(&grown, b"bottommost_compression=kZSTD").is_empty()
            });
        }
        finish(db.files().unwrap().rewrite());

        let other = engine.create(&loaded).unwrap();
        other.expect_state(level, 1 << 20).unwrap();
        let mut load = Arc::clone(&other).bulk_load().unwrap();
        rows().for_each(|(key, value)| load.put(key.into(), value.into()).unwrap());
        load.finish().unwrap();
        for (dir, db) in [(&grown, db), (&loaded, other)] {
            assert_eq!(!files_with(dir, ZSTD_MAGIC).is_empty(), is_compressed, "{dir:?} at level {level}");
            assert!(rows().all(|(key, value)| db.get(&key).unwrap().unwrap() == value));
        }
    }
}

#[test]
fn a_load_fills_its_files_however_well_the_rows_compress() {
    let dir = tempfile::tempdir().unwrap();
    let db = engine(u64::MAX).create(dir.path()).unwrap();
    let mut load = Arc::clone(&db).bulk_load().unwrap();
    (0..ROWS).for_each(|number| load.put(event(number).into(), secret(0).into()).unwrap());
    load.finish().unwrap();
    let tables = names(dir.path()).into_iter().filter(|name| name.ends_with(".sst"));
    let sizes = Vec::from_iter(tables.map(|name| fs::metadata(dir.path().join(name)).unwrap().len()));
    let others = sizes.iter().filter(|size| !(16 << 10..24 << 10).contains(*size)).count();
    assert!(sizes.len() > 5 && others <= 2, "{sizes:?}");
}

#[test]
fn a_listing_in_an_unknown_form_shows_nothing() {
    let known =
        "--- level 0 --- version# 3 ---\n 17:4096[1 .. 124]['6B' seq:1, type:1 .. '6C' seq:9, type:1](0)\n";
    assert_eq!(parse_sequences(known), Some([(17, (1, 124))].into()));
    assert_eq!(parse_sequences(&known.replace("[1 .. 124]", "")), None);
}
