//! Queries and observations as messages.

use tidemark_proto::v1;
use tidemark_state_machine::{
    Observation,
    query::{Criterion, Query},
};

use super::position_to_message;

/// An observation as clients see it.
pub(crate) fn observation_to_message(observation: &Observation) -> v1::Observation {
    v1::Observation {
        query: Some(query_to_message(&observation.query)),
        position: Some(position_to_message(observation.position)),
    }
}

/// A query as clients see it.
pub(crate) fn query_to_message(query: &Query) -> v1::Query {
    v1::Query { criteria: query.criteria.iter().map(criterion_to_message).collect() }
}

pub(crate) fn criterion_to_message(criterion: &Criterion) -> v1::Criterion {
    let tags = criterion.tags.iter().map(|tag| v1::Tag {
        key: tag.key.clone(),
        operator: tag.operator.as_str().to_owned(),
        value: tag.value.clone(),
    });
    v1::Criterion { tags: tags.collect() }
}
