//! Queries: which events are asked for, and the one evaluator that says whether an event is among them.
//!
//! A [`Query`] is an OR of criteria, a [`Criterion`] an AND of tags, and a [`Tag`] compares one field of an event
//! with a text. Reads, consistency checks, subscriptions and the conditions of indexes all ask [`Matcher`];
//! whatever else narrows the events down may only change how fast the answer comes.
//!
//! | operator | stored text | stored number | stored boolean | null, object, array, missing |
//! | --- | --- | --- | --- | --- |
//! | `eq` | same bytes | same decimal, if the tag's value is a JSON number | `true` or `false`, exactly | never |
//! | `ne` | not `eq` | not `eq` | not `eq` | never |
//! | `gt gte lt lte` | byte order | decimal order, if the tag's value is a JSON number | never | never |
//! | `prefix` | begins with the same bytes | never | never | never |
//! | `exists` | always | always | always | never |
//!
//! A field may have several values: an attribute that is given several times, or the elements of arrays for a tag that is
//! [by name](Predicate::by_name). One of them must compare as the tag says; for `ne`, none may be equal.
//!
//! **Invariant**: numbers are compared as exact decimals and never become machine numbers, so replicas agree on
//! numbers of any size.

mod canonical;
pub(crate) mod date;
pub mod decimal;
pub mod fields;
pub mod matcher;
pub(crate) mod names;
mod needle;
pub(crate) mod nested;
mod operator;
pub(crate) mod shape;
pub(crate) mod times;
pub mod value;
mod values;

use std::collections::BTreeMap;

use thiserror::Error;

use self::fields::STORE_PREFIX;

pub use decimal::Decimal;
pub use fields::{Fields, LazyFields};
pub use matcher::Matcher;
pub use operator::{Comparison, Operator, Predicate};
pub use value::{Operand, Value};

/// Events that match at least one criterion.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    /// At least one, or [`Self::check`] refuses the query.
    pub criteria: Vec<Criterion>,
}

/// Events that match every tag.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Criterion {
    /// At least one, or [`Query::check`] refuses the query.
    pub tags: Vec<Tag>,
}

/// Events that have a field `key` which compares with `value` as `operator` says. A key that is given twice with
/// two operators is a range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tag {
    /// A root key of the data, an attribute, or a field of the store's own. A dot in it is a dot, unless the
    /// operator is [by name](Predicate::by_name).
    pub key: String,
    /// How the stored value, on the left, compares with `value`, on the right.
    pub operator: Operator,
    /// A text, a JSON number, `true` or `false`: which of them is up to the stored value.
    pub value: String,
}

impl Tag {
    /// Whether no index can find the events that match: they have to be looked at.
    pub fn only_filters(&self) -> bool {
        self.operator.narrowing().is_none()
    }

    /// The tag that a query text makes of the same words.
    fn by_name(&self) -> Self {
        let predicate =
            Predicate { by_name: !self.key.starts_with(STORE_PREFIX), ..self.operator.predicate() };
        Self { operator: predicate.into(), ..self.clone() }
    }

    /// Whether every event that matches this tag matches `other`, as far as their words show.
    pub fn implies(&self, other: &Self) -> bool {
        if self.key != other.key || self.value != other.value {
            return false;
        }
        let own = self.operator.predicate();
        // A name has the values of its key, and perhaps more.
        let holds_with_more_values = !own.negated && own.comparison != Comparison::Ne;
        self.operator == other.operator
            || holds_with_more_values && other.operator.predicate() == Predicate { by_name: true, ..own }
    }
}

/// Why a query is refused. Criteria count from 0, tags from 0 within their criterion.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum QueryError {
    /// It would match nothing.
    #[error("the query has no criteria")]
    NoCriteria,
    /// It would match everything.
    #[error("criterion {criterion} has no tags")]
    NoTags {
        /// Which criterion.
        criterion: usize,
    },
    /// No field has an empty key.
    #[error("tag {tag} of criterion {criterion} has an empty key")]
    EmptyKey {
        /// Which criterion.
        criterion: usize,
        /// Which of its tags.
        tag: usize,
    },
    /// The key has a NUL character in it.
    #[error("the key of tag {tag} of criterion {criterion} has a NUL character in it")]
    NulInKey {
        /// Which criterion.
        criterion: usize,
        /// Which of its tags.
        tag: usize,
    },
    /// The value has a NUL character in it.
    #[error("the value of tag {tag} of criterion {criterion} has a NUL character in it")]
    NulInValue {
        /// Which criterion.
        criterion: usize,
        /// Which of its tags.
        tag: usize,
    },
    /// One key shall equal two texts. That is a mistake, also where both texts are the same number.
    #[error("tag {tag} of criterion {criterion} wants another value of {key:?} than an earlier tag does")]
    TwoValues {
        /// Which criterion.
        criterion: usize,
        /// The later one of the two tags.
        tag: usize,
        /// The key of both.
        key: String,
    },
}

