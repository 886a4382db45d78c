//! Lists the leases that have not expired.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Fault, Lease, LeaseName,
    lease::{self, LeaseKind},
    read,
};
use tidemark_storage::contract::Db;
use tokio::time::Instant;

use super::{Api, validate};
use crate::convert::errors;

impl Api {
    /// Every lease that has not expired.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when the list cannot be shown to be current.
    pub async fn list_leases(&self, deadline: Instant) -> Result<v1::ListLeasesResponse, ApiError> {
        self.leases_page(&v1::ListLeasesRequest::default(), deadline).await
    }

    /// A page of the leases that have not expired.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when the list cannot be shown to be current.
    pub(crate) async fn leases_page(
        &self,
        request: &v1::ListLeasesRequest,
        deadline: Instant,
    ) -> Result<v1::ListLeasesResponse, ApiError> {
        self.reads.fresh_enough(validate::level(request.consistency.as_ref())?, deadline).await?;
        let db = self.raft.database();
        let listed = self.environment.blocking(move || list(&*db)).await;
        let mut leases = listed.map_err(|fault| errors::fault(&fault))?;
        leases.retain(|lease| token(lease) >= request.from_token);
        leases.sort_by_cached_key(token);
        if leases.iter().any(|lease| lease.kind() == v1::LeaseKind::Relay) {
            let mut statuses: BTreeMap<_, _> = self
                .relay_statuses()
                .await
                .into_iter()
                .map(|status| ((status.boundary.clone(), status.epoch), status))
                .collect();
            for lease in leases.iter_mut().filter(|lease| lease.kind() == v1::LeaseKind::Relay) {
                lease.relay = statuses.remove(&(lease.boundary.clone(), lease.epoch));
            }
        }
        let (leases, next) = self.page_size(request.count).take(leases);
        Ok(v1::ListLeasesResponse { leases, next_token: next.as_ref().map(token).unwrap_or_default() })
    }
}

/// The place of a lease in the list. No name has a NUL in it.
pub(super) fn token(lease: &v1::Lease) -> Bytes {
    let v1::Lease { kind, boundary, name, incarnation, .. } = lease;
    format!("{kind:02x}{boundary}\0{name}\0{incarnation:016x}").into()
}

fn list(db: &dyn Db) -> Result<Vec<v1::Lease>, Fault> {
    let snapshot = db.snapshot()?;
    let view = lease::leases(&*snapshot)?;
    let described = view.leases.iter().map(|(name, lease)| {
        let boundary = match name.boundary() {
            Some((hash, _)) => read::boundary(&*snapshot, hash)?,
            None => None,
        };
        let boundary = boundary.map(|boundary| boundary.definition.name).unwrap_or_default();
        Ok(to_message(name, lease, boundary, view.now_ms))
    });
    described.collect()
}

fn to_message(name: &LeaseName, lease: &Lease, boundary: String, now_ms: u64) -> v1::Lease {
    let kind = match name.kind() {
        LeaseKind::Duty => v1::LeaseKind::Duty,
        LeaseKind::Relay => v1::LeaseKind::Relay,
        LeaseKind::Subscriber => v1::LeaseKind::Subscriber,
    };
    v1::Lease {
        kind: kind.into(),
        boundary,
        incarnation: name.boundary().map_or(0, |(_, incarnation)| incarnation.get()),
        name: name.name().to_owned(),
        node_id: lease.holder.node_id,
        epoch: lease.epoch.get(),
        duration_ms: lease.duration_ms,
        remaining_ms: lease.expires_at_ms.saturating_sub(now_ms),
        held_ms: now_ms.saturating_sub(lease.granted_at_ms),
        relay: None,
    }
}
