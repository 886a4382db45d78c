//! A name and those that `x-formerly` links to it are one name (ADR 053).
//!
//! The other names of a name are its later ones, and all former ones of these. So two names that merge become one, and the two
//! parts of a split stay apart.

mod aliases;
mod readers;
mod spellings;

use std::collections::{BTreeMap, BTreeSet};

use tidemark_state_machine::erasure::covers;

use self::aliases::{AliasLinks, Aliases};
pub use self::readers::field_of;
use crate::{
    budget::{Budget, OverBudget},
    json::find,
    model::{Id, Keyword, Properties, ROOT, Schema},
    set::Schemas,
};

type Names = BTreeSet<String>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Later,
    /// Also to the fields that have moved out of an object.
    LaterWithParts,
    Former,
}

/// False only for a stored schema that has neither renames nor aliases. It compiles nothing.
pub fn may_rename(schema: &str) -> bool {
    schema.contains("x-formerly") || may_have_aliases(schema)
}

/// False only for a stored schema that has no aliases. What an alias means also depends on the other schemas of its type.
pub fn may_have_aliases(schema: &str) -> bool {
    schema.contains("x-alias-of")
}

/// `name` with its other names. `step` adds those that one rename leads to.
fn linked(
    name: &str,
    later: Direction,
    budget: &mut Budget,
    step: impl Fn(&str, Direction, &mut Vec<String>, &mut Budget) -> Result<(), OverBudget>,
) -> Result<Names, OverBudget> {
    let mut names = Names::from([name.to_owned()]);
    for direction in [later, Direction::Former] {
        let mut open = Vec::from_iter(std::mem::take(&mut names));
        while let Some(name) = open.pop() {
            budget.spend(2 + name.len() / 16)?;
            if !names.contains(&name) {
                step(&name, direction, &mut open, budget)?;
                names.insert(name);
            }
        }
    }
    Ok(names)
}

/// One key of a name, in an object that the keys before it lead to.
struct Key<'a> {
    /// All that describe the object.
    keywords: &'a [&'a Keyword],
    object: &'a Properties,
    /// Its place in the name. A key may contain dots.
    start: usize,
    end: usize,
}

impl Schema {
    /// Visits the keys of `name`, under their current and former names.
    fn visit_keys(
        &self,
        name: &str,
        budget: &mut Budget,
        mut visit: impl FnMut(Key<'_>, &mut Budget) -> Result<(), OverBudget>,
    ) -> Result<(), OverBudget> {
        let mut open = BTreeMap::<usize, Vec<Id>>::from([(0, vec![ROOT])]);
        while let Some((start, ids)) = open.pop_first() {
            let keywords = &self.describing(ids, true, budget)?;
            for object in keywords.iter().filter_map(|keyword| keyword.properties()) {
                for end in name[start..].match_indices('.').map(|(at, _)| start + at).chain([name.len()]) {
                    budget.spend(1 + (object.former.len() + object.patterns.len()) / 4 + name.len() / 128)?;
                    visit(Key { keywords, object, start, end }, budget)?;
                    if end < name.len() {
                        let key = &name[start..end];
                        let meant = object.meant_by(key).chain(object.stored_instead_of(key));
                        let named = Vec::from_iter(meant.map(|(_, id)| *id));
                        let unnamed = object.unnamed().filter(|_| named.is_empty());
                        open.entry(end + 1).or_default().extend(named.iter().copied().chain(unnamed));
                    }
                }
            }
        }
        Ok(())
    }

    /// `reused`: the places of the keys that are former names, and fields of their own again.
    fn rename(
        &self,
        name: &str,
        direction: Direction,
        reused: &BTreeSet<(usize, usize)>,
        found: &mut Vec<String>,
        budget: &mut Budget,
    ) -> Result<(), OverBudget> {
        self.visit_keys(name, budget, |Key { object, start, end, .. }, budget| {
            let key = &name[start..end];
            let others = match (direction, find(&object.named, key)) {
                (Direction::Former, Some(own)) => Vec::from_iter(
                    object.former.iter().filter(|(_, of)| *of == own).map(|(former, _)| former),
                ),
                _ if reused.contains(&(start, end)) => return Ok(()),
                (Direction::LaterWithParts, None) if end == name.len() => {
                    let parts = object.former.iter().filter(|(former, _)| covers(key, former));
                    parts.map(|(_, of)| &object.named[*of].0).collect()
                }
                (Direction::Later | Direction::LaterWithParts, None) => {
                    object.formerly(key).map(|(later, _)| later).collect()
                }
                _ => return Ok(()),
            };
            // `a`, formerly `a.b`, does not lead on to `a.b.b`.
            for other in
                others.into_iter().filter(|other| other.len() < key.len() || !covers(other, &name[start..]))
            {
                budget.spend(2 + (name.len() + other.len()) / 16)?;
                found.push(format!("{}{other}{}", &name[..start], &name[end..]));
            }
            Ok(())
        })
    }
}

impl Schemas {
    /// Whether any type or field has another name.
    pub fn has_renames(&self) -> bool {
        !self.renamed.is_empty()
    }

