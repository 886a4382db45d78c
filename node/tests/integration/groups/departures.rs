//! What becomes of the events of a consumer whose stream ends.

use tidemark_client::Summary;

use super::{setbacks::soon, *};

pub(super) const HOUR_MS: u64 = 3_600_000;

pub(super) fn unordered(ack_timeout_ms: u64) -> v1::GroupDefinition {
    v1::GroupDefinition { ack_timeout_ms, ..billing() }
}

pub(super) fn by_customer(ack_timeout_ms: u64) -> v1::GroupDefinition {
    v1::GroupDefinition { ordered_by: "customer".to_owned(), ack_timeout_ms, ..billing() }
}

pub(super) async fn worker(groups: &mut GroupsClient<Channel>, credit: u32) -> Consumer {
    let open = v1::ConsumeOpen { worker_id: "the same worker".into(), ..open(credit) };
    Consumer::open(groups, open).await.expect("it is served")
}

pub(super) async fn until_consumers(groups: &GroupsClient<Channel>, count: usize) {
    wait_until("the stream has ended", async || billing_now(groups).await.consumers.len() == count).await;
}

/// A reset connection gave the value to another worker while the first one's handler ran.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_stays_held_after_its_stream_and_its_worker_settles_it_over_the_next() {
    let (cluster, client) = three_nodes().await;
    let leader = cluster.leader().await;
    let mut direct = groups(&cluster, leader).await;
    let mut forwarded = groups(&cluster, (leader + 1) % 3).await;
    create_group(&mut direct, by_customer(HOUR_MS)).await;
    save(&client, [0, 3]).await;
    let mut first = worker(&mut forwarded, 1).await;
    assert_eq!(number(&first.delivery().await.unwrap()), 0);
    // Not even its wish to stop frees the value.
    let nothing = [v1::Delivery::default()];
    first.settle(&nothing, settle_request::Verdict::Release(v1::Release {})).await.unwrap();
    drop(first);
    until_consumers(&direct, 0).await;

    let mut other = Consumer::of_billing(&mut direct, 9).await;
    save(&client, [1]).await;
    assert_eq!(number(&other.delivery().await.unwrap()), 1, "only another value is delivered");

    let mut second = worker(&mut direct, 0).await;
    let returned = second.delivery().await.unwrap();
    assert_eq!((returned.is_carried_over, returned.attempt), (true, 1));
    assert_eq!(second.ack(&returned).await, Ok(SettleResult::Done));
    assert_eq!(number(&other.delivery().await.unwrap()), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_connects_again_replaces_a_stream_that_the_node_still_has() {
    for definition in [unordered(HOUR_MS), by_customer(HOUR_MS)] {
        let (_cluster, client, mut groups) = one_node().await;
        create_group(&mut groups, definition).await;
        save(&client, [0, 1]).await;
        let mut silent = worker(&mut groups, 1).await;
        assert_eq!(number(&silent.delivery().await.unwrap()), 0);
        let mut again = worker(&mut groups, 1).await;
        let returned = soon(&mut again).await;
        assert!(returned.is_carried_over);
        assert!(silent.delivery().await.is_err());
        assert_eq!(again.ack(&returned).await, Ok(SettleResult::Done));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_whose_consumer_stays_away_times_out() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, by_customer(1_000)).await;
    save(&client, [0]).await;
    let began = std::time::Instant::now();
    Consumer::of_billing(&mut groups, 1).await.delivery().await.unwrap();
    let again = Consumer::of_billing(&mut groups, 1).await.delivery().await.unwrap();
    assert_eq!((number(&again), again.attempt), (0, 2));
    assert!(began.elapsed() >= Duration::from_millis(900));
}

/// All events of the worker were delivered together after each crash, and were parked together.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_event_that_crashes_its_consumer_is_parked() {
    for max_attempts in [1, 3] {
        let (_cluster, client, mut groups) = one_node().await;
        create_group(&mut groups, v1::GroupDefinition { max_attempts, ack_timeout_ms: HOUR_MS, ..billing() })
            .await;
        save(&client, 0..8).await;
        let mut crashing = Consumer::of_billing(&mut groups, 8).await;
        for _ in 0..8 {
            crashing.delivery().await.unwrap();
        }
        drop(crashing);

        let mut handled = Vec::new();
        let mut consumer = Consumer::of_billing(&mut groups, 8).await;
        while handled.len() < 7 {
            let delivery = consumer.delivery().await.unwrap();
            assert!(consumer.deliveries.is_empty(), "it comes alone");
            if number(&delivery) == 2 {
                drop(consumer);
                consumer = Consumer::of_billing(&mut groups, 8).await;
            } else {
                assert_eq!(consumer.ack(&delivery).await, Ok(SettleResult::Done));
                handled.push(number(&delivery));
            }
        }
        drop(consumer);
        wait_until("the last attempt has failed", async || {
            let mut consumer = Consumer::of_billing(&mut groups.clone(), 8).await;
            let _ = tokio::time::timeout(Duration::from_millis(100), consumer.delivery()).await;
            billing_now(&groups).await.parked > 0
        })
        .await;
        assert_eq!(billing_now(&groups).await.parked, 1);
    }
}

