//! Keeps a subscription open through elections and partitions, because no client of Orisun subscribes again.

use std::time::Duration;

use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use tidemark_proto::{
    ApiError, INCARNATION_KEY, PREVIOUS_EPOCH_KEY,
    v1::{self, catch_up_subscribe_to_events_response::Item},
};
use tokio::time::sleep;
use tonic::{Status, metadata::MetadataMap};

use crate::{
    Store,
    call::{Call, ask},
    convert, pb,
};

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// After an interruption this node may still be releasing the name, so it is tried this often while there is a quorum.
const NAME_ATTEMPTS: u32 = 3;

type Messages = BoxStream<'static, Result<v1::CatchUpSubscribeToEventsResponse, Status>>;

struct Subscription<S: Store> {
    call: Call<S>,
    /// Its `after_position` follows what was sent.
    request: v1::CatchUpSubscribeToEventsRequest,
    /// Names the incarnation of the boundary and the lease on the name, once they are known.
    resumption: MetadataMap,
    messages: Option<Messages>,
}

impl<S: Store> Call<S> {
    pub(crate) fn subscribe(
        self,
        request: pb::CatchUpSubscribeToEventStoreRequest,
    ) -> BoxStream<'static, Result<pb::Event, Status>> {
        let query = match convert::query(request.query, self.type_key()) {
            Ok(query) => query,
            Err(error) => return stream::iter([Err(self.status(error))]).boxed(),
        };
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: request.boundary,
            query,
            after_position: request.after_position.map(convert::rounded_down),
            subscriber_name: request.subscriber_name,
            ..Default::default()
        };
        let subscription =
            Subscription { call: self, request, resumption: MetadataMap::new(), messages: None };
        let batches = stream::try_unfold(subscription, |mut subscription| async {
            match subscription.next_events().await {
                Ok(events) => Ok(Some((stream::iter(events).map(Ok), subscription))),
                Err(error) => Err(subscription.call.status(error)),
            }
        });
        batches.try_flatten().boxed()
    }

    async fn open(
        &self,
        request: &v1::CatchUpSubscribeToEventsRequest,
        resumption: &MetadataMap,
    ) -> Result<(MetadataMap, Messages), ApiError> {
        let boundary = self.real(request.boundary.clone()).await?;
        if !resumption.is_empty() {
            // Without a quorum, a name that is still being released would look as if somebody else had taken it.
            ask!(self, get_boundary(v1::GetBoundaryRequest { name: boundary, consistency: None }))?;
        }
        let mut request = self.request(request.clone());
        request.metadata_mut().clone_from(resumption);
        let (metadata, messages, _) =
            self.services.store.catch_up_subscribe_to_events(request).await?.into_parts();
        Ok((metadata, messages.boxed()))
    }
}

impl<S: Store> Subscription<S> {
    async fn next_events(&mut self) -> Result<Vec<pb::Event>, ApiError> {
        loop {
            let Some(messages) = &mut self.messages else {
                self.connect().await?;
                continue;
            };
            let message = messages.next().await.ok_or(ApiError::Stopping)?;
            match message.map(|message| message.item).map_err(ApiError::from) {
                Ok(Some(Item::Events(batch))) => {
                    let events = batch.into_events()?;
                    self.advance(events.last().and_then(|event| event.position));
                    return self.call.events(&self.request.boundary, events).await;
                }
                Ok(Some(Item::Started(started))) => {
                    self.resumption.insert(PREVIOUS_EPOCH_KEY, started.epoch.into());
                }
                Ok(Some(
                    Item::CaughtUp(v1::CaughtUp { position, .. })
                    | Item::Heartbeat(v1::Heartbeat { position }),
                )) => {
                    self.advance(position);
                }
                Ok(None) => {}
                // The password was not checked if the subscription began in the access mode `open`.
                Err(error) if is_transient(&error) || matches!(error, ApiError::Unauthenticated { .. }) => {
                    self.messages = None;
                    sleep(PAUSE_MIN).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn advance(&mut self, position: Option<v1::Position>) {
        let after = &mut self.request.after_position;
        *after = after.iter().copied().chain(position).max_by_key(convert::order);
    }

    async fn connect(&mut self) -> Result<(), ApiError> {
        let mut pause = PAUSE_MIN;
        // A node itself tries a busy name for one second.
        let mut name_attempts = if self.resumption.is_empty() { 1 } else { NAME_ATTEMPTS };
        loop {
            let opened = match self.call.renew().await {
                Ok(()) => self.call.open(&self.request, &self.resumption).await,
                Err(error) => Err(error),
            };
            match opened {
                Ok((metadata, messages)) => {
                    if let Some(incarnation) = metadata.get(INCARNATION_KEY) {
                        self.resumption.insert(INCARNATION_KEY, incarnation.clone());
                    }
                    self.messages = Some(messages);
                    return Ok(());
                }
                Err(ApiError::SubscriberBusy { .. }) if name_attempts > 1 => name_attempts -= 1,
                Err(error) if is_transient(&error) => name_attempts = NAME_ATTEMPTS,
                Err(error) => return Err(error),
            }
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }
}

fn is_transient(error: &ApiError) -> bool {
    matches!(
        error,
        ApiError::NoQuorum
            | ApiError::NotLeader { .. }
            | ApiError::NotCaughtUp { .. }
            | ApiError::Recovering
            | ApiError::LeaseLost
            | ApiError::DeadlineExceeded
            | ApiError::OutcomeUnknown { .. }
    )
}
