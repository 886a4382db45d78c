//! The backlogs of consumer groups, subscribers and relays, by name.

use std::{cmp::Reverse, fmt, sync::Arc, time::Duration};

use prometheus_client::metrics::MetricType;
use tidemark_proto::v1;
use tidemark_raft::{Leadership, environment::Clock};
use tidemark_state_machine::{BoundaryState, Fault, LeaseName, consumer_group, lease, read};
use tidemark_storage::Snapshot;

use super::{Sources, erasures::Erasures, page::Page, retention::Retentions};
use crate::{api::Deliveries, consumer_groups, scan_budget::ScanBudget};

/// Of each kind. The oldest backlogs are kept, so an alert on their age still fires.
pub(super) const SERIES_MAX: usize = 100;

/// Groups are counted for the first of these times, estimated until the second, and then left out.
const COUNT_TIME: Duration = Duration::from_millis(500);
const GROUPS_TIME: Duration = Duration::from_secs(3);
const GROUP_KEYS: u64 = 100_000;
const GROUP_MS: u64 = 100;

struct Backlog {
    boundary: String,
    name: Option<String>,
    events: u64,
    age_ms: u64,
}

#[derive(Default)]
pub(super) struct Backlogs {
    groups: Vec<Backlog>,
    subscribers: Vec<Backlog>,
    relays: Vec<Backlog>,
    /// Boundaries and names of the subscribers that have reported a failure.
    failed: Vec<(String, String)>,
    unmeasured_groups: u64,
    retentions: Retentions,
    erasures: Erasures,
    filling_quotas: Vec<v1::QuotaUse>,
    scrub_ms: u64,
}

