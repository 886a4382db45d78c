//! Checks a NATS stream: it holds every event of the boundary once and in order, and each epoch belongs to one node.

use std::collections::BTreeMap;

use super::nats::Message;

/// An event of the boundary: its label and its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The label.
    pub event_id: String,
    /// Both parts of the position.
    pub place: String,
}

/// Everything that is wrong.
pub fn problems(expected: &[Expected], messages: &[Message]) -> Vec<String> {
    let mut problems = Vec::new();
    let differs = expected.iter().zip(messages).position(|(expected, message)| {
        message.event_id != expected.event_id || !message.origin.ends_with(&format!("/{}", expected.place))
    });
    if let Some(at) = differs {
        problems.push(format!("message {} is {:?}, not {:?}", at + 1, messages[at], expected[at]));
    } else if expected.len() != messages.len() {
        problems.push(format!(
            "the stream has {} messages, and there are {} events",
            messages.len(),
            expected.len()
        ));
    }
    if let Some(pair) = messages.windows(2).find(|pair| pair[1].epoch < pair[0].epoch) {
        problems.push(format!("{:?} came after {:?}", pair[1], pair[0]));
    }
    let mut nodes = BTreeMap::new();
    for message in messages {
        let node = *nodes.entry(message.epoch).or_insert(message.node);
        if node != message.node {
            problems
                .push(format!("nodes {node} and {} published under epoch {}", message.node, message.epoch));
            break;
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expected(number: u64) -> Expected {
        Expected { event_id: format!("e{number}"), place: format!("1/{number}") }
    }

    fn message(number: u64, epoch: u64, node: u64) -> Message {
        Message { event_id: format!("e{number}"), origin: format!("7/1/{number}"), epoch, node }
    }

    #[test]
    fn a_complete_stream_in_order_is_good() {
        let events: Vec<_> = (1..=4).map(expected).collect();
        let messages = [message(1, 5, 1), message(2, 5, 1), message(3, 9, 2), message(4, 9, 2)];
        assert_eq!(problems(&events, &messages), Vec::<String>::new());
    }

    #[test]
    fn a_gap_a_repeat_an_old_epoch_and_two_nodes_are_found() {
        let events: Vec<_> = (1..=3).map(expected).collect();
        for wrong in [
            vec![message(1, 5, 1), message(3, 5, 1)],
            vec![message(1, 5, 1), message(1, 5, 1), message(2, 5, 1), message(3, 5, 1)],
            vec![message(1, 5, 1), message(2, 5, 1)],
            vec![message(1, 5, 1), message(2, 9, 2), message(3, 5, 1)],
            vec![message(1, 5, 1), message(2, 5, 2), message(3, 5, 2)],
        ] {
            assert!(!problems(&events, &wrong).is_empty(), "{wrong:?}");
        }
    }
}
