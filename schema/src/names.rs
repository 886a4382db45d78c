//! What a schema says about a name of a query. In doubt, the name can match.

use std::collections::{BTreeSet, VecDeque};

use tidemark_proto::names::CONTEXT_ATTRIBUTES;
use tidemark_state_machine::query::{Comparison, Decimal};

use crate::{
    budget::{Budget, OverBudget},
    json::{Json, find},
    model::{Id, Keyword, Properties, ROOT, Schema, Types},
};

/// Bounds of the lists from which a name or a value is suggested.
pub(crate) const LISTED_MAX: usize = 2_000;
const LISTED_BYTES_MAX: usize = 256;

/// How near a comparison comes to a value, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    NoField,
    /// The field is always null. It ranks low, so that a nullable object counts as an object.
    Null,
    Object,
    OtherValue,
    Match,
}

/// The values that a comparison can match.
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    pub(crate) types: Types,
    pub(crate) equals: Option<&'a str>,
    /// Otherwise it is a root key, which enters no object or array.
    pub(crate) by_name: bool,
}

impl<'a> Probe<'a> {
    pub(crate) fn of_types(types: Types) -> Self {
        Self { types, equals: None, by_name: true }
    }

    pub(crate) fn of(comparison: Comparison, operand: &'a str, by_name: bool) -> Self {
        let (is_equality, is_any) =
            (matches!(comparison, Comparison::Eq | Comparison::Ne), comparison == Comparison::Exists);
        let further = [
            (Types::NUMERIC, comparison != Comparison::Prefix && Decimal::parse(operand).is_some()),
            (Types::BOOLEAN, is_equality && operand.parse::<bool>().is_ok()),
            (Types::OBJECT.with(Types::NULL), false),
        ];
        let further = further.into_iter().filter(|(_, can_match)| *can_match || is_any);
        let types = further.fold(Types::STRING, |all, (types, _)| all.with(types));
        Self { types, equals: is_equality.then_some(operand), by_name }
    }

    fn can_match(&self, constant: &Json<'_>) -> bool {
        match (constant, self.equals) {
            (Json::Array(_) | Json::Object(_), _) => true,
            (Json::String(text), Some(operand)) => text == operand,
            (Json::Number(number), Some(operand)) => Decimal::parse(operand) == Some(number.decimal()),
            (Json::Boolean(value), Some(operand)) => operand.parse() == Ok(*value),
            _ => self.types.has(Types::of(constant)),
        }
    }
}

/// Follows one name through schemas.
pub(crate) struct Search<'a, 'b> {
    probe: Probe<'b>,
    budget: &'b mut Budget,
    /// What the field can have instead.
    pub(crate) types: Types,
    pub(crate) enums: Vec<&'a [Json<'static>]>,
    /// The arrays that are being entered, each with the length of the remaining name. An array may contain itself.
    arrays: Vec<(Id, Option<usize>)>,
}

/// Nothing: the subschema says nothing about names.
type Said = Result<Option<Reach>, OverBudget>;

impl<'a, 'b> Search<'a, 'b> {
    pub(crate) fn new(probe: Probe<'b>, budget: &'b mut Budget) -> Self {
        Self { probe, budget, types: Types::default(), enums: Vec::new(), arrays: Vec::new() }
    }

    /// The best that any of `schemas` allows.
    pub(crate) fn among(
        &mut self,
        schemas: impl Iterator<Item = &'a Schema>,
        name: &str,
    ) -> Result<Reach, OverBudget> {
        let mut best = Reach::NoField;
        for schema in schemas {
            self.budget.spend(schema.attributes.len())?;
            let is_meant = |attribute: &String| match attribute.strip_prefix(name) {
                Some(rest) => rest.is_empty() || rest.starts_with('.') && self.probe.types.has(Types::OBJECT),
                None => false,
            };
            let is_attribute = CONTEXT_ATTRIBUTES.contains(&name) || schema.attributes.iter().any(is_meant);
            best = best.max(if is_attribute { Reach::Match } else { self.enter(schema, ROOT, Some(name))? });
            if best == Reach::Match {
                break;
            }
        }
        Ok(best)
    }

