//! The texts of positions and conditions: `13/42`, and `13/42: sku=s-17`, `none: sku=s-17`, `after 13/42: sku=s-17`.

use std::fmt;

use super::{QueryTextError, parse_query, query_text};
use crate::v1;

/// What `none` stands for.
const NOTHING: v1::Position = v1::Position { commit_position: -1, prepare_position: -1 };

/// The text is not a valid condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObservationTextError {
    /// This text does not begin as a condition does.
    Position(String),
    /// What is wrong with the query in it.
    Query {
        /// Characters before the query.
        before: usize,
        /// What and where.
        error: QueryTextError,
    },
}

impl fmt::Display for ObservationTextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Position(text) => write!(
                f,
                "{text:?} does not begin with a position or none, and a colon; write 'none: QUERY', '1357000000000/42: QUERY' \
                 or 'after 1357000000000/42: QUERY'"
            ),
            Self::Query { error, .. } => error.fmt(f),
        }
    }
}

impl std::error::Error for ObservationTextError {}

/// Reads `commit/prepare`.
pub fn parse_position(text: &str) -> Option<v1::Position> {
    let (commit, prepare) = text.split_once('/')?;
    Some(v1::Position { commit_position: commit.parse().ok()?, prepare_position: prepare.parse().ok()? })
}

/// Reads what [`observed_text`] writes.
pub fn parse_observed(text: &str) -> Option<v1::Position> {
    if text.eq_ignore_ascii_case("none") { Some(NOTHING) } else { parse_position(text) }
}

/// Reads a condition.
///
/// # Errors
///
/// The first mistake from the left.
pub fn parse_observation(text: &str) -> Result<v1::Observation, ObservationTextError> {
    let wrong = || ObservationTextError::Position(text.to_owned());
    let (head, query) = text.split_once(':').ok_or_else(wrong)?;
    let (position, after) = match head.split_whitespace().collect::<Vec<_>>()[..] {
        [position] => (Some(parse_observed(position).ok_or_else(wrong)?), None),
        [word, position] if word.eq_ignore_ascii_case("after") => {
            (None, Some(parse_observed(position).ok_or_else(wrong)?))
        }
        _ => return Err(wrong()),
    };
    let before = head.chars().count() + 1;
    let query = parse_query(query).map_err(|error| ObservationTextError::Query { before, error })?;
    Ok(v1::Observation { query: Some(query), position, after })
}

/// The condition as [`parse_observation`] reads it.
pub fn observation_text(observation: &v1::Observation) -> String {
    let query = observation.query.as_ref().map(query_text).unwrap_or_default();
    format!("{}: {query}", expected_text(observation))
}

/// What stands before the colon of a condition.
pub fn expected_text(observation: &v1::Observation) -> String {
    match &observation.after {
        Some(after) => format!("after {}", observed_text(Some(after))),
        None => observed_text(observation.position.as_ref()),
    }
}

/// A position to observe: `none` if nothing matched.
pub fn observed_text(position: Option<&v1::Position>) -> String {
    match position {
        None => String::new(),
        Some(&NOTHING) => "none".to_owned(),
        Some(at) => format!("{}/{}", at.commit_position, at.prepare_position),
    }
}
