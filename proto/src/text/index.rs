//! The fields and the condition of an index: `orderId`, `total:number`.

use std::str::FromStr;

use crate::{
    query_text::{QueryTextError, name_text, parse_field, query_text},
    v1::{ConditionCombinator, Criterion, IndexDefinition, IndexField, IndexValueType},
};

/// Types as they are written, the one that fits everything first. Of two names the first one is printed.
const TYPES: [(&str, IndexValueType); 7] = [
    ("any", IndexValueType::Any),
    ("text", IndexValueType::Text),
    ("numeric", IndexValueType::Numeric),
    ("number", IndexValueType::Numeric),
    ("boolean", IndexValueType::Boolean),
    ("timestamptz", IndexValueType::Timestamptz),
    ("time", IndexValueType::Timestamptz),
];

/// `KEY` or `KEY:TYPE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldText {
    /// The name of the field.
    pub key: String,
    /// `Any` if the text names none.
    pub value_type: IndexValueType,
}

/// The text is not a valid index field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The name.
    #[error(transparent)]
    Name(#[from] QueryTextError),
    /// The type after the last colon is unknown.
    #[error(
        "{0:?} is not a type; use any, text, number, boolean or time. A name with a colon needs quotes: '\"a:b\"'"
    )]
    Type(String),
}

impl FromStr for FieldText {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<Self, FieldError> {
        let (key, value_type) = parse_field(text)?;
        let value_type = match value_type {
            None => IndexValueType::Any,
            Some(name) => {
                let known = TYPES.iter().find(|(known, _)| *known == name);
                known.map(|(_, value_type)| *value_type).ok_or_else(|| FieldError::Type(name.to_owned()))?
            }
        };
        Ok(Self { key, value_type })
    }
}

/// A type as [`FieldText`] reads it.
pub fn type_name(value_type: IndexValueType) -> &'static str {
    TYPES.iter().find(|(_, known)| *known == value_type).map_or("any", |(name, _)| name)
}

/// The fields of an index, with commas between them.
pub fn fields_text(definition: &IndexDefinition) -> String {
    let field = |field: &IndexField| match type_name(field.value_type()) {
        "any" => key_text(&field.json_key),
        name => format!("{}:{name}", key_text(&field.json_key)),
    };
    definition.fields.iter().map(field).collect::<Vec<_>>().join(", ")
}

/// A name as [`FieldText`] reads it, for which a colon needs quotes too.
fn key_text(key: &str) -> String {
    let text = name_text(key);
    if text.contains(':') && !text.starts_with('"') { format!("\"{text}\"") } else { text }
}

/// The query that selects the events of an index; empty if it has all.
pub fn condition_text(definition: &IndexDefinition) -> String {
    if let Some(query) = &definition.r#where {
        return query_text(query);
    }
    let tags = definition.conditions.clone();
    let criteria = match definition.condition_combinator() {
        _ if tags.is_empty() => Vec::new(),
        ConditionCombinator::Or => tags.into_iter().map(|tag| Criterion { tags: vec![tag] }).collect(),
        ConditionCombinator::And | ConditionCombinator::Unspecified => vec![Criterion { tags }],
    };
    query_text(&criteria.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(text: &str) -> (String, IndexValueType) {
        let FieldText { key, value_type } = text.parse().unwrap();
        (key, value_type)
    }

    #[test]
    fn a_field_is_printed_as_it_is_written() {
        for text in ["sku", "@id", "\"a:b\":text", "\"a b\""] {
            let (json_key, value_type) = field(text);
            let fields = vec![IndexField { json_key, value_type: value_type.into() }];
            assert_eq!(fields_text(&IndexDefinition { fields, ..Default::default() }), text);
        }
    }

    #[test]
    fn a_field_may_have_a_type_and_a_colon() {
        assert_eq!(field("sku"), ("sku".to_owned(), IndexValueType::Any));
        assert_eq!(field("amount:numeric"), ("amount".to_owned(), IndexValueType::Numeric));
        assert_eq!(field("amount:number"), field("amount:numeric"));
        assert_eq!(field("'a:b'"), ("a:b".to_owned(), IndexValueType::Any));
        assert_eq!(field("\"a:b\":text"), ("a:b".to_owned(), IndexValueType::Text));
        assert_eq!(field("a:text:text"), ("a:text".to_owned(), IndexValueType::Text));
        for (text, why) in [
            ("a:b", "\"b\" is not a type"),
            ("total:int", "\"int\" is not a type"),
            ("items[]", "needs quotes"),
            ("event_type", "the store calls this @type"),
            ("", "missing"),
            ("a b", "needs quotes"),
        ] {
            let error = text.parse::<FieldText>().expect_err(text).to_string();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
