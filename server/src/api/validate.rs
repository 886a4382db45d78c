//! Validates requests. An error names the field and the reason.
//!
//! Everything that depends on the request alone is checked here, once, before a request takes an id or a place in a
//! queue. What depends on the state (boundaries, idempotency, observations) is decided where that state is.

mod boundary;
mod digest;
mod erasure;
mod event;
mod field;
mod group;
mod index;
mod query;
mod read;
mod rewind;
mod save;
mod schedule;
mod schemas;
mod subscription;

#[cfg(test)]
mod tests;

pub(crate) use boundary::{boundary_definition, changed_definition};
pub use digest::{FirstIdempotency, request_digest};
pub(crate) use digest::{fingerprint, idempotency_key_hash};
pub(crate) use erasure::erasure;
pub use group::{ValidConsumer, ValidGroup, ValidParkedRange, consumer, create_group, list_parked};
pub(crate) use group::{changed_settings, group_of, group_query, parked_range};
pub(crate) use index::index_name;
pub use index::{boundary_of, create_index};
pub use query::ValidContext;
pub use read::{
    ValidLatest, ValidRead, ValidStream, explain_query, get_events, get_tracking, get_write_context,
    read_events,
};
pub(crate) use read::{
    checked_query, count_events, get_dependents, get_latest, get_write_result, level, until_position,
};
pub(crate) use rewind::RewindTarget;
pub(crate) use save::save_with_context;
pub use save::{ValidSave, save};
pub use schedule::{ValidSchedulePage, list_scheduled, scheduled_outcome};
pub(crate) use schedule::{pending_context, scheduled_event};
pub(crate) use schemas::event_schemas;
pub use subscription::{commit_position, subscription};

pub use crate::{reads::ReadLevel, subscriptions::ValidSubscription};
