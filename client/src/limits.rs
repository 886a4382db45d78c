//! Rejects an oversized save in the client, before it delays other saves on the shared stream.

use prost::{Message, encoding::message::encoded_len_repeated};
use tidemark_proto::{ApiError, v1};

/// A save up to this size is sent unchecked: the node's refusal costs no more than asking for its limits.
pub(crate) const UNCHECKED_BYTES_MAX: usize = 16 << 10;

/// The field `attributes` of an event.
const ATTRIBUTES: u32 = 6;

/// Never refuses what the node takes. A limit of 0 is one that the node did not tell.
pub(crate) fn check(save: &v1::SaveEventsRequest, limits: &v1::Limits) -> Result<(), ApiError> {
    let event_bytes = save.events.iter().map(|event| {
        event.data.len() + event.metadata.len() + encoded_len_repeated(ATTRIBUTES, &event.attributes)
    });
    let observations = save.consistency.iter().chain(save.events.iter().flat_map(|event| &event.fire_if));
    let criteria =
        observations.clone().flat_map(|observation| &observation.query).flat_map(|query| &query.criteria);
    // A node merges equal observations, so only the events count for certain, unless it would not even read the message.
    let is_unread = save.encoded_len() as u64 > limits.max_save_bytes.saturating_add(limits.max_event_bytes);
    let save_bytes = if is_unread { save.encoded_len() } else { event_bytes.clone().sum() };
    for (limit, maximum, actual) in [
        ("max_events_per_save", limits.max_events_per_save, save.events.len()),
        ("max_event_bytes", limits.max_event_bytes, event_bytes.max().unwrap_or(0)),
        ("max_observations", limits.max_observations, observations.count()),
        ("max_criteria", limits.max_criteria, criteria.clone().count()),
        ("max_tags", limits.max_tags, criteria.map(|criterion| criterion.tags.len()).sum()),
        ("max_save_bytes", limits.max_save_bytes, save_bytes),
    ] {
        if maximum > 0 && actual as u64 > maximum {
            return Err(ApiError::too_large(limit, maximum, actual as u64));
        }
    }
    Ok(())
}
