//! What renames mean for conditions, indexes and erasures.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_proto::names::name_text;
use tidemark_state_machine::{
    IndexDefinition, IndexField,
    context::Missed,
    erasure::{Field, OtherNames, Request, Selection, covers, overlap},
    query::{Criterion, Operator, Query, Tag, fields::STORE_PREFIX},
};

use super::{
    Aliases, Names,
    spellings::{Beside, Spelling, type_tag},
};
use crate::{
    budget::{Budget, OverBudget},
    set::Schemas,
    slips::{field_tags, is_type},
};

/// The queries for missed events go through the log.
const MISSED_BYTES_MAX: usize = 256 << 10;

/// A field in words.
pub fn field_of(name: &str, event_type: &str) -> String {
    format!("{:.256} of {event_type:.256}", name_text(name))
}

impl Spelling<'_> {
    fn new_names(&self) -> impl Iterator<Item = String> {
        let event_type = self.changes_type().then(|| type_in_words(&self.event_type));
        event_type.into_iter().chain(self.keys.values().map(|key| field_of(key, &self.event_type)))
    }
}

fn type_in_words(event_type: &str) -> String {
    format!("the type {event_type:.256}")
}

/// How one query differs from what it means.
#[derive(Default)]
struct Misread {
    index: u32,
    /// The events that it means, and that no query of its request asks for.
    missed: Vec<Criterion>,
    /// The events that it matches, but does not mean.
    unmeant: Vec<Criterion>,
    /// The query without those; empty if there are none.
    narrowed: Vec<Criterion>,
    names: Names,
}

fn as_missed(observation_index: u32, criteria: Vec<Criterion>, replaces: bool) -> Option<Missed> {
    (!criteria.is_empty()).then(|| Missed {
        observation_index,
        query: Query { criteria }.into_canonical(),
        replaces,
    })
}

fn bytes_of(criterion: &Criterion) -> usize {
    criterion.tags.iter().map(|tag| 16 + tag.key.len() + tag.value.len()).sum()
}

impl Budget {
    /// The limit for [`Schemas::missed`].
    pub fn for_renames(queries: &[&Query]) -> Self {
        Self::full(queries.iter().flat_map(|query| &query.criteria).map(bytes_of).sum())
    }
}

impl Schemas {
    /// The events that each of `queries` misses, or matches only because a negation lacks a name; with those names, in words.
    ///
    /// # Errors
    /// They have too many spellings.
    pub fn missed(
        &self,
        queries: &[&Query],
        budget: &mut Budget,
    ) -> Result<Vec<(Missed, BTreeSet<String>)>, OverBudget> {
        let misread = self.misread(queries, budget)?.into_iter();
        Ok(misread
            .filter_map(|one| {
                Some((as_missed(one.index, [one.missed, one.unmeant].concat(), false)?, one.names))
            })
            .collect())
    }

    /// What makes the queries of a `fire_if` match the events that they mean.
    ///
    /// # Errors
    /// They have too many spellings.
    pub fn corrections(&self, queries: &[&Query]) -> Result<Vec<Missed>, OverBudget> {
        let misread = self.misread(queries, &mut Budget::for_renames(queries))?.into_iter();
        Ok(misread
            .flat_map(|one| {
                [as_missed(one.index, one.missed, false), as_missed(one.index, one.narrowed, true)]
            })
            .flatten()
            .collect())
    }

