//! A strict boundary refuses what the readers of a binding schema cannot decode.

use tidemark_state_machine::command::FEATURE_LEVEL_BINDING_SCHEMAS;

use crate::support::{Cluster, shell::Shell, wait_until};

fn declare(speeds: &str) -> String {
    format!(
        r#"echo '{{"Ordered": {{"properties": {{"speed": {{"enum": [{speeds}]}}}}}}}}' | tidemark type declare b -"#
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_schema_that_is_declared_after_the_upgrade_binds() {
    let earlier_level = Some((FEATURE_LEVEL_BINDING_SCHEMAS - 1).into());
    let mut cluster = Cluster::start(1, |config| config.cluster.feature_level = earlier_level).await;
    let shell = Shell::new();
    let address = cluster.address(0);
    let line = |line: &str| format!("export TIDEMARK_URL={address}; {line}");
    let (narrow, wide) = (declare("1"), declare("1, 2, 3"));
    let strict = "tidemark boundary change b --schemas strict";
    shell.ok(&line(&format!("tidemark boundary create b; {narrow}; {wide}; {strict}"))).await;

    cluster.stop_node(0).await;
    cluster.config(0).cluster.feature_level = None;
    cluster.start_node(0).await;
    let client = cluster.client(0).await;
    wait_until("the level rises", async || {
        client.cluster_info().await.expect("answered").feature_level >= FEATURE_LEVEL_BINDING_SCHEMAS
    })
    .await;
    // An application declares its schemas at every start.
    shell.ok(&line(&format!("{narrow}; {wide}; tidemark put b Ordered speed:=3"))).await;

    shell.prints(&line(&declare("1, 2")), "disagree about the allowed values in speed").await;
    shell.ok(&line("tidemark put b Ordered speed:=2")).await;
    let refusal = "/speed is not a value of its enum in schema 3";
    shell.fails(&line("tidemark put b Ordered speed:=3"), refusal).await;

    shell
        .ok(&line(
            "tidemark export --boundary b --to b.ndjson; tidemark boundary delete b --confirm b; tidemark import b.ndjson",
        ))
        .await;
    shell.fails(&line("tidemark put b Ordered speed:=3"), refusal).await;
    shell.ok(&line("tidemark boundary change b --schemas enforce; tidemark put b Ordered speed:=3")).await;
    shell
        .ok(&line(&format!("{strict}; tidemark type retire b Ordered 3; tidemark put b Ordered speed:=3")))
        .await;
}
