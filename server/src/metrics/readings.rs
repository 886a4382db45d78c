//! Every metric with its name and its meaning, by subject. `docs/reference/metrics.md` has the same table.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use prometheus_client::{collector::Collector, encoding::DescriptorEncoder, metrics::info::Info};
use tidemark_proto::v1::RelayState;
use tidemark_raft::{Handle, Role, disk_health::DiskProblem, environment::Clock};
use tidemark_state_machine::{
    Fault,
    conditional::due,
    counters::{self, Counters},
    lease::{self, LeaseKind},
};
use tokio::sync::watch;

use super::{backlogs::Backlogs, page::Page};
use crate::{
    api::{Api, Deliveries},
    consumer_groups::GroupStats,
    lease_holder::LeaseHolder,
    reads::Readiness,
    relay_status::RelayStates,
    telemetry::stderr,
};

/// The parts of a node that metrics are about.
pub struct Sources {
    /// The group.
    pub raft: Handle,
    /// What clients ask.
    pub api: Arc<Api>,
    /// The leases of this node.
    pub leases: LeaseHolder,
    /// The relays of this node.
    pub relays: Arc<RelayStates>,
    /// Whether the node can answer.
    pub readiness: watch::Receiver<Readiness>,
}

/// Reads everything when it is asked for.
pub(super) struct Readings {
    sources: Sources,
    /// Found out before each page.
    in_quorum: Arc<AtomicBool>,
    started_ms: u64,
    clock: Arc<dyn Clock>,
}

impl fmt::Debug for Readings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Readings").field("started_ms", &self.started_ms).finish_non_exhaustive()
    }
}

/// What the database says.
struct Stored {
    counters: Counters,
    /// Leases of the cluster by kind.
    leases: [(LeaseKind, u64); 3],
    backlogs: Backlogs,
    deliveries: Deliveries,
    bytes: u64,
    statistics: Vec<(String, u64)>,
    /// Since when an event waits for its decision.
    undecided_since_ms: Option<u64>,
}

const LEASE_KINDS: [LeaseKind; 3] = [LeaseKind::Duty, LeaseKind::Relay, LeaseKind::Subscriber];

const ROLES: [Role; 4] = [Role::Leader, Role::Follower, Role::Candidate, Role::Learner];

const RELAY_STATES: [(&str, RelayState); 4] = [
    ("connecting", RelayState::Connecting),
    ("running", RelayState::Running),
    ("retrying", RelayState::Retrying),
    ("stopped", RelayState::Stopped),
];

impl Collector for Readings {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        self.node(&mut page)?;
        if matches!(self.sources.raft.disk_problem(), Some(DiskProblem::Stalled(_))) {
            // Reading the database would hang, and hide the alert.
            return self.requests(&mut page).and_then(|()| self.consensus(&mut page));
        }
        let stored = self.stored().map_err(|fault| {
            tracing::error!(%fault, "cannot read the database for metrics");
            fmt::Error
        })?;
        self.requests(&mut page)?;
        self.access(&mut page)?;
        self.entries(&mut page)?;
        self.disk(&mut page, &stored)?;
        memory(&mut page, &stored.statistics)?;
        self.consensus(&mut page)?;
        self.clocks(&mut page)?;
        self.leases(&mut page, &stored)?;
        subscriptions(&mut page, &stored.deliveries)?;
        groups(&mut page, self.sources.api.group_stats())?;
        self.relays(&mut page, &stored.deliveries)?;
        stored.backlogs.write(&mut page)?;
        self.schedule(&mut page, &stored)?;
        super::archive::write(&mut page, self.sources.api.archiver())
    }
}

impl Readings {
    pub(super) fn new(sources: Sources, in_quorum: Arc<AtomicBool>, clock: Arc<dyn Clock>) -> Self {
        Self { sources, in_quorum, started_ms: clock.wall_ms(), clock }
    }

