//! Tests consumers against mock nodes.

use std::time::Duration;

use futures::future::join_all;
use tidemark_client::v1::consume_request::Item as Asked;
use tidemark_client::v1::settle_request::Verdict;
use tidemark_client::v1::{Ack, ConsumeOpen, Event, Extend, GroupDefinition, Nack, Park, SettleResult};
use tidemark_client::{ApiError, Client, Consumer, Delivery, Error, Options, SettleError, Settled};

use crate::mock::groups::numbers;
use crate::mock::{Node, Served, at, broken, client, client_of, events, node, options, two_nodes};

fn open(credit: u32) -> ConsumeOpen {
    ConsumeOpen { boundary: "orders".to_owned(), group: "billing".to_owned(), credit, ..Default::default() }
}

/// Lets the consumer come to a node, which has nothing for it yet.
async fn served(node: &Node, consumer: &mut Consumer) -> Served {
    tokio::select! {
        biased;
        taken = consumer.next() => panic!("nothing was delivered, and this came: {taken:?}"),
        served = node.consumer() => served,
    }
}

async fn take(consumer: &mut Consumer, count: usize) -> Vec<Delivery> {
    let mut taken = Vec::new();
    while taken.len() < count {
        taken.push(consumer.next().await.unwrap());
    }
    taken
}

fn events_of(taken: &[Delivery]) -> Vec<Event> {
    taken.iter().map(|taken| taken.event.clone()).collect()
}

fn gone() -> ApiError {
    ApiError::NotFound { what: "group \"billing\"".to_owned() }
}

#[tokio::test]
async fn events_come_in_order_and_each_uses_credit_up() {
    let node = node();
    let mut consumer = client(&node).consume(open(3));
    let mut served = served(&node, &mut consumer).await;
    assert_eq!(served.open, open(3));
    served.start(0);
    served.deliver(1, [1, 2]);
    served.deliver(2, [3]);
    let taken = take(&mut consumer, 3).await;
    assert_eq!(events_of(&taken), events([1, 2, 3]));
    assert_eq!(taken.iter().map(|taken| taken.attempt).collect::<Vec<_>>(), [1, 1, 2]);
    assert_eq!(taken[0].ack_timeout(), Duration::from_secs(30));
    assert_eq!(consumer.credit(), 0);

    consumer.add_credit(2);
    assert_eq!(consumer.credit(), 2);
    assert_eq!(served.asked().await, Asked::Credit(2));
}

#[tokio::test]
async fn a_node_that_sends_more_than_it_was_asked_for_is_left() {
    let node = node();
    let mut consumer = client(&node).consume(open(2));
    let first = served(&node, &mut consumer).await;
    first.start(0);
    first.deliver(1, [1, 2, 3]);
    let second = served(&node, &mut consumer).await;
    assert_eq!(second.open.credit, 2);
    second.start(0);
    second.deliver(2, [1, 2]);
    assert_eq!(events_of(&take(&mut consumer, 2).await), events([1, 2]));
}

