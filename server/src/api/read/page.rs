//! Reads one page of events.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Event, Fault,
    read::{Page, PreparedQuery},
};
use tidemark_storage::Position;
use tokio::time::Instant;

use super::gap;
use crate::{
    api::{Api, page::PageSize, validate},
    convert::{errors, event, position_from_message, position_to_message},
};

impl Api {
    /// One page of events.
    ///
    /// # Errors
    ///
    /// [`ApiError`]: of the request, of the boundary, or because the wanted freshness was not there in time.
    pub async fn get_events(
        &self,
        request: v1::GetEventsRequest,
        deadline: Instant,
    ) -> Result<v1::GetEventsResponse, ApiError> {
        let read = validate::get_events(&request, &self.limits)?;
        let (size, level) =
            (self.page_size(read.count), self.reads.optimistic(read.level, request.consistency));
        let request = read.page_request(size.bytes);
        let asked = read.query.map(PreparedQuery::new);
        let (beginnings, budget) = (self.reads.first_visible(), self.reads.read_budgets());
        let page = self.reads.read(&read.boundary, level, deadline, move |snapshot, boundary| {
            gap::guard(snapshot, boundary, (request.from, request.direction), asked.as_ref(), || {
                beginnings.read_events(snapshot, boundary, &request, asked.as_ref(), &mut budget())
            })
        });
        let (page, state) = page.await?;
        answer(page?, size, state).map_err(|fault| errors::fault(&fault))
    }
}

fn answer(page: Page, size: PageSize, state: v1::ReadState) -> Result<v1::GetEventsResponse, Fault> {
    let unread = page.next.map(position_to_message);
    // An event is larger on the wire than in its row.
    let (events, next) = size.take(messages(page)?);
    let next_position = next.map_or(unread, |next| next.position);
    let positions = events.iter().filter_map(|event| event.position.as_ref());
    let context = positions.map(position_from_message).max().unwrap_or(Position::NONE);
    Ok(v1::GetEventsResponse {
        events,
        has_more: next_position.is_some(),
        next_position,
        context_position: Some(position_to_message(context)),
        read_state: Some(state),
    })
}

/// The largest position of a page, whatever its direction.
pub(super) fn largest(page: &Page) -> Position {
    let ends = [page.events.first(), page.events.last()];
    ends.into_iter().flatten().map(|(key, _)| key.position()).max().unwrap_or(Position::NONE)
}

pub(super) fn messages(page: Page) -> Result<Vec<v1::Event>, Fault> {
    page.events.into_iter().map(|(key, value)| event::to_message(Event::decode(key, value)?)).collect()
}