    /// `rest` is the part of the name below this value.
    fn enter(&mut self, schema: &'a Schema, id: Id, rest: Option<&str>) -> Result<Reach, OverBudget> {
        match rest {
            Some(rest) => Ok(self.below(schema, id, rest)?.unwrap_or(Reach::Match)),
            None => self.value(schema, id),
        }
    }

    /// The name ends here, and each keyword can rule the value out.
    fn value(&mut self, schema: &'a Schema, id: Id) -> Result<Reach, OverBudget> {
        self.budget.enter()?;
        self.budget.spend(schema.nodes[id].len())?;
        let mut worst = Reach::Match;
        for keyword in &schema.nodes[id] {
            worst = worst.min(match keyword {
                Keyword::Never => Reach::NoField,
                Keyword::Type(types) if types.has(self.probe.types) => Reach::Match,
                Keyword::Type(types) => self.other_types(schema, id, *types)?,
                Keyword::Enum(values) => {
                    self.budget.spend(values.len() * (1 + self.probe.equals.map_or(0, str::len) / 32))?;
                    if values.iter().any(|value| self.probe.can_match(value)) {
                        continue;
                    }
                    self.enums.push(values);
                    Reach::OtherValue
                }
                Keyword::AllOf(parts) => parts
                    .iter()
                    .try_fold(Reach::Match, |worst, id| Ok(worst.min(self.value(schema, *id)?)))?,
                Keyword::AnyOf { branches, .. } => branches
                    .iter()
                    .try_fold(Reach::NoField, |best, id| Ok(best.max(self.value(schema, *id)?)))?,
                _ => Reach::Match,
            });
        }
        self.budget.leave();
        Ok(worst)
    }

    fn other_types(&mut self, schema: &'a Schema, id: Id, types: Types) -> Result<Reach, OverBudget> {
        let mut reach = if types.has(Types::OBJECT) { Reach::Object } else { Reach::Null };
        for scalar in [Types::STRING, Types::NUMBER, Types::INTEGER, Types::BOOLEAN] {
            if types.has(scalar) {
                (reach, self.types) = (Reach::OtherValue, self.types.with(scalar));
            }
        }
        if types.has(Types::ARRAY) && self.probe.by_name {
            reach = reach.max(self.items(schema, id, None)?.unwrap_or(Reach::Match));
        }
        Ok(reach)
    }

    fn items(&mut self, schema: &'a Schema, id: Id, name: Option<&str>) -> Said {
        let items = schema.nodes[id].iter().find(|keyword| matches!(keyword, Keyword::Items { .. }));
        let Some(Keyword::Items { prefix, rest: Some(rest) }) = items else {
            return Ok(items.map(|_| Reach::Match));
        };
        let (mut best, array) = (Reach::NoField, (id, name.map(str::len)));
        if !self.arrays.contains(&array) {
            self.arrays.push(array);
            for id in prefix.iter().chain([rest]) {
                best = best.max(self.enter(schema, *id, name)?);
            }
            self.arrays.pop();
        }
        Ok(Some(best))
    }

    /// The name continues, and each keyword can make it known.
    fn below(&mut self, schema: &'a Schema, id: Id, name: &str) -> Said {
        self.budget.enter()?;
        self.budget.spend(schema.nodes[id].len() + name.len() / 16)?;
        let (mut best, mut is_open) = (None, false);
        for keyword in &schema.nodes[id] {
            best = best.max(match keyword {
                Keyword::Never => Some(Reach::NoField),
                Keyword::Type(types) if !types.has(Types::OBJECT.with(Types::ARRAY)) => Some(Reach::NoField),
                Keyword::Enum(values) if values.last() < Some(&Json::Array(Vec::new())) => {
                    Some(Reach::NoField)
                }
                Keyword::Properties(properties) => Some(self.property(schema, properties, name)?),
                Keyword::Items { .. } => self.items(schema, id, Some(name))?,
                Keyword::Required { names, .. } => {
                    self.budget.spend(names.len())?;
                    is_open |= names.iter().any(|required| required == name);
                    None
                }
                Keyword::Unevaluated(_, id) => {
                    is_open |= !schema.is_never(*id);
                    None
                }
                Keyword::Not(_) => None,
                _ => self.in_place(schema, keyword, name)?,
            });
        }
        self.budget.leave();
        Ok(if best == Some(Reach::NoField) && (is_open || schema.has_undescribed_container(id)) {
            Some(Reach::Match)
        } else {
            best
        })
    }

