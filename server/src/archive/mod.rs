//! Decides when this node writes the archive, and notices when another cluster has taken it over.

mod audit;
mod duty;
mod fence;
mod flush;
mod policy;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, future::join3};
use parking_lot::Mutex;
use tidemark_proto::{
    ApiError,
    record::{ArchiveProgress, ArchiveReport, ArchiveTimeline},
    v1,
};
use tidemark_raft::{
    Handle,
    archive::{Archive, Error, Tip},
    environment::Environment,
};
use tidemark_state_machine::{
    LeaseName,
    catalog::archive::{ArchiveEvent, ArchiveRow, ArchiveState, pending_scrub},
    command::CommitPositions,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    backup_views::Backups,
    catalog::{Catalog, change},
    convert::errors,
    lease_holder::{ARCHIVE_LEASE, LeaseHolder},
    reads::StateReader,
    scrub::{Scrubber, describe_others},
    write_path::{Router, UnstampedCommand, WriteRequest},
};

const STEP_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// How often a member that does not write checks that it could read the archive.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The archive, as one node takes part in it.
pub(crate) struct Archiver {
    pub(crate) raft: Handle,
    pub(crate) environment: Environment,
    pub(crate) router: Arc<Router>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) reads: Arc<StateReader>,
    pub(crate) scrubber: Arc<Scrubber>,
    pub(crate) backups: Backups,
    pub(crate) own: Own,
}

/// What is not replicated.
#[derive(Default)]
pub(crate) struct Own {
    archive: OnceLock<Archive>,
    problem: Mutex<String>,
    /// Present while this node writes.
    report: Mutex<Option<ArchiveReport>>,
    /// Why the node must exit, unless the replicated state says that.
    exit: watch::Sender<Option<String>>,
    /// The token of a timeline that another cluster has ended, if the replicated state does not say that.
    superseded: watch::Sender<Option<u64>>,
    /// `archive.superseded = "serve"`.
    serves_if_superseded: AtomicBool,
    /// The log has said that the node cannot read its stopped archive.
    has_warned_of_blindness: AtomicBool,
}

/// The last record that the cluster is known to have written.
fn reported(row: &ArchiveRow) -> u64 {
    row.report.as_ref().map_or(0, |report| report.record)
}

impl Archiver {
    /// From now on this node contends for the lease while the archive is started. Only the first call counts.
    pub(crate) fn run(self: &Arc<Self>, archive: Archive, leases: LeaseHolder) {
        if self.own.archive.set(archive.on(&self.environment)).is_err() {
            return;
        }
        let (this, name) = (Arc::clone(self), LeaseName::duty(ARCHIVE_LEASE));
        self.environment.executor.spawn(Box::pin(async move {
            let able = || Arc::clone(&this).wait_for_turn(leases.clone(), name.clone()).boxed();
            let duty = |lease| duty::run(Arc::clone(&this), lease).boxed();
            join3(leases.hold(name.clone(), able, duty), this.keep_checking(), this.audit_promotion()).await;
        }));
    }

    pub(crate) fn is_configured(&self) -> bool {
        self.own.archive.get().is_some()
    }

    pub(crate) fn row(&self) -> ArchiveRow {
        self.raft.archive().borrow().clone()
    }

    /// From now on, this node serves whatever the archive says.
    pub(crate) fn serve_if_superseded(&self) {
        self.own.serves_if_superseded.store(true, Relaxed);
    }

    pub(crate) fn serves_if_superseded(&self) -> bool {
        self.own.serves_if_superseded.load(Relaxed)
    }

    /// Whether this node knows that another cluster has ended the timeline of `row`.
    fn is_superseded(&self, row: &ArchiveRow) -> bool {
        row.state() == ArchiveState::Superseded || *self.own.superseded.borrow() == Some(row.token)
    }

    /// Empty if there is none.
    pub(crate) fn problem(&self) -> String {
        if self.row().state() == ArchiveState::Started {
            self.own.problem.lock().clone()
        } else {
            String::new()
        }
    }

    /// Present while this node writes.
    pub(crate) fn own_report(&self) -> Option<ArchiveReport> {
        self.own.report.lock().clone()
    }

    /// By the newest of the replicated report and those of writers.
    pub(crate) fn status(
        &self,
        reports: impl IntoIterator<Item = ArchiveReport>,
    ) -> Option<v1::ArchiveStatus> {
        let row = self.row();
        let scrubbing = pending_scrub(&row) > 0;
        let state = if self.is_superseded(&row) { ArchiveState::Superseded } else { row.state() };
        let report = row.report.into_iter().chain(reports).max_by_key(|report| report.record);
        let report = report.unwrap_or(ArchiveReport { needs_base: true, ..ArchiveReport::default() });
        (row.timeline > 0).then(|| v1::ArchiveStatus {
            state: state.into(),
            timeline: row.timeline,
            keep_ms: row.keep_ms,
            base_every_ms: row.base_every_ms,
            lag_ms: self
                .environment
                .clock
                .wall_ms()
                .saturating_sub(report.current_at_ms.max(row.started_at_ms)),
            scrubbing,
            ..report.into()
        })
    }

    async fn row_with(&self, holds: impl FnMut(&ArchiveRow) -> bool) -> ArchiveRow {
        self.raft.archive().wait_for(holds).await.expect("the handle has the sender").clone()
    }

