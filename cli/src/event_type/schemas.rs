//! Declares, lists and retires schemas, and sets their mode.

use std::{
    collections::BTreeMap,
    fmt::Display,
    io::Read,
    path::{Path, PathBuf},
};

use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::{json, value::RawValue};
use tidemark_client::Client;
use tidemark_proto::{
    text::event_types::{mode_name, mode_text, schema_label},
    v1::{self, EventTypeSchema, SchemaMode},
};

use crate::{
    append::Source,
    boundary,
    exit::CliError,
    output::{Form, Output, coded_warnings, note, printable, waiting, warn},
};

/// Room for 4 MiB of schemas with their indentation.
const FILE_BYTES_MAX: usize = 16 << 20;
const SCHEMAS_MAX: usize = 32_000;
const FORM: &str = r#"the file must have a schema for each event type, as in {"Spent": {"type": "object"}}"#;

/// What to declare.
#[derive(Args, Debug)]
pub struct DeclareArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The schemas, or - for standard input.
    file: PathBuf,
    /// Checks the schemas and says which are new, but declares nothing.
    #[arg(long)]
    dry_run: bool,
    /// Declares a rename in a strict boundary although a group would miss the new name. Without this flag, the command fails and names it.
    #[arg(long)]
    yes: bool,
}

/// Which schemas to print.
#[derive(Args, Debug)]
pub struct ListArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The event type [default: all].
    name: Option<String>,
}

/// One schema.
#[derive(Args, Debug)]
pub struct Numbered {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The event type.
    name: String,
    /// The number of the schema, as `type schemas` shows it.
    number: u32,
}

/// What to retire.
#[derive(Args, Debug)]
pub struct RetireArgs {
    #[command(flatten)]
    schema: Numbered,
    /// Accepts the schema again.
    #[arg(long)]
    undo: bool,
}

/// The schemas of a file, in their canonical form.
pub fn read_file(path: &Path) -> Result<Vec<EventTypeSchema>, CliError> {
    #[derive(Deserialize)]
    struct Typed {
        #[serde(rename = "type")]
        _name: String,
    }
    let (source, mut text) = (Source::new(path), String::new());
    let refused = |why: &dyn Display| {
        CliError::Refused(printable(&format!("{}: {why:.300}", source.label(), why = why.to_string())))
    };
    let read =
        source.open_text(encoding_rs::UTF_8)?.take(FILE_BYTES_MAX as u64 + 1).read_to_string(&mut text);
    if read.map_err(|error| refused(&error))? > FILE_BYTES_MAX {
        return Err(refused(&"the file has more than 16 MiB, and a boundary has at most 4 MiB of schemas"));
    }
    let types: BTreeMap<String, &RawValue> = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| refused(&error).advise(FORM))?;
    let mut schemas = Vec::new();
    for (event_type, value) in types {
        if schemas.len() + serde_json::from_str(value.get()).map_or(1, |list: Vec<IgnoredAny>| list.len())
            > SCHEMAS_MAX
        {
            return Err(refused(&"a boundary has at most 1,000 types with 32 schemas each"));
        }
        for schema in serde_json::from_str(value.get()).unwrap_or_else(|_| vec![value]) {
            // A schema alone would declare its keywords as types.
            let has_type = || serde_json::from_str::<Typed>(schema.get()).is_ok();
            if event_type == "properties" && !has_type() || !schema.get().starts_with(['{', 't', 'f']) {
                return Err(refused(&format!("{event_type} is not an event type with a schema")).advise(FORM));
            }
            let schema = tidemark_schema::canonical(schema.get())
                .map_err(|why| refused(&format!("{event_type}: {why}")))?;
            schemas.push(EventTypeSchema { event_type: event_type.clone(), schema, ..Default::default() });
        }
    }
    Ok(schemas)
}

pub async fn declare(client: &Client, args: DeclareArgs, output: Output) -> Result<(), CliError> {
    let (schemas, dry_run) = (read_file(&args.file)?, args.dry_run);
    let declared = client
        .declare_schemas(v1::DeclareSchemasRequest {
            boundary: args.boundary.clone(),
            schemas,
            dry_run,
            confirm: args.yes,
        })
        .await?;
    let (json, mut lines): (Vec<_>, Vec<_>) = (declared.schemas.iter())
        .map(|v1::DeclaredSchema { event_type, number, is_new, retired }| {
            let state = match (is_new, dry_run) {
                (true, false) => "is declared",
                (true, true) => "would be declared",
                (false, _) => "was declared before",
            };
            let json = json!({"type": event_type, "number": number, "is_new": is_new, "retired": retired});
            (json, format!("{}: schema {number} {state}", printable(event_type)))
        })
        .unzip();
    lines.extend(json.is_empty().then(|| "the file has no schemas".to_owned()));
    output.result(
        &json!({"schemas": json, "mode": mode_name(declared.mode()), "applied": !dry_run,
            "warnings": declared.warnings, "coded_warnings": coded_warnings(&declared.coded_warnings)}),
        lines.join("\n"),
    )?;
    declared.warnings.iter().for_each(warn);
    if declared.mode() == SchemaMode::Off {
        note(format!(
            "events are validated only after: tidemark boundary change {} --schemas enforce",
            args.boundary
        ));
    }
    Ok(())
}

