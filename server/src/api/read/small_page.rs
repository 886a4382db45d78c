//! Reads a page for a stream that many reads share. The page is encoded from the stored bytes.

use prost::Message;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::read::PreparedQuery;
use tokio::time::Instant;

use super::{gap, page::largest};
use crate::{
    api::{Api, validate},
    convert::{event_batch, position_to_message},
};

/// With this bound, a stream that is not read holds little memory, and no answer delays the others for long.
pub(super) const PAGE_BYTES_MAX: usize = 64 << 10;

impl Api {
    /// The page of [`get_events`](Self::get_events). Nothing: it is too large, or its search too long.
    pub(in crate::api) async fn small_page(
        &self,
        request: v1::GetEventsRequest,
        deadline: Instant,
    ) -> Result<Option<v1::EventPage>, ApiError> {
        let read = validate::get_events(&request, &self.limits)?;
        let level = self.reads.optimistic(read.level, request.consistency);
        // Half of the limit, so that `get_events` would not have cut the page either.
        let bytes_max = PAGE_BYTES_MAX.min(self.page_size(read.count).bytes / 2);
        let request = read.page_request(bytes_max);
        let asked = read.query.map(PreparedQuery::new);
        let beginnings = self.reads.first_visible();
        let page =
            self.reads.read_short(&read.boundary, level, deadline, move |snapshot, boundary, budget| {
                gap::guard(snapshot, boundary, (request.from, request.direction), asked.as_ref(), || {
                    let page =
                        beginnings.read_events(snapshot, boundary, &request, asked.as_ref(), budget)?;
                    if budget.ended_by().is_some()
                        || page.next.is_some() && page.events.len() < request.count_max
                    {
                        return Ok(None);
                    }
                    let (next, context) = (page.next, largest(&page));
                    let batch = event_batch::batch(page.events)?;
                    Ok((batch.encoded_len() <= bytes_max).then_some((batch, next, context)))
                })
            });
        let (page, state) = page.await?;
        Ok(page?.map(|(batch, next, context)| v1::EventPage {
            batch: Some(batch),
            next_position: next.map(position_to_message),
            context_position: Some(position_to_message(context)),
            read_state: Some(state),
        }))
    }
}
