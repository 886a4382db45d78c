//! Spells a criterion in the other names of its types and fields.

use std::{collections::BTreeMap, iter::once, rc::Rc};

use tidemark_state_machine::{
    erasure::{covers, overlap},
    query::{Comparison, Criterion, Operator, Predicate, Tag, fields::StoreField},
};

use super::{Aliases, Names};
use crate::{
    budget::{Budget, OverBudget},
    set::Schemas,
    slips::{allows, field_tags, is_type},
};

/// A criterion for one name of a type, and one name of each field that it needs.
pub(super) struct Spelling<'c> {
    pub(super) original: &'c Criterion,
    pub(super) event_type: String,
    /// The keys that it replaces.
    pub(super) keys: BTreeMap<&'c str, String>,
    /// The other names of each key, without those that the criterion has itself.
    others: Rc<BTreeMap<&'c str, Names>>,
}

/// The criteria of one request, by the name and the value of each of their comparisons.
pub(super) type Beside<'c> = BTreeMap<(&'c str, &'c str), Vec<&'c Criterion>>;

fn selects(criterion: &Criterion, event_type: &str) -> bool {
    criterion.tags.iter().all(|tag| !is_type(tag) || allows(tag, event_type))
}

fn is_negated(tag: &Tag) -> bool {
    tag.operator.predicate().negated
}

fn is_test(tag: &Tag) -> bool {
    tag.operator.predicate().comparison == Comparison::Exists
}

fn root(name: &str) -> &str {
    name.split_once('.').map_or(name, |(root, _)| root)
}

pub(super) fn type_tag(operator: Operator, event_type: &str) -> Tag {
    Tag { key: StoreField::EventType.key().to_owned(), operator, value: event_type.to_owned() }
}

fn excludes(tag: &Tag) -> bool {
    is_negated(tag) != (tag.operator.predicate().comparison == Comparison::Ne)
}

fn with_key(tag: &Tag, key: &str) -> Tag {
    let operator = Predicate { by_name: true, ..tag.operator.predicate() }.into();
    Tag { key: key.to_owned(), operator, value: tag.value.clone() }
}

