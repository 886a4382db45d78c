//! Consumers that hang, come late or cannot work, and events that wait: none of them costs another event its turn.

use super::*;

const HOUR_MS: u64 = 3_600_000;

/// Events that were put off kept their room in the group after they had expired.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_expires_while_it_waits_makes_room() {
    let (mut cluster, client, mut node) = one_node().await;
    create_group(&mut node, v1::GroupDefinition { max_in_flight: 1, ..billing() }).await;
    let mut consumer = Consumer::of_billing(&mut node, 10).await;
    for (lasting, restarts) in [(1, false), (2, true)] {
        let brief = EventToSave::new("Offered", "{}").event_id("0").ttl(Duration::from_secs(1));
        client.save(SaveRequest::new("orders").event(brief)).await.expect("saved");
        save(&client, [lasting]).await;
        let mut delivery = consumer.delivery().await.expect("delivered");
        // On a very slow machine it has expired already.
        if number(&delivery) == 0 {
            consumer.settle(&[delivery], nack(Some(HOUR_MS))).await.expect("put off");
            if restarts {
                consumer.requests = mpsc::unbounded_channel().0;
                cluster.stop_node(0).await;
                cluster.start_node(0).await;
                consumer = of_any(&cluster, &[0], &open(10)).await;
            }
            delivery = soon(&mut consumer).await;
        }
        assert_eq!(number(&delivery), lasting);
        consumer.ack(&delivery).await.expect("settled");
    }
}

/// The next delivery; heartbeats do not lengthen the wait.
pub(super) async fn soon(consumer: &mut Consumer) -> v1::Delivery {
    tokio::time::timeout(PATIENCE, consumer.delivery()).await.expect("in time").expect("delivered")
}

/// A consumer that hung with credit got the same events until they were parked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_a_consumer_that_hangs_wait_for_one_that_works() {
    let (_cluster, client, mut groups) = one_node().await;
    let hasty =
        v1::GroupDefinition { ack_timeout_ms: 2_000, max_attempts: 2, shortest_backoff_ms: 1, ..billing() };
    create_group(&mut groups, hasty).await;
    let mut works = Consumer::of_billing(&mut groups, 1).await;
    let _hangs = Consumer::of_billing(&mut groups, 1_000).await;
    save(&client, 0..10).await;
    for _ in 0..10 {
        let delivery = soon(&mut works).await;
        assert_eq!(works.ack(&delivery).await, Ok(SettleResult::Done));
        works.say(consume_request::Item::Credit(1));
    }
    assert_eq!(billing_now(&groups).await.parked, 0);
}

/// The search stopped at 20,000 open events, even if all were of one value.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_that_waits_with_many_events_holds_up_no_other() {
    let (_cluster, client, mut groups) = one_node().await;
    let ordered =
        v1::GroupDefinition { ordered_by: "customer".to_owned(), ack_timeout_ms: HOUR_MS, ..billing() };
    create_group(&mut groups, ordered).await;
    let mut consumer = Consumer::of_billing(&mut groups, 1_000).await;
    let saved = async |customer: &str, numbers: std::ops::Range<usize>| {
        let data = format!(r#"{{"customer":"{customer}"}}"#);
        let events =
            numbers.map(|number| EventToSave::new("Ordered", data.clone()).event_id(number.to_string()));
        client.save(events.fold(SaveRequest::new("orders"), SaveRequest::event)).await.expect("saved");
    };
    for _ in 0..7 {
        saved("stuck", 1_000..4_000).await;
    }
    // Enough events that the group skips some of these, too, and has to read them again.
    saved("other", 0..50).await;
    assert_eq!(number(&soon(&mut consumer).await), 1_000);
    for expected in 0..50 {
        let delivery = soon(&mut consumer).await;
        assert_eq!(number(&delivery), expected);
        assert_eq!(consumer.ack(&delivery).await, Ok(SettleResult::Done));
    }
}

/// An acknowledgement of a parked event was confirmed as done. A follower is asked, so that changes are forwarded.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_verdict_hears_that_its_event_is_parked_or_replayed() {
    let cluster = Cluster::start(3, |_| {}).await;
    let follower = (cluster.leader().await + 1) % 3;
    let (client, mut groups) = (cluster.client(follower).await, groups(&cluster, follower).await);
    create(&client, boundary("orders")).await;
    create_group(&mut groups, v1::GroupDefinition { ack_timeout_ms: 100, max_attempts: 1, ..billing() })
        .await;
    save(&client, 0..1).await;
    let mut consumer = of_any(&cluster, &[follower], &open(1)).await;
    let late = [soon(&mut consumer).await];
    wait_until("it is parked", async || billing_now(&groups).await.parked == 1).await;
    // Until the group has heard that itself.
    while consumer.ack(&late[0]).await == Ok(SettleResult::Stale) {}
    for verdict in [ACK, nack(None), settle_request::Verdict::Extend(v1::Extend {})] {
        assert_eq!(consumer.settle(&late, verdict).await, Ok(vec![SettleResult::Parked]));
    }
    let replay = v1::ReplayParkedRequest {
        boundary: "orders".to_owned(),
        group: "billing".to_owned(),
        ..Default::default()
    };
    assert_eq!(client.replay_parked(replay).await.expect("replayed").replayed, 1);
    assert_eq!(consumer.ack(&late[0]).await, Ok(SettleResult::Stale));
    client.delete_group("orders", "billing").await.expect("deleted");
}

