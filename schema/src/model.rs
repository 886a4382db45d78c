//! A compiled schema.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    budget::{Budget, OverBudget},
    json::{Json, Number, find},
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
    pub(crate) refuses_other_attributes: bool,
    pub(crate) former_types: Vec<String>,
    /// The texts of the subschemas for the root's properties, unless they have a `$ref`.
    pub(crate) texts: BTreeMap<Id, String>,
    pub(crate) has_former_fields: bool,
    pub(crate) has_aliases: bool,
    /// The subschemas that null fits whatever their keywords say, ascending.
    pub(crate) nullable: Vec<Id>,
    pub(crate) event_type: String,
    pub(crate) is_accepted: bool,
    /// Its number, if it is binding.
    pub(crate) binding: Option<u32>,
}

impl Schema {
    /// The keywords that may describe the values of the subschemas `ids`; with `items`, also the items of those that are arrays.
    pub(crate) fn describing(
        &self,
        ids: impl IntoIterator<Item = Id>,
        items: bool,
        budget: &mut Budget,
    ) -> Result<Vec<&Keyword>, OverBudget> {
        let (mut open, mut seen, mut keywords) = (Vec::from_iter(ids), BTreeSet::new(), Vec::new());
        while let Some(id) = open.pop() {
            budget.spend(2 + self.nodes[id].len())?;
            for keyword in if seen.insert(id) { &*self.nodes[id] } else { &[] } {
                match keyword {
                    Keyword::Not(_) => {}
                    Keyword::If { then, otherwise, .. } => open.extend(then.iter().chain(otherwise)),
                    Keyword::Items { prefix, rest } if items => open.extend(prefix.iter().chain(rest)),
                    _ => open.extend(keyword.in_place()),
                }
                keywords.push(keyword);
            }
        }
        Ok(keywords)
    }

    /// The subschemas among `ids` that describe objects, with each alternative of a union by itself.
    pub(crate) fn object_alternatives(&self, ids: &[Id], budget: &mut Budget) -> Result<Vec<Id>, OverBudget> {
        let mut open = ids.to_vec();
        let mut seen = BTreeSet::new();
        let mut found = Vec::new();
        while let Some(id) = open.pop() {
            let keywords = &self.nodes[id];
            budget.spend(2 + keywords.len())?;
            if !seen.insert(id) {
                continue;
            }
            let inner = keywords.iter().find_map(|keyword| match keyword {
                Keyword::AnyOf { branches, .. } => Some(branches),
                Keyword::AllOf(referenced) if referenced.len() == 1 => Some(referenced),
                _ => None,
            });
            let has_fields = keywords.iter().any(|keyword| keyword.properties().is_some());
            let is_other_type = |keyword: &Keyword| match keyword {
                Keyword::Type(types) => !types.has(Types::OBJECT),
                Keyword::Enum(_) | Keyword::Never => true,
                _ => false,
            };
            match inner {
                Some(inner) if !has_fields => open.extend(inner),
                _ if keywords.iter().any(is_other_type) => {}
                _ => found.push(id),
            }
        }
        Ok(found)
    }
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
    /// `x-stored-as`. It only narrows how a value is written, so the checks of names pass it by.
    StoredAs(Id),
    Format(Format),
}

/// A `format` in `x-stored-as`.
#[derive(Clone, Copy)]
pub(crate) enum Format {
    DateTime,
    Date,
    Integer,
}

#[derive(Default)]
pub(crate) struct Properties {
    /// Ascending by name.
    pub(crate) named: Vec<(String, Id)>,
    /// Former names, ascending, each with an index of `named`.
    pub(crate) former: Vec<(String, usize)>,
    /// The indexes in `named` of those with `x-alias-of`, each with that of the sibling which it names.
    pub(crate) aliases: BTreeMap<usize, usize>,
    pub(crate) patterns: Vec<(Arc<Pattern>, Id)>,
    pub(crate) additional: Option<Id>,
}

impl Properties {
    /// The properties that `key` is a former name of.
    pub(crate) fn formerly(&self, key: &str) -> impl Iterator<Item = &(String, Id)> {
        let from = &self.former[self.former.partition_point(|(former, _)| **former < *key)..];
        from.iter().take_while(move |(former, _)| former == key).map(|(_, index)| &self.named[*index])
    }

    /// The property `key`, or else those that it is a former name of.
    pub(crate) fn meant_by(&self, key: &str) -> impl Iterator<Item = &(String, Id)> {
        let own = find(&self.named, key).map(|at| &self.named[at]);
        own.into_iter().chain(self.formerly(key).take_while(move |_| own.is_none()))
    }

    /// The property that `key` is an alias of.
    pub(crate) fn stored_instead_of(&self, key: &str) -> Option<&(String, Id)> {
        Some(&self.named[*self.aliases.get(&find(&self.named, key)?)?])
    }

    /// The subschemas of the keys that it does not name.
    pub(crate) fn unnamed(&self) -> impl Iterator<Item = Id> {
        self.patterns.iter().map(|(_, id)| *id).chain(self.additional)
    }
}

impl Keyword {
    pub(crate) fn properties(&self) -> Option<&Properties> {
        if let Self::Properties(properties) = self { Some(properties) } else { None }
    }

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
