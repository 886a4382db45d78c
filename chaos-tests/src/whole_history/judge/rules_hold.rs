//! No two appends that a declared rule forbids have both committed, under whichever names.
//!
//! Conditions see only what remains, so two events break a rule if one listing has both.

use std::collections::BTreeMap;

use crate::{
    invariants::Verdict,
    whole_history::record::{Event, Kind, Release, Step},
};

pub(super) fn check(steps: &[Step]) -> Verdict {
    let mut events = BTreeMap::new();
    for (number, step) in steps.iter().enumerate() {
        if let Step::Appended(event) = step {
            events.insert(event.id, event);
        }
        let (Step::Listed(listing) | Step::Commanded { after: listing, .. }) = step else { continue };
        let in_order =
            BTreeMap::from_iter(listing.visible.iter().filter_map(|(id, at)| Some((at, *events.get(id)?))));
        let mut by_item = BTreeMap::<_, Vec<&Event>>::new();
        for later in in_order.into_values() {
            let before = by_item.entry((later.customer, later.item)).or_default();
            if let Some(earlier) = before.iter().find(|earlier| forbids(earlier, later)) {
                return Err(format!("step {number} has {} after {}", describe(later), describe(earlier)));
            }
            before.push(later);
        }
    }
    Ok(())
}

/// No optimistic decision has committed on events that had changed or gone.
pub(super) fn views_current(steps: &[Step]) -> Verdict {
    steps.iter().enumerate().try_for_each(|(number, step)| match step {
        Step::Decided { lost: Some(lost) } => Err(format!("the view of step {number} had lost {lost}")),
        _ => Ok(()),
    })
}

fn forbids(earlier: &Event, later: &Event) -> bool {
    if later.kind == Kind::Overdue {
        return earlier.kind == Kind::Payment;
    }
    // Only a strict boundary protects a release from names that it does not know.
    let is_blind = (earlier.release, later.release) == (Release::New, Release::Old) && !later.is_strict;
    later.is_unique && later.kind == earlier.kind && !is_blind
}

fn describe(Event { id, stored_type, release, slip, .. }: &Event) -> String {
    let slip = slip.map(|slip| format!(", {slip:?}")).unwrap_or_default();
    format!("event {id} ({stored_type}, release {release:?}{slip})")
}
