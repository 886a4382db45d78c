//! Builds queries. A [`Criterion`] matches an event if all its tags do. A [`Query`] matches if any of its criteria does.

mod algebra;

use std::{ops::Not, str::FromStr};

use tidemark_proto::{
    query_text::{NOT, QueryTextError, parse_query},
    v1,
};

/// Names a field of an event's data, an attribute, or a store-owned field. A comparison turns it into a [`Criterion`].
/// Dots join the keys of nested objects, and an array stands for its elements: `tag("items.sku")`.
///
/// The name means what it does in a query text: `@type`, `@id`, `@write_id` and `@time` are the store's. A call is refused if its
/// query has a name that would match nothing, such as `event_type` or `data.name`. [`field`] reaches real fields of such names.
///
/// ```
/// use tidemark_client::{Query, event_type, tag, v1};
///
/// let large = event_type("OrderPlaced").and(tag("amount").gte(10)).and(tag("amount").lt(20));
/// let query: Query = large.or(event_type("OrderCancelled").and(tag("paid").eq(true)));
/// assert_eq!(v1::Query::from(query).criteria.len(), 2);
/// ```
pub fn tag(key: impl Into<String>) -> Key {
    Key { name: key.into(), negated: false, is_literal: false }
}

/// As [`tag`], but takes the name literally, as quotes do in a query text: `field("@type")` is a key in the event's data.
pub fn field(name: impl Into<String>) -> Key {
    Key { is_literal: true, ..tag(name) }
}

/// Events of this type.
pub fn event_type(event_type: impl Into<String>) -> Criterion {
    tag("__eventType").eq(event_type.into())
}

/// Every event, as `*` in a query text.
pub fn every_event() -> Criterion {
    tag("__commitPosition").gte(0)
}

/// Events that one save wrote.
pub fn write_id(write_id: impl Into<String>) -> Criterion {
    tag("__writeId").eq(write_id.into())
}

/// A criterion that matches events with all of these values. Values are texts, also for numbers: `"17"`.
pub fn criterion<K: Into<String>, V: Into<String>>(tags: impl IntoIterator<Item = (K, V)>) -> v1::Criterion {
    let tags =
        tags.into_iter().map(|(key, value)| v1::Tag::checked(&key.into(), "", &value.into())).collect();
    v1::Criterion { tags }
}

/// A query that matches what any of the criteria matches. A node refuses a query without criteria.
pub fn any_of<C: Into<v1::Criterion>>(criteria: impl IntoIterator<Item = C>) -> v1::Query {
    criteria.into_iter().map(Into::into).collect()
}

/// The field to compare; created by [`tag`].
#[derive(Debug, Clone)]
#[must_use = "a key does nothing until it is compared with a value"]
pub struct Key {
    name: String,
    negated: bool,
    is_literal: bool,
}

impl Key {
    /// The stored text has the same bytes, or the stored number the same exact decimal value, or the stored boolean
    /// is this one.
    pub fn eq(self, value: impl Into<Value>) -> Criterion {
        // An empty operator means `eq`, and repeats of a save must spell it as earlier clients did.
        let operator = if self.negated { "eq" } else { "" };
        self.compared(operator, value.into())
    }

    /// There is a value, and none is equal. Absent and null values do not match, nor do objects.
    pub fn ne(self, value: impl Into<Value>) -> Criterion {
        self.compared("ne", value.into())
    }

    /// The stored value is greater: texts by their bytes (so `"10"` is less than `"2"`), numbers by their exact
    /// decimal value.
    pub fn gt(self, value: impl Ordered) -> Criterion {
        self.compared("gt", value.into())
    }

    /// The stored value is greater or equal, ordered as by [`gt`](Self::gt).
    pub fn gte(self, value: impl Ordered) -> Criterion {
        self.compared("gte", value.into())
    }

    /// The stored value is less, ordered as by [`gt`](Self::gt).
    pub fn lt(self, value: impl Ordered) -> Criterion {
        self.compared("lt", value.into())
    }

    /// The stored value is less or equal, ordered as by [`gt`](Self::gt).
    pub fn lte(self, value: impl Ordered) -> Criterion {
        self.compared("lte", value.into())
    }

    /// The stored value is a text that begins so.
    pub fn starts_with(self, beginning: impl Into<String>) -> Criterion {
        self.compared("prefix", beginning.into().into())
    }

    /// There is a text, a number or a boolean at the name or below it.
    pub fn exists(self) -> Criterion {
        self.compared("exists", "".into())
    }

    fn compared(self, operator: &str, value: Value) -> Criterion {
        let operator = format!("{}{operator}", if self.negated { NOT } else { "" });
        let tag = match value {
            Value { text, is_finite: false } => v1::Tag::refused(
                &self.name,
                &format!("cannot be compared with {text}: JSON has only finite numbers"),
            ),
            Value { text, .. } if self.is_literal => v1::Tag::new(self.name, operator, text),
            Value { text, .. } => v1::Tag::checked(&self.name, &operator, &text),
        };
        Criterion { tags: vec![tag] }
    }
}

