//! What a selection leaves of an event. The expected bytes are a stored format.

use proptest::{collection::vec, prelude::*, sample::select};
use tidemark_proto::record::{Attribute, StoredEvent, attribute};
use tidemark_storage::{BoundaryHash, EventKey, Position};

use super::{Field, Selection, json};
use crate::{
    Event,
    query::{Comparison, Criterion, Matcher, Predicate, Query, Tag},
};

/// Names with `!` before them stay.
fn selection(text: &str) -> Selection {
    let field = |text: &str| {
        let mut parts = text.trim_start_matches('!').split('^').map(str::to_owned);
        Field { name: parts.next().unwrap(), prefix: parts.next() }
    };
    let fields = |stay| text.split(' ').filter(|one| one.starts_with('!') == stay).map(field).collect();
    Selection { fields: fields(false), all_except: fields(true) }
}

fn with_data(data: &str) -> StoredEvent {
    StoredEvent { data: data.to_owned().into(), ..Default::default() }
}

fn erased(text: &str, mut event: StoredEvent) -> StoredEvent {
    let before = event.clone();
    assert_eq!(selection(text).erase(&mut event, &mut |_, _| {}), event != before);
    assert!(!selection(text).erase(&mut event, &mut |_, _| {}), "an erasure would plan for ever");
    event
}

#[test]
fn data_loses_every_spelling_of_a_name_and_keeps_the_bytes_of_the_rest() {
    for (text, before, after) in [
        (
            "a",
            r#" { "a" : 1 , "b" : [ 1.50e400 , "\u00e9" ], "\u0061": 2, "ab": 3 } "#,
            r#"{"b":[ 1.50e400 , "\u00e9" ],"ab":3}"#,
        ),
        ("a", r#"{ "b": 1 }"#, r#"{ "b": 1 }"#),
        ("a", r#"{"a.b":1,"a":{"x":"}\""}}"#, "{}"),
        ("a.b", r#"{"a":[{"b":1,"c":2},[{"b.d":3}],4],"a.b":5,"b":6}"#, r#"{"a":[{"c":2},[{}],4],"b":6}"#),
        (
            "tag^email:",
            r#"{"tag":["email:x","seat:1","\u0065mail:y",7,null]}"#,
            r#"{"tag":["seat:1",7,null]}"#,
        ),
        ("tag^email:", r#"{"tag":"seat:1","tag":"email:x"}"#, r#"{"tag":"seat:1","tag":null}"#),
        (
            "!a.b !tag^seat:",
            r#"{"a":{"b":{"c":1},"d":2},"":3,"\ud800":4,"tag":["seat:1","email:x",7]}"#,
            r#"{"a":{"b":{"c":1}},"tag":["seat:1"]}"#,
        ),
        ("!a a.b", r#"{"a":{"b":1,"c":2},"d":3}"#, r#"{"a":{"c":2}}"#),
        ("__data", r#"{"a":1,"b":{}}"#, "{}"),
        ("__data", r#"{"a":"#, "{}"),
        ("!__data a", r#"{"a":1,"b":2}"#, r#"{"b":2}"#),
    ] {
        assert_eq!(erased(text, with_data(before)), with_data(after), "{text} of {before}");
    }
    let deep =
        |inner| with_data(&format!(r#"{{"a":{}{inner}{}}}"#, "[".repeat(100_000), "]".repeat(100_000)));
    assert!(erased("a.b", deep(r#"{"b":1}"#)) == deep("{}"));
}

#[test]
fn the_id_goes_only_if_it_is_named_and_other_data_only_as_a_whole() {
    let attribute = |key: &str| Attribute { key: key.into(), value: Some(attribute::Value::Integer(1)) };
    let whole = StoredEvent {
        event_id: "e".into(),
        metadata: "{}".into(),
        content_type: "text/plain".into(),
        attributes: vec![attribute("a.b"), attribute("c")],
        ..with_data(r#"{"a":1}"#)
    };
    let left = |text| {
        let event = erased(text, whole.clone());
        [event.event_id.len(), event.metadata.len(), event.data.len(), event.attributes.len()]
    };
    assert_eq!(
        ["a", "__eventId", "__metadata", "__data", "!c", "!__data !__metadata"].map(left),
        [[1, 2, 7, 1], [0, 2, 7, 2], [1, 0, 7, 2], [1, 2, 0, 2], [1, 0, 0, 1], [1, 2, 7, 0]]
    );
}

const NAMES: &[&str] = &["a", "b", "a.b", "a.a", "b.a.b"];

fn object(value: impl Strategy<Value = String>) -> impl Strategy<Value = String> {
    let member = (select(&["a", "b", "a.b", r"\u0061"][..]), value)
        .prop_map(|(key, value)| format!(r#" "{key}" : {value} "#));
    vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(",")))
}

fn data() -> impl Strategy<Value = String> {
    let leaf = select(&[r#""x""#, r#""xy""#, r#""1""#, "1.0", "true", "null"][..]).prop_map(str::to_owned);
    object(leaf.prop_recursive(3, 16, 3, |inner| {
        prop_oneof![object(inner.clone()), vec(inner, 0..3).prop_map(|all| format!("[{}]", all.join(",")))]
    }))
}

proptest! {
    #[test]
    fn only_the_tags_that_the_guard_sees_change_their_answers(
        data in data(),
        fields in vec((select(&["", "!"][..]), select(NAMES), select(&["", "", "^x", "^xy", "^1"][..])), 1..3),
    ) {
        let text = Vec::from_iter(fields.iter().map(|(stays, name, prefix)| format!("{stays}{name}{prefix}"))).join(" ");
        let key = EventKey::at(BoundaryHash(1), Position::START);
        let [before, after] = [with_data(&data), erased(&text, with_data(&data))].map(|stored| Event { key, stored });
        prop_assert!(json::object(&after.stored.data).is_some());
        let selection = selection(&text);
        for (name, comparison) in NAMES.iter().flat_map(|name| Comparison::ALL.map(|comparison| (*name, comparison))) {
            for (value, by_name) in [("x", true), ("xy", true), ("1", true), ("x", false)] {
                let tag = Tag { key: name.into(), operator: Predicate { comparison, by_name, negated: false }.into(), value: value.into() };
                let matcher = Matcher::new(&Query { criteria: vec![Criterion { tags: vec![tag.clone()] }] });
                prop_assert!(selection.affects(&tag)[1] || matcher.matches(&before) == matcher.matches(&after), "{tag:?}");
                prop_assert!(!(fields.contains(&("", name, "")) && matcher.matches(&after)), "{tag:?}");
            }
        }
    }
}
