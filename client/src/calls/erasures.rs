//! The [`Client`] calls for erasures.

use std::time::Duration;

use tidemark_proto::v1::{self, erasures_client::ErasuresClient};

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
        self.call(Timeouts { call: timeout, attempt: timeout }, request, |channel, request| async move {
            ErasuresClient::new(channel).erase(request).await
        })
        .await
    }

    /// The erasures in `boundary`, the newest first. An empty name means all boundaries that the caller manages.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn list_erasures(&self, boundary: impl Into<String>) -> Result<Vec<v1::Erasure>, Error> {
        let limit = self.options().max_message_bytes;
        let ask = |request| async move {
            self.call(self.timeouts(), &request, move |channel, request| async move {
                ErasuresClient::new(channel).max_decoding_message_size(limit).list_erasures(request).await
            })
            .await
        };
        Ok(all_pages(v1::ListErasuresRequest { boundary: boundary.into(), ..Default::default() }, ask)
            .await?
            .erasures)
    }
}
