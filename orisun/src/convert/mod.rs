//! Converts messages between the two packages.

pub(crate) mod event;
pub(crate) mod index;

use tidemark_proto::v1;

use crate::pb;

/// The name of an event's type in `tidemark.v1`, and in Orisun since 0.12.
const STORE_TYPE_KEY: &str = "__eventType";

pub(crate) const NO_MATCH: v1::Position = v1::Position { commit_position: -1, prepare_position: -1 };

impl From<pb::Position> for v1::Position {
    fn from(pb::Position { commit_position, prepare_position }: pb::Position) -> Self {
        Self { commit_position, prepare_position }
    }
}

impl From<v1::Position> for pb::Position {
    fn from(v1::Position { commit_position, prepare_position }: v1::Position) -> Self {
        Self { commit_position, prepare_position }
    }
}

/// Positions are ordered as pairs.
pub(crate) fn order(position: &v1::Position) -> (i64, i64) {
    (position.commit_position, position.prepare_position)
}

/// The first position at or after this one that has no negative part.
pub(crate) fn rounded_up(position: pb::Position) -> v1::Position {
    let (commit_position, prepare_position) = order(&position.into()).max((0, 0));
    v1::Position { commit_position, prepare_position: prepare_position.max(0) }
}

/// The last position at or before this one that has no negative part, or (0,0), where no event is.
pub(crate) fn rounded_down(position: pb::Position) -> v1::Position {
    match order(&position.into()) {
        (0.., 0..) => position.into(),
        (commit @ 1.., _) => v1::Position { commit_position: commit - 1, prepare_position: i64::MAX },
        _ => v1::Position::default(),
    }
}

fn key(key: String, type_key: &str) -> String {
    if !key.is_empty() && key == type_key { STORE_TYPE_KEY.to_owned() } else { key }
}

pub(crate) fn criterion(criterion: pb::Criterion, type_key: &str) -> v1::Criterion {
    let tag = |tag: pb::Tag| v1::Tag {
        key: key(tag.key, type_key),
        operator: tag.operator,
        value: tag.value,
        ..Default::default()
    };
    v1::Criterion { tags: criterion.tags.into_iter().map(tag).collect() }
}

/// Nothing if it has no criteria.
pub(crate) fn query(query: Option<pb::Query>, type_key: &str) -> Option<v1::Query> {
    let criteria = Some(query?.criteria).filter(|criteria| !criteria.is_empty())?;
    Some(criteria.into_iter().map(|one| criterion(one, type_key)).collect())
}

/// Only releases that call the type `__eventType` can read write contexts, so that key stays.
pub(crate) fn stored_observation(observation: v1::Observation) -> pb::ConsistencyObservation {
    let tag = |tag: v1::Tag| pb::Tag { key: tag.name().to_owned(), value: tag.value, operator: tag.operator };
    let criterion =
        |criterion: v1::Criterion| pb::Criterion { tags: criterion.tags.into_iter().map(tag).collect() };
    pb::ConsistencyObservation {
        query: observation
            .query
            .map(|query| pb::Query { criteria: query.criteria.into_iter().map(criterion).collect() }),
        position: observation.position.or(observation.after).map(Into::into),
    }
}
