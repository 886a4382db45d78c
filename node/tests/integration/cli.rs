//! The commands about queries, facts and indexes, as a shell runs them against real nodes.

mod bench;
mod chains;
mod first_steps;
mod foreign_files;
mod imports;
mod stuck;
mod tables;
mod version;

use std::{
    io::Write,
    process::{Command, Output, Stdio},
};

use serde_json::{Value, json};
use tidemark_node::config::Address;

use crate::support::{Cluster, boundary};

/// A shell whose commands go to one cluster.
#[derive(Clone)]
struct Shell {
    url: String,
}

impl Shell {
    async fn new(cluster: &Cluster) -> Self {
        cluster.client(0).await.create_boundary(boundary("shop")).await.expect("the boundary is created");
        Self { url: cluster.address(0) }
    }

    async fn run(&self, arguments: &[&str], input: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidemark"));
        command.args(arguments).env("TIDEMARK_URL", &self.url);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let input = input.to_owned();
        let ran = tokio::task::spawn_blocking(move || {
            let mut child = command.spawn().expect("the command starts");
            // A command that refuses its arguments does not read.
            let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
            child.wait_with_output().expect("the command ends")
        });
        ran.await.expect("no panic")
    }

    /// What a command prints, without the line end.
    async fn ok(&self, arguments: &[&str], input: &str) -> String {
        let output = self.run(arguments, input).await;
        let (out, err) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{arguments:?}: {out}{err}");
        out
    }

    /// The exit code and the message of a command that fails.
    async fn fails(&self, arguments: &[&str], input: &str) -> (Option<i32>, String) {
        let output = self.run(arguments, input).await;
        assert!(!output.status.success(), "{arguments:?}: {}", text(&output.stdout));
        (output.status.code(), text(&output.stderr))
    }