impl Schemas {
    /// All spellings for the types that have renames, including those that change nothing.
    pub(super) fn spellings<'c>(
        &self,
        criterion: &'c Criterion,
        beside: &Beside<'_>,
        aliases: Aliases,
        budget: &mut Budget,
    ) -> Result<Vec<Spelling<'c>>, OverBudget> {
        let weight: usize = criterion.tags.iter().map(|tag| 4 + (tag.key.len() + tag.value.len()) / 16).sum();
        let mut spellings = Vec::new();
        for event_type in self.meant_types(criterion, budget)? {
            let (types, mut others) = (self.type_names(&event_type, budget)?, BTreeMap::<_, Names>::new());
            let (mut linked, mut roots) = (Vec::new(), Names::new());
            for tag in field_tags(criterion) {
                // Another criterion may spell the field with an alias, even if this one need not.
                let mut names = self.field_names(&types, &tag.key, is_test(tag), Aliases::All, budget)?;
                roots.extend(names.iter().filter(|_| names.len() > 1).map(|name| root(name).to_owned()));
                if self.has_aliases && aliases != Aliases::All && names.len() > 1 {
                    names = self.field_names(&types, &tag.key, is_test(tag), aliases, budget)?;
                }
                names.remove(&tag.key);
                budget.spend(names.len() * weight)?;
                linked.push((tag, names));
            }
            // It asks the same, apart from how it spells the renamed fields.
            let is_alike = |other: &Criterion| {
                let is_respelt = |tag: &Tag| {
                    roots.contains(root(&tag.key))
                        && (is_negated(tag)
                            || is_test(tag)
                            || field_tags(criterion).any(|own| own.value == tag.value))
                };
                selects(other, &event_type)
                    && other
                        .tags
                        .iter()
                        .all(|tag| is_type(tag) || criterion.tags.contains(tag) || is_respelt(tag))
            };
            for (tag, mut names) in linked {
                // A request that compares both names with this value knows the rename.
                for name in names.clone() {
                    for other in beside.get(&(&*name, &*tag.value)).into_iter().flatten() {
                        budget.spend(1 + other.tags.len() * criterion.tags.len() / 4)?;
                        if is_alike(other) {
                            names.remove(&name);
                            break;
                        }
                    }
                }
                let shared = field_tags(criterion).filter(|own| overlap(&own.key, &tag.key));
                let related =
                    shared.filter_map(|own| beside.get(&(&*own.key, &*own.value))).flatten().copied();
                for other in once(criterion).chain(related) {
                    if names.is_empty() {
                        break;
                    }
                    budget.spend(1 + (names.len() + criterion.tags.len()) * other.tags.len() / 4)?;
                    if !std::ptr::eq(other, criterion) && !is_alike(other) {
                        continue;
                    }
                    // Whoever has written both names has also said how they relate.
                    names.retain(|name| {
                        !field_tags(other).any(|Tag { key, .. }| {
                            key == name || overlap(key, name) && !overlap(key, &tag.key)
                        })
                    });
                }
                others.entry(&*tag.key).or_default().append(&mut names);
            }
            others.retain(|_, names| !names.is_empty());
            let mut choices = vec![BTreeMap::new()];
            let is_needed = |key: &str| field_tags(criterion).any(|tag| tag.key == key && !is_negated(tag));
            for (key, names) in others.iter().filter(|(key, _)| is_needed(key)) {
                for (index, name) in
                    (0..choices.len()).flat_map(|index| names.iter().map(move |name| (index, name)))
                {
                    let mut choice = choices[index].clone();
                    choice.insert(*key, name.clone());
                    budget.spend(weight + choice.values().map(|name| 8 + name.len() / 16).sum::<usize>())?;
                    choices.push(choice);
                }
            }
            let names: usize = others.values().flatten().map(|name| weight + name.len() / 16).sum();
            let negations = field_tags(criterion).filter(|tag| is_negated(tag)).count().min(1);
            budget.spend(weight + choices.len() * names * negations / criterion.tags.len().max(1))?;
            let others = Rc::new(others);
            spellings.extend(choices.into_iter().map(|keys| Spelling {
                original: criterion,
                event_type: event_type.clone(),
                keys,
                others: Rc::clone(&others),
            }));
        }
        Ok(spellings)
    }

    /// Whether a negation lacks a name. A name does not count if the criterion requires the field under another one.
    pub(super) fn negates_unaware(
        &self,
        spelling: &Spelling<'_>,
        budget: &mut Budget,
    ) -> Result<bool, OverBudget> {
        let mut lacking = Vec::from_iter(spelling.ruled_out());
        for required in field_tags(spelling.original).filter(|tag| !is_negated(tag)) {
            if lacking.is_empty() {
                break;
            }
            let types = self.type_names(&spelling.event_type, budget)?;
            let mut hidden = self.field_names(&types, &required.key, false, Aliases::All, budget)?;
            hidden.remove(&required.key);
            budget.spend(hidden.len() * lacking.len())?;
            lacking.retain(|tag| !hidden.iter().any(|name| overlap(name, &tag.key)));
        }
        Ok(!lacking.is_empty())
    }

    /// The types that `criterion` selects although it excludes another of their names.
    pub(super) fn unmeant_types(
        &self,
        criterion: &Criterion,
        budget: &mut Budget,
    ) -> Result<Vec<&String>, OverBudget> {
        if !criterion.tags.iter().any(|tag| is_type(tag) && excludes(tag)) {
            return Ok(Vec::new());
        }
        let meant = self.meant_types(criterion, budget)?;
        budget.spend(self.renamed.len() * criterion.tags.len())?;
        Ok(self.renamed.iter().filter(|name| selects(criterion, name) && !meant.contains(*name)).collect())
    }

    fn meant_types(&self, criterion: &Criterion, budget: &mut Budget) -> Result<Names, OverBudget> {
        let (tags, mut meant) =
            (Vec::from_iter(criterion.tags.iter().filter(|tag| is_type(tag))), Names::new());
        let named = tags.iter().find(|tag| tag.operator == Operator::Eq);
        let candidates = match named {
            Some(tag) => Vec::from_iter(self.renamed.get(&tag.value)),
            None => Vec::from_iter(&self.renamed),
        };
        budget.spend(candidates.len() * (1 + tags.len()))?;
        for name in candidates.into_iter().filter(|name| tags.iter().all(|tag| allows(tag, name))) {
            let mut names = self.type_names(name, budget)?;
            let all = names.len();
            budget.spend(all * tags.len())?;
            names.retain(|name| tags.iter().all(|tag| !excludes(tag) || allows(tag, name)));
            if named.is_some() || names.len() == all {
                meant.append(&mut names);
            }
        }
        Ok(meant)
    }
}

