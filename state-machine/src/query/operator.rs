//! What a tag asks of the values of a field.

/// How a stored value compares with the value of a tag. All but [`Self::Extended`] compare the values of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operator {
    /// Equal.
    Eq,
    /// There, and not equal.
    Ne,
    /// Greater.
    Gt,
    /// Greater or equal.
    Gte,
    /// Less.
    Lt,
    /// Less or equal.
    Lte,
    /// What the others cannot say. Make it with [`From`], which prefers the others.
    Extended(Predicate),
}

/// An [`Operator`] in its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Predicate {
    /// What is asked of the values.
    pub comparison: Comparison,
    /// The tag's key is a name: keys joined by dots, where an array stands for its elements.
    pub by_name: bool,
    /// The tag holds if the comparison does not.
    pub negated: bool,
}

/// What is asked of the values of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Comparison {
    /// One is equal.
    Eq,
    /// There is one, and none is equal.
    Ne,
    /// One is greater.
    Gt,
    /// One is greater or equal.
    Gte,
    /// One is less.
    Lt,
    /// One is less or equal.
    Lte,
    /// One is a text that begins so.
    Prefix,
    /// There is one; for a name, also anywhere below it.
    Exists,
}

impl Comparison {
    /// All of them.
    pub const ALL: [Self; 8] =
        [Self::Eq, Self::Ne, Self::Gt, Self::Gte, Self::Lt, Self::Lte, Self::Prefix, Self::Exists];
}

impl Operator {
    /// The operator called `text`, for a key; no text stands for `eq`.
    pub fn parse(text: &str) -> Option<Self> {
        if text.is_empty() {
            return Some(Self::Eq);
        }
        let negated = text.starts_with("not ");
        let all =
            Comparison::ALL.map(|comparison| Self::from(Predicate { comparison, by_name: false, negated }));
        all.into_iter().find(|operator| operator.as_str() == text)
    }

    /// The operator's name, which is the same for a key and for a name.
    pub fn as_str(self) -> &'static str {
        let Predicate { comparison, negated, .. } = self.predicate();
        let negation = match comparison {
            Comparison::Eq => "not eq",
            Comparison::Ne => "not ne",
            Comparison::Gt => "not gt",
            Comparison::Gte => "not gte",
            Comparison::Lt => "not lt",
            Comparison::Lte => "not lte",
            Comparison::Prefix => "not prefix",
            Comparison::Exists => "not exists",
        };
        if negated { negation } else { &negation["not ".len()..] }
    }

    /// The parts.
    pub fn predicate(self) -> Predicate {
        let comparison = match self {
            Self::Eq => Comparison::Eq,
            Self::Ne => Comparison::Ne,
            Self::Gt => Comparison::Gt,
            Self::Gte => Comparison::Gte,
            Self::Lt => Comparison::Lt,
            Self::Lte => Comparison::Lte,
            Self::Extended(predicate) => return predicate,
        };
        Predicate { comparison, by_name: false, negated: false }
    }

    /// The comparison, if it says where values lie: an index can find those. The others only filter.
    pub(crate) fn narrowing(self) -> Option<Comparison> {
        let Predicate { comparison, negated, .. } = self.predicate();
        (!negated && !matches!(comparison, Comparison::Ne | Comparison::Exists)).then_some(comparison)
    }
}

impl From<Predicate> for Operator {
    fn from(predicate: Predicate) -> Self {
        match predicate.comparison {
            _ if predicate.by_name || predicate.negated => Self::Extended(predicate),
            Comparison::Eq => Self::Eq,
            Comparison::Ne => Self::Ne,
            Comparison::Gt => Self::Gt,
            Comparison::Gte => Self::Gte,
            Comparison::Lt => Self::Lt,
            Comparison::Lte => Self::Lte,
            Comparison::Prefix | Comparison::Exists => Self::Extended(predicate),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_are_parsed_from_their_names_and_nothing_is_eq() {
        for name in ["eq", "ne", "gt", "gte", "lt", "lte", "prefix", "exists"] {
            for name in [name.to_owned(), format!("not {name}")] {
                assert_eq!(Operator::parse(&name).map(Operator::as_str), Some(&*name));
            }
        }
        assert_eq!(Operator::parse(""), Some(Operator::Eq));
        assert_eq!(Operator::parse("lte"), Some(Operator::Lte));
        for text in ["EQ", "=", " eq", "like", "not ", "not not eq"] {
            assert_eq!(Operator::parse(text), None, "{text}");
        }
    }
}
