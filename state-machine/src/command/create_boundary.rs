//! The command that created boundaries before there was a catalog.

use tidemark_proto::record;
use tidemark_storage::EventId;

use super::{checked_id, checked_time};
use crate::{
    boundary::{BoundaryDefinition, Retention},
    fault::Malformed,
};

/// Creates a boundary. Only logs that began before there was a catalog have it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateBoundary {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// Consumed whether or not the boundary is created; its incarnation.
    pub event_id: EventId,
    /// What to create; a width or a time of 0 is the default.
    pub definition: BoundaryDefinition,
}

impl CreateBoundary {
    pub(super) fn to_record(&self) -> record::CreateBoundary {
        let definition = &self.definition;
        record::CreateBoundary {
            time_ms: self.time_ms,
            event_id: self.event_id.get(),
            name: definition.name.clone(),
            description: definition.description.clone(),
            time_bucket_ms: definition.time_bucket_ms,
            placement_group: definition.placement_group,
            idempotency_retention_ms: definition.idempotency_retention_ms,
        }
    }

    pub(super) fn from_record(create: record::CreateBoundary) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(create.time_ms)?,
            event_id: checked_id(create.event_id)?,
            definition: BoundaryDefinition {
                name: create.name,
                description: create.description,
                time_bucket_ms: create.time_bucket_ms,
                placement_group: create.placement_group,
                idempotency_retention_ms: create.idempotency_retention_ms,
                retention: Retention::Everything,
                policy: Default::default(),
            },
        })
    }
}
