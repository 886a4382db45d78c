use serde_json::{Value, json};

use crate::{compiled, misfit};

/// Definitions that each lead to the next.
fn chain(length: usize, link: impl Fn(Value) -> Value, last: Value) -> String {
    let to = |index: usize| json!({"$ref": format!("#/$defs/{index}")});
    let links = (0..length).map(|index| link(to(index + 1))).chain([last]);
    json!({"$ref": "#/$defs/0", "$defs": Value::from_iter(links.enumerate().map(|(index, link)| (index.to_string(), link)))}).to_string()
}

#[test]
fn a_schema_never_reaches_outside_itself() {
    for target in
        ["https://example.com/a.json", "file:///a.json", "a.json", "../a.json#/b", "#/$defs/missing"]
    {
        let why = compiled(&[&json!({"$defs": {"unused": {"$ref": target}}}).to_string()]).err().unwrap();
        assert!(why.starts_with("/$defs/unused/$ref points to nothing within the schema"), "{why}");
    }
}

#[test]
fn what_is_invalid_or_beyond_a_limit_is_refused_with_its_place() {
    let patterns = Vec::from_iter((0..600).map(|n| json!({"pattern": format!("a{n}")})));
    for (schema, part) in [
        (json!({"properties": {"a": {"type": "text"}}}).to_string(), "/properties/a/type must be string,"),
        (json!({"required": true}).to_string(), "/required must be an array"),
        (json!({"items": 1}).to_string(), "/items must be an object"),
        (json!({"minLength": -1}).to_string(), "at least 0"),
        (json!({"multipleOf": 0}).to_string(), "above 0"),
        (json!({"$schema": "http://json-schema.org/draft-04/schema#"}).to_string(), "2020-12"),
        (json!({"$dynamicRef": "#a"}).to_string(), "not supported"),
        (json!({"title": "a".repeat(64 << 10)}).to_string(), "64 KiB"),
        ("[".repeat(60_000), "256 levels"),
        (json!({"not": {"$ref": "#"}}).to_string(), "refers to itself"),
        (json!({"x-stored-as": {"$ref": "#"}}).to_string(), "refers to itself"),
        (chain(1_000, |next| next, json!({})), "more than 64"),
        (json!({"pattern": "a(?=b)"}).to_string(), "lookaround"),
        (json!({"pattern": "(a)\\1"}).to_string(), "backreferences"),
        (json!({"pattern": "(?i:a)"}).to_string(), "flags"),
        (json!({"pattern": "((a{999}){999}){999}"}).to_string(), "2 MiB"),
        (json!({"allOf": patterns}).to_string(), "all patterns"),
    ] {
        let why = compiled(&[&schema]).err().unwrap_or_default();
        assert!(why.contains(part), "{schema:.80}: {why}");
    }
}

#[test]
fn validation_ends_with_its_budget_and_within_the_stack_of_a_thread() {
    let nested = "[".repeat(250) + &"]".repeat(250);
    for (schema, data) in [
        (chain(30, |next| json!({"anyOf": [next, next]}), json!(false)), "1".to_owned()),
        (chain(30, |next| json!({"oneOf": [next]}), json!({"items": {"$ref": "#"}})), nested.clone()),
        (json!({"not": {"not": {"contains": {"$ref": "#"}}}}).to_string(), nested),
        (json!({"pattern": "(a|b)*a[ab]{900}c"}).to_string(), json!("ab".repeat(50_000)).to_string()),
    ] {
        let thread = std::thread::Builder::new().stack_size(3 << 19).spawn(move || misfit(&[&schema], &data));
        assert!(thread.unwrap().join().unwrap().contains("too many steps"));
    }
}
