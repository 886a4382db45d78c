use serde_json::{Value, json};
use tidemark_schema::{Budget, Schemas, warnings};

use crate::{compiled, misfit, renames::query};

fn person() -> String {
    let address = json!({
        "type": ["object", "null"],
        "properties": {"postCode": {"type": "string"}, "post_code": {"x-alias-of": "postCode"}, "city": {}},
    });
    let properties = json!({
        "fullName": {"type": "string"}, "full_name": {"x-alias-of": "fullName"},
        "homeAddr": address, "home_addr": {"x-alias-of": "homeAddr"},
        "others": {"type": "array", "items": address}, "byKind": {"additionalProperties": address},
    });
    json!({"type": "object", "properties": properties}).to_string()
}

/// The names that the queries lack, which `; ` separates.
fn lacking(schemas: &Schemas, texts: &str) -> String {
    let queries = Vec::from_iter(texts.split("; ").map(query));
    let missed = schemas.missed(&Vec::from_iter(&queries), &mut Budget::full(0)).unwrap();
    Vec::from_iter(missed.into_iter().flat_map(|(_, names)| names)).join(", ").replace(" of T", "")
}

#[test]
fn an_alias_lacks_its_stored_name_but_not_the_reverse() {
    let schemas = compiled(&[&person()]).unwrap();
    for (texts, expected) in [
        ("@type=T and full_name=Ann", "fullName"),
        ("not full_name=Ann", "fullName"),
        ("full_name exists", "fullName"),
        ("@type=T and full_name=Ann or @type=Other and fullName=Ann", "fullName"),
        ("fullName=Ann", ""),
        ("not fullName=Ann", ""),
        ("fullName=Ann or not fullName exists and full_name=Ann", ""),
        ("fullName=Ann or full_name=Ann", ""),
        ("home_addr.post_code=1", "homeAddr.postCode, homeAddr.post_code, home_addr.postCode"),
        ("homeAddr.post_code=1", "homeAddr.postCode"),
        ("homeAddr.post_code=1 or homeAddr.postCode=1", ""),
        ("others.post_code=1", "others.postCode"),
        ("byKind.work.post_code=1", "byKind.work.postCode"),
    ] {
        assert_eq!(lacking(&schemas, texts), expected, "{texts}");
    }
}

#[test]
fn an_alias_that_was_once_stored_is_a_former_name() {
    let earlier = r#"{"properties": {"full_name": {}, "home_addr": {"properties": {"post_code": {}}}}}"#;
    let schemas = compiled(&[earlier, &person()]).unwrap();
    assert_eq!(lacking(&schemas, "fullName=Ann"), "full_name");
    assert_eq!(lacking(&schemas, "homeAddr.postCode=1"), "home_addr.postCode, home_addr.post_code");
    assert_eq!(lacking(&schemas, "others.postCode=1"), "");

    let mut schemas = compiled(&[&person()]).unwrap();
    schemas.add("Other", earlier, true).unwrap();
    assert_eq!(lacking(&schemas, "fullName=Ann"), "");
}

#[test]
fn a_selection_of_a_renamed_field_with_an_alias_lacks_nothing() {
    let properties = json!({"fullName": {"x-formerly": ["name"]}, "full_name": {"x-alias-of": "fullName"}});
    let schemas = compiled(&[&json!({"properties": properties}).to_string()]).unwrap();
    let selection = "fullName=Ann or not fullName exists and full_name=Ann \
        or not fullName exists and not full_name exists and name=Ann";
    assert_eq!(lacking(&schemas, selection), "");
    assert_eq!(lacking(&schemas, "full_name=Ann"), "fullName, name");
}

#[test]
fn an_order_key_has_both_names() {
    let schemas = compiled(&[&person()]).unwrap();
    for (key, other) in [("fullName", "full_name"), ("full_name", "fullName")] {
        assert_eq!(Vec::from_iter(&schemas.other_names(key).unwrap()["T"]), [other]);
    }
}

#[test]
fn an_alias_is_not_suggested_for_a_mistyped_name() {
    let mistyped = query("full_nam=Ann");
    let names = compiled(&[&person()]).unwrap().slip([&mistyped].into_iter()).unwrap().known;
    assert!(names.contains("fullName") && !names.contains("full_name"), "{names:?}");
}

#[test]
fn an_alias_is_a_known_field_of_any_value() {
    let schemas = compiled(&[&person()]).unwrap();
    assert!(schemas.slip([&query("full_name exists")].into_iter()).is_none());
    assert_eq!(warnings(&person(), true), []);
    assert_eq!(misfit(&[&person()], r#"{"full_name": 1, "home_addr": []}"#), "");
}

/// Earlier releases take the keyword for an annotation, so every value of it must compile.
#[test]
fn an_alias_of_no_stored_sibling_is_ignored_with_a_warning() {
    for sibling in [json!("missing"), json!("a"), json!("b"), json!(["c"]), Value::Null] {
        let properties = json!({"a": {"x-alias-of": sibling}, "b": {"x-alias-of": "c"}, "c": {}});
        let schema = json!({"properties": properties}).to_string();
        assert_eq!(lacking(&compiled(&[&schema]).unwrap(), "a=1"), "", "{sibling}");
        assert_eq!(
            warnings(&schema, true),
            [tidemark_schema::SchemaWarning::Ignores("x-alias-of (at /properties/a/x-alias-of)".to_owned())]
        );
    }
}
