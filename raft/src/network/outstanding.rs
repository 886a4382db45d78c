//! The requests of one append stream that wait for their responses.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_state_machine::seeded;
use tokio::time::{Instant, timeout};

use super::{
    messages,
    traffic::{MemberTraffic, STANDSTILL_MAX},
};
use crate::peer::{Lane, PeerError};

/// How often a stream that waits for a response checks whether its bytes arrive.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Fewer bytes are no progress: pings are counted too.
const PROGRESS_BYTES_MIN: u64 = 1_024;

/// A request that was sent.
#[derive(Clone, Copy)]
pub(super) struct Sent {
    pub(super) range: messages::Range,
    /// The last entry that the member had acknowledged before.
    pub(super) acknowledged: Option<u64>,
}

pub(super) struct Outstanding {
    queue: Mutex<VecDeque<Sent>>,
    traffic: Arc<MemberTraffic>,
    /// The requests have ended because the member's entries were purged.
    pub(super) is_purged: AtomicBool,
}

impl Outstanding {
    pub(super) fn new(traffic: Arc<MemberTraffic>) -> Self {
        Self { queue: Mutex::default(), traffic, is_purged: AtomicBool::new(false) }
    }

    pub(super) fn push(&self, sent: Sent) {
        self.queue.lock().push_back(sent);
    }

    pub(super) fn pop(&self) -> Option<Sent> {
        self.queue.lock().pop_front()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.lock().is_empty()
    }

    /// Waits for the next response, or for the end of the stream, for as long as the member receives what it has yet to answer.
    pub(super) async fn next<T>(
        &self,
        response: impl Future<Output = Option<Result<T, PeerError>>>,
    ) -> Option<Result<T, PeerError>> {
        let mut response = std::pin::pin!(response);
        let mut moved_at = Instant::now();
        let mut received_then = None;
        loop {
            match timeout(CHECK_INTERVAL, &mut response).await {
                Ok(None) if self.is_purged.load(Ordering::Relaxed) => {
                    let why = "the entries that it lacks were purged from the log";
                    return Some(Err(PeerError::Unreachable(why.to_owned())));
                }
                Ok(response) => return response,
                Err(_) => {}
            }
            let report = self.traffic.report();
            let received = report.received(Lane::Append);
            let has_moved = received.abs_diff(*received_then.get_or_insert(received)) >= PROGRESS_BYTES_MIN
                && !seeded!(DeadlineEndsMovingTransfer);
            if has_moved || self.is_empty() {
                moved_at = Instant::now();
                received_then = Some(received);
            } else if moved_at.elapsed() >= STANDSTILL_MAX {
                return Some(Err(PeerError::TimedOut));
            }
        }
    }
}
