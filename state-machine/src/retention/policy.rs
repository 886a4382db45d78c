//! The limits of a boundary, and what its trims remember.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidemark_proto::record;

use crate::boundary::Boundary;

pub(super) const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// If the replicated clock moves on by more at once, and no other member confirms it, it is taken to be wrong.
pub const CLOCK_JUMP_MS_MAX: u64 = 7 * DAY_MS;

/// The oldest event is removed while any limit is exceeded and nothing holds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RetentionPolicy {
    /// Milliseconds since an event happened.
    pub max_age_ms: Option<u64>,
    /// Events that have happened.
    pub max_events: Option<u64>,
    /// Their bytes, without keys and indexes.
    pub max_bytes: Option<u64>,
    /// Conditions are checked against the remaining events. Permanent.
    pub partial_history: bool,
    /// Nothing is removed.
    pub paused: bool,
}

impl RetentionPolicy {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether age, count or bytes are limited.
    pub fn has_limit(&self) -> bool {
        self.limits() != [None; 3]
    }

    pub(super) fn limits_size(&self) -> bool {
        self.max_events.or(self.max_bytes).is_some()
    }

    pub(crate) fn limits(&self) -> [Option<u64>; 3] {
        [self.max_age_ms, self.max_events, self.max_bytes]
    }

    /// Nothing for the default, so that the row stays what earlier releases write.
    pub(crate) fn to_record(self) -> Option<record::RetentionPolicy> {
        let Self { max_age_ms, max_events, max_bytes, partial_history, paused } = self;
        (!self.is_default()).then_some(record::RetentionPolicy {
            max_age_ms,
            max_events,
            max_bytes,
            partial_history,
            paused,
        })
    }

    pub(crate) fn from_record(policy: Option<record::RetentionPolicy>) -> Self {
        let record::RetentionPolicy { max_age_ms, max_events, max_bytes, partial_history, paused } =
            policy.unwrap_or_default();
        Self { max_age_ms, max_events, max_bytes, partial_history, paused }
    }
}

/// What the trims of a boundary remember.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrimState {
    /// Time of the last trim or change, milliseconds since 1970; 0: there was none.
    pub trimmed_at_ms: u64,
    /// Retention paused itself after a jump of the clock.
    pub paused_by_clock: bool,
    /// Retention paused itself, because the age limit would have removed restored events at once.
    pub paused_by_restore: bool,
    /// Since when a hold has kept a limit exceeded.
    pub held_since_ms: Option<u64>,
    pub(crate) upgraded_below: Bytes,
    pub(crate) uncounted_contexts_from: u64,
}

impl TrimState {
    pub(crate) fn to_record(&self) -> Option<record::TrimState> {
        (*self != Self::default()).then(|| record::TrimState {
            trimmed_at_ms: self.trimmed_at_ms,
            paused_by_clock: self.paused_by_clock,
            paused_by_restore: self.paused_by_restore,
            held_since_ms: self.held_since_ms,
            upgraded_below: self.upgraded_below.clone(),
            uncounted_contexts_from: self.uncounted_contexts_from,
        })
    }

    pub(crate) fn from_record(trim: Option<record::TrimState>) -> Self {
        let record::TrimState {
            trimmed_at_ms,
            paused_by_clock,
            paused_by_restore,
            held_since_ms,
            upgraded_below,
            uncounted_contexts_from,
        } = trim.unwrap_or_default();
        Self {
            trimmed_at_ms,
            paused_by_clock,
            paused_by_restore,
            held_since_ms,
            upgraded_below,
            uncounted_contexts_from,
        }
    }
}

impl Boundary {
    /// Time of the last trim, change or creation.
    pub(super) fn trimmed_at_ms(&self) -> u64 {
        if self.trim.trimmed_at_ms == 0 { self.created_at_ms } else { self.trim.trimmed_at_ms }
    }

    /// Records a trim or a change at `now_ms`, and pauses an age limit if the last one is too long ago.
    pub(crate) fn observe_time(&mut self, now_ms: u64) {
        let is_gap = now_ms.saturating_sub(self.trimmed_at_ms()) > CLOCK_JUMP_MS_MAX;
        let policy = &mut self.definition.policy;
        if is_gap && policy.max_age_ms.is_some() && !policy.paused {
            (policy.paused, self.trim.paused_by_clock, self.trim.held_since_ms) = (true, true, None);
        }
        self.trim.trimmed_at_ms = now_ms;
    }
}
