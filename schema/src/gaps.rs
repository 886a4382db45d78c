//! Finds the stored events that a query misses, because they lack a compared field or have it in another JSON type.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_state_machine::{
    query::{Comparison, Query},
    read::{Census, TypeCounts},
};

use crate::{
    budget::{Budget, OverBudget},
    model::{Id, Keyword, ROOT, Schema, Types},
    names::{Probe, Reach, Search},
    set::Schemas,
    slips::{field_tags, is_type, selected},
};

/// Stored events that a query may miss.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// Their type.
    pub event_type: String,
    /// The compared name.
    pub field: String,
    /// Its unexpected JSON type. Empty: they lack it.
    pub json_type: &'static str,
    /// Their number.
    pub events: u64,
}

/// How a query uses the names of one type.
#[derive(Default)]
struct Uses<'q> {
    /// Each with the JSON types that its comparisons can match.
    compared: BTreeMap<&'q str, Types>,
    /// The query asks whether these exist, so it expects events without them.
    tested: BTreeSet<&'q str>,
    is_selected_by_type: bool,
}

impl Schemas {
    /// Compares `query` with the counted events. The schemas say what the application expects of them.
    ///
    /// # Errors
    /// The query and the schemas take too many steps.
    pub fn gaps(&self, query: &Query, census: &Census) -> Result<Vec<Gap>, OverBudget> {
        let (mut types, budget) = (BTreeMap::<_, Uses<'_>>::new(), &mut Budget::full(0));
        for criterion in &query.criteria {
            for event_type in selected(&census.types, &criterion.tags, budget)? {
                let uses = types.entry(event_type).or_default();
                uses.is_selected_by_type |= criterion.tags.iter().any(is_type);
                for tag in field_tags(criterion) {
                    budget.spend(8 + (tag.key.len() + tag.value.len()) / 16)?;
                    match tag.operator.predicate().comparison {
                        Comparison::Exists => _ = uses.tested.insert(&tag.key),
                        comparison => {
                            let can_match = uses.compared.entry(&tag.key).or_default();
                            *can_match = can_match.with(Probe::of(comparison, &tag.value, true).types);
                        }
                    }
                }
            }
        }
        let mut findings = Vec::new();
        for (event_type, uses) in &types {
            let counts = &census.types[*event_type];
            for name in uses.compared.keys() {
                // Without `@type`, a query means the types that have the name.
                if counts.fields.contains_key(*name) || uses.is_selected_by_type && !counts.has_more_fields {
                    let gaps = self.gaps_of(event_type, name, uses, counts, budget)?.into_iter();
                    findings.extend(gaps.filter(|(_, events)| *events > 0).map(|(json_type, events)| Gap {
                        event_type: (*event_type).to_owned(),
                        field: (*name).to_owned(),
                        json_type,
                        events,
                    }));
                }
            }
        }
        Ok(findings)
    }

    /// Numbers of events by their unexpected JSON type, which is empty where they have no value.
    fn gaps_of(
        &self,
        event_type: &str,
        name: &str,
        uses: &Uses<'_>,
        counts: &TypeCounts,
        budget: &mut Budget,
    ) -> Result<Vec<(&'static str, u64)>, OverBudget> {
        let stored = |name: &str| counts.fields.get(name).copied().unwrap_or_default();
        let mut reach =
            |types| Search::new(Probe::of_types(types), budget).among(self.of_types([event_type]), name);
        let (field, is_described, mut gaps) =
            (stored(name), reach(Types::STRING)? > Reach::NoField, Vec::new());
        for (json_type, types, events) in [
            ("string", Types::STRING, field.strings),
            ("number", Types::NUMERIC, field.numbers),
            ("boolean", Types::BOOLEAN, field.booleans),
            ("null", Types::NULL, if uses.tested.contains(name) { 0 } else { field.nulls }),
        ] {
            let is_expected =
                if is_described { reach(types)? == Reach::Match } else { uses.compared[name].has(types) };
            gaps.extend((!is_expected).then_some((json_type, events)));
        }
        let names = match self.of_types([event_type]).next().filter(|_| is_described) {
            Some(schema) => schema.names_if_required(ROOT, name, budget)?,
            None => vec![name.to_owned()],
        };
        if !names.iter().all(|name| uses.tested.contains(&**name)) {
            let present = names.iter().map(|name| stored(name).events + stored(name).nulls);
            gaps.push(("", counts.events.saturating_sub(present.sum())));
        }
        Ok(gaps)
    }
}

impl Schema {
    /// Whether a `type` of the subschema, or of one of its parts, has `wanted`.
    fn names_type(&self, id: Id, wanted: Types, budget: &mut Budget) -> Result<bool, OverBudget> {
        budget.spend(1 + self.nodes[id].len())?;
        let is_own = matches!(*self.nodes[id], [Keyword::Type(types), ..] if types.has(wanted));
        let mut parts = self.nodes[id].iter().flat_map(Keyword::in_place);
        parts.try_fold(is_own, |found, part| Ok(found || self.names_type(part, wanted, budget)?))
    }

    /// The current and the former names of a field that every event must have, and those of its parents that may be null. None for
    /// another field.
    fn names_if_required(&self, id: Id, name: &str, budget: &mut Budget) -> Result<Vec<String>, OverBudget> {
        budget.enter()?;
        let (mut names, mut required) = (Vec::new(), &[][..]);
        for keyword in &self.nodes[id] {
            budget.spend(1)?;
            match keyword {
                Keyword::Type(types) if types.with(Types::NULL) != Types::OBJECT.with(Types::NULL) => break,
                Keyword::Required { names, when: None } => required = names,
                Keyword::AllOf(parts) => {
                    for part in parts {
                        names.extend(self.names_if_required(*part, name, budget)?);
                    }
                }
                Keyword::Properties(properties) => {
                    budget.spend(properties.named.len() + properties.former.len() + required.len())?;
                    for (index, (key, id)) in properties.named.iter().enumerate() {
                        let Some(rest) = name.strip_prefix(key).filter(|_| required.contains(key)) else {
                            continue;
                        };
                        let endings = match rest.strip_prefix('.') {
                            Some(rest) => {
                                let below = self.names_if_required(*id, rest, budget)?;
                                let is_nullable = self.names_type(*id, Types::NULL, budget)?;
                                let parent = (is_nullable && !below.is_empty()).then(String::new);
                                below.iter().map(|name| format!(".{name}")).chain(parent).collect()
                            }
                            // The counts cannot tell an empty array from a missing one.
                            None if rest.is_empty() && !self.names_type(*id, Types::ARRAY, budget)? => {
                                vec![String::new()]
                            }
                            None => Vec::new(),
                        };
                        let former =
                            properties.former.iter().filter(|(_, of)| *of == index).map(|(former, _)| former);
                        for key in former.chain([key]) {
                            budget.spend(endings.iter().map(|ending| 8 + key.len() + ending.len()).sum())?;
                            names.extend(endings.iter().map(|ending| format!("{key}{ending}")));
                        }
                    }
                }
                _ => {}
            }
        }
        budget.leave();
        names.sort();
        names.dedup();
        Ok(names)
    }
}
