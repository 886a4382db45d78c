//! A subscription stream sends every matching event after its start exactly once, in position order, up to the last
//! position that it reports.

use tidemark_storage::Position;

use crate::{
    history::{History, Query, SeenEvent, Told},
    invariants::{Verdict, evaluator::matches},
};

/// Looks for what a stream left out, told twice or told out of order.
pub fn check(history: &History) -> Verdict {
    for (number, subscriber) in history.subscribers.iter().enumerate() {
        let mut stream = None;
        for told in &subscriber.told {
            match told {
                Told::Opened { after, .. } => {
                    if let Some(stream) = stream.replace(Stream::new(*after)) {
                        complete(history, &subscriber.query, &stream)
                            .map_err(|why| format!("subscriber {number}: {why}"))?;
                    }
                }
                Told::Event(event) => {
                    let stream = stream.as_mut().ok_or("an event before the beginning")?;
                    stream.events.push(event);
                    stream.reached = event.position;
                }
                Told::Reached(position) | Told::CaughtUp(position) => {
                    let stream = stream.as_mut().ok_or("a place before the beginning")?;
                    // A stream that begins at the latest match and tells of none begins here.
                    if stream.events.is_empty() {
                        stream.after.get_or_insert(*position);
                    }
                    if *position < stream.reached {
                        return Err(format!(
                            "subscriber {number} was told of {:?} and then of {position:?}",
                            stream.reached
                        ));
                    }
                    stream.reached = *position;
                }
                Told::Committed { .. } => {}
            }
        }
        if let Some(stream) = stream {
            complete(history, &subscriber.query, &stream)
                .map_err(|why| format!("subscriber {number}: {why}"))?;
        }
    }
    Ok(())
}

struct Stream<'h> {
    /// Nothing: at the latest match.
    after: Option<Position>,
    events: Vec<&'h SeenEvent>,
    reached: Position,
}

impl Stream<'_> {
    fn new(after: Option<Position>) -> Self {
        Self { after, events: Vec::new(), reached: after.unwrap_or(Position::NONE) }
    }
}

fn complete(history: &History, query: &Option<Query>, stream: &Stream<'_>) -> Result<(), String> {
    let begins = |event: &&SeenEvent| match (stream.after, stream.events.first()) {
        (Some(after), _) => event.position > after,
        (None, Some(first)) => event.position >= first.position,
        (None, None) => false,
    };
    let asked_for = |event: &&SeenEvent| query.as_ref().is_none_or(|query| matches(query, &event.facts));
    let expected: Vec<&SeenEvent> = history
        .final_events()
        .iter()
        .filter(|event| event.position <= stream.reached)
        .filter(begins)
        .filter(asked_for)
        .collect();
    let differs = expected.iter().zip(&stream.events).find(|(expected, told)| expected != told);
    match differs {
        Some((expected, told)) => Err(format!(
            "{} at {:?} came instead of {} at {:?}",
            told.event_id, told.position, expected.event_id, expected.position
        )),
        None if expected.len() != stream.events.len() => Err(format!(
            "{} events were told of from {:?} to {:?}, and there are {}",
            stream.events.len(),
            stream.after,
            stream.reached,
            expected.len()
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Subscribed;
    use crate::invariants::fixture;

    fn told(query: Option<Query>, after: Option<Position>, events: &[usize], reached: Position) -> History {
        let mut history = fixture::good();
        let mut told = vec![fixture::opened(after)];
        let of = |place: &usize| Told::Event(history.final_events()[*place].clone());
        told.extend(events.iter().map(of));
        told.push(Told::Reached(reached));
        history.subscribers = vec![Subscribed { query, told }];
        history
    }

    #[test]
    fn everything_in_its_order_is_complete() {
        let start = Some(Position::START);
        assert_eq!(check(&told(None, start, &[0, 1, 2], fixture::at(3))), Ok(()));
        assert_eq!(check(&told(Some(fixture::of_account("a1")), start, &[5, 6], fixture::at(9))), Ok(()));
        assert_eq!(check(&told(None, None, &[4, 5, 6], fixture::at(12))), Ok(()));
        assert_eq!(check(&told(None, None, &[], fixture::at(12))), Ok(()));
    }

    #[test]
    fn a_gap_a_repeat_and_another_order_are_found() {
        let start = Some(Position::START);
        for wrong in [&[0, 2][..], &[0, 1], &[0, 1, 1, 2], &[1, 0, 2], &[0, 1, 2, 3]] {
            let history = told(None, start, wrong, fixture::at(3));
            assert!(check(&history).is_err(), "{wrong:?}");
        }
        assert!(check(&told(Some(fixture::of_account("a1")), start, &[6], fixture::at(9))).is_err());
        assert!(check(&told(Some(fixture::of_account("a1")), start, &[0, 5, 6], fixture::at(9))).is_err());
    }
}