#[tokio::test]
async fn each_settlement_gets_its_own_result_whatever_the_order_of_the_answers() {
    let node = node();
    let mut consumer = client(&node).consume(open(6));
    let mut served = served(&node, &mut consumer).await;
    served.start(0);
    served.deliver(1, 1..=6);
    let taken = take(&mut consumer, 6).await;

    let node_settles = async {
        let mut requests = Vec::new();
        while requests.len() < 6 {
            requests.push(served.unsettled().await);
        }
        let verdicts: Vec<_> =
            requests.iter().map(|request| (numbers(request), request.verdict.clone().unwrap())).collect();
        let (nack, park) =
            (|delay_ms| Nack { delay_ms, reason: "no".to_owned(), ..Default::default() }, "look".to_owned());
        let expected = [
            (vec![1], Verdict::Ack(Ack {})),
            (vec![2], Verdict::Nack(nack(None))),
            (vec![3], Verdict::Nack(nack(Some(1_500)))),
            (vec![4], Verdict::Extend(Extend {})),
            (vec![5], Verdict::Park(Park { reason: park })),
            (vec![6], Verdict::Ack(Ack {})),
        ];
        assert_eq!(verdicts, expected);
        let results = [
            SettleResult::Done,
            SettleResult::Parked,
            SettleResult::Stale,
            SettleResult::UnknownTag,
            SettleResult::GroupGone,
            SettleResult::UnknownOutcome,
        ];
        for (request, result) in requests.iter().zip(results).rev() {
            served.confirm(request, result);
        }
    };
    let settled = async {
        tokio::join!(
            taken[0].ack(),
            taken[1].nack("no"),
            taken[2].nack_after(Duration::from_millis(1_500), "no"),
            taken[3].extend(),
            taken[4].park("look"),
            taken[5].ack(),
        )
    };
    let (settled, ()) = tokio::join!(settled, node_settles);
    let expected = (
        Ok(Settled::Done),
        Ok(Settled::Parked),
        Err(SettleError::Stale),
        Err(SettleError::UnknownTag),
        Err(SettleError::GroupGone),
        Err(SettleError::OutcomeUnknown),
    );
    assert_eq!(settled, expected);
}

#[tokio::test]
async fn what_waits_to_be_settled_goes_in_one_message() {
    let node = node();
    let mut consumer = client(&node).consume(open(20));
    let mut served = served(&node, &mut consumer).await;
    served.start(0);
    served.deliver(1, 1..=20);
    let taken = take(&mut consumer, 20).await;
    // All of them are queued before the transport runs, because this test has one thread.
    let (settled, request) = tokio::join!(join_all(taken.iter().map(Delivery::ack)), async {
        let request = served.unsettled().await;
        served.confirm(&request, SettleResult::Done);
        request
    });
    assert_eq!(numbers(&request), (1..=20).collect::<Vec<_>>());
    assert_eq!(settled, [Ok(Settled::Done); 20]);
}

#[tokio::test]
async fn what_was_not_settled_when_a_stream_broke_comes_again_over_another_one() {
    let (one, two) = two_nodes();
    let mut consumer = client_of(&one, &two).await.consume(open(3));
    let mut first = served(&one, &mut consumer).await;
    first.start(0);
    first.deliver(1, [1, 2, 3]);
    let taken = take(&mut consumer, 2).await;

    // One settlement is on its way when the stream breaks, the other one is asked for afterwards.
    let (settled, ()) = tokio::join!(taken[0].ack(), async {
        assert_eq!(numbers(&first.unsettled().await), [1]);
        first.fail(broken());
    });
    assert_eq!(settled, Err(SettleError::OutcomeUnknown));
    assert_eq!(taken[1].ack().await, Err(SettleError::OutcomeUnknown));

    // The third event had arrived and was not taken: its credit is still there.
    let mut second = served(&two, &mut consumer).await;
    assert_eq!(second.open, open(1));
    second.start(0);
    consumer.add_credit(2);
    second.until_credit(3).await;
    second.deliver(2, [1, 2, 3]);
    let taken = take(&mut consumer, 3).await;
    assert_eq!(events_of(&taken), events([1, 2, 3]));
    let (settled, _) = tokio::join!(taken[0].ack(), second.settle(1));
    assert_eq!(settled, Ok(Settled::Done));
}

#[tokio::test]
async fn a_consumer_whose_node_is_killed_goes_on_at_another_one() {
    let (mut one, two) = two_nodes();
    let mut consumer = client_of(&one, &two).await.consume(open(1));
    let first = served(&one, &mut consumer).await;
    first.start(0);
    one.kill();
    let second = served(&two, &mut consumer).await;
    second.start(0);
    second.deliver(1, [1]);
    assert_eq!(events_of(&take(&mut consumer, 1).await), events([1]));
}

#[tokio::test]
async fn a_node_that_gives_no_sign_of_life_is_left() {
    let (one, two) = two_nodes();
    let mut consumer = client_of(&one, &two).await.consume(open(2));
    let first = served(&one, &mut consumer).await;
    first.start(0);
    first.deliver(1, [1]);
    take(&mut consumer, 1).await;
    // Three heartbeats are missing. Nothing else in this test has a limit that is near.
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(31)).await;
    tokio::time::resume();
    assert_eq!(served(&two, &mut consumer).await.open, open(1));
}

