//! Limits, holds and rewinds as an operator uses them.

mod applications;
mod erasure;
mod many_erasures;
mod previews;

use futures::{StreamExt, TryStreamExt};
use serde_json::Value;
use tidemark_client::{Client, Error, EventToSave, SaveRequest};
use tidemark_proto::{ApiError, v1};

use crate::support::{Cluster, boundary, create, everything, shell::Shell, wait_until};

struct Operator {
    cluster: Cluster,
    client: Client,
    address: String,
    shell: Shell,
}

impl Operator {
    async fn new() -> Self {
        let cluster =
            Cluster::start(3, |config| config.storage.scrub_after = std::time::Duration::from_secs(5)).await;
        let follower = (cluster.leader().await + 1) % 3;
        Self::of(cluster, follower).await
    }

    async fn of(cluster: Cluster, node: usize) -> Self {
        Self {
            client: cluster.client(node).await,
            address: cluster.address(node),
            cluster,
            shell: Shell::new(),
        }
    }

    fn line(&self, arguments: &str) -> String {
        format!("export TIDEMARK_URL={}; tidemark {arguments}", self.address)
    }

    async fn ok(&self, arguments: &str) -> String {
        self.shell.ok(&self.line(arguments)).await
    }

    async fn fails(&self, arguments: &str, why: &str) {
        self.shell.fails(&self.line(arguments), why).await;
    }

    async fn json(&self, arguments: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{arguments} --json")).await).expect("JSON")
    }

    /// The field `n` of the events that a command prints.
    async fn numbers(&self, arguments: &str) -> Vec<u64> {
        let printed = self.ok(arguments).await;
        printed
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok()?["data"]["n"].as_u64())
            .collect()
    }

    /// Saves events with `n` from 0 on, and returns their positions.
    async fn fill(&self, count: usize) -> Vec<String> {
        let mut positions = Vec::new();
        for n in 0..count {
            self.ok(&format!("put orders Paid n={n}")).await;
            positions.push(
                self.json("boundary show orders").await["last_position"]
                    .as_str()
                    .expect("a position")
                    .to_owned(),
            );
        }
        positions
    }

    async fn until_cut_is(&self, position: &str) {
        wait_until("the cut has moved", async || {
            self.json("boundary show orders").await["retention"]["removed_to"] == position
        })
        .await;
    }
}

