//! Tests that damage a small backup bit by bit.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_state_machine::digest::digest;
use tidemark_storage::{
    Batch, Db, Durability, Engine, EventId,
    metadata::{ClockMs, encode_clock, encode_last_id},
    model::{ModelDisk, ModelEngine},
    tables,
};

use super::{Damage, Encoder, ReadError, Reader};
use crate::identity::Identity;

const MEMBER: Identity = Identity { cluster_id: [7; 16], node_id: 2, store_id: [1; 16] };

fn database() -> Arc<dyn Db> {
    let db = ModelEngine::new(ModelDisk::new()).create(Path::new("db")).expect("the disk is empty");
    let mut batch = Batch::new();
    let applied = record::LogId { term: 3, node_id: 0, index: 41 };
    batch.put(tables::raft_applied_key(), applied.encode_to_vec());
    batch.put(tables::last_id_key(), encode_last_id(EventId::new(9).expect("in range")));
    batch.put(tables::clock_key(), encode_clock(ClockMs(1_000)));
    batch.put(tables::prefixed(tables::EVENTS, b"1"), &b"one"[..]);
    batch.put(tables::prefixed(tables::EVENTS, b"2"), &b"two"[..]);
    batch.put(tables::prefixed(tables::INDEX_ENTRIES, b"1"), &b""[..]);
    db.commit(batch, Durability::Buffered).expect("the model takes it");
    db
}

/// A backup with the given number of bytes of rows in a block.
fn backup(db: &dyn Db, block_bytes: usize) -> Vec<u8> {
    let view = db.snapshot().expect("a view");
    let mut encoder = Encoder::new(view, None, &MEMBER, 0, 5_000, block_bytes).expect("readable");
    let mut file = Vec::new();
    while let Some(bytes) = encoder.next_bytes().expect("readable") {
        file.extend_from_slice(&bytes);
    }
    file
}

fn read(file: &[u8]) -> Result<Vec<(Bytes, Bytes)>, ReadError> {
    let mut backup = Reader::open(file)?;
    let mut all = Vec::new();
    while let Some(rows) = backup.next_rows()? {
        all.extend(rows);
    }
    assert_eq!(backup.offset(), file.len() as u64);
    Ok(all)
}

#[test]
fn a_backup_has_every_replicated_row_and_says_which_state_it_is() {
    let db = database();
    for block_bytes in [1, 30, 1_000] {
        let file = backup(&*db, block_bytes);
        let header = Reader::open(&file[..]).expect("it is a backup").header().clone();
        assert_eq!(header.cluster_id.as_ref(), MEMBER.cluster_id);
        assert_eq!((header.node_id, header.taken_at_ms), (2, 5_000));
        assert_eq!(header.applied.map(|applied| (applied.term, applied.index)), Some((3, 41)));
        assert_eq!((header.last_event_id, header.clock_ms), (9, 1_000));
        let rows = read(&file).expect("it is intact");
        assert_eq!(rows.len() as u64, digest(&*db).expect("readable").rows);
        assert!(rows.iter().all(|(key, _)| key.first() != Some(&tables::INDEX_ENTRIES)));
    }
}

#[test]
fn a_flipped_bit_anywhere_is_refused() {
    let whole = backup(&*database(), 30);
    for bit in 0..whole.len() * 8 {
        let mut damaged = whole.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(read(&damaged).is_err(), "bit {bit} of {}", whole.len() * 8);
    }
}

#[test]
fn a_backup_that_ends_too_early_or_too_late_is_refused() {
    let whole = backup(&*database(), 30);
    for length in 0..whole.len() {
        assert!(read(&whole[..length]).is_err(), "cut at {length} of {}", whole.len());
    }
    let longer = [&whole[..], b"\0"].concat();
    let end = whole.len() as u64;
    let refused = read(&longer);
    assert!(
        matches!(refused, Err(ReadError::Damaged { offset, damage: Damage::Trailing }) if offset == end),
        "{refused:?}"
    );
}

#[test]
fn parts_of_two_backups_make_none() {
    let db = database();
    let older = backup(&*db, 30);
    let mut batch = Batch::new();
    batch.put(tables::clock_key(), encode_clock(ClockMs(2_000)));
    db.commit(batch, Durability::Buffered).expect("the model takes it");
    let newer = backup(&*db, 30);
    assert_eq!(older.len(), newer.len(), "both have the same parts");
    let mut refused = 0;
    // Wherever the parts of one are continued by those of the other, something does not fit.
    for cut in 1..older.len() {
        let mixed = [&older[..cut], &newer[cut..]].concat();
        if mixed != older && mixed != newer {
            refused += 1;
            assert!(read(&mixed).is_err(), "cut at {cut}");
        }
    }
    assert!(refused > 0);
}

#[test]
fn a_file_of_another_kind_or_format_is_named_as_such() {
    assert!(matches!(read(b"{\"event_type\":\"Sold\"}"), Err(ReadError::NoBackup)));
    let mut newer = backup(&*database(), 30);
    newer[8] = 2;
    let sum = crc32c::crc32c(&newer[..12]);
    newer[12..16].copy_from_slice(&sum.to_le_bytes());
    assert!(matches!(read(&newer), Err(ReadError::Unsupported { found: 2 })));
}
