//! The `curl` lines of the documents, and the examples in three languages while the leader is killed.

use std::{path::Path, process::Stdio};

use tidemark_local_cluster::ClusterOptions;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::Command,
    time::timeout,
};

use super::*;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Orders before the leader is killed, and after.
const HALF: usize = 10;

fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env("no_proxy", "*").kill_on_drop(true);
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn the_curl_lines_of_the_documents_run() {
    for (document, wanted) in [("README.md", "OrderPlaced"), ("docs/reference/http.md", "already_exists")] {
        let cluster = Cluster::start(1, |_| {}).await;
        let text = std::fs::read_to_string(Path::new(ROOT).join(document)).unwrap();
        let blocks = text.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap());
        let script = String::from_iter(blocks).replace("127.0.0.1:7400", &cluster.address(0));
        let directory = tempfile::tempdir().unwrap();
        let ran = command("bash").current_dir(directory.path()).args(["-euc", &script]).output();
        let ran = timeout(PATIENCE, ran).await.unwrap().unwrap();
        let printed = String::from_utf8_lossy(&ran.stdout);
        assert!(ran.status.success() && printed.contains(wanted), "{document}: {ran:?}");
        assert_eq!(
            printed.matches("\"code\":\"").count(),
            usize::from(wanted == "already_exists"),
            "{printed}"
        );
    }
}

/// Feeds orders to an example whose first node is the leader, and kills that node in the middle.
async fn survives_the_leader(mut example: Command) {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = tidemark_local_cluster::Cluster::new(ClusterOptions {
        program: env!("CARGO_BIN_EXE_tidemark").into(),
        directory: directory.path().into(),
        nodes: 3,
        arguments: vec!["--engine=sqlite".into()],
    })
    .unwrap();
    let leader = cluster.start_all(PATIENCE).await.unwrap();
    let apis = [0, 1, 2].map(|step| Api::at(&cluster.client_address((leader + step - 1) % 3 + 1)));
    example.args(apis.iter().map(|api| &api.url)).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut example = example.spawn().expect("it is installed");
    let (mut input, mut lines) =
        (example.stdin.take().unwrap(), BufReader::new(example.stdout.take().unwrap()).lines());
    let orders: Vec<_> = (0..2 * HALF).map(|number| format!("o-{number:02}")).collect();
    let mut printed = Vec::new();
    let mut wait_for = async |orders: &[String]| {
        let wanted =
            orders.iter().flat_map(|order| ["paid", "saw", "billed"].map(|verb| format!("{verb} {order}")));
        for line in wanted {
            while !printed.contains(&line) {
                let next = timeout(PATIENCE, lines.next_line()).await.ok().and_then(Result::unwrap);
                printed.push(next.unwrap_or_else(|| panic!("no {line:?} in {printed:?}")));
            }
        }
    };
    input.write_all((orders[..HALF].join("\n") + "\n").as_bytes()).await.unwrap();
    wait_for(&orders[..HALF / 2]).await;
    cluster.kill(leader).await.unwrap();
    // The first order comes again, and must not be paid again.
    input.write_all(format!("o-00\n{}\n", orders[HALF..].join("\n")).as_bytes()).await.unwrap();
    wait_for(&orders).await;
    let group = json!({"boundary": "shop", "name": "billing"});
    wait_until("all are settled", async || {
        let group = apis[1].tell("Groups/GetGroup", group.clone()).await["group"].take();
        group["backlog"].as_str().is_none_or(|backlog| backlog == "0")
    })
    .await;
    drop(input);
    assert!(timeout(PATIENCE, example.wait()).await.unwrap().unwrap().success());

    let stored = apis[1].tell("EventStore/GetEvents", json!({"boundary": "shop", "count": 100})).await;
    assert_eq!(each(&stored["events"], "/data/orderId"), orders);
    assert_eq!(Vec::from_iter(printed.iter().filter_map(|line| line.strip_prefix("saw "))), orders);
    assert!(printed.contains(&"o-00 was paid before".to_owned()), "{printed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_survives_the_leader() {
    survives_the_leader(command(&format!("{ROOT}/examples/curl/payments.sh"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_standard_library_of_python_survives_the_leader() {
    survives_the_leader(command(&format!("{ROOT}/examples/python/payments.py"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_generated_typescript_client_survives_the_leader() {
    let Some(built) = std::env::var_os("TYPESCRIPT_EXAMPLE").filter(|built| !built.is_empty()) else {
        return crate::skip::skip(
            "TYPESCRIPT_EXAMPLE is not set; `make test-rust` sets it where Node.js is installed",
        );
    };
    let mut node = command("node");
    node.arg(built);
    survives_the_leader(node).await;
}
