//! Positions on the command line: `commit/prepare`. Events that have none yet are named by a handle, a plain number.

use std::str::FromStr;

use tidemark_proto::{query_text::parse_position, v1::Position};

/// A position as people write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionText {
    commit: i64,
    prepare: i64,
}

/// How people name an event that has not happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduledText {
    /// By the position that it will have.
    At(PositionText),
    /// By its handle, if it happens only if facts hold.
    Handle(u64),
}

impl FromStr for ScheduledText {
    type Err = PositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map_or_else(|_| text.parse().map(Self::At), |handle| Ok(Self::Handle(handle)))
    }
}

/// The text is not a position.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a position of the form commit/prepare, for example 1357000000000/42")]
pub struct PositionError(String);

impl FromStr for PositionText {
    type Err = PositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let position = parse_position(text).ok_or_else(|| PositionError(text.to_owned()))?;
        Ok(Self { commit: position.commit_position, prepare: position.prepare_position })
    }
}

impl From<PositionText> for Position {
    fn from(text: PositionText) -> Self {
        Self { commit_position: text.commit, prepare_position: text.prepare }
    }
}

/// `commit/prepare`.
pub fn shown(position: Option<&Position>) -> String {
    position.map_or_else(String::new, |at| format!("{}/{}", at.commit_position, at.prepare_position))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_two_numbers() {
        let position = Position::from("12/-3".parse::<PositionText>().unwrap());
        assert_eq!((position.commit_position, position.prepare_position), (12, -3));
        assert_eq!(shown(Some(&position)), "12/-3");
        assert_eq!("12/3".parse(), Ok(ScheduledText::At(PositionText { commit: 12, prepare: 3 })));
        assert_eq!("12".parse(), Ok(ScheduledText::Handle(12)));
        assert!("x".parse::<ScheduledText>().is_err());
        for wrong in ["", "1", "1/", "/1", "a/b", "1/2/3"] {
            assert!(wrong.parse::<PositionText>().is_err(), "{wrong:?}");
        }
    }
}