/// `(!tag("a")).eq(1)` matches the events that `tag("a").eq(1)` does not, also those without `a`.
impl Not for Key {
    type Output = Self;

    fn not(self) -> Self {
        Self { negated: !self.negated, ..self }
    }
}

/// A value to compare with, as the text that stands for it in JSON. Numbers of any size and precision can be given as
/// texts: `"0.10000000000000000001"`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Value {
    text: String,
    is_finite: bool,
}

/// A value that has an order: a text or a number, but not a boolean.
pub trait Ordered: Into<Value> + sealed::Sealed {}

mod sealed {
    pub trait Sealed {}
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        value.to_string().into()
    }
}

macro_rules! ordered {
    ($($of:ty => $text:expr $(; $is_finite:path)?),* $(,)?) => {
        $(
            impl From<$of> for Value {
                fn from(value: $of) -> Self {
                    let is_finite = true $(&& $is_finite(value))?;
                    #[allow(clippy::redundant_closure_call, reason = "the closure names the value")]
                    Self { text: ($text)(value), is_finite }
                }
            }
            impl sealed::Sealed for $of {}
            impl Ordered for $of {}
        )*
    };
}

ordered! {
    &str => |text: &str| text.to_owned(),
    String => |text| text,
    &String => |text: &String| text.clone(),
    i8 => |number: i8| number.to_string(),
    i16 => |number: i16| number.to_string(),
    i32 => |number: i32| number.to_string(),
    i64 => |number: i64| number.to_string(),
    i128 => |number: i128| number.to_string(),
    isize => |number: isize| number.to_string(),
    u8 => |number: u8| number.to_string(),
    u16 => |number: u16| number.to_string(),
    u32 => |number: u32| number.to_string(),
    u64 => |number: u64| number.to_string(),
    u128 => |number: u128| number.to_string(),
    usize => |number: usize| number.to_string(),
    f32 => stored_float; f32::is_finite,
    f64 => stored_float; f64::is_finite,
}

/// The digits that an event has for this float. A node compares digits, and where two texts are equally near, Rust's own
/// formatting chooses the other one.
fn stored_float(number: impl serde::Serialize + std::fmt::Debug) -> String {
    let own = format!("{number:?}");
    let stored = serde_json::to_string(&number).ok().filter(|text| text != "null");
    // Otherwise the spelling stays that of earlier releases, because a repeated save must be the same request.
    stored.filter(|stored| last_digit(stored) != last_digit(&own)).unwrap_or(own)
}

/// The last significant digit of a number.
fn last_digit(number: &str) -> Option<char> {
    let (mantissa, _exponent) = number.split_once('e').unwrap_or((number, ""));
    mantissa.chars().rfind(|digit| ('1'..='9').contains(digit))
}

/// Tags that one event must all match.
#[derive(Debug, Clone, PartialEq)]
pub struct Criterion {
    tags: Vec<v1::Tag>,
}

impl Criterion {
    /// The other criterion must hold of the same event, too. The same name may come twice: for a range, or for two values of an array.
    pub fn and(mut self, other: Criterion) -> Self {
        self.tags.extend(other.tags);
        self
    }

    /// This criterion, or whatever the other query matches.
    pub fn or(self, other: impl Into<Query>) -> Query {
        Query::from(self).or(other)
    }
}

/// Matches the events that match any of its criteria. `&`, `|` and `!` combine queries and criteria.
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    criteria: Vec<Criterion>,
}

impl Query {
    /// Whatever this query or the other one matches.
    pub fn or(mut self, other: impl Into<Query>) -> Self {
        self.criteria.extend(other.into().criteria);
        self
    }
}

/// Reads a query text, as the command line does.
///
/// ```
/// let query: tidemark_client::Query = "@type in (Enrolled, Left) and students=s1".parse()?;
/// # Ok::<(), tidemark_client::QueryTextError>(())
/// ```
impl FromStr for Query {
    type Err = QueryTextError;

    fn from_str(text: &str) -> Result<Self, QueryTextError> {
        let criteria =
            parse_query(text)?.criteria.into_iter().map(|criterion| Criterion { tags: criterion.tags });
        Ok(Self { criteria: criteria.collect() })
    }
}

impl From<Criterion> for Query {
    fn from(criterion: Criterion) -> Self {
        Self { criteria: vec![criterion] }
    }
}

impl From<Criterion> for v1::Criterion {
    fn from(criterion: Criterion) -> Self {
        Self { tags: criterion.tags }
    }
}

impl From<Criterion> for v1::Query {
    fn from(criterion: Criterion) -> Self {
        any_of([criterion])
    }
}

impl From<Query> for v1::Query {
    fn from(query: Query) -> Self {
        any_of(query.criteria)
    }
}

impl From<&Query> for v1::Query {
    fn from(query: &Query) -> Self {
        query.clone().into()
    }
}

