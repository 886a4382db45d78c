//! Turns the comparison of a decoded field into a query on stored data.

use tidemark_client::{Criterion, Query, field, v1};
use tidemark_proto::query_text::NOT;

use super::field::{Fallback, Field, Gap};
use crate::json::Json;

type Names<'a> = &'a [Vec<String>];

impl Field {
    pub(super) fn translate(&self, tag: &v1::Tag) -> Result<Query, String> {
        let (operator, is_negated) =
            tag.operator.strip_prefix(NOT).map_or((&*tag.operator, false), |plain| (plain, true));
        let query = self.compare(if operator.is_empty() { "eq" } else { operator }, &tag.value)?;
        let unchanged = Query::from(Criterion::from_tags(vec![tag.clone()]));
        let plain = if is_negated { !unchanged.clone() } else { unchanged.clone() };
        // Repeats of a save must spell a comparison as earlier clients did.
        let is_unchanged =
            query == plain || operator == "eq" && query == field(tag.name()).eq(&tag.value).into();
        Ok(match is_unchanged {
            true => unchanged,
            false if is_negated => !query,
            false => query,
        })
    }

    pub(super) fn compare(&self, operator: &str, text: &str) -> Result<Query, String> {
        let in_list = self.first_list.map_or(&[][..], |depth| &self.names[depth + 1..]);
        if in_list.iter().any(|names| names.len() > 1) {
            return Err("a node cannot tell which of its names each element of a list has".to_owned());
        }
        if operator == "exists" {
            return Ok(where_stored("", &self.names, &exists));
        }
        let operand = self.operand(operator, text)?;
        let any =
            |values: &[Json], operator| values.iter().any(|value| value.holds(operator, &operand.forms[0]));
        let absent = self.where_gap_satisfies(operator, |gap| match (&gap.default, &operand.value) {
            (Fallback::Values(values), _) if operator == "ne" => {
                Some((self.first_list.is_none() || !values.is_empty()) && !any(values, "eq"))
            }
            (Fallback::Values(values), _) => Some(any(values, operator)),
            (Fallback::Hidden, Some(value)) if matches!(operator, "eq" | "ne") => {
                let is_equal = self.reads_as(&gap.written, &self.keys, value.clone());
                // If the parent is not written either, no value can be tried in it.
                gap.written.with(&self.keys, None).map(|_| is_equal == (operator == "eq"))
            }
            _ => None,
        })?;
        let stored = |operator: &str, name: &str| {
            let wire = if operator == "eq" { "" } else { operator };
            let each = operand
                .forms
                .iter()
                .map(|form| Query::from(Criterion::from_tags(vec![v1::Tag::new(name, wire, form)])));
            if operator == "ne" { all_of(each) } else { any_of(each) }
        };
        let name = self.keys.join(".");
        Ok(match absent {
            Some(absent) if operator == "ne" && absent == !exists(&name) => !stored("eq", &name),
            absent => any_of(
                [where_stored("", &self.names, &|name| stored(operator, name))].into_iter().chain(absent),
            ),
        })
    }

    pub(super) fn is_none(&self) -> Result<Query, String> {
        if self.first_list.is_some() || !self.always_has_value(self.keys.len() - 1) {
            return Err("a node cannot tell None from an empty value of it".to_owned());
        }
        let absent =
            self.where_gap_satisfies("eq", |gap| Some(gap.default == Fallback::Values(Vec::new())))?;
        absent.ok_or_else(|| "it is never None".to_owned())
    }

    /// The events that have no value in the field, and decode to one that satisfies the comparison.
    fn where_gap_satisfies(
        &self,
        operator: &str,
        satisfies: impl Fn(&Gap) -> Option<bool>,
    ) -> Result<Option<Query>, String> {
        // The outcome may change once, from the gaps up to a key to those after it.
        let (mut outer, mut last, mut changes_after) = (None, None::<(usize, bool)>, None);
        for gap in &self.gaps {
            if gap.default == Fallback::Varies {
                return Err("an event without it gets a default that is not a constant".to_owned());
            }
            let outcome = satisfies(gap).ok_or("its default is not written, so it cannot be compared")?;
            if self.first_list.is_some_and(|depth| gap.depth > depth) {
                if outcome || operator == "ne" && gap.default != Fallback::Values(Vec::new()) {
                    return Err("a node cannot find the elements of a list that lack it".to_owned());
                }
                continue;
            }
            match last.filter(|(_, before)| *before != outcome) {
                Some((depth, _)) if depth == gap.depth => {
                    return Err("null and a missing field are read as different values, and a node cannot tell them apart".into());
                }
                Some((depth, _))
                    if changes_after.replace(depth).is_some() || !self.always_has_value(depth) =>
                {
                    return Err(format!(
                        "a node cannot tell an empty {} from a missing one",
                        self.keys[depth]
                    ));
                }
                _ => {}
            }
            (outer, last) = (outer.or(Some(outcome)), Some((gap.depth, outcome)));
        }
        Ok(match (outer == Some(true), changes_after) {
            (false, None) => None,
            _ if self.first_list.is_some() => {
                return Err(
                    "a missing list gets a default, and a node cannot tell it from an empty one".to_owned()
                );
            }
            (true, None) => Some(where_absent("", &self.names)),
            (true, Some(depth)) => Some(where_absent("", &self.names[..=depth])),
            (false, Some(depth)) => {
                Some(where_stored("", &self.names[..=depth], &exists) & where_absent("", &self.names))
            }
        })
    }
}

fn exists(name: &str) -> Query {
    field(name).exists().into()
}

fn joined(prefix: &str, key: &str) -> String {
    if prefix.is_empty() { key.to_owned() } else { format!("{prefix}.{key}") }
}

/// Applies a comparison to the first name of each key that has a value.
fn where_stored(prefix: &str, names: Names<'_>, compare: &dyn Fn(&str) -> Query) -> Query {
    let [first, rest @ ..] = names else { return compare(prefix) };
    any_of(first.iter().enumerate().map(|(index, key)| {
        all_of(none_of(prefix, &first[..index]).chain([where_stored(&joined(prefix, key), rest, compare)]))
    }))
}

/// Matches if the last key has no value.
fn where_absent(prefix: &str, names: Names<'_>) -> Query {
    let (first, rest) = (&names[0], &names[1..]);
    if rest.is_empty() {
        return all_of(none_of(prefix, first));
    }
    any_of(first.iter().enumerate().map(|(index, key)| {
        let name = joined(prefix, key);
        let is_taken = (index + 1 < first.len()).then(|| exists(&name));
        all_of(none_of(prefix, &first[..index]).chain(is_taken).chain([where_absent(&name, rest)]))
    }))
}

fn none_of(prefix: &str, keys: &[String]) -> impl Iterator<Item = Query> {
    keys.iter().map(move |key| !exists(&joined(prefix, key)))
}

pub(super) fn any_of(queries: impl IntoIterator<Item = Query>) -> Query {
    queries.into_iter().fold(field("").is_in([""; 0]), Query::or)
}

pub(super) fn all_of(queries: impl IntoIterator<Item = Query>) -> Query {
    queries.into_iter().fold(Criterion::from_tags(Vec::new()).into(), |all, query| all & query)
}
