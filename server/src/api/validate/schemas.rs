//! Checks the names in requests about schemas. The schemas themselves are compiled on a blocking thread.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::catalog::schemas::{ACCEPTED_MAX, TYPES_MAX};

use super::field::{Field, size};
use crate::config::limits::Limits;

/// As many as a boundary accepts.
const SCHEMAS_MAX: u64 = (TYPES_MAX * ACCEPTED_MAX) as u64;

pub(crate) fn event_schemas(schemas: &[v1::EventTypeSchema], limits: &Limits) -> Result<(), ApiError> {
    size("the limit on the schemas of one request", schemas.len() as u64, SCHEMAS_MAX)?;
    let field = Field::Request("schemas.event_type");
    schemas.iter().try_for_each(|schema| {
        field.required(&schema.event_type).and_then(|()| field.label(&schema.event_type, limits))
    })
}