    /// Whether a type links two names that it does not link in `earlier`.
    pub fn has_renames_beyond(&self, earlier: &Self) -> bool {
        !self.links().is_subset(&earlier.links())
    }

    /// The keys that have a former name which they lack in `earlier`, each after its type.
    pub fn keys_renamed_beyond<'a>(&'a self, earlier: &'a Self) -> BTreeSet<(&'a String, &'a String)> {
        let links = (&self.links() - &earlier.links()).into_iter();
        links
            .filter(|[event_type, key, _]| event_type != key)
            .map(|[event_type, key, _]| (event_type, key))
            .collect()
    }

    fn links(&self) -> BTreeSet<[&String; 3]> {
        let mut links = BTreeSet::new();
        for name in &self.renamed {
            for schema in self.of_types([name]).filter(|schema| schema.event_type == *name) {
                links.extend(schema.former_types.iter().map(|former| [name, name, former]));
                for object in schema.nodes.iter().flatten().filter_map(Keyword::properties) {
                    links.extend(
                        object.former.iter().map(|(former, of)| [name, &object.named[*of].0, former]),
                    );
                }
            }
        }
        links
    }

    fn type_names(&self, event_type: &str, budget: &mut Budget) -> Result<Names, OverBudget> {
        linked(event_type, Direction::Later, budget, |name, direction, found, budget| {
            for schema in self.of_types([name]) {
                budget.spend(1 + schema.former_types.len())?;
                match direction {
                    Direction::Later if schema.event_type != name => found.push(schema.event_type.clone()),
                    Direction::Former if schema.event_type == name => {
                        found.extend_from_slice(&schema.former_types)
                    }
                    _ => {}
                }
            }
            Ok(())
        })
    }

    /// `types`: all names of one type. `with_parts`: the field stands for everything below it.
    fn field_names(
        &self,
        types: &Names,
        field: &str,
        with_parts: bool,
        aliases: Aliases,
        budget: &mut Budget,
    ) -> Result<Names, OverBudget> {
        let schemas = Vec::from_iter(types.iter().flat_map(|name| {
            self.of_types([name]).filter(move |schema| schema.event_type == *name && schema.has_former_fields)
        }));
        let alias_links = AliasLinks { schemas: self, types, counted: aliases };
        budget.spend(types.len())?;
        let later = if with_parts { Direction::LaterWithParts } else { Direction::Later };
        linked(field, later, budget, |name, direction, found, budget| {
            let mut reused = BTreeSet::new();
            for schema in schemas.iter().filter(|_| schemas.len() > 1 && direction != Direction::Former) {
                schema.visit_keys(name, budget, |Key { object, start, end, .. }, _| {
                    let key = &name[start..end];
                    reused.extend(
                        find(&object.named, key).and(object.formerly(key).next()).map(|_| (start, end)),
                    );
                    Ok(())
                })?;
            }
            alias_links.follow(name, direction, found, budget)?;
            schemas.iter().try_for_each(|schema| schema.rename(name, direction, &reused, found, budget))
        })
    }

    /// The fields that were parts of the object `name`.
    fn moved_out(&self, types: &Names, name: &str, budget: &mut Budget) -> Result<Names, OverBudget> {
        let mut found = Names::new();
        for schema in self.of_types(types).filter(|schema| schema.has_former_fields) {
            schema.visit_keys(name, budget, |Key { object, start, end, .. }, _| {
                let key = &name[start..];
                let parts = object
                    .former
                    .iter()
                    .filter(|(former, _)| end == name.len() && former != key && covers(key, former));
                found.extend(parts.map(|(_, of)| format!("{}{}", &name[..start], object.named[*of].0)));
                Ok(())
            })?;
        }
        Ok(found)
    }

    /// The other names of a field, by the types in which it has any.
    ///
    /// # Errors
    /// It has too many.
    pub fn other_names(&self, field: &str) -> Result<BTreeMap<String, BTreeSet<String>>, OverBudget> {
        let (mut found, budget) = (BTreeMap::new(), &mut Budget::full(0));
        for event_type in &self.renamed {
            let types = self.type_names(event_type, budget)?;
            let mut names = self.field_names(&types, field, false, Aliases::All, budget)?;
            names.remove(field);
            found.extend((!names.is_empty()).then(|| (event_type.clone(), names)));
        }
        Ok(found)
    }

    /// Whether an accepted schema requires the field wherever its parent is present.
    pub fn requires(&self, event_type: &str, field: &str, budget: &mut Budget) -> bool {
        let mut is_required = false;
        for schema in self.of_types([event_type]).filter(|schema| schema.is_accepted) {
            // It decides only about a warning.
            let _ = schema.visit_keys(field, budget, |Key { keywords, object, start, end }, budget| {
                for keyword in keywords.iter().filter(|_| end == field.len()) {
                    if let Keyword::Required { names, when: None } = keyword {
                        budget.spend(names.len())?;
                        is_required |= object.meant_by(&field[start..]).any(|(name, _)| names.contains(name));
                    }
                }
                Ok(())
            });
        }
        is_required
    }
}
