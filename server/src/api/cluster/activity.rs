//! The saves of the last hour by minute, for graphs that need no Prometheus.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::{
    ApiError,
    peer::{self, administer_request::Call},
    v1,
};
use tidemark_state_machine::access::grant::BOUNDARY_RIGHTS;
use tokio::time::Instant;

use super::DESCRIBE_TIMEOUT;
use crate::{
    access::restricted_caller,
    api::Api,
    telemetry::recent_count::{MINUTE_MS, RecentCount},
};

const MINUTES: u64 = 60;
const BUCKETS_PER_DOUBLING: f64 = 4.0;
const BOUNDARIES_MAX: usize = 10_000;

/// Reads what only the whole node knows.
pub(crate) type Usage = Box<dyn Fn() -> v1::MemberUsage + Send + Sync>;

/// The recent saves of this node. One lock covers both counts, because every save takes it.
#[derive(Debug, Default)]
pub(in crate::api) struct RecentSaves(Mutex<(LastHour, RecentEvents)>);

impl RecentSaves {
    /// `written` has the boundary and the number of events, if the save has stored any.
    pub(in crate::api) fn count(
        &self,
        result: &str,
        written: Option<(&str, u64)>,
        took: Duration,
        now_ms: u64,
    ) {
        let (last_hour, recent_events) = &mut *self.0.lock();
        last_hour.count(result, took, now_ms);
        if let Some((boundary, events)) = written {
            recent_events.count(boundary, events, now_ms);
        }
    }

    fn list(&self, now_ms: u64) -> (Vec<peer::ActivityMinute>, Vec<v1::BoundaryActivity>) {
        let (last_hour, recent_events) = &*self.0.lock();
        (last_hour.0.clone(), recent_events.list(now_ms))
    }
}

/// The events that this node has saved recently, by boundary.
#[derive(Debug, Default)]
struct RecentEvents {
    counts: BTreeMap<String, RecentCount>,
    /// When the idle ones were last removed.
    tidied_in_minute: u64,
}

impl RecentEvents {
    fn count(&mut self, boundary: &str, events: u64, now_ms: u64) {
        if let Some(known) = self.counts.get_mut(boundary) {
            return known.add(events, now_ms);
        }
        let minute = now_ms / MINUTE_MS;
        if self.tidied_in_minute != minute {
            self.tidied_in_minute = minute;
            self.counts.retain(|_, count| count.in_last_minute(now_ms) > 0);
        }
        if self.counts.len() < BOUNDARIES_MAX {
            self.counts.entry(boundary.to_owned()).or_default().add(events, now_ms);
        }
    }

    fn list(&self, now_ms: u64) -> Vec<v1::BoundaryActivity> {
        let all = self.counts.iter().map(|(boundary, count)| v1::BoundaryActivity {
            boundary: boundary.clone(),
            events_per_minute: count.in_last_minute(now_ms),
        });
        all.filter(|one| one.events_per_minute > 0).collect()
    }
}

/// Each minute replaces the one an hour before it.
#[derive(Debug)]
struct LastHour(Vec<peer::ActivityMinute>);

impl Default for LastHour {
    fn default() -> Self {
        Self(vec![peer::ActivityMinute::default(); MINUTES as usize])
    }
}

impl LastHour {
    fn count(&mut self, result: &str, took: Duration, now_ms: u64) {
        let bucket = ((took.as_secs_f64() * 1e6).log2() * BUCKETS_PER_DOUBLING).ceil() as usize;
        let minute = now_ms / MINUTE_MS;
        let counts = &mut self.0[(minute % MINUTES) as usize];
        if counts.minute != minute {
            *counts = peer::ActivityMinute { minute, ..Default::default() };
        }
        counts.saves += u64::from(result == "written");
        counts.conflicts += u64::from(result == "conflict");
        counts.latencies.resize(counts.latencies.len().max(bucket + 1), 0);
        counts.latencies[bucket] += 1;
    }
}

impl Api {
    /// Only the first call counts.
    pub(crate) fn set_usage(&self, usage: Usage) {
        let _ = self.usage.set(usage);
    }

    pub(super) fn activity_here(&self) -> peer::Activity {
        let node_id = self.raft.identity().node_id;
        let (minutes, boundaries) = self.stats.recent_saves.list(self.environment.clock.wall_ms());
        let present = v1::GetActivityResponse {
            boundaries,
            members: self
                .usage
                .get()
                .map(|usage| v1::MemberUsage { node_id, ..usage() })
                .into_iter()
                .collect(),
            ..Default::default()
        };
        peer::Activity { minutes, present: present.encode_to_vec().into() }
    }

