//! A value as queries see it, and the table of operators.

use std::{borrow::Cow, cmp::Ordering};

use crate::query::{
    Comparison, Operator,
    decimal::{Decimal, OwnedDecimal},
};

/// The value of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// A text, without escapes.
    Text(Cow<'a, str>),
    /// A JSON number as it is written; anything else in here matches nothing.
    Number(Cow<'a, str>),
    /// `true` or `false`.
    Boolean(bool),
    /// Null, an object or an array: there, but never matched.
    Other,
}

impl<'a> Value<'a> {
    /// All values that are equal to `operand`: a text, and a number or a boolean if it reads like one.
    pub(crate) fn equal_to(operand: &'a str) -> impl Iterator<Item = Self> {
        let number = Decimal::parse(operand).map(|_| Self::Number(operand.into()));
        [Some(Self::Text(operand.into())), number, operand.parse().ok().map(Self::Boolean)]
            .into_iter()
            .flatten()
    }

    /// Whether this value, on the left, compares with `operand`, on the right, as `operator` says.
    pub fn holds(&self, operator: Operator, operand: &Operand) -> bool {
        let predicate = operator.predicate();
        self.scalar().compares(predicate.comparison, operand) != predicate.negated
    }

    /// The value, ready to be compared many times.
    pub(crate) fn scalar(&self) -> Scalar<'_> {
        match self {
            Self::Text(text) => Scalar::Text(text),
            Self::Number(text) => Decimal::parse(text).map_or(Scalar::Other, Scalar::Number),
            Self::Boolean(boolean) => Scalar::Boolean(*boolean),
            Self::Other => Scalar::Other,
        }
    }

    /// A text that two values have in common exactly if they are the same one, however they are written. Nothing for what
    /// is never matched.
    pub fn identity(&self) -> Option<String> {
        match self.scalar() {
            Scalar::Text(text) => Some(format!("t{text}")),
            Scalar::Number(number) => {
                let digits: String = number.digits().map(char::from).collect();
                Some(format!(
                    "n{}{digits}e{}",
                    if number.is_negative() { "-" } else { "" },
                    number.exponent()
                ))
            }
            Scalar::Boolean(boolean) => Some(format!("b{boolean}")),
            Scalar::Other => None,
        }
    }

    /// The same value with all of its text in it.
    pub fn into_owned(self) -> Value<'static> {
        match self {
            Self::Text(text) => Value::Text(Cow::Owned(text.into_owned())),
            Self::Number(text) => Value::Number(Cow::Owned(text.into_owned())),
            Self::Boolean(boolean) => Value::Boolean(boolean),
            Self::Other => Value::Other,
        }
    }
}

/// The value of a tag, ready to be compared many times. It is a text, and besides a number or a boolean if it
/// reads like one.
#[derive(Clone, Debug)]
pub struct Operand {
    text: Box<str>,
    number: Option<OwnedDecimal>,
}

impl Operand {
    /// The operand that `text` stands for.
    pub fn new(text: &str) -> Self {
        Self { text: text.into(), number: OwnedDecimal::parse(text) }
    }

    /// The text, if only a stored text can equal it.
    pub(crate) fn only_text(&self) -> Option<&str> {
        let other = self.number.is_some() || matches!(&*self.text, "true" | "false");
        (!other).then_some(&self.text)
    }
}

/// A [`Value`] whose number is parsed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scalar<'a> {
    Text(&'a str),
    Number(Decimal<'a>),
    Boolean(bool),
    Other,
}

impl Scalar<'_> {
    /// How this value, on the left, compares with `operand`; nothing if they have no order.
    pub(super) fn order(&self, operand: &Operand) -> Option<Ordering> {
        match self {
            Self::Text(text) => Some((*text).cmp(&operand.text)),
            Self::Number(number) => operand.number.as_ref().map(|operand| number.cmp(&operand.as_decimal())),
            Self::Boolean(_) | Self::Other => None,
        }
    }

    /// The table of operators that [`crate::query`] shows.
    pub(super) fn compares(&self, comparison: Comparison, operand: &Operand) -> bool {
        match (comparison, self) {
            (_, Self::Other) => false,
            (Comparison::Exists, _) => true,
            (Comparison::Eq, Self::Boolean(boolean)) => {
                &*operand.text == if *boolean { "true" } else { "false" }
            }
            (Comparison::Eq, _) => self.order(operand).is_some_and(Ordering::is_eq),
            (Comparison::Ne, _) => !self.compares(Comparison::Eq, operand),
            (Comparison::Gt, _) => self.order(operand).is_some_and(Ordering::is_gt),
            (Comparison::Gte, _) => self.order(operand).is_some_and(Ordering::is_ge),
            (Comparison::Lt, _) => self.order(operand).is_some_and(Ordering::is_lt),
            (Comparison::Lte, _) => self.order(operand).is_some_and(Ordering::is_le),
            (Comparison::Prefix, Self::Text(text)) => text.starts_with(&*operand.text),
            (Comparison::Prefix, _) => false,
        }
    }
}
