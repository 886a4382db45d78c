//! Turns the right answers that the node's own tests use into steps.

use std::path::Path;

use serde_json::{Value, json};

use super::{Error, scenario::read, unusable, values::items};

/// The steps that `step` stands for.
pub(super) fn expand(repository: &Path, step: Value) -> Result<Vec<Value>, Error> {
    let count = step["count"].as_u64().unwrap_or(0) as usize;
    match step["vectors"].as_str() {
        None => Ok(vec![step]),
        Some("queries") => {
            Ok(queries(&read(&repository.join("proto/tests/vectors/query-texts.json"))?, count))
        }
        Some("consistency") => {
            let all: Vec<Value> =
                read(&repository.join("state-machine/tests/vectors/consistency-scenarios.json"))?;
            Ok(all
                .iter()
                .take(count)
                .enumerate()
                .flat_map(|(index, steps)| consistency(index, steps))
                .collect())
        }
        Some(other) => Err(unusable(other, "there are no such vectors")),
    }
}

/// Keeps a `$` in a vector from being read as a name.
fn literal(value: &Value) -> Value {
    json!({ "$literal": value })
}

fn with_ids(indexes: &Value) -> Value {
    items(indexes)
        .iter()
        .filter(|index| !index.is_null())
        .map(|index| json!({"id": format!("e{index}")}))
        .collect()
}

/// Each query as a text and built.
fn queries(vectors: &Value, count: usize) -> Vec<Value> {
    let set = &vectors["sets"][0];
    let event = |event: &Value| {
        let mut attributes = json!({});
        for pair in items(&event["attributes"]) {
            let values = &mut attributes[pair[0].as_str().unwrap_or_default()];
            *values = items(values).iter().chain([&pair[1]]).cloned().collect();
        }
        json!({"type": event["type"], "id": event["id"], "data": event["data"], "attributes": attributes})
    };
    let save = json!({"do": "save", "events": literal(&items(&set["events"]).iter().map(event).collect())});
    let cases = items(&set["cases"]).iter().filter(|case| case["matches"].is_array()).take(count);
    let reads = cases.flat_map(|case| {
        let by_field = |tag: &Value| json!([tag[0], tag[1], tag[2], "literal"]);
        let built = case["criteria"].as_array().map(|all| Value::from_iter(all.iter().map(|tags| Value::from_iter(items(tags).iter().map(by_field)))));
        [case["text"].clone(), built.into()].map(|query| json!({"do": "read", "query": literal(&query), "expect": {"events": with_ids(&case["matches"])}}))
    });
    [save].into_iter().chain(reads).collect()
}

/// One sequence of saves and reads, in a boundary of its own. The vectors name events by their index.
fn consistency(index: usize, vector: &Value) -> Vec<Value> {
    let position = |index: &Value| {
        if index.is_null() { json!("none") } else { json!(format!("$all.events.{index}.position")) }
    };
    let query = |criteria: &Value| {
        let tags = |tags: &Value| {
            Value::from_iter(items(tags).iter().map(|tag| json!([tag["key"], tag["operator"], tag["value"]])))
        };
        criteria.as_array().map(|criteria| literal(&criteria.iter().map(tags).collect()))
    };
    let mut steps = vec![json!({"admin": "create_boundary"})];
    for step in items(vector) {
        let (save, read, expect) = (&step["save"], &step["read"], &step["expect"]);
        if save.is_object() {
            let event = |(index, event): (usize, &Value)| json!({"type": event["event_type"], "data": event["data"], "id": format!("e{}", expect["accepted"][index])});
            let observe = items(&save["consistency"])
                .iter()
                .map(|one| json!({"query": query(&one["query"]), "position": position(&one["observed"])}));
            let events = literal(&items(&save["events"]).iter().enumerate().map(event).collect());
            let mut save = json!({"do": "save", "events": events, "observe": Value::from_iter(observe)});
            if expect["accepted"].is_null() {
                save["expect_error"] = json!({"detail": {"observation_index": expect["conflict"], "actual": position(&expect["actual"])}});
            }
            steps.extend([save, json!({"do": "read", "as": "all"})]);
        } else if read.is_object() {
            let from = (!read["from"].is_null()).then(|| position(&read["from"]));
            steps.push(json!({
                "do": "read", "query": query(&read["query"]), "from": from, "count": read["count"],
                "descending": read["direction"] == "DESC", "expect": {"events": with_ids(expect)},
            }));
        } else {
            steps.extend([
                json!({"do": "decide", "facts": [{"query": query(&step["latest"]), "latest": true}], "later": true, "as": "latest"}),
                json!({"call": "latest", "as": "asked", "expect": {"seen": [with_ids(&expect["results"])]}}),
                json!({"reply": "asked", "events": []}),
                json!({"await": "latest"}),
            ]);
        }
    }
    steps.iter_mut().filter(|step| step["do"].is_string() || step["admin"].is_string()).for_each(|step| {
        step["boundary"] = json!(format!("${{boundary}}_{index}"));
    });
    steps
}
