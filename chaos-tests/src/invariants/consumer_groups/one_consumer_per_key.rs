//! In a group that is ordered by a field, consumers hold at most one event of each value at a time, across changes of
//! the leader. A consumer holds an event from its arrival until it settles it, disconnects or times out.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    history::{Consumed, Delivered, Handled, History},
    invariants::Verdict,
};

/// Leaders count in whole milliseconds, and their clocks run a little faster or slower than time.
const INACCURACY: Duration = Duration::from_millis(3);

/// The rate of a leader's clock, in percent, while it corrects a lagging replicated clock.
const FASTEST: u32 = 110;

/// Looks for events of one value that were with consumers at the same time.
pub fn check(history: &History) -> Verdict {
    history.consumed.iter().try_for_each(|group| match &group.ordered_by {
        Some(field) => apart(group, field).map_err(|why| format!("group {}: {why}", group.group)),
        None => Ok(()),
    })
}

/// An event in the hands of a consumer.
struct Hold<'h> {
    delivery: &'h Delivered,
    until: Duration,
}

fn apart(group: &Consumed, field: &str) -> Verdict {
    let mut lines = BTreeMap::<&str, Vec<Hold<'_>>>::new();
    for step in &group.steps {
        let Handled::Delivered(delivery) = step else { continue };
        // One without a value is in no order, and still with one consumer at a time.
        let event = &delivery.event;
        let value = event.facts.fields.get(field).unwrap_or(&event.event_id);
        let hold = Hold { delivery, until: until(group, delivery) };
        let line = lines.entry(value).or_default();
        if let Some(other) = line.iter().find(|other| delivery.at < other.until.min(hold.until)) {
            return Err(format!(
                "{} of {value} came at {:?}, when a consumer had {} since {:?}, and until {:?}",
                event.event_id, delivery.at, other.delivery.event.event_id, other.delivery.at, other.until
            ));
        }
        line.push(hold);
    }
    Ok(())
}

/// Until when a consumer has what it got.
fn until(group: &Consumed, delivery: &Delivered) -> Duration {
    let ends = group.steps.iter().filter_map(|step| match step {
        Handled::Said(said) => {
            let is_about = (said.stream, said.attempt) == (delivery.stream, delivery.attempt)
                && said.event_id == delivery.event.event_id;
            is_about.then_some(said.at)
        }
        Handled::Left { stream, at } => (*stream == delivery.stream).then_some(*at),
        Handled::Delivered(_) => None,
    });
    let timeout = (delivery.sent + group.ack_timeout * 100 / FASTEST).saturating_sub(INACCURACY);
    ends.fold(timeout, Duration::min)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Word;
    use crate::invariants::fixture;

    fn verdict(between: Vec<Handled>, at_ms: u64) -> Verdict {
        let first = fixture::delivered(1, "a", 1, 10);
        let steps = [vec![first], between, vec![fixture::delivered(2, "b", 1, at_ms)]].concat();
        check(&fixture::consumed(Some("account"), steps, &[]))
    }

    #[test]
    fn the_next_event_waits_for_a_word_an_end_or_the_timeout() {
        assert!(verdict(Vec::new(), 910).unwrap_err().contains("when a consumer had a since"));
        assert_eq!(verdict(Vec::new(), 1_010), Ok(()));
        assert_eq!(verdict(vec![fixture::said(1, "a", 1, Word::Ack, None, 20)], 30), Ok(()));
        assert!(verdict(vec![fixture::said(1, "a", 2, Word::Ack, None, 20)], 30).is_err());
        let left = |stream| vec![Handled::Left { stream, at: Duration::from_millis(20) }];
        assert_eq!(verdict(left(1), 30), Ok(()));
        assert!(verdict(left(3), 30).is_err());
    }
}
