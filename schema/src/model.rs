//! A compiled schema.

use std::{cmp::Ordering, sync::Arc};

use crate::{
    json::{Json, Number},
    pattern::Pattern,
};

/// The index of a subschema.
pub(crate) type Id = usize;

pub(crate) const ROOT: Id = 0;

#[derive(Default)]
pub(crate) struct Schema {
    /// In each, `type` comes first and the `unevaluated` keywords last.
    pub(crate) nodes: Vec<Box<[Keyword]>>,
    pub(crate) attributes: Vec<String>,
    pub(crate) former_types: Vec<String>,
}

pub(crate) enum Keyword {
    Never,
    Type(Types),
    /// Ascending. Also for `const`.
    Enum(Vec<Json<'static>>),
    Bound(&'static Limit, Number<'static>),
    MultipleOf(Number<'static>),
    Size(&'static Limit, usize),
    Pattern(Arc<Pattern>),
    UniqueItems,
    /// With `when`, only beside that property.
    Required {
        names: Vec<String>,
        when: Option<Box<str>>,
    },
    Properties(Box<Properties>),
    PropertyNames(Id),
    Items {
        prefix: Vec<Id>,
        rest: Option<Id>,
    },
    Contains {
        schema: Id,
        min: usize,
        max: usize,
    },
    /// Also for `$ref`.
    AllOf(Vec<Id>),
    AnyOf {
        branches: Vec<Id>,
        only_one: bool,
    },
    Not(Id),
    If {
        condition: Id,
        then: Option<Id>,
        otherwise: Option<Id>,
    },
    Dependent(String, Id),
    Unevaluated(Types, Id),
}

#[derive(Default)]
pub(crate) struct Properties {
    /// Ascending by name.
    pub(crate) named: Vec<(String, Id)>,
    /// Former names, ascending, each with an index of `named`.
    pub(crate) former: Vec<(String, usize)>,
    pub(crate) patterns: Vec<(Arc<Pattern>, Id)>,
    pub(crate) additional: Option<Id>,
}

impl Keyword {
    /// The subschemas that apply to the same value.
    pub(crate) fn in_place(&self) -> impl Iterator<Item = Id> {
        let (list, single): (&[Id], _) = match self {
            Self::AllOf(branches) | Self::AnyOf { branches, .. } => (branches, [None; 3]),
            Self::Not(id) | Self::Dependent(_, id) => (&[], [Some(*id), None, None]),
            Self::If { condition, then, otherwise } => (&[], [Some(*condition), *then, *otherwise]),
            _ => (&[], [None; 3]),
        };
        list.iter().copied().chain(single.into_iter().flatten())
    }
}

/// A keyword that limits a number or a size.
pub(crate) struct Limit {
    pub(crate) name: &'static str,
    pub(crate) of: Types,
    pub(crate) allows: fn(Ordering) -> bool,
}

pub(crate) static LIMITS: [Limit; 10] = [
    Limit { name: "minimum", of: Types::NUMBER, allows: Ordering::is_ge },
    Limit { name: "maximum", of: Types::NUMBER, allows: Ordering::is_le },
    Limit { name: "exclusiveMinimum", of: Types::NUMBER, allows: Ordering::is_gt },
    Limit { name: "exclusiveMaximum", of: Types::NUMBER, allows: Ordering::is_lt },
    Limit { name: "minLength", of: Types::STRING, allows: Ordering::is_ge },
    Limit { name: "maxLength", of: Types::STRING, allows: Ordering::is_le },
    Limit { name: "minItems", of: Types::ARRAY, allows: Ordering::is_ge },
    Limit { name: "maxItems", of: Types::ARRAY, allows: Ordering::is_le },
    Limit { name: "minProperties", of: Types::OBJECT, allows: Ordering::is_ge },
    Limit { name: "maxProperties", of: Types::OBJECT, allows: Ordering::is_le },
];

/// A set of JSON types.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Types(u8);

impl Types {
    pub(crate) const STRING: Self = Self(1);
    pub(crate) const NUMBER: Self = Self(2);
    pub(crate) const INTEGER: Self = Self(4);
    pub(crate) const BOOLEAN: Self = Self(8);
    pub(crate) const OBJECT: Self = Self(16);
    pub(crate) const ARRAY: Self = Self(32);
    pub(crate) const NULL: Self = Self(64);
    pub(crate) const NUMERIC: Self = Self::NUMBER.with(Self::INTEGER);

    const NAMES: [&str; 7] = ["string", "number", "integer", "boolean", "object", "array", "null"];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().position(|known| *known == name).map(|bit| Self(1 << bit))
    }

    pub(crate) fn of(value: &Json<'_>) -> Self {
        match value {
            Json::Null => Self::NULL,
            Json::Boolean(_) => Self::BOOLEAN,
            Json::Number(_) => Self::NUMBER,
            Json::String(_) => Self::STRING,
            Json::Array(_) => Self::ARRAY,
            Json::Object(_) => Self::OBJECT,
        }
    }

    pub(crate) const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether it has any of `others`.
    pub(crate) fn has(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES
            .into_iter()
            .enumerate()
            .filter(move |(bit, _)| self.has(Self(1 << bit)))
            .map(|(_, name)| name)
    }

    /// For example "a string or null".
    pub(crate) fn in_words(self) -> String {
        let with_article = |name| match name {
            "null" => "null".to_owned(),
            "integer" | "object" | "array" => format!("an {name}"),
            _ => format!("a {name}"),
        };
        Vec::from_iter(self.names().map(with_article)).join(" or ")
    }
}
