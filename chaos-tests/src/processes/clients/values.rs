//! The values of a scenario: names of earlier ones, repetitions, and what an answer must contain.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Problem;

/// Characters of a value that a problem shows.
const SHOWN_CHARS: usize = 300;

/// The items of a list; none for anything else.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn shown(value: &Value) -> String {
    value.to_string().chars().take(SHOWN_CHARS).collect()
}

/// The values that steps have named.
#[derive(Debug, Default)]
pub(super) struct Names(BTreeMap<String, Value>);

impl Names {
    pub(super) fn set(&mut self, name: &str, value: Value) {
        self.0.insert(name.to_owned(), value);
    }

    /// `path` is a name, and keys or indexes after dots.
    pub(super) fn get(&self, path: &str) -> Result<&Value, Problem> {
        let (name, rest) = path.split_at(path.find('.').unwrap_or(path.len()));
        let found = self.0.get(name).and_then(|value| value.pointer(&rest.replace('.', "/")));
        found.ok_or_else(|| format!("there is no value ${path}"))
    }

    /// `value` with everything in its place that begins with `$`, except what only expectations have.
    pub(super) fn fill(&mut self, value: &Value) -> Result<Value, Problem> {
        Ok(match value {
            Value::String(text) if text.starts_with('$') && !text.starts_with("${") => {
                self.get(&self.fill_text(&text[1..])?)?.clone()
            }
            Value::String(text) if text.contains("${") => self.fill_text(text)?.into(),
            Value::Array(items) => items.iter().map(|item| self.fill(item)).collect::<Result<_, _>>()?,
            Value::Object(fields) if fields.contains_key("$literal") => fields["$literal"].clone(),
            Value::Object(fields) if fields.contains_key("$times") => {
                let item = |index: u64| {
                    self.set("n", index.into());
                    self.fill(&value["of"])
                };
                (0..value["$times"].as_u64().unwrap_or(0)).map(item).collect::<Result<_, _>>()?
            }
            Value::Object(fields) => fields
                .iter()
                .map(|(name, field)| Ok((name, self.fill(field)?)))
                .collect::<Result<_, Problem>>()?,
            other => other.clone(),
        })
    }

    /// Replaces each `${path}`, and `${1000 bytes}` with that number of letters.
    fn fill_text(&self, text: &str) -> Result<String, Problem> {
        let mut parts = text.split("${");
        parts
            .next()
            .map(str::to_owned)
            .map(Ok)
            .into_iter()
            .chain(parts.map(|part| {
                let (inner, rest) = part.split_once('}').ok_or_else(|| format!("{text} lacks a }}"))?;
                Ok(match inner.strip_suffix(" bytes").and_then(|bytes| bytes.parse().ok()) {
                    Some(bytes) => "x".repeat(bytes),
                    None => self
                        .get(inner)
                        .map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))?,
                } + rest)
            }))
            .collect()
    }
}

/// Fails unless `actual` has each field of `wanted`, and lists of the same length. `null` stands for a missing field too.
pub(super) fn expect(wanted: &Value, actual: &Value) -> Result<(), Problem> {
    let within = |place: &dyn std::fmt::Display, problem| format!("{place}: {problem}");
    match (wanted, actual) {
        (Value::Object(fields), _) if fields.contains_key("$not") => match expect(&fields["$not"], actual) {
            Ok(()) => Err(format!("must not be {}", shown(actual))),
            Err(_) => Ok(()),
        },
        (Value::Object(fields), Value::Number(number)) if fields.contains_key("$at_most") => {
            if number.as_u64() <= fields["$at_most"].as_u64() {
                Ok(())
            } else {
                Err(format!("is {number}, more than {}", fields["$at_most"]))
            }
        }
        (Value::Object(fields), Value::Object(_)) => fields.iter().try_for_each(|(name, field)| {
            expect(field, &actual[name]).map_err(|problem| within(name, problem))
        }),
        (Value::Array(all), Value::Array(found)) if all.len() != found.len() => {
            Err(format!("has {} items instead of {}: {}", found.len(), all.len(), shown(actual)))
        }
        (Value::Array(all), Value::Array(found)) => {
            all.iter().zip(found).enumerate().try_for_each(|(index, (item, found))| {
                expect(item, found).map_err(|problem| within(&index, problem))
            })
        }
        _ if wanted == actual => Ok(()),
        _ => Err(format!("is {} instead of {}", shown(actual), shown(wanted))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_repetitions_and_padding_are_filled_in() {
        let mut names = Names::default();
        names.set("read", json!({"events": [{"position": "13/42"}]}));
        let step = json!({"from": "$read.events.0.position", "events": {"$times": 2, "of": "{${n}:${3 bytes}}"}, "q": {"$literal": "$a"}});
        assert_eq!(
            names.fill(&step),
            Ok(json!({"from": "13/42", "events": ["{0:xxx}", "{1:xxx}"], "q": "$a"}))
        );
        assert_eq!(
            names.fill(&json!(["$read.events.1"])),
            Err("there is no value $read.events.1".to_owned())
        );
    }

    #[test]
    fn an_answer_may_have_more_fields_but_no_other_items() {
        let actual = json!({"events": [{"type": "A", "id": "1"}, {"type": "B"}], "count": 2});
        for wanted in
            [json!({}), json!({"events": [{"type": "A"}, {}], "key": null}), json!({"count": {"$not": null}})]
        {
            assert_eq!(expect(&wanted, &actual), Ok(()));
        }
        let wrong = json!({"events": [{}, {"type": "C"}]});
        assert_eq!(expect(&wrong, &actual), Err(r#"events: 1: type: is "B" instead of "C""#.to_owned()));
        for wanted in [
            json!({"events": [{}]}),
            json!({"count": "2"}),
            json!({"key": {"$not": null}}),
            json!({"key": {}}),
        ] {
            assert!(expect(&wanted, &actual).is_err(), "{wanted}");
        }
    }
}
