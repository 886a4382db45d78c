//! Query texts: `origin=JFK and (distance>=1000 or @type in (FlightCancelled, FlightDiverted))`.
//!
//! ```text
//! text       = "*" | query                                    "*": every event
//! query      = both { "or" both }
//! both       = term { "and" term }
//! term       = "not" term | "(" query ")" | comparison
//! comparison = name operator value | name "in" "(" value { "," value } ")" | name "exists"
//! operator   = "=" | "!=" | ">" | ">=" | "<" | "<=" | "^="
//! name       = "@type" | "@id" | "@write_id" | "@time" | word | string
//! value      = word | string
//! string     = in "…" or '…', with the escapes of JSON and \'
//! ```
//!
//! A word contains no spaces, double quotes, parentheses, `=`, `!`, `<` or `>`. Quotes never change a meaning; they
//! only allow more characters. Keywords are case-insensitive, and are keywords only where the grammar allows one.
//!
//! A mistyped condition would silently match nothing, and so protect nothing. The parser therefore also refuses valid
//! syntax that is almost certainly a mistake, and reports its place and a correction (`mistakes`).

mod built;
mod criteria;
mod error;
mod habits;
mod moment;
mod observation;
mod reader;
#[cfg(test)]
mod tests;
mod tree;
mod written;

pub use error::{GRAMMAR, QueryMistake, QueryTextError, QueryTextErrorKind};
pub use observation::{
    ObservationTextError, expected_text, observation_text, observed_text, parse_observation, parse_observed,
    parse_position,
};
pub use written::{criterion_text, query_text};

pub use crate::spelling::name_text;
use crate::{
    spelling::{STORE_FIELDS, in_word, mistakes, quoted},
    v1,
};

/// Fields of the store that have no other name.
const STORE_POSITIONS: [&str; 2] = ["__commitPosition", "__preparePosition"];

/// Negates the operator of a tag that follows it.
pub const NOT: &str = "not ";

/// Longest text, in bytes.
pub const TEXT_BYTES_MAX: usize = 64 * 1024;

/// Reads the name of a field as queries have it, and its type: `total:number`, or `"a:b":text` for a name with a colon.
///
/// # Errors
///
/// The first mistake from the left.
pub fn parse_field(text: &str) -> Result<(String, Option<&str>), QueryTextError> {
    tree::parse_field(text)
}

/// Reads a query.
///
/// # Errors
///
/// The first mistake from the left.
pub fn parse_query(text: &str) -> Result<v1::Query, QueryTextError> {
    Ok(criteria::to_query(criteria::minimal(criteria::of(&parse(text)?)?)))
}

/// As [`parse_query`], but keeps criteria that repeat or contain others. Its time grows with the size of the result only,
/// so a node can afford it for any text.
///
/// # Errors
///
/// The first mistake from the left.
pub fn parse_redundant_query(text: &str) -> Result<v1::Query, QueryTextError> {
    Ok(criteria::to_query(criteria::of(&parse(text)?)?))
}

fn parse(text: &str) -> Result<tree::Parsed, QueryTextError> {
    if text.len() > TEXT_BYTES_MAX {
        let why = format!("a query has at most {TEXT_BYTES_MAX} bytes, and this one {}", text.len());
        return Err(QueryTextError::new(QueryTextErrorKind::TooLarge, 0, why));
    }
    tree::parse(text, true).map_err(|error| habits::corrected(text, error))
}
