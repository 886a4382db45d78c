//! A boundary's figures, indexes, erasures and history, and its deletion.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::observed_text,
    text::{
        erasure,
        figures::{bytes, counted, grouped},
        index::{FieldText, condition_text, fields_text},
        quota::used_bytes,
        retention,
    },
    v1::{self, BoundaryState, IndexState},
};

use super::{boundaries, events};
use crate::{
    failure, links,
    parts::{
        form, history,
        layout::{Answer, Page},
        notice::Change,
        quote,
        shell_command::Same,
        table::{Table, cells},
        time,
    },
    visit::Visit,
};

const INDEXES: Table<5> =
    Table([("Name", "type"), ("Fields", "text"), ("Where", "text"), ("State", ""), ("Action", "act")]);

const ERASURES: Table<6> = Table([
    ("Finished", "when"),
    ("State", "type"),
    ("Fields", "text"),
    ("Events", ""),
    ("Reference", "text"),
    ("Id", "position"),
]);
const ERASURES_MAX: u32 = 20;

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let name = visit.boundary();
    let request = v1::GetBoundaryRequest { name: name.to_owned(), consistency: visit.consistency() };
    let (found, indexes, erasures, history) =
        tokio::join!(visit.call(request), indexes(visit), erasures(visit), history::of(visit, Some(name)));
    let is_active = found
        .as_ref()
        .is_ok_and(|found| found.boundary.as_ref().is_some_and(|one| one.state() == BoundaryState::Active));
    let (exists, status) =
        (found.is_ok(), found.as_ref().err().map_or(axum::http::StatusCode::OK, failure::status));
    let events = found.as_ref().ok().and_then(|found| found.statistics).unwrap_or_default().events;
    let mut holds = Vec::new();
    if found.as_ref().is_ok_and(|found| found.boundary.as_ref().and_then(retention::of).is_some()) {
        let request = v1::ListHoldsRequest { boundary: name.to_owned(), consistency: visit.consistency() };
        // They need the right to manage the boundary.
        holds = visit.call(request).await.unwrap_or_default().holds;
    }
    let body = html! {
        section #facts data-refresh { (failure::part(visit, found, |found| facts(visit, found, &holds))) }
        @if is_active { section { h2 { "Indexes" } div #indexes data-refresh { (indexes) } @if may_manage(visit) { (new_index(visit)) } } }
        (erasures)
        section { h2 { "Who changed this boundary" } (history) }
        @if exists && may_manage(visit) {
            section {
                h2 { "Delete" }
                p { "This removes its " (counted(events, "event")) ", and all its indexes and groups, for good." }
                form.stack method="post" action=(links::tab(name, "settings/delete")) {
                    (form::confirmation(visit, name, "Delete the boundary"))
                }
            }
        }
    };
    let same = Same::new("boundary show", "Boundaries/GetBoundary", json!({"name": name})).argument(name);
    Ok(Page::new("Settings", body).with_status(status).same_as(same))
}

pub(crate) async fn retry(visit: &Visit) -> Result<Answer, ApiError> {
    let request = v1::RetryBoundaryRequest { name: visit.boundary().to_owned(), wait_ms: None };
    visit.call(request).await?;
    Ok(Change::Retried.shown_at(&links::tab(visit.boundary(), "settings")))
}

pub(crate) async fn delete(visit: &Visit) -> Result<Answer, ApiError> {
    visit.params.confirms(visit.boundary())?;
    visit.call(v1::DeleteBoundaryRequest { name: visit.boundary().to_owned() }).await?;
    Ok(Change::Deleted.shown_at(links::HOME))
}

pub(crate) async fn create_index(visit: &Visit) -> Result<Answer, ApiError> {
    let field = |line: &str| match line.parse() {
        Ok(FieldText { key, value_type }) => {
            Ok(v1::IndexField { json_key: key, value_type: value_type.into() })
        }
        Err(error) => Err(ApiError::invalid("fields", format!("{line}: {error}"))),
    };
    let definition = v1::IndexDefinition {
        name: visit.params.trimmed("name").to_owned(),
        fields: visit.params.lines("fields").map(field).collect::<Result<_, _>>()?,
        r#where: events::query(visit.params.trimmed("where")).map_err(|error| error.refusal("query"))?,
        ..Default::default()
    };
    let request =
        v1::CreateIndexRequest { boundary: visit.boundary().to_owned(), definition: Some(definition) };
    visit.call(request).await?;
    Ok(Change::Indexed.shown_at(&links::tab(visit.boundary(), "settings")))
}

pub(crate) async fn drop_index(visit: &Visit) -> Result<Answer, ApiError> {
    let request = v1::DropIndexRequest {
        boundary: visit.boundary().to_owned(),
        name: visit.params.text("name").to_owned(),
    };
    visit.call(request).await?;
    Ok(Change::Dropped.shown_at(&links::tab(visit.boundary(), "settings")))
}

/// Nothing if there are none, or if the caller does not manage the boundary.
async fn erasures(visit: &Visit) -> Html {
    let request = v1::ListErasuresRequest {
        boundary: visit.boundary().to_owned(),
        count: ERASURES_MAX,
        consistency: visit.consistency(),
        ..Default::default()
    };
    let listed = visit.call(request).await.unwrap_or_default();
    let rows = listed.erasures.iter().map(|one| {
        cells![
            { @if one.finished_at.is_some() { (time::of(one.finished_at)) } },
            {
                (erasure::state(one))
                @if one.archived {
                    div.muted { "in the archive " @if one.archived_until.is_some() { "until " (time::of(one.archived_until)) } @else { "indefinitely" } }
                }
            },
            { (erasure::fields(one)) },
            { (grouped(one.events)) },
            { (one.reference) },
            { (one.id) },
        ]
    });
    html! {
        @if !listed.erasures.is_empty() {
            section #erasures data-refresh {
                h2 { "Erasures" }
                (ERASURES.of(rows, ""))
                @if !listed.next_id.is_empty() { p.muted { code { "tidemark erasure list" } " shows the older ones, too." } }
            }
        }
    }
}

