//! The evaluator against answers computed elsewhere and against a naive reference; the canonical form.

use std::collections::BTreeSet;

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, sample::select, strategy::ValueTree, test_runner::TestRunner};
use serde::Deserialize;
use tidemark_proto::record::StoredEvent;
use tidemark_state_machine::{
    Event,
    query::{Criterion, Fields, Matcher, Operand, Operator, Query, Tag, Value},
};
use tidemark_storage::{BoundaryHash, Bucket, EventId, EventKey};

use crate::query_reference::{Model, ModelEvent, OPERATORS, events, model, queries, tag_value};

fn config() -> ProptestConfig {
    // A failure found here becomes a test of its own, so no file of seeds is kept.
    crate::property_cases::cases(400)
}

/// One case of the vectors.
#[derive(Deserialize)]
struct Case {
    data: String,
    key: String,
    operator: String,
    value: String,
    matches: bool,
}

fn event(data: &str) -> Event {
    let key = EventKey {
        boundary: BoundaryHash(1),
        bucket: Bucket::new(2).expect("in range"),
        event_id: EventId::new(3).expect("in range"),
    };
    let data = Bytes::copy_from_slice(data.as_bytes());
    Event { key, stored: StoredEvent { data, ..StoredEvent::default() } }
}

fn query_of(tags: Vec<Tag>) -> Query {
    Query { criteria: vec![Criterion { tags }] }
}

#[test]
fn answers_equal_those_that_were_computed_independently() {
    let cases: Vec<Case> =
        serde_json::from_str(include_str!("../vectors/query-operators.json")).expect("well formed");
    assert_eq!(cases.len(), 900);
    for Case { data, key, operator, value, matches } in cases {
        let event = event(&data);
        let case = format!("{data} {operator} {value:?}");
        let operator = Operator::parse(&operator).expect("an operator");
        let query = query_of(vec![Tag { key, operator, value }]);
        assert_eq!(query.check(), Ok(()), "{case}");
        let matcher = Matcher::new(&query);
        assert_eq!(matcher.matches(&event), matches, "{case}");
        assert_eq!(matcher.matches_fields(&Fields::of(&event)), matches, "{case}");
    }
}