/// The worker's return cleared all events of suspicion, so they came together again, and none was ever handled or parked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_breaks_each_stream_of_its_worker_comes_alone_in_the_end() {
    let give_back = v1::Nack { keeps_attempt: true, delay_ms: Some(0), ..Default::default() };
    for definition in [unordered(HOUR_MS), by_customer(HOUR_MS)] {
        let (_cluster, client, mut groups) = one_node().await;
        create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..definition }).await;
        save(&client, 0..2).await;
        // Twice, both events are on a stream that breaks.
        for _ in 0..2 {
            let mut stream = worker(&mut groups, 2).await;
            let mut arrived = 0;
            while arrived < 2 {
                let delivery = soon(&mut stream).await;
                if delivery.is_carried_over {
                    stream
                        .settle(&[delivery], settle_request::Verdict::Nack(give_back.clone()))
                        .await
                        .unwrap();
                } else {
                    arrived += 1;
                }
            }
            drop(stream);
            until_consumers(&groups, 0).await;
        }

        let mut stream = worker(&mut groups, 2).await;
        let mut handled = 0;
        while handled < 2 {
            let delivery = soon(&mut stream).await;
            if delivery.is_carried_over {
                stream.settle(&[delivery], settle_request::Verdict::Nack(give_back.clone())).await.unwrap();
                continue;
            }
            let consumers = billing_now(&groups).await.consumers;
            assert_eq!(consumers[0].in_flight, 1, "it comes alone");
            assert_eq!(stream.ack(&delivery).await, Ok(SettleResult::Done));
            handled += 1;
        }
    }
}

/// The hung worker looked idle, so each event had its last attempt "alone" there, and was parked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_that_hangs_on_one_of_several_events_gets_none_parked() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ack_timeout_ms: 1_000, ..billing() })
        .await;
    save(&client, 0..2).await;
    let mut hung = Consumer::of_billing(&mut groups, 5).await;
    for _ in 0..5 {
        soon(&mut hung).await;
    }
    assert_eq!(billing_now(&groups).await.parked, 0);
}

pub(super) async fn until_timeouts(groups: &GroupsClient<Channel>) {
    wait_until("none is held", async || billing_now(groups).await.in_flight == 0).await;
}

pub(super) async fn until_parked(groups: &GroupsClient<Channel>, count: u64) {
    wait_until("it is parked", async || billing_now(groups).await.parked == count).await;
}

async fn say(worker: &mut Consumer, delivery: &v1::Delivery, verdict: settle_request::Verdict) {
    worker.settle(std::slice::from_ref(delivery), verdict).await.expect("it is answered");
}

