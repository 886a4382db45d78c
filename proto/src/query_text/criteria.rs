//! Converts a tree to criteria: an `or` of `and`s without duplicates.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    NOT, STORE_FIELDS,
    error::{QueryTextError, QueryTextErrorKind as Kind},
    tree::{Comparison, Parsed, Tree},
};
use crate::v1;

/// Maximum number of criteria in a query, counted before redundant ones are dropped.
const CRITERIA_MAX: usize = 1_024;

/// Maximum number of tags in those criteria.
const TAGS_MAX: usize = 16_384;

/// Maximum number of bytes in their names and values: each criterion has its own copy, and gRPC carries 4 MiB.
const BYTES_MAX: usize = 4 << 20;

/// A comparison, and whether it is negated.
type Tag<'t> = (&'t Comparison, bool);

/// Tags in the order in which they were written.
pub(super) type Criterion<'t> = Vec<Tag<'t>>;

/// The criteria of a text that an event can match: at least one.
pub(super) fn of(Parsed { tree, is_flat }: &Parsed) -> Result<Vec<Criterion<'_>>, QueryTextError> {
    let too_large = |what: String| {
        let why = format!("written out, this query has more than {what}: ask for less at once");
        Err(QueryTextError::new(Kind::TooLarge, 0, why))
    };
    let (criteria, tags) = size(tree, false);
    if !is_flat && (criteria > CRITERIA_MAX || tags > TAGS_MAX) {
        return too_large(format!("{CRITERIA_MAX} alternatives or {TAGS_MAX} comparisons"));
    }
    let mut possible = expand(tree, false);
    let bytes =
        possible.iter().flatten().map(|(comparison, _)| comparison.name.len() + comparison.value.len());
    if bytes.sum::<usize>() > BYTES_MAX {
        return too_large(format!("{BYTES_MAX} bytes"));
    }
    for criterion in &mut possible {
        let mut seen = BTreeSet::new();
        criterion.retain(|tag| seen.insert(*tag));
    }
    possible.retain(|criterion| can_be(criterion));
    if possible.is_empty() {
        let why = "no event can match: each has one type, one id, one write id and one time";
        return Err(QueryTextError::new(Kind::Impossible, 0, why));
    }
    Ok(possible)
}

/// Drops each criterion that repeats or contains another one.
pub(super) fn minimal(criteria: Vec<Criterion<'_>>) -> Vec<Criterion<'_>> {
    let sets: Vec<BTreeSet<Tag<'_>>> =
        criteria.iter().map(|criterion| criterion.iter().copied().collect()).collect();
    let mut uses = BTreeMap::<Tag<'_>, usize>::new();
    sets.iter().flatten().for_each(|tag| *uses.entry(*tag).or_default() += 1);
    // A criterion can only contain those whose rarest tag it has, which spares comparing all pairs.
    let mut by_rarest = BTreeMap::<_, BTreeSet<_>>::new();
    for set in &sets {
        by_rarest.entry(set.iter().min_by_key(|tag| uses[*tag])).or_default().insert(set);
    }
    let mut seen = BTreeSet::new();
    let needed = criteria.into_iter().zip(&sets).filter(|(_, own)| {
        let mut others = own.iter().map(Some).chain([None]).filter_map(|tag| by_rarest.get(&tag)).flatten();
        seen.insert(*own) && !others.any(|other| other.len() < own.len() && other.is_subset(own))
    });
    needed.map(|(criterion, _)| criterion).collect()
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
    parts.fold(vec![Vec::new()], |mut product, part| match part.as_slice() {
        // Thousands of `and` must not copy what is there thousands of times.
        [only] => {
            product.iter_mut().for_each(|left| left.extend(only));
            product
        }
        _ => product
            .iter()
            .flat_map(|left| part.iter().map(move |right| [&left[..], right].concat()))
            .collect(),
    })
}

/// An event has one value of each field of the store.
fn can_be(criterion: &Criterion<'_>) -> bool {
    STORE_FIELDS.iter().all(|(_, name)| {
        let wants = |(comparison, negated): &&Tag<'_>| {
            *comparison.name == **name && comparison.operator == "eq" && !negated
        };
        criterion.iter().filter(wants).count() < 2
    })
}

/// The criteria as they are sent.
pub(super) fn to_query(criteria: Vec<Criterion<'_>>) -> v1::Query {
    let tag = |(Comparison { name, operator, value }, negated): Tag<'_>| {
        let not = if negated { NOT } else { "" };
        v1::Tag::new(&**name, format!("{not}{operator}"), value.as_str())
    };
    let criterion = |tags: Criterion<'_>| v1::Criterion { tags: tags.into_iter().map(tag).collect() };
    criteria.into_iter().map(criterion).collect()
}
