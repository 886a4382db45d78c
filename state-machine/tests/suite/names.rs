//! Names, arrays and attributes with several values: the evaluator against a model that flattens the event, and indexes
//! against the evaluator.

mod census;

use std::{collections::BTreeMap, num::NonZeroU64};

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, sample::select};
use prost::Message;
use tidemark_proto::record::{Attribute, StoredEvent, attribute};
use tidemark_state_machine::{
    Command, Event, IndexDefinition, ValueType,
    command::{Due, EventToAppend, FEATURE_LEVEL_NAMES, RaiseFeatureLevel},
    query::{Comparison, Criterion, Matcher, Operator, Predicate, Query, Tag},
    read::{self, AccessPath, PreparedQuery, RowBudget},
};
use tidemark_storage::{BoundaryHash, EventKey, Position, tables};

use crate::{
    fixture::stored_json,
    indexes::{Run, Step, assert_way, index, query},
    query_reference::Model,
};

/// JSON with its repeated keys.
#[derive(Clone, Debug)]
enum Json {
    Scalar(Model),
    Array(Vec<Json>),
    Object(Vec<(&'static str, Json)>),
}

impl Json {
    fn text(&self) -> String {
        match self {
            Self::Scalar(Model::Text(text)) => serde_json::to_string(text).expect("a string"),
            Self::Scalar(Model::Number(number)) => number.clone(),
            Self::Scalar(Model::Boolean(boolean)) => boolean.to_string(),
            Self::Scalar(Model::Other(json)) => (*json).to_owned(),
            Self::Array(elements) => {
                format!("[{} ]", elements.iter().map(Self::text).collect::<Vec<_>>().join(",\n"))
            }
            Self::Object(members) => object(members, Self::text),
        }
    }

    fn flatten(&self, name: &str, leaves: &mut Vec<(String, Model)>) {
        match self {
            Self::Scalar(Model::Other(_)) => {}
            Self::Scalar(value) => leaves.push((name.to_owned(), value.clone())),
            Self::Array(elements) => elements.iter().for_each(|element| element.flatten(name, leaves)),
            Self::Object(members) => {
                last_of_each(members)
                    .iter()
                    .for_each(|(key, value)| value.flatten(&format!("{name}.{key}"), leaves));
            }
        }
    }
}

fn object(members: &[(&str, Json)], text: impl Fn(&Json) -> String) -> String {
    let members: Vec<_> = members.iter().map(|(key, value)| format!("\"{key}\" : {}", text(value))).collect();
    format!("{{{}}}", members.join(","))
}

fn last_of_each<'j>(members: &'j [(&'static str, Json)]) -> BTreeMap<&'static str, &'j Json> {
    members.iter().map(|(key, value)| (*key, value)).collect()
}

#[derive(Clone, Debug)]
struct Nested {
    root: Vec<(&'static str, Json)>,
    attributes: Vec<(&'static str, &'static str)>,
}

impl Nested {
    fn stored(&self) -> StoredEvent {
        let attribute = |(key, text): &(&str, &str)| Attribute {
            key: (*key).to_owned(),
            value: Some(attribute::Value::Text((*text).to_owned())),
        };
        let (data, attributes) =
            (object(&self.root, Json::text).into(), self.attributes.iter().map(attribute).collect());
        StoredEvent { event_type: "T".to_owned(), data, attributes, ..StoredEvent::default() }
    }

    /// Data of the same length without anything in its objects and arrays.
    fn flat_data(&self) -> Bytes {
        let flat = |value: &Json| match value {
            Json::Scalar(_) => value.text(),
            _ => format!("{:1$}", "{}", value.text().len()),
        };
        object(&self.root, flat).into()
    }

    fn leaves(&self, by_name: bool) -> Vec<(String, Model)> {
        let mut leaves: Vec<_> = self
            .attributes
            .iter()
            .map(|(key, text)| ((*key).to_owned(), Model::Text((*text).to_owned())))
            .collect();
        for (key, value) in last_of_each(&self.root) {
            if by_name || matches!(value, Json::Scalar(_)) {
                value.flatten(key, &mut leaves);
            }
        }
        leaves
    }

    fn holds(&self, tag: &Tag) -> bool {
        let Predicate { comparison, by_name, negated } = tag.operator.predicate();
        let leaves = self.leaves(by_name);
        let values = || leaves.iter().filter(|(name, _)| *name == tag.key).map(|(_, value)| value);
        let any = |operator| values().any(|value| value.holds(operator, &tag.value));
        let is_below = |(name, _): &(String, Model)| by_name && name.starts_with(&format!("{}.", tag.key));
        let compares = match comparison {
            Comparison::Exists => values().next().is_some() || leaves.iter().any(is_below),
            Comparison::Prefix => {
                values().any(|value| matches!(value, Model::Text(text) if text.starts_with(&tag.value)))
            }
            Comparison::Ne => values().next().is_some() && !any(Operator::Eq),
            comparison => any(Predicate { comparison, by_name: false, negated: false }.into()),
        };
        compares != negated
    }
}

const TEXTS: [&str; 8] = ["1", "2", "10", "x", "xy", "true", "\"]}\\", ""];
const NAMES: [&str; 7] = ["a", "b", "a.b", "a.b.b", "a.a", "t", "t.b"];

fn json() -> impl Strategy<Value = Json> {
    let scalar = prop_oneof![
        3 => select(TEXTS.to_vec()).prop_map(|text| Model::Text(text.to_owned())),
        4 => select(vec!["1", "1.0", "2", "10", "-3"]).prop_map(|number| Model::Number(number.to_owned())),
        1 => any::<bool>().prop_map(Model::Boolean),
        1 => Just(Model::Other("null")),
    ];
    let many = (0..70).map(|number| Json::Scalar(Model::Number(number.to_string()))).collect();
    let nested = scalar.clone().prop_map(Json::Scalar).prop_recursive(3, 12, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Json::Array),
            vec((select(vec!["a", "b", "b", "b.b"]), inner), 0..4).prop_map(Json::Object),
        ]
    });
    prop_oneof![10 => scalar.prop_map(Json::Scalar), 14 => nested, 1 => Just(Json::Array(many))]
}

fn nested() -> impl Strategy<Value = Nested> {
    let root = vec((select(vec!["a", "a", "b", "b", "a.b", "a-", "t.b"]), json()), 0..5);
    let attributes =
        prop::collection::btree_set((select(vec!["t", "t", "a.a"]), select(TEXTS.to_vec())), 0..4);
    (root, attributes)
        .prop_map(|(root, attributes)| Nested { root, attributes: attributes.into_iter().collect() })
}

fn tag() -> impl Strategy<Value = Tag> {
    let comparison = prop_oneof![Just(Comparison::Eq), select(Comparison::ALL.to_vec())];
    let operator = (comparison, prop::bool::weighted(0.7), prop::bool::weighted(0.1))
        .prop_map(|(comparison, by_name, negated)| Predicate { comparison, by_name, negated }.into());
    let name = prop_oneof![select(NAMES[..3].to_vec()), select(NAMES.to_vec())];
    (name, operator, select(TEXTS.to_vec())).prop_map(|(key, operator, value)| Tag {
        key: key.to_owned(),
        operator,
        value: value.to_owned(),
    })
}

fn queries() -> impl Strategy<Value = Query> {
    let criteria = vec(vec(tag(), 1..4).prop_map(|tags| Criterion { tags }), 1..3);
    let query = criteria.prop_map(|criteria| Query { criteria }.into_canonical());
    query.prop_filter("two values of one key", |query| query.check().is_ok())
}

fn by_name(key: &str, comparison: Comparison, value: &str) -> Tag {
    let operator = Predicate { comparison, by_name: true, negated: false }.into();
    Tag { key: key.to_owned(), operator, value: value.to_owned() }
}

fn event(stored: StoredEvent) -> Event {
    Event { key: EventKey::at(BoundaryHash(1), Position::START), stored }
}

fn to_append(stored: Bytes, ttl_ms: u64) -> EventToAppend {
    EventToAppend { stored, due: Due::Now, ttl_ms: NonZeroU64::new(ttl_ms), fire_if: None }
}

fn agree_on_names(run: &mut Run) {
    run.apply(&Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL_NAMES }));
}

