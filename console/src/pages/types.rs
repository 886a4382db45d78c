//! The event types of a boundary with their fields and schemas. The query field takes its suggestions from this page.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::{criterion_text, name_text, observed_text},
    text::{
        event_types::{events, is_outdated, json_types, mode_text, schema_label, unlisted},
        figures::{counted, grouped},
    },
    v1::{self, Criterion, Tag},
};

use super::ROWS;
use crate::{
    failure, links,
    parts::{
        json::block,
        layout::{Answer, Page},
        shell_command::Same,
        table::{Table, cells, pager},
    },
    visit::Visit,
};

const TYPES: Table<4> = Table([("Type", "type"), ("Events", "figure"), ("Fields", "text"), ("Show", "when")]);

const SCHEMAS: Table<2> = Table([("Type", "type"), ("Schema", "text")]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, fresh) = (visit.boundary(), !visit.params.text("fresh").is_empty());
    let request = v1::ListEventTypesRequest {
        boundary: boundary.to_owned(),
        from_token: visit.params.text("from").to_owned(),
        count: ROWS,
        consistency: visit.consistency(),
        fresh,
        with_scheduled: true,
    };
    let body = match visit.call(request).await {
        // Otherwise each refresh of the page would begin again.
        Ok(_) if fresh => return Ok(Answer::redirect(&links::tab(boundary, "types"))),
        Err(error) if failure::is_boundary_gone(&error) => return Err(error),
        listed => {
            html! { (failure::part(visit, listed, |page| rows(visit, &page))) h2 { "Schemas" } (schemas(visit).await) }
        }
    };
    let same = Same::new("type list", "EventTypes/ListEventTypes", json!({"boundary": boundary}));
    Ok(Page::new("Event types", body).same_as(same.flag("-b", boundary)))
}

fn rows(visit: &Visit, page: &v1::ListEventTypesResponse) -> Html {
    let own = links::tab(visit.boundary(), "types");
    let first = (!visit.params.text("from").is_empty()).then(|| own.clone());
    let next = (page.complete && !page.next_token.is_empty())
        .then(|| links::with(&own, &[("from", &page.next_token)]));
    let empty = if page.complete { "This boundary has no events." } else { "No event is counted yet." };
    html! {
        div #types data-refresh[!page.complete] {
            @if page.complete {
                p.muted {
                    (counted(page.events_counted, "event")) " up to " span.position { (observed_text(page.counted_to.as_ref())) } ". "
                    @if is_outdated(page) { "Retention has removed events since the count began. " }
                    a href=(links::with(&own, &[("fresh", "1")])) { "Count again from the beginning" }
                }
            } @else {
                p.notice role="status" {
                    "The node has counted " (grouped(page.events_counted)) " of about " (counted(page.events_stored, "event"))
                    ". It continues while this page is open."
                }
            }
            @if let Some(unlisted) = unlisted(page) { p.notice.warn { "Note: " (unlisted) "." } }
            (TYPES.of(page.types.iter().map(|summary| row(visit.boundary(), summary)), empty))
            (pager([("First", first), ("Next", next)]))
        }
    }
}

fn row(boundary: &str, summary: &v1::EventTypeSummary) -> [Html; 4] {
    let query = criterion_text(&Criterion { tags: vec![Tag::new("__eventType", "eq", &summary.name)] });
    let event = |position: Option<v1::Position>| links::event(boundary, position.unwrap_or_default());
    cells![
        { a data-row data-suggest=(query) href=(links::with(&links::boundary(boundary), &[("q", &query)])) { (summary.name) } },
        { (events(summary)) },
        {
            @for field in &summary.fields {
                @let name = name_text(&field.name);
                p {
                    code data-suggest=(name) { (name) } " "
                    span.muted { (json_types(field, summary.events)) @if field.attributes > 0 { ", attribute" } }
                }
            }
            @if summary.has_more_fields { p.muted { "and more, whose names are too many or too long to list" } }
        },
        {
            @if summary.first_position.is_some() {
                a href=(event(summary.first_position)) { "First event" } " · " a href=(event(summary.last_position)) { "Last event" }
            }
        },
    ]
}

async fn schemas(visit: &Visit) -> Html {
    let (own, from_index) =
        (links::tab(visit.boundary(), "types"), visit.params.text("schema").parse().unwrap_or(0));
    let request = v1::ListSchemasRequest {
        boundary: visit.boundary().to_owned(),
        from_index,
        count: ROWS,
        consistency: visit.consistency(),
        ..Default::default()
    };
    failure::part(visit, visit.call(request).await, |page| {
        let next =
            (page.next_index > 0).then(|| links::with(&own, &[("schema", &page.next_index.to_string())]));
        let rows = page.schemas.iter().map(|known| {
            cells![
                { (known.event_type) },
                { details { summary { "Schema " (schema_label(known)) } (block(known.schema.as_bytes(), |_, _| None)) } },
            ]
        });
        html! {
            p.muted { "The mode is " (mode_text(page.mode())) "." }
            (SCHEMAS.of(rows, "No schema is declared. The command tidemark type infer drafts one."))
            (pager([("First schemas", (from_index > 0).then(|| own.clone())), ("Next schemas", next)]))
        }
    })
}
