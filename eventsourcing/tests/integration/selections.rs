//! Selections compare decoded values.

use std::cmp::Ordering;

use futures::TryStreamExt;
use rand::{SeedableRng, rngs::StdRng, seq::IndexedRandom};
use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_client::{EventToSave, Key, NOTHING, Query, SaveRequest, every_event, tag, v1};
use tidemark_eventsourcing::{DomainEvent, Exact, Selection, Timestamp, testing::Fixture};

fn compared(key: Key, operator: &str, value: &Value) -> Query {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Query::from(match operator {
        "eq" => key.eq(text),
        "ne" => key.ne(text),
        "gt" => key.gt(text),
        "gte" => key.gte(text),
        "lt" => key.lt(text),
        _ => key.lte(text),
    })
}

async fn read(test: &Fixture, query: impl Into<v1::Query>) -> Vec<v1::Event> {
    test.client.read_after(test.boundary, query, NOTHING).into_stream().try_collect().await.unwrap()
}

/// Returns the stored events.
async fn save(test: &Fixture, events: impl IntoIterator<Item = (&str, Value)>) -> Vec<v1::Event> {
    let events = events.into_iter().map(|(name, data)| EventToSave::json(name, &data).unwrap());
    test.client.save(SaveRequest::new(test.boundary).events(events)).await.unwrap();
    read(test, every_event()).await
}

async fn matches(test: &Fixture, all: &[v1::Event], query: impl Into<v1::Query>) -> Vec<usize> {
    read(test, query).await.iter().map(|found| all.iter().position(|event| event == found).unwrap()).collect()
}

fn refusal(query: impl Into<v1::Query>) -> Option<String> {
    query.into().criteria.iter().flat_map(|all| &all.tags).find_map(v1::Tag::refusal).map(str::to_owned)
}

fn main_shop() -> String {
    "main".to_owned()
}

fn one() -> u8 {
    1
}

#[derive(Debug, Serialize, Deserialize)]
enum Coupon {
    Redeemed {
        #[serde(alias = "client")]
        customer: String,
        #[serde(default = "main_shop")]
        shop: String,
        #[serde(default = "one")]
        count: u8,
        note: Option<String>,
    },
    Counted {
        count: u8,
    },
}

impl DomainEvent for Coupon {}

#[tokio::test]
async fn selections_match_as_in_the_other_languages() {
    let (test, vectors) = (Fixture::start().await, crate::section("selections"));
    let all =
        save(&test, vectors["stored"].as_array().unwrap().iter().map(|data| ("Redeemed", data.clone())))
            .await;
    for case in vectors["cases"].as_array().unwrap() {
        let selection =
            case["where"].as_array().unwrap().iter().fold(Coupon::select(["Redeemed"]), |selection, one| {
                selection
                    .compare(one[0].as_str().unwrap(), |key| compared(key, one[1].as_str().unwrap(), &one[2]))
            });
        assert_eq!(json!(matches(&test, &all, selection).await), case["matches"], "{case}");
    }
    assert!(matches!(Coupon::decode(&all[3]), Ok(Coupon::Redeemed { customer, .. }) if customer == "bob"));
}

