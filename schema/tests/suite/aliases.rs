use serde_json::{Value, json};
use tidemark_schema::{Budget, Schemas, SlipKind, may_rename, warnings};

use crate::{compiled, misfit, renames::query};

fn person() -> String {
    let address = json!({
        "type": ["object", "null"],
        "properties": {"postCode": {"type": "string"}, "post_code": {"x-alias-of": "postCode"}, "city": {}},
    });
    let properties = json!({
        "fullName": {"type": "string"}, "full_name": {"x-alias-of": "fullName"},
        "homeAddr": address, "home_addr": {"x-alias-of": "homeAddr"},
        "others": {"type": "array", "items": address}, "homeAddress": {},
    });
    json!({"type": "object", "properties": properties}).to_string()
}

/// The names that are suggested for the queries, which `; ` separates. Nothing if they have no slip.
fn suggested(schemas: &Schemas, texts: &str) -> Option<String> {
    let queries = Vec::from_iter(texts.split("; ").map(query));
    let slip = schemas.slip(queries.iter());
    assert_eq!(schemas.has_slip(queries.iter(), &mut Budget::full(0)), Ok(slip.is_some()), "{texts}");
    slip.map(|slip| {
        assert_eq!(slip.kind, SlipKind::UnknownName(Vec::new()), "{texts}");
        Vec::from_iter(slip.known).join(", ")
    })
}

#[test]
fn an_alias_is_a_slip_unless_its_query_has_the_stored_name() {
    let schemas = compiled(&[&person()]).unwrap();
    for (texts, expected) in [
        ("@type=T and full_name=Ann", Some("fullName")),
        ("not full_name=Ann", Some("fullName")),
        ("full_name exists", Some("fullName")),
        ("fullName=Ann; full_name=Ann", Some("fullName")),
        ("fullName=Ann", None),
        ("fullName=Ann or not fullName exists and full_name=Ann", None),
        ("fullName=Ann or full_name=Ann", None),
        ("home_addr.post_code=1", Some("homeAddr.postCode")),
        ("home_addr.post_code=1 or homeAddress=1", Some("homeAddr.postCode")),
        ("home_addr.post_code=1 or homeAddr.city=1", None),
        ("home_addr.post_code=1 and not homeAddr exists", None),
        ("homeAddr.post_code=1", Some("homeAddr.postCode")),
        ("homeAddr.post_code=1 or homeAddr.city=1", Some("homeAddr.postCode")),
        ("homeAddr.post_code=1 or homeAddr.postCode=1", None),
        ("others.post_code=1", Some("others.postCode")),
    ] {
        assert_eq!(suggested(&schemas, texts).as_deref(), expected, "{texts}");
    }
}

#[test]
fn an_alias_is_no_slip_where_another_schema_has_it_as_a_field() {
    let plain = r#"{"properties": {"full_name": {}}}"#;
    assert_eq!(suggested(&compiled(&[plain, &person()]).unwrap(), "full_name=Ann"), None);

    let mut schemas = compiled(&[&person()]).unwrap();
    schemas.add("Other", plain, true).unwrap();
    assert_eq!(suggested(&schemas, "full_name=Ann"), None);
    assert_eq!(suggested(&schemas, "@type=T and full_name=Ann").as_deref(), Some("fullName"));
}

#[test]
fn an_alias_is_not_suggested_for_a_mistyped_name() {
    let names = suggested(&compiled(&[&person()]).unwrap(), "full_nam=Ann").unwrap();
    assert!(names.contains("fullName") && !names.contains("full_name"), "{names}");
}

#[test]
fn an_alias_is_a_known_field_and_no_rename() {
    let schemas = compiled(&[&person()]).unwrap();
    let by_alias = query("full_name exists");
    assert!(schemas.slip_of_field(by_alias.tags().next().unwrap(), None).is_none());
    assert!(schemas.lacking_names(&query("fullName=Ann")).is_empty());
    assert!(!may_rename(&person()));
    assert_eq!(warnings(&person(), true, false), Vec::<String>::new());
    assert_eq!(misfit(&[&person()], r#"{"full_name": 1, "home_addr": []}"#), "");
}

/// Earlier releases take the keyword for an annotation, so every value of it must compile.
#[test]
fn an_alias_of_no_stored_sibling_is_ignored_with_a_warning() {
    for sibling in [json!("missing"), json!("a"), json!("b"), json!(["c"]), Value::Null] {
        let properties = json!({"a": {"x-alias-of": sibling}, "b": {"x-alias-of": "c"}, "c": {}});
        let schema = json!({"properties": properties}).to_string();
        assert_eq!(suggested(&compiled(&[&schema]).unwrap(), "a=1"), None, "{sibling}");
        assert_eq!(warnings(&schema, true, false), ["ignores x-alias-of (at /properties/a/x-alias-of)"]);
    }
}
