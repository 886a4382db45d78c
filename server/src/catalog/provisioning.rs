//! The duty that brings boundaries from one state to the next: it provisions what was created, and removes the data of
//! what was deleted. One node has it at a time; whatever it proposes is fenced, so that interrupting it anywhere, and doing
//! it twice, is harmless.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use backon::{BackoffBuilder, ExponentialBuilder};
use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use serde_json::json;
use tidemark_proto::ApiError;
use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{
    Boundary, BoundaryState, EraseOutcome, Fault, LeaseName,
    catalog::{BoundaryLife, CatalogEvent},
    command::EraseBoundary,
    read,
};
use tokio::{sync::Semaphore, time::Instant};

use super::{Catalog, catalog_request, change};
use crate::{
    lease_holder::{HeldLease, LeaseHolder, PROVISIONING_LEASE},
    write_path::{Router, UnstampedCommand, WriteAnswer, WriteRequest},
};

/// Boundaries that are worked on at once.
const AT_ONCE: usize = 64;

/// The first pause between two attempts for one boundary.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The longest such pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// How long one command may take.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// What the duty works with.
#[derive(Clone)]
pub(super) struct Parts {
    pub(super) raft: Handle,
    pub(super) environment: Environment,
    pub(super) router: Arc<Router>,
    pub(super) leases: LeaseHolder,
    pub(super) catalog: Arc<Catalog>,
}

pub(super) fn start(parts: &Parts) {
    let own = parts.clone();
    parts.leases.run_duty(LeaseName::duty(PROVISIONING_LEASE), move |held| {
        let duty = Duty { parts: own.clone(), held, erasing: Semaphore::new(1) };
        Box::pin(async move { duty.run().await })
    });
}

struct Duty {
    parts: Parts,
    held: HeldLease,
    /// Data is removed for one boundary at a time: each step is work for every replica.
    erasing: Semaphore,
}

/// Why nothing more can be done for a boundary now.
#[derive(Debug)]
enum Stuck {
    /// Another change came first, or this replica lags.
    Outdated,
    /// Another node has the duty.
    LeaseLost,
    /// The log cannot be reached, or does not answer.
    Unavailable(ApiError),
    /// The database cannot be read.
    Fault(Fault),
}

