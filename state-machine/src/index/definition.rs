//! The definition of an index and its limits.

use tidemark_proto::record::{self, index_field};

use crate::{
    boundary,
    context::{query_from_record, query_to_record},
    fault::Malformed,
    query::{Query, fields::STORE_PREFIX, fields::is_field},
};

/// Fields of one index.
pub const FIELDS_MAX: usize = 8;

/// Conditions of one index.
pub const CONDITIONS_MAX: usize = 64;

/// Indexes of one boundary that are created on request.
pub const CREATED_MAX: usize = 64;

/// Attributes of one boundary that have an index. Events with others are found by scanning: a client that makes up
/// keys must not fill every replica with indexes.
pub const ATTRIBUTES_MAX: usize = tidemark_proto::names::INDEXED_ATTRIBUTES_MAX;

/// Bytes that the copies of one event may take in one index. An event has a copy for each of its entries, or none.
pub const HELD_BYTES_MAX: usize = 8 << 10;

/// An index as it was asked for; immutable once it exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexDefinition {
    /// Unique in the boundary; `^[A-Za-z_][A-Za-z0-9_]{0,62}$`.
    pub name: String,
    /// In order of significance, 1 to [`FIELDS_MAX`].
    pub fields: Vec<IndexField>,
    /// Only events that match have entries; none: all that have the first field.
    pub condition: Option<Query>,
    /// The entries have copies of their events, up to [`HELD_BYTES_MAX`].
    pub holds_events: bool,
}

/// One field of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexField {
    /// A name as queries have it, or a field of the store's own.
    pub key: String,
    /// The values that are told apart.
    pub value_type: ValueType,
}

/// The values that a field of an index tells apart. All others stand together, so an index has them too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// All.
    Any,
    /// Texts.
    Text,
    /// Numbers.
    Numeric,
    /// Booleans.
    Boolean,
    /// Texts that are points in time; ordered as texts.
    Timestamptz,
}

/// Why a definition is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DefinitionError {
    /// The name is not valid.
    #[error("the name does not match ^[A-Za-z_][A-Za-z0-9_]{{0,62}}$, or begins with __")]
    Name,
    /// Too few or too many fields.
    #[error("an index must have 1 to {FIELDS_MAX} fields")]
    Fields,
    /// A field without a key, or with one that no event has.
    #[error("no event has a field {0:?}")]
    Key(String),
    /// A field that is there twice.
    #[error("the field {0:?} is there twice")]
    Twice(String),
    /// Too many conditions.
    #[error("an index may have at most {CONDITIONS_MAX} conditions")]
    Conditions,
}

impl IndexDefinition {
    /// Checks what makes a definition meaningful.
    ///
    /// # Errors
    /// The first rule that does not hold.
    pub fn check(&self) -> Result<(), DefinitionError> {
        if !boundary::is_valid_name(&self.name) || self.name.starts_with(STORE_PREFIX) {
            return Err(DefinitionError::Name);
        }
        if self.fields.is_empty() || self.fields.len() > FIELDS_MAX {
            return Err(DefinitionError::Fields);
        }
        for (index, IndexField { key, .. }) in self.fields.iter().enumerate() {
            if !is_field(key) {
                return Err(DefinitionError::Key(key.clone()));
            }
            if self.fields[..index].iter().any(|earlier| earlier.key == *key) {
                return Err(DefinitionError::Twice(key.clone()));
            }
        }
        let conditions = self.condition.iter().flat_map(|query| &query.criteria);
        if conditions.map(|criterion| criterion.tags.len()).sum::<usize>() > CONDITIONS_MAX {
            return Err(DefinitionError::Conditions);
        }
        Ok(())
    }

    /// Whether this index is what a request for `wanted` asks for. One of the two may have keys in its condition where the
    /// other has names. This one may also hold its events unasked, so that a program which creates its indexes at every
    /// start keeps working after an operator has replaced one.
    pub(crate) fn satisfies(&self, wanted: &Self) -> bool {
        let comparable = |definition: &Self| Self {
            condition: definition.condition.as_ref().map(Query::by_name),
            holds_events: false,
            ..definition.clone()
        };
        self.holds_as_much_as(wanted) && comparable(self) == comparable(wanted)
    }