    fn stored(&self) -> Result<Stored, Fault> {
        let db = self.sources.raft.database();
        let snapshot = db.snapshot()?;
        let leases = lease::leases(&*snapshot)?.leases;
        let count = |kind| leases.iter().filter(|(name, _)| name.kind() == kind).count() as u64;
        let deliveries = self.sources.api.deliveries()?;
        Ok(Stored {
            counters: counters::total(&*snapshot)?,
            leases: LEASE_KINDS.map(|kind| (kind, count(kind))),
            backlogs: Backlogs::read(&self.sources, &*snapshot, &deliveries, &self.clock)?,
            deliveries,
            bytes: db.disk_bytes()?,
            statistics: db.statistics(),
            undecided_since_ms: due::longest_due_ms(&*snapshot)?,
        })
    }

    fn node(&self, page: &mut Page<'_>) -> fmt::Result {
        let raft = &self.sources.raft;
        let node_id = raft.identity().node_id.to_string();
        let build =
            [("version", crate::VERSION), ("engine", raft.database().engine()), ("node_id", &node_id)]
                .map(|(label, value)| (label, value.to_owned()));
        page.metric(
            "tidemark_build",
            "Describes this node in its labels; always 1",
            &Info::new(build.to_vec()),
        )?;
        let started = self.started_ms as f64 / 1e3;
        page.gauge("process_start_time_seconds", "When the node started, seconds since 1970", started)?;
        page.counter(
            "tidemark_dropped_log_lines",
            "Log lines that standard error did not accept in time",
            stderr::dropped_lines(),
        )?;
        page.metric(
            "tidemark_trace_spans_dropped",
            "Spans that found the queue full, or that the collector did not accept",
            &self.sources.api.telemetry().tracer.dropped(),
        )?;
        page.gauge(
            "tidemark_disk_unhealthy",
            "1 if the disk is stalled, or far slower than those of a majority",
            u64::from(raft.disk_problem().is_some()),
        )?;
        let serving = *self.sources.readiness.borrow() == Readiness::Serving;
        page.gauge(
            "tidemark_serving",
            "1 if the node takes requests, 0 while it recovers or stops",
            u64::from(serving),
        )
    }

    fn requests(&self, page: &mut Page<'_>) -> fmt::Result {
        let stats = self.sources.api.stats();
        page.metric("tidemark_saves", "Appends that clients asked this node for, by result", &stats.saves)?;
        page.metric("tidemark_saved_events", "Events of the appends that were written", &stats.events)?;
        page.metric(
            "tidemark_save_duration_seconds",
            "From an append's arrival at this node to its response, whatever it is",
            &stats.save_seconds,
        )?;
        page.metric(
            "tidemark_read_duration_seconds",
            "Reads of a boundary, with the wait until this node was fresh enough; subscriptions read as local",
            &self.sources.api.reads().stats().read_seconds,
        )?;
        let validator = self.sources.api.validator();
        let [misfits, refusals] =
            [&validator.misfits, &validator.refusals].map(|value| value.load(Ordering::Relaxed));
        page.counter(
            "tidemark_schema_misfits",
            "Events that were stored although they fit no schema",
            misfits,
        )?;
        page.counter("tidemark_schema_refusals", "Appends that schemas refused", refusals)?;
        page.gauge(
            "tidemark_schema_memory_bytes",
            "Estimated memory of the compiled schemas",
            validator.bytes(),
        )?;
        let censuses = self.sources.api.censuses();
        let [events, bytes] =
            [&censuses.events_counted, &censuses.bytes].map(|value| value.load(Ordering::Relaxed));
        page.counter("tidemark_type_list_events", "Events that were read to list event types", events)?;
        page.gauge("tidemark_type_list_memory_bytes", "Estimated memory of the lists of event types", bytes)
    }

    fn access(&self, page: &mut Page<'_>) -> fmt::Result {
        let access = self.sources.api.access();
        page.metric(
            "tidemark_refusals",
            "Calls without the credentials or permissions that they need, by reason",
            &access.refusals_total,
        )?;
        page.metric("tidemark_logins", "Checks of passwords, by result", &access.logins_total)?;
        let expiry = access.certificate_expires_at_ms().map(|at_ms| at_ms as f64 / 1e3);
        page.optional(
            "tidemark_certificate_expiry_time_seconds",
            "When the server certificate expires, seconds since 1970",
            expiry,
        )?;
        write_expiries(page, access.certificate_expiries_ms())?;
        page.optional(
            "tidemark_client_certificate_expiry_time_seconds",
            "When the next client certificate expires that was presented within a day, seconds since 1970",
            access.next_client_certificate_to_expire().map(|(at_ms, _)| at_ms as f64 / 1e3),
        )?;
        page.optional(
            "tidemark_token_expiry_time_seconds",
            "When the next API token expires that was issued for more than a week, seconds since 1970",
            access.next_token_to_expire().map(|(at_ms, _)| at_ms as f64 / 1e3),
        )
    }