/// Leaves what a release would that indexes root keys only.
fn save_as_before(run: &mut Run, events: &[(Nested, u64)]) {
    let earlier = |(event, _): &(Nested, u64)| StoredEvent {
        attributes: Vec::new(),
        data: event.flat_data(),
        ..event.stored()
    };
    run.append(
        events.iter().map(|event| to_append(earlier(event).encode_to_vec().into(), event.1)).collect(),
    );
    let rows = run.replica.rows().into_iter().filter(|(key, _)| key[0] == tables::EVENTS);
    for ((key, value), (event, _)) in rows.rev().zip(events.iter().rev()) {
        let stored =
            StoredEvent { data: event.stored().data, ..StoredEvent::decode(value).expect("an event") };
        run.replica.overwrite(key, stored.encode_to_vec().into());
    }
}

fn saves() -> impl Strategy<Value = Vec<(Nested, u64)>> {
    vec((nested(), prop_oneof![2 => Just(0), 1 => 1u64..40]), 1..12)
}

fn definitions() -> impl Strategy<Value = IndexDefinition> {
    let fields = prop::sample::subsequence(NAMES[..4].to_vec(), 1..3).prop_shuffle();
    let value_type = select(vec![ValueType::Any, ValueType::Any, ValueType::Text, ValueType::Numeric]);
    let condition = prop::option::weighted(0.25, tag().prop_map(|tag| query(&[tag])));
    ("i[0-5]", fields, value_type, condition).prop_map(|(name, fields, value_type, condition)| {
        let holds_events = name.as_str() >= "i3";
        let mut definition = IndexDefinition { condition, holds_events, ..index(&name, &fields) };
        definition.fields[0].value_type = value_type;
        definition
    })
}

