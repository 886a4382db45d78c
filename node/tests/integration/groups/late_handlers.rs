//! Handlers that run on after their deliveries were lost with a stream, or have timed out.

use settle_request::Verdict;

use super::{
    departures::{HOUR_MS, by_customer, unordered, until_consumers, until_timeouts, worker},
    setbacks::soon,
    *,
};

/// Lets a worker lose `count` events with its stream, and returns its next stream with their new tags.
async fn reconnected(groups: &mut GroupsClient<Channel>, count: u32) -> (Consumer, Vec<v1::Delivery>) {
    let mut broken = worker(groups, count).await;
    for _ in 0..count {
        soon(&mut broken).await;
    }
    drop(broken);
    until_consumers(groups, 0).await;
    until_timeouts(groups).await;
    // A verdict that overtakes the record of the loss is stale.
    wait_until("the loss is recorded", async || billing_now(groups).await.retrying == u64::from(count)).await;

    let mut next = worker(groups, 9).await;
    let mut lost = Vec::new();
    for _ in 0..count {
        lost.push(soon(&mut next).await);
    }
    assert!(lost.iter().all(|delivery| delivery.is_carried_over));
    (next, lost)
}

/// The worker was drained for a suspect that it could not get, so it got nothing for as long as that handler ran.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_gets_other_events_while_it_still_handles_a_suspect() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, by_customer(1_000)).await;
    save(&client, [0]).await;
    let (mut next, _running) = reconnected(&mut groups, 1).await;
    save(&client, [1]).await;
    assert_eq!(number(&soon(&mut next).await), 1);
}

/// Only an acknowledgement counted, so the handler ran again at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_verdict_parks_an_event_or_delays_it() {
    // With one attempt, the loss of several events is excused and not counted.
    for max_attempts in [1, 5] {
        let (_cluster, client, mut groups) = one_node().await;
        create_group(&mut groups, v1::GroupDefinition { max_attempts, ..unordered(HOUR_MS) }).await;
        save(&client, 0..3).await;
        let (mut next, lost) = reconnected(&mut groups, 3).await;

        let later = v1::Nack { delay_ms: Some(HOUR_MS), ..Default::default() };
        let verdicts = [Verdict::Ack(v1::Ack {}), Verdict::Park(v1::Park::default()), Verdict::Nack(later)];
        for (delivery, verdict) in lost.into_iter().zip(verdicts) {
            assert_eq!(next.settle(&[delivery], verdict).await, Ok(vec![SettleResult::Done]));
        }
        save(&client, [3]).await;
        assert_eq!(number(&soon(&mut next).await), 3, "none of the others comes again");
        assert_eq!(billing_now(&groups).await.parked, 1);
    }
}

/// The event on the new stream looked alone, and was parked when the handler of the other stream crashed the process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_on_another_stream_of_the_worker_is_company() {
    for is_leaving in [false, true] {
        let (_cluster, client, mut groups) = one_node().await;
        create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..unordered(HOUR_MS) }).await;
        save(&client, [0]).await;
        let mut earlier = worker(&mut groups, 1).await;
        soon(&mut earlier).await;
        if is_leaving {
            earlier.settle(&[v1::Delivery::default()], Verdict::Release(v1::Release {})).await.unwrap();
        }
        let mut later = worker(&mut groups, 1).await;
        save(&client, [1]).await;
        while soon(&mut later).await.is_carried_over {}
        drop(later);
        until_consumers(&groups, usize::from(is_leaving)).await;
        drop(earlier);

        let mut other = Consumer::of_billing(&mut groups, 9).await;
        for _ in 0..2 {
            let delivery = soon(&mut other).await;
            assert_eq!(other.ack(&delivery).await, Ok(SettleResult::Done));
        }
    }
}

/// It returned the new tag of a lost delivery as an event without data, which the application then acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_consumer_gets_every_event_with_its_data() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, unordered(HOUR_MS)).await;
    save(&client, [0]).await;
    for _ in 0..2 {
        let mut consumer = client.consume(v1::ConsumeOpen { worker_id: "the same".into(), ..open(1) });
        assert!(!consumer.next().await.unwrap().event.data.is_empty());
    }
}
