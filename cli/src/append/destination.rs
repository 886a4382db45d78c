//! What an import asks of the boundary that it fills, as a trait, so that tests and previews need no cluster.

use std::time::Duration;

use async_trait::async_trait;
use backon::{BackoffBuilder, ExponentialBuilder};
use tidemark_client::{Client, Error, SaveRequest};
use tidemark_proto::v1::{
    GetEventsRequest, GetEventsResponse, GetTrackingRequest, Index, Limits, ListIndexesRequest, RefusedEvent,
    SaveEventsRequest, SchemaMode, Tracking, ValidateEventsRequest, WriteResult,
};
use tokio::time::{Instant, sleep};

use crate::api::is_unavailable_or_unknown;

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The calls of an import.
#[async_trait]
pub trait Destination: Send + Sync {
    /// Appends events. A repeat with the same key writes nothing again.
    async fn save(&self, request: SaveEventsRequest) -> Result<WriteResult, Error>;
    /// The mark of this name, if a save has left it.
    async fn mark(&self, boundary: &str, name: &str) -> Result<Option<Tracking>, Error>;
    /// One page of events.
    async fn read(&self, request: GetEventsRequest) -> Result<GetEventsResponse, Error>;
    /// The indexes that were created on request.
    async fn indexes(&self, boundary: &str) -> Result<Vec<Index>, Error>;
    /// The node's limits, if it tells them.
    async fn limits(&self) -> Result<Option<Limits>, Error> {
        Ok(None)
    }
    /// Whether the schemas refuse events.
    async fn enforces_schemas(&self, _boundary: &str) -> Result<bool, Error> {
        Ok(false)
    }
    /// Those that they refuse.
    async fn misfits(&self, _request: ValidateEventsRequest) -> Result<Vec<RefusedEvent>, Error> {
        Ok(Vec::new())
    }
}

#[async_trait]
impl Destination for Client {
    async fn save(&self, request: SaveEventsRequest) -> Result<WriteResult, Error> {
        Client::save(self, SaveRequest::from(request)).await
    }

    async fn mark(&self, boundary: &str, name: &str) -> Result<Option<Tracking>, Error> {
        let request =
            GetTrackingRequest { boundary: boundary.to_owned(), source: name.to_owned(), consistency: None };
        Ok(self.get_tracking(request).await?.tracking)
    }

    async fn read(&self, request: GetEventsRequest) -> Result<GetEventsResponse, Error> {
        self.get_events(request).await
    }

    async fn indexes(&self, boundary: &str) -> Result<Vec<Index>, Error> {
        self.list_indexes(ListIndexesRequest { boundary: boundary.to_owned(), ..Default::default() }).await
    }

    async fn limits(&self) -> Result<Option<Limits>, Error> {
        Ok(self.server_info().await?.limits)
    }

    async fn enforces_schemas(&self, boundary: &str) -> Result<bool, Error> {
        Ok(self.get_boundary(boundary).await?.boundary.unwrap_or_default().schema_mode()
            >= SchemaMode::Enforce)
    }

    async fn misfits(&self, request: ValidateEventsRequest) -> Result<Vec<RefusedEvent>, Error> {
        self.validate_events(request).await
    }
}

/// Repeats `call` for as long as `patience` while no node answers. Also gives the number of repeats.
pub async fn patiently<T, F: Future<Output = Result<T, Error>>>(
    patience: Duration,
    call: impl Fn() -> F,
) -> (Result<T, Error>, u64) {
    let began = Instant::now();
    let pauses = ExponentialBuilder::new().with_min_delay(FIRST_PAUSE).with_max_delay(LONGEST_PAUSE);
    let mut pauses = pauses.without_max_times().build();
    let mut repeats = 0;
    let mut unknown = None;
    loop {
        let pause = pauses.next().unwrap_or(LONGEST_PAUSE);
        match call().await {
            Err(error) if is_unavailable_or_unknown(&error) && began.elapsed() + pause < patience => {
                tracing::debug!(%error, "repeating a call");
                unknown = unknown.or(matches!(error, Error::OutcomeUnknown { .. }).then_some(error));
            }
            // "Nothing was written" is true of the last attempt only.
            Err(error @ Error::Unavailable { .. }) => return (Err(unknown.unwrap_or(error)), repeats),
            result => return (result, repeats),
        }
        sleep(pause).await;
        repeats += 1;
    }
}
