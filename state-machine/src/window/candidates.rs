//! Finds the events of a window that may match a query, without reading the events.

use super::{
    columns::{Beginning, Columns},
    postings::{Hash, Postings},
};
use crate::{
    query::{Criterion, LazyFields, Query},
    stored_event::Event,
};

/// What queries have asked for, by field: equal values, and values between bounds.
#[derive(Debug, Default)]
pub(super) struct KnownFields {
    postings: Postings,
    columns: Columns,
}

/// One event's values in the known fields. No field may become known before the event is added.
#[derive(Debug)]
pub(crate) struct KnownValues {
    hashes: Vec<Hash>,
    beginnings: Vec<Beginning>,
}

impl KnownValues {
    /// Bytes that they take.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.hashes) + size_of_val(&*self.beginnings)
    }
}

/// Events that may match a query.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Candidates {
    /// At most these, ascending.
    These(Vec<u64>),
    /// Perhaps any.
    All,
}

impl KnownFields {
    /// The values of an event in the known fields.
    pub(super) fn known_values(&mut self, fields: &mut LazyFields<'_>) -> KnownValues {
        KnownValues { hashes: self.postings.hashes(fields), beginnings: self.columns.beginnings(fields) }
    }

    /// Adds the newest event.
    pub(super) fn add(&mut self, number: u64, known_values: KnownValues) {
        self.postings.add(number, known_values.hashes);
        self.columns.add(known_values.beginnings);
    }

    /// Forgets the oldest event, whose number is `number`.
    pub(super) fn forget(&mut self, number: u64) {
        self.postings.forget(number);
        self.columns.forget(number);
    }

    /// Events from the number `from` on that may match `query`. `events` are all events that are known.
    pub(super) fn candidates<'a>(
        &mut self,
        query: &Query,
        from: u64,
        events: impl ExactSizeIterator<Item = (u64, &'a Event)> + Clone,
    ) -> Candidates {
        let mut all = Vec::new();
        for criterion in &query.criteria {
            match self.of_criterion(criterion, from, events.clone()) {
                Some(numbers) => all.extend(numbers),
                None => return Candidates::All,
            }
        }
        all.sort_unstable();
        all.dedup();
        Candidates::These(all)
    }

