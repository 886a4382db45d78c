//! The [`Client`] calls for boundaries.

use tidemark_proto::{ApiError, v1};

use crate::client::Client;
use crate::error::Error;
use crate::pages::all_pages;

impl Client {
    /// Creates a boundary and waits until it is active or has failed; check the returned state. Any other state means
    /// that the attempt timed out first. Succeeds if the boundary already exists with the same definition.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn create_boundary(&self, definition: v1::BoundaryDefinition) -> Result<v1::Boundary, Error> {
        let request = v1::CreateBoundaryRequest { definition: Some(definition), ..Default::default() };
        let answer = self.call(&request).await?;
        Ok(answer.boundary.unwrap_or_default())
    }

    /// Returns one boundary, in any state, with its size.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn get_boundary(&self, name: impl Into<String>) -> Result<v1::GetBoundaryResponse, Error> {
        let request = v1::GetBoundaryRequest { name: name.into(), consistency: None };
        self.call(&request).await
    }

    /// Deletes a boundary with everything in it. It takes no more requests when this returns; its data is removed in the
    /// background, and then its name is free.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::BoundaryUnknown`] if there is no such boundary and no attempt of
    /// this call can have deleted it.
    pub async fn delete_boundary(&self, name: impl Into<String>) -> Result<(), Error> {
        let request = v1::DeleteBoundaryRequest { name: name.into() };
        let timeouts = self.timeouts();
        let mut attempts = self.attempts(timeouts.call);
        match self.repeat(&mut attempts, timeouts.attempt, &request).await {
            Ok(_) => Ok(()),
            Err(Error::Api(ApiError::BoundaryUnknown { .. })) if attempts.may_have_been_done() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Provisions a failed boundary again, and waits as [`create_boundary`](Self::create_boundary) does.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn retry_boundary(&self, name: impl Into<String>) -> Result<v1::Boundary, Error> {
        let request = v1::RetryBoundaryRequest { name: name.into(), ..Default::default() };
        let answer = self.call(&request).await?;
        Ok(answer.boundary.unwrap_or_default())
    }

    /// Changes a boundary's description or retention. Without `confirm`, a tighter retention changes nothing and returns a preview.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn change_boundary(
        &self,
        request: v1::ChangeBoundaryRequest,
    ) -> Result<v1::ChangeBoundaryResponse, Error> {
        self.call(&request).await
    }

    /// What keeps retention from removing events, the earliest hold first.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn list_holds(&self, boundary: impl Into<String>) -> Result<Vec<v1::Hold>, Error> {
        let request = v1::ListHoldsRequest { boundary: boundary.into(), consistency: None };
        Ok(self.call(&request).await?.holds)
    }

    /// Limits what a boundary takes; 0 is no limit.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn set_quota(
        &self,
        boundary: impl Into<String>,
        quota: v1::Quota,
    ) -> Result<v1::Boundary, Error> {
        let request = v1::SetQuotaRequest { boundary: boundary.into(), quota: Some(quota) };
        Ok(self.call(&request).await?.boundary.unwrap_or_default())
    }

    /// All boundaries, ascending by name.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_boundaries(&self) -> Result<Vec<v1::Boundary>, Error> {
        let ask = |request| async move { self.call(&request).await };
        Ok(all_pages(v1::ListBoundariesRequest::default(), ask).await?.boundaries)
    }
}
