//! One `Consume` stream to one node: sends credit and settlements, and routes the answers to their callers.
//!
//! The transport takes messages from [`Requests`] when it has room; whatever waits to be settled by then goes in one
//! message. A delivery can be settled only over the stream that brought it, so everything here ends with the stream.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, OnceLock};

use futures::Stream;
use futures::stream::unfold;
use parking_lot::Mutex;
use tidemark_proto::v1;
use tidemark_proto::v1::consume_request::Item;
use tidemark_proto::v1::settle_request::Verdict;
use tokio::sync::{SetOnce, mpsc, oneshot};

/// Deliveries that one message settles, at most.
const SETTLED_AT_ONCE_MAX: usize = 256;

/// Maximum number of queued settlements; further callers wait.
const SETTLEMENTS_QUEUED_MAX: usize = 4096;

/// Where a stream gets the credit that it sends to the node.
pub(crate) trait CreditSource: Send + Sync + 'static {
    /// Waits for credit that the node does not know of. Dropping the future loses none.
    fn more_credit(&self) -> impl Future<Output = u32> + Send;
}

struct Settlement {
    tag: v1::DeliveryTag,
    verdict: Verdict,
    answer: oneshot::Sender<v1::SettleResult>,
}

/// The half that deliveries settle themselves with.
pub(crate) struct ConsumeStream {
    queue: mpsc::Sender<Settlement>,
    /// For each request, the callers that wait for its results, in order.
    sent: Mutex<HashMap<u64, Vec<oneshot::Sender<v1::SettleResult>>>>,
    started: OnceLock<v1::ConsumeStarted>,
    is_fan_out: bool,
    ended: SetOnce<()>,
}

impl ConsumeStream {
    /// A stream that begins with this message, and what the transport is to send over it.
    pub(crate) fn new(
        open: v1::ConsumeOpen,
        credit: Arc<impl CreditSource>,
    ) -> (Arc<Self>, impl Stream<Item = v1::ConsumeRequest> + Send + 'static) {
        let (queue, settlements) = mpsc::channel(SETTLEMENTS_QUEUED_MAX);
        let stream = Arc::new(Self {
            queue,
            sent: Mutex::default(),
            started: OnceLock::new(),
            is_fan_out: open.group.is_empty(),
            ended: SetOnce::new(),
        });
        let ready = VecDeque::from([Item::Open(open)]);
        let requests = Requests { stream: stream.clone(), credit, settlements, ready, last_id: 0 };
        let messages = unfold(requests, |mut requests| async move {
            let item = requests.next().await?;
            Some((v1::ConsumeRequest { item: Some(item) }, requests))
        });
        (stream, messages)
    }

    /// It has no group: nothing is to be settled.
    pub(crate) fn is_fan_out(&self) -> bool {
        self.is_fan_out
    }

    /// Its group has an order, so its end gives no event back.
    pub(crate) fn is_ordered(&self) -> bool {
        let definition = self.started().and_then(|started| started.group.as_ref()?.definition.as_ref());
        definition.is_some_and(|definition| !definition.ordered_by.is_empty())
    }

    pub(crate) fn started(&self) -> Option<&v1::ConsumeStarted> {
        self.started.get()
    }

    pub(crate) fn start(&self, started: v1::ConsumeStarted) {
        // A node sends this once; a second message is ignored.
        let _ = self.started.set(started);
    }

    /// Ends the stream; every waiting caller gets `None`.
    pub(crate) fn end(&self) {
        let _ = self.ended.set(());
    }

    /// The node's answer about one delivery; none if the stream ended before it came.
    pub(crate) async fn settle(&self, tag: v1::DeliveryTag, verdict: Verdict) -> Option<v1::SettleResult> {
        let (answer, mut answered) = oneshot::channel();
        tokio::select! {
            biased;
            () = self.ended() => return None,
            queued = self.queue.send(Settlement { tag, verdict, answer }) => queued.ok()?,
        }
        tokio::select! {
            biased;
            answer = &mut answered => answer.ok(),
            // It may have come right before the end.
            () = self.ended() => answered.try_recv().ok(),
        }
    }

    /// Passes the results of a request to its callers. Ignores results of unknown requests.
    pub(crate) fn answer(&self, response: v1::SettleResponse) {
        let waiting = self.sent.lock().remove(&response.request_id).unwrap_or_default();
        // If results are missing, the remaining callers see their senders dropped.
        for (answer, result) in waiting.into_iter().zip(response.results()) {
            // Fails only if the caller has stopped waiting.
            let _ = answer.send(result);
        }
    }

    async fn ended(&self) {
        self.ended.wait().await;
    }
}

struct Requests<C> {
    stream: Arc<ConsumeStream>,
    credit: Arc<C>,
    settlements: mpsc::Receiver<Settlement>,
    /// To be sent next.
    ready: VecDeque<Item>,
    last_id: u64,
}

impl<C: CreditSource> Requests<C> {
    async fn next(&mut self) -> Option<Item> {
        let mut waiting = Vec::new();
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Some(item);
            }
            tokio::select! {
                biased;
                () = self.stream.ended() => return None,
                credit = self.credit.more_credit() => self.ready.push_back(Item::Credit(credit)),
                _ = self.settlements.recv_many(&mut waiting, SETTLED_AT_ONCE_MAX) => self.pack(&mut waiting),
            }
        }
    }

    /// Neighbours with the same verdict share a message; the order stays, because an event may be extended and then acked.
    fn pack(&mut self, waiting: &mut Vec<Settlement>) {
        let mut sent = self.stream.sent.lock();
        for Settlement { tag, verdict, answer } in waiting.drain(..) {
            if let Some(Item::Settle(last)) = self.ready.back_mut()
                && last.verdict.as_ref() == Some(&verdict)
            {
                last.deliveries.push(tag);
            } else {
                self.last_id += 1;
                self.ready.push_back(Item::Settle(v1::SettleRequest {
                    request_id: self.last_id,
                    deliveries: vec![tag],
                    verdict: Some(verdict),
                }));
            }
            sent.entry(self.last_id).or_default().push(answer);
        }
    }
}
