//! Definitions of indexes.

use tidemark_proto::{ApiError, v1};

use super::{STORE_TYPE_KEY, key};
use crate::pb;

const OPERATORS: [(&str, &str); 5] = [("=", "eq"), (">", "gt"), ("<", "lt"), (">=", "gte"), ("<=", "lte")];

const VALUE_TYPES: [(pb::ValueType, v1::IndexValueType); 4] = [
    (pb::ValueType::Text, v1::IndexValueType::Text),
    (pb::ValueType::Numeric, v1::IndexValueType::Numeric),
    (pb::ValueType::Boolean, v1::IndexValueType::Boolean),
    (pb::ValueType::Timestamptz, v1::IndexValueType::Timestamptz),
];

/// The definition in `tidemark.v1`. `type_key` means the type of an event, unless it is empty.
///
/// # Errors
/// [`ApiError::InvalidRequest`] for an operator or a type that Orisun does not have.
pub fn definition(index: pb::IndexDefinition, type_key: &str) -> Result<v1::IndexDefinition, ApiError> {
    let combinator = match index.condition_combinator() {
        pb::ConditionCombinator::And => v1::ConditionCombinator::And,
        pb::ConditionCombinator::Or => v1::ConditionCombinator::Or,
    };
    let field = |(at, field): (usize, pb::IndexField)| {
        let known = VALUE_TYPES.iter().find(|(theirs, _)| i32::from(*theirs) == field.value_type);
        let unknown = || ApiError::invalid(format!("fields[{at}].value_type"), "is not a known value type");
        let value_type = known.ok_or_else(unknown)?.1.into();
        Ok::<_, ApiError>(v1::IndexField { json_key: key(field.json_key, type_key), value_type })
    };
    let condition = |(at, condition): (usize, pb::IndexCondition)| {
        let known = OPERATORS.iter().find(|(theirs, _)| *theirs == condition.operator);
        let unknown = || ApiError::invalid(format!("conditions[{at}].operator"), "must be =, >, <, >= or <=");
        Ok::<_, ApiError>(v1::Tag {
            key: key(condition.key, type_key),
            operator: known.ok_or_else(unknown)?.1.to_owned(),
            value: condition.value,
            ..Default::default()
        })
    };
    Ok(v1::IndexDefinition {
        name: index.name,
        fields: index.fields.into_iter().enumerate().map(field).collect::<Result<_, _>>()?,
        conditions: index.conditions.into_iter().enumerate().map(condition).collect::<Result<_, _>>()?,
        condition_combinator: combinator.into(),
        ..Default::default()
    })
}

pub(crate) fn stored(index: v1::Index, type_key: &str) -> pb::IndexDefinition {
    let state =
        if index.state() == v1::IndexState::Ready { pb::IndexState::Ready } else { pb::IndexState::Building };
    let definition = index.definition.unwrap_or_default();
    let key =
        |key: &str| if key == STORE_TYPE_KEY && !type_key.is_empty() { type_key } else { key }.to_owned();
    let field = |field: &v1::IndexField| {
        let known = VALUE_TYPES.iter().find(|(_, ours)| *ours == field.value_type());
        let value_type = known.map_or(pb::ValueType::Text, |(theirs, _)| *theirs);
        pb::IndexField { json_key: key(&field.json_key), value_type: value_type.into() }
    };
    let condition = |tag: &v1::Tag| {
        let known = OPERATORS.iter().find(|(_, ours)| *ours == tag.operator);
        let operator = known.map_or(&*tag.operator, |(theirs, _)| theirs).to_owned();
        pb::IndexCondition { key: key(tag.name()), operator, value: tag.value.clone() }
    };
    let is_or = definition.condition_combinator() == v1::ConditionCombinator::Or;
    pb::IndexDefinition {
        fields: definition.fields.iter().map(field).collect(),
        conditions: definition.conditions.iter().map(condition).collect(),
        condition_combinator: if is_or { pb::ConditionCombinator::Or } else { pb::ConditionCombinator::And }
            .into(),
        state: state.into(),
        name: definition.name,
    }
}
