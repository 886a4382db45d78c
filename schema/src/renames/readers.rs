//! What renames mean for conditions, indexes and erasures.

use std::collections::{BTreeMap, BTreeSet};

use tidemark_proto::query_text::name_text;
use tidemark_state_machine::{
    IndexDefinition, IndexField,
    context::Missed,
    erasure::{Field, OtherNames, Request, Selection},
    query::{Criterion, Operator, Query, Tag, fields::STORE_PREFIX},
};

use super::{
    Names,
    spellings::{Beside, Spelling},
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
        let event_type = self.changes_type().then(|| format!("the type {:.256}", self.event_type));
        event_type.into_iter().chain(self.keys.values().map(|key| field_of(key, &self.event_type)))
    }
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
    /// The events that each of `queries` means, but that none of them asks for; with the names that it lacks, in words.
    ///
    /// # Errors
    /// They have too many spellings.
    pub fn missed(
        &self,
        queries: &[&Query],
        budget: &mut Budget,
    ) -> Result<Vec<(Missed, BTreeSet<String>)>, OverBudget> {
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
        for (observation_index, query) in (0..).zip(queries) {
            let (mut criteria, mut names) = (Vec::new(), Names::new());
            for criterion in &query.criteria {
                'spellings: for spelling in self.spellings(criterion, &beside, budget)? {
                    if spelling.keys.is_empty() && !spelling.changes_type() {
                        continue;
                    }
                    let spelt = spelling.criterion();
                    for other in
                        needed(&spelt).map(Some).chain([None]).filter_map(|tag| filed.get(&tag)).flatten()
                    {
                        budget.spend(1 + other.tags.len() * spelt.tags.len() / 4)?;
                        if spelling.is_part_of(&spelt, other) {
                            continue 'spellings;
                        }
                    }
                    // A schema may have a name that no query can have.
                    if (Query { criteria: vec![spelt.clone()] }).check().is_ok() {
                        bytes += bytes_of(&spelt);
                        (bytes <= MISSED_BYTES_MAX).then_some(()).ok_or(OverBudget)?;
                        names.extend(spelling.new_names());
                        criteria.push(spelt);
                    }
                }
            }
            if !criteria.is_empty() {
                all.push((Missed { observation_index, query: Query { criteria }.into_canonical() }, names));
            }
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
            for spelling in self.spellings(&served, &Beside::new(), budget)? {
                let keys =
                    index.fields.iter().map(|field| spelling.keys.get(&*field.key).unwrap_or(&field.key));
                let (keys, spelt) = (Vec::from_iter(keys.cloned()), spelling.criterion());
                let serves = |other: &IndexDefinition| {
                    let mut conditions =
                        other.condition.as_ref().map_or(&everything[..], |query| &query.criteria).iter();
                    other.fields.iter().map(|field| &field.key).eq(&keys)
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
            for spelling in self.spellings(criterion, &Beside::new(), budget)? {
                found.listed.extend(spelling.new_names());
                by_type.entry(spelling.event_type.clone()).or_default().push(spelling.criterion());
            }
        }
        for (event_type, criteria) in by_type {
            let (types, mut selection) = (self.type_names(&event_type, budget)?, request.selection.clone());
            let Selection { fields, all_except } = &mut selection;
            for fields in [fields, all_except].into_iter().filter(|_| !criteria.is_empty()) {
                for Field { name, prefix } in fields.clone() {
                    let names = self.field_names(&types, &name, budget)?.into_iter();
                    for other in names.map(|name| Field { name, prefix: prefix.clone() }) {
                        budget.spend(fields.len() + other.name.len())?;
                        if !fields.contains(&other)
                            && !other.name.is_empty()
                            && !other.name.starts_with(STORE_PREFIX)
                        {
                            found.listed.insert(field_of(&other.name, &event_type));
                            fields.push(other);
                        }
                    }
                }
            }
            for name in &request.release {
                found.released.extend(self.field_names(&types, name, budget)?);
            }
            found.of_types.insert(event_type, (Query { criteria }, selection));
        }
        Ok(found)
    }
}

fn needed(criterion: &Criterion) -> impl Iterator<Item = (&str, &str)> {
    field_tags(criterion).filter(|tag| !tag.operator.predicate().negated).map(|tag| (&*tag.key, &*tag.value))
}
