//! An alias is a name that decoders also read, and that their writers do not store (`x-alias-of`).
//!
//! An alias always leads to its stored name. The stored name leads back only where that is free, or where events may have the alias.
//! Otherwise each condition would need a second index, and each group a second name, for events that nobody writes.

use tidemark_state_machine::read::Census;

use super::{Direction, Key, Names};
use crate::{
    budget::{Budget, OverBudget},
    json::find,
    set::Schemas,
};

/// Which aliases count as other names of a stored name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Aliases {
    /// Those that a schema of the type has as ordinary fields, so that they were once stored.
    OnceStored,
    All,
}

/// The aliases of one event type.
pub(super) struct AliasLinks<'a> {
    pub(super) schemas: &'a Schemas,
    /// All names of the type.
    pub(super) types: &'a Names,
    pub(super) counted: Aliases,
}

impl AliasLinks<'_> {
    /// Adds the names that one alias leads to from `name`. A stored name counts as the later one.
    pub(super) fn follow(
        &self,
        name: &str,
        direction: Direction,
        found: &mut Vec<String>,
        budget: &mut Budget,
    ) -> Result<(), OverBudget> {
        let mut follow_key = |Key { object, start, end, .. }: Key<'_>, budget: &mut Budget| {
            let Some(own) = find(&object.named, &name[start..end]) else { return Ok(()) };
            let path_to = |index: usize| format!("{}{}", &name[..start], object.named[index].0);
            let rest = &name[end..];
            budget.spend(1 + object.aliases.len() / 4 + name.len() / 16)?;
            if direction != Direction::Former {
                found.extend(object.aliases.get(&own).map(|stored| path_to(*stored) + rest));
                return Ok(());
            }
            for (alias, _) in object.aliases.iter().filter(|(_, stored)| **stored == own) {
                let path = path_to(*alias);
                if self.counted == Aliases::All
                    || self.schemas.has_ordinary_field(self.types, &path, budget)?
                {
                    found.push(path + rest);
                }
            }
            Ok(())
        };
        let mut with_aliases = self.schemas.of_types(self.types).filter(|schema| schema.has_aliases);
        with_aliases.try_for_each(|schema| schema.visit_keys(name, budget, &mut follow_key))
    }
}

impl Schemas {
    /// The counted names that are only aliases, but are ordinary fields in `earlier`. Conditions on the stored names would miss them unnoticed.
    pub fn unlinked_in<'c>(&self, earlier: &Self, census: &'c Census) -> Vec<(&'c str, &'c str)> {
        let mut budget = Budget::full(census.bytes / 16);
        let mut unlinked = Vec::new();
        for (event_type, counts) in census.types.iter().filter(|_| self.has_aliases) {
            for (name, _) in counts.fields.iter().filter(|(_, field)| field.events > 0) {
                let is_alias = self.is_only_alias(event_type, name, &mut budget) != Ok(false);
                if is_alias && earlier.is_only_alias(event_type, name, &mut budget) != Ok(true) {
                    unlinked.push((&**event_type, &**name));
                }
            }
        }
        unlinked
    }

    /// Whether a key of `name` is an alias, and no schema has it as an ordinary field.
    fn is_only_alias(&self, event_type: &str, name: &str, budget: &mut Budget) -> Result<bool, OverBudget> {
        let types = self.type_names(event_type, budget)?;
        let mut is_alias = false;
        for schema in self.of_types(&types).filter(|schema| schema.has_aliases) {
            schema.visit_keys(name, budget, |Key { object, start, end, .. }, budget| {
                let is_marked = object.stored_instead_of(&name[start..end]).is_some();
                is_alias |= is_marked && !self.has_ordinary_field(&types, &name[..end], budget)?;
                Ok(())
            })?;
        }
        Ok(is_alias)
    }

    fn has_ordinary_field(&self, types: &Names, name: &str, budget: &mut Budget) -> Result<bool, OverBudget> {
        let mut is_found = false;
        for schema in self.of_types(types) {
            schema.visit_keys(name, budget, |Key { object, start, end, .. }, _| {
                let field = find(&object.named, &name[start..]).filter(|_| end == name.len());
                is_found |= field.is_some_and(|index| !object.aliases.contains_key(&index));
                Ok(())
            })?;
        }
        Ok(is_found)
    }
}
