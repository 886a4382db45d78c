//! Finds the saves that depended on an event.

use prost::Message;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{Fault, read};
use tokio::time::Instant;

use crate::{
    api::{Api, validate},
    consumer_groups::event_at,
    convert::position_to_message,
};

impl Api {
    /// A page of the saves that observed an event, as far as one page of a read may search.
    ///
    /// # Errors
    ///
    /// [`ApiError`]: of the request, of the boundary, or because the wanted freshness was not there in time.
    pub async fn get_dependents(
        &self,
        request: v1::GetDependentsRequest,
        deadline: Instant,
    ) -> Result<v1::GetDependentsResponse, ApiError> {
        let (positions, level) = validate::get_dependents(&request, &self.limits)?;
        let (size, budget) = (self.page_size(request.count), self.reads.read_budgets());
        let found = self.reads.read(&request.boundary, level, deadline, move |snapshot, boundary| {
            let (found, unsearched) =
                read::dependents(snapshot, boundary, positions, size.count, &mut budget())?;
            let messages = found.into_iter().map(|read::Dependent { write_id, observation_index }| {
                Ok::<_, Fault>(v1::Dependent {
                    write_id: write_id.to_string(),
                    position: Some(position_to_message(write_id.first())),
                    event: event_at(snapshot, boundary, write_id.first())?,
                    observation_index,
                })
            });
            let (page, next) = size.take_by(messages, |one| one.as_ref().map_or(0, Message::encoded_len));
            let next =
                next.transpose()?.and_then(|next| next.position).or(unsearched.map(position_to_message));
            Ok((page.into_iter().collect::<Result<_, _>>()?, next))
        });
        let ((dependents, next_position), state) = found.await?;
        Ok(v1::GetDependentsResponse { dependents, next_position, read_state: Some(state) })
    }
}
