//! Watches a connection that this member has made to another one.

use std::{sync::Arc, time::Duration};

use tidemark_state_machine::seeded;

use super::Watchdog;
use crate::{
    network::traffic::{MemberTraffic, Report, STANDSTILL_MAX},
    peer::Lane,
};

/// After an interruption of the heartbeats, a connection is replaced if it has left something unanswered for this long.
const UNANSWERED_MAX: Duration = Duration::from_secs(1);

/// A connection lives while it reads something, or while the other member reports that its bytes arrive.
pub(in crate::network) struct Dialled {
    lane: Lane,
    traffic: Arc<MemberTraffic>,
    /// The time between two pings of an idle connection.
    keep_alive: Duration,
    has_read: bool,
    has_written: bool,
    /// The other member's report at the latest sign of life.
    report: Report,
    /// The time since that sign.
    silence: Duration,
    /// The part of it since something was written.
    unanswered: Option<Duration>,
    /// For each of the latest signs of life, whether bytes arrived over there while none came back.
    were_uploads: [bool; 4],
}

impl Dialled {
    pub(in crate::network) fn new(lane: Lane, traffic: Arc<MemberTraffic>, keep_alive: Duration) -> Self {
        if lane == Lane::Control {
            // Whatever has ended the last one may have hit the other connections too, without telling them.
            traffic.interrupt();
        }
        Self {
            lane,
            report: traffic.report(),
            traffic,
            keep_alive,
            has_read: false,
            has_written: false,
            silence: Duration::ZERO,
            unanswered: None,
            were_uploads: [false; 4],
        }
    }

    /// Whether the connection was in the middle of a long transfer when it fell silent.
    fn was_uploading(&self) -> bool {
        self.were_uploads.iter().filter(|was_upload| **was_upload).count() >= 2
    }

    fn silence_max(&self) -> Duration {
        let ping_and_response = 2 * self.keep_alive;
        if self.lane.carries_bulk() { STANDSTILL_MAX.max(ping_and_response) } else { ping_and_response }
    }
}

impl Watchdog for Dialled {
    const TICK: Duration = Duration::from_millis(250);

    fn read(&mut self, _: &[u8]) {
        self.has_read = true;
        self.has_written = false;
    }

    fn wrote(&mut self, _: usize) {
        self.has_written = true;
    }

    fn tick(&mut self) -> Result<(), String> {
        let report = self.traffic.report();
        let has_read = std::mem::take(&mut self.has_read);
        let has_arrived = report.received(self.lane) != self.report.received(self.lane)
            && !seeded!(DeadlineEndsMovingTransfer);
        if has_read || has_arrived {
            self.were_uploads.rotate_right(1);
            self.were_uploads[0] = !has_read;
            self.report = report;
            self.silence = Duration::ZERO;
            self.unanswered = None;
            return Ok(());
        }

        self.silence += Self::TICK;
        self.unanswered = self.has_written.then(|| self.unanswered.unwrap_or_default() + Self::TICK);
        if self.silence >= self.silence_max() {
            return Err(format!("no byte has moved for {} s", self.silence.as_secs()));
        }
        // After a partition, TCP may wait as long again before it retransmits; a new connection does not. That is worth it
        // unless a long transfer would begin again.
        let has_resumed = report.resumptions != self.report.resumptions;
        let is_overdue = self.unanswered.is_some_and(|unanswered| unanswered >= UNANSWERED_MAX);
        if has_resumed && is_overdue && !self.was_uploading() {
            return Err("the connection has not recovered from an interruption".to_owned());
        }
        Ok(())
    }
}
