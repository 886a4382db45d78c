//! The query planner: chooses the indexes for a query, and the key ranges in them.
//!
//! Each criterion is planned by itself. An index helps a criterion if tags compare its first fields with `eq`, or if
//! tags bound its first field that is not compared so. A text that reads like a number is equal to a text and to a
//! number, so one tag may lead to several places.

use tidemark_storage::{KeyRange, Read, tables};

use super::{
    BoundaryIndexes, IndexField, ValueType,
    entry::{NOTHING, OTHER, put_value},
    progress::Progress,
};
use crate::{
    boundary::Boundary,
    fault::Fault,
    query::{Criterion, Decimal, Operator, Query, Tag, Value, fields::StoreField},
};

/// Places of one index that a criterion leads to. More are not worth their searches.
pub(super) const PLACES_MAX: usize = 16;

/// Indexes that are intersected for one criterion.
pub(super) const INTERSECTED_MAX: usize = 4;

/// How much a field that is compared with `eq` counts; a bound counts 1.
const EQUAL_STRENGTH: usize = 4;

/// The name of the index on the event type, which the store makes by itself; also the key of its only field.
pub fn type_index_name() -> &'static str {
    StoreField::EventType.key()
}

/// The name of the index on the attribute `key`, which the store makes by itself.
pub fn attribute_index_name(key: &str) -> String {
    format!("attribute:{key}")
}

/// How a criterion is searched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CriterionPlan {
    /// In the places of every one of these indexes, each of which has them in the order of positions.
    Intersect(Vec<Lists>),
    /// In ranges of one index, in the order of values.
    Ranges(Ranges),
}

/// Places in which all entries have the same values, so that they are in the order of positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lists {
    pub(crate) index: String,
    /// How the entries of each place begin, without the table's tag.
    pub(crate) beginnings: Vec<Vec<u8>>,
    keys: Vec<String>,
}

/// Places whose entries have different values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ranges {
    pub(crate) index: String,
    pub(crate) ranges: Vec<KeyRange>,
    /// Fields that are compared with `eq`, and bounds: the more, the fewer entries.
    strength: usize,
}

/// Plans queries of one boundary in one view of the state.
#[derive(Debug)]
pub(crate) struct Planner {
    usable: Vec<Usable>,
}

