//! What `x-stored-as` says of a value: the one form that is written, read and compared with.

use serde_json::{Value, json};

use crate::{json::Json, selection::sample::Codec};

pub(super) const STORED_AS: &str = "x-stored-as";

/// Null if `schema`, which schemars has written for the value at `keys`, tells nothing. Its ranges and patterns do not count, because
/// serde ignores them.
pub(super) fn of_scalar(schema: &Value, keys: &[String], codec: &Codec<'_>) -> Value {
    // A field may have a serializer that schemars does not know of.
    let keeps = |sample: &str| Json::parse(sample.as_bytes()).is_some_and(|value| codec.keeps(keys, &value));
    let integer = |minimum, maximum| json!({"format": "integer", "minimum": minimum, "maximum": maximum});
    match schema["format"].as_str().unwrap_or_default() {
        "float" => json!({"minimum": -3.402_823_5e38, "maximum": 3.402_823_5e38}),
        "double" => json!({"minimum": f64::MIN, "maximum": f64::MAX}),
        // A `Value` cannot hold these bounds exactly.
        "int128" => integer(json!(-1.701_411_834_604_693e38), json!(1.701_411_834_604_693e38)),
        "uint128" => integer(json!(0), json!(3.402_823_669_209_385e38)),
        "" if schema["type"].to_string().contains("number") && keeps("1") && !keeps("1.5") => {
            json!({"format": "integer"})
        }
        "uuid" if keeps(r#""abcdef01-0000-4000-8000-000000000000""#) => {
            json!({"pattern": "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"})
        }
        "date" if keeps(r#""2001-02-13""#) => {
            json!({"if": {"pattern": r"^(0000|[+-]\d{4,9})-\d\d-\d\d$"}, "else": {STORED_AS: {"format": "date"}}})
        }
        "" if schema["maxLength"] == 1 && !keeps(r#""ab""#) => json!({"minLength": 1, "maxLength": 1}),
        format => match format
            .split_once("int")
            .map(|(sign, bits)| (sign, 64 - bits.parse().unwrap_or(64).clamp(8, 64)))
        {
            Some(("", unused)) => integer(json!(i64::MIN >> unused), json!(i64::MAX >> unused)),
            Some(("u", unused)) => integer(json!(0), json!(u64::MAX >> unused)),
            _ => schema[STORED_AS].clone(),
        },
    }
}

/// The schema as earlier releases of this crate have derived it.
pub(super) fn unpinned(schema: Value) -> Value {
    match schema {
        Value::Object(members) => members
            .into_iter()
            .filter(|(key, _)| key != STORED_AS)
            .map(|(key, inner)| (key, unpinned(inner)))
            .collect(),
        Value::Array(parts) => parts.into_iter().map(unpinned).collect(),
        other => other,
    }
}
