//! One view of a boundary, as fresh as the caller asks.
//!
//! A read waits for a barrier, for a position or for nothing (`level`). Then it gets its answer from one snapshot.

mod boundary;
mod future;
mod identity;
mod level;
mod lost;
pub(crate) mod page_budget;
mod readiness;
mod short_lane;
mod stats;

pub use level::ReadLevel;
pub use readiness::{Readiness, wait_for_recovery};

use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::{
    Handle, Leadership,
    environment::{Clock, Environment},
};
use tidemark_state_machine::{
    Boundary, BoundaryState, Fault,
    read::{self, FirstVisiblePositions},
};
use tidemark_storage::{BoundaryHash, Position, Snapshot};
use tokio::{sync::watch, time::Instant};

use self::{
    lost::KnownTimeline,
    page_budget::PageBudget,
    short_lane::ShortLane,
    stats::{ReadStats, TimedRead},
};
use crate::{
    catalog::Catalog,
    config::limits::Limits,
    convert::{errors, position_to_message},
    scan_budget::{SHORT_SEARCH_KEYS, ScanBudget},
    telemetry::RequestTelemetry,
};

/// Where a read runs.
#[derive(Clone, Copy)]
enum Lane {
    OwnThread,
    Short,
}

/// A search that keeps its result.
trait Job: Send + Sync {
    fn run(&self, snapshot: &dyn Snapshot, boundary: &Boundary) -> Result<(), Fault>;
}

struct TypedJob<F, T> {
    search: F,
    found: Mutex<Option<T>>,
}

impl<F: Fn(&dyn Snapshot, &Boundary) -> Result<T, Fault> + Send + Sync, T: Send> Job for TypedJob<F, T> {
    fn run(&self, snapshot: &dyn Snapshot, boundary: &Boundary) -> Result<(), Fault> {
        *self.found.lock() = Some((self.search)(snapshot, boundary)?);
        Ok(())
    }
}

/// Whether a job has run in one view of the state, and what that view had.
struct View {
    /// The outer error: the boundary is unknown in this view, or takes no requests. The inner one: the awaited position was lost.
    found: Result<Result<(), ApiError>, ApiError>,
    /// Without what describes the node.
    state: v1::ReadState,
    edition: Option<u64>,
}

/// Reads the state of this replica for requests, subscriptions and relays.
pub(crate) struct StateReader {
    raft: Handle,
    environment: Environment,
    catalog: Arc<Catalog>,
    limits: Limits,
    readiness: watch::Receiver<Readiness>,
    first_visible: Arc<FirstVisiblePositions>,
    short_lane: Arc<ShortLane>,
    pub(crate) page_budget: PageBudget,
    stats: ReadStats,
    telemetry: Arc<RequestTelemetry>,
    /// The cluster's nonce, which never changes.
    nonce: OnceLock<u64>,
    timeline: RwLock<Option<Arc<KnownTimeline>>>,
}

impl StateReader {
    pub(crate) fn new(
        raft: Handle,
        environment: Environment,
        catalog: Arc<Catalog>,
        limits: Limits,
        readiness: watch::Receiver<Readiness>,
        telemetry: Arc<RequestTelemetry>,
    ) -> Self {
        Self {
            short_lane: ShortLane::new(raft.clone(), environment.clone()),
            raft,
            environment,
            catalog,
            limits,
            readiness,
            first_visible: Arc::default(),
            page_budget: PageBudget::default(),
            stats: ReadStats::default(),
            telemetry,
            nonce: OnceLock::new(),
            timeline: RwLock::default(),
        }
    }

