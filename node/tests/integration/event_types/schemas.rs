//! Schemas and their modes, through the command line.

use crate::support::{Cluster, shell::Shell, wait_until};

const DECLARE: &str = r#"echo '{"Spent": {"properties": {"amount": {"type": "number"}}, "required": ["amount"]}}' | tidemark type declare wallet -"#;

fn on(cluster: &Cluster, node: usize, line: &str) -> String {
    format!("export TIDEMARK_URL={}; {line}", cluster.address(node))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_mode_keeps_its_promise_and_no_value_reaches_a_log_a_metric_or_the_audit() {
    let shell = Shell::new();
    let _server = shell.server("--engine sqlite --metrics-listen $HOST:$((PORT + 200))");
    shell.logs("serving clients").await;
    shell.ok(&format!("tidemark boundary create wallet; {DECLARE}")).await;
    let (misfit, undeclared) = ("tidemark put wallet Spent amount=s3cret", "tidemark put wallet Spend");
    for mode in ["off", "report"] {
        shell.ok(&format!("tidemark boundary change wallet --schemas {mode}; {misfit}; {undeclared}")).await;
    }
    shell.ok(&format!("tidemark boundary change wallet --schemas enforce; {undeclared}")).await;
    let why = "events[0].data: Spent fits no schema: /amount is not a number. Nothing was written";
    shell.fails(misfit, why).await;
    shell.fails(&format!("{misfit} --in 1h"), why).await;
    shell.fails("tidemark type check wallet", "Spent: 2 of 2 events fit no schema, the first at").await;

    let strict = "tidemark boundary change wallet --schemas strict";
    shell.fails(strict, "no schema has the type Spend.").await;
    shell.ok(r#"echo '{"Spend": {}}' | tidemark type declare wallet -; tidemark put wallet Spent amount:=1 note=a --in 1h"#).await;
    shell.fails(strict, "no schema has note of Spent.").await;
    shell.ok("tidemark type infer wallet | tidemark type declare wallet -; tidemark type retire wallet Spent 2").await;
    assert!(
        shell
            .ok(&format!("{strict}; tidemark type check wallet"))
            .await
            .contains("Spent: 3 events fit; 2 fit only a retired schema")
    );
    shell
        .fails(
            "tidemark put wallet spent",
            "wallet has no type spent; did you mean Spent? Nothing was written",
        )
        .await;
    shell.ok("tidemark put wallet Spent amount:=2 --expect 'none: note=a'").await;

    let metrics =
        crate::http::send("GET", &format!("http://{}:{}/metrics", shell.host, shell.port + 200), &[], "")
            .await
            .text;
    assert!(metrics.contains("schema_misfits_total 1\n") && metrics.contains("schema_refusals_total 3\n"));
    let audit = shell.ok("tidemark audit").await;
    assert!(
        ["SchemasDeclared", "SchemaRetired", "mode=\"strict\""].iter().all(|part| audit.contains(part)),
        "{audit}"
    );
    shell.logs("fits no schema").await;
    assert!(![metrics, audit, shell.read("log")].concat().contains("s3cret"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_holds_on_every_node_and_spares_repeats_and_waiting_events() {
    let (mut cluster, shell) = (Cluster::start(3, |_| {}).await, Shell::new());
    shell.ok(&on(&cluster, 0, &format!("tidemark boundary create wallet; {DECLARE}"))).await;

    let first = "tidemark put wallet Spent amount:=1 --key first";
    let waiting = r#"echo '{"event_type":"Spent","data":{"amount":2},"delay_ms":2000,"fire_if":["none: amount=3"]}' | tidemark append wallet"#;
    shell
        .ok(&on(
            &cluster,
            1,
            &format!("tidemark boundary change wallet --schemas strict; {first}; {waiting}"),
        ))
        .await;
    shell.ok(&on(&cluster, 2, "tidemark type retire wallet Spent 1")).await;
    assert!(shell.ok(&on(&cluster, 0, DECLARE)).await.contains("schema 1 of Spent in wallet is retired"));
    let leader = cluster.leader().await;
    cluster.stop_node(leader).await;
    cluster.start_node(leader).await;
    for node in 0..3 {
        let event = tidemark_client::EventToSave::new("Spent", r#"{"amount":1}"#);
        let refused = cluster
            .client(node)
            .await
            .save(tidemark_client::SaveRequest::new("wallet").events([event]))
            .await;
        assert!(refused.unwrap_err().to_string().contains("all its schemas are retired"));
        shell.ok(&on(&cluster, node, first)).await;
    }
    wait_until("the event fires", async || {
        shell.ok(&on(&cluster, 0, "tidemark count wallet")).await == "2\n"
    })
    .await;
    shell
        .ok(&on(
            &cluster,
            0,
            "tidemark type retire wallet Spent 1 --undo; tidemark put wallet Spent amount:=1",
        ))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn append_is_validated_and_imports_and_restores_only_carry_the_schemas() {
    let (cluster, shell) = (Cluster::start(1, |_| {}).await, Shell::new());
    let ok = async |line: &str| shell.ok(&on(&cluster, 0, line)).await;
    let fails = async |line: &str, why: &str| shell.fails(&on(&cluster, 0, line), why).await;
    ok(&format!("tidemark boundary create wallet; tidemark put wallet Spent; {DECLARE} --dry-run")).await;
    assert!(ok("tidemark type schemas wallet").await.contains("found no schemas"));
    ok(&format!("{DECLARE}; tidemark boundary change wallet --schemas enforce")).await;

    ok(r#"printf '{"event_type":"Spent","data":{"amount":%s}}\n' 1 true null 4 >lines"#).await;
    fails("tidemark append wallet <lines", "stdin:2: invalid events[1].data: Spent fits no schema").await;
    fails("tidemark append wallet lines", "lines:2: Spent fits no schema").await;
    fails("tidemark append wallet lines --dry-run", "lines:2: Spent fits no schema: /amount is not a number")
        .await;
    assert!(
        ok("tidemark append wallet lines --skip-invalid").await.contains("lines:3: Spent fits no schema")
    );
    ok("tidemark append wallet lines; tidemark erase wallet amount=4 --fields amount --reference a --yes")
        .await;

    ok("tidemark export wallet | tidemark import - --as imported; tidemark backup --to backup").await;
    ok("tidemark restore backup --boundary wallet --as restored").await;
    for copy in ["imported", "restored"] {
        fails(&format!("tidemark type check {copy}"), "1 of 3 events fits no schema").await;
        fails(&format!("tidemark put {copy} Spent"), "/amount is required").await;
    }
    ok("tidemark boundary delete wallet --confirm wallet; tidemark boundary create wallet; tidemark put wallet Spent").await;
    assert!(ok("tidemark type schemas wallet").await.contains("found no schemas"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_declaration_beyond_a_limit_adds_nothing() {
    use tidemark_proto::v1;

    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    crate::support::create(&client, crate::support::boundary("b")).await;
    let declare = async |types: std::ops::Range<u32>, each: u32, bytes: usize| {
        let schema = move |name: u32, n| v1::EventTypeSchema {
            event_type: name.to_string(),
            schema: format!(r#"{{"title":"{n:bytes$}"}}"#),
            ..Default::default()
        };
        let schemas = types.flat_map(|name| (0..each).map(move |n| schema(name, n))).collect();
        let declared = client
            .declare_schemas(v1::DeclareSchemasRequest {
                boundary: "b".to_owned(),
                schemas,
                ..Default::default()
            })
            .await;
        declared.err().map(|error| error.to_string()).unwrap_or_default()
    };
    assert!(declare(0..1_001, 1, 1).await.contains("a boundary is 1000, and 1001"));
    assert!(declare(0..1, 33, 1).await.contains("schemas of 0 that are not retired"));
    assert_eq!(declare(0..1, 32, 20_000).await, "");
    assert!(declare(1..60, 1, 65_000).await.contains("bytes of a boundary's schemas"));
    let listed = client
        .list_schemas(v1::ListSchemasRequest { boundary: "b".to_owned(), ..Default::default() })
        .await
        .unwrap();
    assert!(listed.schemas.iter().map(|schema| schema.number).eq(1..=32));
}
