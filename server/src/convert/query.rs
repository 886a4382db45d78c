//! Queries and observations as messages.

use tidemark_proto::v1;
use tidemark_state_machine::{
    Observation, ObservationKind,
    query::{Criterion, Query, Tag},
};

use super::position_to_message;

/// An observation as clients see it.
pub(crate) fn observation_to_message(
    (observation, kind): (&Observation, ObservationKind),
) -> v1::Observation {
    let (query, position) = (query_to_message(&observation.query), position_to_message(observation.position));
    match kind {
        ObservationKind::Latest => v1::Observation::at(query, position),
        ObservationKind::After => v1::Observation::after(query, position),
    }
}

/// A query as clients see it.
pub(crate) fn query_to_message(query: &Query) -> v1::Query {
    query.criteria.iter().map(criterion_to_message).collect()
}

pub(crate) fn criterion_to_message(criterion: &Criterion) -> v1::Criterion {
    v1::Criterion { tags: criterion.tags.iter().map(tag_to_message).collect() }
}

pub(crate) fn tag_to_message(tag: &Tag) -> v1::Tag {
    let (name, nothing) = (tag.key.clone(), String::new());
    let (key, field) = if tag.operator.predicate().by_name { (nothing, name) } else { (name, nothing) };
    v1::Tag { key, field, operator: tag.operator.as_str().to_owned(), value: tag.value.clone() }
}
