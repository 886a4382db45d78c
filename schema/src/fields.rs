//! Compares an event that fits one schema with the other schemas of its type, and finds the names that none of them has.
//!
//! Schemas are open, so that of an older release lets any value pass under a newer field. The newer release could not decode it.

use std::collections::BTreeSet;

use tidemark_state_machine::query::Comparison;

use crate::{
    budget::{Budget, OverBudget},
    json::{Json, find},
    misfit::Step,
    model::{Id, Keyword, ROOT, Schema, Types},
    names::{Probe, Reach, Search},
    set::EventType,
    validate::{Outcome, below},
};

/// Of one event.
const UNKNOWN_MAX: usize = 16;

pub(crate) struct Fields<'a, 'b> {
    pub(crate) known: &'a EventType,
    pub(crate) fitted: &'a Schema,
    /// Otherwise it only looks for unknown names.
    pub(crate) is_strict: bool,
    pub(crate) unknown: &'b mut BTreeSet<String>,
    pub(crate) budget: &'b mut Budget,
}

/// What an accepted schema says about a value that it was not validated against.
#[derive(Clone, Copy)]
struct Claim<'a> {
    schema: &'a Schema,
    id: Id,
    /// It was declared after the fitted one.
    is_later: bool,
}

fn is_form(keyword: &&Keyword) -> bool {
    matches!(keyword, Keyword::StoredAs(_))
}

/// Adds the names of the values for which only the second schema has a stored form.
pub(crate) fn find_narrowed(
    [earlier, later]: [&Schema; 2],
    names: &mut BTreeSet<String>,
    budget: &mut Budget,
) -> Result<(), OverBudget> {
    let (mut open, mut seen) = (vec![(String::new(), ROOT, ROOT)], BTreeSet::new());
    while let Some((name, old, new)) = open.pop() {
        let (old, new) = (earlier.describing([old], true, budget)?, later.describing([new], true, budget)?);
        for (key, old_id) in
            old.iter().filter_map(|keyword| keyword.properties()).flat_map(|object| &object.named)
        {
            budget.spend(new.len() + name.len() / 64)?;
            let meant =
                new.iter().filter_map(|keyword| keyword.properties()).flat_map(|object| object.meant_by(key));
            for (_, new_id) in meant.filter(|(_, new_id)| seen.insert((*old_id, *new_id))) {
                open.push((
                    if name.is_empty() { key.clone() } else { format!("{name}.{key}") },
                    *old_id,
                    *new_id,
                ));
            }
        }
        names.extend((new.iter().any(is_form) && !old.iter().any(is_form)).then_some(name));
    }
    Ok(())
}

