//! `&`, `|`, `!` and `in`. They multiply a query out into alternatives, as the parser of query texts does.

use std::{
    any::type_name_of_val,
    collections::HashMap,
    ops::{BitAnd, BitOr, Not},
};

use tidemark_proto::{query_text::NOT, v1};

use super::{Criterion, Key, Query, Value, every_event};

const ALTERNATIVES_MAX: usize = 1_024;

impl Key {
    /// One of the field's values equals one of these. A node refuses a query that has no alternative at all.
    pub fn is_in<V: Into<Value>>(self, values: impl IntoIterator<Item = V>) -> Query {
        let key = Self { negated: false, ..self };
        // A repeat of a save must have the same bytes, but the order of a hash set differs in each process.
        let is_hashed = ["collections::hash::", "hashbrown::"]
            .iter()
            .any(|module| type_name_of_val(&values).contains(module));
        let mut any = Query { criteria: values.into_iter().map(|value| key.clone().eq(value)).collect() };
        if is_hashed {
            any.criteria.sort_by(|a, b| a.tags[0].value.cmp(&b.tags[0].value));
        }
        if self.negated { !any } else { any }
    }
}

/// A call is refused if the result has more than 1,024 alternatives.
impl<Q: Into<Query>> BitAnd<Q> for Query {
    type Output = Self;

    fn bitand(self, other: Q) -> Self {
        let others = other.into().criteria;
        if self.criteria.len().saturating_mul(others.len()) > ALTERNATIVES_MAX {
            let why = format!(
                "written out, this query has more than {ALTERNATIVES_MAX} alternatives: ask for less at once"
            );
            return Criterion::refused("query", &why).into();
        }
        let product = self.criteria.into_iter().flat_map(|own| {
            std::iter::repeat_n(own, others.len()).zip(&others).map(|(own, other)| own.and(other.clone()))
        });
        // A node refuses an impossible alternative, which is right only if there is no other.
        let (impossible, possible): (Vec<_>, Vec<_>) = product.partition(is_impossible);
        Self { criteria: if possible.is_empty() { impossible } else { possible } }
    }
}

impl<Q: Into<Query>> BitOr<Q> for Query {
    type Output = Self;

    fn bitor(self, other: Q) -> Self {
        self.or(other)
    }
}

impl Not for Query {
    type Output = Self;

    fn not(self) -> Self {
        self.criteria.into_iter().map(Not::not).reduce(BitAnd::bitand).unwrap_or_else(|| every_event().into())
    }
}

impl Criterion {
    /// For builders on top of this one: a call that gets this criterion is refused with `why`.
    #[doc(hidden)]
    pub fn refused(name: &str, why: &str) -> Self {
        Self { tags: vec![v1::Tag::refused(name, why)] }
    }

    /// For builders on top of this one.
    #[doc(hidden)]
    pub fn from_tags(tags: Vec<v1::Tag>) -> Self {
        Self { tags }
    }
}

impl<Q: Into<Query>> BitAnd<Q> for Criterion {
    type Output = Query;

    fn bitand(self, other: Q) -> Query {
        Query::from(self) & other
    }
}

impl<Q: Into<Query>> BitOr<Q> for Criterion {
    type Output = Query;

    fn bitor(self, other: Q) -> Query {
        self.or(other)
    }
}

impl Not for Criterion {
    type Output = Query;

    fn not(self) -> Query {
        Query { criteria: self.tags.into_iter().map(|tag| Self { tags: vec![negated(tag)] }).collect() }
    }
}

/// It wants two values of one field of the store, such as two types. A refused tag must still reach the call.
fn is_impossible(criterion: &Criterion) -> bool {
    let mut wanted = HashMap::new();
    let mut equalities = criterion
        .tags
        .iter()
        .filter(|tag| tag.name().starts_with("__") && matches!(&*tag.operator, "" | "eq"));
    equalities.any(|tag| *wanted.entry(tag.name()).or_insert(&tag.value) != &tag.value)
        && criterion.tags.iter().all(|tag| tag.refusal().is_none())
}

fn negated(tag: v1::Tag) -> v1::Tag {
    let operator = match tag.operator.strip_prefix(NOT) {
        _ if tag.refusal().is_some() => return tag,
        Some(plain) => plain.to_owned(),
        None if tag.operator.is_empty() => format!("{NOT}eq"),
        None => format!("{NOT}{}", tag.operator),
    };
    v1::Tag { operator, ..tag }
}
