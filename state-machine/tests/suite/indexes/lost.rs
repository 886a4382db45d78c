//! A replica tells lost indexes from new ones by its rows alone, so it still can after a restart.

use tidemark_state_machine::{
    index::backfill::{has_lost_indexes, indexed_percent},
    timeline,
};
use tidemark_storage::{Batch, Durability};

use super::{Step, index, thousand_orders};

/// The progress was once measured by event ids, of which a restore skips 2^36.
#[test]
fn indexes_are_lost_from_a_snapshot_until_the_last_step_and_never_by_creating_one() {
    let mut run = thousand_orders();
    run.step(&Step::Create(index("by_order", &["order"])));
    assert!(!has_lost_indexes(&*run.replica.snapshot()).unwrap());

    let (mut other, mut skip) = (run.replica.installed_elsewhere(), Batch::new());
    timeline::branch(&*other.snapshot(), &[1; 16], &mut skip).unwrap();
    other.db.commit(skip, Durability::Buffered).unwrap();
    let mut tenths = Vec::new();
    while has_lost_indexes(&*other.snapshot()).unwrap() {
        tenths.push(indexed_percent(&*other.snapshot()).unwrap() / 10);
        assert!(other.fill(320));
    }
    assert!(!other.fill(320));
    tenths.dedup();
    assert_eq!(tenths, [0, 3, 6, 9]);
}
