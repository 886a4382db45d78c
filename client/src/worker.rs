//! The public interface of a worker, which runs a handler for each event of a group. Its loop is in `worker/run.rs`.

mod run;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tidemark_proto::v1::settle_request::Verdict;
use tidemark_proto::{ApiError, query_text::observed_text, v1};
use tokio::time::Instant;

use self::run::WorkerLoop;
use crate::client::Client;
use crate::delivery::{nack, park};
use crate::error::Error;
use crate::inbox::CREDIT_MAX;
use crate::save::{RequestContext, short_hash};

const CONCURRENCY: u32 = 16;
const GRACE: Duration = Duration::from_secs(20);

/// Longer than any process runs: as good as for ever.
const GRACE_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Handles events of a consumer group, several at a time. Made by [`Client::worker`].
///
/// # What becomes of an event
/// * The handler returns `Ok(())`: the event is acknowledged.
/// * It returns an error: the event is redelivered after the group's backoff, and is parked after its last attempt,
///   with the error's text as the reason. `?` converts any error into a [`NotDone`]; [`NotDone::retry_after`] chooses
///   the delay, and [`NotDone::park`] gives up at once.
/// * It panics: the panic counts as an error, and the worker continues.
/// * It takes long: the worker keeps extending the timeout until the handler returns.
///
/// # At least once
/// An event is redelivered if the worker is lost before the acknowledgement is durable, so handlers should be
/// idempotent. When its node dies, the worker continues on another. It does not handle the events in progress twice: it
/// acknowledges a finished event when that is redelivered.
///
/// ```no_run
/// # async fn charge(order: &tidemark_client::v1::Event) -> Result<(), std::io::Error> { Ok(()) }
/// # async fn bill(client: tidemark_client::Client) -> Result<(), tidemark_client::Error> {
/// use std::time::Duration;
/// use tidemark_client::NotDone;
///
/// let summary = client
///     .worker("orders", "billing")
///     .concurrency(16)
///     .stop_when(async { _ = tokio::signal::ctrl_c().await })
///     .run(|order| async move {
///         if order.event.data.is_empty() {
///             return Err(NotDone::park("an order without content"));
///         }
///         if order.attempt > 3 {
///             return Err(NotDone::retry_after(Duration::from_secs(600), "try again when the bank is open"));
///         }
///         charge(&order.event).await?;
///         Ok(())
///     })
///     .await?;
/// println!("{} orders billed", summary.acked);
/// # Ok(())
/// # }
/// ```
#[must_use = "nothing is taken before it is run"]
pub struct Worker {
    client: Client,
    open: v1::ConsumeOpen,
    concurrency: u32,
    limit: u64,
    grace: Duration,
    passes_context: bool,
    stop: BoxFuture<'static, ()>,
}

impl std::fmt::Debug for Worker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Worker")
            .field("open", &self.open)
            .field("concurrency", &self.concurrency)
            .finish_non_exhaustive()
    }
}

/// An event for a handler.
#[derive(Debug, Clone, PartialEq)]
pub struct Work {
    /// The event.
    pub event: v1::Event,
    /// How often the event was delivered, this time included.
    pub attempt: u32,
}

impl Work {
    /// An idempotency key that is the same for every delivery of this event to the worker's `group` in `boundary`. A handler that
    /// appends more than once gives each append its own `step`.
    pub fn key(&self, boundary: &str, group: &str, step: &str) -> String {
        let parts = [boundary, group, &observed_text(self.event.position.as_ref()), step].join("\0");
        format!("reaction:{}", short_hash(parts.as_bytes()))
    }
}

/// Why a handler failed, and what should happen to the event.
///
/// Any `Display` value converts into it, so `?` works on every error. For that reason it cannot implement
/// [`std::error::Error`] itself.
#[derive(Debug, Clone, PartialEq)]
pub struct NotDone(pub(crate) Verdict);

impl NotDone {
    /// Redelivers the event after the group's backoff, or parks it after its last attempt.
    pub fn retry(reason: impl Into<String>) -> Self {
        Self(nack(None, reason))
    }

    /// As [`retry`](Self::retry), after this pause; whole milliseconds.
    pub fn retry_after(delay: Duration, reason: impl Into<String>) -> Self {
        Self(nack(Some(delay), reason))
    }

    /// Parks the event: the group does not deliver it again until it is replayed.
    pub fn park(reason: impl Into<String>) -> Self {
        Self(park(reason))
    }

    /// Any nack. It is public for `tidemark consume`.
    #[doc(hidden)]
    pub fn nack(nack: v1::Nack) -> Self {
        Self(Verdict::Nack(nack))
    }

    /// This worker cannot handle any event. It gives the event back without using up an attempt, and ends as it does by
    /// [`Worker::stop_when`].
    pub fn stop_worker() -> Self {
        Self(Verdict::Release(v1::Release {}))
    }
}

impl<E: Display> From<E> for NotDone {
    fn from(error: E) -> Self {
        // In this format, errors with a chain of causes print all of it.
        Self::retry(format!("{error:#}"))
    }
}

