use std::collections::BTreeSet;

use serde_json::{Value, json};
use tidemark_schema::{Budget, Event, Schemas, Verdict};

/// Why the event does not fit, or else its unknown names.
fn judged(all: &[&Value], data: &str, attributes: &[&str]) -> String {
    let (mut schemas, mut unknown) = (Schemas::strict(), BTreeSet::new());
    for schema in all {
        schemas.add("T", &schema.to_string(), true).unwrap();
    }
    let event = Event { event_type: "T", content_type: "", data: data.as_bytes(), attributes };
    match schemas.judge(event, Some(&mut unknown), &mut Budget::full(0)).unwrap() {
        Verdict::Misfit(why) => why,
        _ => Vec::from_iter(unknown).join(" "),
    }
}

#[test]
fn no_schema_excuses_what_another_one_describes() {
    let (text, whole) =
        (json!({"type": "string"}), json!({"type": "integer", "x-stored-as": {"format": "integer"}}));
    let old = json!({"properties": {
        "n": {"type": "integer"}, "id": text, "price": {"type": "number"}, "dropped": text, "lines": {"items": {"properties": {"sku": text}}},
    }});
    let new = json!({"properties": {
        "n": whole, "id": whole, "price": whole, "city": {"type": "string", "x-formerly": ["town"]}, "lines": {"items": {"properties": {"qty": whole}}},
    }});
    for (data, why) in [
        (r#"{"n": 2, "id": "a", "price": 2.0, "town": "a", "lines": [{"sku": "a", "qty": 1}]}"#, ""),
        (r#"{"n": 2.0}"#, "/n is not written as a plain integer"),
        (r#"{"city": 5}"#, "/city is not a string"),
        (r#"{"town": 5}"#, "/town is not a string"),
        (r#"{"dropped": 5}"#, "/dropped is not a string"),
        (r#"{"lines": [{}, {"qty": "1"}]}"#, "/lines/1/qty is not an integer"),
        (r#"{"n": "a", "n": 2}"#, "an object has a key twice, which decoders treat differently"),
    ] {
        assert_eq!(judged(&[&old, &new], data, &[]), why, "{data}");
    }
    assert_eq!(judged(&[&new, &old], r#"{"n": 2.0}"#, &[]), "", "a later schema may lift a form");
}

#[test]
fn unknown_names_are_reported_or_refused() {
    let mut schema = json!({"x-attributes": ["tag"], "properties": {
        "free": {"type": "object"}, "map": {"additionalProperties": {"properties": {"a": {}}}}, "lines": {"items": {"properties": {"sku": {}}}},
    }});
    let data = r#"{"free": {"a": {"b": 1}}, "map": {"k": {"a": 1}}, "lines": [{"sku": 1, "sk": 1}], "cupon": {"a": 1}, "none": null}"#;
    assert_eq!(judged(&[&schema], data, &["tag", "tags"]), "cupon lines.sk tags");
    schema["x-additionalAttributes"] = false.into();
    assert_eq!(judged(&[&schema], "{}", &["tag", "tags"]), "the attribute tags is not in x-attributes");
}
