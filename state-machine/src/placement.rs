//! The id, the bucket and the times that a new event's row gets.

use std::num::NonZeroU64;

use tidemark_storage::{Bucket, EventId, Position, key};

use crate::{
    command::{Due, EventToAppend, TIME_MS_MAX},
    fault::{Fault, Malformed},
    outcome::DELAY_MS_MAX,
    stored_event::EventTimes,
};

/// When an event fires.
#[derive(Clone, Copy)]
pub(crate) enum Fires {
    WithItsEntry,
    Later { at_ms: u64 },
}

/// When an event with this due time fires; `None` if that is too far ahead.
pub(crate) fn fire_at(due: Due, now_ms: u64) -> Option<Fires> {
    let delay_ms = match due {
        Due::Now => 0,
        Due::After { delay_ms } => delay_ms,
        Due::At { time_ms } => time_ms.saturating_sub(now_ms),
    };
    match delay_ms {
        0 => Some(Fires::WithItsEntry),
        1..=DELAY_MS_MAX => Some(Fires::Later { at_ms: now_ms + delay_ms }),
        _ => None,
    }
}

/// Where an event goes.
pub(crate) struct Placement {
    pub(crate) bucket: Bucket,
    pub(crate) happened_at_ms: u64,
    pub(crate) expires_at_ms: Option<u64>,
}

impl Placement {
    /// The times of an event of an entry at `now_ms`, in a save whose first event is at `first`.
    pub(crate) fn times(&self, now_ms: u64, first: Position) -> EventTimes {
        EventTimes {
            appended_at_ms: now_ms,
            happened_at_ms: self.happened_at_ms,
            expires_at_ms: self.expires_at_ms,
            write_commit_position: first.commit_position as u64,
        }
    }
}

pub(crate) fn place(event: &EventToAppend, fires: Fires, time_bucket_ms: u64, now_ms: u64) -> Placement {
    let (bucket, happened_at_ms) = match fires {
        Fires::WithItsEntry => (key::bucket_now(now_ms, time_bucket_ms), now_ms),
        Fires::Later { at_ms } => {
            let bucket = key::bucket_due(at_ms, time_bucket_ms);
            assert!(
                bucket > key::bucket_now(now_ms, time_bucket_ms),
                "a scheduled event comes after everything visible"
            );
            (bucket, bucket.get() * time_bucket_ms)
        }
    };
    // Counted from the moment at which the event happens, so that a delay cannot use the lifetime up.
    let expires_at_ms =
        event.ttl_ms.map(NonZeroU64::get).and_then(|ttl_ms| happened_at_ms.checked_add(ttl_ms));
    Placement { bucket, happened_at_ms, expires_at_ms }
}

/// The id after those of `count` events.
pub(crate) fn id_after(event_id: EventId, count: usize) -> Result<EventId, Fault> {
    Ok(event_id.checked_add(count as u64).ok_or(Malformed::EventIdTooLarge)?)
}

// Neither a bucket nor the time at which it begins can overflow: both stay below what a signed number holds.
const _: () = assert!(TIME_MS_MAX + DELAY_MS_MAX + crate::boundary::TIME_BUCKET_MS_MAX < i64::MAX as u64);
