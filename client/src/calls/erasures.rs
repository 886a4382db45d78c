//! The [`Client`] calls for erasures.

use std::time::Duration;

use tidemark_proto::v1;

use crate::{
    client::{Client, Timeouts},
    error::Error,
    pages::all_pages,
};

impl Client {
    /// Without `confirm`, reports what an erasure would remove and returns its id. With `confirm` and that id, erases it. The node
    /// reads the whole boundary, so one attempt may take all of `timeout`.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events). The erasure may then be incomplete: repeat the request.
    pub async fn erase(
        &self,
        request: &v1::EraseRequest,
        timeout: Duration,
    ) -> Result<v1::EraseResponse, Error> {
        self.call_within(Timeouts { call: timeout, attempt: timeout }, request).await
    }

    /// The erasures in `boundary`, the newest first. An empty name means all boundaries that the caller manages.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn list_erasures(&self, boundary: impl Into<String>) -> Result<Vec<v1::Erasure>, Error> {
        let ask = |request| async move { self.call(&request).await };
        Ok(all_pages(v1::ListErasuresRequest { boundary: boundary.into(), ..Default::default() }, ask)
            .await?
            .erasures)
    }
}
