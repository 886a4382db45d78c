//! Errors in a query text: the mistake, its place, and a suggested correction.

use std::fmt;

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
    /// The query uses a feature that is not supported yet.
    Unsupported,
}

impl QueryTextErrorKind {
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
            Self::Unsupported => "unsupported",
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
