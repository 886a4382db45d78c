//! Where data breaks a schema, and which rule. It never has a value of the data.

use std::{cmp::Reverse, fmt};

use crate::{
    json::segment,
    model::{Format, Keyword, Types},
};

pub(crate) struct Misfit<'a> {
    pub(crate) rule: Rule<'a>,
    /// From the value up to the root.
    pub(crate) path: Vec<Step<'a>>,
    /// All violations, of which this is the first.
    pub(crate) count: usize,
}

pub(crate) enum Rule<'a> {
    Type(Types),
    Keyword(&'a Keyword),
}

#[derive(Clone, Copy)]
pub(crate) enum Step<'a> {
    Key(&'a str),
    Index(usize),
}

impl Misfit<'_> {
    fn other_types(&self) -> Option<Types> {
        if let (Rule::Type(types), []) = (&self.rule, &self.path[..]) { Some(*types) } else { None }
    }

    /// Of two alternatives, the one that the data probably meant. A tie goes to `later`.
    pub(crate) fn closer(earlier: Option<Box<Self>>, mut later: Box<Self>) -> Box<Self> {
        let Some(earlier) = earlier else { return later };
        if let Some((one, other)) = earlier.other_types().zip(later.other_types()) {
            later.rule = Rule::Type(one.with(other));
            return later;
        }
        let distance = |misfit: &Self| {
            // The `const` of a tagged union says which alternative is meant.
            let has_other_tag =
                matches!(misfit.rule, Rule::Keyword(Keyword::Enum(values)) if values.len() == 1);
            (misfit.other_types().is_some(), has_other_tag, misfit.count, Reverse(misfit.path.len()))
        };
        if distance(&earlier) < distance(&later) { earlier } else { later }
    }
}

impl fmt::Display for Misfit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pointer = String::from_iter(self.path.iter().rev().map(|step| match step {
            Step::Key(key) => segment(key),
            Step::Index(index) => format!("/{index}"),
        }));
        write!(f, "{:.200} ", if pointer.is_empty() { "the data" } else { &pointer })?;
        let keyword = match self.rule {
            Rule::Type(types) => return write!(f, "is not {}", types.in_words()),
            Rule::Keyword(keyword) => keyword,
        };
        match keyword {
            Keyword::Enum(values) if values.len() == 1 => write!(f, "is not {:.100}", values[0].to_string()),
            Keyword::Enum(_) => f.write_str("is not a value of its enum"),
            Keyword::Bound(limit, number) => write!(f, "violates {} {}", limit.name, number.0),
            Keyword::Size(limit, size) => write!(f, "violates {} {size}", limit.name),
            Keyword::MultipleOf(number) => write!(f, "violates multipleOf {}", number.0),
            Keyword::Pattern(pattern) => write!(f, "does not match the pattern {:.100}", pattern.text),
            Keyword::Format(Format::DateTime) => {
                f.write_str("is not a time in the form 2031-03-02T10:00:00.000000000Z")
            }
            Keyword::Format(Format::Date) => f.write_str("is not a date in the form 2031-03-02"),
            Keyword::Format(Format::Integer) => f.write_str("is not written as a plain integer"),
            Keyword::UniqueItems => f.write_str("violates uniqueItems"),
            Keyword::Required { when: None, .. } => f.write_str("is required"),
            Keyword::Required { when: Some(other), .. } => write!(f, "is required with {other:.100}"),
            Keyword::PropertyNames(_) => f.write_str("has a key that violates propertyNames"),
            Keyword::Contains { .. } => f.write_str("has too few or too many items that fit contains"),
            Keyword::AnyOf { .. } => f.write_str("fits more than one alternative of oneOf"),
            Keyword::Not(_) => f.write_str("fits the schema under not"),
            _ => f.write_str("is not allowed"),
        }
    }
}
