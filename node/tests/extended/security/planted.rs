//! Plants a value, names and a count, and looks for them in the answer to every call, with each single permission.

use std::collections::BTreeSet;

use prost::Message;
use serde_json::{Value, json};
use tidemark_proto::FILE_DESCRIPTOR_SET;

use super::{support::wait_until, *};
use crate::http::Api;

/// Of 1,000 events, this many match the queries. The other ones would tell the same.
const COUNTS: [&str; 2] = ["437", "563"];
const QUERY: &str = "@type=Paid and flag=true";
const GROUP: &str = "planted_group";

/// Each is `planted_` and this word.
const NAMES: [&str; 7] = ["attribute", "boundary", "field", "group", "index", "subscriber", "value"];

/// What a permission may show. docs/operations/security.md says the same.
const ALLOWED: [(&str, &str); 8] = [
    ("READ:{}", "attribute count field index subscriber value"),
    ("APPEND:{}", ""),
    ("SUBSCRIBE:{}:own", ""),
    ("CONSUME:{}:own", ""),
    ("MANAGE:{}", "group index subscriber"),
    ("OBSERVE", ""),
    ("BACKUP", ""),
    // Debug bundles have the metrics and the log.
    ("OPERATE", "boundary count group index subscriber"),
];

async fn plant(admin: &Api, name: &str) {
    let definition = json!({"name": name, "retention": {"untilSettled": true}});
    admin.tell("Boundaries/CreateBoundary", json!({"definition": definition})).await;
    for (group, query) in [("keeps_all", "@type=Paid"), (GROUP, QUERY)] {
        let definition = json!({"name": group, "query": query});
        admin
            .tell("Groups/CreateGroup", json!({"boundary": name, "definition": definition, "confirm": true}))
            .await;
    }
    let event = |number| {
        let attribute = json!({"key": "planted_attribute", "text": "planted_value"});
        json!({"eventType": "Paid", "data": {"flag": number < 437, "planted_field": "planted_value"}, "attributes": [attribute]})
    };
    let events = Vec::from_iter((0..1_000).map(event));
    let written = admin.tell("EventStore/SaveEvents", json!({"boundary": name, "events": events})).await;
    let commit =
        json!({"boundary": name, "subscriberName": "planted_subscriber", "position": written["logPosition"]});
    admin.tell("Subscriptions/CommitPosition", commit).await;
    let index = json!({"name": "planted_index", "fields": [{"jsonKey": "flag"}]});
    admin.tell("Indexes/CreateIndex", json!({"boundary": name, "definition": index})).await;
    let schema = json!({"eventType": "Paid", "schema": r#"{"properties": {"flag": {}}}"#});
    admin.tell("EventTypes/DeclareSchemas", json!({"boundary": name, "schemas": [schema]})).await;
}

/// One request for each call that is no stream, with the fields that most calls share. Some calls get further ones, and those that
/// remove something come last.
fn requests(boundary: &str) -> Vec<(String, Value)> {
    let files = prost_types::FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("descriptors").file;
    let messages = Vec::from_iter(files.iter().flat_map(|file| &file.message_type));
    let mut all = Vec::new();
    for service in files.iter().filter(|file| file.package() == "tidemark.v1").flat_map(|file| &file.service)
    {
        for method in
            service.method.iter().filter(|method| !method.server_streaming() && method.name() != "Drain")
        {
            let input =
                messages.iter().find(|one| method.input_type() == format!(".tidemark.v1.{}", one.name()));
            let fields = input.expect("a message of the API").field.iter().filter_map(|field| {
                let value = match field.name() {
                    "boundary" => json!(boundary),
                    "name" if service.name() == "Boundaries" => json!(boundary),
                    "name" | "group" => json!(GROUP),
                    "query" => json!(QUERY),
                    "count" => json!(10),
                    "include_built_in" => json!(true),
                    _ => return None,
                };
                Some((field.name().to_owned(), value))
            });
            all.push((format!("{}/{}", service.name(), method.name()), Value::Object(fields.collect())));
        }
    }
    let rename =
        json!({"eventType": "Paid", "schema": r#"{"properties": {"mark": {"x-formerly": ["flag"]}}}"#});
    let further = [
        ("EventTypes/DeclareSchemas", json!({"boundary": boundary, "schemas": [rename], "dryRun": true})),
        ("EventTypes/SetSchemaMode", json!({"boundary": boundary, "mode": "SCHEMA_MODE_STRICT"})),
        (
            "Groups/CreateGroup",
            json!({"boundary": boundary, "definition": {"name": "new", "query": QUERY}, "afterPosition": "0/0"}),
        ),
        ("Groups/ChangeGroupQuery", json!({"boundary": boundary, "name": "new", "query": "@type=None"})),
        ("Groups/ChangeGroupQuery", json!({"boundary": boundary, "name": "keeps_all", "query": QUERY})),
        ("Groups/DeleteGroup", json!({"boundary": boundary, "name": "keeps_all"})),
        (
            "Groups/ChangeGroupQuery",
            json!({"boundary": boundary, "name": "new", "query": "@type=None", "confirm": true}),
        ),
    ];
    all.extend(further.map(|(method, request)| (method.to_owned(), request)));
    all.sort_by_key(|(method, request)| {
        (method.contains("Delete") && request["name"] != "keeps_all", method.contains("DeleteBoundary"))
    });
    all
}

fn has_count(key: &str, value: &Value) -> bool {
    let is_other_figure =
        ["Ms", "Us", "Bytes", "Index", "Id", "Ago", "calls"].iter().any(|end| key.ends_with(end));
    match value {
        Value::Object(members) => members.iter().any(|(key, value)| has_count(key, value)),
        Value::Array(items) => items.iter().any(|item| has_count(key, item)),
        Value::String(text) => COUNTS
            .iter()
            .any(|count| text == count && !is_other_figure || text.contains(&format!(" {count} "))),
        _ => false,
    }
}

/// What the answers show, each with the calls that have shown it.
async fn shown_to(secured: &Secured, admin: &Api, number: usize, grant: &str) -> Vec<(&'static str, String)> {
    let boundary = format!("team_{number}");
    plant(admin, &boundary).await;
    let token = secured.user(&boundary, &[&grant.replace("{}", &boundary)]).await.secret;
    let mut shown = Vec::new();
    for (method, request) in requests(&boundary) {
        let answer = admin.with_token(&token).ask(&method, request.clone()).await.json();
        // An error may repeat a name of the request.
        let is_new = |name: &&&str| {
            let planted = format!("planted_{name}");
            answer.to_string().contains(&planted) && !request.to_string().contains(&planted)
        };
        let found = NAMES.iter().filter(is_new).copied().chain(has_count("", &answer).then_some("count"));
        shown.extend(found.map(|what| (what, method.clone())));
    }
    shown
}

#[tokio::test(flavor = "multi_thread")]
async fn no_single_permission_shows_more_than_the_manual_says_and_refusals_are_audited() {
    let secured = Secured::start(1, |_| {}).await;
    let token = std::fs::read_to_string(admin_token(&secured.cluster, 0)).unwrap();
    let admin = Api::at(&secured.cluster.address(0)).with_token(token.trim());
    plant(&admin, "planted_boundary").await;
    // Each denial waits for a barrier, which concurrent callers share.
    let callers =
        ALLOWED.iter().enumerate().map(|(number, (grant, _))| shown_to(&secured, &admin, number, grant));
    for (mut shown, (grant, allowed)) in futures::future::join_all(callers).await.into_iter().zip(ALLOWED) {
        shown.retain(|(what, _)| !allowed.split(' ').any(|word| word == *what));
        assert_eq!(shown, [], "{grant}");
    }

    let shown = shown_to(&secured, &admin, ALLOWED.len(), "READ,MANAGE:{}").await;
    let kinds = BTreeSet::from_iter(shown.iter().map(|(what, _)| *what));
    assert_eq!(
        Vec::from_iter(kinds).join(" "),
        "attribute count field group index subscriber value",
        "the search can succeed"
    );
    for method in ["ChangeGroupQuery", "CreateGroup", "DeleteGroup", "GetGroup", "ListGroups", "SkipBacklog"]
    {
        assert!(shown.contains(&("count", format!("Groups/{method}"))), "{method} in {shown:?}");
    }

    let query = r#"@type=Refused and by=team_4 and rpc=Groups.ChangeGroupQuery and why="invalid confirm""#;
    let request = json!({"boundary": "tidemark_audit", "query": query, "count": 1});
    wait_until("the refusal is audited", async || {
        admin.tell("EventStore/GetEvents", request.clone()).await["events"][0].is_object()
    })
    .await;
}