const MORE_TIME: settle_request::Verdict = settle_request::Verdict::Extend(v1::Extend {});

/// A worker woke up to copies of the events that had blocked it, and each excused the other again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_last_attempt_waits_for_the_verdicts_on_all_events_that_have_timed_out_at_a_worker() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ack_timeout_ms: 1_000, ..billing() })
        .await;
    save(&client, 0..2).await;
    let mut waking = worker(&mut groups, 9).await;
    let first = soon(&mut waking).await;
    let second = soon(&mut waking).await;
    until_timeouts(&groups).await;

    let failure = || settle_request::Verdict::Nack(v1::Nack::default());
    say(&mut waking, &first, failure()).await;
    say(&mut waking, &second, MORE_TIME).await;
    let early = tokio::time::timeout(Duration::from_millis(300), waking.delivery()).await;
    assert!(early.is_err(), "the second handler still runs");

    say(&mut waking, &second, failure()).await;
    assert_eq!(number(&soon(&mut waking).await), 0);
    wait_until("it is parked for its own timeout", async || billing_now(&groups).await.parked == 1).await;
    assert_eq!(billing_now(&groups).await.delivered, 3);
}

/// A handler blocked its worker again after it had asked for more time, also over a new stream. The next event was parked for that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_is_parked_for_a_timeout_while_an_earlier_handler_of_its_worker_runs_late() {
    for reconnects in [false, true] {
        let (_cluster, client, mut groups) = one_node().await;
        create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..by_customer(1_000) }).await;
        save(&client, [0]).await;
        let mut waking = worker(&mut groups, 9).await;
        let mut blocking = soon(&mut waking).await;
        if reconnects {
            waking = worker(&mut groups, 9).await;
            blocking = soon(&mut waking).await;
        }
        until_parked(&groups, 1).await;
        say(&mut waking, &blocking, MORE_TIME).await;

        save(&client, [1]).await;
        let innocent = soon(&mut waking).await;
        until_timeouts(&groups).await;
        assert_eq!(waking.ack(&innocent).await, Ok(SettleResult::Done), "reconnects: {reconnects}");
        assert_eq!(billing_now(&groups).await.parked, 1);
    }
}

/// The node forgot a handler with its stream. When that handler blocked its worker, the event on the next stream was parked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_is_parked_while_a_handler_of_an_earlier_stream_runs() {
    for definition in [unordered(1_000), by_customer(1_000)] {
        for ending in ["after the timeout", "before the timeout", "unnoticed"] {
            let (_cluster, client, mut groups) = one_node().await;
            create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..definition.clone() }).await;
            save(&client, [0]).await;
            let mut earlier = worker(&mut groups, 1).await;
            soon(&mut earlier).await;
            if ending == "before the timeout" {
                drop(earlier);
                until_parked(&groups, 1).await;
            } else {
                until_parked(&groups, 1).await;
                if ending == "after the timeout" {
                    drop(earlier);
                    until_consumers(&groups, 0).await;
                }
            }

            let mut later = worker(&mut groups, 9).await;
            let blocking = soon(&mut later).await;
            assert_eq!((blocking.is_carried_over, blocking.attempt), (true, 1), "{ending}");
            save(&client, [1]).await;
            soon(&mut later).await;
            until_timeouts(&groups).await;
            assert_eq!(billing_now(&groups).await.parked, 1, "{ending}");
        }
    }
}

/// The verdict on an event of an earlier stream ends the excuse, so that an event that blocks its worker is still parked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_is_parked_for_its_timeout_after_the_handler_of_an_earlier_stream_has_ended() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ack_timeout_ms: 1_000, ..billing() })
        .await;
    save(&client, [0]).await;
    soon(&mut worker(&mut groups, 1).await).await;
    until_parked(&groups, 1).await;

    let mut later = worker(&mut groups, 9).await;
    let ended = soon(&mut later).await;
    say(&mut later, &ended, settle_request::Verdict::Nack(v1::Nack::default())).await;
    save(&client, [1]).await;
    soon(&mut later).await;
    until_parked(&groups, 2).await;
}