#[derive(Clone, Debug)]
enum Later {
    Save(Vec<(Nested, u64)>),
    Other(Step),
}

fn later() -> impl Strategy<Value = Later> {
    let other = prop_oneof![
        2 => definitions().prop_map(Step::Create),
        6 => (1usize..9).prop_map(|rows| Step::Fill { rows }),
        3 => (0u64..30).prop_map(|elapsed_ms| Step::Tick { elapsed_ms }),
        3 => Just(Step::Sweep),
    ];
    prop_oneof![6 => saves().prop_map(Later::Save), 24 => other.prop_map(Later::Other), 1 => Just(Later::Other(Step::Install))]
}

proptest! {
    #![proptest_config(crate::property_cases::cases(2_000))]

    #[test]
    fn the_evaluator_agrees_with_a_model_that_flattens_the_event(nested in nested(), queries in vec(queries(), 8)) {
        let event = event(nested.stored());
        for query in queries {
            let expected = query.criteria.iter().any(|criterion| criterion.tags.iter().all(|tag| nested.holds(tag)));
            prop_assert_eq!(Matcher::new(&query).matches(&event), expected, "{:?} {:?}", query, event.stored);
        }
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(120))]

    #[test]
    fn a_census_agrees_with_a_model_that_flattens_the_events(events in vec(nested(), 20)) {
        let (mut census, mut expected) = (read::Census::default(), BTreeMap::<String, [u64; 5]>::new());
        for nested in events {
            census.add(&event(nested.stored()));
            let mut found = std::collections::BTreeSet::new();
            for (name, value) in nested.leaves(true) {
                let column = match value { Model::Text(_) => 1, Model::Number(_) => 2, _ => 3 };
                found.extend([(name.clone(), 0), (name, column)]);
            }
            found.extend(nested.attributes.iter().map(|(key, _)| ((*key).to_owned(), 4)));
            found.into_iter().for_each(|(name, column)| expected.entry(name).or_default()[column] += 1);
        }
        let fields = census.types["T"].fields.iter().filter(|(_, counts)| counts.events > 0);
        let counted = fields.map(|(name, n)| (name.clone(), [n.events, n.strings, n.numbers, n.booleans, n.attributes]));
        prop_assert_eq!(BTreeMap::from_iter(counted), expected);
    }

    #[test]
    fn no_answer_changes_while_indexes_of_an_earlier_release_learn_names(
        first in vec(definitions(), 1..5),
        before in vec(saves(), 1..4),
        steps in vec(later(), 1..20),
        asked in vec(queries(), 12),
    ) {
        let mut run = Run::new();
        // No index of such a release holds its events.
        let first = Vec::from_iter(first.into_iter().map(|definition| IndexDefinition { holds_events: false, ..definition }));
        let of_keys = |definition: &IndexDefinition| definition.condition.as_ref().is_none_or(|query| !query.is_extended());
        first.iter().filter(|definition| of_keys(definition)).for_each(|definition| run.step(&Step::Create(definition.clone())));
        while run.replica.fill(100) {}
        before.iter().for_each(|events| save_as_before(&mut run, events));
        // Such a query is the one that a partial index serves.
        let conditions = first.iter().filter_map(|definition| definition.condition.as_ref());
        let narrowed = conditions.flat_map(|condition| [condition.clone(), condition.by_name()]).zip(&asked).map(|(condition, asked)| {
            query(&[&condition.criteria[0].tags[..], &asked.criteria[0].tags].concat()).into_canonical()
        });
        let asked: Vec<_> = narrowed.filter(|query| query.check().is_ok()).chain(asked.clone()).collect();
        asked.iter().for_each(|query| run.ask(query, 1, 5));
        agree_on_names(&mut run);
        first.iter().for_each(|definition| run.step(&Step::Create(definition.clone())));
        for (step, query) in steps.iter().zip(asked.iter().cycle()) {
            match step {
                Later::Save(events) => run.append(events.iter().map(|(event, ttl_ms)| to_append(event.stored().encode_to_vec().into(), *ttl_ms)).collect()),
                Later::Other(step) => run.step(step),
            }
            run.ask(query, 1, 2);
        }
        while run.replica.fill(7) {}
        asked.iter().for_each(|query| run.ask(query, 1, 3));
        // The audit within it finds every entry.
        run.replica.digest();
    }
}

