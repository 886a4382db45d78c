//! What a strict boundary says about queries.

use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1;

use crate::{
    http::Api,
    support::{Cluster, boundary, create, shell::Shell},
};

pub const SLIPS: [(&str, &str); 6] = [
    ("@type=Spend", "has no type Spend; did you mean Spent?"),
    (
        "@type=Spent and currency=EUR",
        "Spent has no field currency (Earned has); the declared fields are account,",
    ),
    ("acount=a", "have no field acount; did you mean account?"),
    ("account=a", "account is an object, which equals no value; did you mean account.id?"),
    ("amount=five", "amount is a number, so this comparison matches no value of it."),
    ("status=Payed", "status cannot have this value; did you mean Paid?"),
];

/// Each query, and a part of its warning if it has one.
const QUERIES: &str = "
@type in (Earned, Spent) and currency=EUR
@type=Paid and sum>5 and tenant=a and @id=1
@type in (Earned, Spent) and @type!=Spent and currency=EUR
@type!=Earned and currency=EUR | no field currency
@type!=Spend | no type Spend
type=Spent | did you mean @type?
account exists and account.id=7 and not status exists
not staus exists | did you mean status?
status!=Payed | did you mean Paid?
amount>five | is a number
amount.cents=1 | no field
lines.sku=a and lines.lines.sku=a and tags=true
lines.lines.skus=a | did you mean lines.lines.sku?
lines=a | is an object
tags=yes | is a boolean
free.a.b=1 and map.any=1 and coded.any=1 and a.b=1 and a exists
pay.iban=a and pay.card=1 and pay.kind=card and pay.kind=bank
pay.kind=cart | did you mean card?
pay.cart=1 | did you mean pay.card?
currency=EUR and amount=1 | no selected type has amount together with currency
@type in (Earned, Spent) and currency=EUR and amount=1 | together with
currency=EUR and not amount exists
(currency=EUR or amount=1) and (tags=true or status=Paid)
tree=1
tree=a | is a number
";

pub async fn make_strict(client: &Client, name: &str) {
    let (string, number) = (json!({"type": "string"}), json!({"type": "number"}));
    let spent = json!({
        "x-formerly": ["Paid"], "x-attributes": ["tenant"],
        "allOf": [{"$ref": "#/$defs/owned"}, {"properties": {"status": {"enum": ["Open", "Paid"]}}}],
        "properties": {"amount": {"type": "number", "x-formerly": ["sum"]}},
        "$defs": {"owned": {"properties": {"account": {"type": ["object", "null"], "properties": {"id": string}}}}},
    });
    let earned = json!({"properties": {
        "currency": string,
        "a.b": number,
        "lines": {"type": "array", "items": {"type": "object", "properties": {"sku": string, "lines": {"$ref": "#/properties/lines"}}}},
        "tags": {"type": "array", "items": {"type": "boolean"}},
        "tree": {"type": ["array", "number"], "items": {"$ref": "#/properties/tree"}},
        "free": {"anyOf": [{"type": "object"}, {"type": "null"}]},
        "map": {"properties": {}, "additionalProperties": number},
        "coded": {"patternProperties": {"^x": number}},
        "pay": {"oneOf": [{"properties": {"kind": {"const": "bank"}, "iban": string}}, {"properties": {"kind": {"const": "card"}, "card": number}}]},
    }});
    let schemas = [("Spent", spent), ("Earned", earned)].map(|(name, schema)| v1::EventTypeSchema {
        event_type: name.to_owned(),
        schema: schema.to_string(),
        ..Default::default()
    });
    let request = v1::DeclareSchemasRequest {
        boundary: name.to_owned(),
        schemas: schemas.into(),
        ..Default::default()
    };
    client.declare_schemas(request).await.expect("they are declared");
    client.set_schema_mode(name, v1::SchemaMode::Strict).await.expect("it becomes strict");
}