const RESUME: &str = "subscribe orders --all --name ledger --resume --until-caught-up";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_limit_is_previewed_held_released_and_told_to_readers() {
    let operator = Operator::new().await;
    operator.ok("boundary create orders").await;
    let at = operator.fill(6).await;
    operator.ok(RESUME).await;
    operator.ok(&format!("subscription rewind orders ledger --after {}", at[1])).await;
    operator.fails(&format!("subscription rewind orders ledger --after {}", at[2]), "only moves back").await;

    let previewed = operator.json("boundary change orders --keep-events 2").await;
    assert_eq!(
        (&previewed["preview"]["events"], &previewed["retention"]["max_events"]),
        (&4.into(), &Value::Null)
    );
    operator.ok("boundary change orders --keep-events 2 --yes").await;
    operator.until_cut_is(&at[1]).await;
    assert_eq!(operator.json("boundary show orders").await["holds"][0]["name"], "ledger");
    let leader = operator.cluster.nodes[operator.cluster.leader().await].as_ref().unwrap();
    let metrics = leader.metrics().text().await.unwrap();
    assert!(
        metrics.contains(r#"tidemark_retention_held_seconds{boundary="orders",hold="subscriber ledger"}"#)
    );
    operator
        .fails(&format!("subscription rewind orders ledger --after {}", at[0]), "are removed up to")
        .await;
    operator.fails("subscription delete orders ledger", "2 of them undelivered").await;
    operator.ok("subscription delete orders ledger --yes").await;
    operator.fails("subscription delete orders ledger", "not found").await;
    operator.until_cut_is(&at[3]).await;

    let told = format!("old events are removed up to {}", at[3]);
    operator.fails(&format!("read orders --from {}", at[3]), &told).await;
    operator.fails(&format!("subscribe orders --after {} --until-caught-up", at[2]), &told).await;
    operator.fails(&format!("group create orders late --after {}", at[2]), &told).await;
    operator.fails("put orders Paid n=9 --expect 'none: n=9'", "--partial-history").await;
    assert_eq!(
        operator.numbers(&format!("subscribe orders --after {} --until-caught-up", at[3])).await,
        [4, 5]
    );
    assert_eq!(operator.numbers("read orders --from 0/0").await, [4, 5]);

    // An application that creates its boundary at each start is not disturbed, and undoes nothing.
    assert_eq!(operator.json("boundary create orders").await["retention"]["max_events"], 2);
    operator.fails("boundary create orders --keep 1d", "another definition").await;
    operator.fails("boundary change tidemark_admin --keep 1d --yes", "not permitted").await;

    let paused = operator.json("boundary change orders --pause").await;
    assert!(operator.ok("cluster status").await.contains("retention of orders is paused"));
    operator
        .ok("export orders > file; tidemark boundary delete orders --confirm orders; tidemark import file")
        .await;
    assert_eq!(operator.json("boundary show orders").await["retention"], paused["retention"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_need_the_owners_consent_and_do_not_reach_behind_the_cut() {
    let operator = Operator::new().await;
    operator.ok("boundary create orders").await;
    let book = format!("put orders Booked seat=12A --expect 'after {}: seat=12A'", operator.fill(1).await[0]);
    operator.ok(&book).await;
    let booked = operator.client.get_events(everything("orders")).await.unwrap().events.remove(1);
    let at = operator.fill(2).await;
    for confirm in ["", "--yes"] {
        operator.fails(&format!("boundary change orders --keep-events 1 {confirm}"), "has conditions").await;
    }
    operator.ok("boundary change orders --keep-events 1 --partial-history --yes").await;
    operator.until_cut_is(&at[0]).await;
    operator.fails(&book, "were removed").await;
    operator.fails(&format!("context orders {}", booked.write_id), "not found").await;
    operator.ok("put orders Booked seat=12A --expect 'none: seat=12A'").await;
    let lifted = operator.json("boundary change orders --keep-all").await;
    assert_eq!(
        (&lifted["retention"]["max_events"], &lifted["retention"]["partial_history"]),
        (&Value::Null, &true.into())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_goes_on_through_a_change_and_a_rewind_of_its_group() {
    let operator = Operator::new().await;
    operator.ok("boundary create orders; tidemark group create orders work --all").await;
    let at = operator.fill(3).await;
    let operate = async {
        let group = async || operator.client.get_group("orders", "work").await.unwrap();
        let last = tidemark_proto::query_text::parse_position(&at[2]).unwrap().prepare_position;
        wait_until("all are settled", async || group().await.floor.unwrap().prepare_position >= last).await;
        operator.ok("group change orders work --max-attempts 3; tidemark group create orders work").await;
        assert_eq!(group().await.definition.unwrap().max_attempts, 3);
        operator.fails("group change orders work --ack-timeout 1ms", "100 to").await;
        operator.fails("group rewind orders work --since 2999-01-01", "only moves back").await;
        operator.ok(&format!("group rewind orders work --after {}", at[0])).await;
    };
    let (consumed, ()) = tokio::join!(operator.numbers("consume orders --group work --limit 5"), operate);
    assert_eq!(consumed, [0, 1, 2, 1, 2]);
    operator.ok("group rewind orders work --since 1h").await;
    assert_eq!(operator.numbers("consume orders --group work --limit 3").await, [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_the_cut_overtakes_ends_with_an_error() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (client, api) = (cluster.client(0).await, cluster.nodes[0].as_ref().unwrap().api());
    create(&client, boundary("orders")).await;
    for _ in 0..3 {
        client
            .save(SaveRequest::new("orders").events(vec![EventToSave::new("Paid", "{}"); 800]))
            .await
            .unwrap();
    }
    let mut read = api
        .read_events(
            &v1::ReadEventsRequest { boundary: "orders".into(), ..Default::default() },
            api.deadline(None),
        )
        .unwrap();
    let (boundary, subscriber_name, after_position) =
        ("orders".to_owned(), "slow".to_owned(), Some(v1::Position::default()));
    let subscribe = v1::CatchUpSubscribeToEventsRequest {
        boundary: boundary.clone(),
        subscriber_name: subscriber_name.clone(),
        after_position,
        ..Default::default()
    };
    let mut subscription = api.subscribe(&subscribe, api.deadline(None)).await.unwrap();
    let from_position = read.next().await.unwrap().unwrap().next_position;
    assert_eq!(subscription.by_ref().take(2).count().await, 2);
    let busy = client
        .rewind_position(v1::RewindPositionRequest {
            boundary: boundary.clone(),
            subscriber_name,
            after_position,
            since: None,
        })
        .await;
    assert!(matches!(busy, Err(Error::Api(ApiError::SubscriberBusy { .. }))), "{busy:?}");

    client
        .change_boundary(v1::ChangeBoundaryRequest {
            name: boundary.clone(),
            max_events: Some(1),
            confirm: true,
            ..Default::default()
        })
        .await
        .unwrap();
    wait_until("one event is left", async || {
        client.get_boundary("orders").await.unwrap().statistics.unwrap().events == 1
    })
    .await;
    let removed_to = client.get_events(everything("orders")).await.unwrap().read_state.unwrap().removed_to;
    let Err(Error::Api(of_page)) =
        client.get_events(v1::GetEventsRequest { from_position, ..everything("orders") }).await
    else {
        panic!()
    };
    let of_count = api.count_events(
        v1::CountEventsRequest { boundary: boundary.clone(), from_position, ..Default::default() },
        api.deadline(None),
    );
    for error in [
        read.try_next().await.unwrap_err(),
        subscription.take(3).try_collect::<Vec<_>>().await.unwrap_err(),
        of_page,
        of_count.await.unwrap_err(),
    ] {
        assert!(
            matches!(error, ApiError::HistoryRemoved { removed_to: cut, .. } if cut == removed_to),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_deleted_source_is_no_damage_and_can_begin_again() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let save =
        || client.save(SaveRequest::new("orders").event(EventToSave::new("Paid", "{}")).tracking("crm", 1));
    save().await.unwrap();
    save().await.unwrap_err();
    let shell = Shell::new();
    shell.ok(&format!("TIDEMARK_URL={} tidemark tracking orders crm --delete", cluster.address(0))).await;
    cluster.stop_node(0).await;
    shell.ok(&format!("tidemark doctor {}", cluster.data_dir(0).display())).await;
    cluster.start_node(0).await;
    save().await.unwrap();
}
