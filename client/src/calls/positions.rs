//! The [`Client`] calls that delete and rewind stored positions.

use tidemark_proto::v1;

use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Moves a subscriber's stored position back, and returns it.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::SubscriberBusy`](crate::ApiError::SubscriberBusy) while the subscriber is connected.
    pub async fn rewind_position(&self, request: v1::RewindPositionRequest) -> Result<v1::Position, Error> {
        Ok(self.call(&request).await?.position.unwrap_or_default())
    }

    /// Deletes the stored position of a subscriber, the relay or a tracked source, which releases the events that it holds.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if none is stored and no attempt of this call can have deleted it.
    pub async fn delete_position(&self, request: v1::DeletePositionRequest) -> Result<(), Error> {
        self.delete_position_reporting(request).await.map(drop)
    }

    /// As [`delete_position`](Self::delete_position), and reports the events that retention removes as a consequence.
    ///
    /// # Errors
    /// As [`delete_position`](Self::delete_position).
    pub async fn delete_position_reporting(
        &self,
        request: v1::DeletePositionRequest,
    ) -> Result<v1::DeletePositionResponse, Error> {
        self.remove(&request).await
    }
}
