//! Finds the comparisons of queries that no event of the declared types can match.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_state_machine::{
    query::{
        Comparison, Criterion, Operand, Operator, Query, Tag, Value,
        fields::{STORE_PREFIX, StoreField},
    },
    read::Census,
};

use crate::{
    budget::{Budget, OverBudget},
    json::Json,
    model::{Schema, Types},
    names::{LISTED_MAX, Probe, Reach, Search},
    set::Schemas,
};

const SCALARS: Types = Types::STRING.with(Types::NUMERIC).with(Types::BOOLEAN);

/// A mistake in a query. It has no `Debug`, because its tag has a value.
#[non_exhaustive]
pub struct Slip<'q> {
    /// The index of the query.
    pub query: usize,
    /// The comparison.
    pub tag: &'q Tag,
    /// What is wrong with it.
    pub kind: SlipKind,
    /// The types that it is applied to.
    pub types: Vec<String>,
    /// The types, names or values that would be right.
    pub known: BTreeSet<String>,
}

/// What is wrong with a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlipKind {
    /// No such type was declared.
    UnknownType,
    /// None of the selected types has the name, but these others do.
    UnknownName(Vec<String>),
    /// No selected type has both the name and these others of its criterion.
    Apart(Vec<String>),
    /// The name is that of an object.
    Object,
    /// The value is in an object or an array, which a root key does not enter.
    Nested,
    /// The field cannot have the value. Unless it is an enum, this says what it is, such as "a number".
    Value(String),
}

pub(crate) fn is_type(tag: &Tag) -> bool {
    tag.key == StoreField::EventType.key()
}

/// The entries of `types` that the comparisons of the event type among `tags` allow.
pub(crate) fn selected<'t, T>(
    types: &'t BTreeMap<String, T>,
    tags: &[Tag],
    budget: &mut Budget,
) -> Result<Vec<&'t str>, OverBudget> {
    let tags = || tags.iter().filter(|tag| is_type(tag));
    let mut names = match tags().find(|tag| tag.operator == Operator::Eq) {
        Some(tag) => Vec::from_iter(types.get_key_value(&tag.value).map(|(name, _)| &**name)),
        None => {
            budget.spend(types.len())?;
            types.keys().map(String::as_str).collect()
        }
    };
    for tag in tags() {
        budget.spend(names.len())?;
        names.retain(|name| allows(tag, name));
    }
    Ok(names)
}

/// Whether a comparison of the event type holds for `event_type`.
pub(crate) fn allows(tag: &Tag, event_type: &str) -> bool {
    Value::Text(event_type.into()).holds(tag.operator, &Operand::new(&tag.value))
}

pub(crate) fn field_tags(criterion: &Criterion) -> impl Iterator<Item = &Tag> {
    criterion.tags.iter().filter(|tag| !tag.key.starts_with(STORE_PREFIX))
}

fn probe_of(tag: &Tag) -> Probe<'_> {
    let predicate = tag.operator.predicate();
    Probe::of(predicate.comparison, &tag.value, predicate.by_name)
}

