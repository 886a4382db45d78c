//! Measures latency, memory and the time to recover.

pub(super) mod latencies;
pub(super) mod memory;
pub(super) mod probe;
pub(super) mod times;
