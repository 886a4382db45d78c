//! Builds and reads the messages of queries, whichever of their forms they have.

use crate::v1;

/// Names that start so belong to the store. They have one value each, so tags name them by `key`.
const STORE_PREFIX: &str = "__";

impl v1::Tag {
    /// A comparison of the field `name`, as a query text makes it.
    pub fn new(name: impl Into<String>, operator: impl Into<String>, value: impl Into<String>) -> Self {
        let name = name.into();
        let (key, field) =
            if name.starts_with(STORE_PREFIX) { (name, String::new()) } else { (String::new(), name) };
        Self { key, field, operator: operator.into(), value: value.into() }
    }

    /// The `field`, or else the `key`.
    pub fn name(&self) -> &str {
        if self.field.is_empty() { &self.key } else { &self.field }
    }
}

impl FromIterator<v1::Criterion> for v1::Query {
    fn from_iter<I: IntoIterator<Item = v1::Criterion>>(criteria: I) -> Self {
        Self { criteria: criteria.into_iter().collect(), text: String::new() }
    }
}

impl v1::Observation {
    /// The latest match of `query` must be at `position`.
    pub fn at(query: impl Into<v1::Query>, position: v1::Position) -> Self {
        Self { query: Some(query.into()), position: Some(position), after: None }
    }

    /// No event after `position` may match `query`.
    pub fn after(query: impl Into<v1::Query>, position: v1::Position) -> Self {
        Self { query: Some(query.into()), position: None, after: Some(position) }
    }
}