/// The value timed out on the lost stream, and went to another worker while its handler ran.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_worker_keeps_its_value_if_only_it_has_noticed_the_end_of_its_stream() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, by_customer(3_000)).await;
    save(&client, [0]).await;
    let mut lost = worker(&mut groups, 1).await;
    soon(&mut lost).await;
    let nothing = [v1::Delivery::default()];
    lost.settle(&nothing, settle_request::Verdict::Release(v1::Release {})).await.unwrap();

    let mut next = worker(&mut groups, 0).await;
    let returned = soon(&mut next).await;
    assert_eq!((returned.is_carried_over, returned.attempt), (true, 1));
}

/// After another worker's crash, the whole group stood still for as long as one handler ran.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_handler_holds_up_neither_a_suspect_nor_later_events() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, unordered(HOUR_MS)).await;
    save(&client, [0]).await;
    let mut crashing = Consumer::of_billing(&mut groups, 1).await;
    crashing.delivery().await.unwrap();
    let mut surviving = Consumer::of_billing(&mut groups, 9).await;
    save(&client, [1]).await;
    let long = surviving.delivery().await.unwrap();
    drop(crashing);
    until_consumers(&groups, 1).await;

    let more_time = || settle_request::Verdict::Extend(v1::Extend {});
    surviving.settle(&[long], more_time()).await.unwrap();
    let suspect = soon(&mut surviving).await;
    assert_eq!((number(&suspect), suspect.attempt), (0, 2));
    surviving.settle(&[suspect], more_time()).await.unwrap();
    save(&client, [2]).await;
    assert_eq!(number(&soon(&mut surviving).await), 2);
}

/// A reset connection made suspects of all events, so that a long handler held up all others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_events_of_a_worker_that_comes_back_are_no_suspects() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, unordered(HOUR_MS)).await;
    save(&client, 0..2).await;
    let mut broken = worker(&mut groups, 2).await;
    for _ in 0..2 {
        assert_eq!(soon(&mut broken).await.attempt, 1);
    }
    drop(broken);
    until_consumers(&groups, 0).await;

    let mut next = worker(&mut groups, 2).await;
    let lost = [soon(&mut next).await, soon(&mut next).await];
    assert!(lost.iter().all(|delivery| delivery.is_carried_over));
    next.settle(&lost, settle_request::Verdict::Nack(v1::Nack::default())).await.unwrap();
    for _ in 0..2 {
        assert_eq!(soon(&mut next).await.attempt, 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_worker_gives_an_ordered_event_back_only_when_its_handler_has_ended() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, by_customer(HOUR_MS)).await;
    save(&client, [0]).await;
    let (begun, mut has_begun) = mpsc::unbounded_channel();
    let has_ended = Arc::new(Mutex::new(false));
    let ended = Arc::clone(&has_ended);
    let stopping = client.worker("orders", "billing").grace(Duration::ZERO);
    let running =
        tokio::spawn(stopping.stop_when(async move { _ = has_begun.recv().await }).run(move |_| {
            let (begun, ended) = (begun.clone(), Arc::clone(&ended));
            async move {
                tokio::task::block_in_place(|| {
                    begun.send(()).unwrap();
                    std::thread::sleep(Duration::from_millis(500));
                });
                *ended.lock() = true;
                Ok(())
            }
        }));
    wait_until("it is delivered", async || billing_now(&groups).await.delivered > 0).await;
    let again = Consumer::of_billing(&mut groups, 1).await.delivery().await.unwrap();
    assert!(*has_ended.lock());
    assert_eq!(again.attempt, 1);
    assert_eq!(running.await.unwrap().unwrap(), Summary { given_back: 1, ..Summary::default() });
}