    fn in_place(&mut self, schema: &'a Schema, keyword: &Keyword, name: &str) -> Said {
        let (mut best, mut has_silent) = (None, false);
        for id in keyword.in_place() {
            let said = self.below(schema, id, name)?;
            (best, has_silent) = (best.max(said), has_silent || said.is_none());
        }
        let always_applies = match keyword {
            Keyword::AllOf(_) => true,
            Keyword::AnyOf { .. } => !has_silent,
            _ => false,
        };
        Ok(if always_applies {
            best
        } else {
            best.filter(|best| *best > Reach::NoField).map(|_| Reach::Match)
        })
    }

    fn property(
        &mut self,
        schema: &'a Schema,
        properties: &Properties,
        name: &str,
    ) -> Result<Reach, OverBudget> {
        // A key may contain dots.
        let dots = name.match_indices('.').take(if self.probe.by_name { usize::MAX } else { 0 });
        let mut best = None;
        for (key, rest) in dots.map(|(at, _)| (&name[..at], Some(&name[at + 1..]))).chain([(name, None)]) {
            self.budget.spend(1 + key.len() / 128)?;
            let former = find(&properties.former, key).map(|at| properties.former[at].1);
            for index in find(&properties.named, key).into_iter().chain(former) {
                best = best.max(Some(self.enter(schema, properties.named[index].1, rest)?));
            }
        }
        if let Some(best) = best {
            return Ok(best);
        }
        self.budget.spend(properties.named.len())?;
        let is_open =
            !properties.patterns.is_empty() || properties.additional.is_some_and(|id| !schema.is_never(id));
        let is_parent = properties
            .named
            .iter()
            .any(|(key, _)| key.strip_prefix(name).is_some_and(|rest| rest.starts_with('.')));
        Ok(if is_open || is_parent && self.probe.types.has(Types::OBJECT) {
            Reach::Match
        } else if is_parent {
            Reach::Object
        } else {
            Reach::NoField
        })
    }
}

impl Schema {
    pub(crate) fn is_never(&self, id: Id) -> bool {
        matches!(*self.nodes[id], [Keyword::Never])
    }

    /// Whether the value is an object or an array, and only one of the two is described.
    fn has_undescribed_container(&self, id: Id) -> bool {
        let [Keyword::Type(types), rest @ ..] = &*self.nodes[id] else { return false };
        let described =
            rest.iter().filter(|keyword| matches!(keyword, Keyword::Properties(_) | Keyword::Items { .. }));
        types.has(Types::OBJECT) && types.has(Types::ARRAY) && described.count() < 2
    }

    /// Adds its names to `names`, the short ones first. An alias would be a bad suggestion, so it is left out.
    pub(crate) fn list_names(
        &self,
        names: &mut BTreeSet<String>,
        budget: &mut Budget,
    ) -> Result<(), OverBudget> {
        names.extend(self.attributes.iter().take(LISTED_MAX.saturating_sub(names.len())).cloned());
        let (mut open, mut seen) = (VecDeque::from([(ROOT, String::new())]), BTreeSet::new());
        while let Some((id, prefix)) =
            open.pop_front().filter(|_| names.len().max(seen.len() / 4) < LISTED_MAX)
        {
            if prefix.len() > LISTED_BYTES_MAX || !seen.insert((id, prefix.clone())) {
                continue;
            }
            let before = open.len();
            for keyword in &self.nodes[id] {
                match keyword {
                    Keyword::Properties(properties) => {
                        for (index, (key, id)) in properties.named.iter().enumerate() {
                            if key.len() > LISTED_BYTES_MAX || properties.aliases.contains_key(&index) {
                                continue;
                            }
                            names.insert(format!("{prefix}{key}"));
                            open.push_back((*id, format!("{prefix}{key}.")));
                        }
                    }
                    Keyword::Items { prefix: first, rest } => {
                        open.extend(first.iter().chain(rest).map(|id| (*id, prefix.clone())));
                    }
                    Keyword::Not(_) => {}
                    _ => open.extend(keyword.in_place().map(|id| (id, prefix.clone()))),
                }
            }
            budget.spend(self.nodes[id].len() + 32 * (open.len() - before))?;
        }
        Ok(())
    }
}
