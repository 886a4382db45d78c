//! Notices that forwarded requests do not reach a leader whose heartbeats arrive, as on a path with a wrong MTU (ADR 064).

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_raft::{
    Handle,
    network::traffic::{Forwarded, MemberTraffic},
    types::NodeId,
};
use tokio::time::Instant;

/// How often a stream with open requests is checked.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Linux needs over three seconds to find a smaller packet size. The patience with the leader is added for distant ones …
const STANDSTILL_MIN: Duration = Duration::from_millis(4_500);

/// … up to this, so that callers are released before the connection is given up.
const STANDSTILL_MAX: Duration = Duration::from_millis(6_500);

/// The leader to which forwarding was last seen to stand still, and when. Clones share it.
#[derive(Clone, Default)]
pub(super) struct LastStandstill(Arc<Mutex<Option<(NodeId, Instant)>>>);

impl LastStandstill {
    /// Whether the latest check of the way to `leader` has found it standing still.
    pub(super) fn lasts(&self, leader: NodeId) -> bool {
        self.0.lock().is_some_and(|(to, at)| to == leader && at.elapsed() < 2 * CHECK_INTERVAL)
    }

    pub(super) fn age(&self) -> Option<Duration> {
        self.0.lock().map(|(_, at)| at.elapsed())
    }
}

/// What the leader has yet to receive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Awaited {
    /// The beginning of a stream.
    Stream,
    /// The request with this id, and all before it.
    Request(u64),
}

/// Compares what was sent to one leader with what its heartbeats report as received.
pub(super) struct Upload {
    raft: Handle,
    leader: NodeId,
    traffic: Arc<MemberTraffic>,
    last_standstill: LastStandstill,
    awaited: Option<Awaited>,
    /// The first of the heartbeats that have all reported the same count.
    unchanged_since: Option<Forwarded>,
    /// The leader has been told to discard what is on its way.
    is_abandoned: bool,
}

impl Upload {
    pub(super) fn new(raft: Handle, leader: NodeId, last_standstill: LastStandstill) -> Self {
        let traffic = raft.contacts().traffic().with(leader);
        Self {
            raft,
            leader,
            traffic,
            last_standstill,
            awaited: None,
            unchanged_since: None,
            is_abandoned: false,
        }
    }

    /// Notes an attempt to open a stream.
    pub(super) fn open(&mut self) {
        self.awaited = Some(Awaited::Stream);
    }

    /// Notes a request, and returns its id.
    pub(super) fn send(&mut self) -> u64 {
        let id = self.traffic.next_request_id();
        self.awaited = Some(Awaited::Request(id));
        id
    }

    /// Notes the response to a request. Requests arrive in order, so nothing is under way after the last one.
    pub(super) fn answered(&mut self, id: u64) {
        if self.awaited == Some(Awaited::Request(id)) {
            self.forget();
        }
    }

    /// Stops waiting for anything to arrive.
    pub(super) fn forget(&mut self) {
        self.awaited = None;
        self.unchanged_since = None;
        self.is_abandoned = false;
    }

    /// Whether something is not known to have arrived.
    pub(super) fn is_under_way(&self) -> bool {
        self.awaited.is_some()
    }

    /// Asks the leader to discard the requests that have yet to arrive, because their callers may repeat them elsewhere.
    pub(super) fn abandon(&self) {
        self.traffic.abandon_requests();
    }

    /// Whether callers should stop waiting, because uninterrupted heartbeats say that no byte arrives. The first check that finds
    /// this only abandons the requests, so that the leader hears of that before their callers do.
    pub(super) fn check_standstill(&mut self) -> bool {
        let is_incomplete =
            |report: &Forwarded| self.awaited != Some(Awaited::Request(report.last_request_id));
        let Some(latest) = self.traffic.forwarded().filter(is_incomplete) else {
            self.forget();
            return false;
        };
        let is_same =
            |first: &Forwarded| first.bytes == latest.bytes && first.resumptions == latest.resumptions;
        let first = self.unchanged_since.filter(is_same).unwrap_or(latest);
        self.unchanged_since = Some(first);

        let limit = STANDSTILL_MAX.min(STANDSTILL_MIN + self.raft.patience_with(self.leader));
        let stands_still = latest.at - first.at >= limit;
        if stands_still {
            self.abandon();
            *self.last_standstill.0.lock() = Some((self.leader, Instant::now()));
        }
        std::mem::replace(&mut self.is_abandoned, stands_still) && stands_still
    }
}
