//! The canonical form of a query.
//!
//! Dropping criteria that contain another one is a search for subsets, and comparing all pairs is too expensive for
//! the 4,096 criteria and 16,384 tags that a request may have: the worst such request must not stop a node. So tags
//! become numbers once. Each kept criterion is filed under its rarest tag, since a criterion that contains it has
//! that tag too, and a criterion looks at what is filed under its own tags only.
//!
//! The worst case: a criterion whose rarest tag occurs `f` times is looked at by at most `f` others, and all its tags
//! occur `f` times or more. Of `T` tags in all, at most `T / f` different ones can, and different criteria are
//! different subsets of those. With `f` at 1,000 that leaves 16 tags, and to make 4,096 criteria of them takes four
//! tags each, which is all there are. So there are some four million looks, each of which ends at the first tag that
//! is not shared. Fewer and longer criteria make it less.

use crate::query::{Criterion, Query, Tag};

/// `query` with tags and criteria sorted, and without those that change nothing.
pub(super) fn canonical(mut query: Query) -> Query {
    if let [only] = &mut query.criteria[..] {
        only.tags.sort_unstable();
        only.tags.dedup();
        return query;
    }
    let (tags, mut criteria) = ranked(query);
    criteria.sort_unstable();
    criteria.dedup();
    let criteria = minimal(criteria, tags.len())
        .into_iter()
        .map(|ranks| Criterion { tags: ranks.into_iter().map(|rank| tags[rank as usize].clone()).collect() });
    Query { criteria: criteria.collect() }
}

/// All different tags in order, and each criterion as the ascending ranks of its tags in there.
fn ranked(query: Query) -> (Vec<Tag>, Vec<Vec<u32>>) {
    let mut criteria = vec![Vec::new(); query.criteria.len()];
    let owners = query.criteria.into_iter().enumerate();
    let mut owned: Vec<(Tag, usize)> = owners
        .flat_map(|(owner, criterion)| criterion.tags.into_iter().map(move |tag| (tag, owner)))
        .collect();
    owned.sort_unstable();
    let mut tags: Vec<Tag> = Vec::new();
    for (tag, owner) in owned {
        if tags.last() != Some(&tag) {
            tags.push(tag);
        }
        let rank = tags.len() as u32 - 1;
        let ranks: &mut Vec<u32> = &mut criteria[owner];
        if ranks.last() != Some(&rank) {
            ranks.push(rank);
        }
    }
    (tags, criteria)
}

/// Those of the different `criteria` that contain no other one, in order.
fn minimal(mut criteria: Vec<Vec<u32>>, tag_count: usize) -> Vec<Vec<u32>> {
    let mut frequencies = vec![0u32; tag_count];
    for rank in criteria.iter().flatten() {
        frequencies[*rank as usize] += 1;
    }
    // What contains another one is longer, so it comes later.
    criteria.sort_by_key(Vec::len);
    let mut kept: Vec<Vec<u32>> = Vec::new();
    let mut filed: Vec<Vec<usize>> = vec![Vec::new(); tag_count];
    let mut filed_count = 0;
    // The last criterion that had the tag: this tells whether the present one has it, and is never cleared.
    let mut last_with: Vec<Option<usize>> = vec![None; tag_count];
    for (index, criterion) in criteria.into_iter().enumerate() {
        // Criteria of one length cannot contain each other, so they are filed together once that length is done.
        while let Some(shorter) = kept.get(filed_count).filter(|kept| kept.len() < criterion.len()) {
            let rarest = shorter.iter().min_by_key(|rank| frequencies[**rank as usize]);
            if let Some(rarest) = rarest {
                filed[*rarest as usize].push(filed_count);
            }
            filed_count += 1;
        }
        for rank in &criterion {
            last_with[*rank as usize] = Some(index);
        }
        let is_contained = |at: &usize| kept[*at].iter().all(|rank| last_with[*rank as usize] == Some(index));
        if !criterion.iter().flat_map(|rank| &filed[*rank as usize]).any(is_contained) {
            kept.push(criterion);
        }
    }
    kept.sort_unstable();
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::Operator;

    fn query(criteria: &[&[&str]]) -> Query {
        let tag = |key: &&str| Tag { key: (*key).into(), operator: Operator::Eq, value: "1".into() };
        let criterion = |tags: &&[&str]| Criterion { tags: tags.iter().map(tag).collect() };
        Query { criteria: criteria.iter().map(criterion).collect() }
    }

    #[track_caller]
    fn assert_canonical(given: &[&[&str]], expected: &[&[&str]]) {
        assert_eq!(query(given).into_canonical(), query(expected));
        assert_eq!(query(expected).into_canonical(), query(expected));
    }

    #[test]
    fn tags_and_criteria_are_sorted_and_there_once() {
        assert_canonical(&[&["b", "a", "b"], &["c"], &["a", "b"]], &[&["a", "b"], &["c"]]);
        assert_canonical(&[&["b", "a", "b"]], &[&["a", "b"]]);
    }

    #[test]
    fn a_criterion_that_contains_another_one_is_dropped() {
        assert_canonical(&[&["a"], &["a", "b"]], &[&["a"]]);
        assert_canonical(&[&["a", "b", "c", "d"], &["d", "b"], &["a", "c"], &["c"]], &[&["b", "d"], &["c"]]);
        assert_canonical(&[&["a", "b"], &["b", "c"], &["a", "c"]], &[&["a", "b"], &["a", "c"], &["b", "c"]]);
        assert_canonical(&[&["a", "b", "c"], &["a", "b"], &["a"]], &[&["a"]]);
    }

    #[test]
    fn tags_that_differ_in_the_operator_or_the_value_are_different() {
        let tag = |operator, value: &str| Tag { key: "a".into(), operator, value: value.into() };
        let tags = [tag(Operator::Eq, "1"), tag(Operator::Eq, "1.0"), tag(Operator::Ne, "1")];
        let criteria = tags.map(|tag| Criterion { tags: vec![tag] }).to_vec();
        let query = Query { criteria };
        assert_eq!(query.clone().into_canonical(), query);
    }

    #[test]
    fn long_criteria_are_compared_with_short_ones() {
        let names: Vec<String> = (0..200).map(|number| format!("t{number:03}")).collect();
        let pairs: Vec<[&str; 2]> = names.windows(2).map(|pair| [&*pair[0], &*pair[1]]).collect();
        let all: Vec<&str> = names.iter().map(|name| &**name).filter(|name| *name != "t100").collect();
        let mut criteria: Vec<&[&str]> = pairs.iter().map(|pair| &pair[..]).collect();
        criteria.push(&all[100..]);
        assert_eq!(query(&criteria).into_canonical().criteria.len(), pairs.len());
        criteria.push(&all[99..]);
        criteria.push(&["t000", "t002", "t004"]);
        assert_eq!(query(&criteria).into_canonical().criteria.len(), pairs.len() + 1);
    }
}
