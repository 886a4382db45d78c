//! Promises about the lists of indexes. A row that a scan of a list misses is a conflict that nobody finds.

use std::{ops::ControlFlow, path::Path};

use bytes::Bytes;

use crate::{
    contract::{Batch, Direction, Durability, Engine, ListRange, Snapshot},
    tables,
};

use super::{Pairs, put, read};

const LISTS: u64 = 24;
const PLACES: u64 = 40;

/// Lists have names of different lengths, of which none begins another.
fn key(list: u64, place: u64) -> Bytes {
    let name = format!("{list}{};", "x".repeat(list as usize % 3));
    tables::prefixed(tables::INDEX_ENTRIES, &[name.as_bytes(), &u128::from(place).to_be_bytes()].concat())
}

/// Puts and deletes that touch only some lists in each round, and the same rows again and again.
pub(crate) fn changes(round: u64) -> Batch {
    let mut batch = Batch::new();
    for number in 0..60 {
        let mixed = (round * 60 + number).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let key = key((round * 5 + mixed % 7) % (LISTS - 2) + 1, mixed / 7 % (PLACES - 2) + 1);
        if number % 3 == 2 {
            batch.delete(key);
        } else {
            batch.put(key, round.to_string());
        }
    }
    batch
}

fn read_list(snapshot: &dyn Snapshot, list: &ListRange, direction: Direction, most: usize) -> Pairs {
    let mut rows = Pairs::new();
    let scanned = snapshot.scan_list(list, direction, &mut |key, value| {
        rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        if rows.len() < most { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    scanned.expect("the scan succeeds");
    rows
}

/// Compares scans of lists with scans of their ranges, and gives the number of rows.
pub(crate) fn compare(snapshot: &dyn Snapshot) -> usize {
    let mut rows = 0;
    for list in 0..LISTS {
        for (first, last, most) in [(0, PLACES, usize::MAX), (9, 30, 2), (17, 17, 1), (20, 19, 1)] {
            let list = ListRange { first: key(list, first), last: key(list, last) };
            for direction in [Direction::Ascending, Direction::Descending] {
                let mut expected = read(snapshot, &(&list).into(), direction);
                expected.truncate(most);
                assert_eq!(read_list(snapshot, &list, direction, most), expected, "{list:?} {direction:?}");
                rows += expected.len();
            }
        }
    }
    rows
}

pub(super) fn a_list_has_the_rows_of_its_range(engine: &dyn Engine, dir: &Path) {
    let db = engine.create(dir).expect("created");
    let mut earlier = (db.snapshot().expect("a snapshot"), 0);
    for round in 0..24 {
        let durability = if round % 2 == 0 { Durability::Flushed } else { Durability::Buffered };
        // More versions of one row than an engine steps over.
        (0..12).for_each(|version| put(db.as_ref(), &key(3, 17), &[version]));
        db.commit(changes(round), durability).expect("committed");
        if round % 3 == 1 {
            assert_eq!(compare(earlier.0.as_ref()), earlier.1, "a snapshot never changes");
            let snapshot = db.snapshot().expect("a snapshot");
            let rows = compare(snapshot.as_ref());
            earlier = (snapshot, rows);
        }
    }
    assert!(earlier.1 > 500, "{} rows", earlier.1);
}

pub(super) fn a_visitor_may_scan_another_list(engine: &dyn Engine, dir: &Path) {
    let db = engine.create(dir).expect("created");
    (0..6).for_each(|row| put(db.as_ref(), &key(row % 2, row), b""));
    let (snapshot, mut inner) = (db.snapshot().expect("a snapshot"), Vec::new());
    let whole = |list| ListRange { first: key(list, 0), last: key(list, PLACES) };
    let scanned = snapshot.scan_list(&whole(0), Direction::Ascending, &mut |_, _| {
        inner.push(read_list(snapshot.as_ref(), &whole(1), Direction::Descending, usize::MAX).len());
        ControlFlow::Continue(())
    });
    scanned.expect("the scan succeeds");
    assert_eq!(inner, [3; 3]);
}
