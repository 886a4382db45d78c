//! Counts events, as far as one page of a read may search.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::read::{self, PreparedQuery};
use tidemark_storage::Direction;
use tokio::time::Instant;

use super::gap;
use crate::{
    api::{Api, validate},
    convert::position_to_message,
};

impl Api {
    /// The number of matching events, and where the count goes on if the budget ended it.
    ///
    /// # Errors
    ///
    /// [`ApiError`]: of the request, of the boundary, or because the wanted freshness was not there in time.
    pub async fn count_events(
        &self,
        request: v1::CountEventsRequest,
        deadline: Instant,
    ) -> Result<v1::CountEventsResponse, ApiError> {
        let valid = validate::count_events(&request, &self.limits)?;
        let asked = valid.query.map(PreparedQuery::new);
        let (beginnings, budget) = (self.reads.first_visible(), self.reads.read_budgets());
        let counted = self.reads.read(&request.boundary, valid.level, deadline, move |snapshot, boundary| {
            gap::guard(snapshot, boundary, (valid.from, Direction::Ascending), asked.as_ref(), || {
                let from = valid.from.max(Some(beginnings.of(snapshot, boundary)?));
                read::count_events(snapshot, boundary, (from, valid.until), asked.as_ref(), &mut budget())
            })
        });
        let (counted, state) = counted.await?;
        let (count, next) = counted?;
        Ok(v1::CountEventsResponse {
            count,
            next_position: next.map(position_to_message),
            head_position: state.head_position,
            read_state: Some(state),
        })
    }
}
