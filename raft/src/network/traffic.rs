//! Counts the bytes that members receive from each other. Heartbeats carry the counts back, so a sender can tell a slow transfer
//! from one that stands still (ADR 064).
//!
//! **Invariant**: no count feeds a commit, a vote or a read.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::peer::ReceivedBytes;
use tokio::time::Instant;

use crate::{peer::Lane, types::NodeId};

/// A transfer is given up when none of its bytes has arrived for this long. Linux needs over three seconds to find a smaller
/// packet size, and TCP as long again as an outage has lasted.
pub const STANDSTILL_MAX: Duration = Duration::from_secs(8);

/// What a member knows about the bytes between it and the others. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<Mutex<BTreeMap<NodeId, Arc<MemberTraffic>>>>);

impl Traffic {
    /// The bytes between this member and `member`.
    pub fn with(&self, member: NodeId) -> Arc<MemberTraffic> {
        Arc::clone(self.0.lock().entry(member).or_default())
    }
}

/// The bytes between this member and one other.
#[derive(Debug, Default)]
pub struct MemberTraffic {
    append: AtomicU64,
    snapshot: AtomicU64,
    forward: AtomicU64,
    /// The id of the latest request that has arrived from the other member.
    last_request_id: AtomicU64,
    /// The id of the latest request that this member has forwarded to it, and of the latest that it has abandoned.
    sent_request_id: AtomicU64,
    abandoned_request_id: AtomicU64,
    report: Mutex<Report>,
}

/// What the other member has said in its latest heartbeat, or in its response to one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Report {
    at: Option<Instant>,
    received: Option<ReceivedBytes>,
    /// How often its heartbeats have resumed after an interruption.
    pub(super) resumptions: u64,
}

impl Report {
    /// The bytes that it has received from this member on `lane`; 0 before its first report.
    pub(super) fn received(&self, lane: Lane) -> u64 {
        let received = self.received.unwrap_or_default();
        match lane {
            Lane::Append => received.append,
            Lane::Snapshot => received.snapshot,
            Lane::Forward => received.forward,
            Lane::Control | Lane::Consume | Lane::Status => 0,
        }
    }
}

/// What a member has reported about the requests that this one forwards to it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Forwarded {
    /// The bytes that it has received since it started.
    pub bytes: u64,
    /// The id of the latest request that it has received whole.
    pub last_request_id: u64,
    /// When the report arrived.
    pub at: Instant,
    /// How often its reports have resumed after an interruption.
    pub resumptions: u64,
}

impl MemberTraffic {
    /// The other member's latest report on forwarded requests. Nothing if it has sent none.
    pub fn forwarded(&self) -> Option<Forwarded> {
        let report = self.report();
        let ReceivedBytes { forward: bytes, last_request_id, .. } = report.received?;
        Some(Forwarded { bytes, last_request_id, at: report.at?, resumptions: report.resumptions })
    }

    /// The id for the next request that this member forwards to the other one.
    pub fn next_request_id(&self) -> u64 {
        self.sent_request_id.fetch_add(1, Relaxed) + 1
    }

    /// Tells the other member, with the next heartbeat, to discard the requests forwarded so far that have yet to arrive.
    pub fn abandon_requests(&self) {
        self.abandoned_request_id.store(self.sent_request_id.load(Relaxed), Relaxed);
    }

    /// Notes a request that has arrived from the other member, and says whether that still wants it carried out.
    pub fn admit_request(&self, id: u64) -> bool {
        self.last_request_id.store(id, Relaxed);
        self.report().received.is_none_or(|received| received.abandoned_request_id < id)
    }

    /// Counts bytes that have arrived from the other member, whether or not they complete a message.
    pub fn count(&self, lane: Lane, bytes: u64) {
        let counter = match lane {
            Lane::Append => &self.append,
            Lane::Snapshot => &self.snapshot,
            Lane::Forward => &self.forward,
            Lane::Control | Lane::Consume | Lane::Status => return,
        };
        counter.fetch_add(bytes, Relaxed);
    }

    /// The bytes that have arrived from the other member since this one started.
    pub(super) fn received(&self) -> ReceivedBytes {
        ReceivedBytes {
            append: self.append.load(Relaxed),
            snapshot: self.snapshot.load(Relaxed),
            forward: self.forward.load(Relaxed),
            last_request_id: self.last_request_id.load(Relaxed),
            abandoned_request_id: self.abandoned_request_id.load(Relaxed),
        }
    }

    /// Takes over the counts of the other member. A gap of more than `gap_max` since its last ones is an interruption.
    pub(super) fn learn(&self, received: ReceivedBytes, gap_max: Duration) {
        let mut report = self.report.lock();
        let was_interrupted = report.at.is_none_or(|at| at.elapsed() > gap_max);
        let resumptions = report.resumptions + u64::from(was_interrupted);
        *report = Report { at: Some(Instant::now()), received: Some(received), resumptions };
    }

    /// Notes an interruption that was too short to show in the heartbeats.
    pub(super) fn interrupt(&self) {
        self.report.lock().resumptions += 1;
    }

    pub(super) fn report(&self) -> Report {
        *self.report.lock()
    }
}
