//! The signs that a decision has read a stale view, although no new event matches its conditions (ADR 060).

use std::num::NonZeroU64;

use tidemark_proto::record;
use tidemark_storage::Position;

use super::{position_from_record, position_to_record};
use crate::{boundary::Boundary, seeded};

/// What a decision has read. Once it is stale it stays so, and no earlier attempt of a refused append can commit later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Basis {
    /// The [edition](Boundary::edition) of the view.
    pub edition: u64,
    /// The first of the events.
    pub first: Option<Position>,
    /// Their earliest expiry, milliseconds since 1970.
    pub expires_at_ms: Option<NonZeroU64>,
}

impl Basis {
    pub(crate) fn is_stale(&self, boundary: &Boundary, now_ms: u64) -> bool {
        self.edition != boundary.edition()
            || self.first.is_some_and(|first| first <= boundary.removed_to) && !seeded!(BasisIgnoresCut)
            || self.expires_at_ms.is_some_and(|at| at.get() <= now_ms) && !seeded!(BasisIgnoresExpiry)
    }

    /// Reads the logged form.
    pub fn from_record(basis: record::Basis) -> Self {
        Self {
            edition: basis.edition,
            first: basis.first.map(position_from_record),
            expires_at_ms: NonZeroU64::new(basis.expires_at_ms),
        }
    }

    pub(crate) fn to_record(self) -> record::Basis {
        record::Basis {
            edition: self.edition,
            first: self.first.map(position_to_record),
            expires_at_ms: self.expires_at_ms.map_or(0, NonZeroU64::get),
        }
    }
}

impl Boundary {
    /// The event id of its creation or of its latest erasure. While that stays the same, no event changes.
    pub fn edition(&self) -> u64 {
        let created = if seeded!(BasisIgnoresIncarnation) { 0 } else { self.incarnation.get() };
        if seeded!(BasisIgnoresErasure) { created } else { created.max(self.erased_id.get()) }
    }
}
