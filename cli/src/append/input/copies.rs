//! `append` reads the lines that other commands print with the same meaning, or refuses them.

use proptest::{collection::vec, option, prelude::*, test_runner::RngSeed};
use serde_json::{Value, json};
use tidemark_proto::{
    is_json,
    text::event_lines::{ndjson, scheduled_ndjson, unsaved_ndjson},
    v1::{Attribute, Condition, Event, EventToSave, Position, attribute, event_to_save::Delivery},
};

use super::foreign::parse;
use crate::arguments::query::Expectation;

const TEXT: &str = "[a-cä\"\\\\\n\u{2028}\u{1f}=: 0-9]{1,8}";

/// In the year 2100.
const FUTURE_MS: i64 = 4_102_444_800_000;

fn objects() -> impl Strategy<Value = Vec<u8>> {
    (TEXT, TEXT, any::<(i64, f64, bool)>()).prop_map(|(name, text, (integer, fraction, is_indented))| {
        let object = json!({name: [text, integer, {"n": fraction}, null]});
        if is_indented { serde_json::to_vec_pretty(&object) } else { serde_json::to_vec(&object) }.unwrap()
    })
}

fn attributes() -> impl Strategy<Value = Vec<Attribute>> {
    let value =
        prop_oneof![TEXT.prop_map(attribute::Value::Text), any::<i64>().prop_map(attribute::Value::Integer)];
    vec(("[ab\"]", value), 0..4).prop_map(|mut pairs| {
        pairs.sort_by(|one, other| one.0.cmp(&other.0));
        pairs.into_iter().map(|(key, value)| Attribute { key, value: Some(value) }).collect()
    })
}

fn events() -> impl Strategy<Value = EventToSave> {
    let bytes = prop_oneof![vec(any::<u8>(), 0..8), TEXT.prop_map(String::into_bytes), objects()];
    let content = prop_oneof![
        ("|application/json|application/json; charset=utf-8", objects()),
        ("text/plain|image/png", bytes)
    ];
    let condition = ("none|3/7|after 3/7", TEXT).prop_map(|(position, value)| {
        format!("{position}: a={} or @type=T and n>1", json!(value)).parse::<Expectation>().unwrap().0
    });
    let schedule = option::of((FUTURE_MS..2 * FUTURE_MS, vec(condition, 0..3)));
    (TEXT, TEXT, content, option::of(objects()), attributes(), option::of(1..1_u64 << 40), schedule).prop_map(
        |(event_id, event_type, (content_type, data), metadata, attributes, ttl_ms, schedule)| EventToSave {
            event_id,
            event_type,
            data: data.into(),
            content_type,
            metadata: metadata.unwrap_or_default().into(),
            attributes,
            delivery: schedule.as_ref().map(|(at_ms, _)| Delivery::DeliverAtMs(*at_ms)),
            ttl_ms,
            fire_if: schedule.map(|(_, fire_if)| fire_if).unwrap_or_default(),
        },
    )
}

/// As a node returns it. It names every field, so that a new one cannot be forgotten here.
fn stored(event: EventToSave, next_index: u32) -> Event {
    let EventToSave {
        event_id,
        event_type,
        data,
        content_type,
        metadata,
        attributes,
        delivery,
        ttl_ms,
        fire_if,
    } = event;
    let at = |ms: i64| prost_types::Timestamp { seconds: ms / 1_000, nanos: (ms % 1_000) as i32 * 1_000_000 };
    let date_ms = if let Some(Delivery::DeliverAtMs(at_ms)) = delivery { at_ms } else { 1_001 };
    Event {
        event_id,
        event_type,
        data,
        content_type,
        metadata,
        attributes,
        position: fire_if.is_empty().then_some(Position { commit_position: 3, prepare_position: 9 }),
        write_id: "w".to_owned(),
        date_created: Some(at(date_ms)),
        expires_at: ttl_ms.map(|ttl_ms| at(date_ms + ttl_ms as i64)),
        condition: (!fire_if.is_empty()).then_some(Condition { handle: 9, fire_if, next_index }),
        date_appended: Some(at(1_000)),
        erasure: "1/2".to_owned(),
        traceparent: "p".to_owned(),
        tracestate: "s".to_owned(),
    }
}

/// Without the spacing of its JSON, and the spelling of that content type.
fn meaning(event: &EventToSave) -> EventToSave {
    let plain = |json: &[u8]| {
        serde_json::from_slice::<Value>(json).map(|value| value.to_string()).unwrap_or_default().into()
    };
    let event = EventToSave { metadata: plain(&event.metadata), ..event.clone() };
    if is_json(&event.content_type) {
        EventToSave { data: plain(&event.data), content_type: String::new(), ..event }
    } else {
        event
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 500, ..ProptestConfig::default() })]
    #[test]
    fn a_printed_event_is_read_with_the_same_meaning_or_refused(event in events(), next_index in 0..2_u32) {
        let copy = |line: String| parse(line.as_bytes()).ok().as_ref().map(meaning);
        let (listed, same) = (stored(event.clone(), next_index), Some(meaning(&event)));
        prop_assert_eq!(&copy(unsaved_ndjson(&event)), &same);
        // An earlier release lists scheduled events as `read` prints them.
        prop_assert_eq!(copy(ndjson(&listed)), same.clone().filter(|_| event.delivery.is_none()));
        if event.delivery.is_some() {
            let has_position = unsaved_ndjson(&event).contains("3/7: ");
            let is_whole = event.fire_if.is_empty() || next_index == 0;
            prop_assert_eq!(copy(scheduled_ndjson(&listed)), same.filter(|_| is_whole && !has_position));
        }
    }
}
