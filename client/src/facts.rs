//! The facts of a decision.

pub(crate) mod history;
pub(crate) mod reading;
pub(crate) mod states;

use tidemark_proto::v1;

use crate::query::{Criterion, Query};

/// What a decision is based on: a query, and whether to read all its matches or only the latest. The save observes the
/// whole query in both cases.
#[derive(Debug, Clone, PartialEq)]
pub struct Facts {
    pub(crate) query: v1::Query,
    depth: Depth,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Depth {
    All,
    Latest,
}

impl Facts {
    /// Every event that matches.
    pub fn all(query: impl Into<v1::Query>) -> Self {
        Self { query: query.into(), depth: Depth::All }
    }

    /// Only the latest match of each criterion. Use it when the last event holds the whole state, such as a balance.
    pub fn latest(query: impl Into<v1::Query>) -> Self {
        Self { query: query.into(), depth: Depth::Latest }
    }
}

impl From<Query> for Facts {
    /// Every event that matches.
    fn from(query: Query) -> Self {
        Self::all(query)
    }
}

impl From<&Query> for Facts {
    /// Every event that matches.
    fn from(query: &Query) -> Self {
        Self::all(query)
    }
}

impl From<Criterion> for Facts {
    /// Every event that matches.
    fn from(criterion: Criterion) -> Self {
        Self::all(criterion)
    }
}

impl From<v1::Query> for Facts {
    /// Every event that matches.
    fn from(query: v1::Query) -> Self {
        Self::all(query)
    }
}
