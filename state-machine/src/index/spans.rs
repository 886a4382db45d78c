//! Where in the order of encoded values those lie that tags ask for.

use super::{
    ValueType,
    entry::{MANY, NOTHING, OTHER, put_value},
};
use crate::query::{Comparison, Decimal, Tag, Value};

/// The encodings of all values that `text` is equal to, in a field of this type.
pub(super) fn equal_values(text: &str, value_type: ValueType) -> Vec<Vec<u8>> {
    let mut encoded: Vec<_> = Value::equal_to(text).map(|value| encoded(&value, value_type)).collect();
    encoded.sort();
    encoded.dedup();
    encoded
}

fn encoded(value: &Value<'_>, value_type: ValueType) -> Vec<u8> {
    let mut out = Vec::new();
    put_value(Some(value), value_type, &mut out);
    out
}

/// Encoded values from `from` on, up to everything that begins with `to`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Vec<u8>,
    pub(crate) to: Vec<u8>,
}

/// Parts of a field's values.
pub(crate) struct Spans {
    pub(crate) spans: Vec<Span>,
    /// How many of its ends were named.
    pub(super) bounds: usize,
}

/// Whether `tag` says on which side of its value, or with which beginning, a value must lie.
pub(crate) fn is_bound(tag: &Tag) -> bool {
    tag.operator.narrowing().is_some_and(|comparison| comparison != Comparison::Eq)
}

/// Where values that meet all `bounds` can be; nothing without bounds.
pub(crate) fn spans(bounds: &[&Tag], value_type: ValueType) -> Option<Spans> {
    if bounds.is_empty() {
        return None;
    }
    let texts =
        span(bounds, value_type, |tag| Some(Value::Text(tag.value.as_str().into())), (b"\x30", b"\x30"));
    let numbers = span(bounds, value_type, number, (b"\x20", b"\x22"));
    let mut spans: Vec<_> = [numbers, texts].into_iter().flatten().collect();
    spans.dedup();
    let named =
        [is_lower, is_upper].into_iter().filter(|is_of_side| bounds.iter().any(|tag| is_of_side(tag)));
    Some(Spans { bounds: named.count(), spans })
}

fn number(tag: &Tag) -> Option<Value<'_>> {
    Decimal::parse(&tag.value).filter(|_| !is_prefix(tag)).map(|_| Value::Number(tag.value.as_str().into()))
}

/// A beginning bounds both sides.
pub(super) fn is_prefix(tag: &Tag) -> bool {
    tag.operator.predicate().comparison == Comparison::Prefix
}

fn is_lower(tag: &Tag) -> bool {
    !matches!(tag.operator.predicate().comparison, Comparison::Lt | Comparison::Lte)
}

fn is_upper(tag: &Tag) -> bool {
    !matches!(tag.operator.predicate().comparison, Comparison::Gt | Comparison::Gte)
}

/// The span of one kind of values, between the markers `from` and `to`; nothing if a bound is of no such kind, for
/// then no such value meets it.
fn span(
    bounds: &[&Tag],
    value_type: ValueType,
    value: fn(&Tag) -> Option<Value<'_>>,
    (from, to): (&[u8], &[u8]),
) -> Option<Span> {
    let mut span = Span { from: from.to_vec(), to: to.to_vec() };
    for tag in bounds {
        let mut encoded = encoded(&value(tag)?, value_type);
        if encoded == [OTHER] {
            // All values of this kind stand together.
            return Some(Span { from: vec![OTHER], to: vec![OTHER] });
        }
        if is_prefix(tag) {
            // Without its end, the encoding of a text begins those of all longer ones.
            encoded.truncate(1 + tag.value.len());
        }
        if is_lower(tag) {
            span.from = span.from.max(encoded.clone());
        }
        if is_upper(tag) {
            span.to = if span.to == to { encoded } else { span.to.min(encoded) };
        }
    }
    Some(span)
}

const _: () = assert!(MANY < NOTHING && NOTHING < OTHER);
