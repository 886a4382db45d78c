//! What nodes tell Prometheus, scraped over HTTP as Prometheus does it.

use std::{collections::BTreeMap, net::SocketAddr};

use tidemark_client::{ApiError, Error, EventToSave, Received, SaveRequest, event_type};
use tidemark_node::config::Address;
use tidemark_proto::v1;
use tidemark_state_machine::LeaseName;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::support::{Cluster, boundary, create, shell::Shell, wait_until};

async fn cluster(size: u64) -> Cluster {
    Cluster::start(size, |config| config.metrics.listen = Some(Address::new("127.0.0.1", 0))).await
}

fn metrics_of(cluster: &Cluster, index: usize) -> SocketAddr {
    let node = cluster.nodes[index].as_ref().expect("the node runs");
    node.metrics_address().expect("it serves metrics")
}

/// The head and the body of the answer to a request.
async fn get(address: SocketAddr, path: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).await.expect("connected");
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("answered");
    let (head, body) = answer.split_once("\r\n\r\n").expect("an answer has a head");
    (head.to_owned(), body.to_owned())
}

/// Values by name and labels, as they stand on the page.
struct Scraped(BTreeMap<String, f64>);

impl Scraped {
    #[track_caller]
    fn value(&self, series: &str) -> f64 {
        let value = self.0.get(series);
        *value.unwrap_or_else(|| panic!("{series} is not among {:?}", self.0.keys()))
    }
}

async fn scrape(address: SocketAddr) -> Scraped {
    let (head, body) = get(address, "/metrics").await;
    assert!(head.starts_with("HTTP/1.1 200 OK"), "{head}");
    assert!(head.to_lowercase().contains("content-type: text/plain; version=0.0.4"), "{head}");
    let samples = body.lines().filter(|line| !line.starts_with('#'));
    let parse = |line: &str| {
        let (series, value) = line.rsplit_once(' ')?;
        Some((series.to_owned(), value.parse().ok()?))
    };
    Scraped(samples.map(|line| parse(line).unwrap_or_else(|| panic!("not a sample: {line}"))).collect())
}