impl Backlogs {
    /// A node reports what it serves. The leader adds groups, retention, and the subscribers that nobody serves.
    pub(super) fn read(
        sources: &Sources,
        snapshot: &dyn Snapshot,
        deliveries: &Deliveries,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, Fault> {
        let mut all = Self::default();
        let scrubs = sources.api.scrubber().scrubs();
        if scrubs.finished < scrubs.wanted {
            all.scrub_ms = clock.wall_ms().saturating_sub(scrubs.wanted_at_ms);
        }
        let mut subscribers = deliveries.subscriptions.clone();
        subscribers.retain(|one| !one.subscriber_name.is_empty());
        if matches!(*sources.raft.leadership().borrow(), Leadership::Ready { .. }) {
            all.add_groups(snapshot, clock)?;
            all.erasures = Erasures::read(snapshot)?;
            all.filling_quotas =
                sources.api.write_path().quotas().filling(&*sources.raft.database(), SERIES_MAX);
            all.retentions = Retentions::read(snapshot, sources.relays.publishes_events(), clock.wall_ms())?;
            for stored in sources.api.stored_subscribers()? {
                if stored.failure.is_some() && all.failed.len() < SERIES_MAX {
                    all.failed.push((stored.boundary.clone(), stored.subscriber_name.clone()));
                }
                let Some(boundary) = read::boundary_by_name(snapshot, &stored.boundary)? else { continue };
                if lease::lease(
                    snapshot,
                    &LeaseName::subscriber(boundary.hash(), boundary.incarnation, &stored.subscriber_name),
                )?
                .0
                .is_none()
                {
                    subscribers.push(stored);
                }
            }
        }
        for v1::Subscription { boundary, subscriber_name, lag_events, lag_ms, .. } in subscribers {
            all.subscribers.push(Backlog {
                boundary,
                name: Some(subscriber_name),
                events: lag_events,
                age_ms: lag_ms,
            });
        }
        for relay in &deliveries.relays {
            all.relays.push(Backlog {
                boundary: relay.boundary.clone(),
                name: None,
                events: relay.lag_events,
                age_ms: relay.lag_ms,
            });
        }
        for kind in [&mut all.groups, &mut all.subscribers, &mut all.relays] {
            // A subscriber that has just lost its lease is in both lists.
            let mut seen = std::collections::BTreeSet::new();
            kind.retain(|one| seen.insert((one.boundary.clone(), one.name.clone())));
            kind.sort_by_key(|one| Reverse(one.age_ms));
            kind.truncate(SERIES_MAX);
        }
        Ok(all)
    }

    fn add_groups(&mut self, snapshot: &dyn Snapshot, clock: &Arc<dyn Clock>) -> Result<(), Fault> {
        let began = clock.monotonic();
        let boundaries = read::boundaries(snapshot, None, usize::MAX)?.boundaries;
        for boundary in boundaries.iter().filter(|boundary| boundary.state == BoundaryState::Active) {
            let groups =
                consumer_group::groups(snapshot, boundary.hash(), "", consumer_group::GROUPS_MAX)?.groups;
            for group in groups.into_iter().filter(|group| !group.is_deleted) {
                let elapsed = clock.monotonic().saturating_sub(began);
                if elapsed >= GROUPS_TIME {
                    self.unmeasured_groups += 1;
                    continue;
                }
                let mut budget = ScanBudget::new(
                    Arc::clone(clock),
                    if elapsed < COUNT_TIME { GROUP_KEYS } else { 0 },
                    GROUP_MS,
                );
                let found = consumer_groups::describe(snapshot, boundary, &group, clock, &mut budget)?;
                self.groups.extend(found.map(|found| Backlog {
                    boundary: boundary.definition.name.clone(),
                    name: Some(group.life.name),
                    events: found.backlog,
                    age_ms: found.oldest_unsettled_ms,
                }));
            }
        }
        Ok(())
    }

    pub(super) fn write(&self, page: &mut Page<'_>) -> fmt::Result {
        for (kind, all) in
            [("group", &self.groups), ("subscriber", &self.subscribers), ("relay", &self.relays)]
        {
            let mut family = |unit: &str, help: &str, value: fn(&Backlog) -> f64| {
                let (name, help) =
                    (format!("tidemark_{kind}_backlog_{unit}"), format!("{help} for a {kind}"));
                let mut encoder = page.0.encode_descriptor(&name, &help, None, MetricType::Gauge)?;
                all.iter().try_for_each(|one| {
                    let mut labels = vec![("boundary", one.boundary.clone())];
                    labels.extend(one.name.clone().map(|name| (kind, name)));
                    encoder.encode_family(&labels)?.encode_gauge(&value(one))
                })
            };
            family("events", "Events that wait", |one| one.events as f64)?;
            family("age_seconds", "Age of the oldest event that waits", |one| one.age_ms as f64 / 1e3)?;
        }
        let help = "1 while a subscriber has reported a failure and has not recovered";
        let mut encoder =
            page.0.encode_descriptor("tidemark_subscriber_failed", help, None, MetricType::Gauge)?;
        for (boundary, name) in &self.failed {
            let labels = vec![("boundary", boundary.clone()), ("subscriber", name.clone())];
            encoder.encode_family(&labels)?.encode_gauge(&1_i64)?;
        }
        self.retentions.write(page)?;
        self.erasures.write(page)?;
        let ratio = |quota: &v1::QuotaUse| quota.used_bytes as f64 / quota.allowed_bytes as f64;
        page.gauges(
            "tidemark_quota_used_ratio",
            "The used share of a boundary's storage quota, from 0.9 on",
            "boundary",
            self.filling_quotas.iter().map(|quota| (quota.boundary.as_str(), ratio(quota))),
        )?;
        page.gauge(
            "tidemark_scrub_pending_seconds",
            "Time since a scrub was requested, while it is unfinished",
            self.scrub_ms as f64 / 1e3,
        )?;
        page.gauge(
            "tidemark_unmeasured_groups",
            "Groups whose backlog this scrape had no time for",
            self.unmeasured_groups,
        )
    }
}
