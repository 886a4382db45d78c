//! Finds the names of a query that the newest events do not have. A misspelt name matches nothing, and so guards nothing.

use std::collections::BTreeSet;

use tidemark_storage::{Direction, Read};

use super::{PageRequest, RowBudget, read_events};
use crate::{
    boundary::Boundary,
    fault::Fault,
    query::{
        Comparison, LazyFields, Query,
        fields::StoreField,
        names::{KnownNames, Names},
    },
    stored_event::Event,
};

/// The events that are looked at: the newest 1,000, or as many of them as have 8 MiB.
const NEWEST: PageRequest = PageRequest {
    from: None,
    until: None,
    direction: Direction::Descending,
    count_max: 1_000,
    bytes_max: 8 << 20,
};

/// Rows that are passed on the way to them, expired ones included.
const ROWS_MAX: u64 = 10_000;

/// What [`unseen_names`] found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnseenNames {
    /// The names of the query without a value in any of the events, ascending.
    pub unseen: Vec<String>,
    /// If there are any: names that the events do have.
    pub known: BTreeSet<String>,
}

/// Compares the names of `query` with the newest events of `boundary`. Without events nothing counts as unseen.
pub fn unseen_names(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    query: &Query,
) -> Result<UnseenNames, Fault> {
    let tags = || query.tags().filter(|tag| StoreField::of_key(&tag.key).is_none());
    let mut names = Names::new(tags().map(|tag| tag.key.as_str()));
    let mut unseen = BTreeSet::new();
    for tag in tags() {
        let Some(name) = names.find(&tag.key) else { continue };
        if tag.operator.predicate().comparison == Comparison::Exists {
            names.want_below(name);
        }
        unseen.insert((name, tag.key.as_str()));
    }
    if unseen.is_empty() {
        return Ok(UnseenNames::default());
    }
    let page = read_events(source, boundary, &NEWEST, None, &mut RowBudget(ROWS_MAX))?;
    if page.events.is_empty() {
        return Ok(UnseenNames::default());
    }
    let mut known = KnownNames::default();
    for (key, value) in page.events {
        let event = Event::decode(key, value)?;
        let mut fields = LazyFields::of(&event);
        let leaves = names.select(&mut fields);
        unseen.retain(|(name, _)| leaves.of(*name).is_empty());
        if unseen.is_empty() {
            return Ok(UnseenNames::default());
        }
        known.add(&mut fields);
    }
    Ok(UnseenNames { unseen: unseen.into_iter().map(|(_, name)| name.to_owned()).collect(), known: known.0 })
}