/// What a worker did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// Events that were handled and acknowledged.
    pub acked: u64,
    /// Handler failures after which the event is redelivered.
    pub failed: u64,
    /// Events that were parked, by a handler or after their last attempt.
    pub parked: u64,
    /// Events that were given back at the end without being handled.
    pub given_back: u64,
    /// Verdicts that were not confirmed: these events may have been redelivered, to this worker or another.
    pub unconfirmed: u64,
}

impl Client {
    /// Creates a worker for a group. The group must exist, unless you call [`Worker::or_create`].
    pub fn worker(&self, boundary: impl Into<String>, group: impl Into<String>) -> Worker {
        let open = v1::ConsumeOpen { boundary: boundary.into(), group: group.into(), ..Default::default() };
        Worker {
            client: self.clone(),
            open,
            concurrency: CONCURRENCY,
            limit: u64::MAX,
            grace: GRACE,
            passes_context: false,
            stop: std::future::pending().boxed(),
        }
    }
}

impl Worker {
    /// The number of events handled concurrently, at most 10,000. Default 16; 0 counts as 1. With 1, events are handled
    /// in delivery order.
    pub fn concurrency(mut self, handlers: u32) -> Self {
        self.concurrency = handlers.clamp(1, CREDIT_MAX);
        self
    }

    /// The display name of this consumer, at most 128 bytes. It need not be unique.
    pub fn name(mut self, consumer_name: impl Into<String>) -> Self {
        self.open.consumer_name = consumer_name.into();
        self
    }

    /// Creates the group with this definition if it does not exist; the name in the definition is ignored. The group
    /// starts after `after_position`, or with new events if that is `None`.
    ///
    /// A group that exists keeps its definition. If it has another query or `ordered_by`, the worker logs a warning, and gets the
    /// events of the group as it is. See [`change_query`](Self::change_query).
    pub fn or_create(
        mut self,
        definition: v1::GroupDefinition,
        after_position: Option<v1::Position>,
    ) -> Self {
        self.open.create = Some(v1::GroupDefinition { name: self.open.group.clone(), ..definition });
        self.open.after_position = after_position;
        self
    }

    /// Gives an existing group the query of [`or_create`](Self::or_create) when the worker starts, and keeps its progress. That needs
    /// the permission to change groups, and is refused if it would drop events of the backlog.
    pub fn change_query(mut self) -> Self {
        self.open.change_query = true;
        self
    }

    /// Runs each handler in the context that is [caused by](RequestContext::caused_by) its event. By default a handler has none.
    pub fn pass_context(mut self) -> Self {
        self.passes_context = true;
        self
    }

    /// Its client, boundary and group. It is public for `tidemark-eventsourcing`.
    #[doc(hidden)]
    pub fn origin(&self) -> (Client, String, String) {
        (self.client.clone(), self.open.boundary.clone(), self.open.group.clone())
    }

    /// Stops after handling this many events, with or without success.
    pub fn limit(mut self, events: u64) -> Self {
        self.limit = events;
        self
    }

    /// Stops when this future completes, for example on a signal. The worker takes no more events and finishes those in
    /// progress.
    pub fn stop_when(mut self, stop: impl Future<Output = ()> + Send + 'static) -> Self {
        self.stop = stop.boxed();
        self
    }

    /// How long handlers get to finish at the end. Those that take longer are dropped at their next `await`, and their
    /// events go to other consumers: in an ordered group, only once that has happened. Default 20 s.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace.min(GRACE_MAX);
        self
    }

    /// Handles events until the worker stops. Dropping the future returns all events in progress to the group: at once, or
    /// when they time out if the group is ordered.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refuses the worker permanently, for example because there is no such group or it was
    /// deleted; events in progress are finished first. [`Error::Unavailable`] if no node accepts it within
    /// [`Options::request_timeout`](crate::Options::request_timeout) at the beginning; later the worker waits for the
    /// cluster to come back.
    pub async fn run<F, H>(mut self, handler: F) -> Result<Summary, Error>
    where
        F: Fn(Work) -> H + Send + Sync + 'static,
        H: Future<Output = Result<(), NotDone>> + Send + 'static,
    {
        if self.open.group.is_empty() {
            return Err(ApiError::invalid("group", "a worker needs the name of a group").into());
        }
        if self.open.change_query && self.open.create.is_none() {
            return Err(ApiError::invalid("change_query", "needs or_create, which has the new query").into());
        }
        self.open.credit = u32::try_from(self.limit).unwrap_or(u32::MAX).min(self.concurrency);
        self.open.worker_id = rand::random::<[u8; 16]>().to_vec().into();
        let (handler, source) = (Arc::new(handler), self.passes_context.then(|| self.open.boundary.clone()));
        let handler = move |work: Work| {
            let context = source.as_ref().map(|boundary| RequestContext::caused_by(boundary, &work.event));
            let handler = Arc::clone(&handler);
            context.unwrap_or_default().scope(async move { handler(work).await })
        };
        let consumer = self.client.open_consumer(self.open);
        let mut worker_loop = WorkerLoop::new(consumer, handler, self.concurrency as usize, self.limit);
        let ended = worker_loop.work(self.stop).await;
        let summary = worker_loop.finish(Instant::now() + self.grace).await;
        ended.map(|()| summary)
    }
}
