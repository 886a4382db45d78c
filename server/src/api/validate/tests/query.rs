//! Tests of the checks on queries, observations and tracking.

use proptest::{collection::vec, prelude::*, sample::select};
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{WriteContext, query::Operator};
use tidemark_storage::Position;

use super::{assert_invalid, assert_too_large, event, request, try_save};
use crate::{
    api::validate::{get_events, get_latest, get_tracking, get_write_context, save_with_context},
    config::limits::Limits,
};

fn tag(key: &str, operator: &str, value: &str) -> v1::Tag {
    v1::Tag {
        key: key.to_owned(),
        operator: operator.to_owned(),
        value: value.to_owned(),
        ..Default::default()
    }
}

fn query(criteria: impl IntoIterator<Item = Vec<v1::Tag>>) -> v1::Query {
    v1::Query {
        criteria: criteria.into_iter().map(|tags| v1::Criterion { tags }).collect(),
        ..Default::default()
    }
}

fn at(commit_position: i64, prepare_position: i64) -> Option<v1::Position> {
    Some(v1::Position { commit_position, prepare_position })
}

fn observing(consistency: Vec<v1::Observation>) -> v1::SaveEventsRequest {
    v1::SaveEventsRequest { consistency, ..request(vec![event()]) }
}

fn observation(query: v1::Query, position: Option<v1::Position>) -> v1::Observation {
    v1::Observation { query: Some(query), position, ..Default::default() }
}

/// Refused in the second observation, in the second query of a read, and in criteria of their own alike.
#[track_caller]
fn assert_query_refused(check: fn(Result<(), ApiError>, &str, &str), bad: v1::Query, field: &str, why: &str) {
    let good = observation(query([vec![tag("good", "", "1")]]), at(-1, -1));
    let saved = try_save(observing(vec![good, observation(bad.clone(), at(-1, -1))]));
    check(saved.map(drop), &format!("consistency[1].query.{field}"), why);
    let read = v1::GetEventsRequest {
        boundary: "flights".to_owned(),
        count: 1,
        query: Some(bad.clone()),
        ..v1::GetEventsRequest::default()
    };
    check(get_events(&read, &Limits::DEFAULT).map(drop), &format!("query.{field}"), why);
    let latest = v1::GetLatestByCriteriaRequest {
        boundary: "flights".to_owned(),
        criteria: bad.criteria,
        ..v1::GetLatestByCriteriaRequest::default()
    };
    check(get_latest(&latest, &Limits::DEFAULT).map(drop), field, why);
}

#[track_caller]
fn assert_query_invalid(bad: v1::Query, field: &str, why: &str) {
    assert_query_refused(assert_invalid, bad, field, why);
}

#[test]
fn malformed_queries_are_refused_by_the_field() {
    let good = tag("a", "eq", "1");
    assert_query_invalid(query([]), "criteria", "at least one criterion");
    assert_query_invalid(query([vec![good.clone()], vec![]]), "criteria[1].tags", "at least one tag");
    let bad = |bad: v1::Tag| query([vec![good.clone()], vec![good.clone(), bad]]);
    assert_query_invalid(bad(tag("", "", "1")), "criteria[1].tags[1].key", "must not be empty");
    assert_query_invalid(bad(tag("a\0", "", "1")), "criteria[1].tags[1].key", "NUL");
    assert_query_invalid(bad(tag("b", "", "\0")), "criteria[1].tags[1].value", "NUL");
    assert_query_invalid(bad(tag("b", "like", "1")), "criteria[1].tags[1].operator", "none of eq, ne");
    assert_query_invalid(bad(tag("a", "", "2")), "criteria[1].tags[1].value", "another value of \"a\"");
    let long = "k".repeat(129);
    assert_query_refused(
        assert_too_large,
        bad(tag(&long, "", "1")),
        "criteria[1].tags[1].key",
        "max_key_bytes is 128",
    );
    let long = "v".repeat((64 << 10) + 1);
    assert_query_refused(
        assert_too_large,
        bad(tag("b", "", &long)),
        "criteria[1].tags[1].value",
        "max_tag_value_bytes",
    );
}

