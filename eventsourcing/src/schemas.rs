//! Declares event types to a boundary, and compares models with the stored events.
//!
//! The enum derives [`JsonSchema`]. A field with a serializer of its own names the stored type with `#[schemars(with = "…")]`.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, generate::SchemaSettings, json_schema};
use serde_json::{Map, Value, json};
use tidemark_client::{ApiError, Client, Error, v1};

use crate::{
    DomainEvent, Exact, Timestamp,
    names::{Expected, expected},
    variants::REPRESENTATION,
};

/// Declares a schema for each variant of `E`, whose events may have these `attributes`. Call it at every start: it needs the
/// permission `MANAGE` only if a schema is new.
///
/// # Errors
/// As [`Client::declare_schemas`].
pub async fn declare<E: DomainEvent + JsonSchema>(
    client: &Client,
    boundary: &str,
    attributes: &[&str],
) -> Result<Vec<v1::DeclaredSchema>, Error> {
    let request = v1::DeclareSchemasRequest {
        boundary: boundary.to_owned(),
        schemas: derive::<E>(attributes)?,
        dry_run: true,
        ..Default::default()
    };
    let mut response = client.declare_schemas(request.clone()).await?;
    if response.schemas.iter().any(|schema| schema.is_new) {
        response = client.declare_schemas(v1::DeclareSchemasRequest { dry_run: false, ..request }).await?;
    }
    response.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    Ok(response.schemas)
}

/// Reports the stored events that lack a field which the queries of models compare, or have it in another JSON type than `E`.
/// The node may have to read the whole boundary.
///
/// # Errors
/// As [`Client::check_query`].
pub async fn check<E: DomainEvent + JsonSchema>(
    client: &Client,
    boundary: &str,
    queries: impl IntoIterator<Item = impl Into<v1::Query>>,
) -> Result<Vec<v1::QueryFinding>, Error> {
    let (schemas, mut findings) = (derive::<E>(&[])?, Vec::new());
    for query in queries {
        let request = v1::CheckQueryRequest {
            boundary: boundary.to_owned(),
            query: Some(query.into()),
            schemas: schemas.clone(),
            ..Default::default()
        };
        let mut found = client.check_query(request).await?;
        found.retain(|finding| !findings.contains(finding));
        findings.extend(found);
    }
    Ok(findings)
}

fn derive<E: DomainEvent + JsonSchema>(attributes: &[&str]) -> Result<Vec<v1::EventTypeSchema>, ApiError> {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    let root = settings.into_generator().into_root_schema_for::<E>().to_value();
    let (mut variants, no_fields) = (Vec::new(), json!({"type": "object", "properties": {}}));
    for branch in root["oneOf"].as_array().map_or(std::slice::from_ref(&root), |branches| branches) {
        variants.extend(constants(branch).iter().filter_map(|name| Some((name.as_str()?, &no_fields))));
        variants.extend(
            branch["properties"].as_object().into_iter().flatten().map(|(name, data)| (&**name, data)),
        );
    }
    if variants.is_empty() || variants.iter().any(|(name, _)| expected::<E>(name, &[]).is_err()) {
        return Err(ApiError::invalid("schemas", REPRESENTATION));
    }
    let schemas = variants.into_iter().map(|(name, data)| {
        let mut schema = stored(data, &[], &|keys| expected::<E>(name, keys).unwrap_or_default());
        let former = E::RENAMED.iter().filter(|(_, current)| *current == name).map(|(former, _)| *former);
        add_names(&mut schema, "x-formerly", former);
        add_names(&mut schema, "x-attributes", attributes.iter().copied());
        v1::EventTypeSchema { event_type: name.to_owned(), schema: schema.to_string(), ..Default::default() }
    });
    Ok(schemas.collect())
}

/// Keeps names, JSON types and enums, so that a changed comment or a random default makes no new schema. Adds serde's aliases.
fn stored(schema: &Value, keys: &[String], expected: &dyn Fn(&[String]) -> Expected) -> Value {
    let below = |key: &str, schema| stored(schema, &[keys, &[key.to_owned()]].concat(), expected);
    let (mut kept, names) = (Map::new(), expected(keys));
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        let (keyword, value) = match (&**keyword, value) {
            ("type" | "required", _) => (&**keyword, value.clone()),
            ("enum" | "const", _) => {
                let aliases = if let Expected::Variants(names) = names { names } else { &[] };
                let aliases =
                    aliases.iter().map(|name| json!(name)).filter(|name| !constants(schema).contains(name));
                ("enum", constants(schema).iter().cloned().chain(aliases).collect())
            }
            ("anyOf" | "oneOf" | "allOf" | "prefixItems", Value::Array(parts)) => (
                if keyword == "oneOf" { "anyOf" } else { keyword },
                parts.iter().map(|part| stored(part, keys, expected)).collect(),
            ),
            ("items", _) => ("items", stored(value, keys, expected)),
            ("additionalProperties", _) if *value != json!(false) => {
                ("additionalProperties", below("", value))
            }
            ("patternProperties" | "unevaluatedProperties" | "$ref", _) if *value != json!(false) => {
                ("additionalProperties", json!({}))
            }
            ("properties", Value::Object(properties)) => {
                let fields = if let Expected::Fields(fields) = &names { &fields[..] } else { &[] };
                let properties = properties.iter().map(|(key, property)| {
                    let (mut property, all) =
                        (below(key, property), fields.iter().filter(|all| all.contains(&&**key)));
                    add_names(
                        &mut property,
                        "x-formerly",
                        all.flatten().copied().filter(|alias| alias != key),
                    );
                    (key.clone(), property)
                });
                ("properties", properties.collect())
            }
            _ => continue,
        };
        kept.insert(keyword.to_owned(), value);
    }
    kept.into()
}

fn constants(schema: &Value) -> &[Value] {
    schema
        .get("const")
        .map(std::slice::from_ref)
        .or(schema["enum"].as_array().map(Vec::as_slice))
        .unwrap_or_default()
}

fn add_names<'a>(schema: &mut Value, keyword: &str, names: impl Iterator<Item = &'a str>) {
    let names = std::collections::BTreeSet::from_iter(names);
    if !names.is_empty() {
        schema[keyword] = json!(names);
    }
}

impl<T> JsonSchema for Exact<T> {
    fn schema_name() -> Cow<'static, str> {
        "Exact".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "number"})
    }
}

impl JsonSchema for Timestamp {
    fn schema_name() -> Cow<'static, str> {
        "Timestamp".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "date-time"})
    }
}
