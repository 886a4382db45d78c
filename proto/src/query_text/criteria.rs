//! Converts a tree to criteria: an `or` of `and`s without duplicates.

use std::collections::BTreeSet;

use super::{
    STORE_FIELDS,
    error::{QueryTextError, QueryTextErrorKind as Kind},
    tree::{Comparison, Tree},
};
use crate::v1;

/// Maximum number of criteria in a query, counted before redundant ones are dropped.
const CRITERIA_MAX: usize = 1_024;

/// Maximum number of tags in those criteria.
const TAGS_MAX: usize = 16_384;

/// A comparison, and whether it is negated.
pub(super) type Tag<'t> = (&'t Comparison, bool);

/// Tags in the order in which they were written.
pub(super) type Criterion<'t> = Vec<Tag<'t>>;

/// The criteria of a tree: at least one, none of which contains another one.
pub(super) fn of(tree: &Tree) -> Result<Vec<Criterion<'_>>, QueryTextError> {
    let (criteria, tags) = size(tree, false);
    if criteria > CRITERIA_MAX || tags > TAGS_MAX {
        let why = format!(
            "written out, this query has more than {CRITERIA_MAX} alternatives or {TAGS_MAX} comparisons: ask for less at once"
        );
        return Err(QueryTextError::new(Kind::TooLarge, 0, why));
    }
    let mut possible = expand(tree, false);
    possible.retain(|criterion| can_be(criterion));
    if possible.is_empty() {
        let why = "no event can match: each has one type, one id, one write id and one time";
        return Err(QueryTextError::new(Kind::Impossible, 0, why));
    }
    let sets: Vec<BTreeSet<Tag<'_>>> =
        possible.iter().map(|criterion| criterion.iter().copied().collect()).collect();
    let is_needed = |at: usize| {
        !sets.iter().enumerate().any(|(other, set)| {
            let is_first = other < at && set.len() == sets[at].len();
            (set.len() < sets[at].len() || is_first) && set.is_subset(&sets[at])
        })
    };
    let needed: Vec<bool> = (0..sets.len()).map(is_needed).collect();
    let mut needed = needed.into_iter();
    possible.retain(|_| needed.next() == Some(true));
    Ok(possible)
}

/// How many criteria and tags the tree makes, before anything is left out.
fn size(tree: &Tree, negated: bool) -> (usize, usize) {
    let (parts, multiplies) = match tree {
        Tree::Comparison(_) => return (1, 1),
        Tree::Not(inner) => return size(inner, !negated),
        Tree::All(parts) => (parts, !negated),
        Tree::Any(parts) => (parts, negated),
    };
    let sizes = parts.iter().map(|part| size(part, negated));
    if multiplies {
        sizes.fold((1, 0), |(criteria, tags): (usize, usize), (more, more_tags)| {
            let tags = tags.saturating_mul(more).saturating_add(more_tags.saturating_mul(criteria));
            (criteria.saturating_mul(more), tags)
        })
    } else {
        sizes.fold((0, 0), |(criteria, tags): (usize, usize), (more, more_tags)| {
            (criteria.saturating_add(more), tags.saturating_add(more_tags))
        })
    }
}

fn expand(tree: &Tree, negated: bool) -> Vec<Criterion<'_>> {
    let (parts, multiplies) = match tree {
        Tree::Comparison(comparison) => return vec![vec![(comparison, negated)]],
        Tree::Not(inner) => return expand(inner, !negated),
        Tree::All(parts) => (parts, !negated),
        Tree::Any(parts) => (parts, negated),
    };
    let parts = parts.iter().map(|part| expand(part, negated));
    if !multiplies {
        return parts.flatten().collect();
    }
    parts.fold(vec![Vec::new()], |product, part| {
        product.iter().flat_map(|left| part.iter().map(move |right| both(left, right))).collect()
    })
}

fn both<'t>(left: &Criterion<'t>, right: &Criterion<'t>) -> Criterion<'t> {
    let mut both = left.clone();
    both.extend(right.iter().filter(|tag| !left.contains(tag)));
    both
}

/// An event has one value of each field of the store.
fn can_be(criterion: &Criterion<'_>) -> bool {
    STORE_FIELDS.iter().all(|(_, name)| {
        let wants = |(comparison, negated): &&Tag<'_>| {
            comparison.name == *name && comparison.operator == "eq" && !negated
        };
        criterion.iter().filter(wants).count() < 2
    })
}

/// The criteria as they are sent.
pub(super) fn to_query(criteria: Vec<Criterion<'_>>) -> Result<v1::Query, QueryTextError> {
    for criterion in &criteria {
        for (at, (comparison, _)) in criterion.iter().enumerate() {
            let is_second = |(other, _): &Tag<'_>| {
                other.name == comparison.name && other.operator == "eq" && comparison.operator == "eq"
            };
            if criterion[..at].iter().any(is_second) {
                let why = format!("two values of {} in one event cannot be asked for yet", comparison.name);
                return Err(QueryTextError::new(Kind::Unsupported, 0, why));
            }
        }
    }
    let tag = |(comparison, _): Tag<'_>| v1::Tag {
        key: comparison.name.clone(),
        operator: comparison.operator.to_owned(),
        value: comparison.value.clone(),
    };
    let criterion = |tags: Criterion<'_>| v1::Criterion { tags: tags.into_iter().map(tag).collect() };
    Ok(v1::Query { criteria: criteria.into_iter().map(criterion).collect() })
}