    /// Events that may match `criterion`, ascending; nothing if none of its fields is known.
    fn of_criterion<'a>(
        &mut self,
        criterion: &Criterion,
        from: u64,
        mut events: impl ExactSizeIterator<Item = (u64, &'a Event)> + Clone,
    ) -> Option<Vec<u64>> {
        let equal = self.postings.of_criterion(criterion, from, events.clone());
        if equal.as_ref().is_some_and(Vec::is_empty) {
            return equal;
        }
        let bounded = self.columns.of_criterion(criterion, events.clone().map(|(_, event)| event));
        if bounded.is_empty() {
            return equal;
        }
        let end = events.len() as u64 + events.next().map_or(0, |(first, _)| first);
        Some(match equal {
            Some(equal) => equal.into_iter().filter(|number| bounded.may_hold(*number)).collect(),
            None => (from..end).filter(|number| bounded.may_hold(*number)).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message;
    use tidemark_proto::record::StoredEvent;
    use tidemark_storage::{BoundaryHash, Bucket, EventId, EventKey};

    use super::*;
    use crate::query::{Matcher, Operator, Tag};

    const LONG: &str = "a text that goes on for longer than what is kept of it: ";

    fn event(number: u64, value: &str) -> Event {
        let event_id = EventId::new(number + 1).expect("small");
        let key = EventKey {
            boundary: BoundaryHash::of("flights"),
            bucket: Bucket::new(1).expect("small"),
            event_id,
        };
        let data = Bytes::from(format!("{{\"value\":{value},\"odd\":{}}}", number % 2 == 1));
        let stored = StoredEvent { event_type: "Seen".to_owned(), data, ..StoredEvent::default() };
        Event::decode(key, stored.encode_to_vec().into()).expect("an event")
    }

    fn tag(key: &str, operator: Operator, value: &str) -> Tag {
        Tag { key: key.to_owned(), operator, value: value.to_owned() }
    }

    /// Candidates are never fewer than what matches; `exact` says that they are no more either.
    #[track_caller]
    fn check(known: &mut KnownFields, events: &[(u64, Event)], tags: Vec<Tag>, from: u64, exact: bool) {
        let query = Query { criteria: vec![Criterion { tags }] };
        let matcher = Matcher::new(&query);
        let matching: Vec<u64> = events
            .iter()
            .filter(|(number, event)| *number >= from && matcher.matches(event))
            .map(|(number, _)| *number)
            .collect();
        let numbered = events.iter().map(|(number, event)| (*number, event));
        match known.candidates(&query, from, numbered) {
            Candidates::All => assert!(!exact, "nothing was narrowed for {query:?}"),
            Candidates::These(these) if exact => assert_eq!(these, matching, "{query:?}"),
            Candidates::These(these) => {
                assert!(matching.iter().all(|number| these.contains(number)), "{these:?} for {query:?}");
                assert!(these.iter().all(|number| *number >= from));
            }
        }
    }

    #[test]
    fn bounds_and_equal_values_narrow_down_to_what_matches() {
        let values = [
            "7",
            "10",
            "1e1",
            "-3",
            "\"10\"",
            "\"2\"",
            "\"9\"",
            "true",
            "null",
            "{}",
            "9007199254740993",
            "0.1",
            "\"\"",
        ];
        let mut events: Vec<(u64, Event)> = Vec::new();
        let mut known = KnownFields::default();
        for round in 0..3u64 {
            for (at, value) in (0u64..).zip(values) {
                let number = round * values.len() as u64 + at;
                let event = event(number, value);
                let known_values = known.known_values(&mut LazyFields::of(&event));
                known.add(number, known_values);
                events.push((number, event));
            }
            for (from, dropped) in [(0, 0), (5, 2)] {
                for _ in 0..dropped {
                    known.forget(events.remove(0).0);
                }
                let from = from.max(events[0].0);
                for operand in ["10", "9", "-5", "text", "9007199254740992", "true", ""] {
                    for operator in [Operator::Gt, Operator::Gte, Operator::Lt, Operator::Lte] {
                        // A bound itself is looked at, whatever the operator.
                        let exact = matches!(operator, Operator::Gte | Operator::Lte);
                        check(&mut known, &events, vec![tag("value", operator, operand)], from, exact);
                        let both = vec![tag("value", operator, operand), tag("odd", Operator::Eq, "true")];
                        check(&mut known, &events, both, from, exact);
                        let range = vec![
                            tag("value", operator, operand),
                            tag("value", Operator::Lt, "9007199254740993"),
                        ];
                        check(&mut known, &events, range, from, false);
                    }
                }
                check(&mut known, &events, vec![tag("__preparePosition", Operator::Gte, "7")], from, true);
                check(&mut known, &events, vec![tag("missing", Operator::Gte, "7")], from, true);
                check(&mut known, &events, vec![tag("value", Operator::Ne, "7")], from, false);
            }
        }
    }

    #[test]
    fn an_event_with_several_values_is_a_candidate_for_each_and_passes_every_bound() {
        let many = format!("{:?}", (100..200).collect::<Vec<_>>());
        let events: Vec<_> = (0..)
            .zip(["[5,25,5]", "15", "30", &many])
            .map(|(number, value)| (number, event(number, value)))
            .collect();
        let mut known = KnownFields::default();
        for (number, event) in &events {
            let known_values = known.known_values(&mut LazyFields::of(event));
            known.add(*number, known_values);
        }
        let mut candidates = |tags: &[(Operator, &str)]| {
            let tags = tags.iter().map(|(operator, value)| tag("value", *operator, value)).collect();
            let query = Query { criteria: vec![Criterion { tags }] }.by_name();
            known.candidates(&query, 0, events.iter().map(|(number, event)| (*number, event)))
        };
        assert_eq!(candidates(&[(Operator::Eq, "25")]), Candidates::These(vec![0, 3]));
        assert_eq!(
            candidates(&[(Operator::Gte, "10"), (Operator::Lt, "20")]),
            Candidates::These(vec![0, 1, 3])
        );
    }

    #[test]
    fn values_of_the_same_beginning_stay_candidates() {
        let mut known = KnownFields::default();
        let events: Vec<(u64, Event)> =
            (0..3).map(|number| (number, event(number, &format!("\"{LONG}{number}\"")))).collect();
        for operator in [Operator::Gt, Operator::Gte, Operator::Lt, Operator::Lte] {
            check(&mut known, &events, vec![tag("value", operator, &format!("{LONG}1"))], 0, false);
        }
    }
}