#[tokio::test]
async fn each_variant_has_its_own_translation_and_its_indexes() {
    let test = Fixture::start().await;
    let all = save(
        &test,
        [("Redeemed", json!({"client": "a"})), ("Counted", json!({})), ("Counted", json!({"count": 1}))],
    )
    .await;
    let single = || Coupon::select(["Redeemed", "Counted"]).with("count", 1);
    assert_eq!(matches(&test, &all, single()).await, [0, 2]);
    let created = test.client.ensure_indexes(test.boundary, [single()]).await.unwrap();
    assert!(
        matches!(&created[..], [_, partial] if partial.starts_with("by_without_count_Redeemed")),
        "{created:?}"
    );
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Tier {
    #[default]
    Plain,
    #[serde(alias = "premium")]
    Gold,
}

/// It is stored as a string.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
struct Code(u8);

impl TryFrom<String> for Code {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

impl From<Code> for String {
    fn from(code: Code) -> Self {
        code.0.to_string()
    }
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
struct Address {
    #[serde(alias = "town")]
    city: String,
    #[serde(default)]
    floor: u8,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Extras {
    #[serde(default = "one")]
    meals: u8,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Line {
    sku: String,
    #[serde(default = "one")]
    count: u8,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Trip {
    #[serde(alias = "title", alias = "label")]
    name: String,
    #[serde(default, alias = "place", skip_serializing_if = "is_zero")]
    seat: u8,
    #[serde(default = "main_shop", skip_serializing_if = "is_main")]
    shop: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(default)]
    tier: Tier,
    code: Code,
    #[serde(default)]
    price: Exact<Decimal>,
    at: Timestamp,
    #[serde(default)]
    home: Address,
    #[serde(alias = "office")]
    work: Option<Address>,
    options: Option<Extras>,
    #[serde(default)]
    lines: Vec<Line>,
}

fn is_zero(seat: &u8) -> bool {
    *seat == 0
}

fn is_main(shop: &str) -> bool {
    shop == "main"
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
enum Travel {
    Trip(Box<Trip>),
    Flat {
        id: u8,
        #[serde(flatten)]
        extras: Extras,
    },
}

impl DomainEvent for Travel {
    const RENAMED: &[(&str, &str)] = &[("Journey", "Trip")];
}

/// The data of a trip, as any release may have stored it.
fn random_trip(random: &mut StdRng) -> Value {
    let object = |random: &mut StdRng, fields: &[(&[&str], Value)]| {
        let mut members = serde_json::Map::new();
        for (names, values) in fields {
            // The empty name stands for a missing field.
            members.insert(
                (*names.choose(random).unwrap()).to_owned(),
                values.as_array().unwrap().choose(random).unwrap().clone(),
            );
        }
        members.remove("");
        Value::Object(members)
    };
    let (texts, numbers) = (json!(["", "a", "b", "main"]), json!([0, 1, 2, 10]));
    let address = |random: &mut StdRng| {
        object(random, &[(&["city", "town"], texts.clone()), (&["floor", ""], numbers.clone())])
    };
    let line =
        |random: &mut StdRng| object(random, &[(&["sku"], texts.clone()), (&["count", ""], numbers.clone())]);
    let fields: &[(&[&str], Value)] = &[
        (&["name", "title"], texts.clone()),
        (&["label", ""], texts.clone()),
        (&["seat", "place", ""], numbers.clone()),
        (&["shop", ""], texts.clone()),
        (&["note", ""], json!([null, "", "a"])),
        (&["tier", ""], json!(["plain", "gold", "premium"])),
        (&["code"], json!(["1", "2", "10"])),
        (&["price", ""], numbers.clone()),
        (&["at"], json!(["2020-01-01T00:00:00.000000000Z", "2020-01-01T00:00:00.500000000Z"])),
        (&["home", ""], json!([address(random)])),
        (&["work", "office", ""], json!([null, address(random), address(random)])),
        (&["options", ""], json!([null, {}, {"meals": 2}])),
        (&["lines", ""], json!([[], [line(random)], [line(random), line(random)]])),
    ];
    object(random, fields)
}

type Values = fn(&Trip) -> Vec<Value>;

const FIELDS: [(&str, Values); 17] = [
    ("name", |trip| vec![json!(trip.name)]),
    ("seat", |trip| vec![json!(trip.seat)]),
    ("shop", |trip| vec![json!(trip.shop)]),
    ("note", |trip| vec![json!(trip.note)]),
    ("tier", |trip| vec![json!(trip.tier)]),
    ("code", |trip| vec![json!(trip.code.0)]),
    ("price", |trip| vec![json!(trip.price.to_string().parse::<u8>().unwrap())]),
    ("at", |trip| vec![json!(trip.at)]),
    ("home", |trip| vec![json!(trip.home)]),
    ("home.city", |trip| vec![json!(trip.home.city)]),
    ("home.floor", |trip| vec![json!(trip.home.floor)]),
    ("work", |trip| vec![json!(trip.work)]),
    ("work.city", |trip| vec![json!(trip.work.as_ref().map(|work| &work.city))]),
    ("work.floor", |trip| vec![json!(trip.work.as_ref().map(|work| work.floor))]),
    ("options.meals", |trip| vec![json!(trip.options.as_ref().map(|options| options.meals))]),
    ("lines.sku", |trip| trip.lines.iter().map(|line| json!(line.sku)).collect()),
    ("lines.count", |trip| trip.lines.iter().map(|line| json!(line.count)).collect()),
];

/// What a comparison means for decoded values.
fn satisfies(operator: &str, values: &[Value], wanted: &Value) -> bool {
    let mut orders = values.iter().filter_map(|value| match (value, wanted) {
        (Value::Number(_), Value::Number(_)) => Some(value.as_u64().cmp(&wanted.as_u64())),
        (Value::String(value), Value::String(wanted)) => Some(value.cmp(wanted)),
        _ => None,
    });
    match operator {
        "eq" => values.contains(wanted),
        "ne" => !values.is_empty() && !values.contains(wanted),
        "gt" => orders.any(Ordering::is_gt),
        "gte" => orders.any(Ordering::is_ge),
        "lt" => orders.any(Ordering::is_lt),
        _ => orders.any(Ordering::is_le),
    }
}

#[tokio::test]
async fn a_selection_is_refused_or_matches_exactly_the_events_whose_decoded_value_satisfies_it() {
    const ROUNDS: usize = 300;
    let (test, random) = (Fixture::start().await, &mut StdRng::seed_from_u64(1));
    let all =
        save(&test, Vec::from_iter((0..40).map(|n| (["Trip", "Journey"][n % 2], random_trip(random))))).await;
    let trips = Vec::from_iter(all.iter().map(|stored| match Travel::decode(stored).unwrap() {
        Travel::Trip(trip) => trip,
        other => panic!("{other:?}"),
    }));
    let strict = Fixture::start().await;
    strict.strict::<Travel>(&[]).await;
    let mut refusals = Vec::new();
    for round in 0..ROUNDS {
        let (mut selection, mut wanted, mut said) =
            (Travel::select(["Trip"]), Vec::from_iter(0..all.len()), String::new());
        for _ in 0..=round % 3 / 2 {
            let (name, values) = FIELDS.choose(random).unwrap();
            let value =
                Vec::from_iter(trips.iter().flat_map(|trip| values(trip))).choose(random).unwrap().clone();
            let is_scalar = !value.is_null() && !value.is_object();
            let operator = if is_scalar {
                ["eq", "eq", "ne", "ne", "gt", "gte", "lt", "lte"].choose(random).unwrap()
            } else {
                "eq"
            };
            let is_negated = is_scalar && *[true, false, false].choose(random).unwrap();
            selection = match is_scalar {
                true => selection
                    .compare(name, |key| compared(if is_negated { !key } else { key }, operator, &value)),
                false => selection.with_value(name, &value),
            };
            wanted.retain(|index| satisfies(operator, &values(&trips[*index]), &value) != is_negated);
            said += &format!("[{name} {operator} {value}, negated: {is_negated}]");
        }
        let query = v1::Query::from(selection);
        match refusal(query.clone()) {
            Some(why) => refusals.push(why),
            None => {
                assert_eq!(matches(&test, &all, query.clone()).await, wanted, "{said}");
                let request = v1::ExplainQueryRequest {
                    boundary: strict.boundary.to_owned(),
                    query: Some(query),
                    ..Default::default()
                };
                assert_eq!(strict.client.explain_query(request).await.unwrap().schema_warning, "", "{said}");
            }
        }
    }
    assert!(refusals.len() < ROUNDS / 3, "{refusals:#?}");
}

#[derive(Serialize, Deserialize)]
enum Odd {
    Generated {
        #[serde(default = "Timestamp::now")]
        at: Timestamp,
        #[serde(default = "five")]
        limit: Option<u8>,
        kind: Kind,
    },
}

#[derive(Serialize, Deserialize)]
enum Kind {
    Known,
    #[serde(other)]
    Other,
}

fn five() -> Option<u8> {
    Some(5)
}

impl DomainEvent for Odd {}

#[test]
fn a_comparison_that_cannot_be_exact_is_refused_with_its_cause() {
    let (trips, odd) = (|| Travel::select(["Trip"]), || Odd::select(["Generated"]));
    for (said, why) in [
        ("has no value \"twelve\"", refusal(trips().with("seat", "twelve"))),
        ("has no value \"Gold\"", refusal(trips().with("tier", "Gold"))),
        ("sorts otherwise", refusal(trips().compare("tier", |tier| tier.gt("gold")))),
        ("sorts otherwise", refusal(trips().compare("code", |code| code.gt(2)))),
        ("stored as an object", refusal(trips().with("home", "Oslo"))),
        ("Trip.home has no field", refusal(trips().with("home.citty", "Oslo"))),
        ("never written", refusal(Travel::select(["Flat"]).with("meal", 1))),
        ("has no prefix", refusal(trips().compare("seat", |seat| seat.starts_with("1")))),
        ("never None", refusal(trips().with_value("seat", &None::<u8>))),
        ("an empty options", refusal(trips().with("options.meals", 1))),
        ("elements of a list", refusal(trips().with("lines.count", 1))),
        ("not a constant", refusal(odd().compare("at", |at| at.gt("2020")))),
        ("null and a missing field", refusal(odd().with("limit", 5))),
        ("any unknown name", refusal(odd().with_value("kind", &Kind::Other))),
    ] {
        assert!(why.as_ref().is_some_and(|why| why.contains(said)), "{why:?} lacks {said:?}");
    }
}

#[test]
fn a_comparison_is_translated_only_as_far_as_it_must_be() {
    let (trips, flat) = (|| Travel::select(["Trip"]), || Travel::select(["Flat"]));
    let same = |typed: Selection<Travel>, stored: Selection<Travel>| {
        assert_eq!(v1::Query::from(typed), stored.into())
    };
    same(trips().with("code", 2), trips().matching(tag("code").eq(2)));
    same(trips().compare("code", |code| (!code).eq(2)), trips().matching((!tag("code")).eq(2)));
    same(trips().compare("price", |price| price.gt("2.50")), trips().matching(tag("price").gt("2.50")));
    same(trips().compare("at", |at| at.gte("2026-01")), trips().matching(tag("at").gte("2026-01")));
    same(
        trips().with("at", "2026-01-31T11:00:00+01:00"),
        trips().matching(tag("at").eq("2026-01-31T10:00:00.000000000Z")),
    );
    same(trips().with_value("tier", &Tier::Gold), trips().matching(tag("tier").is_in(["gold", "premium"])));
    same(trips().with("title", "a"), trips().matching(tag("title").eq("a")));
    same(flat().with("meals", 1), flat().matching(tag("meals").eq(1) | (!tag("meals")).exists()));
}

#[derive(Serialize, Deserialize)]
enum Strict<const HAS_EXAMPLE: bool> {
    Filed {
        #[serde(deserialize_with = "reference")]
        reference: String,
        #[serde(default)]
        copies: u8,
    },
}

fn reference<'de, D: serde::Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Some(String::deserialize(from)?)
        .filter(|text| text.starts_with("REF-"))
        .ok_or_else(|| serde::de::Error::custom("no reference"))
}

impl<const HAS_EXAMPLE: bool> DomainEvent for Strict<HAS_EXAMPLE> {
    fn examples() -> Vec<Self> {
        Vec::from_iter(HAS_EXAMPLE.then(|| Self::Filed { reference: "REF-1".into(), copies: 1 }))
    }
}

#[test]
fn a_variant_that_cannot_be_made_up_needs_an_example_and_says_so() {
    crate::log();
    let with = v1::Query::from(Strict::<true>::select(["Filed"]).with("copies", 0));
    assert_eq!((with.criteria.len(), crate::log().matches("no Filed could be made up").count()), (2, 0));
    let without = v1::Query::from(Strict::<false>::select(["Filed"]).with("copies", 0));
    assert_eq!((without.criteria.len(), crate::log().matches("no Filed could be made up").count()), (1, 1));
}

#[tokio::test]
async fn a_compared_field_of_another_json_type_causes_one_warning() {
    crate::log();
    let test = Fixture::start().await;
    save(&test, [("Counted", json!({"count": "42"}))]).await;
    for _ in 0..2 {
        assert!(
            Coupon::select(["Counted"])
                .with("count", 42)
                .latest()
                .state(&test.client, test.boundary)
                .await
                .is_err()
        );
    }
    assert_eq!(crate::log().matches("as a JSON string, not as a number").count(), 1);
}
