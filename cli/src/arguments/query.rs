//! Queries on the command line, and the facts that a save depends on. The language is that of `tidemark_proto::query_text`.

use std::{ffi::OsStr, str::FromStr, sync::Once};

use clap::{
    Arg, Args, Command,
    builder::{TypedValueParser, ValueParserFactory},
    error::ErrorKind,
};
use tidemark_proto::{
    query_text::{GRAMMAR, parse_observation, parse_query},
    text::times,
    v1,
};

pub use tidemark_proto::query_text::{
    ObservationTextError as TextError, criterion_text, observation_text as expectation_text, observed_text,
    query_text,
};

/// The help of arguments that take a query.
pub const HELP: &str = "Only events that match, for example \"@type in (Placed, Paid) and customer.name=Bob and amount>=100\". \
    There are = != > >= < <= ^= (begins with) in exists, and, or, not and parentheses; docs/reference/queries.md has the grammar";

/// The help of `--expect`.
pub const EXPECT_HELP: &str = "Appends only if the condition holds. 'none: QUERY': no event matches. '13/42: QUERY': the latest match is \
    at this position, which read --query QUERY --context prints. 'after 13/42: QUERY': nothing after this position matches. Repeat \
    the flag for several conditions; all must hold. docs/reference/queries.md has the grammar";

/// A command's query, with or without its flag.
#[derive(Args, Debug)]
#[group(id = "any_query", multiple = false)]
pub struct QueryArgs {
    #[arg(value_name = "QUERY", help = HELP)]
    query: Option<QueryText>,
    /// The query, as a flag.
    #[arg(long = "query", short = 'q', value_name = "QUERY")]
    flagged_query: Option<QueryText>,
}

impl QueryArgs {
    pub fn take(&mut self) -> Option<QueryText> {
        self.query.take().or(self.flagged_query.take())
    }
}

/// A query as people write it.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryText(pub v1::Query);

/// A condition of a save: `1357000000000/42: sku=s-17`, `none: sku=s-17`, or `after 1357000000000/42: sku=s-17`.
#[derive(Clone, Debug, PartialEq)]
pub struct Expectation(pub v1::Observation);

impl FromStr for QueryText {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        parse_query(text)
            .inspect(hint_at_times)
            .map(Self)
            .map_err(|error| TextError::Query { before: 0, error })
    }
}

impl FromStr for Expectation {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        parse_observation(text).inspect(|fact| fact.query.iter().for_each(hint_at_times)).map(Self)
    }
}

fn hint_at_times(query: &v1::Query) {
    static HINTED: Once = Once::new();
    if times::orders_by_time(query) {
        HINTED.call_once(|| crate::output::note(times::HINT));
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
                TextError::Position(_) => match parse_query(&text) {
                    Err(second) if !text.contains(':') => {
                        format!("{error}\nbesides, {}", second.shown_in(&text, 0))
                    }
                    _ => error.to_string(),
                },
                TextError::Query { before, error } => error.shown_in(&text, before),
            };
            let message = format!("invalid value for {flag}: {shown}\n{GRAMMAR}\n");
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_expectation_is_a_position_and_a_query() {
        for text in [
            "none: a=1",
            "1357000000000/42: @type=T and t=10:15 or a=1",
            "after 13/42: not a.b exists",
            "after 0/0: *",
        ] {
            let Expectation(observation) = text.parse().unwrap();
            assert_eq!(expectation_text(&observation), text);
        }
        for wrong in [
            "",
            "a=1",
            "1: a=1",
            "nothing: a=1",
            "none:",
            "none: a",
            "none: event_type=X",
            "after: a=1",
            "before 1/2: a=1",
        ] {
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

    #[test]
    fn a_condition_without_a_position_is_also_told_the_mistake_of_its_query() {
        let refusal = |text: &str| {
            let refused =
                Expectation::value_parser().parse_ref(&Command::new("tidemark"), None, text.as_ref());
            refused.expect_err("it has no position").to_string()
        };
        let both = refusal("event_type=X");
        assert!(both.contains("'none: QUERY'") && both.contains("@type"), "{both}");
        assert!(!refusal("a=1").contains("besides") && !refusal("nothing: a=1").contains("besides"));
    }

    proptest! {
        #[test]
        fn no_text_is_too_strange(text in ".{0,20}") {
            let _ = text.parse::<QueryText>();
            let _ = text.parse::<Expectation>();
        }
    }
}
