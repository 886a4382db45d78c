//! A strict boundary refuses what the readers of a binding schema cannot decode.

use crate::support::{Cluster, shell::Shell};

fn declare(speeds: &str) -> String {
    format!(
        r#"echo '{{"Ordered": {{"properties": {{"speed": {{"enum": [{speeds}]}}}}}}}}' | tidemark type declare b -"#
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_declared_schema_binds_until_it_is_retired() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new();
    let address = cluster.address(0);
    let line = |line: &str| format!("export TIDEMARK_URL={address}; {line}");
    let wide = declare("1, 2, 3");
    let strict = "tidemark boundary change b --schemas strict";
    shell
        .ok(&line(&format!("tidemark boundary create b; {wide}; {strict}; tidemark put b Ordered speed:=3")))
        .await;

    let warned = shell.ok(&line(&format!("{} --json", declare("1, 2")))).await;
    assert!(warned.contains("disagree about the allowed values in speed"), "{warned}");
    assert!(
        warned.contains(r#""code":"WARNING_CODE_SCHEMAS_DISAGREE""#)
            && warned.contains(r#""subject":"Ordered""#)
    );
    shell.ok(&line("tidemark put b Ordered speed:=2")).await;
    let refusal = "/speed is not a value of its enum in schema 2";
    shell.fails(&line("tidemark put b Ordered speed:=3"), refusal).await;

    shell
        .ok(&line(
            "tidemark export --boundary b --to b.ndjson; tidemark boundary delete b --confirm b; tidemark import b.ndjson",
        ))
        .await;
    shell.fails(&line("tidemark put b Ordered speed:=3"), refusal).await;
    shell.ok(&line("tidemark boundary change b --schemas enforce; tidemark put b Ordered speed:=3")).await;
    shell
        .ok(&line(&format!("{strict}; tidemark type retire b Ordered 2; tidemark put b Ordered speed:=3")))
        .await;
}
