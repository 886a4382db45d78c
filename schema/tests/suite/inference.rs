use proptest::{collection, prelude::*};
use serde_json::{Value, json};
use tidemark_schema::Inference;

use crate::misfit;

/// Also checks that all events fit.
fn inferred(events: &[Value]) -> Inference {
    let mut inference = Inference::default();
    events
        .iter()
        .for_each(|data| assert!(inference.add("", data.to_string().as_bytes(), [].into_iter(), false)));
    let schema = inference.schema().to_string();
    events.iter().for_each(|data| assert_eq!(misfit(&[&schema], &data.to_string()), "", "{schema}"));
    inference
}

#[test]
fn what_all_events_have_is_required_even_after_an_erasure() {
    let mut inference = inferred(&[json!({"a": 1, "b": ["x"], "c": null}), json!({"a": "1"})]);
    inference.add("", b"{}", ["tenant"].into_iter(), true);
    let properties = json!({"a": {"type": ["string", "number"]}, "b": {"type": "array", "items": {"type": "string"}}, "c": {}});
    assert_eq!(
        inference.schema(),
        json!({"type": "object", "properties": properties, "required": ["a"], "x-attributes": ["tenant"]})
    );
}

#[test]
fn maps_are_left_open_and_the_schema_stays_within_its_limit() {
    let map = |keys: usize, value: Value| {
        Value::from_iter((0..keys).map(|key| (format!("\"{key}"), value.clone())))
    };
    let schema = inferred(&[json!({"by": map(600, json!(1)), "id": 1})]).schema();
    assert_eq!(schema["properties"], json!({"by": {"type": "object"}, "id": {"type": "number"}}));
    let kinds = [json!(null), json!(""), json!(1), json!(true), json!([]), json!({})];
    inferred(&kinds.map(|kind| map(40, map(40, kind))));
}

fn values() -> impl Strategy<Value = Value> {
    prop::sample::select(vec![json!(null), json!(true), json!(1), json!(0.5), json!("a")]).prop_recursive(
        4,
        32,
        4,
        |inner| {
            prop_oneof![
                collection::vec(inner.clone(), 0..3).prop_map(Value::from),
                collection::btree_map("[abc]", inner, 0..3).prop_map(Value::from_iter),
            ]
        },
    )
}

proptest! {
    #[test]
    fn all_events_fit_their_inferred_schema(events in collection::vec(values(), 1..6)) {
        inferred(&events);
    }
}
