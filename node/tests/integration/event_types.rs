//! What a boundary contains, on real nodes.

mod binding;
mod disclosure;
mod refusals;
mod renames;
mod schemas;
pub mod strict;
mod warnings;

use serde_json::{Value, json};
use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_proto::v1::{self, event_types_client::EventTypesClient};

use crate::support::{Cluster, boundary, create, shell::Shell, wait_until};

async fn save(client: &Client, events: impl IntoIterator<Item = (String, Value)>) {
    let events =
        Vec::from_iter(events.into_iter().map(|(name, data)| EventToSave::new(name, data.to_string())));
    for events in events.chunks(500) {
        client.save(SaveRequest::new("shop").events(events.to_vec())).await.expect("saved");
    }
}

fn request() -> v1::ListEventTypesRequest {
    v1::ListEventTypesRequest { boundary: "shop".to_owned(), count: 2, ..Default::default() }
}

fn counts(list: &v1::ListEventTypesResponse) -> Vec<String> {
    list.types.iter().map(|summary| format!("{} {}", summary.name, summary.events)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_list_reads_only_new_events_and_a_token_continues_on_another_node() {
    let cluster = Cluster::start(2, |_| {}).await;
    let clients = [cluster.client(0).await, cluster.client(1).await];
    create(&clients[0], boundary("shop")).await;
    let events = |count| (0..count).map(|n| (format!("T/{}", n % 3), json!({"n": n})));
    save(&clients[1], events(1_500)).await;
    assert_eq!(cluster.metric(0, "tidemark_type_list_events_total").await, 0, "appends count nothing");
    let list = async |node: usize, request| clients[node].list_event_types(request, |_| {}).await;
    assert_eq!(counts(&list(0, request()).await.unwrap()), ["T/0 500", "T/1 500", "T/2 500"]);
    save(&clients[1], events(1_000)).await;
    assert_eq!(counts(&list(0, request()).await.unwrap()), ["T/0 834", "T/1 833", "T/2 833"]);
    assert_eq!(cluster.metric(0, "tidemark_type_list_events_total").await, 2_500);

    let (mut generated, mut page) =
        (EventTypesClient::new(clients[0].channel()), v1::ListEventTypesResponse::default());
    while !page.complete {
        page = generated.list_event_types(request()).await.unwrap().into_inner();
    }
    save(&clients[1], events(3)).await;
    let from = |token: &str| v1::ListEventTypesRequest { from_token: token.to_owned(), ..request() };
    assert_eq!(counts(&list(1, from(&page.next_token)).await.unwrap()), ["T/2 833"]);
    for token in ["T/2", "1/-1/0/", "1/2/x/"] {
        assert!(list(1, from(token)).await.unwrap_err().to_string().contains("from_token"), "{token}");
    }
    let beyond = list(1, from(&format!("{0}/{0}/0/", i64::MAX))).await.unwrap();
    save(&clients[1], events(1)).await;
    assert_eq!([beyond.events_counted, list(1, request()).await.unwrap().events_counted], [2_503, 2_504]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_and_deletion_free_the_names_and_retention_needs_a_fresh_count() {
    let (cluster, shell) = (Cluster::start(1, |_| {}).await, Shell::new());
    let ok =
        async |line: &str| shell.ok(&format!("TIDEMARK_URL={} tidemark {line}", cluster.address(0))).await;
    let list = async |flags: &str| {
        Vec::from_iter(ok(&format!("type list shop {flags}")).await.split_whitespace()).join(" ")
    };
    let freed = async || {
        wait_until("the names are freed", async || {
            cluster.metric(0, "tidemark_type_list_memory_bytes").await == 0
        })
        .await
    };
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    save(&client, [("Voted".to_owned(), json!({"poll": 1, "by": {"ann": true}}))]).await;
    ok("put shop Closed poll=one").await;
    assert_eq!(
        list("").await,
        "type events schemas fields Closed 1 - poll string Voted 1 - by.ann boolean, poll number"
    );
    assert!(cluster.metric(0, "tidemark_type_list_memory_bytes").await > 0);

    ok("erase shop poll=1 --fields by --reference ticket --yes").await;
    freed().await;
    assert_eq!(list("").await, "type events schemas fields Closed 1 - poll string Voted 1 - poll number");

    ok("boundary change shop --keep-events 1 --yes").await;
    wait_until("one event is left", async || ok("count shop").await.starts_with("1\n")).await;
    let outdated = list("").await;
    assert!(outdated.contains("Voted 1") && outdated.ends_with("--fresh counts again"), "{outdated}");
    assert_eq!(list("--fresh").await, "type events schemas fields Closed 1 - poll string");

    ok("boundary delete shop --confirm shop").await;
    freed().await;
    wait_until("the name is free", async || client.create_boundary(boundary("shop")).await.is_ok()).await;
    assert_eq!(list("").await, "tidemark: the boundary has no events");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_misspelt_type_gets_the_nearest_name_and_a_rare_one_gets_no_hint() {
    let (cluster, shell) = (Cluster::start(1, |_| {}).await, Shell::new());
    let run =
        async |line: &str| shell.run(&format!("TIDEMARK_URL={} tidemark {line}", cluster.address(0))).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    let name = |seat| if seat == 0 { "SeatBlocked" } else { "SeatBooked" };
    save(&client, (0..1_100).map(|seat| (name(seat).to_owned(), json!({"seat": seat})))).await;
    for line in [
        "count shop @type=SeatBoked",
        "read shop @type=seat_booked",
        "explain shop '@type!=SeatBoked'",
        "put shop SeatBooked seat=x --expect 'none: @type in (SeatBlocked, SeatBoked) and seat=x'",
        "type show shop SeatBoked",
    ] {
        let (succeeds, printed) = run(line).await;
        assert_eq!(succeeds, !line.starts_with("type"), "{line}: {printed}");
        assert_eq!(printed.matches("; did you mean SeatBooked?").count(), 1, "{line}: {printed}");
    }
    assert_eq!(run("count shop '@type=SeatBlocked and seat=1'").await, (true, "0\n".to_owned()));
}
