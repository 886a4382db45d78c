//! Checks the definition of a boundary that is to be created.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::boundary::{
    BoundaryDefinition, DESCRIPTION_BYTES_MAX, IDEMPOTENCY_RETENTION_MS_DEFAULT,
    IDEMPOTENCY_RETENTION_MS_MAX, NAME_BYTES_MAX, Retention, TIME_BUCKET_MS_MAX, is_valid_name,
};

use super::field::Field;

/// Checks `definition`. A `time_bucket_ms` of 0 stays one: what it means depends on whether the name was used before.
///
/// The bounds are those that every replica holds the catalog to, so none can refuse what passes here.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`], [`ApiError::NotSupported`].
pub fn boundary_definition(definition: &v1::BoundaryDefinition) -> Result<BoundaryDefinition, ApiError> {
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
    let retention = retention(definition.retention.as_ref())?;
    Ok(BoundaryDefinition {
        name: definition.name.clone(),
        description: definition.description.clone(),
        time_bucket_ms: definition.time_bucket_ms,
        placement_group: definition.placement.as_ref().map_or(0, |placement| placement.group),
        idempotency_retention_ms: match definition.idempotency_retention_ms {
            0 => IDEMPOTENCY_RETENTION_MS_DEFAULT,
            retention_ms => retention_ms,
        },
        retention,
    })
}

fn retention(asked: Option<&v1::Retention>) -> Result<Retention, ApiError> {
    match asked {
        None => Ok(Retention::Everything),
        Some(v1::Retention { max_age_ms: None, max_events: None, max_bytes: None, until_settled }) => {
            Ok(if *until_settled { Retention::UntilSettled } else { Retention::Everything })
        }
        Some(_) => Err(ApiError::NotSupported { what: "definition.retention".to_owned() }),
    }
}

fn at_most(field: &'static str, value_ms: u64, maximum_ms: u64) -> Result<(), ApiError> {
    if value_ms <= maximum_ms {
        return Ok(());
    }
    Err(Field::Request(field).invalid(format!("{value_ms} is above {maximum_ms}, a year")))
}