    /// Whether this index holds its events if `wanted` does.
    pub fn holds_as_much_as(&self, wanted: &Self) -> bool {
        self.holds_events || !wanted.holds_events
    }

    /// The definition as it is stored.
    pub fn to_record(&self) -> record::IndexDefinition {
        let field = |field: &IndexField| record::IndexField {
            key: field.key.clone(),
            value_type: field.value_type.to_record().into(),
        };
        record::IndexDefinition {
            name: self.name.clone(),
            fields: self.fields.iter().map(field).collect(),
            condition: self.condition.as_ref().map(query_to_record),
            holds_events: self.holds_events,
        }
    }

    /// Reads a stored or forwarded definition.
    pub fn from_record(definition: record::IndexDefinition) -> Result<Self, Malformed> {
        let field = |field: record::IndexField| {
            let value_type = index_field::ValueType::try_from(field.value_type);
            let value_type = ValueType::from_record(value_type.map_err(|_| Malformed::IndexDefinition)?);
            Ok(IndexField { key: field.key, value_type })
        };
        Ok(Self {
            name: definition.name,
            fields: definition.fields.into_iter().map(field).collect::<Result<_, Malformed>>()?,
            condition: definition.condition.map(query_from_record).transpose()?,
            holds_events: definition.holds_events,
        })
    }
}

impl ValueType {
    fn to_record(self) -> index_field::ValueType {
        match self {
            Self::Any => index_field::ValueType::Any,
            Self::Text => index_field::ValueType::Text,
            Self::Numeric => index_field::ValueType::Numeric,
            Self::Boolean => index_field::ValueType::Boolean,
            Self::Timestamptz => index_field::ValueType::Timestamptz,
        }
    }

    fn from_record(value_type: index_field::ValueType) -> Self {
        match value_type {
            index_field::ValueType::Any => Self::Any,
            index_field::ValueType::Text => Self::Text,
            index_field::ValueType::Numeric => Self::Numeric,
            index_field::ValueType::Boolean => Self::Boolean,
            index_field::ValueType::Timestamptz => Self::Timestamptz,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::{Criterion, Operator, Tag};

    fn definition(keys: &[&str]) -> IndexDefinition {
        let field = |key: &&str| IndexField { key: (*key).into(), value_type: ValueType::Any };
        IndexDefinition {
            name: "by_it".into(),
            fields: keys.iter().map(field).collect(),
            condition: None,
            holds_events: false,
        }
    }

    #[test]
    fn a_definition_round_trips() {
        let types =
            [ValueType::Any, ValueType::Text, ValueType::Numeric, ValueType::Boolean, ValueType::Timestamptz];
        let fields = types.into_iter().enumerate();
        let fields = fields.map(|(index, value_type)| IndexField { key: format!("f{index}"), value_type });
        let tag = Tag { key: "a".into(), operator: Operator::Lt, value: "1".into() };
        let condition = Some(Query { criteria: vec![Criterion { tags: vec![tag] }] });
        let definition =
            IndexDefinition { fields: fields.collect(), condition, holds_events: true, ..definition(&[]) };
        assert_eq!(IndexDefinition::from_record(definition.to_record()), Ok(definition));
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        assert_eq!(definition(&["a", "__eventType", "b.c"]).check(), Ok(()));
        assert_eq!(definition(&[]).check(), Err(DefinitionError::Fields));
        assert_eq!(definition(&["k"; 9]).check(), Err(DefinitionError::Fields));
        for key in ["", "a\0", "__unknown"] {
            assert_eq!(definition(&["a", key]).check(), Err(DefinitionError::Key(key.into())));
        }
        assert_eq!(definition(&["a", "b", "a"]).check(), Err(DefinitionError::Twice("a".into())));
        for name in ["", "1a", "__eventType", "a-b"] {
            let named = IndexDefinition { name: name.into(), ..definition(&["a"]) };
            assert_eq!(named.check(), Err(DefinitionError::Name), "{name}");
        }
    }
}
