//! Applies events to a read model exactly once (ADR 038).
//!
//! The subscriber name keeps other instances on standby. Correctness rests only on the compare-and-swap of the checkpoint.

use std::{convert::Infallible, time::Duration};

use tidemark_client::{ApiError, Client, Error, Received, Subscription, v1};
use tidemark_proto::query_text::{observed_text, parse_position};
use tokio::time::{Instant, sleep};
use tracing::Instrument;

use crate::{BoxError, DecodeError, DomainEvent, Selection, selection::order};

/// An idle projection looks for a reset of its checkpoint at each heartbeat.
const HEARTBEAT_MS: u32 = 1_000;
const STANDBY: Duration = Duration::from_millis(250);
const REPORT_EVERY: Duration = Duration::from_secs(5);
const POLL_MAX: Duration = Duration::from_millis(50);
/// While it catches up, a batch grows until it has reached one of these.
const BATCH_EVENTS: usize = 2_000;
const BATCH_BYTES: usize = 1 << 20;

/// Events in the order of the log, each with the stored event that it was decoded from.
pub type Batch<E> = Vec<(E, v1::Event)>;

/// A database with the tables of a projection and its checkpoint. A checkpoint is an opaque string, and empty at first.
pub trait ReadModel {
    /// The events that it takes.
    type Event: DomainEvent;

    /// The committed checkpoint of the projection `name`.
    fn checkpoint(&self, name: &str) -> impl Future<Output = Result<String, BoxError>> + Send;

    /// In one transaction, replaces the checkpoint `expected` by `next` and applies the batch, which may be empty. If another
    /// checkpoint is stored, it changes nothing and returns `false`.
    fn advance(
        &self,
        name: &str,
        expected: &str,
        next: &str,
        batch: Batch<Self::Event>,
    ) -> impl Future<Output = Result<bool, BoxError>> + Send;
}

/// Why a projection has stopped. Its read model has exactly the events up to its checkpoint.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProjectionError {
    /// A call failed.
    #[error(transparent)]
    Client(#[from] Error),
    /// An event cannot be decoded.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The read model failed.
    #[error(transparent)]
    ReadModel(#[from] BoxError),
    /// The checkpoint of this projection belongs to another log.
    #[error(
        "the checkpoint of the projection {0} belongs to another log, such as the one before a restore: reset the projection"
    )]
    OtherLog(String),
    /// This projection did not catch up in time.
    #[error("the projection {0} has not caught up in time: check that it is running")]
    Timeout(String),
}

/// Keeps a [`ReadModel`] up to date. Of the instances with one name, one is active and the others stand by.
#[derive(Debug, Clone)]
pub struct Projection<M> {
    client: Client,
    boundary: String,
    pub(crate) name: String,
    query: v1::Query,
    pub(crate) model: M,
}

impl<M: ReadModel> Projection<M> {
    /// `name` is its subscriber name in the boundary, and the key of its checkpoint.
    pub fn new(client: &Client, boundary: &str, name: &str, events: Selection<M::Event>, model: M) -> Self {
        Self {
            client: client.clone(),
            boundary: boundary.to_owned(),
            name: name.to_owned(),
            query: events.into(),
            model,
        }
    }

