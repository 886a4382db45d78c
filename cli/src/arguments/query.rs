//! Queries on the command line, and the facts that a save depends on. The language is that of `tidemark_proto::query_text`.

use std::{ffi::OsStr, fmt, str::FromStr};

use clap::{
    Arg, Command,
    builder::{TypedValueParser, ValueParserFactory},
    error::ErrorKind,
};
use tidemark_proto::{
    query_text::{QueryTextError, parse_query},
    v1,
};

use super::position::{PositionText, shown};

pub use tidemark_proto::query_text::{criterion_text, query_text};

/// For the help of flags that take a query.
pub const EXAMPLE: &str = "origin=JFK and distance>=1000 or @type=FlightCancelled";

/// A query as people write it.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryText(pub v1::Query);

/// A query and the position of its latest match: `1357000000000/42: sku=s-17`, or `none: sku=s-17`.
#[derive(Clone, Debug, PartialEq)]
pub struct Expectation(pub v1::Observation);

/// The text is not a valid query or expectation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TextError {
    /// The text does not begin as an expectation does.
    Position(String),
    /// What is wrong with the query in it.
    Query {
        /// Characters before the query.
        before: usize,
        /// What and where.
        error: QueryTextError,
    },
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Position(text) => write!(
                f,
                "{text:?} does not begin with a position or none, and a colon; for example 1357000000000/42: sku=s-17"
            ),
            Self::Query { error, .. } => error.fmt(f),
        }
    }
}

impl std::error::Error for TextError {}

impl FromStr for QueryText {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        parse_query(text).map(Self).map_err(|error| TextError::Query { before: 0, error })
    }
}

impl FromStr for Expectation {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let wrong = || TextError::Position(text.to_owned());
        let (position, query) = text.split_once(':').ok_or_else(wrong)?;
        let before = position.chars().count() + 1;
        let position = match position.trim() {
            "none" => tidemark_client::NOTHING,
            position => position.parse::<PositionText>().map_err(|_| wrong())?.into(),
        };
        let query = parse_query(query).map_err(|error| TextError::Query { before, error })?;
        Ok(Self(v1::Observation { query: Some(query), position: Some(position) }))
    }
}

/// Reads an argument, and shows what is wrong in it.
#[derive(Clone, Copy, Debug)]
pub struct TextParser<T>(std::marker::PhantomData<T>);

impl<T: FromStr<Err = TextError> + Clone + Send + Sync + 'static> TypedValueParser for TextParser<T> {
    type Value = T;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<T, clap::Error> {
        let text = value.to_string_lossy();
        text.parse().map_err(|error| {
            let flag = arg
                .and_then(Arg::get_long)
                .map_or_else(|| "the query".to_owned(), |flag| format!("--{flag}"));
            let shown = match error {
                TextError::Position(_) => error.to_string(),
                TextError::Query { before, error } => error.shown_in(&text, before),
            };
            let message = format!("invalid value for {flag}: {shown}\n");
            clap::Error::raw(ErrorKind::ValueValidation, message).with_cmd(command)
        })
    }
}

impl ValueParserFactory for QueryText {
    type Parser = TextParser<Self>;

    fn value_parser() -> Self::Parser {
        TextParser(std::marker::PhantomData)
    }
}

impl ValueParserFactory for Expectation {
    type Parser = TextParser<Self>;

    fn value_parser() -> Self::Parser {
        TextParser(std::marker::PhantomData)
    }
}

/// The observation as [`Expectation`] reads it.
pub fn expectation_text(observation: &v1::Observation) -> String {
    let query = observation.query.as_ref().map(query_text).unwrap_or_default();
    format!("{}: {query}", observed_text(observation.position.as_ref()))
}

/// A position to observe: `none` if nothing matched.
pub fn observed_text(position: Option<&v1::Position>) -> String {
    match position {
        Some(position) if *position == tidemark_client::NOTHING => "none".to_owned(),
        position => shown(position),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_expectation_is_a_position_and_a_query() {
        for text in ["none: a=1", "1357000000000/42: @type=T and t=10:15 or a=1"] {
            let Expectation(observation) = text.parse().unwrap();
            assert_eq!(expectation_text(&observation), text);
        }
        for wrong in ["", "a=1", "1: a=1", "nothing: a=1", "none:", "none: a", "none: event_type=X"] {
            assert!(wrong.parse::<Expectation>().is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn the_place_of_a_mistake_counts_from_the_beginning_of_the_argument() {
        let command = Command::new("tidemark")
            .arg(Arg::new("expect").long("expect").value_parser(Expectation::value_parser()));
        let refused = command.try_get_matches_from(["tidemark", "--expect", "none: @type=X and (orderId=A"]);
        let message = refused.expect_err("it is not closed").to_string();
        assert!(
            message.starts_with(
                "error: invalid value for --expect: this ( is not closed\n  none: @type=X and (orderId=A\n                    ^ write:"
            ),
            "{message}"
        );
    }

    proptest! {
        #[test]
        fn no_text_is_too_strange(text in ".{0,20}") {
            let _ = text.parse::<QueryText>();
            let _ = text.parse::<Expectation>();
        }
    }
}
