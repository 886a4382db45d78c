//! `tidemark type list` and `type show`: the event types and fields that a boundary has.

use clap::Args;
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::{
    query_text::name_text,
    text::event_types::{events, is_outdated, json_types, schema_label, unlisted},
    v1::{
        EventTypeSchema, EventTypeSummary, FieldSummary, ListEventTypesRequest, ListEventTypesResponse,
        ListSchemasRequest,
    },
};
use tidemark_server::config::most_similar;

use crate::{
    arguments::{consistency::Consistency, position::shown},
    exit::CliError,
    output::{self, Form, Output, Table, counted, grouped, note, or_dash, printable},
};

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

/// Shows all types, or the one called `name`.
pub async fn run(
    client: &Client,
    source: &Source,
    name: Option<&str>,
    output: Output,
) -> Result<(), CliError> {
    let all = count(client, source).await?;
    let Some(name) = name else {
        let (boundary, consistency) = (source.boundary.clone(), Some(source.consistency.into()));
        let declared =
            client.list_schemas(ListSchemasRequest { boundary, consistency, ..Default::default() }).await?;
        return list(all, &declared.schemas, output);
    };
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
        with_scheduled: true,
        ..Default::default()
    };
    let bar = output::progress(Some(0), "events");
    let listed = client.list_event_types(request, |so_far| {
        bar.set_length(so_far.events_stored.max(so_far.events_counted));
        bar.set_position(so_far.events_counted);
    });
    let listed = listed.await;
    bar.finish_and_clear();
    let all = listed?;
    unlisted(&all).into_iter().for_each(note);
    if is_outdated(&all) {
        note("retention has removed events since the count began; --fresh counts again");
    }
    Ok(all)
}

fn list(
    mut all: ListEventTypesResponse,
    schemas: &[EventTypeSchema],
    output: Output,
) -> Result<(), CliError> {
    for EventTypeSchema { event_type, .. } in schemas {
        if let Err(at) = all.types.binary_search_by(|summary| summary.name.cmp(event_type)) {
            all.types.insert(at, EventTypeSummary { name: event_type.clone(), ..Default::default() });
        }
    }
    let schemas_of = |summary: &EventTypeSummary| {
        Vec::from_iter(schemas.iter().filter(|schema| schema.event_type == summary.name))
    };
    let with_schemas = |summary| {
        let (mut json, own) = (as_json(summary), schemas_of(summary).into_iter());
        json["schemas"] =
            own.map(|schema| json!({"number": schema.number, "retired": schema.retired})).collect();
        json
    };
    if output.form() == Form::Json {
        return output.json(&json!({
            "types": all.types.iter().map(with_schemas).collect::<Vec<_>>(),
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
    let mut table = Table::new(["type", "events", "schemas", "fields"]).numeric([1]);
    for summary in &all.types {
        let text = |field: &FieldSummary| {
            format!("{} {}", name_text(&field.name), json_types(field, summary.events))
        };
        let fields =
            summary.fields.iter().map(text).chain(summary.has_more_fields.then(|| "and more".to_owned()));
        table.row([
            summary.name.clone(),
            events(summary),
            or_dash(Vec::from_iter(schemas_of(summary).into_iter().map(schema_label)).join(", ")),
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
    let places = match summary.scheduled {
        0 => format!("from {first} to {last}"),
        all if all == summary.events => "all scheduled".to_owned(),
        some => format!("from {first} to {last}, and {} of them scheduled", grouped(some)),
    };
    output.line(format!("{}: {}, {places}", printable(&summary.name), counted(summary.events, "event")))?;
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
        "scheduled": summary.scheduled,
        "first_position": summary.first_position.map(|first| shown(Some(&first))),
        "last_position": summary.last_position.map(|last| shown(Some(&last))),
        "fields": summary.fields.iter().map(field).collect::<Vec<_>>(),
        "has_more_fields": summary.has_more_fields,
    })
}