impl Spelling<'_> {
    pub(super) fn changes_type(&self) -> bool {
        !selects(self.original, &self.event_type)
    }

    pub(super) fn type_tag(&self) -> Tag {
        type_tag(Operator::Eq, &self.event_type)
    }

    /// What the negations of the criterion rule out under other names.
    pub(super) fn ruled_out(&self) -> impl Iterator<Item = Tag> {
        field_tags(self.original).filter(|tag| is_negated(tag)).flat_map(|tag| {
            let operator = Predicate { by_name: true, negated: false, ..tag.operator.predicate() }.into();
            let names = self.others.get(&*tag.key).into_iter().flatten();
            names.map(move |name| Tag { key: name.clone(), operator, value: tag.value.clone() })
        })
    }

    /// `tag` under the chosen name.
    pub(super) fn tag(&self, tag: &Tag) -> Tag {
        self.keys.get(&*tag.key).map_or_else(|| tag.clone(), |key| with_key(tag, key))
    }

    /// As in the clients, another name counts only in an event that lacks the one which the criterion has.
    pub(super) fn criterion(&self) -> Criterion {
        let mut tags = vec![self.type_tag()];
        for tag in self.original.tags.iter().filter(|tag| !is_type(tag)) {
            tags.push(self.tag(tag));
            let others = self.others.get(&*tag.key).filter(|_| is_negated(tag)).into_iter().flatten();
            tags.extend(others.map(|key| with_key(tag, key)));
        }
        let operator = Predicate { comparison: Comparison::Exists, by_name: true, negated: true }.into();
        let replaced = self.keys.iter().filter(|(own, chosen)| !covers(own, chosen));
        tags.extend(replaced.map(|(own, _)| Tag { key: (*own).to_owned(), operator, value: String::new() }));
        Criterion { tags }
    }

    /// Whether `other` has the names that this spelling brings in.
    pub(super) fn is_named_in(&self, other: &Criterion) -> bool {
        (!self.changes_type() || other.tags.iter().any(|tag| is_type(tag) && tag.value == self.event_type))
            && self.keys.values().all(|key| field_tags(other).any(|tag| overlap(&tag.key, key)))
    }

    /// Whether `other` asks for the events of `spelt`, which is [`criterion`](Self::criterion). It may prefer further names.
    pub(super) fn is_part_of(&self, spelt: &Criterion, other: &Criterion) -> bool {
        let prefers = |tag: &Tag| {
            let mut names =
                self.others.iter().flat_map(|(own, names)| names.iter().map(String::as_str).chain([*own]));
            tag.operator.as_str() == "not exists"
                && names.any(|name| covers(&tag.key, name))
                && !spelt.tags.iter().any(|own| !is_negated(own) && covers(&tag.key, &own.key))
        };
        other.tags.iter().all(|tag| {
            let is_same = |own: &Tag| {
                (&own.key, &own.value, own.operator.as_str()) == (&tag.key, &tag.value, tag.operator.as_str())
            };
            if is_type(tag) {
                allows(tag, &self.event_type)
            } else {
                spelt.tags.iter().any(is_same) || prefers(tag)
            }
        })
    }
}
