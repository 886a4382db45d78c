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

#[test]
fn a_declaration_finds_each_field_on_which_schemas_disagree() {
    let text = json!({"type": "string"});
    let time =
        |pattern| json!({"type": "string", "x-stored-as": {"format": "date-time", "pattern": pattern}});
    let integer =
        |maximum: u64| json!({"type": "integer", "x-stored-as": {"minimum": 0, "maximum": maximum}});
    let object = |field: &Value| json!({"type": "object", "properties": {"a": field}});
    let list = |item: &Value| json!({"type": "array", "items": item});
    let union = json!({"anyOf": [object(&json!({"const": 1})), object(&json!({"const": 2}))]});
    for (one, other, expected) in [
        (json!({"anyOf": [text, {"type": "null"}]}), text.clone(), r#"{"f": {Null}}"#),
        (json!({"type": ["array", "null"]}), list(&text), r#"{"f": {Null}}"#),
        (text.clone(), json!({"enum": ["express"]}), r#"{"f": {Enum}}"#),
        (json!({"enum": ["a", "b", null]}), json!({"enum": ["a"]}), r#"{"f": {Null, Enum}}"#),
        (json!({"enum": ["a", "b"]}), json!({"type": "string", "enum": ["b", "a"]}), "{}"),
        (integer(1_000), integer(999), r#"{"f": {Range}}"#),
        (json!({"type": "integer"}), json!({"type": "number"}), r#"{"f": {Precision}}"#),
        (time("000Z$"), time("000000Z$"), r#"{"f": {Precision}}"#),
        (list(&object(&text)), list(&object(&integer(9))), r#"{"f.a": {Type}}"#),
        (text.clone(), list(&text), r#"{"f": {Type}}"#),
        (object(&text), list(&text), r#"{"f": {Type}}"#),
        (time("Z$"), json!({"type": "string", "x-stored-as": {"format": "date"}}), r#"{"f": {Form}}"#),
        (
            json!({"type": "number", "minimum": 0}),
            json!({"type": "number", "exclusiveMinimum": 0}),
            r#"{"f": {Range}}"#,
        ),
        (union.clone(), union, "{}"),
    ] {
        for pair in [[&one, &other], [&other, &one]] {
            let mut schemas = Schemas::strict();
            schemas
                .add("T", &json!({"properties": {"f": pair[0], "dropped": text}}).to_string(), true)
                .unwrap();
            schemas.add("T", &json!({"properties": {"f": {"type": "boolean"}}}).to_string(), false).unwrap();
            schemas
                .add("T", &json!({"properties": {"f": pair[1], "added": text}}).to_string(), true)
                .unwrap();
            assert_eq!(format!("{:?}", schemas.disagreements("T")), expected, "{pair:?}");
        }
    }
}

/// Why an event with this value in `f` is refused, where the schemas marked `true` are binding.
fn objection(fields: &[(Value, bool)], value: &Value) -> String {
    let mut schemas = Schemas::strict();
    for ((field, is_binding), number) in fields.iter().zip(1..) {
        let text = json!({"properties": {"f": field, "same": {"type": "string"}}}).to_string();
        if *is_binding { schemas.add_binding("T", &text, number) } else { schemas.add("T", &text, true) }
            .unwrap();
    }
    match schemas.validate("T", "", json!({"f": value, "same": "a"}).to_string().as_bytes()) {
        Verdict::Misfit(why) => why.split(" in schema").next().unwrap().to_owned(),
        _ => String::new(),
    }
}

#[test]
fn a_binding_schema_refuses_what_its_readers_cannot_decode() {
    let text = json!({"type": "string"});
    let speed = json!({"enum": ["standard", "express"]});
    let object = |fields: Value| json!({"type": "object", "properties": fields});
    let list = |item: &Value| json!({"type": "array", "items": item});
    let time =
        |pattern| json!({"type": "string", "x-stored-as": {"format": "date-time", "pattern": pattern}});
    let tagged = |tag: &str, x: &Value| object(json!({"kind": {"const": tag}, "x": x}));
    let untagged = object(json!({"kind": {"const": "b"}}));
    for (wide, narrow, value, why) in [
        (text.clone(), speed.clone(), json!("overnight"), "/f is not a value of its enum"),
        (text.clone(), json!({"anyOf": [speed, {"type": "null"}]}), json!("express"), ""),
        (json!({"type": ["array", "null"]}), list(&text), json!(null), "/f is not an array"),
        (list(&text), list(&speed), json!(["express", "x"]), "/f/1 is not a value of its enum"),
        (
            list(&text),
            json!({"x-stored-as": {"type": "array", "minItems": 2}}),
            json!(["a"]),
            "/f violates minItems 2",
        ),
        (list(&text), json!({"type": "array", "minItems": 1}), json!([]), "/f violates minItems 1"),
        (list(&text), json!({"type": "array", "maxItems": 1}), json!(["a", "b"]), "/f violates maxItems 1"),
        (list(&text), json!({"type": "array", "minItems": 1, "maxItems": 1}), json!(["a"]), ""),
        (json!({"type": "number"}), json!({"type": "integer"}), json!(1.5), "/f is not an integer"),
        (
            json!({"type": "integer"}),
            json!({"x-stored-as": {"maximum": 9}}),
            json!(10),
            "/f violates maximum 9",
        ),
        (
            time("Z$"),
            time("000Z$"),
            json!("2031-03-02T10:00:00.000000001Z"),
            "/f does not match the pattern 000Z$",
        ),
        (
            object(json!({"old": text})),
            object(json!({"new": {"enum": ["a", "b"], "x-formerly": ["old"]}})),
            json!({"old": "x"}),
            "/f/old is not a value of its enum",
        ),
        (
            json!({"type": "object"}),
            json!({"type": "object", "x-stored-as": {"propertyNames": speed}}),
            json!({"express": 1, "x": 1}),
            "/f has a key that violates propertyNames",
        ),
        (
            object(json!({"a": text})),
            json!({"properties": {"a": text}, "required": ["a"]}),
            json!({}),
            "/f/a is required",
        ),
        (
            text.clone(),
            json!({"anyOf": [speed, {"type": "null"}]}),
            json!("x"),
            "/f is not a value of its enum",
        ),
        (
            object(json!({"old": text})),
            json!({"properties": {"new": {"x-formerly": ["old"]}}, "required": ["new"]}),
            json!({}),
            "/f/new is required",
        ),
        (
            json!({"anyOf": [tagged("a", &text), tagged("b", &text)]}),
            json!({"anyOf": [tagged("a", &speed), tagged("b", &text)]}),
            json!({"kind": "a", "x": "x"}),
            "/f/x is not a value of its enum",
        ),
        (json!({"type": "integer"}), speed.clone(), json!(1), ""),
        // Another JSON type, a new required field and a further field are left to upcasts and defaults.
        (text.clone(), json!({"type": "integer"}), json!("a"), ""),
        (object(json!({})), json!({"properties": {"a": text}, "required": ["a"]}), json!({}), ""),
        (
            object(json!({"a": text})),
            json!({"properties": {}, "additionalProperties": false}),
            json!({"a": "a"}),
            "",
        ),
        // The `x` of one alternative says nothing about that of another.
        (
            tagged("b", &text),
            json!({"anyOf": [tagged("a", &speed), untagged]}),
            json!({"kind": "b", "x": "x"}),
            "",
        ),
    ] {
        let mut fields = [(wide, false), (narrow, true)];
        assert_eq!(objection(&fields, &value), why, "narrowed: {fields:?}");
        fields.reverse();
        assert_eq!(objection(&fields, &value), why, "widened: {fields:?}");
        fields[0].1 = false;
        fields[1].1 = true;
        assert_eq!(
            objection(&fields, &value),
            "",
            "an earlier declaration does not begin to bind: {fields:?}"
        );
    }
}

#[test]
fn a_renamed_type_binds_the_events_of_its_former_name_and_is_compared_with_them() {
    let mut schemas = Schemas::strict();
    let old = json!({"properties": {"note": {"type": ["string", "null"]}}});
    let new = json!({"x-formerly": ["Opened"], "properties": {"note": {"type": "string"}}});
    schemas.add_binding("Opened", &old.to_string(), 1).unwrap();
    schemas.add_binding("WalletOpened", &new.to_string(), 1).unwrap();
    assert_eq!(Vec::from_iter(schemas.disagreements("WalletOpened").into_keys()), ["note"]);
    assert!(matches!(schemas.validate("Opened", "", br#"{"note":"a"}"#), Verdict::Fits));
    let refused = schemas.validate("Opened", "", br#"{"note":null}"#);
    assert!(
        matches!(refused, Verdict::Misfit(why) if why.starts_with("/note is not a string in schema 1 of WalletOpened"))
    );
}

#[test]
fn the_alternatives_of_a_union_are_compared_by_their_tags_in_every_mode() {
    let payment = |of_card: Value| {
        let alternative =
            |tag, status| json!({"properties": {"by": {"const": tag}, "status": {"enum": status}}});
        let alternatives =
            [alternative("card", of_card), alternative("bank", json!(["paid", "pending", "failed"]))];
        json!({"properties": {"pay": {"anyOf": alternatives}}}).to_string()
    };
    let mut schemas = Schemas::default();
    schemas.add("T", &payment(json!(["paid", "failed"])), true).unwrap();
    schemas.add("T", &payment(json!(["paid", "pending", "failed"])), true).unwrap();
    assert_eq!(Vec::from_iter(schemas.disagreements("T").into_keys()), ["pay.status"]);
}

#[test]
fn schemas_with_different_version_numbers_do_not_bind_each_other() {
    let versions = [(json!({"const": 1}), true), (json!({"const": 2}), true)];
    assert_eq!([1, 2].map(|version| objection(&versions, &json!(version))), ["", ""]);

    let mut schemas = Schemas::strict();
    for (version, sizes) in [(1, json!(["s", "m"])), (2, json!(["s", "m", "l"]))] {
        let schema = json!({"properties": {"version": {"const": version}, "size": {"enum": sizes}}});
        schemas.add_binding("T", &schema.to_string(), version).unwrap();
    }
    assert!(matches!(schemas.validate("T", "", br#"{"version":2,"size":"l"}"#), Verdict::Fits));
    assert!(matches!(schemas.validate("T", "", br#"{"size":"l"}"#), Verdict::Misfit(_)));
}
