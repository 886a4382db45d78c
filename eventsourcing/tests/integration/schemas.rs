use std::collections::BTreeMap;

use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_client::{EventToSave, SaveRequest, tag};
use tidemark_eventsourcing::{
    BoxError, DomainEvent, Exact, Models, Selection, Timestamp,
    schemas::{check, declare},
    testing::Fixture,
};

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
struct Line {
    sku: String,
    #[serde(default)]
    parts: Vec<Line>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
enum Status {
    /// A comment changes the form that schemars gives an enum.
    Open,
    #[serde(alias = "Done")]
    Paid,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
enum Wallet {
    Earned {
        #[serde(alias = "owner")]
        account: String,
        amount: Exact<Decimal>,
        currency: String,
        note: Option<String>,
        lines: Option<Vec<Line>>,
    },
    Mixed {
        status: Option<Status>,
        at: Timestamp,
        by_day: BTreeMap<u8, f64>,
        pair: (u8, String),
        line: Line,
        free: Value,
    },
    Closed,
}

impl DomainEvent for Wallet {
    const RENAMED: &[(&str, &str)] = &[("Credited", "Earned")];
}

async fn decide(test: &Fixture, events: Selection<Wallet>) -> String {
    let command = events.latest().decide(|_| Ok::<_, BoxError>(vec![Wallet::Closed.encode()?]));
    command
        .execute(&test.client, test.boundary)
        .await
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

#[tokio::test]
async fn the_shared_schemas() {
    let (test, vectors) = (Fixture::start().await, crate::section("schemas"));
    let save = |data: &Value| {
        test.client
            .save(SaveRequest::new(test.boundary).events([EventToSave::new("Earned", data.to_string())]))
    };
    for data in vectors["stored"].as_array().unwrap() {
        save(data).await.unwrap();
    }
    let events = Wallet::select(["Earned"])
        .with("account", "c")
        .with("amount", 1)
        .with("currency", "EUR")
        .with("note", "x");
    let findings = check::<Wallet>(&test.client, test.boundary, [events.clone()]).await.unwrap();
    assert_eq!(Value::from_iter(findings.into_iter().map(|finding| finding.message)), vectors["findings"]);

    test.strict::<Wallet>(&["tenant"]).await;
    assert!(
        declare::<Wallet>(&test.client, test.boundary, &["tenant"])
            .await
            .unwrap()
            .iter()
            .all(|schema| !schema.is_new)
    );
    for misfit in vectors["misfits"].as_array().unwrap() {
        assert!(
            save(&misfit["data"]).await.unwrap_err().to_string().contains(misfit["why"].as_str().unwrap()),
            "{misfit}"
        );
    }
    assert_eq!(decide(&test, events.clone().matching(tag("tenant").eq("t"))).await, "");
    assert!(decide(&test, events.matching(tag("tenat").eq("t"))).await.contains("did you mean tenant?"));
}

#[tokio::test]
async fn what_is_stored_fits_and_aliases_of_variants_are_known() {
    let test = Fixture::start().await;
    test.strict::<Wallet>(&[]).await;
    let line = |parts| Line { sku: "a".to_owned(), parts };
    let mixed = |status| Wallet::Mixed {
        status,
        at: "2026-01-01T00:00:00Z".parse().unwrap(),
        by_day: [(1, 1e300)].into(),
        pair: (1, "a".to_owned()),
        line: line(vec![line(Vec::new())]),
        free: json!([null]),
    };
    test.given([None, Some(Status::Open), Some(Status::Paid)].map(mixed)).await;
    let events = || Wallet::select(["Mixed"]);
    assert_eq!(
        decide(
            &test,
            events().with_value("status", &Status::Paid).with("line.parts.sku", "a").with("by_day.1", 1)
        )
        .await,
        ""
    );
    assert!(decide(&test, events().matching(tag("status").eq("Payed"))).await.contains("did you mean Paid?"));
}

#[tokio::test]
async fn a_missing_field_of_any_type_is_reported_but_no_array() {
    let test = Fixture::start().await;
    let event = EventToSave::new("Mixed", r#"{"line":{},"at":null}"#);
    test.client.save(SaveRequest::new(test.boundary).events([event])).await.unwrap();
    let names = ["at", "free", "line.parts.sku", "line.sku", "pair", "status", "tenant"];
    let queries = names.map(|name| Wallet::select(["Mixed"]).matching(tag(name).eq("a")));
    let findings = check::<Wallet>(&test.client, test.boundary, queries).await.unwrap();
    let found = Vec::from_iter(findings.iter().map(|finding| (&*finding.field, &*finding.json_type)));
    assert_eq!(found, [("at", "null"), ("free", ""), ("line.sku", ""), ("tenant", "")]);
}