fn with_data(data: &[&str]) -> Run {
    let mut run = Run::new();
    agree_on_names(&mut run);
    run.step(&Step::Create(index("by_n", &["n"])));
    while run.replica.fill(100) {}
    run.append(data.iter().enumerate().map(|(at, data)| to_append(stored_json("T", data, at), 0)).collect());
    run
}

/// The keys that a search for all matches looks at.
fn cost(run: &Run, tags: &[Tag]) -> u64 {
    let (asked, mut budget) = (PreparedQuery::new(query(tags)), RowBudget(1 << 20));
    read::count_events(&*run.replica.snapshot(), &run.boundary(), (None, None), Some(&asked), &mut budget)
        .expect("readable");
    (1 << 20) - budget.0
}

#[test]
fn a_removal_during_the_second_pass_hides_no_event() {
    let mut run = Run::new();
    run.step(&Step::Create(index("by_a", &["a"])));
    while run.replica.fill(100) {}
    let one = || Json::Scalar(Model::Number("1".to_owned()));
    let with = |value: Json, ttl_ms| (Nested { root: vec![("a", value)], attributes: Vec::new() }, ttl_ms);
    // The row of the last event names the first and the third; the second gets its row between theirs.
    save_as_before(
        &mut run,
        &[with(one(), 0), with(Json::Array(vec![one()]), 0), with(one(), 0), with(one(), 5)],
    );
    agree_on_names(&mut run);
    let asked = query(&[by_name("a", Comparison::Eq, "1")]);
    for step in [Step::Fill { rows: 3 }, Step::Tick { elapsed_ms: 10 }, Step::Sweep] {
        run.step(&step);
        assert_way(&run, &asked, AccessPath::Scan, &[]);
        assert_way(
            &run,
            &query(&[Tag { operator: Operator::Eq, ..by_name("a", Comparison::Eq, "1") }]),
            AccessPath::Seek,
            &["by_a"],
        );
    }
    while run.replica.fill(100) {}
    assert_way(&run, &asked, AccessPath::Seek, &["by_a"]);
    run.ask(&asked, 0, 10);
}

