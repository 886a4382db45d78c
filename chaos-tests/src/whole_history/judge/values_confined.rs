//! A planted value reaches only callers who may read it. After its erasure it is only where the report said.

use std::collections::BTreeMap;

use crate::{
    invariants::Verdict,
    whole_history::{planted::Place, record::Step},
};

pub(super) fn check(steps: &[Step]) -> Verdict {
    let (mut erased, mut backed_up) = (BTreeMap::new(), BTreeMap::new());
    for (number, step) in steps.iter().enumerate() {
        match step {
            Step::Erased { customer, had_address, kept } => _ = erased.insert(customer, (*had_address, kept)),
            Step::BackedUp => backed_up.clone_from(&erased),
            Step::Restored { .. } => erased.clone_from(&backed_up),
            Step::Seen { source, may_read, addresses } => {
                for (customer, place) in addresses {
                    let seen = || {
                        format!(
                            "in step {number}, {source} has the address of customer {customer} ({place:?})"
                        )
                    };
                    // Definitions are no event data.
                    if !may_read && !matches!(place, Place::Schema | Place::IndexFilter) {
                        return Err(format!("{} for a caller without READ", seen()));
                    }
                    if let Some((had_address, kept)) = erased.get(customer)
                        && !word_in_report(*place)
                            .is_some_and(|word| !had_address || kept.iter().any(|line| line.contains(word)))
                    {
                        return Err(format!("{} after an erasure that reported {kept:?}", seen()));
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Nothing if an erasure must clear the place.
fn word_in_report(place: Place) -> Option<&'static str> {
    match place {
        Place::Note => Some("field note"),
        Place::Schema => Some("schema"),
        Place::IndexFilter => Some("index"),
        Place::Address | Place::Metadata | Place::Key | Place::ParkingReason | Place::SubscriberFailure => {
            None
        }
    }
}
