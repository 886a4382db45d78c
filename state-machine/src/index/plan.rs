//! The query planner: chooses the indexes for a query, and the key ranges in them.
//!
//! Each criterion is planned by itself. An index helps a criterion if tags compare its first fields with `eq`, or if
//! tags bound its first field that is not compared so. A text that reads like a number is equal to a text and to a
//! number, so one tag may lead to several places.

use std::sync::Arc;

use tidemark_storage::{EventId, KeyRange, Read, tables};

use super::{
    BoundaryIndexes, IndexField, ValueType,
    entry::{MANY, TYPICAL_LENGTH, created_prefix, is_one_value, put_value},
    moment::is_one_moment,
    progress::{IndexProgress, Progress},
    spans::{Span, equal_values, is_bound, is_prefix, spans},
    values::{Multiplicity, followed_by},
};
use crate::{
    boundary::Boundary,
    fault::Fault,
    query::{Comparison, Criterion, Query, Tag, Value, fields::StoreField},
    read::decoded_once,
    seeded,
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
    tidemark_proto::names::attribute_index(key)
}

/// How a criterion is searched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CriterionPlan {
    /// In the places of every one of these indexes, each of which has them in the order of positions.
    Intersect(Vec<Lists>),
    /// In ranges of one index, in the order of values.
    Ranges(Ranges),
}

impl CriterionPlan {
    /// Whether every event that this plan proposes matches its `criterion`.
    pub(crate) fn is_exact(&self, criterion: &Criterion) -> bool {
        let Self::Intersect(lists) = self else { return false };
        let is_proven = |tag| {
            lists.iter().any(|lists| (lists.is_exact || seeded!(AnyListIsExact)) && lists.tags.contains(&tag))
        };
        (0..criterion.tags.len()).all(is_proven)
    }

    /// Whether it goes through a list whose entries hold their events. A range is sorted first, and keeps no copies.
    pub(crate) fn holds_events(&self) -> bool {
        matches!(self, Self::Intersect(lists) if lists.iter().any(|lists| lists.holds_events))
    }

    /// How many tags lead there; one that leads into two indexes counts twice.
    pub(crate) fn tag_count(&self) -> usize {
        match self {
            Self::Intersect(lists) => lists.iter().map(|lists| lists.tags.len()).sum(),
            Self::Ranges(ranges) => ranges.tags.len(),
        }
    }
}

/// Places in which all entries have the same values, so that they are in the order of positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lists {
    pub(crate) index: String,
    /// How the entries of each place begin, without the table's tag.
    pub(crate) beginnings: Vec<Vec<u8>>,
    /// The tags of the criterion that lead there, by their places in it.
    pub(crate) tags: Vec<usize>,
    /// Every event in these places matches those tags.
    is_exact: bool,
    holds_events: bool,
}

/// Places whose entries have different values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ranges {
    pub(crate) index: String,
    pub(crate) ranges: Vec<KeyRange>,
    /// As in [`Lists`].
    pub(crate) tags: Vec<usize>,
    /// Fields that are compared with `eq`, and bounds: the more, the fewer entries.
    strength: usize,
}

/// Plans queries of one boundary in one view of the state.
#[derive(Debug, PartialEq)]
pub(crate) struct Planner {
    incarnation: EventId,
    usable: Vec<Usable>,
}

