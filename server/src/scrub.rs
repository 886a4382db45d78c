//! Runs the requested scrub on this node, one member at a time. The leader records when all members have finished.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::future::{join, join_all};
use parking_lot::Mutex;
use tidemark_proto::{ApiError, peer, text::scrub::KEEPS_LOG};
use tidemark_raft::{
    Handle, Leadership, MemberStatus,
    environment::{Environment, Executor},
    scrub::ScrubError,
};
use tidemark_state_machine::{
    LeaseName,
    scrub::{ScrubEvent, Scrubs},
};
use tidemark_storage::Position;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    catalog::{Catalog, change},
    lease_holder::LeaseHolder,
    write_path::Router,
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// After a failure, which may cost a whole copy each time.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

const STEP_TIMEOUT: Duration = Duration::from_secs(2);

/// The other members that respond, with their ids.
pub(crate) async fn describe_others(
    raft: &Handle,
    is_asked: fn(&MemberStatus) -> bool,
) -> Vec<(u64, peer::DescribeResponse)> {
    let mut others = raft.status().members;
    others.retain(|member| member.node_id != raft.identity().node_id && is_asked(member));
    let asked = others.iter().map(async |member| {
        let described =
            timeout(STEP_TIMEOUT, raft.peer(member).describe(peer::DescribeRequest::default())).await;
        Some((member.node_id, described.ok()?.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The scrubs of one node.
pub(crate) struct Scrubber {
    raft: Handle,
    environment: Environment,
    router: Arc<Router>,
    catalog: Arc<Catalog>,
    scrubs: watch::Sender<Scrubs>,
    activity: Mutex<String>,
    /// `storage.scrub_after`.
    delay_ms: AtomicU64,
}

impl Scrubber {
    pub(crate) fn start(
        raft: Handle,
        environment: Environment,
        executor: &dyn Executor,
        router: Arc<Router>,
        catalog: Arc<Catalog>,
        leases: LeaseHolder,
    ) -> Arc<Self> {
        let scrubber = Arc::new(Self {
            raft,
            environment,
            router,
            catalog,
            scrubs: watch::Sender::default(),
            activity: Mutex::default(),
            delay_ms: AtomicU64::new(u64::MAX),
        });
        let running = Arc::clone(&scrubber);
        executor.spawn(Box::pin(async move {
            join(running.follow(), running.work(leases)).await;
        }));
        scrubber
    }

    /// From now on, this node requests a scrub this long after an erasure if it leads.
    pub(crate) fn scrub_after(&self, delay: Duration) {
        self.delay_ms.store(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX), Relaxed);
    }

    /// As this node has last read them.
    pub(crate) fn scrubs(&self) -> Scrubs {
        *self.scrubs.borrow()
    }

    /// What the scrub of this node does or waits for.
    pub(crate) fn activity(&self) -> String {
        if self.scrubs().is_due_here() { self.activity.lock().clone() } else { String::new() }
    }

    /// Saves an event about scrubs in the catalog, and returns its position.
    pub(crate) async fn save(
        &self,
        event: ScrubEvent,
        author: Bytes,
        deadline: Instant,
    ) -> Result<Position, ApiError> {
        let label = change::new_event_id(&self.environment);
        change::record(&self.router, &self.catalog, event.to_event(label, author), None, deadline).await
    }

    /// Reads the state; nothing if that fails.
    async fn read(&self) -> Option<Scrubs> {
        let db = self.raft.database();
        let scrubs = self.environment.blocking(move || Scrubs::read(&*db.snapshot()?)).await;
        scrubs.inspect_err(|fault| tracing::error!(%fault, "cannot read the state of scrubs")).ok()
    }

    async fn follow(&self) {
        let mut changes = self.raft.catalog_changes();
        loop {
            changes.mark_unchanged();
            let scrubs = self.read().await.inspect(|scrubs| _ = self.scrubs.send_replace(*scrubs));
            if scrubs.is_none_or(|scrubs| scrubs.finished < scrubs.wanted) {
                self.finish().await;
                sleep(POLL_INTERVAL).await;
            } else if let Some(since_ms) = self.scrubs().needed_since_ms {
                self.request_when_due(since_ms).await;
                sleep(POLL_INTERVAL).await;
            } else if changes.changed().await.is_err() {
                return;
            }
        }
    }

    async fn request_when_due(&self, needed_since_ms: u64) {
        let is_due =
            self.environment.clock.wall_ms().saturating_sub(needed_since_ms) >= self.delay_ms.load(Relaxed);
        if is_due
            && self.leads()
            && let Err(error) =
                self.save(ScrubEvent::Requested, Bytes::new(), Instant::now() + STEP_TIMEOUT).await
        {
            tracing::debug!(%error, "could not request the scrub after an erasure");
        }
    }

    fn leads(&self) -> bool {
        matches!(*self.raft.leadership().borrow(), Leadership::Ready { .. })
    }

    /// The latest scrub of each other member that responds, learners included.
    async fn scrubbed_by_others(&self) -> Vec<(u64, u64)> {
        describe_others(&self.raft, |_| true)
            .await
            .into_iter()
            .map(|(node_id, other)| (node_id, other.scrubbed))
            .collect()
    }

    /// Records the latest scrub that all members have reported.
    async fn finish(&self) {
        let own = self.scrubs();
        if !self.leads() || own.scrubbed <= own.finished {
            return;
        }
        let mut reported = self.scrubbed_by_others().await;
        reported.push((self.raft.identity().node_id, own.scrubbed));
        // A node that has joined meanwhile may have received the old log.
        let of =
            |node_id| reported.iter().find(|(id, _)| *id == node_id).map_or(0, |(_, scrubbed)| *scrubbed);
        let id = self.raft.status().members.iter().map(|member| of(member.node_id)).min().unwrap_or(0);
        if id > own.finished {
            match self.save(ScrubEvent::Finished(id), Bytes::new(), Instant::now() + STEP_TIMEOUT).await {
                Ok(_) => tracing::info!(scrub = id, "all members have finished a scrub"),
                Err(error) => tracing::debug!(%error, "could not record the end of a scrub"),
            }
        }
    }

    async fn work(&self, leases: LeaseHolder) {
        let mut scrubs = self.scrubs.subscribe();
        while scrubs.wait_for(Scrubs::is_due_here).await.is_ok() {
            if let Err(error) = self.attempt(&leases).await {
                self.report(&error.to_string());
                if !matches!(error, ScrubError::Leftovers) {
                    sleep(RETRY_PAUSE).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Scrubs if it is this node's turn. The lease only spreads the load, so losing it does not end the scrub.
    async fn attempt(&self, leases: &LeaseHolder) -> Result<(), ScrubError> {
        // A node that replays its log sees requests that were finished long ago.
        let is_current = self.raft.read_barrier(Instant::now() + STEP_TIMEOUT).await.is_ok();
        let Some(scrubs) = self.read().await.filter(|scrubs| is_current && scrubs.is_due_here()) else {
            return Ok(());
        };
        self.raft.check_scrub().await?;
        self.report("waits for its turn");
        // The leader goes last, so that leadership moves only once.
        let others = if self.leads() { describe_others(&self.raft, |_| true).await } else { Vec::new() };
        if others
            .iter()
            .any(|(_, other)| other.scrubbed < scrubs.wanted && !other.scrub_activity.starts_with(KEEPS_LOG))
        {
            return Ok(());
        }
        let Ok(held) = leases.acquire(LeaseName::duty("scrub")).await else { return Ok(()) };
        let may_lead =
            |node_id| others.iter().any(|(id, _)| *id == node_id) && !self.raft.has_unhealthy_disk(node_id);
        if let Some(successor) = self.raft.status().successor(self.raft.identity().node_id, may_lead)
            && let Err(error) = self.raft.hand_over(successor, Instant::now() + STEP_TIMEOUT).await
        {
            tracing::warn!(%error, "could not hand leadership over before a scrub");
        }
        let copied = self.raft.begin_scrub(&|step| self.report(step)).await;
        leases.release(&held).await;
        let copied = copied?;
        while let Some(upto) = self.raft.old_log_end(&copied)
            && let Some(node_id) = self.member_without(upto).await
        {
            // A member that stays away must not keep later erasures in this database.
            if self.scrubs().wanted > scrubs.wanted {
                return Ok(());
            }
            self.report(&format!("{KEEPS_LOG} until node {node_id} has it, or is removed"));
            sleep(POLL_INTERVAL).await;
        }
        self.raft.finish_scrub(copied, &|step| self.report(step)).await?;
        self.report("has finished its last scrub");
        Ok(())
    }

    /// A member that may need a snapshot after a purge `upto` this entry.
    async fn member_without(&self, upto: u64) -> Option<u64> {
        let others = describe_others(&self.raft, |_| true).await;
        let has_it = |node_id| {
            node_id == self.raft.identity().node_id
                || others.iter().any(|(id, other)| *id == node_id && other.committed_index >= upto)
        };
        self.raft.status().members.iter().map(|member| member.node_id).find(|node_id| !has_it(*node_id))
    }

    fn report(&self, activity: &str) {
        if std::mem::replace(&mut *self.activity.lock(), activity.to_owned()) != activity {
            tracing::info!("scrub: this node {activity}");
        }
    }
}