    /// Applies events until the future is dropped. It waits for an unavailable cluster for ever.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub async fn run(&self) -> Result<Infallible, ProjectionError> {
        loop {
            match self.follow(None).await {
                Err(ProjectionError::Client(error @ Error::Unavailable { .. })) => {
                    tracing::warn!(projection = self.name, %error, "waiting for the cluster");
                }
                ended => ended?,
            }
        }
    }

    /// Applies the events that were saved before this call, or waits until the active instance has.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub async fn catch_up(&self) -> Result<(), ProjectionError> {
        let target = self.latest_match().await?;
        loop {
            self.follow(Some(target)).await?;
            if self.has_reached(target).await? {
                return Ok(());
            }
        }
    }

    /// Waits until the read model shows all events that were saved before this call. The projection may run in another process.
    ///
    /// # Errors
    /// [`ProjectionError`].
    pub async fn wait(&self, timeout: Duration) -> Result<(), ProjectionError> {
        let waiting = async {
            let (target, mut pause) = (self.latest_match().await?, Duration::from_millis(1));
            while !self.has_reached(target).await? {
                sleep(pause).await;
                pause = POLL_MAX.min(2 * pause);
            }
            Ok(())
        };
        tokio::time::timeout(timeout, waiting)
            .await
            .map_err(|_| ProjectionError::Timeout(self.name.clone()))?
    }

    /// Ends at `target`, or when another instance has the name or has changed the checkpoint.
    async fn follow(&self, target: Option<v1::Position>) -> Result<(), ProjectionError> {
        let mut checkpoint = self.model.checkpoint(&self.name).await?;
        let subscription = self.client.subscribe(v1::CatchUpSubscribeToEventsRequest {
            boundary: self.boundary.clone(),
            query: Some(self.query.clone()),
            after_position: Some(self.parse(&checkpoint)?.0),
            subscriber_name: self.name.clone(),
            heartbeat_ms: HEARTBEAT_MS,
            ..Default::default()
        });
        let mut source = Source { subscription, is_behind: true };
        let (mut reported, mut report_at, mut ahead) = (None, Instant::now(), None);
        loop {
            let batch = match ahead {
                Some(batch) => batch,
                None => source.take(1).await,
            };
            if let Err(ProjectionError::Client(Error::Api(
                ApiError::SubscriberBusy { .. } | ApiError::LeaseLost,
            ))) = batch
            {
                sleep(STANDBY).await;
                return Ok(());
            }
            let (batch, position) = (batch?, source.subscription.position());
            let (origin, (_, known)) =
                (source.subscription.origin().unwrap_or_default(), self.parse(&checkpoint)?);
            if !origin.starts_with(known) && !known.starts_with(&origin) {
                return Err(ProjectionError::OtherLog(self.name.clone()));
            }
            let next = format!("{} {}", observed_text(position.as_ref()), known.max(&origin));
            let is_done = target.is_some() && position.map(order) >= target.map(order);
            // The cluster's copy of the position holds retention back, and shows the lag. It must not include what is read ahead.
            let reports = position != reported && (is_done || Instant::now() >= report_at);
            let reads_ahead = source.is_behind && !reports && !is_done;
            let applying = async {
                if next == checkpoint {
                    Ok(self.model.checkpoint(&self.name).await? == checkpoint)
                } else {
                    let span = tidemark_client::process_span(batch.iter().map(|(_, event)| event));
                    self.model.advance(&self.name, &checkpoint, &next, batch).instrument(span).await
                }
            };
            let reading =
                async { Ok(if reads_ahead { Some(source.take(BATCH_EVENTS).await) } else { None }) };
            let (is_ours, read) = tokio::try_join!(biased; applying, reading)?;
            if !is_ours {
                return Ok(());
            }
            (checkpoint, ahead) = (next, read);
            if reports {
                source.subscription.commit().await?;
                (reported, report_at) = (position, Instant::now() + REPORT_EVERY);
            }
            if is_done {
                return Ok(());
            }
        }
    }

    async fn latest_match(&self) -> Result<v1::Position, Error> {
        let mut reader = self.client.read_events(v1::ReadEventsRequest {
            boundary: self.boundary.clone(),
            query: Some(self.query.clone()),
            count: 1,
            direction: v1::Direction::Descending.into(),
            ..Default::default()
        });
        Ok(reader.next().await?.and_then(|event| event.position).unwrap_or_default())
    }

    async fn has_reached(&self, target: v1::Position) -> Result<bool, ProjectionError> {
        Ok(order(self.parse(&self.model.checkpoint(&self.name).await?)?.0) >= order(target))
    }

    /// The position and the origin.
    fn parse<'c>(&self, checkpoint: &'c str) -> Result<(v1::Position, &'c str), ProjectionError> {
        let (position, origin) = checkpoint.split_once(' ').unwrap_or((checkpoint, ""));
        let position =
            if checkpoint.is_empty() { Some(v1::Position::default()) } else { parse_position(position) };
        Ok((position.ok_or_else(|| ProjectionError::OtherLog(self.name.clone()))?, origin))
    }
}

struct Source {
    subscription: Subscription,
    /// The node has more to send at once.
    is_behind: bool,
}

impl Source {
    /// Decodes whole messages, until it has `wanted` events or the node has no more.
    async fn take<E: DomainEvent>(&mut self, wanted: usize) -> Result<Batch<E>, ProjectionError> {
        let (mut batch, mut bytes) = (Vec::with_capacity(wanted), 0);
        while batch.len() < wanted && bytes < BATCH_BYTES {
            let received = self.subscription.next().await?;
            self.is_behind &= !matches!(received, Received::CaughtUp { .. });
            let Received::Event(first) = received else { break };
            for event in [first].into_iter().chain(self.subscription.take_arrived()) {
                bytes += event.data.len() + event.metadata.len();
                batch.push((E::decode(&event)?, event));
            }
        }
        Ok(batch)
    }
}
