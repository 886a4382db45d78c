//! Reads the context that a save checked, and the tracked position of an external source.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{ConditionalEvent, WriteContext, conditional::conditional_event, read};
use tidemark_storage::{EventId, Read, tables};
use tokio::time::Instant;

use crate::{
    api::{Api, validate},
    convert::observation_to_message,
};

impl Api {
    /// A page of the observations that a save checked before it was written, or that a pending event depends on.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there was no such save.
    pub async fn get_write_context(
        &self,
        request: v1::GetWriteContextRequest,
        deadline: Instant,
    ) -> Result<v1::GetWriteContextResponse, ApiError> {
        let (context, scheduled_by, state) = match request.handle {
            0 => self.context_of_save(&request, deadline).await?,
            _ => self
                .context_of_pending(&request, deadline)
                .await
                .map(|(context, state)| (context, 0, state))?,
        };
        let messages = context.iter().flat_map(WriteContext::iter).map(observation_to_message);
        let (observations, next_index) =
            self.page_size(request.count).take_from(request.from_index, messages);
        let page = request.from_index as usize..request.from_index as usize + observations.len();
        let erased_fields =
            context.map(|context| Vec::from_iter(context.erased_names(page))).unwrap_or_default();
        Ok(v1::GetWriteContextResponse {
            observations,
            erased_fields,
            next_index,
            scheduled_by,
            read_state: Some(state),
        })
    }

    async fn context_of_pending(
        &self,
        request: &v1::GetWriteContextRequest,
        deadline: Instant,
    ) -> Result<(Option<WriteContext>, v1::ReadState), ApiError> {
        let (handle, level) = validate::pending_context(request, &self.limits)?;
        let found = self.reads.read(&request.boundary, level, deadline, move |snapshot, boundary| {
            conditional_event(snapshot, &tables::ConditionalKey { boundary: boundary.hash(), handle })
        });
        let (Some(ConditionalEvent::Pending(event)), state) = found.await? else {
            return Err(ApiError::NotFound { what: format!("a pending event with handle {handle}") });
        };
        Ok((Some(event.fire_if), state))
    }

    /// Also returns the id of the save that has scheduled this one, or 0.
    async fn context_of_save(
        &self,
        request: &v1::GetWriteContextRequest,
        deadline: Instant,
    ) -> Result<(Option<WriteContext>, u64, v1::ReadState), ApiError> {
        let (write_id, level) = validate::get_write_context(request, &self.limits)?;
        let found = self.reads.read(&request.boundary, level, deadline, move |snapshot, _| {
            let context = read::write_context(snapshot, &write_id)?;
            let is_known = context.is_some() || {
                let first = tables::event_key(&write_id.first_event());
                Read::get(snapshot, &first)?.is_some()
            };
            let scheduled_by = read::scheduled_by(snapshot, &write_id)?.map_or(0, EventId::get);
            Ok(is_known.then_some((context, scheduled_by)))
        });
        let (known, state) = found.await?;
        let missing = || ApiError::NotFound { what: format!("append {}", request.write_id) };
        let (context, scheduled_by) = known.ok_or_else(missing)?;
        Ok((context, scheduled_by, state))
    }

    /// How far a source has been taken over into a boundary.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn get_tracking(
        &self,
        request: v1::GetTrackingRequest,
        deadline: Instant,
    ) -> Result<v1::GetTrackingResponse, ApiError> {
        let level = validate::get_tracking(&request, &self.limits)?;
        let source = request.source.clone();
        let found = self.reads.read(&request.boundary, level, deadline, move |snapshot, boundary| {
            read::tracked_position(snapshot, boundary.hash(), &source)
        });
        let (position, state) = found.await?;
        let tracking = position.map(|position| v1::Tracking { source: request.source, position });
        Ok(v1::GetTrackingResponse { tracking, read_state: Some(state) })
    }
}
