use proptest::prelude::*;
use serde_json::json;
use tidemark_schema::{Schemas, Verdict, declared_form, warnings};

use crate::misfit;

/// A schema, data that fits, and data that does not.
const CASES: &str = r##"
{"type": "string", "nullable": true} | null | 1
{"nullable": true, "allOf": [{"enum": [1]}]} | null | 2
{"type": "string", "nullable": false} | "a" | null
{"properties": {"nullable": {"type": "string"}}} | {"nullable": "a"} | {"nullable": null}
{"minimum": 1, "exclusiveMinimum": true} | 1.1 | 1
{"maximum": 1, "exclusiveMaximum": false} | 1 | 1.1
{"dependencies": {"a": ["b"]}} | {"b": 1} | {"a": 1}
{DRAFT, "dependencies": {"a": {"maxProperties": 1}}} | {"a": 1} | {"a": 1, "b": 1}
{DRAFT, "items": [{"const": 1}], "additionalItems": {"$ref": "#/items/0"}} | [1, 1] | [1, 2]
{DRAFT, "$ref": "#n", "maximum": 0, "definitions": {"a": {"$id": "#n", "type": "number"}}} | 1 | "a"
{"pattern": "^[\\p{L} '-]{1,100}$"} | "Zoë d'Ávila-李" | "Zoë ٣"
{"x-stored-as": {"format": "date-time"}} | "2032-02-29T10:00:00.000000000Z" | "2031-02-29T10:00:00.000000000Z"
{"x-stored-as": {"format": "date-time"}} | null | "2031-03-02T10:00:00.0000+01:00"
{"x-stored-as": {"format": "date"}} | "2031-03-02" | "0000-03-02"
{"x-stored-as": {"format": "integer"}} | -2 | 2.0
"##;

#[test]
fn the_keywords_of_other_dialects_count() {
    for line in
        CASES.trim().replace("DRAFT", r#""$schema": "http://json-schema.org/draft-07/schema#""#).lines()
    {
        let [schema, valid, invalid] = Vec::from_iter(line.split(" | "))[..] else { panic!("{line}") };
        assert_eq!([valid, invalid].map(|data| misfit(&[schema], data).is_empty()), [true, false], "{line}");
    }
}

#[test]
fn a_schema_that_an_earlier_release_stored_keeps_its_meaning() {
    let (mut schemas, stored) = (Schemas::default(), r#"{"nullable":true,"type":"string"}"#);
    schemas.add("T", stored, true).unwrap();
    assert_ne!(schemas.validate("T", "", b"null"), Verdict::Fits);
    assert!(warnings(stored, false)[0].to_string().starts_with("ignores /nullable"));
}

#[test]
fn what_has_no_effect_gets_a_warning() {
    for (schema, expected) in [
        (
            json!({"title": "a", "properties": {"format": {"type": "string", "nullable": true, "x-formerly": ["a"]}}}),
            "",
        ),
        (json!({"type": "object", "properties": {}, "required": []}), ""),
        (json!({"payload": {"type": "object"}}), "ignores payload (at /payload); accepts every object"),
        (json!({"type": "object", "additionalProperties": true}), "accepts every object"),
        (
            json!({"items": {"format": "email", "x-formerly": ["a"]}}),
            "ignores format (at /items/format), x-formerly",
        ),
        (json!({"requires": ["a"], "then": false}), "ignores requires (at /requires), then"),
    ] {
        let found = warnings(&declared_form(&schema.to_string()).unwrap(), true);
        let found = Vec::from_iter(found.iter().map(ToString::to_string)).join("; ");
        assert!(found.starts_with(expected) && found.is_empty() == expected.is_empty(), "{schema}: {found}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_pattern_matches_the_same_over_its_alphabet(
        parts in prop::collection::vec(prop::sample::select(&[r"\p{Lu}", r"\P{N}", "é", "[à-ü]?", ".", r"\b", "|", r"(\s|Ω)+", "$"][..]), 0..4),
        texts in prop::collection::vec("([aZ1 éèÉΩω٣李\u{2028}\u{e000}\u{10ffff}]|.){0,4}", 200),
    ) {
        let [reduced, plain] = [Schemas::default(), Schemas::legacy()].map(|mut schemas| {
            schemas.add("T", &json!({"pattern": format!(r"\p{{Ll}}{}", parts.concat())}).to_string(), true).unwrap();
            Vec::from_iter(texts.iter().map(|text| schemas.validate("T", "", json!(text).to_string().as_bytes())))
        });
        prop_assert_eq!(reduced, plain);
    }
}