pub async fn list(client: &Client, args: ListArgs, output: Output) -> Result<(), CliError> {
    /// Its numbers keep their digits.
    #[derive(Serialize)]
    struct Shown<'a> {
        r#type: &'a str,
        number: u32,
        retired: bool,
        schema: Option<&'a RawValue>,
    }
    let request = v1::ListSchemasRequest {
        boundary: args.boundary,
        event_type: args.name.unwrap_or_default(),
        ..Default::default()
    };
    let mut schemas = client.list_schemas(request).await?.schemas;
    schemas.sort_by(|one, other| one.event_type.cmp(&other.event_type));
    if output.form() == Form::Json {
        return output.json(&Vec::from_iter(schemas.iter().map(|known| Shown {
            r#type: &known.event_type,
            number: known.number,
            retired: known.retired,
            schema: serde_json::from_str(&known.schema).ok(),
        })));
    }
    if schemas.is_empty() {
        note("found no schemas; `tidemark type declare` adds them");
    }
    schemas.iter().try_for_each(|known| {
        output.line(printable(&format!("{} {}: {}", known.event_type, schema_label(known), known.schema)))
    })
}

pub async fn retire(client: &Client, args: RetireArgs, output: Output) -> Result<(), CliError> {
    let RetireArgs { schema: Numbered { boundary, name, number }, undo } = args;
    let accepted = client
        .retire_schema(v1::RetireSchemaRequest {
            boundary,
            event_type: name.clone(),
            number,
            undo,
            withdraw: false,
        })
        .await?;
    let state = if undo { "accepted again" } else { "retired" };
    let end = if accepted.is_empty() { "; no new event of this type fits a schema now" } else { "" };
    output.result(
        &json!({"type": name, "number": number, "retired": !undo, "accepted": accepted}),
        format!("{}: schema {number} is {state}{end}", printable(&name)),
    )
}

pub async fn withdraw(
    client: &Client,
    Numbered { boundary, name, number }: Numbered,
    output: Output,
) -> Result<(), CliError> {
    let request =
        v1::RetireSchemaRequest { boundary, event_type: name.clone(), number, ..Default::default() };
    let schema = client.withdraw_schema(request).await?.withdrawn;
    note(format!("{name}: schema {number} is withdrawn"));
    if tidemark_schema::may_rename(&schema) {
        warn("conditions, deadlines and erasures follow its renames only if another schema has them");
    }
    output.record(format!("{{{}:{schema}}}", json!(name)))
}

pub fn mode_parser() -> impl TypedValueParser<Value = SchemaMode> {
    PossibleValuesParser::new(["off", "report", "enforce", "strict"]).try_map(|name| {
        SchemaMode::from_str_name(&format!("SCHEMA_MODE_{}", name.to_uppercase())).ok_or("unknown mode")
    })
}

/// Runs `tidemark boundary change --schemas`.
pub async fn set_mode(client: &Client, name: &str, mode: SchemaMode, output: Output) -> Result<(), CliError> {
    let bar = waiting("comparing the stored events with the schemas");
    let set = client.set_schema_mode(name, mode).await;
    bar.finish_and_clear();
    set?;
    let mut json = boundary::as_json(&client.get_boundary(name).await?.boundary.unwrap_or_default());
    json["applied"] = true.into();
    output.result(&json, format!("the schema mode of {name} is {}", mode_text(mode)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_without_its_event_type_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (text, schemas) in [
            (r#"{"type": "object"}"#, None),
            (r#"{"properties": {"type": {"type": "string"}}}"#, None),
            (r#"{"properties": {"type": "object"}}"#, Some(1)),
            ("\u{feff}{\"A\": [{}, true]}\r\n", Some(2)),
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(read_file(file.path()).ok().map(|all| all.len()), schemas, "{text}");
        }
    }
}
