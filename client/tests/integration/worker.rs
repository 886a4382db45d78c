//! Tests workers against mock nodes.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidemark_client::v1::settle_request::Verdict;
use tidemark_client::v1::{Ack, Extend, GroupDefinition, Nack, Park, SettleResult};
use tidemark_client::{ApiError, Client, Error, NOTHING, NotDone, Options, Summary, Work, Worker};
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::task::JoinHandle;

use crate::mock::{self, groups::numbers};
use crate::mock::{broken, client, client_of, node, two_nodes, wait_until};

const ACK: Verdict = Verdict::Ack(Ack {});

fn nack(delay_ms: Option<u64>, reason: &str) -> Verdict {
    Verdict::Nack(Nack { delay_ms, reason: reason.to_owned(), ..Default::default() })
}

fn number(work: &Work) -> i64 {
    work.event.event_id.parse().unwrap()
}

/// Handlers that run until the test lets them finish.
#[derive(Clone, Default)]
struct Gates(Arc<Mutex<HashMap<i64, Gate>>>);

#[derive(Clone)]
struct Gate {
    begun: Arc<AtomicUsize>,
    open: Arc<Semaphore>,
}

impl Gates {
    fn gate(&self, number: i64) -> Gate {
        let new = || Gate { begun: Arc::default(), open: Arc::new(Semaphore::new(0)) };
        self.0.lock().entry(number).or_insert_with(new).clone()
    }

    /// How often the event was begun to be handled.
    fn begun(&self, number: i64) -> usize {
        self.gate(number).begun.load(Ordering::SeqCst)
    }

    async fn until_begun(&self, number: i64) {
        wait_until("the handler begins", || self.begun(number) > 0).await;
    }

    fn open(&self, number: i64) {
        self.gate(number).open.add_permits(1);
    }

    fn run(&self, worker: Worker) -> JoinHandle<Result<Summary, Error>> {
        let gates = self.clone();
        tokio::spawn(worker.run(move |work| {
            let gate = gates.gate(number(&work));
            async move {
                gate.begun.fetch_add(1, Ordering::SeqCst);
                gate.open.acquire().await?.forget();
                Ok(())
            }
        }))
    }
}

#[tokio::test]
async fn what_a_handler_returns_decides_what_becomes_of_the_event() {
    let node = node();
    let worker = client(&node).worker("orders", "billing").name("w-1").limit(6);
    let running = tokio::spawn(worker.run(|work| async move {
        match number(&work) {
            1 => Ok(()),
            2 => Err(std::io::Error::other("the disk is full"))?,
            3 => Err(NotDone::retry_after(Duration::from_millis(250), "later")),
            4 => Err(NotDone::park("never")),
            5 => panic!("at event {}", number(&work)),
            _ => Err("the last attempt".into()),
        }
    }));
    let mut served = node.consumer().await;
    assert_eq!((served.open.consumer_name.as_str(), served.open.credit), ("w-1", 6));
    served.start(0);
    served.deliver(1, 1..=5);
    let expected = [
        (1, ACK),
        (2, nack(None, "the disk is full")),
        (3, nack(Some(250), "later")),
        (4, Verdict::Park(Park { reason: "never".to_owned() })),
        (5, nack(None, "the handler panicked: at event 5")),
    ];
    assert_eq!(served.settle(5).await, expected);
    // The worker goes on after the panic.
    served.deliver(10, [6]);
    let request = served.unsettled().await;
    assert_eq!(request.verdict, Some(nack(None, "the last attempt")));
    served.confirm(&request, SettleResult::Parked);
    let summary = Summary { acked: 1, failed: 3, parked: 2, ..Default::default() };
    assert_eq!(running.await.unwrap(), Ok(summary));
    assert_eq!(served.credit, 6);
}