#[test]
fn exponents_that_no_stored_number_has_compare_with_stored_numbers() {
    let event = event(r#"{"most":9.9e9223372036854775807,"least":1e-9223372036854775808,"zero":0}"#);
    let matches = |key: &str, operator, value: &str| {
        let tag = Tag { key: key.to_owned(), operator, value: value.to_owned() };
        Matcher::new(&query_of(vec![tag])).matches(&event)
    };
    let huge = "9".repeat(100);
    assert!(matches("most", Operator::Lt, "1e9223372036854775808"));
    assert!(matches("most", Operator::Lt, &format!("1e{huge}")));
    assert!(matches("most", Operator::Eq, "99e9223372036854775806"));
    assert!(matches("most", Operator::Eq, "0.99e9223372036854775808"));
    assert!(matches("most", Operator::Gt, &format!("-1e{huge}")));
    assert!(matches("least", Operator::Gt, "9e-9223372036854775809"));
    assert!(matches("least", Operator::Gt, &format!("1e-{huge}")));
    assert!(matches("zero", Operator::Lt, &format!("1e-{huge}")));
    assert!(matches("zero", Operator::Eq, &format!("0e{huge}")));
}

#[test]
fn a_range_is_two_tags_of_one_key() {
    let tag = |operator, value: &str| Tag { key: "a".to_owned(), operator, value: value.to_owned() };
    let matcher = Matcher::new(&query_of(vec![tag(Operator::Gte, "10"), tag(Operator::Lt, "20")]));
    for (data, matches) in [("9.99", false), ("10", true), ("1.9e1", true), ("20.0", false), ("\"15\"", true)]
    {
        assert_eq!(matcher.matches(&event(&format!("{{\"a\":{data}}}"))), matches, "{data}");
    }
}

#[test]
fn damaged_data_matches_nothing_that_needs_it_and_the_rest_is_asked_nevertheless() {
    let tag =
        |key: &str, value: &str| Tag { key: key.to_owned(), operator: Operator::Eq, value: value.to_owned() };
    let damaged = event(r#"{"a":"1","b":"#);
    for (tags, matches) in [
        (vec![tag("a", "1")], false),
        (vec![tag("__commitPosition", "2")], true),
        (vec![tag("__commitPosition", "2"), tag("a", "1")], false),
    ] {
        assert_eq!(Matcher::new(&query_of(tags)).matches(&damaged), matches);
    }
}

#[test]
fn the_largest_query_is_made_canonical_and_matched() {
    let criterion = |bits: u32| {
        let tag = |bit| Tag { key: format!("k{bit:02}"), operator: Operator::Eq, value: "1".to_owned() };
        Criterion { tags: (0..19).filter(|bit| bits >> bit & 1 == 1).map(tag).collect() }
    };
    // Sets of tags as bits: most of the sets of four, and longer ones with or without one of them inside.
    let fours = (0u32..1 << 19).filter(|bits| bits.count_ones() == 4 && bits % 11 != 0);
    let longer = (0u32..1 << 19).filter(|bits| matches!(bits.count_ones(), 5 | 6)).step_by(60);
    let sets: Vec<u32> = fours.chain(longer).take(4_096).collect();
    let query = Query { criteria: sets.iter().map(|bits| criterion(*bits)).collect() };
    let minimal = sets.iter().filter(|set| !sets.iter().any(|other| other != *set && other & *set == *other));
    let expected: BTreeSet<Criterion> = minimal.map(|bits| criterion(*bits)).collect();
    assert!(expected.len() > 3_000 && expected.len() < sets.len());
    let canonical = query.into_canonical();
    assert_eq!(canonical.criteria, expected.into_iter().collect::<Vec<_>>());

    let data: Vec<String> = (10..14).map(|number| format!("\"k{number}\":1")).collect();
    let matcher = Matcher::new(&canonical);
    assert!(matcher.matches(&event(&format!("{{{}}}", data.join(",")))));
    assert!(!matcher.matches(&event(&format!("{{{}}}", data[1..].join(",")))));
}

/// Without it, a generator that makes nothing but mismatches would prove nothing.
#[test]
fn generated_events_and_queries_match_often_and_differ_often() {
    let mut runner = TestRunner::deterministic();
    let mut matched = 0;
    for _ in 0..1_000 {
        let (model, query) = (events(), queries()).new_tree(&mut runner).expect("generated").current();
        matched += u32::from(model.matches(&query));
    }
    assert!((100..900).contains(&matched), "{matched} of 1,000 match");
}

fn naive_canonical(query: &Query) -> Query {
    let sets: BTreeSet<BTreeSet<&Tag>> =
        query.criteria.iter().map(|criterion| criterion.tags.iter().collect()).collect();
    let minimal = sets.iter().filter(|set| !sets.iter().any(|other| other != *set && other.is_subset(set)));
    let criteria = minimal.map(|set| Criterion { tags: set.iter().map(|tag| (*tag).clone()).collect() });
    Query { criteria: criteria.collect() }
}

/// A query and the same one in another order, with some tags and criteria twice.
fn shuffled() -> impl Strategy<Value = (Query, Query)> {
    queries().prop_flat_map(|query| {
        let again = vec(select(query.criteria.clone()), 0..3);
        let other = again.prop_flat_map({
            let criteria = query.criteria.clone();
            move |again| {
                let criteria: Vec<_> = criteria
                    .iter()
                    .chain(&again)
                    .map(|criterion| {
                        let mut tags = criterion.tags.clone();
                        tags.push(tags[0].clone());
                        Just(tags).prop_shuffle().prop_map(|tags| Criterion { tags })
                    })
                    .collect();
                criteria.prop_shuffle().prop_map(|criteria| Query { criteria })
            }
        });
        (Just(query), other)
    })
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn one_operator_equals_the_naive_reference(
        stored in model(),
        operator in select(OPERATORS.to_vec()),
        value in tag_value(),
    ) {
        let as_value = match &stored {
            Model::Text(text) => Value::Text(text.into()),
            Model::Number(text) => Value::Number(text.into()),
            Model::Boolean(boolean) => Value::Boolean(*boolean),
            Model::Other(_) => Value::Other,
        };
        let holds = as_value.holds(operator, &Operand::new(&value));
        prop_assert_eq!(holds, stored.holds(operator, &value));
    }

    #[test]
    fn the_matcher_equals_the_naive_reference(events in vec(events(), 1..6), query in queries()) {
        let matcher = Matcher::new(&query);
        for model in &events {
            let event = model.event();
            let expected = model.matches(&query);
            prop_assert_eq!(matcher.matches(&event), expected, "{:?}", event);
            prop_assert_eq!(matcher.matches_fields(&Fields::of(&event)), expected, "{:?}", event);
        }
    }

    #[test]
    fn a_query_and_its_canonical_form_match_the_same_events(
        events in vec(events(), 1..6),
        query in queries(),
    ) {
        let canonical = query.clone().into_canonical();
        prop_assert_eq!(&canonical, &naive_canonical(&query));
        prop_assert_eq!(&canonical.clone().into_canonical(), &canonical);
        let (given, canonical) = (Matcher::new(&query), Matcher::new(&canonical));
        for event in events.iter().map(ModelEvent::event) {
            prop_assert_eq!(given.matches(&event), canonical.matches(&event), "{:?}", event);
        }
    }

    #[test]
    fn order_and_repetition_do_not_change_the_canonical_form((query, shuffled) in shuffled()) {
        prop_assert_eq!(query.into_canonical(), shuffled.into_canonical());
    }

    #[test]
    fn bytes_of_any_kind_are_matched_without_a_panic(data in vec(any::<u8>(), 0..60), query in queries()) {
        let mut event = event("");
        event.stored.data = data.into();
        let matcher = Matcher::new(&query);
        prop_assert_eq!(matcher.matches(&event), matcher.matches_fields(&Fields::of(&event)));
    }

    #[test]
    fn damage_anywhere_leaves_both_ways_of_matching_equal(
        model in events(),
        at in any::<prop::sample::Index>(),
        byte in prop_oneof![any::<u8>(), select(b"\"\\{}[],:0aue-.".to_vec())],
        query in queries(),
    ) {
        let mut event = model.event();
        let mut data = event.stored.data.to_vec();
        let at = at.index(data.len());
        data[at] = byte;
        event.stored.data = data.into();
        let matcher = Matcher::new(&query);
        prop_assert_eq!(matcher.matches(&event), matcher.matches_fields(&Fields::of(&event)));
    }
}
