//! Checks the definition of a boundary that is to be created or changed.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    boundary::{
        BoundaryDefinition, DESCRIPTION_BYTES_MAX, IDEMPOTENCY_RETENTION_MS_DEFAULT,
        IDEMPOTENCY_RETENTION_MS_MAX, NAME_BYTES_MAX, Retention, TIME_BUCKET_MS_MAX, is_valid_name,
    },
    retention::RetentionPolicy,
};

use super::field::Field;
use crate::convert::definition_to_message;

/// Checks `definition`. A `time_bucket_ms` of 0 stays one: what it means depends on whether the name was used before.
///
/// The bounds are those that every replica holds the catalog to, so none can refuse what passes here.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub(crate) fn boundary_definition(
    definition: &v1::BoundaryDefinition,
) -> Result<BoundaryDefinition, ApiError> {
    let name = Field::Request("definition.name");
    name.required(&definition.name)?;
    if !is_valid_name(&definition.name) {
        let why = format!(
            "must be 1 to {NAME_BYTES_MAX} letters, digits and underscores, and not start with a digit"
        );
        return Err(name.invalid(why));
    }
    let bytes = definition.description.len() as u64;
    Field::Request("definition.description").at_most(
        bytes,
        "the limit in bytes",
        DESCRIPTION_BYTES_MAX as u64,
    )?;
    at_most("definition.time_bucket_ms", definition.time_bucket_ms, TIME_BUCKET_MS_MAX)?;
    at_most(
        "definition.idempotency_retention_ms",
        definition.idempotency_retention_ms,
        IDEMPOTENCY_RETENTION_MS_MAX,
    )?;
    let v1::Retention { max_age_ms, max_events, max_bytes, until_settled, partial_history, paused } =
        definition.retention.unwrap_or_default();
    if [max_age_ms, max_events, max_bytes].contains(&Some(0)) {
        return Err(Field::Request("definition.retention")
            .invalid("a limit must be at least 1; omit it to keep all events"));
    }
    Ok(BoundaryDefinition {
        name: definition.name.clone(),
        description: definition.description.clone(),
        time_bucket_ms: definition.time_bucket_ms,
        placement_group: definition.placement.as_ref().map_or(0, |placement| placement.group),
        idempotency_retention_ms: match definition.idempotency_retention_ms {
            0 => IDEMPOTENCY_RETENTION_MS_DEFAULT,
            retention_ms => retention_ms,
        },
        retention: if until_settled { Retention::UntilSettled } else { Retention::Everything },
        policy: RetentionPolicy { max_age_ms, max_events, max_bytes, partial_history, paused },
    })
}

/// The definition that `request` makes of the present one.
pub(crate) fn changed_definition(
    request: &v1::ChangeBoundaryRequest,
    present: &BoundaryDefinition,
) -> Result<BoundaryDefinition, ApiError> {
    let mut wanted = definition_to_message(present.clone());
    let before = wanted.retention.unwrap_or_default();
    let limit = |asked: Option<u64>, before| asked.or(before).filter(|limit| *limit > 0);
    let until_settled = request.until_settled.unwrap_or(before.until_settled);
    wanted.retention = Some(v1::Retention {
        max_age_ms: limit(request.max_age_ms, before.max_age_ms),
        max_events: limit(request.max_events, before.max_events),
        max_bytes: limit(request.max_bytes, before.max_bytes),
        until_settled,
        partial_history: request.partial_history
            || before.partial_history
            || before.until_settled && !until_settled,
        paused: request.paused.unwrap_or(before.paused),
    });
    wanted.description = request.description.clone().unwrap_or(wanted.description);
    wanted.idempotency_retention_ms =
        request.idempotency_retention_ms.unwrap_or(wanted.idempotency_retention_ms);
    boundary_definition(&wanted)
}

fn at_most(field: &'static str, value_ms: u64, maximum_ms: u64) -> Result<(), ApiError> {
    if value_ms <= maximum_ms {
        return Ok(());
    }
    Err(Field::Request(field).invalid(format!("{value_ms} is above {maximum_ms}, a year")))
}
