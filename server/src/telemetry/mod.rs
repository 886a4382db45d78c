//! Logging, and the histograms in which each part times its work.

pub(crate) mod durations;
mod log_targets;
pub mod logging;
mod repeats;
pub(crate) mod stderr;
