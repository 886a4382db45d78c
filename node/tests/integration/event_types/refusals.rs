//! A refused request changes nothing, and a mistake in a new schema is refused.

use tidemark_proto::v1::{self, SchemaMode, event_types_client::EventTypesClient};

use crate::support::shell::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_change_of_the_mode_does_not_go_back_to_a_mode_that_it_names() {
    let (shell, _server) = Shell::with_server().await;
    let declare = r#"echo '{"Paid": {"properties": {"order": {}}}}' | tidemark type declare b -"#;
    shell.ok(&format!("tidemark boundary create b; {declare}; tidemark boundary change b --schemas strict; tidemark put b Paid ordr=1")).await;
    for mode in ["strict", "enforce"] {
        if mode == "enforce" {
            shell.ok("tidemark boundary change b --schemas enforce").await;
        }
        let progress = v1::SchemaModeProgress {
            until_position: Some(v1::Position::default()),
            previous_mode: Some(SchemaMode::Off.into()),
        };
        let request = v1::SetSchemaModeRequest {
            boundary: "b".into(),
            mode: Some(SchemaMode::Strict.into()),
            progress: Some(progress),
        };
        let mut service =
            EventTypesClient::connect(format!("http://{}:{}", shell.host, shell.port)).await.unwrap();
        let changes = shell.ok("tidemark count tidemark_admin").await;
        assert!(service.set_schema_mode(request).await.unwrap_err().message().contains("ordr"));
        shell.prints("tidemark boundary show b", mode).await;
        assert_eq!(shell.ok("tidemark count tidemark_admin").await, changes);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rules_of_earlier_releases_excuse_no_mistake_in_a_new_schema() {
    let (shell, _server) = Shell::with_server().await;
    shell.ok("tidemark boundary create b").await;
    for (schema, place) in [
        (r##"{"dependencies": {"card": {"$ref": "#/definitions/missing"}}}"##, "/dependencies/card"),
        (r#"{"dependencies": {"card": {"pattern": "(?=x)"}}}"#, "/dependencies/card"),
        (r#"{"properties": {"day": {"x-stored-as": {"pattern": "(?=x)"}}}}"#, "/properties/day"),
    ] {
        shell.fails(&format!(r#"echo '{{"Paid": {schema}}}' | tidemark type declare b -"#), place).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn append_ends_a_batch_at_each_limit_of_one_append() {
    let shell = Shell::new();
    let _server = shell.server("--limits-max-events-per-save 30 --limits-max-observations 40");
    shell.logs("serving clients on").await;
    let plain = r#"seq 100 | sed 's/.*/{"event_type": "Placed", "data": {"n": &}}/' > events"#;
    let conditions = r#""fire_if": ["none: a=&", "none: b=&", "none: c=&"]"#;
    let deadlines = format!(
        r#"seq 100 | sed 's/.*/{{"event_type": "Overdue", "data": {{}}, "delay_ms": 86400000, {conditions}}}/' >> events"#
    );
    shell.ok(&format!("tidemark boundary create b; {plain}; {deadlines}; tidemark append b events; tidemark append b events")).await;
    assert_eq!(
        shell
            .ok("tidemark count b; tidemark schedule list b --limit 1000 --json | wc -l")
            .await
            .split_whitespace()
            .collect::<Vec<_>>(),
        ["100", "100"]
    );
}
