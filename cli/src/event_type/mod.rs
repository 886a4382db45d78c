//! `tidemark type`: shows which event types and fields a boundary has.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemark_client::{Client, Error};
use tidemark_proto::{
    query_text::name_text,
    text::event_types::{NEEDS_UPGRADE, is_outdated, json_types, unlisted},
    v1::{EventTypeSummary, FieldSummary, ListEventTypesRequest, ListEventTypesResponse},
};
use tidemark_server::config::most_similar;
use tonic::Code;

use crate::{
    arguments::{consistency::Consistency, position::shown},
    exit::CliError,
    output::{self, Form, Output, Table, counted, grouped, note, or_dash, printable},
};

/// Shows which event types and fields a boundary has.
#[derive(Subcommand, Debug)]
pub enum TypeCommand {
    /// Lists the event types of a boundary, with their fields
    ///
    /// The first call to a node reads the whole boundary. Later calls read only new events.
    List(Source),
    /// Shows the fields of one event type, and how many events have each JSON type.
    #[command(visible_alias = "get")]
    Show {
        #[command(flatten)]
        source: Source,
        /// The event type.
        name: String,
    },
}

/// What to count.
#[derive(Args, Debug)]
pub struct Source {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// Counts from the beginning, to leave out events that have expired or were removed since the node counted them.
    #[arg(long)]
    fresh: bool,
    /// Read consistency: linearizable, local, or a position that the node must have reached.
    #[arg(long, default_value = "linearizable", value_name = "LEVEL")]
    consistency: Consistency,
}

/// Runs the command.
pub async fn run(client: &Client, command: TypeCommand, output: Output) -> Result<(), CliError> {
    let (TypeCommand::List(source) | TypeCommand::Show { source, .. }) = &command;
    let all = count(client, source).await?;
    let TypeCommand::Show { name, .. } = &command else { return list(&all, output) };
    if let Some(found) = all.types.iter().find(|summary| summary.name == *name) {
        return show(found, output);
    }
    let advice = match most_similar(name, all.types.into_iter().map(|summary| summary.name)) {
        Some(nearest) => format!("did you mean {}?", printable(&nearest)),
        None => format!("run: tidemark type list {}", source.boundary),
    };
    Err(CliError::Refused(format!("found no type {} in {}", printable(name), source.boundary)).advise(advice))
}

async fn count(client: &Client, source: &Source) -> Result<ListEventTypesResponse, CliError> {
    let request = ListEventTypesRequest {
        boundary: source.boundary.clone(),
        consistency: Some(source.consistency.into()),
        fresh: source.fresh,
        ..Default::default()
    };
    let bar = output::progress(Some(0), "events");
    let listed = client.list_event_types(request, |so_far| {
        bar.set_length(so_far.events_stored.max(so_far.events_counted));
        bar.set_position(so_far.events_counted);
    });
    let listed = listed.await;
    bar.finish_and_clear();
    let all = listed.map_err(|error| match error {
        Error::Api(error) if error.code() == Code::Unimplemented => {
            CliError::Refused(NEEDS_UPGRADE.to_owned())
        }
        error => error.into(),
    })?;
    unlisted(&all).into_iter().for_each(note);
    if is_outdated(&all) {
        note("retention has removed events since the count began; --fresh counts again");
    }
    Ok(all)
}

fn list(all: &ListEventTypesResponse, output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&json!({
            "types": all.types.iter().map(as_json).collect::<Vec<_>>(),
            "events": all.events_counted,
            "events_unlisted": all.events_unlisted,
            "counted_after": all.counted_after.as_ref().map(|cut| shown(Some(cut))),
            "counted_to": shown(all.counted_to.as_ref()),
        }));
    }
    if all.types.is_empty() {
        note("the boundary has no events");
        return Ok(());
    }
    let mut table = Table::new(["type", "events", "fields"]).numeric([1]);
    for summary in &all.types {
        let text = |field: &FieldSummary| {
            format!("{} {}", name_text(&field.name), json_types(field, summary.events))
        };
        let fields =
            summary.fields.iter().map(text).chain(summary.has_more_fields.then(|| "and more".to_owned()));
        table.row([
            summary.name.clone(),
            grouped(summary.events),
            or_dash(Vec::from_iter(fields).join(", ")),
        ]);
    }
    table.print(&output)
}

fn show(summary: &EventTypeSummary, output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&as_json(summary));
    }
    let [first, last] =
        [summary.first_position, summary.last_position].map(|position| shown(position.as_ref()));
    output.line(format!(
        "{}: {}, from {first} to {last}",
        printable(&summary.name),
        counted(summary.events, "event")
    ))?;
    let mut table =
        Table::new(["field", "string", "number", "boolean", "null", "no value", "attribute"]).numeric(1..7);
    for field in &summary.fields {
        let without = summary.events - field.events;
        let counts = [field.strings, field.numbers, field.booleans, field.nulls, without, field.attributes];
        let cells = counts.map(|count| if count == 0 { "-".to_owned() } else { grouped(count) });
        table.row([name_text(&field.name)].into_iter().chain(cells));
    }
    table.print(&output)?;
    if summary.has_more_fields {
        note("the type has more fields: their names are too many or too long to list");
    }
    Ok(())
}

fn as_json(summary: &EventTypeSummary) -> Value {
    let field = |field: &FieldSummary| {
        json!({
            "name": field.name,
            "events": field.events,
            "strings": field.strings,
            "numbers": field.numbers,
            "booleans": field.booleans,
            "nulls": field.nulls,
            "attributes": field.attributes,
        })
    };
    json!({
        "name": summary.name,
        "events": summary.events,
        "first_position": shown(summary.first_position.as_ref()),
        "last_position": shown(summary.last_position.as_ref()),
        "fields": summary.fields.iter().map(field).collect::<Vec<_>>(),
        "has_more_fields": summary.has_more_fields,
    })
}
