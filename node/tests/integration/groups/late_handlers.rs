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

    let mut next = worker(groups, 9).await;
    let mut lost = Vec::new();
    for _ in 0..count {
        lost.push(soon(&mut next).await);
    }
    assert!(lost.iter().all(|delivery| delivery.is_carried_over));
    (next, lost)
}

/// Any release takes a stream's credit away, even that of an unknown tag.
async fn start_leaving(stream: &mut Consumer) {
    let nothing = [v1::Delivery::default()];
    stream.settle(&nothing, Verdict::Release(v1::Release {})).await.expect("it is answered");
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
            start_leaving(&mut earlier).await;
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

/// Only the first four suspects were offered, although the only worker could get none of them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suspects_that_a_worker_still_handles_hold_up_no_other() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { ordered_by: "number".to_owned(), ..unordered(1_000) })
        .await;
    save(&client, 0..5).await;
    let (mut next, lost) = reconnected(&mut groups, 5).await;
    let at_once = v1::Nack { delay_ms: Some(0), ..Default::default() };
    next.settle(&lost[4..], Verdict::Nack(at_once)).await.unwrap();
    assert_eq!(number(&soon(&mut next).await), 4);
}

/// The stale handler's failure ended the hour's delay that a later consumer had asked for.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_verdict_is_stale_once_another_consumer_has_had_the_event() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, unordered(HOUR_MS)).await;
    save(&client, [0]).await;
    let (mut next, lost) = reconnected(&mut groups, 1).await;
    let mut other = Consumer::of_billing(&mut groups, 1).await;
    let again = soon(&mut other).await;
    let later = v1::Nack { keeps_attempt: true, delay_ms: Some(HOUR_MS), ..Default::default() };
    other.settle(&[again], Verdict::Nack(later)).await.unwrap();
    assert_eq!(next.settle(&lost, Verdict::Park(v1::Park::default())).await, Ok(vec![SettleResult::Stale]));
}

/// A verdict was stale for as long as the record of the timeout was on its way into the log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_verdict_counts_at_every_moment_around_the_timeout() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, unordered(1_000)).await;
    save(&client, 0..40).await;
    let mut slow = worker(&mut groups, 40).await;
    let mut deliveries = Vec::new();
    for _ in 0..40 {
        deliveries.push(soon(&mut slow).await);
    }
    tokio::time::sleep(Duration::from_millis(950)).await;
    for delivery in deliveries {
        let answer = slow.settle(&[delivery], Verdict::Park(v1::Park::default())).await;
        assert_eq!(answer, Ok(vec![SettleResult::Done]));
    }
}

/// The handler of the leaving stream was forgotten if both streams broke.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_owes_its_verdict_on_an_event_of_a_leaving_stream() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, unordered(HOUR_MS)).await;
    save(&client, [0]).await;
    let mut leaving = worker(&mut groups, 1).await;
    soon(&mut leaving).await;
    start_leaving(&mut leaving).await;
    let later = worker(&mut groups, 1).await;
    until_consumers(&groups, 2).await;
    drop(later);
    until_consumers(&groups, 1).await;
    drop(leaving);
    until_consumers(&groups, 0).await;

    let mut next = worker(&mut groups, 1).await;
    let lost = soon(&mut next).await;
    assert_eq!((lost.is_carried_over, lost.attempt), (true, 1));
    assert_eq!(next.ack(&lost).await, Ok(SettleResult::Done));
}

/// The event of the leaving stream passed to the next one, whose own event had timed out, and looked alone there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_passes_to_a_blocked_stream_is_not_parked() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 1, ..unordered(2_000) }).await;
    save(&client, [0]).await;
    let mut leaving = worker(&mut groups, 1).await;
    let sound = soon(&mut leaving).await;
    start_leaving(&mut leaving).await;
    let mut blocked = worker(&mut groups, 1).await;
    save(&client, [1]).await;
    soon(&mut blocked).await;
    // The blocking event is to time out first.
    tokio::time::sleep(Duration::from_millis(200)).await;
    leaving.settle(&[sound], Verdict::Extend(v1::Extend {})).await.unwrap();

    until_timeouts(&groups).await;
    wait_until("both wait for another attempt", async || billing_now(&groups).await.retrying == 2).await;
}
