//! The [`Client`] calls for event types.

use tidemark_proto::v1::{self, event_types_client::EventTypesClient};

use crate::{client::Client, error::Error};

impl Client {
    /// Returns all event types of a boundary with their fields. The first call to a node reads the whole boundary, which can take
    /// minutes: `progress` gets a provisional response about once a second. The timeout applies to each of them.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn list_event_types(
        &self,
        mut request: v1::ListEventTypesRequest,
        mut progress: impl FnMut(&v1::ListEventTypesResponse),
    ) -> Result<v1::ListEventTypesResponse, Error> {
        let (limit, mut types) = (self.options().max_message_bytes, Vec::new());
        loop {
            let page = self.call(self.timeouts(), &request, move |channel, request| async move {
                EventTypesClient::new(channel)
                    .max_decoding_message_size(limit)
                    .list_event_types(request)
                    .await
            });
            let mut page = page.await?;
            if page.complete {
                types.append(&mut page.types);
            } else {
                progress(&page);
            }
            if page.next_token.is_empty() {
                return Ok(v1::ListEventTypesResponse { types, ..page });
            }
            request.from_token = page.next_token;
        }
    }
}
