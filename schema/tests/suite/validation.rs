use proptest::prelude::*;
use tidemark_schema::{Verdict, canonical};

use crate::{compiled, misfit};

/// A schema, a value that fits, one that does not, and why.
const CASES: &str = r##"
{"maximum":100} | 1e2 | 100.00000000000000000001 | the data violates maximum 100
{"exclusiveMinimum":0.1} | 0.10000000000000000001 | 0.100 | the data violates exclusiveMinimum 0.1
{"minimum":1e400} | 1e400 | 9e399 | the data violates minimum 1e400
{"type":"integer"} | 1.5e400 | 123456789012345678901234567890.5 | the data is not an integer
{"multipleOf":0.01} | 19.99 | 19.999 | the data violates multipleOf 0.01
{"multipleOf":3} | 3e1000000000 | 1e1000000000 | the data violates multipleOf 3
{"const":9007199254740993} | 9007199254740993.0 | 9007199254740992 | the data is not 9007199254740993
{"enum":[{"a":1,"b":[2]},"x"]} | {"b":[2.0],"a":1} | {"a":1} | the data is not a value of its enum
{"uniqueItems":true} | [9007199254740993,9007199254740992] | [1,"1",1.0] | the data violates uniqueItems
{"maxLength":2,"format":"email"} | "\ud83d\ude00é" | "abc" | the data violates maxLength 2
{"pattern":"^\\d+$"} | "42" | "٤٢" | the data does not match the pattern ^\d+$
{"properties":{"a/b":{"type":"number"}}} | {"a/b":"x","a\/b":1} | {"a/b":1,"a/b":"x"} | /a~1b is not a number
{"required":["a"]} | {"a":null} | {} | /a is required
{"dependentRequired":{"a":["b"]}} | {"b":1} | {"a":1} | /b is required with a
{"dependentSchemas":{"a":{"maxProperties":1}}} | {"b":1,"c":1} | {"a":1,"c":1} | the data violates maxProperties 1
{"patternProperties":{"^x":true},"additionalProperties":false} | {"xa":1} | {"ax":1} | /ax is not allowed
{"propertyNames":{"minLength":2}} | {"ab":1} | {"a":1} | the data has a key that violates propertyNames
{"prefixItems":[{"type":"string"}],"items":{"type":"null"}} | ["a",null] | ["a","b"] | /1 is not null
{"contains":{"const":1},"maxContains":1} | [1,2] | [1,1] | the data has too few or too many items that fit contains
{"contains":{"const":1},"unevaluatedItems":false} | [1,1] | [1,2] | /1 is not allowed
{"anyOf":[{"properties":{"a":{"const":1}}},true],"unevaluatedProperties":false} | {"a":1} | {"a":2} | /a is not allowed
{"anyOf":[{"type":"string"},{"type":"null"}]} | null | 1 | the data is not a string or null
{"anyOf":[{"required":["a"]},{"type":"null"}]} | null | {} | /a is required
{"oneOf":[{"minimum":1},{"maximum":2}]} | 3 | 2 | the data fits more than one alternative of oneOf
{"not":{"type":"array"}} | 1 | [] | the data fits the schema under not
{"if":{"type":"array"},"then":{"minItems":1},"else":false} | [1] | 1 | the data is not allowed
{"type":"array","items":{"$ref":"#"}} | [[[]]] | [[1]] | /0/0 is not an array
{"$ref":"#/$defs/a%20b","$defs":{"a b":{"$ref":"#n"},"c":{"$anchor":"n","type":"null"}}} | null | 1 | the data is not null
{"$id":"https://example.com/a","$ref":"b","$defs":{"b":{"$id":"b","type":"null"}}} | null | 1 | the data is not null
"##;

#[test]
fn each_keyword_is_exact_and_names_its_rule() {
    for line in CASES.trim().lines() {
        let [schema, fits, other, why] = Vec::from_iter(line.split(" | "))[..] else { panic!("{line}") };
        assert_eq!([misfit(&[schema], fits), misfit(&[schema], other)], ["", why], "{schema}");
    }
    assert_eq!(misfit(&[r#"{"items":{"multipleOf":9}}"#], &format!("[{},9]", "9".repeat(10_000))), "");
}

#[test]
fn one_schema_is_enough_and_the_closest_one_explains() {
    let old = r#"{"required":["a"],"properties":{"a":{"type":"number"}}}"#;
    let new = r#"{"required":["b","c"]}"#;
    for both in [[old, new], [new, old]] {
        assert_eq!(
            [r#"{"a":1}"#, r#"{"b":1,"c":1}"#, r#"{"a":""}"#].map(|data| misfit(&both, data)),
            ["", "", "/a is not a number"]
        );
    }
    let binary = compiled(&["true"]).unwrap().validate("T", "text/plain", b"{}");
    assert_eq!(binary, Verdict::Misfit("the data is not JSON".to_owned()));
}

#[test]
fn equal_schemas_have_one_form() {
    assert_eq!(
        canonical(r#" {"b": [1.50, "\u0041"], "a": 1, "a": {}} "#).unwrap(),
        r#"{"a":{},"b":[1.50,"A"]}"#
    );
}

proptest! {
    #[test]
    fn multiples_agree_with_integers(value in -300_i64..300, divisor in 1_i64..40, up in 0_u32..6, down in 0_u32..3) {
        let fits = misfit(&[&format!(r#"{{"multipleOf":{divisor}e-{up}}}"#)], &format!("{value}e-{down}")).is_empty();
        prop_assert_eq!(fits, value * 10_i64.pow(up) % (divisor * 10_i64.pow(down)) == 0);
    }
}