    pub(in crate::api) async fn activity(
        &self,
        request: v1::GetActivityRequest,
        deadline: Instant,
    ) -> Result<v1::GetActivityResponse, ApiError> {
        let (members, deadline) =
            (self.raft.status().members, deadline.min(Instant::now() + DESCRIBE_TIMEOUT));
        let answers = join_all(members.iter().map(|member| {
            self.administer::<peer::Activity>(member.node_id, Call::GetActivity, &request, deadline)
        }))
        .await;
        let missing = members.iter().zip(&answers).filter(|(_, answer)| answer.is_err());
        let missing_node_ids = missing.map(|(member, _)| member.node_id).collect();
        let mut present = v1::GetActivityResponse::default();
        for answer in answers.iter().flatten() {
            // Merging appends to the lists. What a member has garbled is merely missing.
            let _ = present.merge(answer.present.clone());
        }
        let counts = Vec::from_iter(answers.into_iter().flatten().flat_map(|answer| answer.minutes));
        Ok(v1::GetActivityResponse {
            minutes: merge(&counts, self.environment.clock.wall_ms()),
            missing_node_ids,
            boundaries: visible_sums(present.boundaries),
            members: present.members,
        })
    }
}

/// Adds up the members' shares of each boundary that the caller may list.
fn visible_sums(shares: Vec<v1::BoundaryActivity>) -> Vec<v1::BoundaryActivity> {
    let mut sums = BTreeMap::<String, u64>::new();
    for share in shares {
        *sums.entry(share.boundary).or_default() += share.events_per_minute;
    }
    if let Some(caller) = restricted_caller() {
        sums.retain(|boundary, _| BOUNDARY_RIGHTS.iter().any(|right| caller.may(*right, boundary, None)));
    }
    sums.into_iter()
        .map(|(boundary, events_per_minute)| v1::BoundaryActivity { boundary, events_per_minute })
        .collect()
}

fn merge(counts: &[peer::ActivityMinute], now_ms: u64) -> Vec<v1::ActivityMinute> {
    let merged = |minute| {
        let members = || counts.iter().filter(move |counts| counts.minute == minute);
        v1::ActivityMinute {
            start_ms: minute * MINUTE_MS,
            saves: members().map(|counts| counts.saves).sum(),
            conflicts: members().map(|counts| counts.conflicts).sum(),
            latency_p99_us: p99_us(
                members().flat_map(|counts| counts.latencies.iter().copied().enumerate()).collect(),
            ),
        }
    };
    let last = now_ms / MINUTE_MS;
    (last.saturating_sub(MINUTES - 1)..=last).map(merged).collect()
}

fn p99_us(mut buckets: Vec<(usize, u64)>) -> u64 {
    buckets.sort_unstable();
    let (all, mut slower) = (buckets.iter().map(|(_, count)| count).sum::<u64>(), 0);
    let found = buckets.into_iter().rfind(|(_, count)| {
        slower += count;
        slower > all / 100
    });
    found.map_or(0, |(bucket, _)| (bucket as f64 / BUCKETS_PER_DOUBLING).exp2().ceil() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_add_up_by_minute_and_older_hours_do_not_count() {
        let mut one = LastHour::default();
        let mut other = LastHour::default();
        let ms = Duration::from_millis;
        one.count("written", ms(1), 39 * MINUTE_MS);
        one.count("written", ms(1), 40 * MINUTE_MS);
        one.count("unknown", Duration::ZERO, 41 * MINUTE_MS);
        (0..98).for_each(|at| one.count("written", ms(1), 100 * MINUTE_MS + at));
        other.count("conflict", ms(30), 100 * MINUTE_MS);
        other.count("written", ms(9_000), 101 * MINUTE_MS - 1);

        let hour = merge(&[one.0, other.0].concat(), 100 * MINUTE_MS);
        let figures =
            Vec::from_iter(hour.iter().map(|minute| (minute.saves, minute.conflicts, minute.latency_p99_us)));
        assert_eq!(hour[0].start_ms, 41 * MINUTE_MS);
        assert_eq!(figures, [&[(0, 0, 1)][..], &[(0, 0, 0); 58], &[(99, 1, 32_768)]].concat());
    }
}
