//! Consumer groups on real nodes, over the wire: every event is settled once, whatever happens to consumers and leaders.

mod departures;
mod late_handlers;
mod restarts;
mod retention;
mod setbacks;
mod sizes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_proto::{
    ApiError,
    v1::{
        self, SettleResult, consume_request, consume_response, groups_client::GroupsClient, settle_request,
    },
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Streaming, transport::Channel};

use crate::support::{Cluster, PATIENCE, boundary, create, wait_until};

const START: v1::Position = v1::Position { commit_position: 0, prepare_position: 0 };

async fn groups(cluster: &Cluster, index: usize) -> GroupsClient<Channel> {
    let address = format!("http://{}", cluster.address(index));
    GroupsClient::connect(address).await.expect("the node answers")
}

async fn save(client: &Client, numbers: impl IntoIterator<Item = usize>) {
    for number in numbers {
        let data = format!(r#"{{"number":{number},"customer":"c{}"}}"#, number % 3);
        let event = EventToSave::new("Ordered", data).event_id(number.to_string());
        let request = SaveRequest::new("orders").event(event).idempotency_key(number.to_string());
        client.save(request).await.expect("saved");
    }
}

fn billing() -> v1::GroupDefinition {
    v1::GroupDefinition { name: "billing".to_owned(), ..Default::default() }
}

async fn create_group(groups: &mut GroupsClient<Channel>, definition: v1::GroupDefinition) -> v1::Group {
    let request = v1::CreateGroupRequest {
        boundary: "orders".to_owned(),
        definition: Some(definition),
        after_position: Some(START),
        confirm: false,
    };
    groups.create_group(request).await.expect("created").into_inner().group.expect("described")
}

async fn billing_now(groups: &GroupsClient<Channel>) -> v1::Group {
    let request =
        v1::GetGroupRequest { boundary: "orders".to_owned(), name: "billing".to_owned(), consistency: None };
    groups.clone().get_group(request).await.expect("it is there").into_inner().group.expect("described")
}

/// A consumer that does as it is told.
struct Consumer {
    requests: mpsc::UnboundedSender<v1::ConsumeRequest>,
    responses: Streaming<v1::ConsumeResponse>,
    started: v1::ConsumeStarted,
    last_request: u64,
    /// What came while something else was waited for.
    deliveries: Vec<v1::Delivery>,
}

impl Consumer {
    async fn open(groups: &mut GroupsClient<Channel>, open: v1::ConsumeOpen) -> Result<Self, ApiError> {
        let (requests, queued) = mpsc::unbounded_channel();
        let first = v1::ConsumeRequest { item: Some(consume_request::Item::Open(open)) };
        requests.send(first).expect("the stream is here");
        let responses = groups.consume(UnboundedReceiverStream::new(queued)).await.map_err(ApiError::from)?;
        let mut consumer = Self {
            requests,
            responses: responses.into_inner(),
            started: v1::ConsumeStarted::default(),
            last_request: 0,
            deliveries: Vec::new(),
        };
        match consumer.next().await? {
            consume_response::Item::Started(started) => consumer.started = started,
            other => panic!("{other:?}"),
        }
        Ok(consumer)
    }

    async fn of_billing(groups: &mut GroupsClient<Channel>, credit: u32) -> Self {
        Self::open(groups, open(credit)).await.expect("it is served")
    }

    async fn next(&mut self) -> Result<consume_response::Item, ApiError> {
        let next = tokio::time::timeout(PATIENCE, self.responses.message()).await;
        let next = next.expect("something comes in time").map_err(ApiError::from)?;
        // A node that is gone ends the stream without a word, and HTTP/2 takes that for an end like any other.
        let cut = || ApiError::Transport { code: tonic::Code::Unavailable, message: "cut".to_owned() };
        Ok(next.ok_or_else(cut)?.item.expect("it says something"))
    }

    fn say(&self, item: consume_request::Item) {
        // If the stream has ended, the next answer says why.
        let _ = self.requests.send(v1::ConsumeRequest { item: Some(item) });
    }

    async fn delivery(&mut self) -> Result<v1::Delivery, ApiError> {
        while self.deliveries.is_empty() {
            if let consume_response::Item::Deliveries(batch) = self.next().await? {
                self.deliveries.extend(batch.deliveries);
            }
        }
        Ok(self.deliveries.remove(0))
    }

    async fn settle(
        &mut self,
        deliveries: &[v1::Delivery],
        verdict: settle_request::Verdict,
    ) -> Result<Vec<SettleResult>, ApiError> {
        let tags = deliveries.iter().map(|delivery| v1::DeliveryTag {
            delivery_tag: delivery.delivery_tag.clone(),
            attempt: delivery.attempt,
        });
        self.last_request += 1;
        self.say(consume_request::Item::Settle(v1::SettleRequest {
            request_id: self.last_request,
            deliveries: tags.collect(),
            verdict: Some(verdict),
        }));
        loop {
            match self.next().await? {
                consume_response::Item::Deliveries(batch) => self.deliveries.extend(batch.deliveries),
                consume_response::Item::Settled(settled) if settled.request_id == self.last_request => {
                    return Ok(settled.results().collect());
                }
                _ => {}
            }
        }
    }

    async fn ack(&mut self, delivery: &v1::Delivery) -> Result<SettleResult, ApiError> {
        Ok(self.settle(std::slice::from_ref(delivery), ACK).await?[0])
    }
}

const ACK: settle_request::Verdict = settle_request::Verdict::Ack(v1::Ack {});

fn nack(delay_ms: Option<u64>) -> settle_request::Verdict {
    settle_request::Verdict::Nack(v1::Nack {
        delay_ms,
        reason: "the printer burns".to_owned(),
        ..Default::default()
    })
}

fn open(credit: u32) -> v1::ConsumeOpen {
    v1::ConsumeOpen {
        boundary: "orders".to_owned(),
        group: "billing".to_owned(),
        consumer_name: "printer".to_owned(),
        credit,
        ..Default::default()
    }
}

fn number(delivery: &v1::Delivery) -> usize {
    delivery.event.as_ref().expect("an event is delivered").event_id.parse().expect("a number")
}

/// A node with the boundary `orders`, and a client of each kind.
async fn one_node() -> (Cluster, Client, GroupsClient<Channel>) {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let groups = groups(&cluster, 0).await;
    (cluster, client, groups)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_are_created_shown_and_deleted() {
    let (_cluster, client, mut groups) = one_node().await;
    save(&client, 0..3).await;
    let created = create_group(&mut groups, billing()).await;
    let definition = created.definition.clone().expect("it has one");
    assert_eq!((definition.ack_timeout_ms, definition.max_attempts), (30_000, 10));
    assert_eq!(create_group(&mut groups, billing()).await.epoch, created.epoch);
    let other = v1::CreateGroupRequest {
        boundary: "orders".to_owned(),
        definition: Some(v1::GroupDefinition { max_attempts: 3, ..billing() }),
        after_position: None,
        confirm: false,
    };
    let refused = groups.create_group(other).await.expect_err("the name is taken");
    assert_eq!(ApiError::from(refused), ApiError::GroupExists { group: "billing".to_owned() });
    let shown = billing_now(&groups).await;
    assert_eq!((shown.backlog, shown.floor), (3, Some(START)));
    assert!(shown.oldest_unsettled_ms > 0);
    let listed = groups
        .list_groups(v1::ListGroupsRequest { boundary: "orders".to_owned(), ..Default::default() })
        .await;
    assert_eq!(listed.expect("listed").into_inner().groups.len(), 1);
    let mut consumer = Consumer::of_billing(&mut groups, 1).await;
    let delivery = consumer.delivery().await.expect("delivered");
    let name =
        v1::DeleteGroupRequest { boundary: "orders".to_owned(), name: "billing".to_owned(), confirm: false };
    groups.delete_group(name.clone()).await.expect("deleted");
    // Its consumers learn of it, whatever they were doing.
    loop {
        match consumer.ack(&delivery).await {
            Ok(SettleResult::GroupGone | SettleResult::UnknownOutcome) => {}
            Err(ApiError::NotFound { .. }) => break,
            other => panic!("{other:?}"),
        }
    }
    let gone = groups.delete_group(name).await.expect_err("it is gone");
    assert!(matches!(ApiError::from(gone), ApiError::NotFound { .. }));
    assert!(matches!(Consumer::open(&mut groups, open(1)).await, Err(ApiError::NotFound { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_learn_that_their_boundary_was_deleted() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, billing()).await;
    let mut consumer = Consumer::of_billing(&mut groups, 1).await;
    client.delete_boundary("orders").await.expect("deleted");
    let why = consumer.delivery().await.expect_err("nothing is left");
    assert_eq!(why, ApiError::BoundaryDeleted { boundary: "orders".to_owned() });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn competing_consumers_settle_every_event_once() {
    let (_cluster, client, mut groups) = one_node().await;
    save(&client, 0..100).await;
    let create = Some(billing());
    let mut tasks = Vec::new();
    let (seen, mut all) = mpsc::unbounded_channel();
    for who in 0..4 {
        let opening = v1::ConsumeOpen { create: create.clone(), after_position: Some(START), ..open(10) };
        let mut consumer = Consumer::open(&mut groups, opening).await.expect("it is served");
        let seen = seen.clone();
        tasks.push(tokio::spawn(async move {
            while let Ok(delivery) = consumer.delivery().await {
                assert_eq!(delivery.attempt, 1);
                let Ok(result) = consumer.ack(&delivery).await else { return };
                assert_eq!(result, SettleResult::Done);
                consumer.say(consume_request::Item::Credit(1));
                seen.send((who, number(&delivery))).expect("the test goes on");
            }
        }));
    }
    save(&client, 100..200).await;
    let (mut numbers, mut consumers) = (BTreeSet::new(), BTreeSet::new());
    while numbers.len() < 200 {
        let next = tokio::time::timeout(PATIENCE, all.recv()).await.expect("it goes on");
        let (who, number) = next.expect("somebody consumes");
        assert!(numbers.insert(number), "{number} was settled twice");
        consumers.insert(who);
    }
    assert_eq!(consumers.len(), 4, "everybody got some");
    wait_until("the floor follows", async || billing_now(&groups).await.backlog == 0).await;
    let group = billing_now(&groups).await;
    assert_eq!((group.delivered, group.redelivered, group.in_flight), (200, 0, 0));
    assert_eq!((group.consumers.len(), group.oldest_unsettled_ms), (4, 0));
    tasks.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_fails_comes_again_and_is_parked_after_its_last_attempt() {
    let (_cluster, client, mut groups) = one_node().await;
    save(&client, 0..2).await;
    let definition = v1::GroupDefinition { max_attempts: 3, shortest_backoff_ms: 300, ..billing() };
    create_group(&mut groups, definition).await;
    let mut consumer = Consumer::of_billing(&mut groups, 100).await;
    let first = consumer.delivery().await.expect("delivered");
    let other = consumer.delivery().await.expect("delivered");
    assert_eq!((number(&first), first.attempt), (0, 1));
    let since = std::time::Instant::now();
    assert_eq!(consumer.settle(&[first], nack(None)).await, Ok(vec![SettleResult::Done]));
    // One that fails holds up no other.
    assert_eq!(consumer.ack(&other).await, Ok(SettleResult::Done));
    let second = consumer.delivery().await.expect("delivered again");
    assert!(since.elapsed() >= Duration::from_millis(300), "not before its backoff");
    assert_eq!((number(&second), second.attempt), (0, 2));
    assert_eq!(consumer.settle(&[second], nack(Some(0))).await, Ok(vec![SettleResult::Done]));
    let third = consumer.delivery().await.expect("delivered again");
    assert_eq!((number(&third), third.attempt), (0, 3));
    assert_eq!(consumer.settle(&[third], nack(Some(0))).await, Ok(vec![SettleResult::Parked]));

    let list = v1::ListParkedRequest {
        boundary: "orders".to_owned(),
        group: "billing".to_owned(),
        from_position: None,
        count: 10,
        consistency: None,
    };
    let parked = groups.list_parked(list.clone()).await.expect("listed").into_inner().events;
    assert_eq!(parked.len(), 1);
    assert_eq!((parked[0].attempts, parked[0].reason.as_str()), (3, "the printer burns"));
    assert_eq!(parked[0].event.as_ref().map(|event| event.event_id.as_str()), Some("0"));

    // Replayed, it is delivered as if for the first time, although the floor has passed it by now.
    wait_until("the floor follows", async || billing_now(&groups).await.backlog == 0).await;
    let replay = v1::ReplayParkedRequest {
        boundary: "orders".to_owned(),
        group: "billing".to_owned(),
        first: None,
        last: None,
    };
    let replayed = groups.replay_parked(replay.clone()).await.expect("replayed").into_inner();
    assert_eq!((replayed.replayed, replayed.next_position), (1, None));
    let again = consumer.delivery().await.expect("replayed");
    assert_eq!((number(&again), again.attempt), (0, 1));
    let park = settle_request::Verdict::Park(v1::Park { reason: "look at it".to_owned() });
    assert_eq!(consumer.settle(&[again], park).await, Ok(vec![SettleResult::Done]));
    assert_eq!(billing_now(&groups).await.parked, 1);
    let purge = v1::PurgeParkedRequest {
        boundary: "orders".to_owned(),
        group: "billing".to_owned(),
        first: None,
        last: None,
        confirm: false,
    };
    assert_eq!(groups.purge_parked(purge).await.expect("purged").into_inner().purged, 1);
    assert!(groups.list_parked(list).await.expect("listed").into_inner().events.is_empty());
    assert_eq!(groups.replay_parked(replay).await.expect("nothing").into_inner().replayed, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tags_that_make_no_sense_disturb_nobody() {
    let (_cluster, client, mut groups) = one_node().await;
    save(&client, 0..2).await;
    create_group(&mut groups, billing()).await;
    let mut one = Consumer::of_billing(&mut groups, 1).await;
    let first = one.delivery().await.expect("delivered");
    let mut other = Consumer::of_billing(&mut groups, 1).await;
    let second = other.delivery().await.expect("delivered");
    let garbage = v1::Delivery { delivery_tag: vec![7; 24].into(), ..first.clone() };
    let short = v1::Delivery { delivery_tag: vec![7; 3].into(), ..first.clone() };
    let wrong_attempt = v1::Delivery { attempt: 9, ..first.clone() };
    let all = [garbage, second.clone(), short, wrong_attempt, first.clone()];
    let expected = [
        SettleResult::UnknownTag,
        SettleResult::UnknownTag,
        SettleResult::UnknownTag,
        SettleResult::Stale,
        SettleResult::Done,
    ];
    assert_eq!(one.settle(&all, ACK).await, Ok(expected.to_vec()));
    assert_eq!(one.ack(&first).await, Ok(SettleResult::Done), "a repeat is no mistake");
    assert_eq!(other.ack(&second).await, Ok(SettleResult::Done));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_one_value_come_one_at_a_time_and_in_order() {
    let (_cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, v1::GroupDefinition { ordered_by: "customer".to_owned(), ..billing() }).await;
    save(&client, 0..30).await;
    let mut consumer = Consumer::of_billing(&mut groups, 1_000).await;
    let (mut next, mut failed) = (BTreeMap::from([(0, 0), (1, 1), (2, 2)]), BTreeSet::new());
    let mut held = Vec::new();
    while !next.is_empty() {
        // One event of each value is with a consumer, and no other.
        while held.len() < next.len() {
            held.push(consumer.delivery().await.expect("delivered"));
        }
        let numbers: BTreeSet<_> = held.iter().map(number).collect();
        assert_eq!(numbers, next.values().copied().collect(), "out of order");
        let delivery = held.remove(0);
        let number = number(&delivery);
        // Each tenth fails once, and what comes after it waits.
        if number.is_multiple_of(10) && failed.insert(number) {
            let results = consumer.settle(&[delivery], nack(Some(20))).await;
            assert_eq!(results, Ok(vec![SettleResult::Done]));
            continue;
        }
        assert_eq!(consumer.ack(&delivery).await, Ok(SettleResult::Done));
        if number + 3 < 30 {
            next.insert(number % 3, number + 3);
        } else {
            next.remove(&(number % 3));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fan_out_brings_everything_to_everybody() {
    let (_cluster, client, mut groups) = one_node().await;
    save(&client, 0..5).await;
    let fan_out = v1::ConsumeOpen { group: String::new(), ..open(3) };
    let mut new = Consumer::open(&mut groups, fan_out.clone()).await.expect("it is served");
    let from_start = v1::ConsumeOpen { after_position: Some(START), ..fan_out };
    let mut all = Consumer::open(&mut groups, from_start).await.expect("it is served");
    save(&client, 5..8).await;
    for expected in 5..8 {
        assert_eq!(number(&new.delivery().await.expect("delivered")), expected);
    }
    for expected in 0..3 {
        assert_eq!(number(&all.delivery().await.expect("delivered")), expected);
    }
    all.say(consume_request::Item::Credit(5));
    for expected in 3..8 {
        assert_eq!(number(&all.delivery().await.expect("delivered")), expected);
    }
}

async fn three_nodes() -> (Cluster, Client) {
    let cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let client = cluster.client(leader).await;
    create(&client, boundary("orders")).await;
    (cluster, client)
}

/// A consumer of whichever of `nodes` serves it, in time.
async fn of_any(cluster: &Cluster, nodes: &[usize], open: &v1::ConsumeOpen) -> Consumer {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        for index in nodes {
            match Consumer::open(&mut groups(cluster, *index).await, open.clone()).await {
                Ok(consumer) => return consumer,
                Err(error) => assert_ne!(error.retryable(), tidemark_proto::Retry::Never, "{error}"),
            }
        }
        assert!(tokio::time::Instant::now() < deadline, "nobody serves it");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_carries_its_consumers_to_the_leader() {
    let (mut cluster, client) = three_nodes().await;
    save(&client, 0..3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let mut groups = groups(&cluster, follower).await;
    create_group(&mut groups, billing()).await;
    let mut consumer = of_any(&cluster, &[follower], &open(2)).await;
    assert_eq!(consumer.started.node_id, leader as u64 + 1);
    let delivery = consumer.delivery().await.expect("delivered");
    assert_eq!(consumer.ack(&delivery).await, Ok(SettleResult::Done));
    consumer.delivery().await.expect("delivered");
    let shown = billing_now(&groups).await;
    assert_eq!((shown.in_flight, shown.consumers.len()), (1, 1));
    assert_eq!(shown.consumers[0].node_id, follower as u64 + 1);
    let unknown = v1::ConsumeOpen { group: "nobody".to_owned(), ..open(1) };
    assert!(matches!(Consumer::open(&mut groups, unknown).await, Err(ApiError::NotFound { .. })));
    // It ends when the leadership moves, with an error that says that it can begin again.
    cluster.stop_node(leader).await;
    let error = loop {
        if let Err(error) = consumer.next().await {
            break error;
        }
    };
    assert_eq!(error.retryable(), tidemark_proto::Retry::AtOnce, "{error}");
    let mut consumer = of_any(&cluster, &[follower], &open(2)).await;
    let rest = [consumer.delivery().await, consumer.delivery().await].map(|one| number(&one.expect("again")));
    assert_eq!(BTreeSet::from(rest), BTreeSet::from([1, 2]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attempts_survive_the_leader_and_values_wait_until_earlier_consumers_are_done() {
    let (mut cluster, client) = three_nodes().await;
    save(&client, 0..1).await;
    let leader = cluster.leader().await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let mut groups = groups(&cluster, leader).await;
    create_group(&mut groups, v1::GroupDefinition { max_attempts: 2, ..billing() }).await;
    let ordered = v1::GroupDefinition {
        name: "ordered".to_owned(),
        ack_timeout_ms: 2_000,
        ordered_by: "customer".to_owned(),
        ..billing()
    };
    create_group(&mut groups, ordered).await;
    let mut consumer = Consumer::of_billing(&mut groups, 1).await;
    let delivery = consumer.delivery().await.expect("delivered");
    assert_eq!(consumer.settle(&[delivery], nack(Some(0))).await, Ok(vec![SettleResult::Done]));
    let of_ordered = v1::ConsumeOpen { group: "ordered".to_owned(), ..open(1) };
    let mut first = Consumer::open(&mut groups, of_ordered.clone()).await.expect("it is served");
    first.delivery().await.expect("a new group does not wait");
    let since = std::time::Instant::now();
    cluster.stop_node(leader).await;
    let mut consumer = of_any(&cluster, &others, &open(1)).await;
    let delivery = consumer.delivery().await.expect("delivered again");
    assert_eq!(delivery.attempt, 2);
    assert_eq!(consumer.settle(&[delivery], nack(None)).await, Ok(vec![SettleResult::Parked]));
    let mut second = of_any(&cluster, &others, &of_ordered).await;
    second.delivery().await.expect("delivered again");
    assert!(since.elapsed() >= Duration::from_secs(2), "the first consumer may still be at it");
}

/// What consumers were told of their events.
#[derive(Default)]
struct Told {
    confirmed: BTreeSet<usize>,
    /// They may have been settled, and need not come again.
    unknown: BTreeSet<usize>,
}

/// Settles everything that comes, through any node, for ever.
async fn consume(nodes: Vec<GroupsClient<Channel>>, told: Arc<Mutex<Told>>) {
    for mut node in nodes.into_iter().cycle() {
        let Ok(mut consumer) = Consumer::open(&mut node, open(5)).await else {
            tokio::time::sleep(Duration::from_millis(20)).await;
            continue;
        };
        while let Ok(delivery) = consumer.delivery().await {
            let number = number(&delivery);
            assert!(!told.lock().confirmed.contains(&number), "{number} came again after it was confirmed");
            let result = consumer.ack(&delivery).await;
            let mut told = told.lock();
            match result {
                Ok(SettleResult::Done) => {
                    assert!(told.confirmed.insert(number), "{number} was settled twice")
                }
                Ok(SettleResult::UnknownOutcome | SettleResult::Stale) | Err(_) => {
                    told.unknown.insert(number);
                }
                other => panic!("{other:?}"),
            }
            consumer.say(consume_request::Item::Credit(1));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_leaders_go_nothing_is_lost_and_nothing_confirmed_comes_again() {
    let (mut cluster, client) = three_nodes().await;
    create_group(&mut groups(&cluster, 0).await, billing()).await;
    save(&client, 0..1).await;
    let told = Arc::<Mutex<Told>>::default();
    let mut consumers = Vec::new();
    for first in 0..3 {
        let nodes = [groups(&cluster, first).await, groups(&cluster, (first + 1) % 3).await];
        consumers.push(tokio::spawn(consume(nodes.to_vec(), Arc::clone(&told))));
    }
    let settled = |count: usize| {
        let told = Arc::clone(&told);
        async move || {
            let told = told.lock();
            told.confirmed.union(&told.unknown).count() >= count
        }
    };
    for round in 1..=3 {
        let leader = cluster.leader().await;
        let writer = cluster.client(leader).await;
        save(&writer, (round - 1) * 100..round * 100).await;
        wait_until("consumers are in the middle of it", settled((round - 1) * 100 + 20)).await;
        if round < 3 {
            cluster.stop_node(leader).await;
            wait_until("others go on", settled(round * 100)).await;
            cluster.start_node(leader).await;
        } else {
            // It has no time to hand anything over.
            drop(cluster.nodes[leader].take());
        }
    }
    wait_until("everything is settled", settled(300)).await;
    let node = cluster.leader().await;
    let groups = groups(&cluster, node).await;
    wait_until("nothing is left", async || {
        let request = v1::GetGroupRequest {
            boundary: "orders".to_owned(),
            name: "billing".to_owned(),
            consistency: None,
        };
        let group = groups.clone().get_group(request).await.ok().and_then(|group| group.into_inner().group);
        group.is_some_and(|group| group.backlog == 0 && group.retrying == 0 && group.parked == 0)
    })
    .await;
    for consumer in consumers {
        assert!(!consumer.is_finished(), "a consumer found something wrong");
        consumer.abort();
    }
}
