//! Declares event types to a boundary, and compares models with the stored events.
//!
//! The enum derives [`JsonSchema`]. A field with a serializer of its own names the stored type with `#[schemars(with = "…")]`.

mod forms;
mod undecodable;

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, generate::SchemaSettings, json_schema};
use serde_json::{Map, Value, json};
use tidemark_client::{ApiError, Client, Error, tag, v1};

use self::forms::STORED_AS;
use crate::{
    Base64, DomainEvent, Exact, Timespan, Timestamp,
    names::{Expected, expected},
    selection::sample::Codec,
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
    send(client, boundary, derive::<E>(attributes)?, false).await
}

/// As [`declare`], and accepts that consumer groups miss a renamed type or field. Otherwise a strict boundary refuses the rename.
///
/// # Errors
/// As [`Client::declare_schemas`].
pub async fn declare_confirmed<E: DomainEvent + JsonSchema>(
    client: &Client,
    boundary: &str,
    attributes: &[&str],
) -> Result<Vec<v1::DeclaredSchema>, Error> {
    send(client, boundary, derive::<E>(attributes)?, true).await
}

async fn send(
    client: &Client,
    boundary: &str,
    schemas: Vec<v1::EventTypeSchema>,
    confirm: bool,
) -> Result<Vec<v1::DeclaredSchema>, Error> {
    let mut request =
        v1::DeclareSchemasRequest { boundary: boundary.to_owned(), schemas, dry_run: true, confirm };
    let has_new = |response: &v1::DeclareSchemasResponse| response.schemas.iter().any(|schema| schema.is_new);
    let mut response = client.declare_schemas(request.clone()).await?;
    if has_new(&response) {
        match client.declare_schemas(v1::DeclareSchemasRequest { dry_run: false, ..request.clone() }).await {
            Err(denied @ Error::Api(ApiError::PermissionDenied { .. })) => {
                for (new, _) in
                    request.schemas.iter_mut().zip(&response.schemas).filter(|(_, tried)| tried.is_new)
                {
                    new.schema = forms::unpinned(new.schema.parse().unwrap_or_default()).to_string();
                }
                response = Some(client.declare_schemas(request).await?)
                    .filter(|earlier| !has_new(earlier))
                    .ok_or(denied)?;
                tracing::warn!(
                    "the schemas of {boundary} do not check the stored form of values yet: declare them once with MANAGE"
                );
            }
            declared => response = declared?,
        }
    }
    response.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    Ok(response.schemas)
}

/// Reports the stored events that lack a field which the queries of models compare, or have it in another JSON type than `E`.
/// It also reports those that `E` cannot decode, and reads all events of its types for that.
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
    let current = schemas.iter().map(|schema| &*schema.event_type);
    let former = E::RENAMED.iter().map(|(former, _)| *former);
    findings.extend(
        undecodable::find::<E>(client, boundary, tag("@type").is_in(current.chain(former)).into()).await?,
    );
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
        let mut schema = stored(data, &[], &Codec::of::<E>(name));
        let former = E::RENAMED.iter().filter(|(_, current)| *current == name).map(|(former, _)| *former);
        add_names(&mut schema, "x-formerly", former);
        add_names(&mut schema, "x-attributes", attributes.iter().copied());
        v1::EventTypeSchema { event_type: name.to_owned(), schema: schema.to_string(), ..Default::default() }
    });
    Ok(schemas.collect())
}

/// Keeps names, JSON types, enums and stored forms, so that a changed comment or a random default makes no new schema. Adds serde's aliases.
fn stored(schema: &Value, keys: &[String], codec: &Codec<'_>) -> Value {
    let below = |key: &str, schema| stored(schema, &[keys, &[key.to_owned()]].concat(), codec);
    let (mut kept, names) = (Map::new(), codec.expected(keys));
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
                parts.iter().map(|part| stored(part, keys, codec)).collect(),
            ),
            ("items", _) => ("items", stored(value, keys, codec)),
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
    let mut form = forms::of_scalar(schema, keys, codec);
    if schema["minItems"].is_number() && schema["minItems"] == schema["maxItems"] {
        form = json!({"minItems": schema["minItems"], "maxItems": schema["maxItems"]});
    } else if schema["additionalProperties"] == false {
        let patterns = Vec::from_iter(schema["patternProperties"].as_object().into_iter().flatten());
        match (&patterns[..], kept.get("properties").and_then(Value::as_object)) {
            ([(pattern, values)], None) if [r"^\d+$", r"^-?\d+$"].contains(&pattern.as_str()) => {
                let sign = if pattern.contains('-') { "-?" } else { "" };
                form["propertyNames"]["pattern"] = json!(format!(r"^(0|{sign}[1-9]\d*)$"));
                form["additionalProperties"] = below("1", values);
            }
            ([], Some(fields)) => {
                let former = fields.values().filter_map(|field| field["x-formerly"].as_array()).flatten();
                form["propertyNames"]["enum"] =
                    fields.keys().map(|key| json!(key)).chain(former.cloned()).collect();
            }
            _ => {}
        }
    }
    kept.extend((!form.is_null()).then(|| (STORED_AS.to_owned(), form)));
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
        json_schema!({"type": "string", "format": "date-time", "x-stored-as": {"format": "date-time"}})
    }
}

impl JsonSchema for Timespan {
    fn schema_name() -> Cow<'static, str> {
        "Timespan".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "integer", "x-stored-as": {"format": "integer", "minimum": 0, "maximum": i64::MAX}})
    }
}

impl JsonSchema for Base64 {
    fn schema_name() -> Cow<'static, str> {
        "Base64".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let pattern = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$";
        json_schema!({"type": "string", "x-stored-as": {"pattern": pattern}})
    }
}