    fn misread(&self, queries: &[&Query], budget: &mut Budget) -> Result<Vec<Misread>, OverBudget> {
        if !self.has_renames() {
            return Ok(Vec::new());
        }
        // A criterion is filed under the rarest of its comparisons, which all that are part of it have too.
        let criteria = || queries.iter().flat_map(|query| &query.criteria);
        let (mut beside, mut filed) = (Beside::new(), BTreeMap::<_, Vec<_>>::new());
        budget.spend(criteria().map(|criterion| criterion.tags.len()).sum())?;
        for criterion in criteria() {
            field_tags(criterion)
                .for_each(|tag| beside.entry((&tag.key, &tag.value)).or_default().push(criterion));
        }
        for criterion in criteria() {
            filed.entry(needed(criterion).min_by_key(|tag| beside[tag].len())).or_default().push(criterion);
        }
        let (mut all, mut bytes) = (Vec::new(), 0);
        for (index, query) in (0..).zip(queries) {
            let (mut found, mut unchanged) = (Misread { index, ..Misread::default() }, Vec::new());
            for criterion in &query.criteria {
                let with = |more: Vec<Tag>| Criterion { tags: [criterion.tags.clone(), more].concat() };
                // It is true unless another criterion asks for the events anyway.
                let mut is_news =
                    |spelling: Option<&Spelling<'_>>, spelt: &Criterion, budget: &mut Budget| {
                        for other in
                            needed(spelt).map(Some).chain([None]).filter_map(|tag| filed.get(&tag)).flatten()
                        {
                            budget.spend(1 + other.tags.len() * spelt.tags.len() / 4)?;
                            // A broader query has a position of its own, and its reader may ignore these events.
                            let is_own = query.criteria.as_ptr_range().contains(&std::ptr::from_ref(*other));
                            if spelling.is_some_and(|spelling| {
                                (is_own || spelling.is_named_in(other)) && spelling.is_part_of(spelt, other)
                            }) {
                                return Ok(false);
                            }
                        }
                        bytes += bytes_of(spelt);
                        // A schema may have a name that no query can have.
                        (bytes <= MISSED_BYTES_MAX)
                            .then(|| (Query { criteria: vec![spelt.clone()] }).check().is_ok())
                            .ok_or(OverBudget)
                    };
                let mut left_out = Vec::new();
                for event_type in self.unmeant_types(criterion, budget)? {
                    let unmeant = with(vec![type_tag(Operator::Eq, event_type)]);
                    if is_news(None, &unmeant, budget)? {
                        found.names.insert(type_in_words(event_type));
                        found.unmeant.push(unmeant);
                        left_out.push(type_tag(Operator::Ne, event_type));
                    }
                }
                for spelling in self.spellings(criterion, &beside, Aliases::OnceStored, budget)? {
                    if !spelling.keys.is_empty() || spelling.changes_type() {
                        let spelt = spelling.criterion();
                        if is_news(Some(&spelling), &spelt, budget)? {
                            found.names.extend(spelling.new_names());
                            found.missed.push(spelt);
                        }
                    } else if self.negates_unaware(&spelling, budget)?
                        && is_news(None, &spelling.criterion(), budget)?
                    {
                        for tag in spelling.ruled_out() {
                            found.names.insert(field_of(&tag.key, &spelling.event_type));
                            let unmeant = with(vec![spelling.type_tag(), tag]);
                            found.unmeant.extend(is_news(None, &unmeant, budget)?.then_some(unmeant));
                        }
                        found.narrowed.push(spelling.criterion());
                        left_out.push(type_tag(Operator::Ne, &spelling.event_type));
                    }
                }
                if left_out.is_empty() {
                    unchanged.push(criterion);
                } else if !criterion.tags.iter().any(|tag| is_type(tag) && tag.operator == Operator::Eq) {
                    found.narrowed.push(with(left_out));
                }
            }
            if !found.narrowed.is_empty() {
                found.narrowed.extend(unchanged.into_iter().cloned());
            }
            all.push(found);
        }
        Ok(all)
    }

    /// The names that `query` would need to miss nothing, in words.
    pub fn lacking_names(&self, query: &Query) -> BTreeSet<String> {
        match self.missed(&[query], &mut Budget::for_renames(&[query])) {
            Ok(missed) => missed.into_iter().flat_map(|(_, names)| names).collect(),
            Err(_) => Names::from(["more names than can be listed".to_owned()]),
        }
    }

    /// The indexes that do under other names what `index` does, unless one of `present` does that. They have its name.
    ///
    /// # Errors
    /// It has too many spellings.
    pub fn counterparts(
        &self,
        index: &IndexDefinition,
        present: &[IndexDefinition],
    ) -> Result<Vec<IndexDefinition>, OverBudget> {
        let everything = [Criterion { tags: Vec::new() }];
        let fields = index.fields.iter().filter(|field| !field.key.starts_with(STORE_PREFIX));
        let fields =
            fields.map(|field| Tag { key: field.key.clone(), operator: Operator::Eq, value: String::new() });
        let (mut wanted, budget) = (BTreeMap::<_, Vec<_>>::new(), &mut Budget::full(0));
        for condition in index.condition.as_ref().map_or(&everything[..], |query| &query.criteria) {
            let served = Criterion { tags: condition.tags.iter().cloned().chain(fields.clone()).collect() };
            for spelling in self.spellings(&served, &Beside::new(), Aliases::OnceStored, budget)? {
                let keys =
                    index.fields.iter().map(|field| spelling.keys.get(&*field.key).unwrap_or(&field.key));
                let (keys, spelt) = (Vec::from_iter(keys.cloned()), spelling.criterion());
                let serves = |other: &IndexDefinition| {
                    let mut conditions =
                        other.condition.as_ref().map_or(&everything[..], |query| &query.criteria).iter();
                    other.fields.iter().map(|field| &field.key).eq(&keys)
                        && other.holds_as_much_as(index)
                        && conditions.any(|needed| {
                            needed.tags.iter().all(|tag| spelt.tags.iter().any(|own| own.implies(tag)))
                        })
                };
                budget.spend(present.len())?;
                if spelling.new_names().next().is_some() && !present.iter().any(serves) {
                    let tags = condition
                        .tags
                        .iter()
                        .map(|tag| if is_type(tag) { spelling.type_tag() } else { spelling.tag(tag) });
                    wanted.entry(keys).or_default().push(Criterion { tags: tags.collect() });
                }
            }
        }
        let definition = |(keys, criteria): (Vec<String>, _)| IndexDefinition {
            name: index.name.clone(),
            fields: keys
                .into_iter()
                .zip(&index.fields)
                .map(|(key, own)| IndexField { key, ..*own })
                .collect(),
            condition: index.condition.as_ref().map(|_| Query { criteria }.into_canonical()),
            holds_events: index.holds_events,
        };
        Ok(wanted.into_iter().map(definition).collect())
    }

    /// What an erasure means in the types that have renames.
    ///
    /// # Errors
    /// It has too many spellings.
    pub fn for_erasure(&self, request: &Request) -> Result<OtherNames, OverBudget> {
        let (mut found, budget) = (OtherNames::default(), &mut Budget::for_renames(&[&request.query]));
        let mut by_type = BTreeMap::from_iter(self.renamed.iter().map(|name| (name.clone(), Vec::new())));
        for criterion in &request.query.criteria {
            found
                .listed
                .extend(self.unmeant_types(criterion, budget)?.into_iter().map(|name| type_in_words(name)));
            for spelling in self.spellings(criterion, &Beside::new(), Aliases::All, budget)? {
                found.listed.extend(
                    spelling
                        .new_names()
                        .chain(spelling.ruled_out().map(|tag| field_of(&tag.key, &spelling.event_type))),
                );
                by_type.entry(spelling.event_type.clone()).or_default().push(spelling.criterion());
            }
        }
        for (event_type, criteria) in by_type {
            let (types, mut selection) = (self.type_names(&event_type, budget)?, request.selection.clone());
            let Selection { fields, all_except } = &mut selection;
            for (fields, keeps) in
                [(fields, false), (all_except, true)].into_iter().filter(|_| !criteria.is_empty())
            {
                for Field { name, prefix } in fields.clone() {
                    let names = self.field_names(&types, &name, true, Aliases::All, budget)?.into_iter();
                    for other in names.map(|name| Field { name, prefix: prefix.clone() }) {
                        budget.spend(fields.len() + other.name.len())?;
                        if !fields.contains(&other)
                            && !other.name.is_empty()
                            && !other.name.starts_with(STORE_PREFIX)
                        {
                            let words = field_of(&other.name, &event_type);
                            let back = self.field_names(&types, &other.name, true, Aliases::All, budget)?;
                            if covers(&other.name, &name) || !back.iter().any(|back| overlap(back, &name)) {
                                found.ambiguous.insert(format!(
                                    "{words} stays: it is another name of {:.256} in some events, and more or something else in others. Erase it separately",
                                    name_text(&name)
                                ));
                                if !keeps {
                                    continue;
                                }
                            }
                            found.listed.insert(words);
                            fields.push(other);
                        }
                    }
                }
                for Field { name, .. } in &*fields {
                    for moved in self.moved_out(&types, name, budget)? {
                        budget.spend(fields.len())?;
                        if !fields.iter().any(|field| overlap(&field.name, &moved)) {
                            found.ambiguous.insert(format!(
                                "{} was a part of {:.256}, and stays {}. Erase it separately",
                                field_of(&moved, &event_type),
                                name_text(name),
                                if keeps { "there in older events" } else { "in newer events" }
                            ));
                        }
                    }
                }
            }
            for name in &request.release {
                found.released.extend(self.field_names(&types, name, true, Aliases::All, budget)?);
            }
            found.of_types.insert(event_type, (Query { criteria }, selection));
        }
        Ok(found)
    }
}

fn needed(criterion: &Criterion) -> impl Iterator<Item = (&str, &str)> {
    field_tags(criterion).filter(|tag| !tag.operator.predicate().negated).map(|tag| (&*tag.key, &*tag.value))
}
