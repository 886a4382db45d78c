//! Applies events to a read model exactly once (ADR 038).
//!
//! The subscriber name keeps other instances on standby. Correctness rests only on the compare-and-swap of the checkpoint.

mod instance;
mod source;
mod verify;

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tidemark_client::{Client, Error, v1};
use tokio::time::sleep;

use self::{
    instance::Instance,
    verify::{Compared, Verifier},
};
use crate::{BoxError, DecodeError, DomainEvent, Selection, checkpoint::Checkpoint, selection::Decoder};

const POLL_MAX: Duration = Duration::from_millis(50);
/// A call whose failure changes no result gets this long.
pub(crate) const BEST_EFFORT: Duration = Duration::from_secs(3);

/// Events in the order of the log, each with the stored event that it was decoded from. A batch has whole saves.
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

    /// Whether this error of the read model may pass by itself, as after a lost connection or a deadlock. The projection then pauses,
    /// reads its checkpoint again, and goes on. By default none does.
    fn is_transient(&self, _error: &BoxError) -> bool {
        false
    }

    /// After a batch has failed, applies its saves one by one in a transaction that is always rolled back, and returns the index of the
    /// first that fails. It applies nothing unless the checkpoint is `expected`. By default the whole batch is blamed.
    fn first_failure(
        &self,
        _name: &str,
        _expected: &str,
        _saves: Vec<Batch<Self::Event>>,
    ) -> impl Future<Output = Option<usize>> + Send {
        std::future::ready(None)
    }
}

/// Why a projection has stopped. Its read model has exactly the events up to its checkpoint.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProjectionError {
    /// A call failed. The reason `HISTORY_LOST` means that a restore has lost events that the read model has.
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
        "the checkpoint of the projection {0} belongs to another log, such as that of another cluster or of a deleted boundary: reset the projection"
    )]
    OtherLog(String),
    /// This projection did not catch up in time.
    #[error("the projection {0} has not caught up in time: check that it is running")]
    Timeout(String),
    /// The checkpoint of this projection belongs to another boundary.
    #[error(
        "the checkpoint of the projection {projection} belongs to the boundary {stored}, not to {wanted}: give the projection another name, or reset it"
    )]
    #[non_exhaustive]
    OtherBoundary {
        /// Its name.
        projection: String,
        /// The boundary of the checkpoint.
        stored: String,
        /// The boundary of the projection.
        wanted: String,
    },
    /// The read model was built with a selection that has other events up to its checkpoint.
    #[error(
        "the selection of the projection {projection} has changed; {how}: reset the projection, or call accept_selection"
    )]
    #[non_exhaustive]
    SelectionChanged {
        /// Its name.
        projection: String,
        /// In what way, for people.
        how: String,
    },
    /// A reset of this projection was refused, and has changed nothing.
    #[error(
        "a rebuild of the projection {0} would lack the events that retention has removed: keep the read model, or call reset_partial"
    )]
    PartialRebuild(String),
}

/// Keeps a [`ReadModel`] up to date. Of the instances with one name, one is active and the others stand by.
#[derive(Debug, Clone)]
pub struct Projection<M> {
    pub(crate) client: Client,
    pub(crate) boundary: String,
    pub(crate) name: String,
    query: v1::Query,
    decoder: Decoder,
    skipped: Vec<v1::Position>,
    stands_by: Arc<AtomicBool>,
    compared: Arc<Compared>,
    pub(crate) model: M,
}

impl<M: ReadModel> Projection<M> {
    /// `name` is its subscriber name in the boundary, and the key of its checkpoint.
    pub fn new(client: &Client, boundary: &str, name: &str, events: Selection<M::Event>, model: M) -> Self {
        Self {
            client: client.clone(),
            boundary: boundary.to_owned(),
            name: name.to_owned(),
            decoder: events.decoder.clone(),
            query: events.into(),
            skipped: Vec::new(),
            stands_by: Arc::default(),
            compared: Arc::default(),
            model,
        }
    }

    /// The events at these positions are neither decoded nor applied. It is the way past an event that always fails.
    #[must_use]
    pub fn skip(mut self, positions: impl IntoIterator<Item = v1::Position>) -> Self {
        self.skipped.extend(positions);
        self
    }

    /// Whether `run` or `catch_up` of this value or of a clone waits, because another instance is active.
    pub fn is_standing_by(&self) -> bool {
        self.stands_by.load(Ordering::Relaxed)
    }

