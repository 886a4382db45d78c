//! Ends a batch before it exceeds a limit of one append. The node's own validation decides, so no rule stands twice.

use tidemark_client::Error;
use tidemark_proto::{ApiError, v1::SaveEventsRequest};
use tidemark_server::{api::validate, config::limits::Limits};

use super::{
    ImportOptions,
    destination::{Destination, patiently},
    entries::Entry,
};

/// Room for the key and the marks of a save.
const RESERVED_BYTES: u64 = 1_024;

/// As long as the ids that a node makes.
const SOME_EVENT_ID: &str = "00000000-0000-0000-0000-000000000000";

/// More than a node adds to an event: its id, the name of the boundary, and framing.
const ADDED_BYTES_MAX: usize = 256;

/// The limits that all events of an append share.
const SHARED: [&str; 5] =
    ["max_events_per_save", "max_save_bytes", "max_observations", "max_criteria", "max_tags"];

/// Those that the node tells, and the defaults for the others.
pub(super) async fn of_node(destination: &dyn Destination, options: &ImportOptions) -> Result<Limits, Error> {
    let told = patiently(options.patience, || destination.limits()).await.0?.unwrap_or_default();
    let defaults = Limits::DEFAULT;
    let size = |told: u64, default: u64| if told == 0 { default } else { told };
    let count =
        |told: u64, default: usize| usize::try_from(told).ok().filter(|told| *told > 0).unwrap_or(default);
    Ok(Limits {
        max_event_bytes: size(told.max_event_bytes, defaults.max_event_bytes),
        max_save_bytes: size(told.max_save_bytes, defaults.max_save_bytes),
        max_events_per_save: count(told.max_events_per_save, defaults.max_events_per_save),
        max_observations: count(told.max_observations, defaults.max_observations),
        max_criteria: count(told.max_criteria, defaults.max_criteria),
        max_tags: count(told.max_tags, defaults.max_tags),
        ..defaults
    })
}

/// How many of the first `entries` fit into one append. An event that is too large by itself is a batch of its own, so that the
/// refusal names its line.
pub(super) fn fitting(entries: &[Entry], boundary: &str, limits: &Limits) -> usize {
    let limits = Limits { max_save_bytes: limits.max_save_bytes.saturating_sub(RESERVED_BYTES), ..*limits };
    if is_plainly_small(entries, &limits) || fits(entries, boundary, &limits) {
        return entries.len();
    }
    let counts = Vec::from_iter(1..entries.len());
    counts.partition_point(|count| fits(&entries[..*count], boundary, &limits)).max(1)
}

/// Spares ordinary batches a validation.
fn is_plainly_small(entries: &[Entry], limits: &Limits) -> bool {
    let bytes: usize = entries.iter().map(|entry| entry.bytes + ADDED_BYTES_MAX).sum();
    entries.len() <= limits.max_events_per_save
        && bytes as u64 <= limits.max_save_bytes
        && entries.iter().all(|entry| entry.event.fire_if.is_empty())
}

fn fits(entries: &[Entry], boundary: &str, limits: &Limits) -> bool {
    let events = entries.iter().map(|entry| entry.event.clone()).collect();
    let save = SaveEventsRequest { boundary: boundary.to_owned(), events, ..Default::default() };
    match validate::save(save, limits, || SOME_EVENT_ID.to_owned()) {
        Err(ApiError::LimitExceeded { limit, .. }) => !SHARED.contains(&&*limit),
        // Any other mistake is one of a single event, and a smaller batch would not mend it.
        _ => true,
    }
}