    async fn append(&self, lines: &str) {
        self.ok(&["append", "--boundary", "shop"], lines).await;
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim_end().to_owned()
}

/// The labels of printed events, in order.
fn labels(printed: &str) -> Vec<String> {
    let label = |line: &str| {
        let event: Value = serde_json::from_str(line).expect("each line is JSON");
        event["event_id"].as_str().expect("events have labels").to_owned()
    };
    printed.lines().map(label).collect()
}

const STOCK: &str = r#"{"event_id":"e1","event_type":"Bought","data":{"sku":"s-1","count":10}}
{"event_id":"e2","event_type":"Sold","data":{"sku":"s-1","count":2.50}}
{"event_id":"e3","event_type":"Sold","data":{"sku":"s 2","count":7}}
{"event_id":"e4","event_type":"Sold","data":{"sku":"s-1","count":1e2}}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_take_queries() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    shell.append(STOCK).await;
    let read = async |query: &str, more: &[&str]| {
        let arguments = [&["read", "--boundary", "shop", "--query", query], more].concat();
        labels(&shell.ok(&arguments, "").await)
    };
    assert_eq!(read("sku=s-1", &[]).await, ["e1", "e2", "e4"]);
    assert_eq!(read("@type=Sold and count>2.5", &[]).await, ["e3", "e4"]);
    assert_eq!(read(r#"sku="s 2" or count=10.0"#, &["--descending"]).await, ["e3", "e1"]);
    assert_eq!(read("@type=Sold", &["--limit", "1"]).await, ["e2"]);
    assert_eq!(read("@type=Bought or sku=s-1", &["--latest"]).await, ["e1", "e4"]);
    assert_eq!(read("sku=s-3", &["--latest"]).await, [""; 0]);
    let (code, message) = shell.fails(&["read", "--boundary", "shop", "--query", "sku"], "").await;
    assert_eq!(code, Some(2));
    assert!(
        message.contains(
            "invalid value for --query: one of = != > >= < <= ^= in exists is missing at the end\n  sku\n     ^"
        ),
        "{message}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_are_counted_by_names_and_times_and_a_misspelt_name_gets_a_hint() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let line =
        r#"{"event_type":"Placed","data":{"items":[{"sku":"a"},{"sku":"b"}]},"attributes":{"tag":["x",7]}}"#;
    shell.append(&format!("{STOCK}{line}")).await;
    let count = async |more: &[&str]| shell.ok(&[&["count", "shop"], more].concat(), "").await;
    assert_eq!(
        [count(&[]).await, count(&["items.sku=b and tag=7"]).await, count(&["-q", "not sku^=s-"]).await],
        ["5", "1", "2"]
    );
    assert_eq!([count(&["--since", "1h"]).await, count(&["@type=Sold", "--until", "1h"]).await], ["5", "0"]);
    let read = shell.ok(&["read", "shop", "-q", "tag=x", "--since", "2020-01-01"], "").await;
    assert!(read.contains(r#""attributes":{"tag":["x",7]}"#), "{read}");
    assert_eq!(
        labels(&shell.ok(&["subscribe", "shop", "--since", "1h", "--until-caught-up"], "").await).len(),
        5
    );

    let head: Value = serde_json::from_str(&count(&["--json"]).await).expect("JSON");
    let after = format!("after {}: skuu=s-1 or sku=s-1", head["head"].as_str().expect("a position"));
    let put = ["put", "shop", "Sold", "sku=s-1", "--expect", &after];
    let first = shell.run(&put, "").await;
    assert!(
        first.status.success() && text(&first.stderr).ends_with("a value of skuu; did you mean sku?"),
        "{first:?}"
    );
    assert_eq!(shell.fails(&put, "").await.0, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_append_commits_only_if_what_it_expects_is_so() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let context = async |query: &str| {
        shell.ok(&["read", "--boundary", "shop", "--query", query, "--context"], "").await
    };
    let expect = async |expected: &str, lines: &str| {
        let output = shell.run(&["append", "--boundary", "shop", "--expect", expected], lines).await;
        (output.status.code(), text(&output.stderr))
    };
    assert_eq!(context("sku=s-1").await, "none");
    assert_eq!(expect("none: sku=s-1", STOCK).await.0, Some(0));
    let seen = context("sku=s-1").await;
    assert_ne!(seen, "none");

    let sold = r#"{"event_id":"e5","event_type":"Sold","data":{"sku":"s-1"}}"#;
    let (code, message) = expect("none: sku=s-1", sold).await;
    assert_eq!(code, Some(1));
    assert!(message.contains(&seen), "the conflict names the actual position {seen}: {message}");
    let fact = format!("{seen}: sku=s-1");
    assert_eq!(expect(&fact, sold).await.0, Some(0));
    assert_eq!(expect(&fact, sold).await.0, Some(1), "the append itself ended what it expected");

    // Several expectations must all hold.
    let now = format!("{}: sku=s-1", context("sku=s-1").await);
    let both = ["append", "--boundary", "shop", "--expect", &now, "--expect", "none: @type=Sold"];
    assert_eq!(shell.fails(&both, sold).await.0, Some(1));
    let both = ["append", "--boundary", "shop", "--expect", &now, "--expect", "none: @type=Lost"];
    shell.ok(&both, sold).await;

    // The save says why it was allowed.
    let events = shell.ok(&["read", "--boundary", "shop", "--descending", "--limit", "1"], "").await;
    let last: Value = serde_json::from_str(&events).expect("one event");
    let write_id = last["write_id"].as_str().expect("events have write ids");
    let told = shell.ok(&["context", "--boundary", "shop", write_id], "").await;
    assert_eq!(told.lines().collect::<Vec<_>>(), [now.as_str(), "none: @type=Lost"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_conditional_append_is_one_save_or_nothing() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let conditional = ["append", "--boundary", "shop", "--expect", "none: sku=s-1"];
    let broken = format!("{STOCK}no event\n");
    assert_eq!(shell.fails(&conditional, &broken).await.0, Some(1));
    let large = format!(r#"{{"event_type":"Sold","data":{{"text":"{}"}}}}"#, "x".repeat(700_000));
    let (code, message) = shell.fails(&conditional, &format!("{large}\n").repeat(9)).await;
    assert_eq!(code, Some(2), "{message}");
    assert!(message.contains("one append"), "{message}");
    assert_eq!(shell.ok(&["read", "--boundary", "shop"], "").await, "", "nothing was sent");
    shell.ok(&conditional, STOCK).await;
    let printed = shell.ok(&["read", "--boundary", "shop"], "").await;
    let saves = printed.lines().map(|line| {
        let event: Value = serde_json::from_str(line).expect("each line is JSON");
        event["write_id"].to_string()
    });
    assert_eq!(saves.collect::<std::collections::BTreeSet<_>>().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_is_created_used_and_dropped() {
    let cluster = Cluster::start(3, |_| {}).await;
    cluster.leader().await;
    let shell = Shell::new(&cluster).await;
    shell.append(STOCK).await;
    let explain = async |query: &str| {
        let printed = shell.ok(&["explain", "--boundary", "shop", query, "--json"], "").await;
        serde_json::from_str::<Value>(&printed).expect("JSON")
    };
    let before = explain("sku=s-1").await;
    assert_eq!(before["plans"][0]["indexes"], json!([]));
    assert_eq!(before["advised_fields"], json!(["sku"]));
    let advice = shell.ok(&["explain", "--boundary", "shop", "sku=s-1"], "").await;
    assert!(advice.contains("tidemark index create --boundary shop by_sku --field sku"), "{advice}");

    let create = [
        "index",
        "create",
        "--boundary",
        "shop",
        "by_sku",
        "--field",
        "sku:text",
        "--field",
        "count:numeric",
        "--where",
        "@type=Sold or @type=Bought",
        "--wait",
    ];
    let created = shell.ok(&create, "").await;
    assert!(created.contains("by_sku on sku:text, count:numeric"), "{created}");
    assert!(created.contains("is ready"), "{created}");
    shell.ok(&create, "").await;
    let other = ["index", "create", "--boundary", "shop", "by_sku", "--field", "count"];
    assert!(shell.fails(&other, "").await.1.contains("by_sku"));

    let list = async |more: &[&str]| {
        let arguments = [&["index", "list", "--boundary", "shop", "--json"], more].concat();
        let indexes: Value = serde_json::from_str(&shell.ok(&arguments, "").await).expect("JSON");
        indexes.as_array().expect("a list").clone()
    };
    let listed = list(&[]).await;
    assert_eq!(listed.len(), 1);
    assert_eq!(listed[0]["fields"][1], json!({"key": "count", "type": "numeric"}));
    assert_eq!(listed[0]["where"], "@type=Bought or @type=Sold", "in canonical form");
    assert_eq!(list(&["--all"]).await.len(), 2, "the one on the event type, too");

    let used = explain("sku=s-1 and @type=Sold").await;
    assert!(used["plans"][0]["indexes"].to_string().contains("by_sku"), "{used}");
    let read = ["read", "--boundary", "shop", "--query", "sku=s-1 and @type=Sold"];
    assert_eq!(labels(&shell.ok(&read, "").await), ["e2", "e4"]);

    shell.ok(&["index", "drop", "--boundary", "shop", "by_sku"], "").await;
    assert_eq!(shell.fails(&["index", "get", "--boundary", "shop", "by_sku"], "").await.0, Some(1));
    assert_eq!(labels(&shell.ok(&read, "").await), ["e2", "e4"]);

    let holding =
        shell.ok(&["index", "create", "shop", "held", "--field=sku", "--hold-events", "--wait"], "").await;
    assert!(holding.contains("which holds its events"), "{holding}");
    assert_eq!(list(&[]).await[0]["holds_events"], true);
    assert_eq!(labels(&shell.ok(&read, "").await), ["e2", "e4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tracked_source_says_how_far_it_is() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let tracking = ["tracking", "--boundary", "shop", "feed"];
    assert_eq!(shell.ok(&tracking, "").await, "nothing of feed was taken over");
    let event = tidemark_client::EventToSave::new("Taken", "{}");
    let save = tidemark_client::SaveRequest::new("shop").event(event).tracking("feed", 41);
    cluster.client(0).await.save(save).await.expect("the save is accepted");
    assert_eq!(shell.ok(&tracking, "").await, "41");
    let printed = shell.ok(&[&tracking[..], &["--json"]].concat(), "").await;
    assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), json!({"source": "feed", "position": 41}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_that_depend_on_facts_are_listed_moved_and_asked_for_by_their_handle() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let line = r#"{"event_type":"SoldOut","delay_ms":9000000,"fire_if":["none: sku=s-1 and @type=Bought"]}"#;
    shell.append(line).await;
    let list = shell.ok(&["schedule", "list", "--boundary", "shop", "--json"], "").await;
    let listed: Value = serde_json::from_str(&list).expect("one event");
    assert_eq!(listed["fire_if"], json!(["none: @type=Bought and sku=s-1"]));
    let handle = listed["handle"].to_string();
    let schedule = async |command: &str, more: &[&str]| {
        let arguments = [&["schedule", command, "--boundary", "shop", handle.as_str()], more].concat();
        shell.ok(&arguments, "").await
    };
    assert!(schedule("outcome", &[]).await.starts_with("it is still to happen, at "));
    assert_eq!(schedule("move", &["--in", "2h"]).await, "moved: it keeps its handle");
    assert_eq!(schedule("cancel", &[]).await, "cancelled: it will not happen");
    assert_eq!(schedule("outcome", &[]).await, "it never happens: it was cancelled");
    let refused = r#"{"event_type":"SoldOut","fire_if":["none: sku=s-1"]}"#;
    let (_, message) = shell.fails(&["append", "--boundary", "shop"], refused).await;
    assert!(message.contains("needs deliver_at_ms or delay_ms"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_changed_from_the_command_line() {
    let mut cluster = Cluster::start(1, |config| {
        config.peer_listen = Some(Address::new(&config.listen.host, config.listen.port + 100));
    })
    .await;
    let shell = Shell::new(&cluster).await;
    let (code, message) = shell.fails(&["cluster", "remove", "1"], "").await;
    assert_eq!(code, Some(1));
    assert!(message.contains("node 1 is the only voter: add another one first"), "{message}");
    assert!(shell.fails(&["cluster", "remove", "7"], "").await.1.contains("node 7 not found"));

    // An id that is kept is given to the node that comes with this address, and to no other one.
    let listen = &cluster.config(0).listen;
    let address = format!("{}:{}", listen.host, listen.port + 101);
    let kept = shell.ok(&["cluster", "add", &address, "--learner", "--json"], "").await;
    let kept: Value = serde_json::from_str(&kept).expect("it is JSON");
    assert_eq!(kept, json!({ "node_id": 2, "peer_address": address }));
    let member = cluster.config(0).listen.clone();
    cluster.join(member, |_| {}).await;
    assert_eq!(shell.ok(&["cluster", "promote", "2"], "").await, "node 2 votes");
    assert_eq!(shell.ok(&["cluster", "transfer"], "").await, "node 2 leads");
    assert_eq!(shell.ok(&["cluster", "transfer", "1", "--json"], "").await, r#"{"leader_id":1}"#);
    let removed = shell.ok(&["cluster", "remove", "2"], "").await;
    assert!(removed.contains("delete its data directory"), "{removed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_is_forced_only_by_somebody_who_says_so() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    shell.append(STOCK).await;
    cluster.stop_node(0).await;
    let directory = cluster.config(0).data_dir.display().to_string();
    let force = ["cluster", "force-new", "--data-dir", &directory, "--engine", "sqlite"];
    let file = cluster.config(0).data_dir.join("identity");
    let identity = || std::fs::read(&file).expect("it is there");
    let before = identity();
    let (code, message) = shell.fails(&force, "").await;
    assert_eq!(code, Some(2));
    assert!(message.contains("Nothing was changed"), "{message}");
    assert_eq!(identity(), before);
    let told = shell.ok(&[&force[..], &["--yes"]].concat(), "").await;
    assert!(told.contains("node 1 is the only voter of the new cluster"), "{told}");
    assert_ne!(identity(), before);
    cluster.start_node(0).await;
    assert_eq!(labels(&shell.ok(&["read", "--boundary", "shop"], "").await), ["e1", "e2", "e3", "e4"]);
}
