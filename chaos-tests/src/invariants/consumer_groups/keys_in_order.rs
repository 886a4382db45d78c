//! In a group that is ordered by a field, an event is sent only when all earlier events with the same value are
//! settled. None of those reaches a consumer whose read barrier began after that.

use std::collections::BTreeMap;

use crate::{
    history::{Consumed, Delivered, Handled, History},
    invariants::Verdict,
};

/// Looks for events that came although a later one of the same value was delivered.
pub fn check(history: &History) -> Verdict {
    history.consumed.iter().try_for_each(|group| match &group.ordered_by {
        Some(field) => in_order(group, field).map_err(|why| format!("group {}: {why}", group.group)),
        None => Ok(()),
    })
}

fn in_order(group: &Consumed, field: &str) -> Verdict {
    let mut lines = BTreeMap::<&str, Vec<&Delivered>>::new();
    for step in &group.steps {
        let Handled::Delivered(delivery) = step else { continue };
        // Events without a value are in no order.
        let Some(value) = delivery.event.facts.fields.get(field) else { continue };
        let line = lines.entry(value).or_default();
        let later = line.iter().find(|later| {
            later.event.position > delivery.event.position && delivery.is_behind(later.stream, later.at)
        });
        if let Some(later) = later {
            return Err(format!(
                "{} of {value} came at {:?}, and {}, which is after it, at {:?}",
                delivery.event.event_id, delivery.at, later.event.event_id, later.at
            ));
        }
        line.push(delivery);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    fn verdict(ordered_by: &str, steps: Vec<Handled>) -> Verdict {
        check(&fixture::consumed(Some(ordered_by), steps, &[]))
    }

    #[test]
    fn an_earlier_event_of_the_same_value_does_not_come_again() {
        let (a, b) = (|at_ms| fixture::delivered(at_ms, "a", 1, at_ms), fixture::delivered(1, "b", 1, 20));
        assert_eq!(verdict("account", vec![a(10), a(15), b.clone()]), Ok(()));
        assert!(verdict("account", vec![a(10), b.clone(), a(30)]).unwrap_err().contains("a of a1 came"));
        assert_eq!(verdict("name", vec![a(10), b.clone(), a(30)]), Ok(()), "they have no value");
        let late = fixture::delivered_late(2, "a", 1, 30);
        assert_eq!(verdict("account", vec![b.clone(), late]), Ok(()), "it was on its way");
        let same = fixture::delivered_late(1, "a", 1, 30);
        assert!(verdict("account", vec![b, same]).is_err(), "a stream brings things in their order");
    }

    #[test]
    fn a_group_without_order_may_do_that() {
        let steps = vec![fixture::delivered(1, "b", 1, 10), fixture::delivered(2, "a", 1, 20)];
        assert_eq!(check(&fixture::consumed(None, steps, &[])), Ok(()));
    }
}