    fn entries(&self, page: &mut Page<'_>) -> fmt::Result {
        let write_path = self.sources.api.write_path();
        let (requests, bytes) = write_path.queue();
        page.gauge(
            "tidemark_queued_requests",
            "Appends and other writes that wait for an entry",
            requests as u64,
        )?;
        page.gauge(
            "tidemark_queue_bytes",
            "Size of the writes that wait or are in entries not yet applied; limits.queue_bytes bounds it",
            bytes as u64,
        )?;
        page.counter(
            "tidemark_costly_checks",
            "Checks of conditions that used more than a tenth of their scan budget",
            write_path.costly_conditions().checks(),
        )?;
        let stats = write_path.sequencer_stats();
        let (entries, events) = (stats.entries.load(Ordering::Relaxed), stats.events.load(Ordering::Relaxed));
        page.counter(
            "tidemark_proposed_entries",
            "Entries of the log that this node proposed as leader",
            entries,
        )?;
        page.counter("tidemark_proposed_events", "Events in the entries that this node proposed", events)?;
        page.counter(
            "tidemark_repeated_checks",
            "Checks of conditions that were repeated because too many events came before their entry",
            stats.repeated_checks.load(Ordering::Relaxed),
        )?;
        page.metric("tidemark_entry_saves", "Appends in one entry", &stats.entry_saves)?;
        page.metric(
            "tidemark_entry_queue_duration_seconds",
            "Longest wait for an entry among its appends",
            &stats.queue_seconds,
        )?;
        page.metric(
            "tidemark_entry_duration_seconds",
            "From the proposal of an entry until it is replicated and applied",
            &stats.entry_seconds,
        )
    }

    fn disk(&self, page: &mut Page<'_>, stored: &Stored) -> fmt::Result {
        let log = self.sources.raft.log().stats();
        page.log_syncs(
            "tidemark_log_sync_duration_seconds",
            "How long syncs of the log took; no append is faster",
            &log,
        )?;
        page.counter("tidemark_log_written_bytes", "Bytes written to the log", log.written_bytes)?;
        page.gauge("tidemark_log_bytes", "Size of the log on disk", log.bytes_on_disk)?;
        page.gauge("tidemark_database_bytes", "Size of the database on disk", stored.bytes)?;
        let disk = self.sources.raft.space().own();
        page.optional(
            "tidemark_disk_free_bytes",
            "Free space on the disk of the data directory",
            disk.map(|disk| disk.free_bytes as f64),
        )?;
        page.optional(
            "tidemark_disk_min_free_bytes",
            "Appends are refused unless a majority of the voters has this much free",
            disk.map(|disk| disk.min_free_bytes as f64),
        )?;
        page.gauge("tidemark_stored_events", "Events in the database", stored.counters.events)?;
        page.gauge(
            "tidemark_stored_event_bytes",
            "Size of the events in the database, without keys and indexes",
            stored.counters.bytes,
        )
    }