async fn append(client: &Client, text: &str) -> String {
    let query = v1::Query { text: text.to_owned(), ..Default::default() };
    let request = v1::SaveEventsRequest {
        boundary: "wallet".to_owned(),
        events: vec![v1::EventToSave {
            event_type: "Earned".to_owned(),
            data: "{}".into(),
            ..Default::default()
        }],
        consistency: vec![v1::Observation::at(query, tidemark_client::NOTHING)],
        ..Default::default()
    };
    client
        .save(tidemark_client::SaveRequest::from(request))
        .await
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_what_is_certain_is_refused() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("wallet")).await;
    make_strict(&client, "wallet").await;
    for line in QUERIES.trim().lines() {
        let (query, part) = line.split_once(" | ").unwrap_or((line, ""));
        let why = append(&client, query).await;
        assert!(why.contains(part) && why.is_empty() == part.is_empty(), "{query}: {why}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_slip_is_refused_on_every_way_in_and_a_read_only_warns() {
    let (cluster, shell) = (Cluster::start(1, |_| {}).await, Shell::new());
    let (client, http) = (cluster.client(0).await, Api::at(&cluster.address(0)));
    let line = |line: &str| format!("TIDEMARK_URL={} tidemark {line}", cluster.address(0));
    create(&client, boundary("wallet")).await;
    let earlier = [
        "group create wallet old --query acount=a",
        "index create wallet old --field amount --where acount=a",
    ];
    for command in earlier {
        shell.ok(&line(command)).await;
    }
    make_strict(&client, "wallet").await;
    for (query, why) in SLIPS {
        let refusal = append(&client, query).await;
        assert!(refusal.contains(why) && refusal.ends_with("Nothing was written"), "{refusal}");
        let condition =
            json!({"query": {"text": query}, "position": {"commitPosition": -1, "preparePosition": -1}});
        let request = json!({"boundary": "wallet", "events": [{"eventType": "Spent", "data": {}}], "consistency": [condition]});
        let response = http.ask("EventStore/SaveEvents", request).await;
        assert!(response.status == 400 && response.text.contains(why), "{}", response.text);
        shell.fails(&line(&format!("put wallet Spent --expect 'none: {query}'")), why).await;
        assert!(shell.ok(&line(&format!("count wallet '{query}'"))).await.contains(why), "{query}");
    }
    for command in earlier {
        shell.ok(&line(command)).await;
        shell.fails(&line(&command.replace("old", "new")), "did you mean account?").await;
    }
    let beside = "put wallet Spent --expect 'none: @type=Earned and currency=a' --expect 'none: @type=Spent and currency=a'";
    for (command, why) in [
        (beside, "consistency[1].query: Spent has no field currency"),
        ("index create wallet a --field amout", "did you mean amount?"),
        ("index create wallet a --field account", "did you mean account.id?"),
        ("index create wallet a --field amount --where @type=Earned", "Earned has no field amount"),
        ("group create wallet a --ordered-by curency", "did you mean currency?"),
        ("group create wallet a --ordered-by account.id", "which a key does not enter"),
    ] {
        shell.fails(&line(command), why).await;
    }
    shell.ok(&line("group create wallet a --ordered-by currency")).await;
    shell.fails(&line("group change wallet old --query @type=Spend"), "did you mean Spent?").await;
    let later = r#"{"event_type":"Spent","delay_ms":60000,"fire_if":["none: acount=a"]}"#;
    shell.fails(&format!("echo '{later}' | {}", line("append wallet")), "fire_if[0].query").await;
    shell.ok(&line("put wallet Earned")).await;
    let partial = shell.ok(&line("count wallet '@type in (Earned, Spend)'")).await;
    assert_eq!(partial, "1\ntidemark: wallet has no type Spend; did you mean Spent?\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_name_is_reported_until_a_schema_has_it_and_a_mistaken_schema_can_be_withdrawn() {
    let (shell, _server) = Shell::with_server().await;
    let declare = |schema: &str| format!(r#"echo '{{"Booked": {schema}}}' | tidemark type declare b -"#);
    let own = declare(r#"{"properties": {"coupon": {}}}"#);
    shell
        .ok(&format!("tidemark boundary create b; {own}; tidemark boundary change b --schemas strict"))
        .await;
    shell.ok("tidemark put b Booked cupon=a --in 1h").await;
    shell.prints("tidemark cluster status", "`tidemark type check b` names it").await;
    shell.fails("tidemark type check b", "no schema has cupon (in 1)").await;
    shell.prints("tidemark type list b", "1 (1 scheduled)").await;

    shell.prints(&declare(r#"{"payload": {}}"#), "schema 2 of Booked in b accepts every object").await;
    assert!(!shell.ok("tidemark type check b; tidemark cluster status").await.contains("no schema"));
    let (slip, withdraw) =
        ("tidemark put b Booked --expect 'none: kupon=a'", "tidemark type withdraw b Booked 2");
    shell.fails(&format!("{slip}; {withdraw}"), "no other schema has cupon of Booked").await;
    shell
        .ok(&format!("tidemark type infer b | tidemark type declare b -; {withdraw}; {withdraw} > withdrawn"))
        .await;
    shell.fails(slip, "no field kupon").await;
    shell.prints("tidemark type declare b withdrawn", "schema 4 is declared").await;
}