impl From<&Criterion> for v1::Query {
    fn from(criterion: &Criterion) -> Self {
        criterion.clone().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(query: impl Into<v1::Query>) -> Vec<Vec<String>> {
        let shown = |tag: v1::Tag| format!("{} {} {}", tag.name(), tag.operator, tag.value);
        query.into().criteria.into_iter().map(|all| all.tags.into_iter().map(shown).collect()).collect()
    }

    #[test]
    fn and_stays_within_a_criterion_and_or_begins_another() {
        let query = event_type("Placed")
            .and(tag("amount").gte(10))
            .and(tag("amount").lt(20))
            .or(tag("by").ne("Ada").or(write_id("w")))
            .or(tag("a.b").eq("c"));
        let criteria: [&[&str]; 4] = [
            &["__eventType  Placed", "amount gte 10", "amount lt 20"],
            &["by ne Ada"],
            &["__writeId  w"],
            &["a.b  c"],
        ];
        assert_eq!(shown(&query), criteria);
        assert_eq!(shown(query), criteria);
    }

    #[test]
    fn the_values_of_a_hash_set_are_sorted_and_those_of_a_list_are_not() {
        let set = std::collections::HashSet::<u8>::from_iter(10..40);
        assert_eq!(tag("n").is_in(set.iter().copied()), tag("n").is_in(10..40));
        assert_eq!(tag("n").is_in(set), tag("n").is_in(10..40));
        assert_ne!(tag("n").is_in([2, 1]), tag("n").is_in([1, 2]));
    }

    #[test]
    fn every_operator_has_its_name_on_the_wire() {
        let key = || tag("k");
        let all = [key().eq(1), key().ne(1), key().gt(1), key().gte(1), key().lt(1), key().lte(1)];
        let operators: Vec<_> = all.iter().map(|criterion| criterion.tags[0].operator.as_str()).collect();
        assert_eq!(operators, ["", "ne", "gt", "gte", "lt", "lte"]);
    }

    #[test]
    fn built_criteria_are_those_of_the_text() {
        let built = tag("a.b").starts_with("x").and((!tag("c")).exists()).and((!tag("__eventType")).eq("T"));
        assert_eq!("a.b^=x and not c exists and not @type=T".parse(), Ok(Query::from(built)));
    }

    #[test]
    fn names_mean_what_they_do_in_a_text_and_slips_are_refused() {
        let built =
            tag("@type").eq("T").and(tag("@time").lt("2026-01-31T12:00:00+01:00")).and(field("@id").eq(1));
        let text: Query = "@type=T and @time<2026-01-31T11:00:00Z and '@id'=1".parse().unwrap();
        let values = |query: Query| {
            Vec::from_iter(
                query.criteria[0].tags.iter().map(|tag| (tag.name().to_owned(), tag.value.clone())),
            )
        };
        assert_eq!(values(built.into()), values(text));
        for slip in [
            tag("event_type").eq("T"),
            tag("data.a").eq(1),
            tag("a[0]").eq(1),
            tag("a").eq(f64::NAN),
            tag("@time").eq("2026-01-31"),
        ] {
            assert!(slip.tags[0].refusal().is_some(), "{slip:?}");
        }
        assert!(criterion([("event_id", "e")]).tags[0].refusal().is_some());
        assert!(tag("first name [en]").eq("NaN").tags[0].refusal().is_none());
    }

    #[test]
    fn values_are_the_texts_of_json() {
        let values = [
            (Value::from("10"), "10"),
            (Value::from(String::from("é")), "é"),
            (Value::from(true), "true"),
            (Value::from(-128_i8), "-128"),
            (Value::from(u64::MAX), "18446744073709551615"),
            (Value::from(i128::MIN), "-170141183460469231731687303715884105728"),
            (Value::from(0.1_f64), "0.1"),
            (Value::from(0.1_f32), "0.1"),
            (Value::from(-0.0), "-0.0"),
            (Value::from(1e300), "1e300"),
            (Value::from(5e-5), "5e-5"),
            (Value::from(1.0 + 1.0 / 131_072.0_f64), "1.0000076293945312"),
            (Value::from(1.0 + 1.0 / 256.0_f32), "1.0039062"),
            (Value::from(5e-324), "5e-324"),
            (Value::from(9_007_199_254_740_993.0_f64), "9007199254740992.0"),
        ];
        for (value, text) in values {
            assert_eq!(value.text, text);
        }
    }

    #[test]
    fn finite_floats_are_numbers_in_json() {
        for float in [0.1, -2.5e-9, 1e21, f64::MAX, f64::MIN_POSITIVE, 123_456.789] {
            let Value { text, .. } = float.into();
            let number: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
            assert_eq!(number.as_f64(), Some(float), "{text}");
        }
    }

    #[test]
    fn tags_by_text_and_built_criteria_are_the_same() {
        let query = any_of([tag("flight").eq("TM1").and(tag("seat").eq("4A"))]);
        assert_eq!(query, any_of([criterion([("flight", "TM1"), ("seat", "4A")])]));
    }
}