impl Planner {
    /// Reads which indexes there are, and which of them cover the history.
    pub(crate) fn load(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Arc<Self>, Fault> {
        let (hash, incarnation) = (boundary.hash(), boundary.incarnation);
        let decode = || {
            let indexes = BoundaryIndexes::load(source, hash, incarnation)?;
            Ok(Self { incarnation, usable: usable(&indexes, &Progress::load(source, hash)?) })
        };
        // A caller may have its boundary from another view.
        let kept =
            decoded_once(source, hash, || decode().map(Some))?.filter(|kept| kept.incarnation == incarnation);
        kept.map_or_else(|| decode().map(Arc::new), Ok)
    }

    /// Whether `key` is a field of an index that covers the history.
    pub(crate) fn has_field(&self, key: &str) -> bool {
        self.usable.iter().flat_map(|index| &index.fields).any(|field| field.key == key)
    }

    /// The plan of each criterion of `query`; nothing for one that needs a scan.
    pub(crate) fn plan(&self, query: &Query) -> Vec<Option<CriterionPlan>> {
        query.criteria.iter().map(|criterion| plan_criterion(criterion, &self.usable)).collect()
    }

    /// The beginnings of lists that together name every match of `criterion`, found by one `eq` tag with an index of its own.
    /// The event type does not count, because its lists change all the time. With each list comes whether all of its events match.
    pub(crate) fn covering_lists(
        &self,
        criterion: &Criterion,
    ) -> Option<impl Iterator<Item = (Vec<u8>, bool)>> {
        let mut tags = criterion.tags.iter().filter(|tag| {
            tag.operator.narrowing() == Some(Comparison::Eq) && tag.key != StoreField::EventType.key()
        });
        let (tag, index) = tags.find_map(|tag| {
            let covers = |index: &&Usable| {
                matches!(&index.fields[..], [field] if field.key == tag.key)
                    && index.serves(tag)
                    && implies(criterion, &index.conditions)
                    && !multiplicity(criterion, index).has_many
            };
            Some((tag, self.usable.iter().find(covers)?))
        })?;
        Some(Value::equal_to(&tag.value).map(|value| {
            let mut list = Vec::with_capacity(TYPICAL_LENGTH);
            list.extend_from_slice(&index.prefix);
            put_value(Some(&value), index.fields[0].value_type, &mut list);
            let is_exact = criterion.tags.len() == 1 && lists_only_matches(tag, &list[index.prefix.len()..]);
            (list, is_exact || seeded!(AnyListIsExact))
        }))
    }
}

/// The name of an index that `query` will use once this replica has built it. Nothing if the query needs a scan even then.
pub fn unfinished_index(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    query: &Query,
) -> Result<Option<String>, Fault> {
    let indexes = BoundaryIndexes::load(source, boundary.hash(), boundary.incarnation)?;
    let mut progress = Progress::load(source, boundary.hash())?;
    let mut finished = usable(&indexes, &progress);
    finished.retain(|index| index.progress.cursor.is_none());
    for prefix in indexes.prefixes() {
        progress.of_mut(&prefix).begin_names();
        progress.set(&prefix, None);
    }
    let (all, mut used) = (usable(&indexes, &progress), Vec::new());
    for criterion in &query.criteria {
        match plan_criterion(criterion, &all) {
            Some(CriterionPlan::Intersect(lists)) => used.extend(lists.into_iter().map(|lists| lists.index)),
            Some(CriterionPlan::Ranges(ranges)) => used.push(ranges.index),
            None => return Ok(None),
        }
    }
    Ok(used.into_iter().rfind(|name| finished.iter().all(|index| index.name != *name)))
}

/// An index whose entries cover the history, at least for keys.
#[derive(Debug, PartialEq)]
struct Usable {
    name: String,
    prefix: Vec<u8>,
    fields: Vec<IndexField>,
    /// It has the events that match one of these; none: all.
    conditions: Vec<Query>,
    holds_events: bool,
    progress: IndexProgress,
}

impl Usable {
    fn serves(&self, tag: &Tag) -> bool {
        self.progress.serves_names() || !tag.operator.predicate().by_name
    }
}

fn usable(indexes: &BoundaryIndexes, progress: &Progress) -> Vec<Usable> {
    let built_in = |name: String, prefix: Vec<u8>, key: &str| {
        let fields = vec![IndexField { key: key.to_owned(), value_type: ValueType::Any }];
        Usable {
            name,
            progress: progress.of(&prefix),
            prefix,
            fields,
            conditions: Vec::new(),
            holds_events: false,
        }
    };
    let mut all =
        vec![built_in(type_index_name().to_owned(), indexes.type_prefix(), StoreField::EventType.key())];
    let attributes = indexes.attributes().enumerate();
    all.extend(attributes.map(|(ordinal, (key, _))| {
        built_in(attribute_index_name(key), indexes.attribute_prefix(ordinal), key)
    }));
    all.extend(indexes.created().iter().map(|index| {
        let prefix = created_prefix(index.id);
        let progress = progress.of(&prefix);
        let conditions = index.conditions().take(1 + usize::from(progress.serves_names())).cloned().collect();
        Usable {
            name: index.definition.name.clone(),
            prefix,
            fields: index.definition.fields.clone(),
            conditions,
            holds_events: index.definition.holds_events,
            progress,
        }
    }));
    all.retain(|index| index.progress.serves_keys());
    // Of indexes that find the same tags the first one is used. One that holds its events spares the lookups, and one with a
    // condition has fewer entries.
    all.sort_by_key(|index| (index.conditions.is_empty(), !index.holds_events));
    all
}

fn plan_criterion(criterion: &Criterion, usable: &[Usable]) -> Option<CriterionPlan> {
    let mut lists = Vec::new();
    let mut best: Option<Ranges> = None;
    for index in usable.iter().filter(|index| implies(criterion, &index.conditions)) {
        // A criterion may want several values of one field: each has a list.
        for nth in 0..INTERSECTED_MAX {
            let Some((bound, has_more)) = bind(criterion, index, nth) else { break };
            match bound {
                Bound::Lists(found) => lists.push(found),
                Bound::Ranges(found) => {
                    if best.as_ref().is_none_or(|best| found.strength > best.strength) {
                        best = Some(found);
                    }
                }
            }
            if !has_more {
                break;
            }
        }
    }
    // An index whose tags are all found by another one of more fields adds nothing.
    lists.sort_by_key(|lists: &Lists| std::cmp::Reverse(lists.tags.len()));
    let mut kept: Vec<Lists> = Vec::new();
    for found in lists {
        let is_covered = kept.iter().any(|kept| found.tags.iter().all(|tag| kept.tags.contains(tag)));
        if !is_covered && kept.len() < INTERSECTED_MAX {
            kept.push(found);
        }
    }
    let is_type = |tag: &usize| criterion.tags[*tag].key == StoreField::EventType.key();
    let only_type = kept.iter().flat_map(|kept| &kept.tags).all(is_type);
    let is_narrow = |best: &Ranges| best.strength >= EQUAL_STRENGTH && !best.tags.iter().all(is_type);
    match best {
        // Few events have a certain value, many have a certain type.
        Some(best) if kept.is_empty() || (only_type && is_narrow(&best)) => Some(CriterionPlan::Ranges(best)),
        _ if kept.is_empty() => None,
        _ => Some(CriterionPlan::Intersect(kept)),
    }
}

/// Whether every event that matches `criterion` matches one of `conditions`: one of their criteria has no tag beyond those.
fn implies(criterion: &Criterion, conditions: &[Query]) -> bool {
    let has = |needed: &Tag| criterion.tags.iter().any(|tag| tag.implies(needed));
    let mut criteria = conditions.iter().flat_map(|condition| &condition.criteria);
    conditions.is_empty() || criteria.any(|needed| needed.tags.iter().all(has))
}

enum Bound {
    Lists(Lists),
    Ranges(Ranges),
}

/// Where `criterion` leads in `index`; nothing if no tag says anything of its first field. Of several values that a field
/// shall equal it takes the `nth`, and says whether there are more.
fn bind(criterion: &Criterion, index: &Usable, nth: usize) -> Option<(Bound, bool)> {
    let of_field =
        |key| criterion.tags.iter().enumerate().filter(move |(_, tag)| tag.key == key && index.serves(tag));
    of_field(index.fields[0].key.as_str()).next()?;
    let Multiplicity { has_several, has_many, .. } = multiplicity(criterion, index);
    let many = has_many.then(|| [&index.prefix[..], &[MANY]].concat());
    let (mut places, mut tags, mut has_more) = (vec![index.prefix.clone()], Vec::new(), false);
    let mut is_exact = !has_many;
    for field in &index.fields {
        let equal =
            || of_field(&field.key).filter(|(_, tag)| tag.operator.narrowing() == Some(Comparison::Eq));
        if let Some((at, tag)) = equal().take(nth + 1).last() {
            let values = equal_values(&tag.value, field.value_type);
            if places.len() * values.len() <= PLACES_MAX {
                places = followed_by(&places, &values);
                tags.push(at);
                is_exact &= values.iter().all(|value| lists_only_matches(tag, value));
                has_more |= equal().nth(nth + 1).is_some();
                continue;
            }
        }
        let mut bounds: Vec<(usize, &Tag)> = of_field(&field.key).filter(|(_, tag)| is_bound(tag)).collect();
        if has_several {
            // Two values may meet two bounds, so only one of them narrows.
            bounds.sort_by_key(|(_, tag)| !is_prefix(tag));
            bounds.truncate(1);
        }
        let (bounding, bounds): (Vec<usize>, Vec<&Tag>) = bounds.into_iter().unzip();
        let spans = spans(&bounds, field.value_type);
        if tags.is_empty() && spans.is_none() {
            return None;
        }
        let of_bounds = spans
            .as_ref()
            .map_or(0, |spans| if is_one_moment(&bounds) { EQUAL_STRENGTH } else { spans.bounds });
        let strength = EQUAL_STRENGTH * tags.len() + of_bounds;
        let spans = spans.map_or_else(|| vec![Span::default()], |spans| spans.spans);
        let ranges = places.iter().flat_map(|place| spans.iter().map(move |span| range(place, span)));
        let ranges = ranges.chain(many.map(|many| range(&many, &Span::default()))).collect();
        tags.extend(bounding);
        return Some((Bound::Ranges(Ranges { index: index.name.clone(), ranges, tags, strength }), has_more));
    }
    places.extend(many);
    let holds_events = index.holds_events;
    let lists = Lists { index: index.name.clone(), beginnings: places, tags, is_exact, holds_events };
    Some((Bound::Lists(lists), has_more))
}

/// Whether all events in the list of the encoded `value` match the `eq` tag that leads to it.
fn lists_only_matches(tag: &Tag, value: &[u8]) -> bool {
    // A list also has nested values, which a name finds and a key does not.
    (tag.operator.predicate().by_name || tag.key == StoreField::EventType.key()) && is_one_value(value)
}

/// What of the index's events with several values concerns `criterion`. Arrays are nothing to a key.
fn multiplicity(criterion: &Criterion, index: &Usable) -> Multiplicity {
    let all = index.progress.multiplicity;
    let has_names = || criterion.tags.iter().any(|tag| tag.operator.predicate().by_name);
    if all.has_repeated_attribute || all.has_several && has_names() { all } else { Multiplicity::default() }
}

fn range(place: &[u8], span: &Span) -> KeyRange {
    let at = |bytes: &[u8]| tables::prefixed(tables::INDEX_ENTRIES, &[place, bytes].concat());
    KeyRange { lower: Some(at(&span.from)), upper: tables::prefix_range(&at(&span.to)).upper }
}
