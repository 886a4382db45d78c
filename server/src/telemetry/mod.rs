//! Logging, traces, and the histograms in which each part times its work.

pub(crate) mod durations;
pub mod logging;
pub(crate) mod recent_count;
mod repeats;
pub(crate) mod slow_requests;
pub(crate) mod stderr;
pub(crate) mod traces;

/// Where single requests are reported. The default reports none.
#[derive(Default)]
pub(crate) struct RequestTelemetry {
    pub(crate) tracer: traces::Tracer,
    pub(crate) slow_saves: slow_requests::SlowRequests,
    pub(crate) slow_reads: slow_requests::SlowRequests,
}
