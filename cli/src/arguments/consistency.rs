//! The value of `--consistency`.

use std::str::FromStr;

use tidemark_proto::v1::{Linearizable, Local, ReadConsistency, read_consistency};

use super::position::{PositionError, PositionText};

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    Linearizable,
    Local,
    AtLeast(PositionText),
}

impl FromStr for Consistency {
    type Err = PositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "linearizable" => Ok(Self::Linearizable),
            "local" => Ok(Self::Local),
            _ => text.parse().map(Self::AtLeast),
        }
    }
}

impl From<Consistency> for ReadConsistency {
    fn from(consistency: Consistency) -> Self {
        let level = match consistency {
            Consistency::Linearizable => read_consistency::Level::Linearizable(Linearizable {}),
            Consistency::Local => read_consistency::Level::Local(Local {}),
            Consistency::AtLeast(position) => read_consistency::Level::AtLeast(position.into()),
        };
        Self { level: Some(level) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consistency_is_a_level_or_a_position() {
        assert_eq!("local".parse(), Ok(Consistency::Local));
        assert_eq!("linearizable".parse(), Ok(Consistency::Linearizable));
        assert!(matches!("1/2".parse(), Ok(Consistency::AtLeast(_))));
        assert!("fresh".parse::<Consistency>().is_err());
    }
}