    fn consensus(&self, page: &mut Page<'_>) -> fmt::Result {
        let raft = &self.sources.raft;
        let (status, applied, activity) = (raft.status(), raft.progress().borrow().index(), raft.activity());
        let roles = ROLES.map(|role| (role.name(), u64::from(role == status.role)));
        page.gauge(
            "tidemark_in_quorum",
            "1 if a leader with a quorum answered this node just now; 0: it can neither append nor read anything linearizable",
            u64::from(self.in_quorum.load(Ordering::Relaxed)),
        )?;
        page.gauges("tidemark_raft_role", "1 for the role that this node has", "role", roles)?;
        page.gauge(
            "tidemark_raft_leader_id",
            "The latest leader that this node knows, also if it is gone; 0 if none",
            status.leader.unwrap_or(0),
        )?;
        page.gauge("tidemark_raft_term", "The latest Raft term that this node knows", status.term)?;
        page.gauge("tidemark_raft_last_index", "The last entry in the log", status.last_log_index)?;
        page.gauge(
            "tidemark_raft_committed_index",
            "The last entry known to be committed",
            status.committed_index,
        )?;
        page.gauge("tidemark_raft_applied_index", "The last entry that is applied", applied)?;
        page.counter("tidemark_raft_elections", "Elections that this node stood for", activity.elections())?;
        page.counter(
            "tidemark_raft_leader_changes",
            "Leaderships that this node saw begin",
            activity.leader_changes(),
        )?;
        let own_id = raft.identity().node_id;
        let lags = status.members.iter().filter(|member| member.node_id != own_id).filter_map(|member| {
            Some((member.node_id, status.last_log_index.saturating_sub(member.matched_index?)))
        });
        page.gauges(
            "tidemark_raft_peer_lag_entries",
            "Entries of the log that another member lacks; only the leader knows",
            "peer",
            lags,
        )?;
        super::replication::write(page, raft)?;
        page.counter(
            "tidemark_raft_snapshots_sent",
            "Snapshots that this node sent to other members",
            activity.snapshots_sent(),
        )?;
        page.counter(
            "tidemark_raft_snapshots_received",
            "Snapshots that this node installed",
            activity.snapshots_received(),
        )
    }

    fn clocks(&self, page: &mut Page<'_>) -> fmt::Result {
        let clocks = self.sources.raft.clocks();
        let seconds = |ahead_ms: i64| ahead_ms as f64 / 1e3;
        let offsets = clocks.offsets_ms().into_iter().map(|(node_id, ahead_ms)| (node_id, seconds(ahead_ms)));
        page.gauges(
            "tidemark_clock_offset_seconds",
            "How far the clock of a member is ahead of the lower median of the voters' clocks; only the leader knows",
            "peer",
            offsets,
        )?;
        page.optional(
            "tidemark_stamp_offset_seconds",
            "How far the time that this node gives new entries is ahead of that median; absent unless it leads",
            self.sources.api.stamp_offset_ms(&clocks).map(seconds),
        )?;
        page.optional(
            "tidemark_stamp_speed_ratio",
            "How fast that time runs: 1 unless it is corrected because it is too far from the voters' clocks",
            self.sources.api.stamp_speed_percent().map(|percent| f64::from(percent) / 100.0),
        )
    }

    fn leases(&self, page: &mut Page<'_>, stored: &Stored) -> fmt::Result {
        let leases = &self.sources.leases;
        let held = LEASE_KINDS.map(|kind| (kind_name(kind), leases.count(kind) as u64));
        page.gauges("tidemark_leases_held", "Leases that this node has, by kind", "kind", held)?;
        let all = stored.leases.map(|(kind, count)| (kind_name(kind), count));
        page.gauges("tidemark_leases", "Leases of the whole cluster, by kind", "kind", all)?;
        page.counter(
            "tidemark_lease_losses",
            "Leases that this node lost instead of giving them back",
            leases.losses(),
        )
    }

    fn relays(&self, page: &mut Page<'_>, deliveries: &Deliveries) -> fmt::Result {
        let (states, relays) = (&self.sources.relays, &deliveries.relays);
        let counts = RELAY_STATES
            .map(|(name, state)| (name, relays.iter().filter(|relay| relay.state() == state).count() as u64));
        page.gauges("tidemark_relays", "Relays that this node has, by state", "state", counts)?;
        let lags = relays.iter().map(|relay| (relay.lag_events, relay.lag_ms));
        let (events, seconds) = largest(lags);
        page.gauge("tidemark_relay_lag_events", "Events by which the slowest of these relays lags", events)?;
        page.gauge("tidemark_relay_lag_seconds", "Time by which the slowest of these relays lags", seconds)?;
        page.counter(
            "tidemark_relay_messages",
            "Messages that NATS took from this node",
            states.published(),
        )?;
        page.counter("tidemark_relay_errors", "Failures of relays of this node", states.errors())?;
        let unreachable = u64::from(states.problem().is_some());
        page.gauge(
            "tidemark_nats_unreachable",
            "1 if relays are configured and this node cannot reach NATS",
            unreachable,
        )
    }