impl Query {
    /// Checks what a query must be to have a meaning. Sizes are limited where requests come in.
    ///
    /// # Errors
    /// The first rule that does not hold, in the order of criteria and tags.
    pub fn check(&self) -> Result<(), QueryError> {
        if self.criteria.is_empty() {
            return Err(QueryError::NoCriteria);
        }
        self.criteria.iter().enumerate().try_for_each(|(index, criterion)| check_criterion(index, criterion))
    }

    /// The one form of all queries that differ in order and redundancy only: tags and criteria are sorted and
    /// there once, and a criterion with all tags of another one and more is gone, because whatever it matches the
    /// other one matches too. The result matches the same events.
    #[must_use]
    pub fn into_canonical(self) -> Self {
        canonical::canonical(self)
    }

    /// Whether a tag needs [feature level 11](crate::command::FEATURE_LEVEL_NAMES).
    pub fn is_extended(&self) -> bool {
        self.tags().any(|tag| matches!(tag.operator, Operator::Extended(_)))
    }

    /// The canonical query that a text makes of the same words: each key becomes a name.
    #[must_use]
    pub fn by_name(&self) -> Self {
        let criterion =
            |criterion: &Criterion| Criterion { tags: criterion.tags.iter().map(Tag::by_name).collect() };
        Self { criteria: self.criteria.iter().map(criterion).collect() }.into_canonical()
    }

    /// The tags of all criteria.
    pub fn tags(&self) -> impl Iterator<Item = &Tag> {
        self.criteria.iter().flat_map(|criterion| &criterion.tags)
    }
}

fn check_criterion(criterion: usize, Criterion { tags }: &Criterion) -> Result<(), QueryError> {
    if tags.is_empty() {
        return Err(QueryError::NoTags { criterion });
    }
    let mut wanted = BTreeMap::new();
    for (index, tag) in tags.iter().enumerate() {
        if tag.key.is_empty() {
            return Err(QueryError::EmptyKey { criterion, tag: index });
        }
        if tag.key.contains('\0') {
            return Err(QueryError::NulInKey { criterion, tag: index });
        }
        if tag.value.contains('\0') {
            return Err(QueryError::NulInValue { criterion, tag: index });
        }
        // A single tag, which is the usual case, needs no table.
        if tags.len() > 1
            && tag.operator == Operator::Eq
            && *wanted.entry(&tag.key).or_insert(&tag.value) != &tag.value
        {
            return Err(QueryError::TwoValues { criterion, tag: index, key: tag.key.clone() });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tag(key: &str, operator: Operator, value: &str) -> Tag {
        Tag { key: key.into(), operator, value: value.into() }
    }

    fn query<const N: usize>(criteria: [&[Tag]; N]) -> Query {
        Query { criteria: criteria.into_iter().map(|tags| Criterion { tags: tags.to_vec() }).collect() }
    }

    #[test]
    fn a_query_without_criteria_or_a_criterion_without_tags_is_refused() {
        assert_eq!(query([]).check(), Err(QueryError::NoCriteria));
        let good = [tag("a", Operator::Eq, "1")];
        assert_eq!(query([&good, &[]]).check(), Err(QueryError::NoTags { criterion: 1 }));
        assert_eq!(query([&good]).check(), Ok(()));
    }

    #[test]
    fn keys_are_not_empty_and_no_text_has_a_nul() {
        let good = tag("a", Operator::Eq, "");
        let check = |bad: Tag| query([std::slice::from_ref(&good), &[good.clone(), bad]]).check();
        assert_eq!(check(tag("", Operator::Eq, "1")), Err(QueryError::EmptyKey { criterion: 1, tag: 1 }));
        assert_eq!(check(tag("b\0", Operator::Gt, "1")), Err(QueryError::NulInKey { criterion: 1, tag: 1 }));
        assert_eq!(check(tag("b", Operator::Gt, "\0")), Err(QueryError::NulInValue { criterion: 1, tag: 1 }));
    }

    #[test]
    fn two_different_values_for_one_key_are_refused_within_a_criterion_only() {
        let (ten, same, other) =
            (tag("a", Operator::Eq, "10"), tag("a", Operator::Eq, "10"), tag("a", Operator::Eq, "10.0"));
        let both = [ten.clone(), same, other.clone()];
        let error = QueryError::TwoValues { criterion: 0, tag: 2, key: "a".into() };
        assert_eq!(query([&both]).check(), Err(error.clone()));
        assert_eq!(
            error.to_string(),
            "tag 2 of criterion 0 wants another value of \"a\" than an earlier tag does"
        );
        assert_eq!(query([std::slice::from_ref(&ten), &[other]]).check(), Ok(()));
        let range = [ten, tag("a", Operator::Ne, "11"), tag("a", Operator::Gte, "1")];
        assert_eq!(query([&range]).check(), Ok(()));
    }
}