impl Schemas {
    /// Whether `queries` have a [slip](Self::slip).
    ///
    /// # Errors
    /// The budget is used up.
    pub fn has_slip<'q>(
        &self,
        queries: impl Iterator<Item = &'q Query>,
        budget: &mut Budget,
    ) -> Result<bool, OverBudget> {
        Ok(self.first_slip(queries, budget)?.is_some())
    }

    /// The first mistake that is certain. Each query must have its names in its own types. A value need only be possible in one
    /// of the queries: a model of the latest event sends a condition for each of its types, and their enums may differ.
    pub fn slip<'q>(&self, queries: impl Iterator<Item = &'q Query>) -> Option<Slip<'q>> {
        let mut slip = self.first_slip(queries, &mut Budget::full(0)).ok()??;
        let probe = Probe { by_name: true, ..probe_of(slip.tag) };
        // Without a suggestion it is still a mistake.
        let _ = self.explain(&mut slip, probe, &mut Budget::full(0));
        Some(slip)
    }

    /// The mistake in the field of an index or in the key of an order, given as a test that it exists. `query` selects the events.
    pub fn slip_of_field<'q>(&self, tag: &'q Tag, query: Option<&Query>) -> Option<Slip<'q>> {
        let (mut types, budget) = (BTreeSet::new(), &mut Budget::full(0));
        for criterion in query.map_or(&[Criterion { tags: Vec::new() }][..], |query| &query.criteria) {
            types.extend(selected(&self.types, &criterion.tags, budget).ok()?);
        }
        let probe = Probe { by_name: tag.operator.predicate().by_name, ..Probe::of_types(SCALARS) };
        let mut reach = |probe| Search::new(probe, budget).among(self.of_types(&types), &tag.key).ok();
        let kind = match (reach(probe)?, reach(Probe::of_types(SCALARS))?) {
            _ if types.is_empty() || tag.key.starts_with(STORE_PREFIX) => return None,
            (Reach::Match, _) | (_, Reach::Null | Reach::OtherValue) => return None,
            (_, Reach::Match) => SlipKind::Nested,
            (_, Reach::NoField) => SlipKind::UnknownName(Vec::new()),
            (_, Reach::Object) => SlipKind::Object,
        };
        let mut slip = Slip {
            query: 0,
            tag,
            kind,
            types: types.into_iter().map(str::to_owned).collect(),
            known: BTreeSet::new(),
        };
        let _ = self.explain(&mut slip, Probe::of_types(SCALARS), budget);
        Some(slip)
    }

    fn first_slip<'q>(
        &self,
        queries: impl Iterator<Item = &'q Query>,
        budget: &mut Budget,
    ) -> Result<Option<Slip<'q>>, OverBudget> {
        let queries = Vec::from_iter(queries.enumerate());
        let mut slip = self.slip_among(&queries, true, budget)?;
        for &(index, query) in queries.iter().filter(|_| !self.is_legacy) {
            if slip.is_none() && queries.len() > 1 {
                slip = self.slip_among(&[(index, query)], false, budget)?;
            }
            if slip.is_none() {
                slip = self.names_apart(index, query, budget)?;
            }
        }
        Ok(slip)
    }

    /// A comparison that stands only in criteria whose names no single type has.
    fn names_apart<'q>(
        &self,
        index: usize,
        query: &'q Query,
        budget: &mut Budget,
    ) -> Result<Option<Slip<'q>>, OverBudget> {
        let needed = |criterion| field_tags(criterion).filter(|tag| !tag.operator.predicate().negated);
        if query.criteria.iter().all(|criterion| needed(criterion).nth(1).is_none()) {
            return Ok(None);
        }
        let (mut possible, mut impossible) = (BTreeSet::new(), Vec::new());
        'criteria: for criterion in &query.criteria {
            let types = selected(&self.types, &criterion.tags, budget)?;
            'types: for name in &types {
                for tag in needed(criterion) {
                    if Search::new(probe_of(tag), budget).among(self.of_types([name]), &tag.key)?
                        == Reach::NoField
                    {
                        continue 'types;
                    }
                }
                possible.extend(needed(criterion));
                continue 'criteria;
            }
            impossible.extend((!types.is_empty()).then_some(criterion));
        }
        Ok(impossible.into_iter().find_map(|criterion| {
            let tag = needed(criterion).find(|tag| !possible.contains(tag))?;
            let others = Vec::from_iter(
                needed(criterion).map(|other| other.key.clone()).filter(|key| *key != tag.key),
            );
            let kind = (!others.is_empty()).then_some(SlipKind::Apart(others))?;
            Some(Slip { query: index, tag, kind, types: Vec::new(), known: BTreeSet::new() })
        }))
    }

    /// A comparison that no type allows which any of `queries` applies it to.
    fn slip_among<'q>(
        &self,
        queries: &[(usize, &'q Query)],
        checks_values: bool,
        budget: &mut Budget,
    ) -> Result<Option<Slip<'q>>, OverBudget> {
        let slip = |query, tag, kind, types| Some(Slip { query, tag, kind, types, known: BTreeSet::new() });
        let mut compared = BTreeMap::new();
        for &(index, query) in queries {
            if let Some(tag) = query.tags().find(|tag| self.is_unknown_type(tag)) {
                return Ok(slip(index, tag, SlipKind::UnknownType, Vec::new()));
            }
            for criterion in &query.criteria {
                let types = selected(&self.types, &criterion.tags, budget)?;
                // `(@type=A or @type=B) and @type!=B` leaves a criterion without types.
                for tag in field_tags(criterion).filter(|_| !types.is_empty()) {
                    budget.spend(2 * types.len())?;
                    compared.entry(tag).or_insert((index, BTreeSet::new())).1.extend(types.iter().copied());
                }
            }
        }
        for (tag, (index, types)) in compared {
            let kind = match Search::new(probe_of(tag), budget).among(self.of_types(&types), &tag.key)? {
                Reach::Match => continue,
                Reach::NoField => SlipKind::UnknownName(Vec::new()),
                Reach::Object => SlipKind::Object,
                Reach::Null | Reach::OtherValue if !checks_values => continue,
                Reach::Null | Reach::OtherValue => SlipKind::Value(String::new()),
            };
            return Ok(slip(index, tag, kind, types.into_iter().map(str::to_owned).collect()));
        }
        Ok(None)
    }

    fn is_unknown_type(&self, tag: &Tag) -> bool {
        let next = || self.types.range::<String, _>(&tag.value..).next().map(|(name, _)| name);
        is_type(tag)
            && match tag.operator.predicate().comparison {
                Comparison::Eq | Comparison::Ne => next() != Some(&tag.value),
                Comparison::Prefix => !next().is_some_and(|name| name.starts_with(&tag.value)),
                _ => false,
            }
    }

    pub(crate) fn of_types(
        &self,
        names: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> impl Iterator<Item = &Schema> {
        let types = names.into_iter().filter_map(|name| self.types.get(name.as_ref()));
        types.flat_map(|known| known.all.iter().rev()).map(|schema| &**schema)
    }

    fn has_name(&self, event_type: &str, name: &str, budget: &mut Budget) -> Result<bool, OverBudget> {
        let probe = Probe::of_types(SCALARS);
        Ok(Search::new(probe, budget).among(self.of_types([event_type]), name)? == Reach::Match)
    }

    fn explain(&self, slip: &mut Slip<'_>, probe: Probe<'_>, budget: &mut Budget) -> Result<(), OverBudget> {
        let name = &slip.tag.key;
        let mut search = Search::new(probe, budget);
        if search.among(self.of_types(&slip.types), name)? == Reach::Match {
            slip.kind = SlipKind::Nested;
        }
        match &mut slip.kind {
            SlipKind::Nested | SlipKind::Apart(_) => {}
            SlipKind::UnknownType => slip.known.extend(self.types.keys().take(LISTED_MAX).cloned()),
            SlipKind::Value(types) => {
                *types = search.types.in_words();
                let values =
                    search.enums.into_iter().flatten().take(LISTED_MAX).filter(|value| **value != Json::Null);
                let text = |value: &Json<'_>| {
                    if let Json::String(text) = value { text.to_string() } else { value.to_string() }
                };
                slip.known.extend(values.map(text));
            }
            SlipKind::Object => {
                let listed = self
                    .of_types(&slip.types)
                    .try_for_each(|schema| schema.list_names(&mut slip.known, budget));
                slip.known.retain(|known| known.strip_prefix(name).is_some_and(|rest| rest.starts_with('.')));
                listed?;
            }
            SlipKind::UnknownName(others) => {
                self.of_types(&slip.types)
                    .try_for_each(|schema| schema.list_names(&mut slip.known, budget))?;
                for other in self.declared() {
                    others.extend(self.has_name(other, name, budget)?.then(|| other.clone()));
                }
            }
        }
        Ok(())
    }

    /// The counted types that have no schema, and the counted names that no schema of their type has.
    pub fn unknown_in<'c>(&self, census: &'c Census) -> Vec<(&'c str, Option<&'c str>)> {
        let (mut unknown, mut budget) = (Vec::new(), Budget::full(census.bytes / 16));
        for (event_type, counts) in &census.types {
            if !self.types.contains_key(event_type) {
                unknown.push((&**event_type, None));
                continue;
            }
            for (name, field) in &counts.fields {
                if field.events > 0 && self.has_name(event_type, name, &mut budget) != Ok(true) {
                    unknown.push((event_type, Some(&**name)));
                }
            }
        }
        unknown
    }
}
