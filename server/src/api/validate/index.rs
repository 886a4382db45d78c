//! Checks requests about indexes.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    IndexDefinition, IndexField, ValueType,
    index::definition::{CONDITIONS_MAX, FIELDS_MAX},
    query::Query,
};

use super::{
    field::{Field, boundary_name, renamed, size},
    query::Queries,
};
use crate::config::limits::Limits;

/// Checks `request` and gives the definition, its condition in canonical form.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub fn create_index(request: &v1::CreateIndexRequest, limits: &Limits) -> Result<IndexDefinition, ApiError> {
    boundary_name(&request.boundary, limits)?;
    let field = Field::Request("definition");
    let definition = request.definition.as_ref().ok_or_else(|| field.invalid("is missing"))?;
    size("fields of one index", definition.fields.len() as u64, FIELDS_MAX as u64)?;
    let fields = definition
        .fields
        .iter()
        .enumerate()
        .map(|(index, field)| {
            let path = format!("definition.fields[{index}]");
            if field.json_key.len() > limits.max_key_bytes {
                let (maximum, actual) = (limits.max_key_bytes as u64, field.json_key.len() as u64);
                return Err(ApiError::field_too_large(
                    format!("{path}.json_key"),
                    "max_key_bytes",
                    maximum,
                    actual,
                ));
            }
            let value_type = value_type(field.value_type).ok_or_else(|| {
                ApiError::invalid(format!("{path}.value_type"), format!("{} is none", field.value_type))
            })?;
            Ok(IndexField { key: field.json_key.clone(), value_type })
        })
        .collect::<Result<_, ApiError>>()?;
    let condition = condition(definition, limits)?;
    let conditions = condition.iter().flat_map(|query| &query.criteria).flat_map(|criterion| &criterion.tags);
    size("conditions of one index", conditions.count() as u64, CONDITIONS_MAX as u64)?;
    let definition = IndexDefinition {
        name: definition.name.clone(),
        fields,
        condition,
        holds_events: definition.holds_events,
    };
    definition.check().map_err(|error| field.invalid(error.to_string()))?;
    Ok(definition)
}

/// Checks the names in a request to one index.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub(crate) fn index_name(boundary: &str, name: &str, limits: &Limits) -> Result<(), ApiError> {
    boundary_name(boundary, limits)?;
    Field::Request("name").required(name)
}

/// Checks the boundary's name of a request.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub fn boundary_of(boundary: &str, limits: &Limits) -> Result<(), ApiError> {
    boundary_name(boundary, limits)
}

fn value_type(value_type: i32) -> Option<ValueType> {
    Some(match v1::IndexValueType::try_from(value_type).ok()? {
        v1::IndexValueType::Unspecified | v1::IndexValueType::Any => ValueType::Any,
        v1::IndexValueType::Text => ValueType::Text,
        v1::IndexValueType::Numeric => ValueType::Numeric,
        v1::IndexValueType::Boolean => ValueType::Boolean,
        v1::IndexValueType::Timestamptz => ValueType::Timestamptz,
    })
}

/// The query of `where`; or one criterion with all conditions for AND, one for each of them for OR.
fn condition(definition: &v1::IndexDefinition, limits: &Limits) -> Result<Option<Query>, ApiError> {
    if definition.conditions.is_empty() {
        return definition
            .r#where
            .as_ref()
            .map(|query| Queries::new(limits).check("definition.where", query))
            .transpose();
    }
    if definition.r#where.is_some() {
        return Err(ApiError::invalid(
            "definition.where",
            "must be absent if there are conditions: give one of the two",
        ));
    }
    let combinator = v1::ConditionCombinator::try_from(definition.condition_combinator).map_err(|_| {
        let why = format!("{} is none", definition.condition_combinator);
        ApiError::invalid("definition.condition_combinator", why)
    })?;
    let tags = definition.conditions.clone();
    let criteria = match combinator {
        v1::ConditionCombinator::Unspecified | v1::ConditionCombinator::And => vec![v1::Criterion { tags }],
        v1::ConditionCombinator::Or => {
            tags.into_iter().map(|tag| v1::Criterion { tags: vec![tag] }).collect()
        }
    };
    // Criteria and tags of a query, where the request has conditions.
    let rename = |path: &str| match combinator {
        v1::ConditionCombinator::Or => {
            path.replace("definition.criteria", "definition.conditions").replace(".tags[0]", "")
        }
        _ => path.replace("definition.criteria[0].tags", "definition.conditions"),
    };
    Queries::new(limits)
        .check("definition", &criteria.into_iter().collect())
        .map(Some)
        .map_err(|error| renamed(error, rename))
}