    /// Applies events until the future is dropped. It waits for ever for an unavailable cluster, and after
    /// [transient](ReadModel::is_transient) errors.
    ///
    /// # Errors
    /// [`ProjectionError`], which is reported to the cluster first.
    pub async fn run(&self) -> Result<Infallible, ProjectionError> {
        let mut instance = Instance::new(self);
        loop {
            match instance.follow(None).await {
                Ok(()) => {}
                Err(ProjectionError::Client(error @ Error::Unavailable { .. })) => {
                    tracing::warn!(projection = self.name, %error, "waiting for the cluster");
                }
                Err(error) => instance.outlast(error, Duration::MAX).await?,
            }
        }
    }

    /// Applies the events that were saved before this call, or waits until the active instance has. It outlasts
    /// [transient](ReadModel::is_transient) errors for the client's request timeout.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub async fn catch_up(&self) -> Result<(), ProjectionError> {
        let (target, mut instance) = (self.latest_match().await?, Instance::new(self));
        loop {
            let reached = match instance.follow(Some(target)).await {
                Ok(()) => instance.verifier.has_reached(self, target).await,
                Err(error) => Err(error),
            };
            match reached {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) => instance.outlast(error, self.client.request_timeout()).await?,
            }
        }
    }

    /// Waits until the read model shows all events that were saved before this call. The projection may run in another process.
    ///
    /// # Errors
    /// [`ProjectionError`]. If the read model still fails at the timeout, that is the error.
    pub async fn wait(&self, timeout: Duration) -> Result<(), ProjectionError> {
        let (mut has_target, mut outage) = (false, None);
        let waiting = async {
            let (target, mut verifier, mut pause) =
                (self.latest_match().await?, Verifier::default(), Duration::from_millis(1));
            has_target = true;
            loop {
                outage = match verifier.has_reached(self, target).await {
                    Ok(true) => return Ok(()),
                    Ok(false) => None,
                    Err(error) if self.is_transient(&error) => Some(error),
                    Err(error) => return Err(error),
                };
                sleep(pause).await;
                pause = POLL_MAX.min(2 * pause);
            }
        };
        let waited = tokio::time::timeout(timeout, waiting).await;
        if waited.is_err() && !has_target {
            tracing::warn!(
                projection = self.name,
                "a wait has timed out before the cluster has named the latest event"
            );
        }
        waited.map_err(|_| outage.unwrap_or_else(|| ProjectionError::Timeout(self.name.clone())))?
    }

    /// Stores the selection in the checkpoint, so that the projection goes on after [`ProjectionError::SelectionChanged`]. The read
    /// model keeps what the former selection has made of the events up to the checkpoint.
    ///
    /// # Errors
    /// The read model fails, or its checkpoint belongs to another boundary.
    pub async fn accept_selection(&self) -> Result<(), ProjectionError> {
        if let Some((tag, why)) =
            self.query.criteria.iter().flat_map(|all| &all.tags).find_map(|tag| Some((tag, tag.refusal()?)))
        {
            return Err(Error::Api(tidemark_client::ApiError::invalid(tag.name(), why)).into());
        }
        loop {
            let stored = self.model.checkpoint(&self.name).await?;
            let next = Checkpoint {
                query: self.encoded_query(),
                ..Checkpoint::parse(&stored, &self.name, &self.boundary)?
            };
            if stored.is_empty()
                || self.model.advance(&self.name, &stored, &next.to_string(), Vec::new()).await?
            {
                return Ok(());
            }
        }
    }

    fn is_transient(&self, error: &ProjectionError) -> bool {
        matches!(error, ProjectionError::ReadModel(error) if self.model.is_transient(error))
    }

    fn read_request(&self) -> v1::ReadEventsRequest {
        v1::ReadEventsRequest {
            boundary: self.boundary.clone(),
            query: Some(self.query.clone()),
            ..Default::default()
        }
    }

    async fn latest_match(&self) -> Result<v1::Position, Error> {
        let request = v1::ReadEventsRequest {
            count: 1,
            direction: v1::Direction::Descending.into(),
            ..self.read_request()
        };
        Ok(self
            .client
            .read_events(request)
            .next()
            .await?
            .and_then(|event| event.position)
            .unwrap_or_default())
    }
}
