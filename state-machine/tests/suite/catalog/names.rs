//! Names of boundaries: which are valid, colliding hashes, and what a name keeps when it is used again.

use super::*;

#[test]
fn names_are_checked() {
    let mut run = Run::bootstrapped();
    for name in ["", "2nd", "a-b", "a b", "ä", &"a".repeat(64)] {
        let created = CatalogEvent::Created(definition(name));
        assert_eq!(run.change(&created), Err(CatalogRejection::InvalidName), "{name}");
    }
    run.open(definition(&"a".repeat(63)));
}

#[test]
fn two_names_with_one_hash_never_get_in_each_others_way() {
    let [taken, other] = COLLIDING;
    assert_eq!(BoundaryHash::of(taken), BoundaryHash(0x8a6c_5dd0_88a2_a008));
    assert_eq!(BoundaryHash::of(other), BoundaryHash::of(taken));
    let mut run = Run::bootstrapped();
    let duty = run.duty();
    let first = run.open(definition(taken));
    run.assert_takes_events(&first);
    let collides = Err(CatalogRejection::HashCollision { existing: taken.into() });
    let disguised = life(other, first.incarnation);
    let changes = [
        CatalogEvent::Created(definition(other)),
        CatalogEvent::Activated(disguised.clone()),
        CatalogEvent::ProvisioningFailed { life: disguised.clone(), error: String::new() },
        CatalogEvent::Deactivated(disguised.clone()),
        CatalogEvent::Deleted(disguised),
    ];
    for change in &changes {
        assert_eq!(run.change(change), collides);
    }
    assert_eq!(read::boundary_by_name(&*run.replica.snapshot(), other).expect("readable"), None);
    run.assert_takes_events(&first);
    run.delete(&first, &duty);
    // A client that still knows the deleted one must not read the events of another.
    assert_eq!(run.change(&changes[0]), collides);
    run.open(definition(taken));
}

#[test]
fn a_name_keeps_the_width_of_its_buckets() {
    let mut run = Run::bootstrapped();
    let duty = run.duty();
    let first = run.open(definition("orders"));
    run.delete(&first, &duty);
    let wider = BoundaryDefinition { time_bucket_ms: 20, ..definition("orders") };
    let kept = CatalogRejection::TimeBucketKept { time_bucket_ms: 10 };
    assert_eq!(run.change(&CatalogEvent::Created(wider)), Err(kept));
    // Anything else may change.
    let second = BoundaryDefinition {
        description: "another".into(),
        idempotency_retention_ms: 7,
        placement_group: 3,
        ..definition("orders")
    };
    run.open(second.clone());
    assert_eq!(run.boundary("orders").definition, second);
}