impl<'a> Fields<'a, '_> {
    /// `attributes`: those that the fitted schema does not list.
    pub(crate) fn check<'k>(
        &mut self,
        data: &'a Json<'a>,
        mut attributes: impl Iterator<Item = &'k str>,
    ) -> Outcome<'a> {
        attributes.try_for_each(|key| self.look_up(key))?;
        let (mut claims, mut is_later) = (Vec::new(), false);
        for schema in self.known.all.iter().filter(|schema| self.is_strict && schema.is_accepted) {
            if std::ptr::eq(&**schema, self.fitted) {
                is_later = true;
            } else {
                claims.push(Claim { schema, id: ROOT, is_later });
            }
        }
        self.value(data, "", &[ROOT], &claims)
    }

    fn look_up(&mut self, name: &str) -> Result<(), OverBudget> {
        let (probe, schemas) =
            (Probe::of(Comparison::Exists, "", true), self.known.all.iter().map(|schema| &**schema));
        if self.unknown.len() < UNKNOWN_MAX
            && Search::new(probe, self.budget).among(schemas, name)? == Reach::NoField
        {
            self.unknown.insert(format!("{name:.256}"));
        }
        Ok(())
    }

    /// `own`: the subschemas of the fitted schema that describe it.
    fn value(&mut self, value: &'a Json<'a>, name: &str, own: &[Id], claims: &[Claim<'a>]) -> Outcome<'a> {
        let keywords = self.fitted.describing(own.iter().copied(), false, self.budget)?;
        let mut others = Vec::new();
        for claim in claims {
            others.push((*claim, claim.schema.describing([claim.id], false, self.budget)?));
        }
        let has_own_form = keywords.iter().any(is_form);
        // From `number` to `integer` is a change of the type, after which the older release still writes fractions.
        let has_fractions = |all: &[&Keyword]| {
            matches!(value, Json::Number(_))
                && all.iter().any(|one| matches!(one, Keyword::Type(types) if types.has(Types::NUMBER)))
        };
        let mut misfit = None;
        for (Claim { schema, id, is_later }, theirs) in &others {
            let applies = own.is_empty()
                || *is_later
                    && !has_own_form
                    && (!has_fractions(&keywords) || has_fractions(theirs))
                    && theirs.iter().any(is_form)
                    && schema.validate_part(*id, value, false, self.budget)?.is_none();
            if applies {
                misfit = schema.validate_part(*id, value, true, self.budget)?;
                if misfit.is_none() {
                    break;
                }
            }
        }
        let children: &mut dyn Iterator<Item = _> = match value {
            _ if misfit.is_some() => return Ok(misfit),
            Json::Array(items) => {
                &mut items.iter().enumerate().map(|(index, item)| (Step::Index(index), item))
            }
            Json::Object(members) => &mut members.iter().map(|(key, member)| (Step::Key(key), member)),
            _ => return Ok(None),
        };
        for (step, child) in children {
            let (own, former) = subschemas_at(self.fitted, &keywords, step, self.budget)?;
            let former = former.into_iter().filter(|_| self.is_strict);
            let mut claims =
                Vec::from_iter(former.map(|id| Claim { schema: self.fitted, id, is_later: false }));
            for (claim, theirs) in
                others.iter().filter(|(claim, _)| claim.is_later || own.is_empty() || is_container(child))
            {
                let (current, former) = subschemas_at(claim.schema, theirs, step, self.budget)?;
                claims.extend(current.into_iter().chain(former).map(|id| Claim { id, ..*claim }));
            }
            // Most fields are the same in all releases.
            if let Some(text) = own.first().and_then(|id| self.fitted.texts.get(id)) {
                self.budget.spend(claims.len() * text.len() / 256)?;
                claims.retain(|claim| claim.schema.texts.get(&claim.id) != Some(text));
            }
            if claims.is_empty() && !own.is_empty() && !is_container(child) {
                continue;
            }
            let name = match step {
                Step::Key(key) if name.is_empty() => key.to_owned(),
                Step::Key(key) => format!("{name}.{key}"),
                Step::Index(_) => name.to_owned(),
            };
            self.budget.spend(name.len() / 64)?;
            let is_free = own.iter().all(|id| self.fitted.nodes[*id].is_empty());
            if is_free && claims.is_empty() {
                // Below a value that nothing describes, each name is as known as that of the value.
                if own.is_empty()
                    && !name.is_empty()
                    && !matches!(child, Json::Null)
                    && matches!(step, Step::Key(_))
                {
                    self.look_up(&name)?;
                }
            } else if let found @ Some(_) = self.value(child, &name, &own, &claims)? {
                return Ok(below(step, found));
            }
        }
        Ok(None)
    }
}

/// The subschemas for a member or an item, and those of which its key is a former name.
pub(crate) fn subschemas_at(
    schema: &Schema,
    keywords: &[&Keyword],
    step: Step<'_>,
    budget: &mut Budget,
) -> Result<(Vec<Id>, Vec<Id>), OverBudget> {
    let (mut current, mut former) = (Vec::new(), Vec::new());
    for keyword in keywords {
        match (keyword, step) {
            (Keyword::Items { prefix, rest }, Step::Index(index)) => {
                current.extend(prefix.get(index).or(rest.as_ref()))
            }
            (Keyword::Properties(object), Step::Key(key)) => match find(&object.named, key) {
                Some(at) => current.push(object.named[at].1),
                None => {
                    former.extend(object.formerly(key).map(|(_, id)| id));
                    let before = current.len();
                    for (pattern, id) in &object.patterns {
                        current.extend(pattern.matches(key, budget)?.then_some(id));
                    }
                    let describes = |id: &Id| !schema.nodes[*id].is_empty() && !schema.is_never(*id);
                    current.extend(object.additional.filter(describes).filter(|_| current.len() == before));
                }
            },
            _ => {}
        }
    }
    budget.spend(1 + keywords.len() / 4 + former.len())?;
    Ok((current, former))
}

fn is_container(value: &Json<'_>) -> bool {
    matches!(value, Json::Array(_) | Json::Object(_))
}
