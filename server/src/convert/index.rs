//! The definition of an index as a message.

use tidemark_proto::v1;
use tidemark_state_machine::{IndexDefinition, IndexField, ValueType, query::Query};

use super::query_to_message;

/// The definition as clients know it.
pub fn index_to_message(definition: &IndexDefinition) -> v1::IndexDefinition {
    let field = |field: &IndexField| v1::IndexField {
        json_key: field.key.clone(),
        value_type: value_type_message(field.value_type).into(),
    };
    // A condition that `conditions` can express is returned there.
    let is_list = |condition: &&Query| {
        !condition.is_extended()
            && (condition.criteria.len() == 1 || condition.criteria.len() == condition.tags().count())
    };
    let (conditions, combinator) = definition.condition.as_ref().filter(is_list).map_or_else(
        || (Vec::new(), v1::ConditionCombinator::Unspecified),
        |condition| (tags(condition), combinator(condition)),
    );
    v1::IndexDefinition {
        name: definition.name.clone(),
        fields: definition.fields.iter().map(field).collect(),
        conditions,
        condition_combinator: combinator.into(),
        r#where: definition.condition.as_ref().filter(|condition| !is_list(condition)).map(query_to_message),
        holds_events: definition.holds_events,
    }
}

fn tags(condition: &Query) -> Vec<v1::Tag> {
    query_to_message(condition).criteria.into_iter().flat_map(|criterion| criterion.tags).collect()
}

/// One criterion holds all conditions of an AND; an OR has one for each.
fn combinator(condition: &Query) -> v1::ConditionCombinator {
    if condition.criteria.len() > 1 { v1::ConditionCombinator::Or } else { v1::ConditionCombinator::And }
}

fn value_type_message(value_type: ValueType) -> v1::IndexValueType {
    match value_type {
        ValueType::Any => v1::IndexValueType::Any,
        ValueType::Text => v1::IndexValueType::Text,
        ValueType::Numeric => v1::IndexValueType::Numeric,
        ValueType::Boolean => v1::IndexValueType::Boolean,
        ValueType::Timestamptz => v1::IndexValueType::Timestamptz,
    }
}
