//! Histograms of durations, which all have the same buckets.

use prometheus_client::metrics::{family::Family, histogram::Histogram};

/// One label and its value.
pub(crate) type Label = [(&'static str, &'static str); 1];

/// Durations by a label.
pub(crate) type Seconds = Family<Label, Histogram, fn() -> Histogram>;

/// Upper bounds of the classes of durations, seconds: from a read in memory to the deadline of a request.
const SECONDS: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// An empty histogram of durations.
pub(crate) fn seconds() -> Histogram {
    Histogram::new(SECONDS)
}
