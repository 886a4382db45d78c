//! The [`Client`] calls for scheduled and conditional events.

use tidemark_proto::{ApiError, v1};

use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Returns a page of scheduled events, the earliest first.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_scheduled(
        &self,
        request: v1::ListScheduledRequest,
    ) -> Result<v1::ListScheduledResponse, Error> {
        let mut page = self.call(&request).await?;
        for mut event in std::mem::take(&mut page.events) {
            if let Some(condition) = event.condition.as_mut().filter(|condition| condition.next_index > 0) {
                let rest = v1::GetWriteContextRequest {
                    boundary: request.boundary.clone(),
                    consistency: request.consistency,
                    handle: condition.handle,
                    from_index: std::mem::take(&mut condition.next_index),
                    ..Default::default()
                };
                match self.get_write_context(rest).await {
                    Ok(rest) => condition.fire_if.extend(rest.observations),
                    // It is not pending any more.
                    Err(Error::Api(ApiError::NotFound { .. })) => continue,
                    Err(error) => return Err(error),
                }
            }
            page.events.push(event);
        }
        Ok(page)
    }

    /// Cancels a scheduled event, named by the position that its save returned.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::EventHappened`] if it was too late, [`ApiError::NotFound`] if there
    /// is no such event and no attempt of this call can have cancelled it.
    pub async fn cancel_scheduled(
        &self,
        boundary: impl Into<String>,
        position: v1::Position,
    ) -> Result<(), Error> {
        let boundary = boundary.into();
        self.cancel_reporting(v1::CancelScheduledRequest { boundary, position: Some(position), handle: 0 })
            .await
            .map(drop)
    }

    /// Cancels a pending conditional event, named by the handle that its save returned.
    ///
    /// # Errors
    /// As [`cancel_scheduled`](Self::cancel_scheduled).
    pub async fn cancel_conditional(&self, boundary: impl Into<String>, handle: u64) -> Result<(), Error> {
        let boundary = boundary.into();
        self.cancel_reporting(v1::CancelScheduledRequest { boundary, position: None, handle }).await.map(drop)
    }

    /// Cancels an event of either kind, and reports the events that retention removes as a consequence.
    ///
    /// # Errors
    /// As [`cancel_scheduled`](Self::cancel_scheduled).
    pub async fn cancel_reporting(
        &self,
        request: v1::CancelScheduledRequest,
    ) -> Result<v1::CancelScheduledResponse, Error> {
        self.remove(&request).await
    }

    /// Moves a scheduled event to another time, in milliseconds since 1970, and returns its new position. A time in the
    /// past means as soon as possible.
    ///
    /// # Errors
    /// As [`cancel_scheduled`](Self::cancel_scheduled). After [`ApiError::NotFound`] the event may have been moved by an
    /// attempt whose answer was lost: [`list_scheduled`](Self::list_scheduled) tells where it is.
    pub async fn reschedule(
        &self,
        boundary: impl Into<String>,
        position: v1::Position,
        deliver_at_ms: i64,
    ) -> Result<v1::Position, Error> {
        let request = v1::RescheduleScheduledRequest {
            boundary: boundary.into(),
            position: Some(position),
            deliver_at_ms,
            handle: 0,
        };
        Ok(self.move_event(request).await?.position.unwrap_or_default())
    }

    /// Like [`reschedule`](Self::reschedule), for a conditional event. The event keeps its handle.
    ///
    /// # Errors
    /// As [`cancel_scheduled`](Self::cancel_scheduled).
    pub async fn reschedule_conditional(
        &self,
        boundary: impl Into<String>,
        handle: u64,
        deliver_at_ms: i64,
    ) -> Result<(), Error> {
        let boundary = boundary.into();
        let request = v1::RescheduleScheduledRequest { boundary, position: None, deliver_at_ms, handle };
        self.move_event(request).await.map(drop)
    }

    async fn move_event(
        &self,
        request: v1::RescheduleScheduledRequest,
    ) -> Result<v1::RescheduleScheduledResponse, Error> {
        self.call(&request).await
    }

    /// Returns the outcome of a conditional event: pending, its position, or why it never happens. The boundary keeps
    /// outcomes as long as idempotency keys, 24 hours by default.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`] if the handle is unknown or its outcome has expired.
    pub async fn scheduled_outcome(
        &self,
        boundary: impl Into<String>,
        handle: u64,
    ) -> Result<v1::GetScheduledOutcomeResponse, Error> {
        let request = v1::GetScheduledOutcomeRequest { boundary: boundary.into(), handle, consistency: None };
        self.call(&request).await
    }
}
