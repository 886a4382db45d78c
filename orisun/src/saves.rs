//! Both generations of saves.

use std::time::Duration;

use tidemark_proto::{ApiError, Retry, TRACEPARENT_KEY, TRACESTATE_KEY, idempotency::new_key, v1};
use tokio::time::{Instant, sleep_until};

use crate::{
    Store,
    call::Call,
    convert::{self, NO_MATCH, event::check_type_key},
    pb,
};

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

impl<S: Store> Call<S> {
    /// Without criteria the save is unconditional, whatever position it expects.
    pub(crate) async fn save_events(
        &self,
        request: pb::SaveEventsRequest,
    ) -> Result<pb::WriteResult, ApiError> {
        let pb::SaveQuery { expected_position, subset_query } = request.query.unwrap_or_default();
        let position = expected_position.map_or(NO_MATCH, Into::into);
        let observed = convert::condition(subset_query, self.type_key())?
            .map(|query| v1::Observation::at(query, position));
        self.save(request.boundary, request.events, observed.into_iter().collect()).await
    }

    pub(crate) async fn save_events_v2(
        &self,
        request: pb::SaveEventsV2Request,
    ) -> Result<pb::WriteResult, ApiError> {
        let mut consistency = Vec::with_capacity(request.consistency.len());
        for observed in request.consistency {
            let query = convert::condition(observed.query, self.type_key())?;
            consistency.push(v1::Observation {
                query,
                position: observed.position.map(Into::into),
                after: None,
            });
        }
        self.save(request.boundary, request.events, consistency).await
    }

    async fn save(
        &self,
        boundary: String,
        events: Vec<pb::EventToSave>,
        consistency: Vec<v1::Observation>,
    ) -> Result<pb::WriteResult, ApiError> {
        events.iter().enumerate().try_for_each(|(at, event)| check_type_key(at, event, self.type_key()))?;
        let save = v1::SaveEventsRequest {
            boundary: self.real(boundary).await?,
            events: events.into_iter().map(Into::into).collect(),
            consistency,
            idempotency_key: new_key(),
            ..Default::default()
        };
        let written = self.save_until_known(&save).await?;
        Ok(pb::WriteResult { log_position: written.log_position.map(Into::into), write_id: written.write_id })
    }

    /// No client of Orisun retries a save, so this resolves an unknown outcome, and waits out a full queue.
    async fn save_until_known(&self, save: &v1::SaveEventsRequest) -> Result<v1::WriteResult, ApiError> {
        let (mut unknown, mut pause) = (None, PAUSE_MIN);
        loop {
            let error = match self.attempt(save).await {
                // The leader looks up the key before the conditions. Any other refusal says nothing about earlier attempts.
                known @ (Ok(_) | Err(ApiError::ContextConflict { .. })) => return known,
                Err(error) => error,
            };
            let is_transient = match &error {
                ApiError::OutcomeUnknown { .. } => {
                    unknown = Some(error.clone());
                    true
                }
                // The node would not answer again, and an import keeps its boundary closed for long.
                ApiError::Stopping | ApiError::BoundaryProvisioning { .. } => false,
                _ => error.retryable() != Retry::Never && (unknown.is_some() || !error.is_out_of_space()),
            };
            if is_transient {
                sleep_until(self.deadline.min(Instant::now() + pause)).await;
                pause = PAUSE_MAX.min(2 * pause);
            }
            if !is_transient || Instant::now() >= self.deadline {
                return Err(unknown.unwrap_or(error));
            }
        }
    }

    async fn attempt(&self, save: &v1::SaveEventsRequest) -> Result<v1::WriteResult, ApiError> {
        let mut request = self.request(save.clone());
        for key in [TRACEPARENT_KEY, TRACESTATE_KEY] {
            for line in self.head.metadata().get_all(key) {
                request.metadata_mut().append(key, line.clone());
            }
        }
        Ok(self.services.store.save_events(request).await?.into_inner())
    }
}