    fn schedule(&self, page: &mut Page<'_>, stored: &Stored) -> fmt::Result {
        let next_due_ms = self.sources.raft.progress().borrow().next.due_ms;
        page.gauge(
            "tidemark_scheduled_events",
            "Events that are still to happen, or did so a moment ago",
            stored.counters.scheduled,
        )?;
        page.optional(
            "tidemark_next_due_time_seconds",
            "When the next scheduled event happens, seconds since 1970; absent if there is none",
            next_due_ms.map(|due_ms| due_ms as f64 / 1e3),
        )?;
        page.optional(
            "tidemark_undecided_since_time_seconds",
            "Since when an event has been due whose condition is not decided, seconds since 1970; absent if there is none",
            stored.undecided_since_ms.map(|due_ms| due_ms as f64 / 1e3),
        )?;
        page.metric(
            "tidemark_tick_lateness_seconds",
            "How late the leader moved the clock for what came due or expired, with no entry on its way",
            &self.sources.api.write_path().sequencer_stats().tick_lateness_seconds,
        )
    }
}

fn memory(page: &mut Page<'_>, statistics: &[(String, u64)]) -> fmt::Result {
    let parts = ["memtable", "row_cache", "block_cache", "index_and_filter", "pinned_block"].map(|part| {
        let found = statistics.iter().find(|(name, _)| name.strip_suffix("_bytes") == Some(part));
        (part, found.map_or(0, |(_, bytes)| *bytes))
    });
    let help = "Memory of RocksDB; index_and_filter and pinned_block are parts of block_cache";
    page.gauges("tidemark_database_memory_bytes", help, "part", parts)
}

fn subscriptions(page: &mut Page<'_>, deliveries: &Deliveries) -> fmt::Result {
    let all = &deliveries.subscriptions;
    let (events, seconds) = largest(all.iter().map(|one| (one.lag_events, one.lag_ms)));
    page.gauge("tidemark_subscriptions", "Subscriptions that this node serves", all.len() as u64)?;
    page.gauge(
        "tidemark_subscription_lag_events",
        "Events by which the slowest of these subscriptions lags",
        events,
    )?;
    page.gauge(
        "tidemark_subscription_lag_seconds",
        "Time by which the slowest of these subscriptions lags",
        seconds,
    )?;
    page.counter("tidemark_subscription_events", "Events sent to subscribers", deliveries.events_sent)
}

fn groups(page: &mut Page<'_>, stats: &GroupStats) -> fmt::Result {
    page.gauge(
        "tidemark_group_consumers",
        "Consumers of groups that this node serves as leader",
        stats.consumers(),
    )?;
    page.counter("tidemark_group_deliveries", "Events handed to consumers of groups", stats.deliveries())?;
    page.counter(
        "tidemark_group_redeliveries",
        "Deliveries that were not the first of their event",
        stats.redeliveries(),
    )?;
    page.counter(
        "tidemark_group_settled_events",
        "Events that consumers are done with",
        stats.settlements(),
    )?;
    page.counter("tidemark_group_parked_events", "Events that were parked", stats.parked())
}

/// The largest number of events and, for itself, the longest time in seconds.
fn largest(lags: impl Iterator<Item = (u64, u64)>) -> (u64, f64) {
    let (events, ms) = lags.fold((0, 0), |(events, ms), lag| (lag.0.max(events), lag.1.max(ms)));
    (events, ms as f64 / 1e3)
}

fn kind_name(kind: LeaseKind) -> &'static str {
    match kind {
        LeaseKind::Duty => "duty",
        LeaseKind::Relay => "relay",
        LeaseKind::Subscriber => "subscriber",
    }
}

pub(super) fn write_expiries(
    page: &mut Page<'_>,
    expiries_ms: impl Iterator<Item = (&'static str, u64)>,
) -> fmt::Result {
    page.gauges(
        "tidemark_tls_expiry_time_seconds",
        "When the first certificate in a file expires, by setting, seconds since 1970",
        "setting",
        expiries_ms.map(|(setting, at_ms)| (setting, at_ms as f64 / 1e3)),
    )
}
