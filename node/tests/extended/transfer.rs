//! One boundary on its way to another cluster: everything in it is the same there, and what is damaged or unfinished never
//! takes a request.

use std::{path::Path, time::Duration};

use futures::StreamExt;
use serde_json::Value;
use tidemark_client::{Client, EventToSave, NOTHING, SaveRequest, tag};
use tidemark_proto::{ApiError, v1};

use crate::support::{Cluster, PATIENCE, boundary, create, everything, wait_until};

/// Longer than any test takes.
const MUCH_LATER: Duration = Duration::from_secs(3_000_000_000);

const START: v1::Position = v1::Position { commit_position: 0, prepare_position: 0 };

async fn tidemark(url: &str, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidemark"));
    let output = command.args(arguments).env("TIDEMARK_URL", url).output().await.expect("the command runs");
    let printed = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(printed).expect("text"))
}

async fn ok(url: &str, arguments: &[&str]) -> String {
    let (code, printed) = tidemark(url, arguments).await;
    assert_eq!(code, Some(0), "{arguments:?}: {printed}");
    printed
}

fn order(number: usize) -> EventToSave {
    EventToSave::new("Ordered", format!(r#"{{"number":{number}}}"#)).event_id(number.to_string())
}

fn billing(name: &str) -> v1::ConsumeOpen {
    v1::ConsumeOpen {
        boundary: name.to_owned(),
        group: "billing".to_owned(),
        credit: 3,
        create: Some(v1::GroupDefinition::default()),
        after_position: Some(START),
        ..Default::default()
    }
}

/// What clients know of a boundary, with positions, ids and times.
#[derive(Debug, PartialEq)]
struct Known {
    events: Vec<v1::Event>,
    scheduled: Vec<v1::Event>,
    contexts: Vec<Vec<v1::Observation>>,
    index: Option<v1::IndexDefinition>,
    /// Its epoch and how many of its events are parked.
    group: (u64, u64),
    parked: Vec<v1::ParkedEvent>,
    source: Option<v1::Tracking>,
}

impl Known {
    async fn to(client: &Client, name: &str) -> Self {
        let events: Vec<v1::Event> =
            client.read_all(everything(name)).map(|event| event.expect("readable")).collect().await;
        let mut contexts = Vec::new();
        for event in events.iter().step_by(100) {
            let (boundary, write_id) = (name.to_owned(), event.write_id.clone());
            let request =
                v1::GetWriteContextRequest { boundary, write_id, consistency: None, ..Default::default() };
            contexts.push(client.get_write_context(request).await.expect("the save is known").observations);
        }
        let boundary = || name.to_owned();
        let scheduled = v1::ListScheduledRequest { boundary: boundary(), count: 100, ..Default::default() };
        let group = "billing".to_owned();
        let parked = v1::ListParkedRequest { boundary: boundary(), group, count: 9, ..Default::default() };
        let source =
            v1::GetTrackingRequest { boundary: boundary(), source: "shop".to_owned(), consistency: None };
        let group = client.get_group(name, "billing").await.expect("the group is there");
        Self {
            events,
            scheduled: client.list_scheduled(scheduled).await.expect("listed").events,
            contexts,
            index: client.get_index(name, "by_number").await.expect("the index is there").definition,
            group: (group.epoch, group.parked),
            parked: client.list_parked(parked).await.expect("listed").events,
            source: client.get_tracking(source).await.expect("read").tracking,
        }
    }
}

/// A boundary with one of everything that has to come along.
async fn fill(client: &Client) {
    create(client, boundary("orders")).await;
    let field = v1::IndexField { json_key: "number".to_owned(), ..Default::default() };
    let index =
        v1::IndexDefinition { name: "by_number".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index("orders", index).await.expect("the index is created");
    for number in 0..1_500 {
        let mut save = SaveRequest::new("orders").event(order(number));
        if number % 100 == 0 {
            save = save.observe(tag("number").eq(number as i64), NOTHING);
        }
        client.save(save).await.expect("saved");
    }
    let (blob, pretty) = (b"\xff\x00\n".to_vec(), b"{\n  \"number\": 1.50\n}".to_vec());
    let opaque = v1::EventToSave {
        event_type: "Scanned".to_owned(),
        data: blob.into(),
        content_type: "image/png".to_owned(),
        ..Default::default()
    };
    let formatted =
        v1::EventToSave { event_type: "Noted".to_owned(), data: pretty.into(), ..Default::default() };
    let request = v1::SaveEventsRequest {
        boundary: "orders".to_owned(),
        events: vec![opaque, formatted],
        ..Default::default()
    };
    client.save(SaveRequest::from(request)).await.expect("saved");
    let later = SaveRequest::new("orders").event(order(10_000).delay(MUCH_LATER)).tracking("shop", 17);
    client.save(later).await.expect("saved");
    let mut consumer = client.consume(billing("orders"));
    for number in 0..3 {
        let order = consumer.next().await.expect("it is delivered");
        match number {
            1 => order.park("no address").await.expect("it is parked"),
            _ => order.ack().await.expect("it is settled"),
        };
    }
}

/// The digest that an export names in its last line.
fn digest(file: &Path) -> String {
    let lines = std::fs::read_to_string(file).expect("readable");
    let last: Value = serde_json::from_str(lines.lines().last().expect("it has lines")).expect("JSON");
    last["end"]["digest"].as_str().expect("it has a digest").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exported_boundary_is_the_same_in_another_cluster() {
    let source = Cluster::start(1, |_| {}).await;
    let before = source.client(0).await;
    fill(&before).await;
    let target = Cluster::start(3, |_| {}).await;
    target.leader().await;
    let follower = (target.leader().await + 1) % 3;
    let after = target.client(follower).await;
    create(&after, boundary("others")).await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| dir.path().join(name).to_str().expect("text").to_owned();
    let (compressed, plain, again) = (path("orders.ndjson.gz"), path("orders.ndjson"), path("again.ndjson"));

    ok(&source.address(0), &["export", "--boundary", "orders", "--to", &compressed]).await;
    std::fs::write(&plain, ok(&source.address(0), &["export", "--boundary", "orders"]).await)
        .expect("written");
    let printed = ok(&target.address(follower), &["import", &compressed]).await;
    assert!(printed.contains("boundary orders is active"), "{printed}");

    assert_eq!(Known::to(&after, "orders").await, Known::to(&before, "orders").await);
    ok(&target.address(follower), &["export", "--boundary", "orders", "--to", &again]).await;
    assert_eq!(digest(again.as_ref()), digest(plain.as_ref()), "every row is the same, byte for byte");

    // It goes on there: after everything that came along, by the same facts, and with the same group.
    let last = Known::to(&after, "orders").await.events.last().and_then(|event| event.position);
    let saved = after.save(SaveRequest::new("orders").event(order(1_500))).await.expect("it takes events");
    let (saved, last) = (saved.log_position.expect("a position"), last.expect("there are events"));
    assert!(saved.prepare_position > last.prepare_position && saved.commit_position >= last.commit_position);
    let conflict = SaveRequest::new("orders").event(order(1)).observe(tag("number").eq(7), NOTHING);
    assert!(after.save(conflict).await.expect_err("there is a seven").is_conflict());
    let next = after.consume(billing("orders")).next().await.expect("the group goes on");
    assert_eq!(next.event.event_id, "3");
    let compared = after.compare_replicas(PATIENCE).await.expect("all replicas answer");
    assert!(compared.equal, "{compared:?}");

    let (code, printed) = tidemark(&target.address(0), &["import", &compressed]).await;
    assert!(code == Some(1) && printed.contains("exists already; choose another name"), "{printed}");
    // Beside the first one, under another name.
    ok(&target.address(0), &["import", &plain, "--as", "copies"]).await;
    let copies: Vec<_> = Known::to(&after, "copies").await.events;
    assert_eq!(copies.len(), 1_502);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_import_goes_on_and_a_damaged_one_never_takes_a_request() {
    let source = Cluster::start(1, |_| {}).await;
    fill(&source.client(0).await).await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("orders.ndjson");
    let file = file.to_str().expect("text");
    ok(&source.address(0), &["export", "--boundary", "orders", "--to", file]).await;
    let whole = std::fs::read_to_string(file).expect("readable");

    let target = Cluster::start(1, |_| {}).await;
    let (client, url) = (target.client(0).await, target.address(0));
    let lines: Vec<&str> = whole.split_inclusive('\n').collect();
    std::fs::write(file, lines[..400].concat()).expect("written");
    let (code, printed) = tidemark(&url, &["import", file]).await;
    assert!(code == Some(1) && printed.contains("is not complete"), "{printed}");
    std::fs::write(file, whole.replacen(r#"{"number":600}"#, r#"{"number":601}"#, 1)).expect("written");
    let (code, printed) = tidemark(&url, &["import", file]).await;
    assert!(code == Some(1), "{printed}");
    let begun = client.get_boundary("orders").await.expect("it is there").boundary.expect("it is described");
    assert_eq!(begun.state(), v1::BoundaryState::Importing);
    let request = v1::GetEventsRequest {
        consistency: Some(v1::ReadConsistency {
            level: Some(v1::read_consistency::Level::Local(v1::Local {})),
        }),
        ..everything("orders")
    };
    let api = target.nodes[0].as_ref().expect("it runs").api();
    let read = api.get_events(request, tokio::time::Instant::now() + PATIENCE).await;
    assert!(matches!(read, Err(ApiError::BoundaryProvisioning { .. })), "{read:?}");

    // Some of its rows may be there already, and one of them is wrong.
    ok(&url, &["boundary", "delete", "orders", "--confirm", "orders"]).await;
    std::fs::write(file, lines[..1_200].concat()).expect("written");
    assert_eq!(tidemark(&url, &["import", file]).await.0, Some(1));
    std::fs::write(file, &whole).expect("written");
    ok(&url, &["import", file]).await;
    assert_eq!(Known::to(&client, "orders").await, Known::to(&source.client(0).await, "orders").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_imported_index_still_holds_its_events() {
    let source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    client.save(SaveRequest::new("orders").event(order(1))).await.expect("saved");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("orders.ndjson");
    let file = file.to_str().expect("text");
    ok(&source.address(0), &["index", "create", "orders", "held", "--field=number", "--hold-events"]).await;
    ok(&source.address(0), &["export", "--boundary", "orders", "--to", file]).await;

    let target = Cluster::start(1, |_| {}).await;
    let client = target.client(0).await;
    ok(&target.address(0), &["import", file]).await;
    let index = client.get_index("orders", "held").await.expect("the index is there");
    assert!(index.definition.expect("it is described").holds_events);
    assert_eq!(client.get_events(everything("orders")).await.expect("read").events.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_boundary_of_a_backup_is_restored_into_a_running_cluster() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (client, url) = (cluster.client(0).await, cluster.address(0));
    fill(&client).await;
    create(&client, boundary("others")).await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("everything.backup");
    let file = file.to_str().expect("text");
    ok(&url, &["backup", "--to", file]).await;
    let before = Known::to(&client, "orders").await;
    let lost = client.save(SaveRequest::new("orders").event(order(9_999))).await.expect("saved");

    let (code, printed) = tidemark(&url, &["restore", file, "--boundary", "nothing"]).await;
    assert!(code == Some(1) && printed.contains("no active boundary"), "{printed}");
    ok(&url, &["boundary", "delete", "orders", "--confirm", "orders"]).await;
    ok(&url, &["restore", file, "--boundary", "orders"]).await;
    wait_until("the index is there", async || client.get_index("orders", "by_number").await.is_ok()).await;
    assert_eq!(Known::to(&client, "orders").await, before);
    let new = client.save(SaveRequest::new("orders").event(order(10_001))).await.expect("it takes events");
    let [new, lost] = [new, lost].map(|save| save.log_position.expect("a save has a position"));
    assert!(new.prepare_position > lost.prepare_position + 1_000_000, "{new:?}, {lost:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_of_a_copy_get_the_events_of_the_copy() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (client, url) = (cluster.client(0).await, cluster.address(0));
    create(&client, boundary("orders")).await;
    let mut consumers = vec![client.consume(billing("orders"))];
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("orders.ndjson").display().to_string();
    client.save(SaveRequest::new("orders").event(order(0))).await.expect("saved");
    let first = consumers[0].next().await.expect("it is delivered");
    assert_eq!(first.event.event_id, "0");
    ok(&url, &["export", "--boundary", "orders", "--to", &file]).await;
    ok(&url, &["import", &file, "--as", "copy"]).await;

    // The copy's group has the epoch of the other one, which is served all the while.
    consumers.push(client.consume(billing("copy")));
    let copied = consumers[1].next().await.expect("it is delivered");
    assert_eq!(copied.event.event_id, "0");
    for (consumer, name) in consumers.iter_mut().zip(["orders", "copy"]) {
        let event = EventToSave::new("Ordered", "{}").event_id(name);
        client.save(SaveRequest::new(name).event(event)).await.expect("saved");
        assert_eq!(consumer.next().await.expect("it is delivered").event.event_id, name);
    }
}

/// Only the file was checked, so the boundary opened with the events of both.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_is_not_mixed_with_an_interrupted_one_of_another_file() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (client, url) = (cluster.client(0).await, cluster.address(0));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [older, newer] = ["older", "newer"].map(|name| dir.path().join(name).display().to_string());
    create(&client, boundary("orders")).await;
    for (file, numbers) in [(&older, 0..1), (&newer, 1..3_000)] {
        let save = numbers.map(order).fold(SaveRequest::new("orders"), SaveRequest::event);
        client.save(save).await.expect("saved");
        ok(&url, &["export", "--boundary", "orders", "--to", file]).await;
    }
    // With more than four batches before the cut, the first one is stored.
    let whole = std::fs::read_to_string(&newer).expect("readable");
    std::fs::write(&newer, whole.split_inclusive('\n').take(2_900).collect::<String>()).expect("written");
    assert_eq!(tidemark(&url, &["import", &newer, "--as", "copy"]).await.0, Some(1));
    let (code, printed) = tidemark(&url, &["import", &older, "--as", "copy"]).await;
    assert!(code == Some(1) && printed.contains("of an earlier import that this input lacks"), "{printed}");
}
