use std::path::Path;

use tidemark_storage::{Batch, Db, Durability, Engine, model::ModelEngine};

use super::*;

const BYTES_MAX: usize = 1_000;

fn write(db: &dyn Db, table: u8, numbers: impl IntoIterator<Item = u32>, bytes: Option<usize>) {
    let mut batch = Batch::new();
    for number in numbers {
        let key = [&[table][..], &number.to_be_bytes()].concat();
        match bytes {
            Some(bytes) => batch.put(key, vec![0; bytes]),
            None => batch.delete(key),
        }
    }
    db.commit(batch, Durability::Buffered).unwrap();
}

/// Replaces `parts`, and returns the number of uploads.
fn take_base(db: &dyn Db, parts: &mut Parts) -> usize {
    let (mut rows, previous) = (Rows::new(db.snapshot().unwrap()), std::mem::take(parts));
    while let Some((first_key, hash, block)) = next_part(&mut rows, &previous, BYTES_MAX).unwrap() {
        let bytes = block.bytes() as u64;
        parts.insert(first_key.clone(), ArchivePart { first_key, hash, bytes, ..Default::default() });
    }
    assert_eq!(rows.trailer().digest, tidemark_state_machine::digest::digest(db).unwrap().hash[..]);
    parts.iter().filter(|(key, part)| previous.get(*key) != Some(part)).count()
}

#[test]
fn a_change_costs_only_the_parts_around_it_and_small_parts_merge() {
    let (db, mut parts) = (ModelEngine::default().create(Path::new("db")).unwrap(), Parts::new());
    let (db, events) = (&*db, tables::EVENTS);
    write(db, tables::COUNTERS, [1], Some(8));
    write(db, events, 0..1_000, Some(93));
    write(db, tables::WRITE_CONTEXTS, 0..100, Some(93));
    assert_eq!((take_base(db, &mut parts), take_base(db, &mut parts)), (112, 0));

    write(db, tables::COUNTERS, [1], Some(9));
    write(db, events, 1_000..1_010, Some(93));
    assert_eq!(take_base(db, &mut parts), 2, "the counters, and the new events");
    write(db, events, [505], Some(150));
    assert_eq!(take_base(db, &mut parts), 2, "a part that overflows shifts no other");
    write(db, events, 0..205, None);
    assert_eq!(take_base(db, &mut parts), 1, "the first part after the cut");
    assert_eq!(take_base(db, &mut parts), 0);

    write(db, events, (0..1_010).filter(|number| number % 10 != 0), None);
    take_base(db, &mut parts);
    take_base(db, &mut parts);
    assert!(parts.len() < 60, "{} parts", parts.len());
}

#[test]
fn a_row_that_exceeds_a_part_has_one_of_its_own() {
    let (db, mut parts) = (ModelEngine::default().create(Path::new("db")).unwrap(), Parts::new());
    write(&*db, tables::EVENTS, [1, 3], Some(10));
    write(&*db, tables::EVENTS, [2], Some(5 * BYTES_MAX));
    assert_eq!((take_base(&*db, &mut parts), take_base(&*db, &mut parts)), (4, 0));
}
