//! Finds the fields on which two schemas of a type disagree, so that one release may append what another cannot decode.
//!
//! It compares their JSON types, and tries usual values and those that the schemas suggest. So it may miss a difference of patterns.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    budget::{Budget, OverBudget},
    json::{Json, Number},
    model::{Id, Keyword, ROOT, Schema, Types},
};

/// The edges of the usual types of integers.
const EDGES: [&str; 12] = [
    "-9223372036854775809",
    "-2147483649",
    "-129",
    "-1",
    "0",
    "128",
    "256",
    "32768",
    "65536",
    "4294967296",
    "9007199254740993",
    "18446744073709551616",
];

/// With milliseconds, microseconds and nanoseconds.
const TIMES: [&str; 3] =
    ["2031-03-02T10:00:00.001000000Z", "2031-03-02T10:00:00.000001000Z", "2031-03-02T10:00:00.000000001Z"];

/// A date, a time, a time of day, a duration and a UUID.
const FORMS: [&str; 5] = ["2031-03-02", TIMES[0], "10:00:00", "PT1S", "0190a1b2-c3d4-7e5f-8a6b-7c8d9e0f1a2b"];

/// In what two schemas disagree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Disagreement {
    /// Only one takes `null`.
    Null,
    /// They take other JSON types.
    Type,
    /// One lists the values, and the other takes further ones.
    Enum,
    /// They take other numbers.
    Range,
    /// They store other kinds of strings, such as dates and times.
    Form,
    /// Only one takes a fraction, or the finer digits of a time.
    Precision,
}

/// The disagreements by the name of the field.
pub type Disagreements = BTreeMap<String, BTreeSet<Disagreement>>;

/// The subschemas of one schema that describe a field. A union of objects gives several, of which a value must fit one.
struct Side<'a> {
    schema: &'a Schema,
    ids: Vec<Id>,
}

