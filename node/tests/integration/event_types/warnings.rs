//! The codes of warnings, on which programs act.

use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1::{self, WarningCode};

use crate::support::{Cluster, boundary, create};

fn codes(warnings: &[v1::Warning]) -> Vec<(WarningCode, &str)> {
    warnings.iter().map(|warning| (warning.code(), warning.subject.as_str())).collect()
}

fn query(text: &str) -> v1::Query {
    v1::Query { text: text.to_owned(), ..Default::default() }
}

async fn declare(client: &Client, event_type: &str, schema: Value) -> Vec<v1::Warning> {
    let schema = v1::EventTypeSchema {
        event_type: event_type.to_owned(),
        schema: schema.to_string(),
        ..Default::default()
    };
    let request = v1::DeclareSchemasRequest {
        boundary: "shop".to_owned(),
        schemas: vec![schema],
        confirm: true,
        ..Default::default()
    };
    let declared = client.declare_schemas(request).await.expect("it is declared");
    assert_eq!(declared.warnings, v1::Warning::messages(&declared.coded_warnings));
    declared.coded_warnings
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warnings_of_schemas_and_renames_have_codes() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;

    let of_anything = declare(&client, "Noted", json!({})).await;
    assert_eq!(codes(&of_anything), [(WarningCode::SchemaAcceptsEverything, "Noted")]);
    assert_eq!(declare(&client, "Paid", json!({"required": ["ref"], "properties": {"ref": {}}})).await, []);

    client.set_schema_mode("shop", v1::SchemaMode::Strict).await.unwrap();
    let misspelt = v1::ExplainQueryRequest {
        boundary: "shop".to_owned(),
        query: Some(query("@type=Paid and reff=o-1")),
        ..Default::default()
    };
    let explained = client.explain_query(misspelt).await.unwrap();
    assert_eq!(codes(&explained.coded_warnings), [(WarningCode::ConditionRefused, "")]);

    let renamed = json!({"required": ["order"], "properties": {"order": {"x-formerly": ["ref"]}}});
    declare(&client, "Paid", renamed).await;
    let group = v1::CreateGroupRequest {
        boundary: "shop".to_owned(),
        definition: Some(v1::GroupDefinition {
            name: "mailer".to_owned(),
            query: Some(query("@type=Paid and ref=o-1")),
            ..Default::default()
        }),
        ..Default::default()
    };
    let created = client.create_group_reporting(group).await.unwrap();
    assert_eq!(codes(&created.coded_warnings), [(WarningCode::RenameMissed, "")]);
    assert_eq!(created.warning, created.coded_warnings[0].message);
}
