use std::collections::BTreeMap;

use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_client::{Client, Credentials, EventToSave, Options, SaveRequest, tag, v1};
use tidemark_eventsourcing::{
    BoxError, DomainEvent, Exact, Models, Selection, Timestamp,
    schemas::{check, declare, declare_confirmed},
    testing::Fixture,
};
use tidemark_server::{
    config::{Config, Engine},
    node::Node,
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

async fn decide(test: &Fixture, events: Selection<impl DomainEvent>) -> String {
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
    let first_sentences = findings.iter().map(|finding| finding.message.split(". ").next());
    assert_eq!(Value::from_iter(first_sentences), vectors["findings"]);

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
    assert_eq!(
        decide(&test, Wallet::select(["Mixed", "Closed"]).matching(tag("status").eq("Open"))).await,
        ""
    );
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
    assert_eq!(found, [("at", "null"), ("free", ""), ("line.sku", ""), ("tenant", ""), ("", "")]);
    assert!(findings[4].message.starts_with("1 Mixed cannot be decoded"), "{findings:?}");
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Closed {
    n: u8,
}

/// As a UUID, it reads more forms than it writes.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(from = "String")]
#[schemars(extend("format" = "uuid"))]
struct Id(String);

impl From<String> for Id {
    fn from(text: String) -> Self {
        Self(if text.len() == 36 {
            text.to_lowercase()
        } else {
            "00000000-0000-0000-0000-000000000000".to_owned()
        })
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum Held {
    Small { value: i8 },
    Count { value: Option<i32> },
    Large { value: u64 },
    Huge { value: i128 },
    Exact { value: Exact<i128> },
    Share { value: f64 },
    Letter { value: char },
    Time { value: Option<Timestamp> },
    Times { value: Vec<Timestamp> },
    Id { value: Id },
    Pair { value: (u8, u8) },
    ByNumber { value: BTreeMap<u8, u8> },
    ByName { value: BTreeMap<String, Timestamp> },
    Closed { value: Closed },
}

impl DomainEvent for Held {}

#[tokio::test]
async fn what_fits_is_decoded_unchanged_and_what_is_written_fits() {
    let test = Fixture::start().await;
    test.strict::<Held>(&[]).await;
    let refused = async |events: Vec<v1::EventToSave>| {
        let request =
            v1::ValidateEventsRequest { boundary: test.boundary.to_owned(), events, ..Default::default() };
        test.client.validate_events(request).await.unwrap()
    };
    let parsed = |data: &[u8]| {
        let value = serde_json::from_slice::<Value>(data).unwrap()["value"].take();
        value.as_f64().map_or(value, Value::from)
    };
    for v1::DeclaredSchema { event_type, .. } in
        declare::<Held>(&test.client, test.boundary, &[]).await.unwrap()
    {
        let given = Vec::from_iter(crate::vectors("forms").iter().map(|form| {
            v1::EventToSave::from(EventToSave::new(
                &event_type,
                format!(r#"{{"value":{}}}"#, form.as_str().unwrap()),
            ))
        }));
        let (misfits, mut all_written) = (refused(given.clone()).await, Vec::new());
        for (index, v1::EventToSave { event_type, data, .. }) in (0..).zip(given) {
            let stored = v1::Event { event_type, data, ..Default::default() };
            let written =
                Held::decode(&stored).ok().and_then(|event| event.encode().ok()).map(v1::EventToSave::from);
            if misfits.iter().all(|misfit| misfit.index != index) {
                assert_eq!(
                    written.as_ref().map(|event| parsed(&event.data)),
                    Some(parsed(&stored.data)),
                    "{stored:?}"
                );
            }
            all_written.extend(written);
        }
        assert_eq!(refused(all_written).await, []);
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum InCode {
    #[serde(rename = "Paid")]
    Captured {
        #[serde(rename = "order")]
        order_id: u32,
    },
    Closed,
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum ReadsBoth {
    Paid {
        #[serde(alias = "order_id")]
        order: u32,
    },
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum WritesNew {
    Captured {
        #[serde(alias = "order")]
        order_id: u32,
    },
}

impl DomainEvent for InCode {}

impl DomainEvent for ReadsBoth {
    const RENAMED: &[(&str, &str)] = &[("Captured", "Paid")];
}

impl DomainEvent for WritesNew {
    const RENAMED: &[(&str, &str)] = &[("Paid", "Captured")];
}

#[tokio::test]
async fn both_recipes_rename_a_type_and_its_field() {
    let test = Fixture::start().await;
    test.strict::<InCode>(&[]).await;
    test.given([InCode::Captured { order_id: 1 }]).await;
    let definition = v1::GroupDefinition {
        name: "shipping".to_owned(),
        query: Some(InCode::select(["Paid"]).into()),
        ..Default::default()
    };
    let group = v1::CreateGroupRequest {
        boundary: test.boundary.to_owned(),
        definition: Some(definition),
        ..Default::default()
    };
    test.client.create_group(group).await.unwrap();
    let refusal = declare::<ReadsBoth>(&test.client, test.boundary, &[]).await.unwrap_err();
    assert!(refusal.to_string().contains("shipping"), "{refusal}");
    declare_confirmed::<ReadsBoth>(&test.client, test.boundary, &[]).await.unwrap();
    declare_confirmed::<WritesNew>(&test.client, test.boundary, &[]).await.unwrap();
    test.given([WritesNew::Captured { order_id: 1 }]).await;
    assert_eq!(decide(&test, ReadsBoth::select(["Paid"]).with("order", 1)).await, "");
    assert!(decide(&test, InCode::select(["Paid"]).with("order", 1)).await.contains("renamed"));
}

#[tokio::test]
async fn an_upgraded_client_starts_without_manage_unless_its_types_have_changed() {
    crate::log();
    let directory = tempfile::tempdir().unwrap();
    let node =
        Node::start(Config { engine: Engine::Sqlite, ..Config::embedded(directory.path()) }).await.unwrap();
    node.recovered().await;
    let connect = |credentials| {
        Client::connect(Options { credentials: Some(credentials), ..Options::in_process(node.dialer()) })
    };
    let admin = connect(Credentials::token_file(directory.path().join("admin.token"))).await.unwrap();
    admin
        .create_boundary(v1::BoundaryDefinition { name: "shop".to_owned(), ..Default::default() })
        .await
        .unwrap();
    let earlier = [
        (
            "Paid",
            json!({"type": "object", "properties": {"order": {"type": "integer"}}, "required": ["order"]}),
        ),
        ("Closed", json!({"type": "object", "properties": {}})),
    ];
    let schemas = earlier.map(|(name, schema)| v1::EventTypeSchema {
        event_type: name.to_owned(),
        schema: schema.to_string(),
        ..Default::default()
    });
    admin
        .declare_schemas(v1::DeclareSchemasRequest {
            boundary: "shop".to_owned(),
            schemas: schemas.into(),
            ..Default::default()
        })
        .await
        .unwrap();
    let grant = v1::Grant {
        rights: vec![v1::Right::Append.into()],
        boundary: "shop".to_owned(),
        ..Default::default()
    };
    admin
        .put_user(v1::User { name: "anna".to_owned(), grants: vec![grant], ..Default::default() })
        .await
        .unwrap();
    let token = admin.issue_token(v1::IssueTokenRequest { user: "anna".to_owned(), ..Default::default() });
    let anna = connect(Credentials::token(token.await.unwrap().secret)).await.unwrap();
    admin.set_access(v1::AccessMode::Enforced, v1::AuditLevel::default()).await.unwrap();

    assert_eq!(declare::<InCode>(&anna, "shop", &[]).await.unwrap().len(), 2);
    assert!(crate::log().contains("declare them once with MANAGE"));
    assert!(declare::<ReadsBoth>(&anna, "shop", &[]).await.unwrap_err().to_string().contains("MANAGE"));
}
