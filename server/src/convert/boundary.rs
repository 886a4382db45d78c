//! Definitions and holds of boundaries as messages.

use tidemark_proto::v1;
use tidemark_state_machine::{
    boundary::{BoundaryDefinition, Retention},
    retention::{Hold, HoldKind, Preview, RetentionPolicy},
};

use super::position_to_message;

/// A definition as clients see it.
pub fn definition_to_message(definition: BoundaryDefinition) -> v1::BoundaryDefinition {
    let RetentionPolicy { max_age_ms, max_events, max_bytes, partial_history, paused } = definition.policy;
    let until_settled = definition.retention == Retention::UntilSettled;
    let retention =
        v1::Retention { max_age_ms, max_events, max_bytes, until_settled, partial_history, paused };
    v1::BoundaryDefinition {
        name: definition.name,
        description: definition.description,
        placement: Some(v1::Placement { group: definition.placement_group }),
        time_bucket_ms: definition.time_bucket_ms,
        retention: (retention != v1::Retention::default()).then_some(retention),
        idempotency_retention_ms: definition.idempotency_retention_ms,
    }
}

pub(crate) fn hold_to_message(hold: Hold) -> v1::Hold {
    let kind = match hold.kind {
        HoldKind::Group => v1::HoldKind::Group,
        HoldKind::Parked => v1::HoldKind::Parked,
        HoldKind::Subscriber => v1::HoldKind::Subscriber,
        HoldKind::Relay => v1::HoldKind::Relay,
        HoldKind::ConditionalEvent => v1::HoldKind::ConditionalEvent,
    };
    v1::Hold { kind: kind.into(), name: hold.name, position: Some(position_to_message(hold.position)) }
}

pub(crate) fn preview_to_message(preview: Preview) -> v1::RetentionPreview {
    let Preview { events, bytes, is_exact, undelivered, scheduled, has_conditions, clock_ms } = preview;
    v1::RetentionPreview { events, bytes, is_exact, undelivered, scheduled, has_conditions, clock_ms }
}