#[tokio::test]
async fn a_worker_has_credit_for_idle_handlers_only() {
    let node = node();
    let gates = Gates::default();
    let running = gates.run(client(&node).worker("orders", "billing").concurrency(2).limit(4));
    let mut served = node.consumer().await;
    assert_eq!(served.open.credit, 2);
    served.start(0);
    served.deliver(1, [1, 2]);
    gates.until_begun(1).await;
    gates.until_begun(2).await;
    for (done, next) in [(2, Some(3)), (3, Some(4)), (1, None), (4, None)] {
        gates.open(done);
        assert_eq!(served.settle(1).await, [(done, ACK)]);
        if let Some(next) = next {
            // Credit for one more event after each that was done, and only until the limit.
            served.until_credit(u32::try_from(next).unwrap()).await;
            served.deliver(1, [next]);
            gates.until_begun(next).await;
        }
    }
    assert_eq!(running.await.unwrap(), Ok(Summary { acked: 4, ..Default::default() }));
    assert_eq!(served.credit, 4);
}

#[tokio::test]
async fn one_handler_at_a_time_keeps_the_order() {
    let node = node();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let worker = client(&node).worker("orders", "billing").concurrency(1).limit(20);
    let running = tokio::spawn(worker.run({
        let seen = seen.clone();
        move |work| {
            let seen = seen.clone();
            async move {
                tokio::task::yield_now().await;
                seen.lock().push(number(&work));
                Ok(())
            }
        }
    }));
    let mut served = node.consumer().await;
    served.start(0);
    for next in 1..=20 {
        served.until_credit(u32::try_from(next).unwrap()).await;
        served.deliver(1, [next]);
        assert_eq!(served.settle(1).await, [(next, ACK)]);
    }
    running.await.unwrap().unwrap();
    assert_eq!(*seen.lock(), (1..=20).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_handler_that_takes_long_gets_more_time_until_it_is_done() {
    let node = node();
    let gates = Gates::default();
    let running = gates.run(client(&node).worker("orders", "billing").limit(1));
    let mut served = node.consumer().await;
    served.start(200);
    served.deliver(1, [1]);
    for _ in 0..3 {
        assert_eq!(served.settle(1).await, [(1, Verdict::Extend(Extend {}))]);
    }
    gates.open(1);
    let last = loop {
        let (_, verdict) = served.settle(1).await.remove(0);
        if verdict != Verdict::Extend(Extend {}) {
            break verdict;
        }
    };
    assert_eq!(last, ACK);
    assert_eq!(running.await.unwrap(), Ok(Summary { acked: 1, ..Default::default() }));
}

#[tokio::test]
async fn a_worker_that_is_stopped_finishes_what_it_has_and_takes_no_more() {
    let node = node();
    let gates = Gates::default();
    let (stop, stopped) = oneshot::channel::<()>();
    let worker = client(&node).worker("orders", "billing").concurrency(2).grace(mock::PATIENCE);
    let running = gates.run(worker.stop_when(async move { stopped.await.unwrap() }));
    let mut served = node.consumer().await;
    served.start(0);
    served.deliver(1, [1]);
    gates.until_begun(1).await;
    stop.send(()).unwrap();
    // The node has credit for one more event, and may not know yet.
    served.deliver(1, [2]);
    let back = "the worker ended before the event was handled";
    assert_eq!(served.settle(1).await, [(2, nack(Some(0), back))]);
    gates.open(1);
    assert_eq!(served.settle(1).await, [(1, ACK)]);
    let summary = Summary { acked: 1, given_back: 1, ..Default::default() };
    assert_eq!(running.await.unwrap(), Ok(summary));
    assert_eq!((gates.begun(2), served.credit), (0, 2));
    served.until_left().await;
}

#[tokio::test]
async fn handlers_that_do_not_finish_in_time_are_dropped_and_their_events_given_back() {
    let node = node();
    let gates = Gates::default();
    let stop = Arc::new(Notify::new());
    let worker = client(&node).worker("orders", "billing").grace(Duration::from_millis(10));
    let running = gates.run(worker.stop_when({
        let stop = stop.clone();
        async move { stop.notified().await }
    }));
    let mut served = node.consumer().await;
    served.start(0);
    served.deliver(1, [1, 2]);
    gates.until_begun(1).await;
    gates.until_begun(2).await;
    stop.notify_one();
    let back = nack(Some(0), "the worker ended before the event was handled");
    assert_eq!(served.settle(2).await, [(1, back.clone()), (2, back)]);
    assert_eq!(running.await.unwrap(), Ok(Summary { given_back: 2, ..Default::default() }));
    wait_until("the handlers are dropped", || Arc::strong_count(&gates.gate(1).open) == 2).await;
}

#[tokio::test]
async fn events_in_hand_when_a_stream_breaks_are_acked_when_they_come_again_and_not_handled_again() {
    let (one, two) = two_nodes();
    let gates = Gates::default();
    let (stop, stopped) = oneshot::channel::<()>();
    let worker = client_of(&one, &two).await.worker("orders", "billing").concurrency(3);
    let running = gates.run(worker.stop_when(async move { stopped.await.unwrap() }));
    let mut first = one.consumer().await;
    first.start(0);
    first.deliver(1, [1, 2, 3]);
    for number in [1, 2, 3] {
        gates.until_begun(number).await;
    }

    // The first event is done, and its acknowledgement is lost with the stream.
    gates.open(1);
    assert_eq!(numbers(&first.unsettled().await), [1]);
    first.fail(broken());
    let mut second = two.consumer().await;
    second.start(0);
    second.until_credit(1).await;
    second.deliver(2, [1]);
    assert_eq!(second.settle(1).await, [(1, ACK)]);

    // The second one is done when its stream is there no more, the third one only after it has come again.
    gates.open(2);
    second.until_credit(3).await;
    second.deliver(2, [2, 3]);
    assert_eq!(second.settle(1).await, [(2, ACK)]);
    second.until_credit(5).await;
    gates.open(3);
    assert_eq!(second.settle(1).await, [(3, ACK)]);

    stop.send(()).unwrap();
    assert_eq!(running.await.unwrap(), Ok(Summary { acked: 3, unconfirmed: 2, ..Default::default() }));
    assert_eq!([1, 2, 3].map(|number| gates.begun(number)), [1, 1, 1]);
}

#[tokio::test]
async fn a_worker_that_was_served_waits_for_the_cluster_to_come_back() {
    let node = node();
    let patience = Duration::from_millis(50);
    let impatient = Options { request_timeout: patience, ..mock::options(&node.address) };
    let worker = Client::connect_lazy(impatient).unwrap().worker("orders", "billing").limit(1);
    let running = tokio::spawn(worker.run(|_| async { Ok(()) }));
    let served = node.consumer().await;
    served.start(0);
    served.fail(ApiError::NoQuorum);
    let began = Instant::now();
    while began.elapsed() < 4 * patience {
        node.consumer().await.fail(ApiError::NoQuorum);
    }
    let mut served = node.consumer().await;
    served.start(0);
    served.deliver(1, [1]);
    assert_eq!(served.settle(1).await, [(1, ACK)]);
    assert_eq!(running.await.unwrap(), Ok(Summary { acked: 1, ..Default::default() }));
}

#[tokio::test]
async fn a_worker_creates_its_group_and_ends_when_it_is_refused() {
    let node = node();
    let definition = GroupDefinition { max_attempts: 3, ..Default::default() };
    let worker = client(&node).worker("orders", "billing").or_create(definition.clone(), Some(NOTHING));
    let running = tokio::spawn(worker.run(|_| async { Ok(()) }));
    let served = node.consumer().await;
    let named = GroupDefinition { name: "billing".to_owned(), ..definition };
    assert_eq!((served.open.create.clone(), served.open.after_position), (Some(named), Some(NOTHING)));
    let gone = ApiError::NotFound { what: "group \"billing\"".to_owned() };
    served.fail(gone.clone());
    assert_eq!(running.await.unwrap(), Err(Error::Api(gone)));
}

#[tokio::test]
async fn a_handler_that_stops_its_worker_releases_the_event() {
    let node = node();
    let running = tokio::spawn(
        client(&node).worker("orders", "billing").run(|_| async { Err(NotDone::stop_worker()) }),
    );
    let mut served = node.consumer().await;
    served.start_with_releases();
    served.deliver(1, [1]);
    assert_eq!(served.settle(1).await, [(1, Verdict::Release(Default::default()))]);
    assert_eq!(running.await.unwrap(), Ok(Summary { given_back: 1, ..Default::default() }));
}

#[tokio::test]
async fn a_worker_without_a_group_is_refused() {
    let ended = client(&node()).worker("orders", "").run(|_| async { Ok(()) }).await;
    assert_eq!(ended, Err(ApiError::invalid("group", "a worker needs the name of a group").into()));
}
