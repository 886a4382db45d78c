//! The [`Client`] calls that delete and rewind stored positions.

use tidemark_proto::v1::subscriptions_client::SubscriptionsClient;
use tidemark_proto::{ApiError, v1};

use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Moves a subscriber's stored position back, and returns it.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::SubscriberBusy`] while the subscriber is connected.
    pub async fn rewind_position(&self, request: v1::RewindPositionRequest) -> Result<v1::Position, Error> {
        let answer = self.call(self.timeouts(), &request, |channel, request| async move {
            SubscriptionsClient::new(channel).rewind_position(request).await
        });
        Ok(answer.await?.position.unwrap_or_default())
    }

    /// Deletes the stored position of a subscriber, the relay or a tracked source, which releases the events that it holds.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`] if none is stored and no attempt of this call can have deleted it.
    pub async fn delete_position(&self, request: v1::DeletePositionRequest) -> Result<(), Error> {
        let timeouts = self.timeouts();
        let mut attempts = self.attempts(timeouts.call);
        let deleted = self.repeat(&mut attempts, timeouts.attempt, &request, |channel, request| async move {
            SubscriptionsClient::new(channel).delete_position(request).await
        });
        match deleted.await {
            Err(Error::Api(ApiError::NotFound { .. })) if attempts.may_have_been_done() => Ok(()),
            deleted => deleted.map(drop),
        }
    }
}