    fn archive(&self) -> Result<&Archive, Error> {
        let node_id = self.raft.identity().node_id;
        self.own
            .archive
            .get()
            .ok_or_else(|| Error::Refused(format!("node {node_id} has no archive.url: set it on all voters")))
    }

    fn note(&self, problem: Option<&Error>) {
        let problem = problem.map(ToString::to_string).unwrap_or_default();
        if std::mem::replace(&mut *self.own.problem.lock(), problem.clone()) != problem && !problem.is_empty()
        {
            tracing::warn!("{problem}");
        }
    }

    /// A restored cluster gets its nonce a moment after it starts.
    async fn identity(&self) -> String {
        while !self.reads.has_whole_identity() {
            sleep(RETRY_PAUSE / 20).await;
        }
        self.reads.cluster_identity().to_string()
    }

    /// The end of the archive, if this cluster owns it.
    async fn survey(&self, row: &ArchiveRow) -> Result<Tip, Error> {
        self.check_owner(self.archive()?.tip(reported(row)).await?, row).await
    }

    async fn check_owner(&self, tip: Tip, row: &ArchiveRow) -> Result<Tip, Error> {
        // A promoted node without a quorum never gets its nonce, and must still learn of a second promotion.
        let known = self.reads.cluster_identity().to_string();
        let identity =
            if tip.timeline().cluster_identity.starts_with(&known) { self.identity().await } else { known };
        let owned = tip.check_owner(&identity, row);
        if let Err(Error::Superseded(_)) = owned {
            self.router.write_path().hold_decisions(true);
            let event = ArchiveEvent::Superseded { token: row.token };
            // The event has no effect on a stopped archive, so there each member finds out for itself.
            let is_recorded = row.state() == ArchiveState::Started
                && self.record(event, Bytes::new(), Instant::now() + STEP_TIMEOUT).await.is_ok();
            if !is_recorded {
                self.own.superseded.send_replace(Some(row.token));
            }
        }
        owned.map(|()| tip)
    }

    /// The timelines that this cluster has superseded, by the archive as it is now. It records if the cluster is superseded itself.
    pub(crate) async fn earlier_timelines(&self) -> Result<Vec<ArchiveTimeline>, Error> {
        let row = self.row();
        if row.state() != ArchiveState::Started {
            return Ok(Vec::new());
        }
        let mut timelines = self.survey(&row).await?.manifest().timelines.clone();
        timelines.pop();
        timelines.retain(|timeline| self.archive().is_ok_and(|archive| !archive.is_copy(timeline)));
        Ok(timelines)
    }

    /// Nobody records a gap while a voter that could write has the next entry.
    async fn may_continue(&self, tip: &Tip) -> bool {
        let index = tip.record().index;
        if tip.needs_base() || self.raft.has_log_after(index) {
            return true;
        }
        !describe_others(&self.raft, |member| member.voter).await.iter().any(|(_, other)| {
            other.archive_configured && !other.draining && (1..=index + 1).contains(&other.first_log_index)
        })
    }

    async fn wait_for_turn(self: Arc<Self>, leases: LeaseHolder, name: LeaseName) {
        // A node that has failed lets the others try first.
        let mut waits = !self.problem().is_empty();
        loop {
            if std::mem::replace(&mut waits, true) {
                sleep(RETRY_PAUSE).await;
            }
            self.row_with(|row| row.state() == ArchiveState::Started).await;
            leases.wait_until_free(&name).await;
            let Some(row) = Some(self.row()).filter(|row| row.state() == ArchiveState::Started) else {
                continue;
            };
            match self.survey(&row).await {
                Ok(tip) if self.may_continue(&tip).await => return,
                Ok(_) => {}
                Err(error) => self.note(Some(&error)),
            }
        }
    }

    async fn keep_checking(&self) {
        let mut checked_at: Option<Instant> = None;
        loop {
            let row = self.row_with(|row| row.state() == ArchiveState::Started).await;
            let is_written = self
                .status(None)
                .is_some_and(|status| Duration::from_millis(status.lag_ms) < 2 * REPORT_INTERVAL);
            let is_due = checked_at.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL);
            if self.own_report().is_none() && (is_due || !is_written || !self.problem().is_empty()) {
                checked_at = Some(Instant::now());
                let problem = self.survey(&row).await.err();
                // While nobody writes, a read that succeeds must not hide why this node could not write.
                if problem.is_some() || is_written {
                    self.note(problem.as_ref());
                }
            }
            sleep(REPORT_INTERVAL).await;
        }
    }

    /// Returns when this node has applied the event.
    pub(crate) async fn record(
        &self,
        event: ArchiveEvent,
        author: Bytes,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let label = change::new_event_id(&self.environment);
        change::record(&self.router, &self.catalog, event.to_event(label, author), None, deadline).await?;
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)
    }

    async fn submit(&self, progress: ArchiveProgress, deadline: Instant) -> Result<(), ApiError> {
        let command = CommitPositions { time_ms: 0, commits: Vec::new(), archive: Some(Box::new(progress)) };
        self.router
            .submit(WriteRequest::Single(UnstampedCommand::CommitPositions(command)), deadline)
            .await
            .map(drop)
    }
}