/// A mistyped command failed for every event until all were parked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_that_cannot_be_started_uses_up_no_attempt() {
    let (cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..billing() }).await;
    save(&client, 0..5).await;
    for (program, concurrency, code) in [("./no-such-program", "1", "127"), ("/dev/null", "8", "126")] {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidemark"));
        command.args([
            "consume",
            "-b",
            "orders",
            "-g",
            "billing",
            "--concurrency",
            concurrency,
            "--exec",
            program,
        ]);
        command.env("TIDEMARK_URL", cluster.address(0)).kill_on_drop(true);
        let output =
            tokio::time::timeout(PATIENCE, command.output()).await.expect("it ends").expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && said.contains(&format!("exit code {code}")), "{said}");
    }
    let mut consumer = Consumer::of_billing(&mut groups, 5).await;
    for _ in 0..5 {
        assert_eq!(soon(&mut consumer).await.attempt, 1);
    }
}

/// In `consume | mistyped`, every event that the consumer had asked for lost an attempt.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_that_could_not_be_printed_use_up_no_attempt() {
    let (cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..billing() }).await;
    save(&client, 0..5).await;
    let (reader, closed_pipe) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidemark"));
    command.args(["consume", "-b", "orders", "-g", "billing", "--url", &cluster.address(0)]);
    let ended = command.stdout(closed_pipe).kill_on_drop(true).status();
    tokio::time::timeout(PATIENCE, ended).await.expect("it ends").expect("it runs");
    let mut consumer = Consumer::of_billing(&mut groups, 5).await;
    for _ in 0..5 {
        assert_eq!(soon(&mut consumer).await.attempt, 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_consumer_had_goes_to_another_when_it_leaves_or_takes_too_long() {
    let (_cluster, client, mut groups) = one_node().await;
    save(&client, 0..1).await;
    // Long enough that only the disconnect can be what returns the event.
    create_group(&mut groups, v1::GroupDefinition { ack_timeout_ms: 600_000, ..billing() }).await;
    let mut gone = Consumer::of_billing(&mut groups, 1).await;
    assert_eq!(number(&gone.delivery().await.expect("delivered")), 0);
    let mut stays = Consumer::of_billing(&mut groups, 5).await;
    drop(gone);
    let delivery = stays.delivery().await.expect("delivered again");
    assert_eq!((number(&delivery), delivery.attempt), (0, 2));
    assert_eq!(stays.ack(&delivery).await, Ok(SettleResult::Done));

    let hasty = v1::GroupDefinition {
        name: "hasty".to_owned(),
        ack_timeout_ms: 300,
        shortest_backoff_ms: 1,
        ..billing()
    };
    create_group(&mut groups, hasty).await;
    let of_hasty = v1::ConsumeOpen { group: "hasty".to_owned(), ..open(1) };
    let mut slow = Consumer::open(&mut groups, of_hasty.clone()).await.expect("it is served");
    let late = slow.delivery().await.expect("delivered");
    let mut other = Consumer::open(&mut groups, of_hasty).await.expect("it is served");
    let taken = other.delivery().await.expect("delivered to the other one");
    assert!(taken.attempt > late.attempt);
    // A late consumer does not disturb the other, whether or not the other one is late by now, too.
    assert_ne!(slow.ack(&late).await, Ok(SettleResult::UnknownTag));
}

/// A leader that had lost the others went on sending heartbeats to its idle consumers. They never turned to the majority, and
/// got no event until the network was whole again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_consumer_is_sent_away_by_a_leader_without_a_quorum() {
    let (mut cluster, _client) = three_nodes().await;
    let leader = cluster.leader().await;
    let mut groups = groups(&cluster, leader).await;
    create_group(&mut groups, billing()).await;
    let mut consumer = Consumer::of_billing(&mut groups, 1).await;
    // After its first heartbeat the group has nothing left to propose.
    assert!(matches!(consumer.next().await, Ok(consume_response::Item::Heartbeat(_))));
    for follower in [leader + 1, leader + 2] {
        cluster.stop_node(follower % 3).await;
    }
    let ended = tokio::time::timeout(PATIENCE, consumer.delivery()).await.expect("its stream ends");
    assert!(matches!(ended, Err(ApiError::NoQuorum | ApiError::NotLeader { .. })), "{ended:?}");
}
