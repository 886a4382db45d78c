//! Finds the result of a save by its idempotency key.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{AppendOutcome, conditional::conditional_event, read};
use tidemark_storage::{EventId, tables::ConditionalKey};
use tokio::time::Instant;

use crate::{
    api::{Api, validate},
    convert::write_result,
};

impl Api {
    /// What a repeat of the save with this idempotency key would return, if there was one.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::IdempotencyKeyReused`] if that save had another fingerprint.
    pub async fn get_write_result(
        &self,
        request: v1::GetWriteResultRequest,
        deadline: Instant,
    ) -> Result<v1::GetWriteResultResponse, ApiError> {
        let level =
            self.reads.relaxed(validate::get_write_result(&request, &self.limits)?, request.consistency);
        let fingerprint = validate::fingerprint(&request.fingerprint, &request.idempotency_key)?;
        let key_hash = validate::idempotency_key_hash(&request.idempotency_key);
        let key_hash = key_hash.as_ref().try_into().expect("the hash of a key has 16 bytes");
        let found =
            self.reads.read_short(&request.boundary, level, deadline, move |snapshot, boundary, _| {
                let Some(save) = read::recorded_save(snapshot, boundary.hash(), key_hash)? else {
                    return Ok(None);
                };
                // The row of a conditional event outlasts the key of its save.
                let [first, last] = [save.written.first, save.written.last].map(|end| end.parts().1.get());
                let mut conditional = Vec::new();
                for (index, id) in (first..=last).enumerate() {
                    let key = ConditionalKey { boundary: boundary.hash(), handle: EventId::new(id)? };
                    conditional.extend(conditional_event(snapshot, &key)?.map(|_| index));
                }
                Ok(Some((save, conditional)))
            });
        let (found, state) = found.await?;
        let matches =
            found.as_ref().zip(fingerprint).and_then(|((save, _), asked)| save.has_fingerprint(asked));
        if matches == Some(false) {
            return Err(ApiError::IdempotencyKeyReused);
        }
        let written = found.map(|(save, conditional)| {
            write_result(AppendOutcome::AlreadyApplied(save.written), &request.boundary, &conditional)
        });
        Ok(v1::GetWriteResultResponse {
            written: written.transpose()?,
            read_state: Some(state),
            fingerprint_matches: matches.is_some(),
        })
    }
}