impl Planner {
    /// Reads which indexes there are, and which of them cover the history.
    pub(crate) fn load(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Self, Fault> {
        let hash = boundary.hash();
        let indexes = BoundaryIndexes::load(source, hash, boundary.incarnation)?;
        let progress = Progress::load(source, hash)?;
        Ok(Self { usable: usable(&indexes, &progress) })
    }

    /// The plan of each criterion of `query`; nothing for one that needs a scan.
    pub(crate) fn plan(&self, query: &Query) -> Vec<Option<CriterionPlan>> {
        query.criteria.iter().map(|criterion| plan_criterion(criterion, &self.usable)).collect()
    }
}

/// An index whose entries cover the history.
#[derive(Debug)]
struct Usable {
    name: String,
    prefix: Vec<u8>,
    fields: Vec<IndexField>,
    condition: Option<Query>,
}

fn usable(indexes: &BoundaryIndexes, progress: &Progress) -> Vec<Usable> {
    let any = |key: &str| vec![IndexField { key: key.to_owned(), value_type: ValueType::Any }];
    let mut all = vec![Usable {
        name: type_index_name().to_owned(),
        prefix: indexes.type_prefix(),
        fields: any(StoreField::EventType.key()),
        condition: None,
    }];
    all.extend(indexes.attributes().enumerate().map(|(ordinal, (key, _))| Usable {
        name: attribute_index_name(key),
        prefix: indexes.attribute_prefix(ordinal),
        fields: any(key),
        condition: None,
    }));
    all.extend(indexes.created().iter().map(|index| Usable {
        name: index.definition.name.clone(),
        prefix: super::entry::created_prefix(index.id),
        fields: index.definition.fields.clone(),
        condition: index.definition.condition.clone(),
    }));
    all.retain(|index| progress.is_ready(&index.prefix));
    all
}

fn plan_criterion(criterion: &Criterion, usable: &[Usable]) -> Option<CriterionPlan> {
    let bound = usable.iter().filter(|index| implies(criterion, index.condition.as_ref()));
    let mut lists = Vec::new();
    let mut best: Option<Ranges> = None;
    for bound in bound.filter_map(|index| bind(criterion, index)) {
        match bound {
            Bound::Lists(found) => lists.push(found),
            Bound::Ranges(found) => {
                if best.as_ref().is_none_or(|best| found.strength > best.strength) {
                    best = Some(found);
                }
            }
        }
    }
    // An index whose fields are all in another one of more fields adds nothing.
    lists.sort_by_key(|lists: &Lists| std::cmp::Reverse(lists.keys.len()));
    let mut kept: Vec<Lists> = Vec::new();
    for found in lists {
        let is_covered = kept.iter().any(|kept| found.keys.iter().all(|key| kept.keys.contains(key)));
        if !is_covered && kept.len() < INTERSECTED_MAX {
            kept.push(found);
        }
    }
    let only_type = kept.iter().all(|kept| kept.keys == [StoreField::EventType.key()]);
    match best {
        // Few events have a certain value, many have a certain type.
        Some(best) if kept.is_empty() || (only_type && best.strength >= EQUAL_STRENGTH) => {
            Some(CriterionPlan::Ranges(best))
        }
        _ if kept.is_empty() => None,
        _ => Some(CriterionPlan::Intersect(kept)),
    }
}

/// Whether every event that matches `criterion` matches `condition`: one of its criteria has no tag beyond those.
fn implies(criterion: &Criterion, condition: Option<&Query>) -> bool {
    condition.is_none_or(|condition| {
        condition.criteria.iter().any(|needed| needed.tags.iter().all(|tag| criterion.tags.contains(tag)))
    })
}

enum Bound {
    Lists(Lists),
    Ranges(Ranges),
}

/// Where `criterion` leads in `index`; nothing if no tag says anything of its first field.
fn bind(criterion: &Criterion, index: &Usable) -> Option<Bound> {
    let mut places = vec![index.prefix.clone()];
    let mut keys = Vec::new();
    for field in &index.fields {
        let of_field: Vec<&Tag> = criterion.tags.iter().filter(|tag| tag.key == field.key).collect();
        if let Some(tag) = of_field.iter().find(|tag| tag.operator == Operator::Eq) {
            let values = equal_values(&tag.value, field.value_type);
            if places.len() * values.len() <= PLACES_MAX {
                let with = |place: &Vec<u8>, value: &Vec<u8>| [place.as_slice(), value].concat();
                places = places.iter().flat_map(|p| values.iter().map(move |v| with(p, v))).collect();
                keys.push(field.key.clone());
                continue;
            }
        }
        let spans = spans(&of_field, field.value_type);
        if keys.is_empty() && spans.is_none() {
            return None;
        }
        let strength = EQUAL_STRENGTH * keys.len() + spans.as_ref().map_or(0, |spans| spans.bounds);
        let spans = spans.map_or_else(|| vec![Span::default()], |spans| spans.spans);
        let ranges = places.iter().flat_map(|place| spans.iter().map(move |span| range(place, span)));
        return Some(Bound::Ranges(Ranges { index: index.name.clone(), ranges: ranges.collect(), strength }));
    }
    Some(Bound::Lists(Lists { index: index.name.clone(), beginnings: places, keys }))
}

fn range(place: &[u8], span: &Span) -> KeyRange {
    let at = |bytes: &[u8]| tables::prefixed(tables::INDEX_ENTRIES, &[place, bytes].concat());
    KeyRange { lower: Some(at(&span.from)), upper: tables::prefix_range(&at(&span.to)).upper }
}

/// The encodings of all values that `text` is equal to, in a field of this type.
fn equal_values(text: &str, value_type: ValueType) -> Vec<Vec<u8>> {
    let mut values = vec![Value::Text(text.into())];
    if Decimal::parse(text).is_some() {
        values.push(Value::Number(text.into()));
    }
    if let Ok(boolean) = text.parse() {
        values.push(Value::Boolean(boolean));
    }
    let mut encoded: Vec<_> = values.iter().map(|value| encoded(value, value_type)).collect();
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
    bounds: usize,
}

/// Where values that meet the bounds of `tags` can be; nothing without bounds.
pub(crate) fn spans(tags: &[&Tag], value_type: ValueType) -> Option<Spans> {
    let bounds: Vec<&&Tag> = tags
        .iter()
        .filter(|tag| match tag.operator {
            Operator::Gt | Operator::Gte | Operator::Lt | Operator::Lte => true,
            Operator::Eq | Operator::Ne => false,
        })
        .collect();
    if bounds.is_empty() {
        return None;
    }
    let texts = span(&bounds, value_type, |text| Some(Value::Text(text.into())), (b"\x30", b"\x30"));
    let number = |text| Decimal::parse(text).map(|_| Value::Number(text.into()));
    let numbers = span(&bounds, value_type, number, (b"\x20", b"\x22"));
    let mut spans: Vec<_> = [numbers, texts].into_iter().flatten().collect();
    spans.dedup();
    let sides = [true, false].into_iter().filter(|lower| bounds.iter().any(|tag| is_lower(tag) == *lower));
    Some(Spans { bounds: sides.count(), spans })
}

fn is_lower(tag: &Tag) -> bool {
    matches!(tag.operator, Operator::Gt | Operator::Gte)
}

/// The span of one kind of values, between the markers `from` and `to`; nothing if a bound is of no such kind, for
/// then no such value meets it.
fn span<'t>(
    bounds: &[&&'t Tag],
    value_type: ValueType,
    value: impl Fn(&'t str) -> Option<Value<'t>>,
    (from, to): (&[u8], &[u8]),
) -> Option<Span> {
    let mut span = Span { from: from.to_vec(), to: to.to_vec() };
    for tag in bounds {
        let encoded = encoded(&value(&tag.value)?, value_type);
        if encoded == [OTHER] {
            // All values of this kind stand together.
            return Some(Span { from: vec![OTHER], to: vec![OTHER] });
        }
        if is_lower(tag) {
            span.from = span.from.max(encoded);
        } else {
            span.to = if span.to == to { encoded } else { span.to.min(encoded) };
        }
    }
    Some(span)
}

const _: () = assert!(NOTHING < OTHER);
