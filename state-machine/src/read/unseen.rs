//! Finds the names and event types of a query that the newest events do not have. A misspelt name matches nothing, and so guards nothing.

use std::collections::BTreeSet;

use tidemark_storage::{Direction, Position, Read};

use super::{Latest, PageRequest, PreparedQuery, RowBudget, clock_ms, latest_match, read_events};
use crate::{
    boundary::Boundary,
    fault::Fault,
    query::{
        Comparison, Criterion, LazyFields, Operator, Query, Tag, fields::StoreField, names::Names,
        shape::Shape,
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

/// Types of a query that are looked up.
const TYPES_MAX: usize = 64;

/// Names that are collected to find the nearest one.
const KNOWN_MAX: usize = 2_000;

/// What [`unseen_names`] found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnseenNames {
    /// The names of the query without a value in any of the events, ascending.
    pub unseen: Vec<String>,
    /// If there are any: names that the events do have.
    pub known: BTreeSet<String>,
    /// The event types of the query that were not found.
    pub unseen_types: BTreeSet<String>,
    /// If there are any: types that the events do have.
    pub known_types: BTreeSet<String>,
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
    let mut found =
        UnseenNames { unseen_types: unindexed_types(source, boundary, query)?, ..Default::default() };
    if unseen.is_empty() && found.unseen_types.is_empty() {
        return Ok(found);
    }
    let page = read_events(source, boundary, &NEWEST, None, &mut RowBudget(ROWS_MAX))?;
    if page.events.is_empty() {
        return Ok(UnseenNames::default());
    }
    for (key, value) in page.events {
        let event = Event::decode(key, value)?;
        let mut fields = LazyFields::of(&event);
        let leaves = names.select(&mut fields);
        unseen.retain(|(name, _)| leaves.of(*name).is_empty());
        found.unseen_types.remove(&event.stored.event_type);
        if unseen.is_empty() && found.unseen_types.is_empty() {
            return Ok(UnseenNames::default());
        }
        found.known_types.insert(event.stored.event_type.clone());
        if !unseen.is_empty() && found.known.len() < KNOWN_MAX {
            for (name, kinds) in Shape::of(&mut fields).names() {
                if kinds.has_value() && found.known.len() < KNOWN_MAX && !found.known.contains(name) {
                    found.known.insert(name.to_owned());
                }
            }
        }
    }
    Ok(UnseenNames { unseen: unseen.into_iter().map(|(_, name)| name.to_owned()).collect(), ..found })
}

/// The types of `query` that a short search does not find. Many types are too rare to be among the newest events.
fn unindexed_types(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    query: &Query,
) -> Result<BTreeSet<String>, Fault> {
    let key = StoreField::EventType.key();
    let names_type = |tag: &&Tag| {
        tag.key == key && matches!(tag.operator.predicate().comparison, Comparison::Eq | Comparison::Ne)
    };
    let types = BTreeSet::from_iter(query.tags().filter(names_type).map(|tag| &tag.value));
    let (clock_ms, mut budget, mut missing) =
        (clock_ms(source)?, RowBudget(NEWEST.count_max as u64), BTreeSet::new());
    for name in types.into_iter().take(TYPES_MAX) {
        let tags = vec![Tag { key: key.to_owned(), operator: Operator::Eq, value: name.clone() }];
        let asked = PreparedQuery::new(Query { criteria: vec![Criterion { tags }] });
        if !matches!(
            latest_match(source, boundary, &asked, Position::NONE, clock_ms, &mut budget)?,
            Latest::Found(_)
        ) {
            missing.insert(name.clone());
        }
    }
    Ok(missing)
}