#[test]
fn an_observation_has_a_query_and_a_position() {
    let one = || query([vec![tag("a", "", "1")]]);
    let no_query = v1::Observation { query: None, position: at(0, 0), ..Default::default() };
    assert_invalid(try_save(observing(vec![no_query])), "consistency[0].query", "missing");
    assert_invalid(try_save(observing(vec![observation(one(), None)])), "consistency[0].position", "missing");
    for position in [at(-1, 0), at(0, -1), at(-2, -2), at(i64::MIN, 5)] {
        let saved = try_save(observing(vec![observation(one(), position)]));
        assert_invalid(saved, "consistency[0].position", "(-1,-1)");
    }
    for position in [at(-1, -1), at(0, 0), at(i64::MAX, i64::MAX)] {
        try_save(observing(vec![observation(one(), position)])).expect("it is a position");
    }
}

#[test]
fn equivalent_observations_are_merged_and_contradicting_ones_refused() {
    let (a, b) = (tag("a", "", "1"), tag("b", "gt", "2"));
    let written = query([vec![a.clone()], vec![b.clone()]]);
    let the_same = query([vec![b.clone()], vec![b.clone(), a.clone()], vec![a.clone()]]);
    let other = query([vec![a.clone(), b.clone()]]);
    let merged = try_save(observing(vec![
        observation(written.clone(), at(4, 5)),
        observation(the_same.clone(), at(4, 5)),
        observation(other, at(-1, -1)),
    ]))
    .expect("they do not contradict each other");
    assert_eq!(merged.observation_indexes, [0, 2]);
    let context = WriteContext::decode(merged.request.context).expect("well formed");
    let [first, second] = context.observations() else { panic!("two are left") };
    assert_eq!(first.position, Position { commit_position: 4, prepare_position: 5 });
    assert_eq!(first.query.criteria[1].tags[0].operator, Operator::Gt);
    assert_eq!((second.position, second.query.criteria[0].tags.len()), (Position::NONE, 2));
    let contradicting = observing(vec![observation(written, at(4, 5)), observation(the_same, at(4, 6))]);
    assert_invalid(try_save(contradicting), "consistency[1].position", "consistency[0] observes");
}

#[test]
fn a_save_without_observations_has_no_context() {
    let valid = try_save(request(vec![event()])).expect("well formed");
    assert!(valid.request.context.is_empty() && valid.request.checked.is_none());
}

#[test]
fn tracking_names_its_source() {
    let tracked = |source: &str| {
        let tracking = Some(v1::Tracking { source: source.to_owned(), position: u64::MAX });
        try_save(v1::SaveEventsRequest { tracking, ..request(vec![event()]) })
    };
    assert_invalid(tracked(""), "tracking.source", "must not be empty");
    assert_invalid(tracked("a\0"), "tracking.source", "NUL");
    assert_too_large(tracked(&"s".repeat(129)), "tracking.source", "max_key_bytes");
    let tracking = tracked("crm").expect("well formed").request.tracking.expect("it was given");
    assert_eq!((tracking.source.as_str(), tracking.position), ("crm", u64::MAX));
    let asked = |source: &str| v1::GetTrackingRequest {
        boundary: "flights".to_owned(),
        source: source.to_owned(),
        ..v1::GetTrackingRequest::default()
    };
    assert_invalid(get_tracking(&asked(""), &Limits::DEFAULT), "source", "must not be empty");
}

#[test]
fn a_write_id_is_of_the_boundary_that_is_asked() {
    let asked = |write_id: &str| {
        let request = v1::GetWriteContextRequest {
            boundary: "flights".to_owned(),
            write_id: write_id.to_owned(),
            ..v1::GetWriteContextRequest::default()
        };
        get_write_context(&request, &Limits::DEFAULT)
    };
    assert_invalid(asked("7"), "write_id", "48 lower-case hexadecimal digits");
    assert_invalid(asked(&"0".repeat(48)), "write_id", "another boundary");
}

