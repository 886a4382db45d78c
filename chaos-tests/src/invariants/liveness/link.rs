//! The time that bytes need on a link.

use std::time::Duration;

/// The payload of a full TCP segment on Ethernet.
const SEGMENT_BYTES: f64 = 1_448.0;

/// The constant of Mathis et al., "The macroscopic behavior of the TCP congestion avoidance algorithm".
const MATHIS: f64 = 1.22;

/// No link counts as faster than this: even an unoptimised build stores and applies as much.
const NODE_BYTES_PER_SECOND: f64 = 2e6;

/// To connect, to find the end of a log, and for TCP's slow start.
const ROUND_TRIPS: u32 = 20;

/// The properties of a link. The default is a perfect one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// In each direction. None: unlimited.
    pub bytes_per_second: Option<u64>,
    /// Without queues.
    pub round_trip: Duration,
    /// The share of packets that it drops at random.
    pub loss_percent: u8,
}

impl Link {
    /// How long TCP needs to carry `bytes` to each of several `receivers`, which share the link's rate.
    pub fn time_for(&self, bytes: u64, receivers: u64) -> Duration {
        let share = self.bytes_per_second.map_or(f64::INFINITY, |rate| rate as f64 / receivers as f64);
        let loss = f64::from(self.loss_percent) / 100.0;
        // Infinite without loss or without delay.
        let despite_loss = MATHIS * SEGMENT_BYTES / (self.round_trip.as_secs_f64() * loss.sqrt());
        let rate = share.min(despite_loss).min(NODE_BYTES_PER_SECOND);
        self.round_trip * ROUND_TRIPS + Duration::from_secs_f64(bytes as f64 / rate)
    }
}