impl From<Fault> for Stuck {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl Duty {
    async fn run(&self) {
        let mut changes = self.parts.catalog.changes();
        let mut in_work = FuturesUnordered::new();
        let mut names = BTreeSet::new();
        loop {
            changes.mark_unchanged();
            for boundary in self.parts.catalog.unfinished(AT_ONCE - in_work.len(), &names) {
                let name = boundary.definition.name.clone();
                names.insert(name.clone());
                in_work.push(self.finish(name));
            }
            tokio::select! {
                Some(done) = in_work.next() => match done {
                    Ok(name) => drop(names.remove(&name)),
                    // The lease is over: its next holder continues.
                    Err(()) => return,
                },
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Works on a boundary until nothing is left to be done; an error: the lease is lost.
    async fn finish(&self, name: String) -> Result<String, ()> {
        let pauses =
            ExponentialBuilder::new().with_min_delay(PAUSE_MIN).with_max_delay(PAUSE_MAX).without_max_times();
        let mut backoff = pauses.build();
        loop {
            let stuck = match self.advance(&name).await {
                Ok(true) => {
                    backoff = pauses.build();
                    continue;
                }
                Ok(false) => break,
                Err(stuck) => stuck,
            };
            match stuck {
                Stuck::LeaseLost => return Err(()),
                // Catch up with whatever has changed meanwhile.
                Stuck::Outdated => {
                    let _ = self.parts.raft.read_barrier(Instant::now() + STEP_TIMEOUT).await;
                }
                Stuck::Unavailable(error) => tracing::debug!(boundary = name, %error, "provisioning waits"),
                Stuck::Fault(fault) => tracing::error!(boundary = name, %fault, "provisioning waits"),
            }
            tokio::time::sleep(backoff.next().unwrap_or(PAUSE_MAX)).await;
        }
        if let Err(fault) = self.parts.catalog.refresh().await {
            tracing::error!(%fault, "cannot read the catalog");
        }
        Ok(name)
    }

    /// Brings the boundary one state further; whether there was anything to do.
    async fn advance(&self, name: &str) -> Result<bool, Stuck> {
        if !self.held.is_valid() {
            return Err(Stuck::LeaseLost);
        }
        let Some(boundary) = self.look_up(name).await? else { return Ok(false) };
        let life = BoundaryLife { name: name.to_owned(), incarnation: boundary.incarnation };
        let event = match boundary.state {
            BoundaryState::Provisioning => match unfit(&boundary) {
                None => CatalogEvent::Activated(life),
                Some(error) => CatalogEvent::ProvisioningFailed { life, error },
            },
            BoundaryState::Inactive => {
                self.erase(&boundary).await?;
                CatalogEvent::Deleted(life)
            }
            BoundaryState::Active
            | BoundaryState::Failed
            | BoundaryState::Deleted
            | BoundaryState::Importing => return Ok(false),
        };
        self.write(event, &boundary).await?;
        Ok(true)
    }

    async fn look_up(&self, name: &str) -> Result<Option<Boundary>, Fault> {
        let (db, name) = (self.parts.raft.database(), name.to_owned());
        self.parts.environment.blocking(move || read::boundary_by_name(&*db, &name)).await
    }

    async fn write(&self, event: CatalogEvent, boundary: &Boundary) -> Result<(), Stuck> {
        let Some(admin) = self.parts.catalog.get(tidemark_state_machine::catalog::ADMIN_BOUNDARY) else {
            return Err(Stuck::Outdated);
        };
        let label = super::change::new_event_id(&self.parts.environment);
        let by = json!({ "node_id": self.parts.raft.identity().node_id, "epoch": self.held.epoch().get() });
        let saved = event.to_event(label, Bytes::from(by.to_string()));
        let mut request = catalog_request(admin.incarnation, saved, event.name(), boundary.changed_at);
        request.fence = Some(self.held.fence());
        match change::write(&self.parts.router, request, event.name(), Instant::now() + STEP_TIMEOUT).await {
            Ok(_) => {
                tracing::info!(boundary = event.name(), what = event.event_type(), "the catalog changed");
                Ok(())
            }
            Err(ApiError::LeaseLost) => Err(Stuck::LeaseLost),
            Err(ApiError::ContextConflict { .. }) => Err(Stuck::Outdated),
            Err(error) => Err(Stuck::Unavailable(error)),
        }
    }

    /// Removes everything that the boundary has left.
    async fn erase(&self, boundary: &Boundary) -> Result<(), Stuck> {
        let _one = self.erasing.acquire().await;
        loop {
            if !self.held.is_valid() {
                return Err(Stuck::LeaseLost);
            }
            let work = WriteRequest::Single(UnstampedCommand::EraseBoundary(EraseBoundary {
                time_ms: 0,
                boundary: boundary.hash(),
                incarnation: boundary.incarnation,
                fence: self.held.fence(),
                rows: None,
            }));
            let step = self.parts.router.submit(work, Instant::now() + STEP_TIMEOUT);
            match self.parts.environment.in_turn(step).await {
                Ok(WriteAnswer::EraseBoundary(EraseOutcome::Erased { more: false })) => return Ok(()),
                Ok(WriteAnswer::EraseBoundary(EraseOutcome::Erased { more: true })) => {}
                Ok(WriteAnswer::EraseBoundary(EraseOutcome::Outdated)) => return Err(Stuck::Outdated),
                Ok(WriteAnswer::EraseBoundary(EraseOutcome::LeaseLost)) => return Err(Stuck::LeaseLost),
                Ok(WriteAnswer::Refused(error)) | Err(error) => return Err(Stuck::Unavailable(error)),
                Ok(_) => return Err(Stuck::Unavailable(mismatch())),
            }
        }
    }
}

/// Why the boundary cannot be prepared.
fn unfit(boundary: &Boundary) -> Option<String> {
    let group = boundary.definition.placement_group;
    (group != 0)
        .then(|| format!("there is no group {group}: groups are numbered from 0 and this cluster has one"))
}

fn mismatch() -> ApiError {
    ApiError::Internal { what: "match a response to a change of the catalog".to_owned() }
}