fn facts(visit: &Visit, found: v1::GetBoundaryResponse, holds: &[v1::Hold]) -> Html {
    let (boundary, statistics) = (found.boundary.unwrap_or_default(), found.statistics.unwrap_or_default());
    let definition = boundary.definition.clone().unwrap_or_default();
    let quota = boundary.quota.unwrap_or_default();
    let limits = [
        (quota.events_per_second > 0)
            .then(|| format!("{} a second", counted(quota.events_per_second, "event"))),
        (quota.bytes_per_second > 0).then(|| format!("{} a second", bytes(quota.bytes_per_second))),
        (quota.stored_bytes > 0).then(|| {
            format!("{} stored ({} used)", bytes(quota.stored_bytes), bytes(used_bytes(&statistics)))
        }),
    ];
    let limits = Vec::from_iter(limits.into_iter().flatten()).join(", ");
    html! {
        dl.facts {
            dt { "State" } dd { (boundaries::state(visit, &boundary)) }
            @if !definition.description.is_empty() { dt { "Description" } dd { (quote::of(&definition.description)) } }
            dt { "Size" } dd { (counted(statistics.events, "event")) ", " (bytes(statistics.bytes)) }
            dt { "Scheduled" } dd { (grouped(statistics.scheduled)) }
            dt { "Groups" } dd { (grouped(statistics.groups)) }
            dt { "Keeps events" } dd { (retention::kept(&boundary)) }
            @if let Some(text) = retention::conditions(&boundary) { dt { "Conditions" } dd { (text) } }
            @if let Some(cut) = boundary.removed_to { dt { "Removed up to" } dd { code { (observed_text(Some(&cut))) } } }
            @for hold in holds {
                dt { "Held after" } dd { code { (observed_text(hold.position.as_ref())) } " by " (retention::holder(hold)) }
            }
            dt { "Quota" } dd { @if limits.is_empty() { "none" } @else { (limits) } }
            dt { "Created" } dd { (time::of(boundary.created_at)) }
        }
    }
}

async fn indexes(visit: &Visit) -> Html {
    if !visit.has_leader() {
        return html! { p.empty { "This list needs a leader." } };
    }
    let request = v1::ListIndexesRequest { boundary: visit.boundary().to_owned(), ..Default::default() };
    let row = |index: v1::Index| {
        let definition = index.definition.clone().unwrap_or_default();
        let condition = condition_text(&definition);
        let drop = html! {
            (form::hidden("name", &definition.name))
            p { "Conditions that need it may be refused afterwards." }
            (form::submit(visit, "danger", "Drop the index"))
        };
        cells![
            { (definition.name) },
            { code { (fields_text(&definition)) } @if definition.holds_events { " " span.badge { "holds its events" } } },
            { @if !condition.is_empty() { code { (condition) } } },
            { @if index.state() == IndexState::Ready { "ready" } @else { span.badge { "building " (index.percent) " %" } } },
            { @if may_manage(visit) { (form::folded("Drop", &links::tab(visit.boundary(), "settings/drop-index"), &drop)) } },
        ]
    };
    failure::part(visit, visit.call(request).await, |page| {
        INDEXES.of(page.indexes.into_iter().map(row), "Only the event type and attributes have indexes.")
    })
}

fn may_manage(visit: &Visit) -> bool {
    visit.may(v1::Right::Manage, visit.boundary())
}

/// Open, and filled in, if a link has advised fields.
fn new_index(visit: &Visit) -> Html {
    let advised = visit.params.text("fields");
    let name: String = advised
        .chars()
        .map(|letter| if letter.is_ascii_alphanumeric() { letter } else { '_' })
        .take(60)
        .collect();
    html! {
        details.folded open[!advised.is_empty()] {
            summary { "New index" }
            form.stack method="post" action=(links::tab(visit.boundary(), "settings/create-index")) {
                (form::required("Name", "name", &if name.is_empty() { name } else { format!("by_{name}") }, ""))
                (form::area("Fields", "fields", advised, "One per line, the most significant first, such as orderId or total:number."))
                (form::field("Only events that match", "where", "", "A query. Empty: all events."))
                (form::submit(visit, "primary", "Create"))
            }
        }
    }
}
