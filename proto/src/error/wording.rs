//! The parts of error messages that depend on the values of an error.

use super::{
    CONNECTIONS_LIMIT, FAILED_LOGINS_LIMIT, LeaderHint, MIN_FREE_BYTES_LIMIT, QUOTA_STORED_BYTES_LIMIT,
    WRONG_PASSWORDS_LIMIT,
};
use crate::v1::Position;

pub(super) fn conflict(expected: &Position, actual: &Position) -> String {
    if *actual == Position::default() {
        return format!("the events at {} were removed", Shown(expected));
    }
    if actual == expected {
        return "events that the decision has read have changed or are gone".to_owned();
    }
    format!("the latest match is at {}, expected {}", Shown(actual), Shown(expected))
}

pub(super) fn index_advice(fields: &[String], unfinished_index: Option<&str>) -> String {
    if let Some(name) = unfinished_index {
        return format!("the index {name} is still being built, so try again later");
    }
    if fields.is_empty() {
        return "no index can help: give each alternative a comparison with =, ^=, < or > on an indexed field".to_owned();
    }
    format!("create an index on {}", fields.join(", "))
}

pub(super) fn exceeded(limit: &str, field: Option<&str>, maximum: u64, actual: u64) -> String {
    match (limit, field) {
        (MIN_FREE_BYTES_LIMIT, _) => format!(
            "the disks are nearly full: {actual} bytes are free and limits.min_free_bytes is {maximum}; free space or \
                 delete a boundary, then try again"
        ),
        (CONNECTIONS_LIMIT, _) => format!(
            "the node has {maximum} connections, as many as limits.connections and its limit of open files allow; close \
                 some or raise both"
        ),
        (QUOTA_STORED_BYTES_LIMIT, _) => format!(
            "the boundary holds {actual} bytes, and its {limit} is {maximum}; `tidemark boundary quota` raises it"
        ),
        (WRONG_PASSWORDS_LIMIT, _) => format!(
            "this address has tried {maximum} wrong passwords in a row for this user; wait 10 s, then try again"
        ),
        (FAILED_LOGINS_LIMIT, _) => format!(
            "there were more than {maximum} failed logins from this address; wait 2 s, then try again"
        ),
        _ if limit.starts_with("quota.") => format!(
            "the boundary's {limit} is {maximum}; append more slowly, or raise it with `tidemark boundary quota`"
        ),
        (_, Some(field)) => {
            format!("{field} is too large: it has {actual}, and {limit} is {maximum}")
        }
        (_, None) => format!("{limit} is {maximum}, and {actual} exceeds it"),
    }
}

pub(super) struct Shown<'a>(pub(super) &'a Position);

impl std::fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Position { commit_position, prepare_position } = self.0;
        match (commit_position, prepare_position) {
            (-1, -1) => f.write_str("none"),
            _ => write!(f, "{commit_position}/{prepare_position}"),
        }
    }
}

/// Node, its level, and the level that is needed.
pub(super) struct Outdated(pub(super) u64, pub(super) u32, pub(super) u32);

impl std::fmt::Display for Outdated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self(node_id, level, needed) = self;
        match level {
            0 => {
                write!(f, "node {node_id} has not said yet whether it supports this (feature level {needed})")
            }
            _ => write!(f, "node {node_id} supports feature level {level}, and this needs level {needed}"),
        }
    }
}

pub(super) struct HintShown<'a>(pub(super) &'a Option<LeaderHint>);

impl std::fmt::Display for HintShown<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(leader) if leader.address.is_empty() => write!(f, ", node {} does", leader.node_id),
            Some(leader) => write!(f, ", node {} at {} does", leader.node_id, leader.address),
            None => write!(f, " and knows no leader"),
        }
    }
}
