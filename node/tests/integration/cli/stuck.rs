//! Operators find scheduled events, and groups that deliver nothing.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_events_are_searched_paged_and_copied() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let line = |n: i64| {
        let fire_if = if n % 100 == 0 { vec!["none: paid=1"] } else { Vec::new() };
        let due_ms = 4_102_444_800_000 + 1_000 * n;
        json!({"event_id": n.to_string(), "event_type": "Due", "data": {"k": n % 250}, "deliver_at_ms": due_ms, "fire_if": fire_if})
    };
    shell.append(&String::from_iter((0..1_300).map(|n| format!("{}\n", line(n))))).await;
    let (list, mut from, mut pages) =
        (["schedule", "list", "shop", "--json", "--query=k=0", "--limit=2"], None, Vec::new());
    loop {
        let output = shell.run(&Vec::from_iter(list.into_iter().chain(from.as_deref())), "").await;
        pages.push(labels(&text(&output.stdout)).join(" "));
        from = text(&output.stderr).split_once("--from ").map(|(_, next)| format!("--from={next}"));
        if from.is_none() {
            break;
        }
    }
    assert_eq!(pages, ["0 250", "500 750", "1000 1250"]);

    let all = async |boundary| shell.ok(&["schedule", "list", boundary, "--json", "--limit=20000"], "").await;
    shell.ok(&["boundary", "create", "copy"], "").await;
    shell.ok(&["append", "copy"], &all("shop").await).await;
    let copies =
        Vec::from_iter(all("copy").await.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()));
    assert_eq!(copies.len(), 1_300);
    for (n, copy) in (0..).zip(copies) {
        let fire_if = copy.get("fire_if").cloned().unwrap_or(json!([]));
        assert_eq!((&copy["deliver_at_ms"], &fire_if), (&line(n)["deliver_at_ms"], &line(n)["fire_if"]));
    }
}

/// Such a group showed "in flight 0 of 1,000", and a healthy status.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_whose_retries_use_up_its_limit_says_so_and_what_frees_it() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    shell.append(STOCK).await;
    let create = "group create shop g --all --max-in-flight=2 --shortest-backoff=1h --longest-backoff=1h";
    shell.ok(&Vec::from_iter(create.split(' ')), "").await;
    let is_told = async || {
        let told =
            [shell.ok(&["group", "show", "shop", "g"], "").await, shell.ok(&["cluster", "status"], "").await];
        told.map(|told| told.contains("used up by 2 retrying events") && told.contains("--max-in-flight"))
    };
    shell.ok(&["consume", "shop", "--group=g", "--exec=false", "--limit=2"], "").await;
    assert_eq!(is_told().await, [true; 2]);
    shell.ok(&["group", "change", "shop", "g", "--max-in-flight=3"], "").await;
    assert_eq!(is_told().await, [false; 2]);
    assert_eq!(labels(&shell.ok(&["consume", "shop", "--group=g", "--limit=2"], "").await), ["e3", "e4"]);
}