impl<'a> Side<'a> {
    fn keywords(&self, budget: &mut Budget) -> Result<Vec<&'a Keyword>, OverBudget> {
        let mut keywords = self.schema.describing(self.ids.iter().copied(), false, budget)?;
        let forms = keywords.iter().filter_map(|keyword| match keyword {
            Keyword::StoredAs(id) => Some(*id),
            _ => None,
        });
        keywords.extend(self.schema.describing(Vec::from_iter(forms), false, budget)?);
        Ok(keywords)
    }

    fn takes(&self, value: &Json<'_>, budget: &mut Budget) -> Result<bool, OverBudget> {
        for id in &self.ids {
            if self.schema.validate_part(*id, value, true, budget)?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Adds what it finds in the fields that both schemas describe. `later` may know a field under a former name.
pub(crate) fn find(
    [earlier, later]: [&Schema; 2],
    found: &mut Disagreements,
    budget: &mut Budget,
) -> Result<(), OverBudget> {
    let mut open = vec![(String::new(), [vec![ROOT], vec![ROOT]])];
    let mut seen = BTreeSet::new();
    while let Some((name, ids)) = open.pop() {
        if ids.iter().any(Vec::is_empty) || !seen.insert(ids.clone()) {
            continue;
        }
        let [old_ids, new_ids] = ids;
        let sides = [Side { schema: earlier, ids: old_ids }, Side { schema: later, ids: new_ids }];
        let keywords = [sides[0].keywords(budget)?, sides[1].keywords(budget)?];
        if !name.is_empty() {
            let kinds = compare(&sides, &keywords, budget)?;
            if !kinds.is_empty() {
                found.entry(name.clone()).or_default().extend(kinds);
            }
        }
        open.extend(same_alternatives(&sides, budget)?.into_iter().map(|ids| (name.clone(), ids)));
        open.push((
            name.clone(),
            keywords.each_ref().map(|all| all.iter().filter_map(|one| elements(one)).collect()),
        ));
        for (key, ids) in shared_fields(&keywords, budget)? {
            budget.spend(name.len() / 64)?;
            open.push((if name.is_empty() { key.to_owned() } else { format!("{name}.{key}") }, ids));
        }
    }
    Ok(())
}

/// The pairs of alternatives that have the same tag, if a side is a union of objects.
fn same_alternatives(sides: &[Side<'_>; 2], budget: &mut Budget) -> Result<Vec<[Vec<Id>; 2]>, OverBudget> {
    let old = sides[0].schema.object_alternatives(&sides[0].ids, budget)?;
    let new = sides[1].schema.object_alternatives(&sides[1].ids, budget)?;
    let mut pairs = Vec::new();
    for old_id in old.iter().filter(|_| old.len() + new.len() > 2) {
        budget.spend(8 * (old.len() + new.len()))?;
        let tags = tags_of(sides[0].schema, *old_id);
        let same =
            new.iter().find(|new_id| tags_of(sides[1].schema, **new_id).iter().any(|tag| tags.contains(tag)));
        let is_unique =
            |tag| old.iter().filter(|id| tags_of(sides[0].schema, **id).contains(tag)).count() == 1;
        pairs
            .extend(same.filter(|_| tags.iter().all(is_unique)).map(|new_id| [vec![*old_id], vec![*new_id]]));
    }
    Ok(pairs)
}

/// The fields of an object that have only one value, each with that value.
pub(crate) fn tags_of(schema: &Schema, id: Id) -> Vec<(&str, &Json<'static>)> {
    let fields = schema.nodes[id].iter().filter_map(Keyword::properties).flat_map(|object| &object.named);
    let tags = fields.flat_map(|(key, id)| {
        schema.nodes[*id].iter().filter_map(move |keyword| match keyword {
            Keyword::Enum(values) if values.len() == 1 => Some((key.as_str(), &values[0])),
            _ => None,
        })
    });
    tags.collect()
}

/// The subschema for the elements of a list, or for the values of a map.
fn elements(keyword: &Keyword) -> Option<Id> {
    match keyword {
        Keyword::Items { rest, .. } => *rest,
        Keyword::Properties(object) if object.named.is_empty() => object.additional,
        _ => None,
    }
}

/// The subschemas of both sides for each key of the earlier one.
fn shared_fields<'a>(
    [old, new]: &[Vec<&'a Keyword>; 2],
    budget: &mut Budget,
) -> Result<BTreeMap<&'a str, [Vec<Id>; 2]>, OverBudget> {
    let mut fields = BTreeMap::<&str, [Vec<Id>; 2]>::new();
    for (key, id) in old.iter().filter_map(|keyword| keyword.properties()).flat_map(|object| &object.named) {
        budget.spend(1 + new.len())?;
        let objects = new.iter().filter_map(|keyword| keyword.properties());
        let [old_ids, new_ids] = fields.entry(key).or_default();
        old_ids.push(*id);
        *new_ids = objects.flat_map(|object| object.meant_by(key)).map(|(_, id)| *id).collect();
    }
    Ok(fields)
}

/// What two sides make of some values.
#[derive(Default)]
struct Trial {
    /// For each side, whether it takes any of them.
    takes_any: [bool; 2],
    /// Whether only one side takes one of them.
    differs: bool,
}

impl Trial {
    fn of(sides: &[Side<'_>; 2], values: &[Json<'_>], budget: &mut Budget) -> Result<Self, OverBudget> {
        let mut trial = Self::default();
        for value in values {
            let first = sides[0].takes(value, budget)?;
            let second = sides[1].takes(value, budget)?;
            trial.takes_any[0] |= first;
            trial.takes_any[1] |= second;
            trial.differs |= first != second;
        }
        Ok(trial)
    }

    fn suits_both(&self) -> bool {
        self.takes_any == [true; 2] && !self.differs
    }
}

/// Another enum or type explains all further differences, so those are left out.
fn compare(
    sides: &[Side<'_>; 2],
    keywords: &[Vec<&Keyword>; 2],
    budget: &mut Budget,
) -> Result<BTreeSet<Disagreement>, OverBudget> {
    let mut listed = Vec::new();
    let mut numbers = Vec::from(EDGES.map(number));
    for keyword in keywords.iter().flatten() {
        match keyword {
            Keyword::Enum(values) => {
                listed.extend(values.iter().filter(|value| **value != Json::Null).cloned())
            }
            Keyword::Bound(_, bound) => numbers.push(Json::Number(bound.owned())),
            _ => {}
        }
    }
    let mut trial = |values: &[Json<'_>]| Trial::of(sides, values, budget);
    let mut kinds = BTreeSet::from_iter(trial(&[Json::Null])?.differs.then_some(Disagreement::Null));
    if !listed.is_empty() {
        listed.extend(numbers.into_iter().chain([Json::String("unlisted".into())]));
        kinds.extend(trial(&listed)?.differs.then_some(Disagreement::Enum));
        return Ok(kinds);
    }
    if json_types(&keywords[0]) != json_types(&keywords[1]) {
        kinds.insert(Disagreement::Type);
        return Ok(kinds);
    }
    kinds.extend(trial(&numbers)?.differs.then_some(Disagreement::Range));
    // The form of one side alone binds the other side too.
    let have_forms = keywords.iter().all(|all| all.iter().any(|one| matches!(one, Keyword::StoredAs(_))));
    let forms = trial(&FORMS.map(|text| Json::String(text.into())))?;
    kinds.extend((have_forms && forms.differs).then_some(Disagreement::Form));
    // Unless both take the coarse values, the fine ones are refused for their range or their form.
    let times = TIMES.map(|time| Json::String(time.into()));
    let fractions_differ = trial(&["1", "2"].map(number))?.suits_both() && trial(&[number("1.5")])?.differs;
    let times_differ = trial(&times[..1])?.suits_both() && trial(&times[1..])?.differs;
    kinds.extend((fractions_differ || times_differ).then_some(Disagreement::Precision));
    Ok(kinds)
}

/// What any `type` among `keywords` names, if there is one.
fn named_types(keywords: &[&Keyword]) -> Option<Types> {
    let named = keywords.iter().filter_map(|keyword| match keyword {
        Keyword::Type(types) => Some(*types),
        _ => None,
    });
    named.reduce(Types::with)
}

/// For strings, numbers, booleans, objects and arrays, whether a `type` among `keywords` names them. Without one, all count.
fn json_types(keywords: &[&Keyword]) -> [bool; 5] {
    let named = named_types(keywords);
    let has = |wanted: Types| named.is_none_or(|named| named.has(wanted));
    [
        has(Types::STRING),
        has(Types::NUMBER) || has(Types::INTEGER),
        has(Types::BOOLEAN),
        has(Types::OBJECT),
        has(Types::ARRAY),
    ]
}

fn number(text: &'static str) -> Json<'static> {
    Json::Number(Number(text.into()))
}
