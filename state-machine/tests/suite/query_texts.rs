//! The criteria of the vectors of query texts as conditions: the window of the tail check must find exactly their matches.

#[allow(dead_code, reason = "texts with a mistake have no part here")]
#[path = "../../../proto/tests/vectors/query_texts.rs"]
mod vectors;

use prost::Message;
use tidemark_proto::record::{Attribute, StoredEvent, attribute};
use tidemark_state_machine::{
    AppendOutcome, AppendRejection, CheckedHistory, Command, Observation, Outcome, WriteContext,
    command::{AppendBatch, AppendRequest, Due, EventToAppend},
    query::{Criterion, Operator, Predicate, Query, Tag},
    read,
};
use tidemark_storage::Position;

use self::vectors::{Case, Set, SetEvent};
use crate::{fixture::stored, indexes::Run};

fn to_append(event: SetEvent) -> EventToAppend {
    let attribute = |(key, value): (String, serde_json::Value)| {
        let text = || attribute::Value::Text(value.as_str().expect("a text").to_owned());
        Attribute { key, value: Some(value.as_i64().map_or_else(text, attribute::Value::Integer)) }
    };
    let stored = StoredEvent {
        event_id: event.id,
        event_type: event.r#type,
        data: event.data.into(),
        attributes: event.attributes.into_iter().map(attribute).collect(),
        ..StoredEvent::default()
    };
    EventToAppend { stored: stored.encode_to_vec().into(), due: Due::Now, ttl_ms: None, fire_if: None }
}

fn query(case: &Case) -> Query {
    let tag = |(name, operator, value): &(String, String, String)| {
        let predicate = Operator::parse(operator).expect("an operator").predicate();
        let operator = Predicate { by_name: !name.starts_with("__"), ..predicate }.into();
        Tag { key: name.clone(), operator, value: value.clone() }
    };
    let criteria = case.criteria.iter().map(|tags| Criterion { tags: tags.iter().map(tag).collect() });
    Query { criteria: criteria.collect() }.into_canonical()
}

#[test]
fn the_tail_check_finds_exactly_the_matches_of_the_model() {
    let mut conflicts = 0;
    for Set { events, mut cases } in vectors::sets() {
        cases.retain(|case| !case.criteria.is_empty());
        let mut run = Run::new();
        // The time that the model gives every event, 2026-06-01.
        run.time_ms = 1_780_272_000_000;
        let boundary = run.boundary();
        for (number, event) in events.into_iter().enumerate() {
            let frontier = read::head(&*run.replica.snapshot(), &boundary).expect("readable");
            run.append(vec![to_append(event)]);
            // What these saves write stays invisible, so the tail holds the one event.
            let later = EventToAppend {
                stored: stored("later", 0),
                due: Due::After { delay_ms: 1_000 },
                ttl_ms: None,
                fire_if: None,
            };
            let request = |case: &Case| AppendRequest {
                boundary: boundary.hash(),
                incarnation: boundary.incarnation,
                events: vec![later.clone()],
                idempotency: None,
                context: Some(WriteContext::new(vec![Observation {
                    query: query(case),
                    position: Position::NONE,
                }])),
                checked: Some(CheckedHistory { frontier, observed_expires_at_ms: vec![None], clock_ms: 0 }),
                tracking: None,
                fence: None,
            };
            let batch = AppendBatch {
                time_ms: run.time_ms,
                first_event_id: run.next_id(),
                requests: cases.iter().map(request).collect(),
            };
            let Outcome::AppendBatch(outcomes) = run.apply(&Command::AppendBatch(batch)) else {
                panic!("a batch")
            };
            for (case, outcome) in cases.iter().zip(outcomes) {
                let is_conflict =
                    matches!(outcome, AppendOutcome::Rejected(AppendRejection::ContextConflict { .. }));
                assert_eq!(
                    is_conflict,
                    case.matches.contains(&number),
                    "{} on event {number}: {outcome:?}",
                    case.text
                );
                conflicts += usize::from(is_conflict);
            }
        }
    }
    assert!(conflicts > 2_000, "{conflicts}");
}
