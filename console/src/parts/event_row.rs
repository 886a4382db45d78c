//! Events as rows of a table, for pages and for the live tail alike.

use maud::{Markup, html};
use tidemark_proto::{is_json, query_text::observed_text, text::figures::bytes, v1};

use super::{
    json,
    table::{Table, cells},
    time,
};
use crate::links;

const EVENTS: Table<4> =
    Table([("Time", "when"), ("Type", "type"), ("Data", "data"), ("Position", "position")]);

pub(crate) fn table(rows: impl IntoIterator<Item = Markup>) -> Markup {
    EVENTS.around("events", rows)
}

pub(crate) fn row(boundary: &str, event: &v1::Event) -> Markup {
    EVENTS.row(cells![
        { (time::of(event.date_created)) },
        { a data-row href=(links::event(boundary, event.position.unwrap_or_default())) { (event.event_type) } },
        { (preview(event)) },
        { (observed_text(event.position.as_ref())) },
    ])
}

/// A row that stands for events which are not shown.
pub(crate) fn gap(link: &str, text: &str) -> Markup {
    html! { tr.gap { td colspan="4" { a href=(link) { (text) } } } }
}

/// The beginning of the data, on one line.
pub(crate) fn preview(event: &v1::Event) -> Markup {
    html! {
        @if !event.erasure.is_empty() { span.muted { "some fields are erased " } }
        @if is_json(&event.content_type) {
            code.preview { (json::preview(&event.data)) }
        } @else {
            span.muted { (bytes(event.data.len() as u64)) " of " (event.content_type) }
        }
    }
}

/// The type and the position of an event, as a link to it.
pub(crate) fn mention(boundary: &str, event: &v1::Event) -> Markup {
    html! {
        a href=(links::event(boundary, event.position.unwrap_or_default())) { (event.event_type) }
        " " span.position { (observed_text(event.position.as_ref())) }
    }
}
