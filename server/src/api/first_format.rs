//! Recognises the idempotency keys that were stored before there was a catalog.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{AppendOutcome, first_format};
use tidemark_storage::BoundaryHash;

use super::{Api, validate::FirstIdempotency};
use crate::convert::errors;

impl Api {
    /// What `request` would have been remembered by, as long as such keys may exist.
    pub(super) fn first_idempotency(&self, request: &v1::SaveEventsRequest) -> Option<Box<FirstIdempotency>> {
        if self.catalog.may_have_first_keys() { FirstIdempotency::of(request).map(Box::new) } else { None }
    }

    /// The outcome of a request that was accepted before there was a catalog, and is repeated now. Everything of that
    /// time is applied here once the catalog is known.
    pub(super) async fn saved_at_first(
        &self,
        name: &str,
        first: FirstIdempotency,
    ) -> Result<Option<AppendOutcome>, ApiError> {
        if !self.catalog.may_have_first_keys() {
            return Ok(None);
        }
        let (db, boundary) = (self.raft.database(), BoundaryHash::of(name));
        let look = move || first_format::recorded_save(&*db, boundary, first.key_hash);
        let found = self.environment.blocking(look).await.map_err(|fault| errors::fault(&fault))?;
        Ok(found.map(|save| save.repeated(first.request_digest)))
    }
}