fn order(number: usize) -> EventToSave {
    EventToSave::new("Ordered", format!(r#"{{"number":{number}}}"#))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_numbers_follow_what_is_done() {
    let cluster = cluster(1).await;
    let (client, address) = (cluster.client(0).await, metrics_of(&cluster, 0));
    create(&client, boundary("orders")).await;
    let before = scrape(address).await;
    assert_eq!(before.value(r#"tidemark_saves_total{result="written"}"#), 0.0);

    for number in 0..3 {
        let save = SaveRequest::new("orders").event(order(number)).event(order(number));
        client.save(save.idempotency_key(number.to_string())).await.expect("saved");
    }
    let again = SaveRequest::new("orders").event(order(0)).event(order(0)).idempotency_key("0");
    client.save(again).await.expect("it was saved before");
    let nothing = v1::Position { commit_position: -1, prepare_position: -1 };
    let outdated = SaveRequest::new("orders").event(order(3)).observe(event_type("Ordered"), nothing);
    match client.save(outdated).await {
        Err(Error::Api(ApiError::ContextConflict { .. })) => {}
        other => panic!("{other:?}"),
    }

    let after = scrape(address).await;
    let grown = |series: &str| after.value(series) - before.value(series);
    assert_eq!(grown(r#"tidemark_saves_total{result="written"}"#), 3.0);
    assert_eq!(grown(r#"tidemark_saves_total{result="repeated"}"#), 1.0);
    assert_eq!(grown(r#"tidemark_saves_total{result="conflict"}"#), 1.0);
    assert_eq!(grown("tidemark_saved_events_total"), 6.0);
    assert_eq!(grown("tidemark_stored_events"), 6.0);
    for series in [
        "tidemark_save_duration_seconds_count",
        "tidemark_proposed_entries_total",
        "tidemark_entry_saves_sum",
        "tidemark_entry_queue_duration_seconds_count",
        "tidemark_entry_duration_seconds_count",
        "tidemark_entry_duration_seconds_sum",
        "tidemark_log_sync_duration_seconds_count",
        r#"tidemark_log_sync_duration_seconds_bucket{le="+Inf"}"#,
        "tidemark_log_written_bytes_total",
        "tidemark_raft_applied_index",
    ] {
        assert!(grown(series) > 0.0, "{series}");
    }
    assert_eq!(after.value(r#"tidemark_raft_role{role="leader"}"#), 1.0);
    assert!(after.value("tidemark_raft_elections_total") >= 1.0);
    assert!(after.value("tidemark_raft_leader_changes_total") >= 1.0);
    assert_eq!(after.value("tidemark_serving"), 1.0);
    assert!(get(address, "/").await.0.starts_with("HTTP/1.1 404"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriptions_and_leases_are_counted_while_they_last() {
    let cluster = cluster(1).await;
    let (client, address) = (cluster.client(0).await, metrics_of(&cluster, 0));
    create(&client, boundary("orders")).await;
    client.save(SaveRequest::new("orders").event(order(0))).await.expect("saved");
    let mut subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        boundary: "orders".to_owned(),
        subscriber_name: "billing".to_owned(),
        after_position: Some(v1::Position::default()),
        ..v1::CatchUpSubscribeToEventsRequest::default()
    });
    while !matches!(subscription.next().await.expect("it goes on"), Received::CaughtUp { .. }) {}
    let leases = cluster.nodes[0].as_ref().expect("the node runs").leases().clone();
    let held = leases.acquire(LeaseName::duty("count")).await.expect("nobody has it");

    let during = scrape(address).await;
    assert_eq!(during.value("tidemark_subscriptions"), 1.0);
    assert_eq!(during.value("tidemark_subscription_events_total"), 1.0);
    assert_eq!(during.value("tidemark_subscription_lag_events"), 0.0);
    for series in ["tidemark_leases_held", "tidemark_leases"] {
        assert_eq!(during.value(&format!(r#"{series}{{kind="subscriber"}}"#)), 1.0);
        // Provisioning is the other one, if it has begun.
        assert!(during.value(&format!(r#"{series}{{kind="duty"}}"#)) >= 1.0);
    }

    leases.release(&held).await;
    drop(subscription);
    wait_until("both are gone", async || {
        let now = scrape(address).await;
        let duties = r#"tidemark_leases_held{kind="duty"}"#;
        now.value("tidemark_subscriptions") == 0.0
            && now.value(r#"tidemark_leases{kind="subscriber"}"#) == 0.0
            && now.value(duties) == during.value(duties) - 1.0
    })
    .await;
}

/// What the leader says about the log of a member, if there is a leader.
async fn lag_of(cluster: &Cluster, member: usize) -> Option<f64> {
    let lag = format!(r#"tidemark_raft_peer_lag_entries{{peer="{}"}}"#, member + 1);
    let mut found = None;
    for index in (0..cluster.nodes.len()).filter(|index| cluster.nodes[*index].is_some()) {
        let page = scrape(metrics_of(cluster, index)).await;
        let leads = page.value(r#"tidemark_raft_role{role="leader"}"#) == 1.0;
        assert!(leads || !page.0.contains_key(&lag), "only a leader knows");
        found = page.0.get(&lag).copied().or(found);
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_tells_how_far_the_others_are() {
    let mut cluster = cluster(3).await;
    let leader = cluster.leader().await;
    let down = (leader + 1) % 3;
    let client = cluster.client(leader).await;
    create(&client, boundary("orders")).await;
    cluster.stop_node(down).await;
    for number in 0..5 {
        client.save(SaveRequest::new("orders").event(order(number))).await.expect("two of three are enough");
    }
    wait_until("it is behind", async || lag_of(&cluster, down).await.is_some_and(|lag| lag >= 5.0)).await;
    cluster.start_node(down).await;
    wait_until("it has caught up", async || lag_of(&cluster, down).await == Some(0.0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_alone_says_so_and_counts_the_leases_that_it_loses() {
    let mut cluster = Cluster::start(3, |config| {
        config.metrics.listen = Some(Address::new("127.0.0.1", 0));
        (config.leases.duration_ms, config.leases.renew_ms) = (1_000, 200);
    })
    .await;
    cluster.leader().await;
    let leases = cluster.nodes[0].as_ref().expect("the node runs").leases().clone();
    let address = metrics_of(&cluster, 0);
    let value = async |series| scrape(address).await.value(series);
    wait_until("it sees a quorum", async || value("tidemark_in_quorum").await == 1.0).await;
    let before = value("tidemark_lease_losses_total").await;
    // Only now, because a busy machine may lose so short a lease during a scrape.
    let _held = leases.acquire(LeaseName::duty("count")).await.expect("nobody has it");
    cluster.stop_node(1).await;
    cluster.stop_node(2).await;
    wait_until("it is lost", async || value("tidemark_lease_losses_total").await > before).await;
    assert_eq!(value("tidemark_in_quorum").await, 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_documentation_lists_what_is_served() {
    let cluster = cluster(1).await;
    let (_, page) = get(metrics_of(&cluster, 0), "/metrics").await;
    let mut meanings = BTreeMap::new();
    let mut served = Vec::new();
    for line in page.lines() {
        if let Some((name, meaning)) = line.strip_prefix("# HELP ").and_then(|line| line.split_once(' ')) {
            meanings.insert(name, meaning);
        }
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|line| line.split_once(' ')) {
            served.push(format!("| `{name}` | {kind} | {} |", meanings[name]));
        }
    }
    assert!(served.len() > 40, "the page is complete");
    let text = document("docs/reference/metrics.md");
    let is_row = |line: &&str| line.starts_with("| `tidemark_") || line.starts_with("| `process_");
    let documented: Vec<_> = text.lines().filter(is_row).collect();
    assert!(documented == served, "docs/reference/metrics.md should list:\n{}", served.join("\n"));
}

fn document(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../{name}", env!("CARGO_MANIFEST_DIR"))).expect("it is there")
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
}

/// The parts of `text` that stand between `open` and `close`.
fn between<'a>(text: &'a str, open: &'a str, close: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(open).skip(1).filter_map(move |rest| Some(rest.split_once(close)?.0))
}

/// The metrics, labels and values of labels in `query` that `pages` do not have. A legend may follow the query.
fn missing(query: &str, pages: &str) -> Vec<String> {
    let names: Vec<_> = words(query).filter(|word| word.starts_with("tidemark_")).collect();
    let samples_of =
        |name| pages.lines().filter(move |line| words(line).next() == Some(name) && !line.starts_with('#'));
    // Some gauges have no sample while there is nothing to tell.
    let is_served =
        |name| samples_of(name).next().is_some() || pages.contains(&format!("# TYPE {name} gauge"));
    let mut missing: Vec<_> =
        names.iter().filter(|name| !is_served(name)).map(|name| (*name).to_owned()).collect();

    let named = between(query, "by (", ")").chain(between(query, "{{", "}}")).flat_map(words);
    let mut labels: Vec<_> =
        named.filter(|word| *word != "labels").map(|label| format!("{label}=")).collect();
    for matcher in between(query, "{", "}").flat_map(|selector| selector.split(',')) {
        let Some((label, values)) = matcher.trim().split_once('=') else { continue };
        labels.extend(words(values).map(|value| format!("{label}=\"{value}\"")));
    }
    // Prometheus adds these two.
    labels.retain(|label| !label.starts_with("job=") && !label.starts_with("instance="));
    let has = |line: &str, label: &str| line.split(['{', ',']).any(|part| part.starts_with(label));
    let is_on_a_sample =
        |label: &String| names.iter().flat_map(|name| samples_of(name)).any(|line| has(line, label));
    missing.extend(labels.into_iter().filter(|label| !is_on_a_sample(label)));
    missing
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dashboard_and_the_alerts_ask_for_what_is_served() {
    let cluster = cluster(3).await;
    let page = async || get(metrics_of(&cluster, cluster.leader().await), "/metrics").await.1;
    let pages = std::cell::RefCell::new(String::new());
    wait_until("the leader knows the clocks", async || {
        let page = page().await;
        pages.borrow_mut().push_str(&page);
        page.contains("\ntidemark_clock_offset_seconds{")
    })
    .await;
    // The drills of the archive read these from real standbys.
    let pages = pages.into_inner()
        + "tidemark_standby_failing 0\ntidemark_standby_timeline 1\ntidemark_standby_lag_seconds 0\n";
    let wrong = r#"sum by (peer) (tidemark_saves_total{result=~"written|lost"}) + tidemark_save {{role}}"#;
    assert_eq!(missing(wrong, &pages), ["tidemark_save", "peer=", "role=", r#"result="lost""#]);

    let alerts = document("deploy/grafana/alerts.yaml");
    let mut queries: Vec<_> = alerts.split("- alert: ").skip(1).map(str::to_owned).collect();
    assert!(queries.len() > 10 && queries.iter().all(|alert| alert.contains("summary: ")));
    let dashboard: serde_json::Value =
        serde_json::from_str(&document("deploy/grafana/tidemark.json")).expect("it is JSON");
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    for panel in
        dashboard["panels"].as_array().expect("it has panels").iter().filter(|panel| panel["type"] != "row")
    {
        let is_explained = text(&panel["description"]).ends_with('.');
        assert!(is_explained && panel["fieldConfig"]["defaults"]["unit"].is_string(), "{}", panel["title"]);
        let targets = panel["targets"].as_array().expect("it has queries").iter();
        queries.extend(
            targets.map(|target| format!("{} {}", text(&target["expr"]), text(&target["legendFormat"]))),
        );
    }
    let variables = dashboard["templating"]["list"].as_array().expect("it has variables");
    for query in queries.into_iter().chain(variables.iter().map(|variable| text(&variable["query"]))) {
        assert_eq!(missing(&query, &pages), [""; 0], "{query}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backlogs_count_their_own_events_and_only_the_oldest_have_series() {
    let cluster = cluster(1).await;
    let (client, address) = (cluster.client(0).await, metrics_of(&cluster, 0));
    let save = async |name, events| {
        client.save(SaveRequest::new(name).events((0..events).map(order))).await.unwrap()
    };
    let create_group = async |boundary: &str, name: String| {
        let definition = Some(v1::GroupDefinition { name, ..Default::default() });
        client
            .create_group(v1::CreateGroupRequest {
                boundary: boundary.into(),
                definition,
                after_position: None,
                confirm: false,
            })
            .await
            .unwrap();
    };
    for name in ["orders", "other", "idle"] {
        create(&client, boundary(name)).await;
    }
    save("orders", 1).await;
    create_group("orders", "billing".into()).await;
    let shell = Shell::new();
    shell
        .ok(&format!(
            "tidemark subscribe orders --name mail --all --resume --limit 1 --url {}",
            cluster.address(0)
        ))
        .await;
    let began = std::time::Instant::now();
    for (name, events) in [("orders", 4), ("other", 1_000), ("orders", 5)] {
        save(name, events).await;
    }
    let of_mail =
        |unit| format!(r#"tidemark_subscriber_backlog_{unit}{{boundary="orders",subscriber="mail"}}"#);
    wait_until("the subscriber is gone", async || {
        scrape(address).await.0.get(&of_mail("events")) == Some(&9.0)
    })
    .await;
    for number in 0..100 {
        create_group("idle", format!("g{number}")).await;
    }
    let page = scrape(address).await;
    assert_eq!(page.value(r#"tidemark_group_backlog_events{boundary="orders",group="billing"}"#), 9.0);
    assert!((0.001..began.elapsed().as_secs_f64() + 1.0).contains(&page.value(&of_mail("age_seconds"))));
    assert_eq!(
        page.0.keys().filter(|series| series.starts_with("tidemark_group_backlog_events")).count(),
        100
    );
}
