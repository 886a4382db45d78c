//! Events as rows of a table, for pages and for the live tail alike.

use maud::{Html, html};
use tidemark_proto::{
    is_json,
    query_text::observed_text,
    text::{event_lines::attributes_to_json, figures::bytes},
    v1,
};

use super::{
    json,
    table::{self, cells},
    time,
};
use crate::links;

/// More would leave no room for the data.
const FIELDS_MAX: usize = 3;

/// A list has 50 events.
const EXPANDED_BYTES_MAX: usize = 16 << 10;

/// The list of a boundary's events, with a column for each of the first fields that a query names.
pub(crate) struct EventTable {
    boundary: String,
    fields: Vec<String>,
}

impl EventTable {
    pub(crate) fn new(boundary: &str, query: Option<&v1::Query>) -> Self {
        let mut fields = Vec::new();
        for tag in query.iter().flat_map(|query| &query.criteria).flat_map(|criterion| &criterion.tags) {
            // The store's own fields are named by `key`.
            if !tag.field.is_empty() && fields.len() < FIELDS_MAX && !fields.contains(&tag.field) {
                fields.push(tag.field.clone());
            }
        }
        Self { boundary: boundary.to_owned(), fields }
    }

    fn columns(&self) -> Vec<(&str, &str)> {
        let fields = self.fields.iter().map(|field| (&**field, "field"));
        [("Time", "when"), ("Type", "type")]
            .into_iter()
            .chain(fields)
            .chain([("Data", "data"), ("Position", "position")])
            .collect()
    }

    pub(crate) fn of(&self, events: &[v1::Event]) -> Html {
        table::around(&self.columns(), "events", events.iter().map(|event| self.row(event)))
    }

    pub(crate) fn row(&self, event: &v1::Event) -> Html {
        let link = links::event(&self.boundary, event.position.unwrap_or_default());
        let first =
            cells![{ (time::of(event.date_created)) }, { a data-row href=(link) { (event.event_type) } }];
        let fields = self.fields.iter().map(|field| values(event, field));
        let last = cells![{ (preview(event)) }, { (observed_text(event.position.as_ref())) }];
        table::row(&self.columns(), first.into_iter().chain(fields).chain(last))
    }

    /// A row that stands for events which are not shown.
    pub(crate) fn gap(&self, link: &str, text: &str) -> Html {
        html! { tr.gap { td colspan=(self.columns().len()) { a href=(link) { (text) } } } }
    }
}

fn values(event: &v1::Event, field: &str) -> Html {
    let data = if is_json(&event.content_type) { String::from_utf8_lossy(&event.data) } else { "".into() };
    let attributes = serde_json::Value::from(attributes_to_json(&event.attributes)).to_string();
    let text = json::values(&[&data, &attributes], field);
    html! { @if !text.is_empty() { code title=(text) { (text) } } }
}

/// The beginning of the data, on one line.
pub(crate) fn preview(event: &v1::Event) -> Html {
    html! {
        @if !event.erasure.is_empty() { span.muted { "some fields are erased " } }
        @if is_json(&event.content_type) {
            code.preview { (json::preview(&event.data)) }
        } @else {
            span.muted { (bytes(event.data.len() as u64)) " of " (event.content_type) }
        }
    }
}

/// As [`preview`], and a click shows up to 16 KiB of the data.
pub(crate) fn expandable(event: &v1::Event) -> Html {
    if !is_json(&event.content_type) {
        return preview(event);
    }
    let shown = &event.data[..event.data.len().min(EXPANDED_BYTES_MAX)];
    let (text, is_whole) = json::indented(shown);
    html! {
        details.whole {
            summary title="Show all data" { (preview(event)) }
            pre { (text) @if !is_whole || shown.len() < event.data.len() { "…" } }
        }
    }
}

/// The type and the position of an event, as a link to it.
pub(crate) fn mention(boundary: &str, event: &v1::Event) -> Html {
    html! {
        a href=(links::event(boundary, event.position.unwrap_or_default())) { (event.event_type) }
        " " span.position { (observed_text(event.position.as_ref())) }
    }
}
