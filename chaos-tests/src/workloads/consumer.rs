//! A consumer of a group: it receives events at any node, settles or ignores them, and reconnects to another node.

use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
    sync::Arc,
    time::Duration,
};

use futures::Stream;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{
    ApiError,
    v1::{self, consume_request, consume_response::Item, settle_request::Verdict},
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{ATTEMPT, Nodes};
use crate::history::{self, Answer, Delivered, Handled, History, Said, Word};

/// How long a consumer can have an event.
pub(super) const ACK_TIMEOUT: Duration = Duration::from_secs(1);

/// Every event whose id ends with this digit fails in every consumer.
const FAILS: char = '7';

/// One consumer.
pub(super) struct Consumer<N> {
    /// Its group, by its place in the history.
    group: usize,
    definition: v1::GroupDefinition,
    nodes: N,
    boundary: String,
    history: Arc<Mutex<History>>,
    random: SmallRng,
    stream: u64,
    /// When that was asked for.
    asked: Duration,
    /// When each event was asked for that has not come yet.
    credit: VecDeque<Duration>,
    /// What is to be said, and when.
    intended: BTreeMap<(Instant, u64), Intent>,
    /// Numbers intents and requests.
    last_number: u64,
    /// What was said and not answered, by the number of the request.
    unanswered: BTreeMap<u64, Vec<Said>>,
}

/// What is to be said of a delivery.
struct Intent {
    tag: v1::DeliveryTag,
    event_id: String,
    /// Nothing: it is forgotten.
    verdict: Option<Verdict>,
    /// How often it is said at once.
    times: usize,
}

/// Both directions of a stream.
pub struct Connection {
    /// What the consumer says. It is gone when this is dropped.
    pub requests: mpsc::UnboundedSender<v1::ConsumeRequest>,
    /// What it is told.
    pub responses: mpsc::UnboundedReceiver<Result<v1::ConsumeResponse, ApiError>>,
}

/// Where a node answers a consumer.
pub(crate) type Answers = mpsc::UnboundedSender<Result<v1::ConsumeResponse, ApiError>>;

impl Connection {
    /// A stream whose first request is `open`, and the node's end of it.
    pub(crate) fn begin(
        open: v1::ConsumeOpen,
    ) -> (Self, impl Stream<Item = v1::ConsumeRequest> + Send + 'static, Answers) {
        let (requests, mut said) = mpsc::unbounded_channel();
        let (answers, responses) = mpsc::unbounded_channel();
        let connection = Self { requests, responses };
        connection.say(consume_request::Item::Open(open));
        (connection, futures::stream::poll_fn(move |context| said.poll_recv(context)), answers)
    }

    /// Whether the stream is gone is seen by its responses.
    pub(crate) fn say(&self, item: consume_request::Item) {
        let _ = self.requests.send(v1::ConsumeRequest { item: Some(item) });
    }
}

impl<N: Nodes> Consumer<N> {
    /// A consumer of the group at this place of `history`, which is created like this if there is none.
    pub(super) fn new(
        number: u64,
        (group, definition): (usize, v1::GroupDefinition),
        seed: u64,
        nodes: N,
        boundary: &str,
        history: Arc<Mutex<History>>,
    ) -> Self {
        Self {
            group,
            definition,
            nodes,
            boundary: boundary.to_owned(),
            history,
            random: SmallRng::seed_from_u64(seed),
            stream: number << 32,
            asked: Duration::ZERO,
            credit: VecDeque::new(),
            intended: BTreeMap::new(),
            last_number: 0,
            unanswered: BTreeMap::new(),
        }
    }

    /// Works until `is_over`, from `until` on as well as it can.
    pub(super) async fn run(mut self, until: Instant, is_over: CancellationToken) {
        while !is_over.is_cancelled() {
            let pause = Duration::from_millis(1)..Duration::from_millis(400);
            tokio::time::sleep(self.random.random_range(pause)).await;
            self.consume(until, &is_over).await;
        }
    }

    fn note(&self, step: Handled) {
        self.history.lock().consumed[self.group].steps.push(step);
    }

    /// Takes events from one stream, for some time. The last one lasts until everything is settled.
    async fn consume(&mut self, until: Instant, is_over: &CancellationToken) {
        self.stream += 1;
        self.asked = self.nodes.now();
        let node = self.random.random_range(1..=self.nodes.count());
        let open = v1::ConsumeOpen {
            boundary: self.boundary.clone(),
            group: self.definition.name.clone(),
            consumer_name: self.stream.to_string(),
            credit: self.random.random_range(1..=8),
            create: Some(self.definition.clone()),
            after_position: Some(v1::Position::default()),
            ..Default::default()
        };
        let stays = self.random.random_range(Duration::from_millis(200)..Duration::from_secs(6));
        let leaves_at = Some(Instant::now() + stays).filter(|leaves_at| *leaves_at < until);
        self.credit = vec![self.asked; open.credit as usize].into();
        let Some(mut connection) = self.nodes.consume(node, open) else { return };
        let mut heard = self.asked;
        let left = loop {
            let speaks_at = self.intended.first_key_value().map(|((at, _), _)| *at);
            tokio::select! {
                biased;
                () = is_over.cancelled() => break self.nodes.now(),
                () = moment(leaves_at) => break self.nodes.now(),
                response = connection.responses.recv() => match response {
                    Some(Ok(response)) => {
                        self.take(response, Instant::now() >= until);
                        heard = self.nodes.now();
                    }
                    // The node may be gone since it was last heard of, and the leader may have learnt of it before.
                    Some(Err(_)) | None => break heard,
                },
                () = moment(speaks_at) => self.speak(&connection),
            }
        };
        self.note(Handled::Left { stream: self.stream, at: left });
        self.leave(connection).await;
    }

    /// Disconnects with events unsettled, either at once or after the last answers.
    async fn leave(&mut self, connection: Connection) {
        self.intended.clear();
        let Connection { requests, mut responses } = connection;
        drop(requests);
        if self.random.random_bool(0.5) {
            while let Ok(Some(Ok(response))) = timeout(ATTEMPT, responses.recv()).await {
                self.take(response, false);
            }
        }
        let ended = self.nodes.now();
        for said in std::mem::take(&mut self.unanswered).into_values().flatten() {
            self.note(Handled::Said(Said { ended, ..said }));
        }
        self.intended.clear();
    }

    fn take(&mut self, response: v1::ConsumeResponse, is_calm: bool) {
        match response.item.expect("a message says something") {
            Item::Started(_) | Item::Heartbeat(_) => {}
            Item::Deliveries(batch) => {
                batch.deliveries.into_iter().for_each(|delivery| self.receive(delivery, is_calm));
            }
            Item::Settled(settled) => {
                let said = self.unanswered.remove(&settled.request_id).expect("it was asked for once");
                let ended = self.nodes.now();
                for (said, result) in said.into_iter().zip(settled.results()) {
                    self.note(Handled::Said(Said { answer: answer(result), ended, ..said }));
                }
            }
        }
    }

    fn receive(&mut self, delivery: v1::Delivery, is_calm: bool) {
        let v1::Delivery { event, delivery_tag, attempt, .. } = delivery;
        let event = history::seen(event.into_iter().collect()).pop().expect("a delivery has its event");
        let event_id = event.event_id.clone();
        let (stream, asked, at) = (self.stream, self.asked, self.nodes.now());
        // It was not sent before it was asked for.
        let asked_for = self.credit.pop_front().expect("no more comes than was asked for");
        let sent = self.nodes.sent(&stream.to_string(), &event_id, attempt).unwrap_or(asked_for);
        self.note(Handled::Delivered(Delivered { stream, asked, event, attempt, sent, at }));
        let soon = self.random.random_range(Duration::ZERO..Duration::from_millis(100));
        let late = ACK_TIMEOUT + 4 * soon;
        let nack = |delay_ms| {
            Some(Verdict::Nack(v1::Nack { delay_ms, reason: "it failed".to_owned(), ..Default::default() }))
        };
        let ack = Some(Verdict::Ack(v1::Ack {}));
        let (after, verdict) = match self.random.random_range(0..100) {
            _ if event_id.ends_with(FAILS) => (soon, nack(None)),
            _ if is_calm => (soon, ack),
            0..75 => (soon, ack),
            75..80 => (soon, nack(None)),
            80..85 => (soon, nack(Some(self.random.random_range(0..500)))),
            85..88 => (soon, Some(Verdict::Park(v1::Park { reason: "it is for somebody else".to_owned() }))),
            88..94 => (late, ack),
            _ => (late, None),
        };
        // Some say it again before they are answered.
        let times = if self.random.random_bool(0.2) { 2 } else { 1 };
        self.last_number += 1;
        let tag = v1::DeliveryTag { delivery_tag, attempt };
        let intent = Intent { tag, event_id, verdict, times };
        self.intended.insert((Instant::now() + after, self.last_number), intent);
    }

    /// Says what is to be said next, and asks for another event.
    fn speak(&mut self, connection: &Connection) {
        let Some((_, intent)) = self.intended.pop_first() else { return };
        self.credit.push_back(self.nodes.now());
        connection.say(consume_request::Item::Credit(1));
        let Intent { tag, event_id, verdict: Some(verdict), times } = intent else { return };
        let word = match verdict {
            Verdict::Ack(_) => Word::Ack,
            Verdict::Nack(_) => Word::Nack,
            Verdict::Park(_) => Word::Park,
            Verdict::Extend(_) | Verdict::Release(_) => {
                unreachable!("this workload neither extends nor releases")
            }
        };
        let (stream, at, ended) = (self.stream, self.nodes.now(), Duration::ZERO);
        let said = Said { stream, event_id, attempt: tag.attempt, word, at, answer: None, ended };
        self.last_number += 1;
        self.unanswered.insert(self.last_number, vec![said; times]);
        connection.say(consume_request::Item::Settle(v1::SettleRequest {
            request_id: self.last_number,
            deliveries: vec![tag; times],
            verdict: Some(verdict),
        }));
    }
}

async fn moment(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => pending().await,
    }
}

/// What a consumer may conclude.
fn answer(result: v1::SettleResult) -> Option<Answer> {
    match result {
        v1::SettleResult::Done => Some(Answer::Done),
        v1::SettleResult::Parked => Some(Answer::Parked),
        v1::SettleResult::Stale => Some(Answer::Stale),
        v1::SettleResult::UnknownOutcome => None,
        v1::SettleResult::Unspecified | v1::SettleResult::UnknownTag | v1::SettleResult::GroupGone => {
            panic!("{result:?} is not an answer to a consumer that received the event")
        }
    }
}
