//! The command that decides about conditional events whose time has come.

use tidemark_proto::record::{self, resolution};
use tidemark_storage::{BoundaryHash, EventId, Position, tables::ConditionalKey};

use super::{checked_id, checked_time};
use crate::{
    context::{
        CheckedHistory, Missed, position_from_record, position_to_record, query_from_record, query_to_record,
    },
    fault::Malformed,
};

/// Fires or drops conditional events that are due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolveConditional {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// Id of the first event that is to happen. The others take ids in order from here, also those that do not happen.
    pub first_event_id: EventId,
    /// In the order in which they take effect.
    pub resolutions: Vec<Resolution>,
}

/// The verdict on one event. A handle is never used again, so it needs no incarnation of its boundary beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolution {
    /// The event.
    pub event: ConditionalKey,
    /// What the leader found.
    pub verdict: FireOrDrop,
    /// The verdict is about the `fire_if` [with these](crate::WriteContext::with_missed).
    pub missed: Vec<Missed>,
}

/// What a leader found about a conditional event, on a snapshot. Apply has the last word.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FireOrDrop {
    /// All of its observations held: it happens if they still do.
    Fire(CheckedHistory),
    /// One of them did not: it never happens, if that is still so.
    Drop {
        /// Index of the observation.
        observation_index: u32,
        /// The position of the latest match.
        actual: Position,
    },
}

impl ResolveConditional {
    /// The number of ids that the command takes.
    pub fn event_count(&self) -> u64 {
        self.resolutions.iter().filter(|resolution| resolution.fires()).count() as u64
    }

    pub(super) fn to_record(&self) -> record::ResolveConditional {
        record::ResolveConditional {
            time_ms: self.time_ms,
            first_event_id: self.first_event_id.get(),
            resolutions: self.resolutions.iter().map(Resolution::to_record).collect(),
        }
    }

    pub(super) fn from_record(resolve: record::ResolveConditional) -> Result<Self, Malformed> {
        let resolve = Self {
            time_ms: checked_time(resolve.time_ms)?,
            first_event_id: checked_id(resolve.first_event_id)?,
            resolutions: resolve
                .resolutions
                .into_iter()
                .map(Resolution::from_record)
                .collect::<Result<_, _>>()?,
        };
        // The id after the last event must exist too, so that apply can step past the command.
        resolve.first_event_id.checked_add(resolve.event_count()).ok_or(Malformed::EventIdTooLarge)?;
        Ok(resolve)
    }
}

impl Resolution {
    /// Whether the event is to happen, which takes an id.
    pub fn fires(&self) -> bool {
        matches!(self.verdict, FireOrDrop::Fire(_))
    }

    /// The resolution as it is logged.
    pub fn to_record(&self) -> record::Resolution {
        let verdict = match &self.verdict {
            FireOrDrop::Fire(checked) => resolution::Verdict::Fire(checked.to_record()),
            FireOrDrop::Drop { observation_index, actual } => {
                resolution::Verdict::Drop(record::RefutedObservation {
                    observation_index: *observation_index,
                    actual: Some(position_to_record(*actual)),
                })
            }
        };
        let missed =
            self.missed.iter().map(|Missed { observation_index, query, replaces }| record::MissedEvents {
                observation_index: *observation_index,
                query: Some(query_to_record(query)),
                replaces: *replaces,
            });
        record::Resolution {
            missed: missed.collect(),
            boundary_hash: self.event.boundary.0,
            handle: self.event.handle.get(),
            verdict: Some(verdict),
        }
    }

    fn from_record(resolution: record::Resolution) -> Result<Self, Malformed> {
        let event = ConditionalKey {
            boundary: BoundaryHash(resolution.boundary_hash),
            handle: checked_id(resolution.handle)?,
        };
        let verdict = match resolution.verdict.ok_or(Malformed::Resolution)? {
            resolution::Verdict::Fire(checked) => FireOrDrop::Fire(CheckedHistory::from_record(checked)?),
            resolution::Verdict::Drop(refuted) => FireOrDrop::Drop {
                observation_index: refuted.observation_index,
                actual: position_from_record(refuted.actual.ok_or(Malformed::Resolution)?),
            },
        };
        let missed = resolution.missed.into_iter().map(
            |record::MissedEvents { observation_index, query, replaces }| {
                Ok(Missed {
                    observation_index,
                    replaces,
                    query: query_from_record(query.unwrap_or_default())?,
                })
            },
        );
        Ok(Self { event, verdict, missed: missed.collect::<Result<_, Malformed>>()? })
    }
}