#[tokio::test]
async fn a_final_refusal_ends_a_consumer_and_it_can_try_again() {
    let node = node();
    let mut consumer = client(&node).consume(open(1));
    served(&node, &mut consumer).await.fail(gone());
    assert_eq!(consumer.next().await.unwrap_err(), Error::Api(gone()));
    let second = served(&node, &mut consumer).await;
    second.start(0);
    second.deliver(1, [1]);
    assert_eq!(events_of(&take(&mut consumer, 1).await), events([1]));
}

#[tokio::test]
async fn a_group_that_was_there_is_not_created_again() {
    let node = node();
    let create = GroupDefinition { name: "billing".to_owned(), ..Default::default() };
    let open = ConsumeOpen { create: Some(create), ..open(1) };
    let mut consumer = client(&node).consume(open.clone());
    let first = served(&node, &mut consumer).await;
    assert_eq!(first.open, open);
    // The node has not said that the group is there, so the next one is to create it, too.
    first.fail(broken());
    let second = served(&node, &mut consumer).await;
    assert_eq!(second.open, open);
    second.start(0);
    second.deliver(1, [1]);
    take(&mut consumer, 1).await;
    second.fail(broken());
    assert_eq!(served(&node, &mut consumer).await.open.create, None);
}

#[tokio::test]
async fn a_consumer_without_a_group_continues_after_what_it_took_and_settles_nothing() {
    let node = node();
    let fan_out = ConsumeOpen { group: String::new(), ..open(3) };
    let mut consumer = client(&node).consume(fan_out.clone());
    let first = served(&node, &mut consumer).await;
    assert_eq!(first.open, fan_out);
    first.start(0);
    first.deliver(1, [11, 12]);
    let taken = take(&mut consumer, 2).await;
    assert_eq!(taken[0].ack().await, Ok(Settled::Done));
    first.fail(broken());
    let resumed = ConsumeOpen { credit: 1, after_position: Some(at(12)), ..fan_out };
    assert_eq!(served(&node, &mut consumer).await.open, resumed);
}

#[tokio::test]
async fn a_consumer_that_no_node_takes_is_told_so_and_a_dropped_one_leaves() {
    let mut dead = node();
    dead.kill();
    let impatient = Options { request_timeout: Duration::from_millis(50), ..options(&dead.address) };
    let mut consumer = Client::connect_lazy(impatient).unwrap().consume(open(1));
    assert!(matches!(consumer.next().await, Err(Error::Unavailable { last: Some(_) })));

    let node = node();
    let mut consumer = client(&node).consume(open(1));
    let first = served(&node, &mut consumer).await;
    first.start(0);
    drop(consumer);
    first.until_left().await;
}

#[tokio::test]
async fn a_consumer_that_stops_releases_only_what_was_not_taken() {
    let node = node();
    let mut consumer = client(&node).consume(open(3));
    let mut served = served(&node, &mut consumer).await;
    served.start_with_releases();
    served.deliver(1, [1, 2, 3]);
    take(&mut consumer, 1).await;
    let ((), settled) = tokio::join!(consumer.stop(), served.settle(2));
    assert_eq!(settled, [2, 3].map(|number| (number, Verdict::Release(Default::default()))));
}

#[tokio::test]
async fn an_idle_stream_that_has_worked_renews_the_retries() {
    let node = node();
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "t").unwrap();
    let credentials = Some(tidemark_client::Credentials::token_file(token.path()));
    let mut consumer =
        Client::connect_lazy(Options { credentials, ..options(&node.address) }).unwrap().consume(open(1));
    // Credentials are renewed once for each series of failures.
    for _ in 0..2 {
        let served = served(&node, &mut consumer).await;
        served.start(0);
        tokio::time::sleep(Duration::from_secs(2)).await;
        served.fail(ApiError::Unauthenticated { why: "the token has expired".to_owned() });
    }
    served(&node, &mut consumer).await;
}
