//! What a visitor sends: parts of the path, the query and the fields of a form, by name.

use std::str::FromStr;

use tidemark_proto::{ApiError, query_text::parse_position, v1::Position};

#[derive(Debug, Default)]
pub(crate) struct Params(Vec<(String, String)>);

impl Params {
    /// Adds a value. Of several with one name, [`text`](Self::text) gives the first.
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        self.0.push((name.to_owned(), value.to_owned()));
    }

    /// Adds the pairs of a query or a form. Browsers send each line break as CR LF.
    pub(crate) fn add_encoded(&mut self, encoded: &[u8]) {
        form_urlencoded::parse(encoded)
            .for_each(|(name, value)| self.add(&name, &value.replace("\r\n", "\n")));
    }

    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(crate) fn all<'p>(&'p self, name: &'p str) -> impl Iterator<Item = &'p str> {
        self.pairs().filter(move |(known, _)| *known == name).map(|(_, value)| value)
    }

    /// The value as it was sent; empty if there is none.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.pairs().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }

    /// Without the blanks that come with pasting.
    pub(crate) fn trimmed(&self, name: &str) -> &str {
        self.text(name).trim()
    }

    /// The lines that are not empty.
    pub(crate) fn lines(&self, name: &str) -> impl Iterator<Item = &str> {
        self.text(name).lines().map(str::trim).filter(|line| !line.is_empty())
    }

    /// Zero if there is none.
    pub(crate) fn number<N: FromStr + Default>(&self, name: &str) -> Result<N, ApiError> {
        match self.trimmed(name) {
            "" => Ok(N::default()),
            text => text
                .parse()
                .map_err(|_| ApiError::invalid(name, "must be a whole number that is not too large")),
        }
    }

    pub(crate) fn position(&self, name: &str) -> Result<Option<Position>, ApiError> {
        Some(self.trimmed(name)).filter(|text| !text.is_empty()).map(|text| position(name, text)).transpose()
    }

    /// Fails unless the visitor has typed `name` to confirm.
    pub(crate) fn confirms(&self, name: &str) -> Result<(), ApiError> {
        if self.trimmed("confirm") == name.trim() {
            return Ok(());
        }
        Err(ApiError::invalid("confirmation", format!("type {name:?} to confirm; nothing was changed")))
    }
}

/// Reads `13/42`, or `13-42` as paths have it.
pub(crate) fn position(name: &str, text: &str) -> Result<Position, ApiError> {
    let position = parse_position(&text.replacen('-', "/", 1));
    position
        .filter(|position| position.commit_position >= 0 && position.prepare_position >= 0)
        .ok_or_else(|| ApiError::invalid(name, "must be a position such as 1357387083000/42"))
}