#[test]
fn criteria_count_over_all_queries_of_a_latest_read() {
    let limits = Limits { max_criteria: 2, ..Limits::DEFAULT };
    let criterion = v1::Criterion { tags: vec![tag("a", "", "1")] };
    let asked = |count| v1::GetLatestByCriteriaRequest {
        boundary: "flights".to_owned(),
        criteria: vec![criterion.clone(); count],
        ..v1::GetLatestByCriteriaRequest::default()
    };
    assert_eq!(get_latest(&asked(2), &limits).expect("at the limit").queries.len(), 2);
    let error = get_latest(&asked(3), &limits).expect_err("above it");
    assert!(
        matches!(error, ApiError::LimitExceeded { ref limit, .. } if limit == "max_criteria"),
        "{error:?}"
    );
}

#[test]
fn a_latest_read_takes_a_text_instead_of_criteria() {
    let asked = |text: &str, criteria| v1::GetLatestByCriteriaRequest {
        boundary: "flights".to_owned(),
        criteria,
        text: text.to_owned(),
        ..v1::GetLatestByCriteriaRequest::default()
    };
    let criteria =
        Vec::from(["b", "a"].map(|name| v1::Criterion { tags: vec![v1::Tag::new(name, "", "1")] }));
    let limits = Limits { max_criteria: 2, ..Limits::DEFAULT };
    let built = get_latest(&asked("", criteria.clone()), &limits).expect("it is valid");
    assert_eq!(get_latest(&asked("b=1 or a=1", vec![]), &limits), Ok(built));

    assert_invalid(get_latest(&asked("a=1", criteria), &limits).map(drop), "text", "give one of the two");
    assert_invalid(get_latest(&asked("(a=1", vec![]), &limits).map(drop), "text", "is not closed");
    let error = get_latest(&asked("a in (1, 2, 3)", vec![]), &limits).expect_err("it has three criteria");
    assert!(
        matches!(error, ApiError::LimitExceeded { ref limit, .. } if limit == "max_criteria"),
        "{error:?}"
    );
}

fn observations() -> impl Strategy<Value = v1::Observation> {
    let key = prop_oneof![30 => select(vec!["a", "b", "a.b", "é", "__eventType", "__dateCreated"]), 1 => select(vec!["", "\0"])];
    let operator = select(vec![
        "",
        "eq",
        "ne",
        "gt",
        "gte",
        "lt",
        "lte",
        "prefix",
        "exists",
        "not eq",
        "not ne",
        "not exists",
    ]);
    let value = prop_oneof![30 => select(vec!["", "1", "1.0", "x", "true"]), 1 => Just("\0")];
    let tags = (key, operator, value, any::<bool>()).prop_map(|(key, operator, value, by_name)| {
        let value = if operator.ends_with("exists") { "" } else { value };
        if by_name {
            v1::Tag { field: key.to_owned(), ..tag("", operator, value) }
        } else {
            tag(key, operator, value)
        }
    });
    let position = select(vec![at(-1, -1), at(0, 0), at(7, 3), at(i64::MAX, i64::MAX)]);
    (vec(vec(tags, 1..4), 1..4), position, any::<bool>()).prop_map(|(criteria, position, is_after)| {
        v1::Observation {
            after: position.filter(|_| is_after),
            ..observation(query(criteria), position.filter(|_| !is_after))
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, max_global_rejects: 5_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn replicas_decode_the_context_that_validation_built(observations in vec(observations(), 1..3)) {
        let valid = save_with_context(observing(observations), &Limits::DEFAULT, String::new);
        prop_assume!(valid.is_ok());
        let (save, context) = valid.unwrap();
        prop_assert_eq!(Some(WriteContext::decode(save.request.context).unwrap()), context);
    }
}
