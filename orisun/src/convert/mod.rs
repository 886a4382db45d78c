//! Converts messages between the two packages.

pub(crate) mod event;
pub(crate) mod index;
mod query;

use tidemark_proto::v1;

pub(crate) use self::query::{condition, criterion, query, stored_observation};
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

/// Orisun's have the form `COMMIT:PREPARE`.
pub(crate) fn is_write_id_of_orisun(text: &str) -> bool {
    text.split_once(':')
        .is_some_and(|(commit, prepare)| commit.parse::<i64>().and(prepare.parse::<i64>()).is_ok())
}
