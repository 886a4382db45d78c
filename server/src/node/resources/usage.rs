//! How much memory and processor time this process uses.

use std::{
    fs,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use tidemark_proto::v1::MemberUsage;

use super::platform;
use crate::api::Usage;

/// A shorter time would show noise, as when two pages ask right after each other.
const INTERVAL_MIN: Duration = Duration::from_secs(4);

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    processor_time: Duration,
}

impl Sample {
    fn now() -> Self {
        let processor_time = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
        Self { at: Instant::now(), processor_time }
    }
}

/// Samples are taken only on request, so an idle node is never woken for them.
pub(in crate::node) fn of_process() -> Usage {
    let samples = Mutex::new([Sample::now(); 2]);
    Box::new(move || {
        let now = Sample::now();
        let [older, newer] = &mut *samples.lock();
        if now.at - newer.at >= INTERVAL_MIN {
            *older = std::mem::replace(newer, now);
        }
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        MemberUsage {
            memory_bytes: resident_bytes().unwrap_or(0),
            processor_ms: milliseconds(now.processor_time.saturating_sub(older.processor_time)),
            elapsed_ms: milliseconds(now.at - older.at),
            ..MemberUsage::default()
        }
    })
}

fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string(platform::proc()?.join("self/status")).ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"))?;
    kib.trim().parse::<u64>().ok()?.checked_mul(1024)
}
