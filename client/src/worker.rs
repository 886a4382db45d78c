//! A worker: a handler for the events of a consumer group, and what its users see of it. The work is done in `worker/run.rs`.

mod run;

use std::fmt::Display;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tidemark_proto::v1::settle_request::Verdict;
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;

use self::run::WorkerLoop;
use crate::client::Client;
use crate::delivery::{nack, park};
use crate::error::Error;
use crate::inbox::CREDIT_MAX;

const CONCURRENCY: u32 = 16;
const GRACE: Duration = Duration::from_secs(20);

/// Longer than any process runs: as good as for ever.
const GRACE_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Handles events of a consumer group, several at a time. Made by [`Client::worker`].
///
/// # What becomes of an event
/// * The handler returns `Ok(())`: the event is acknowledged.
/// * It returns an error: the event comes again after the group's pause, and is parked after its last attempt, with the
///   error's text as the reason. `?` makes a [`NotDone`] of any error; [`NotDone::retry_after`] chooses the pause, and
///   [`NotDone::park`] gives up at once.
/// * It panics: as after an error. The worker goes on.
/// * It takes long: the worker asks for more time again and again, until the handler is done.
///
/// # At least once
/// An event comes again when the worker is lost before the acknowledgement is durable, so a handler should do no harm
/// when it runs twice. The worker itself goes on at another node when its own one dies. Events that it has in hand then
/// are not handled twice by it: what was done is acknowledged when it comes again.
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
    /// What happened.
    pub event: v1::Event,
    /// How often the event was delivered, this time included.
    pub attempt: u32,
}

/// Why a handler did not do its work, and what is to become of the event.
///
/// Made from anything that can be shown: `?` works on every error. So that it does, this is itself no
/// [`std::error::Error`].
#[derive(Debug, Clone, PartialEq)]
pub struct NotDone(pub(crate) Verdict);

impl NotDone {
    /// The event comes again after the group's pause, or is parked after its last attempt.
    pub fn retry(reason: impl Into<String>) -> Self {
        Self(nack(None, reason))
    }

    /// As [`retry`](Self::retry), after this pause; whole milliseconds.
    pub fn retry_after(delay: Duration, reason: impl Into<String>) -> Self {
        Self(nack(Some(delay), reason))
    }

    /// The event does not come again until somebody has looked at it.
    pub fn park(reason: impl Into<String>) -> Self {
        Self(park(reason))
    }

    /// This worker cannot handle any event. It gives the event back without using up an attempt, and ends as it does by
    /// [`Worker::stop_when`].
    pub fn stop_worker() -> Self {
        Self(Verdict::Release(v1::Release {}))
    }
}

impl<E: Display> From<E> for NotDone {
    fn from(error: E) -> Self {
        // Errors that know what they were caused by tell it in this form.
        Self::retry(format!("{error:#}"))
    }
}

/// What a worker did.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// Events that were handled and acknowledged.
    pub acked: u64,
    /// Times that a handler failed, and the event is to come again.
    pub failed: u64,
    /// Events that were parked, by a handler or after their last attempt.
    pub parked: u64,
    /// Events that were given back at the end without being handled.
    pub given_back: u64,
    /// Verdicts that were not confirmed: these events may have come again, to this worker or another.
    pub unconfirmed: u64,
}

impl Client {
    /// A worker for the events of a group, which must be there unless [`Worker::or_create`] says otherwise.
    pub fn worker(&self, boundary: impl Into<String>, group: impl Into<String>) -> Worker {
        let open = v1::ConsumeOpen { boundary: boundary.into(), group: group.into(), ..Default::default() };
        Worker {
            client: self.clone(),
            open,
            concurrency: CONCURRENCY,
            limit: u64::MAX,
            grace: GRACE,
            stop: std::future::pending().boxed(),
        }
    }
}

impl Worker {
    /// How many events are handled at the same time, at most 10,000. Default 16; 0 is as 1. With 1 they are handled in
    /// the order in which they come.
    pub fn concurrency(mut self, handlers: u32) -> Self {
        self.concurrency = handlers.clamp(1, CREDIT_MAX);
        self
    }

    /// What people see this consumer under, at most 128 bytes. It need not be unique.
    pub fn name(mut self, consumer_name: impl Into<String>) -> Self {
        self.open.consumer_name = consumer_name.into();
        self
    }

    /// Creates the group if there is none: like this, whatever name the definition has, and with the events behind
    /// `after_position`, or with those that are still to come.
    pub fn or_create(
        mut self,
        definition: v1::GroupDefinition,
        after_position: Option<v1::Position>,
    ) -> Self {
        self.open.create = Some(v1::GroupDefinition { name: self.open.group.clone(), ..definition });
        self.open.after_position = after_position;
        self
    }

    /// Ends after so many events were handled, with or without success.
    pub fn limit(mut self, events: u64) -> Self {
        self.limit = events;
        self
    }

    /// Ends when this future does, for example at a signal: takes no more events, and finishes those in hand.
    pub fn stop_when(mut self, stop: impl Future<Output = ()> + Send + 'static) -> Self {
        self.stop = stop.boxed();
        self
    }

    /// How long handlers get to finish at the end. Those that take longer are dropped at their next `await`, and their
    /// events go to other consumers. Default 20 s.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace.min(GRACE_MAX);
        self
    }

    /// Handles events until something ends it. Dropping the future gives back everything in hand at once.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refuses the worker for good, for example because there is no such group or it was
    /// deleted; what is in hand is finished first. [`Error::Unavailable`] if no node takes it on within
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
        self.open.credit = u32::try_from(self.limit).unwrap_or(u32::MAX).min(self.concurrency);
        let consumer = self.client.consume(self.open);
        let mut worker_loop = WorkerLoop::new(consumer, handler, self.concurrency as usize, self.limit);
        let ended = worker_loop.work(self.stop).await;
        let summary = worker_loop.finish(Instant::now() + self.grace).await;
        ended.map(|()| summary)
    }
}
