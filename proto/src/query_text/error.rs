//! Errors in a query text: the mistake, its place, and a suggested correction.

use std::fmt;

use crate::{ApiError, v1};

/// Where people find the grammar.
pub const GRAMMAR: &str = "docs/reference/queries.md has the grammar";

/// The longest suggestion in the error of a request. Errors are cut on the wire, and a part of a query is another query.
const SUGGESTION_BYTES_MAX: usize = 700;

/// The text is not a valid query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryTextError {
    /// What kind of mistake it is.
    pub kind: QueryTextErrorKind,
    /// Characters (Unicode code points) before the place of the mistake.
    pub at: usize,
    /// What is wrong there.
    pub why: String,
    /// A query that may have been meant.
    pub instead: Option<String>,
}

/// The mistake for which a node has refused a query text ([`ApiError::InvalidRequest`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryMistake {
    /// What kind of mistake it is.
    pub kind: QueryTextErrorKind,
    /// Characters (Unicode code points) before the place of the mistake.
    pub at: usize,
    /// A query that may have been meant; none if there is none, or if it is long.
    pub instead: Option<String>,
}

impl QueryMistake {
    /// Reads the mistake from the detail of an error, unless it has none, or one of a kind that this release does not know.
    pub(crate) fn of(detail: &v1::InvalidArgument) -> Option<Self> {
        Some(Self {
            kind: QueryTextErrorKind::ALL.into_iter().find(|known| known.as_str() == detail.kind)?,
            at: detail.at?.try_into().ok()?,
            instead: Some(detail.instead.clone()).filter(|query| !query.is_empty()),
        })
    }
}

/// Kinds of mistakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QueryTextErrorKind {
    /// A name is missing here.
    Name,
    /// An operator is missing here, or does not fit.
    Operator,
    /// A value is missing here.
    Value,
    /// `and`, `or` or the end is expected here; within a list `,` or `)`.
    Join,
    /// A `(` that is not closed, or a `)` too many.
    Paren,
    /// The beginning of a string that does not end, or has a wrong escape.
    Quote,
    /// The store has no field of this name.
    Unknown,
    /// A word that is almost certainly a mistake.
    Mistake,
    /// The value is neither a date nor a time.
    Time,
    /// Too many levels, criteria, tags or bytes.
    TooLarge,
    /// No event can match.
    Impossible,
}

impl QueryTextErrorKind {
    const ALL: [Self; 11] = [
        Self::Name,
        Self::Operator,
        Self::Value,
        Self::Join,
        Self::Paren,
        Self::Quote,
        Self::Unknown,
        Self::Mistake,
        Self::Time,
        Self::TooLarge,
        Self::Impossible,
    ];

    /// The name of the kind, for programs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Operator => "operator",
            Self::Value => "value",
            Self::Join => "join",
            Self::Paren => "paren",
            Self::Quote => "quote",
            Self::Unknown => "unknown",
            Self::Mistake => "mistake",
            Self::Time => "time",
            Self::TooLarge => "too_large",
            Self::Impossible => "impossible",
        }
    }
}

impl QueryTextError {
    pub(super) fn new(kind: QueryTextErrorKind, at: usize, why: impl Into<String>) -> Self {
        Self { kind, at, why: why.into(), instead: None }
    }

    pub(super) fn instead(mut self, query: impl Into<String>) -> Self {
        self.instead = Some(query.into().trim().to_owned());
        self
    }

    /// The error of a request that has the text in `field`.
    pub fn refusal(self, field: &str) -> ApiError {
        let Self { kind, at, why, instead } = self;
        let instead = instead.filter(|query| query.len() + why.len() <= SUGGESTION_BYTES_MAX);
        let write = instead.as_ref().map(|query| format!("; write: {query}")).unwrap_or_default();
        ApiError::InvalidRequest {
            field: field.to_owned(),
            why: format!("{why} (character {}, {}; {GRAMMAR}){write}", at + 1, kind.as_str()),
            mistake: Some(Box::new(QueryMistake { kind, at, instead })),
        }
    }

    /// Shows `text` with a mark under the mistake. The query starts after the first `before` characters of `text`.
    pub fn shown_in(&self, text: &str, before: usize) -> String {
        // A control character would shift the mark, and a line break would split the text.
        let visible: String = text.chars().map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect();
        let indent = " ".repeat(before + self.at);
        let right = self.instead.as_ref().map(|query| format!(" write: {query}")).unwrap_or_default();
        format!("{}\n  {visible}\n  {indent}^{right}", self.why)
    }
}

impl fmt::Display for QueryTextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (character {})", self.why, self.at + 1)?;
        self.instead.as_ref().map_or(Ok(()), |query| write!(f, "; write: {query}"))
    }
}

impl std::error::Error for QueryTextError {}