#[test]
fn two_bounds_are_one_range_until_an_event_has_several_values() {
    let data: Vec<_> = (0..300).map(|n| format!(r#"{{"n":{n}}}"#)).collect();
    let mut run = with_data(&data.iter().map(String::as_str).collect::<Vec<_>>());
    let range = [by_name("n", Comparison::Gte, "10"), by_name("n", Comparison::Lt, "20")];
    assert!(cost(&run, &range) < 30);
    run.append(vec![to_append(stored_json("T", r#"{"n":[5,500]}"#, 0), 0)]);
    run.ask(&query(&range), 0, 100);
    assert!(cost(&run, &range) > 290);
    let of_keys =
        [Operator::Gte, Operator::Lt].into_iter().zip(range).map(|(operator, tag)| Tag { operator, ..tag });
    assert!(cost(&run, &of_keys.collect::<Vec<_>>()) < 30, "arrays are nothing to a key");
}

#[test]
fn an_event_has_an_entry_for_each_different_value_or_one_for_all() {
    let list = |count: usize| format!(r#"{{"n":{:?}}}"#, (0..count).flat_map(|n| [n, n]).collect::<Vec<_>>());
    for (count, entries) in [(64, 64), (65, 1)] {
        let run = with_data(&[&list(count)]);
        assert_eq!(run.replica.index_entries().len(), entries + 1, "with that of the type");
        let both = query(&[by_name("n", Comparison::Eq, "3"), by_name("n", Comparison::Eq, "63")]);
        assert_way(&run, &both, AccessPath::Intersect, &["by_n", "by_n"]);
        run.ask(&both, 0, 1);
    }
}

#[test]
fn a_list_that_other_values_share_does_not_decide_alone() {
    let many = format!(r#"{{"n":{:?}}}"#, Vec::from_iter(100..200));
    with_data(&[&many, r#"{"n":1}"#]).ask(&query(&[by_name("n", Comparison::Eq, "1")]), 0, 1);
    for length in 250..260 {
        let value = "x".repeat(length);
        let [same, longer, with_nul] = ["", "y", "\\u0000"].map(|end| format!(r#"{{"n":"{value}{end}"}}"#));
        with_data(&[&same, &longer, &with_nul]).ask(&query(&[by_name("n", Comparison::Eq, &value)]), 0, 1);
    }
}

#[test]
fn times_bound_a_search_with_and_without_an_index() {
    let mut run = with_data(&[r#"{"n":1}"#]);
    for _ in 0..300 {
        run.time_ms += 1;
        run.append(vec![to_append(stored_json("T", r#"{"n":1}"#, 0), 0)]);
    }
    let time = |operator, ms: u32| Tag {
        key: "__dateCreated".to_owned(),
        operator,
        value: format!("1970-01-01T00:00:00.{ms}Z"),
    };
    for other in [by_name("n", Comparison::Eq, "1"), by_name("n", Comparison::Exists, "")] {
        let tags = [time(Operator::Gt, 250), time(Operator::Lte, 255), other];
        run.ask(&query(&tags), 2, 2);
        assert!(cost(&run, &tags) < 150, "{}", cost(&run, &tags));
    }
}

/// The product would exceed the time that a test may take.
#[test]
fn large_and_deep_data_and_a_large_query_take_no_product_of_their_sizes() {
    let long = format!(r#"{{"a":{:?}}}"#, (0..100_000).collect::<Vec<_>>());
    let deep = format!(r#"{{"a":{}1{}}}"#, r#"[{"a":"#.repeat(100_000), "}]".repeat(100_000));
    let criteria =
        (0..16_000).map(|n| Criterion { tags: vec![by_name("a", Comparison::Eq, &format!("-{n}.5"))] });
    let mut absent = Query { criteria: criteria.collect() };
    absent.criteria.push(Criterion {
        tags: vec![by_name("a", Comparison::Exists, ""), by_name("b", Comparison::Exists, "")],
    });
    let matcher = Matcher::new(&absent);
    for data in [long, deep] {
        let event = event(StoredEvent { data: data.into(), ..StoredEvent::default() });
        assert!(!matcher.matches(&event));
        assert!(Matcher::new(&query(&[by_name("a", Comparison::Exists, "")])).matches(&event));
    }
}