    pub(crate) fn raft(&self) -> &Handle {
        &self.raft
    }

    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.environment.clock
    }

    /// Where the visible events of each boundary begin. All readers of the node share it.
    pub(crate) fn first_visible(&self) -> Arc<FirstVisiblePositions> {
        Arc::clone(&self.first_visible)
    }

    pub(crate) fn stats(&self) -> &ReadStats {
        &self.stats
    }

    /// Runs `job` on a snapshot that is as fresh as `level` says, and on the boundary called `name` in it.
    pub(crate) fn read<T: Send + 'static>(
        &self,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
        job: impl Fn(&dyn Snapshot, &Boundary) -> Result<T, Fault> + Send + Sync + 'static,
    ) -> impl Future<Output = Result<(T, v1::ReadState), ApiError>> {
        self.read_on(Lane::OwnThread, name, level, deadline, job)
    }

    /// As [`read`](Self::read), for a job that keeps to the small budget that it gets. Such jobs run in batches.
    pub(crate) fn read_short<T: Send + 'static>(
        &self,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
        job: impl Fn(&dyn Snapshot, &Boundary, &mut ScanBudget) -> Result<T, Fault> + Send + Sync + 'static,
    ) -> impl Future<Output = Result<(T, v1::ReadState), ApiError>> {
        let budget = self.budgets(self.limits.read_scan_keys.min(SHORT_SEARCH_KEYS));
        self.read_on(Lane::Short, name, level, deadline, move |snapshot, boundary| {
            job(snapshot, boundary, &mut budget())
        })
    }

    async fn read_on<T: Send + 'static>(
        &self,
        lane: Lane,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
        job: impl Fn(&dyn Snapshot, &Boundary) -> Result<T, Fault> + Send + Sync + 'static,
    ) -> Result<(T, v1::ReadState), ApiError> {
        let job = Arc::new(TypedJob { search: job, found: Mutex::new(None) });
        let state = self.run(lane, name, level, deadline, job.clone()).await?;
        let found = job.found.lock().take();
        Ok((found.expect("the job has run"), state))
    }

    /// The part of a read that is compiled once for all jobs.
    async fn run(
        &self,
        lane: Lane,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
        job: Arc<dyn Job>,
    ) -> Result<v1::ReadState, ApiError> {
        let (slow, began) = (&self.telemetry.slow_reads, Instant::now());
        let mut timed = TimedRead { slow, boundary: name, began, searched: None, result: "failed" };
        self.fresh_enough(level, deadline).await?;
        if let ReadLevel::AtLeast(position) = level {
            self.await_tick(name, position, deadline).await?;
        }
        timed.searched = Some(Instant::now());
        let suspect = self.first_suspect(name, level.awaited());
        let mut view = self.view(lane, name, suspect, Arc::clone(&job)).await?;
        if view.found.is_err() && level != ReadLevel::Local {
            // Unknown or not active here may be so only here, or only for a moment.
            Box::pin(self.refresh_catalog(deadline)).await?;
            Box::pin(self.provisioned(name, deadline)).await;
            view = self.view(lane, name, suspect, job).await?;
        }
        self.stats.read(level, began.elapsed());
        let state = self.read_state(&view);
        view.found??;
        timed.result = "read";
        Ok(state)
    }

    async fn view(
        &self,
        lane: Lane,
        name: &str,
        suspect: Option<Position>,
        job: Arc<dyn Job>,
    ) -> Result<View, ApiError> {
        let applied_index = self.raft.progress().borrow().index();
        let name = name.to_owned();
        let read = move |snapshot: &dyn Snapshot| read_view(snapshot, &name, suspect, &*job, applied_index);
        let failed = |fault| errors::fault(&fault);
        match lane {
            Lane::OwnThread => {
                let db = self.raft.database();
                self.environment.blocking(move || read(&*db.snapshot()?)).await.map_err(failed)
            }
            Lane::Short => self.short_lane.run(move |snapshot| read(snapshot).map_err(failed)).await,
        }
    }

    fn read_state(&self, view: &View) -> v1::ReadState {
        let leads =
            matches!(*self.raft.leadership().borrow(), Leadership::Ready { .. } | Leadership::Preparing);
        let contact = self.raft.contacts().since_leader_contact();
        v1::ReadState {
            node_id: self.raft.identity().node_id,
            cluster_digest: self.cluster_identity().digest(),
            view_token: view.edition.zip(self.token_mask()).map(|(edition, mask)| edition ^ mask),
            leader_contact_ms: if leads {
                Some(0)
            } else {
                contact.map(|contact| u64::try_from(contact.as_millis()).unwrap_or(u64::MAX))
            },
            ..view.state
        }
    }

    /// Makes the budgets of reads, each of which begins when it is made.
    pub(crate) fn read_budgets(&self) -> impl Fn() -> ScanBudget + Send + Sync + 'static + use<> {
        self.budgets(self.limits.read_scan_keys)
    }

    fn budgets(&self, keys: u64) -> impl Fn() -> ScanBudget + Send + Sync + 'static + use<> {
        let (clock, ms) = (Arc::clone(&self.environment.clock), self.limits.read_scan_ms);
        move || ScanBudget::new(Arc::clone(&clock), keys, ms)
    }
}

fn read_view(
    snapshot: &dyn Snapshot,
    name: &str,
    suspect: Option<Position>,
    job: &dyn Job,
    applied_index: u64,
) -> Result<View, Fault> {
    let (clock_ms, last_event_id) = (read::clock_ms(snapshot)?, read::last_event_id(snapshot)?);
    let boundary = read::shared_boundary(snapshot, BoundaryHash::of(name))?;
    let boundary = boundary.as_deref().filter(|boundary| boundary.definition.name == name);
    let head = boundary.map(|boundary| Position::new(boundary.clock_bucket(clock_ms), last_event_id));
    let found = match boundary {
        Some(boundary) if boundary.state == BoundaryState::Active => {
            match suspect.map(|position| lost::refusal(snapshot, boundary, position)).transpose()?.flatten() {
                Some(refusal) => Ok(Err(refusal)),
                None => Ok(Ok(job.run(snapshot, boundary)?)),
            }
        }
        Some(boundary) => Err(errors::unavailable(boundary)),
        None => Err(ApiError::BoundaryUnknown { boundary: name.to_owned() }),
    };
    let state = v1::ReadState {
        // Taken before the snapshot, so the snapshot has at least this.
        applied_index,
        applied_event_id: last_event_id.get(),
        clock_ms,
        head_position: head.map(position_to_message),
        removed_to: boundary.and_then(Boundary::cut).map(position_to_message),
        incarnation: boundary.map(|boundary| boundary.incarnation.get()),
        erased_id: boundary.map(|boundary| boundary.erased_id.get()),
        ..Default::default()
    };
    Ok(View { found, state, edition: boundary.map(Boundary::edition) })
}
