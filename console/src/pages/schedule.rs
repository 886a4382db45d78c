//! The events of a boundary that have not happened yet.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::{observation_text, observed_text},
    text::figures::{counted, duration_ms},
    v1,
};

use super::{ROWS, events};
use crate::{
    failure, links,
    parts::{
        event_row, form,
        layout::{Answer, Page},
        notice::Change,
        shell_command::Same,
        table::{Table, cells, pager},
        time,
    },
    visit::Visit,
};

/// Conditions of one event that are shown.
const CONDITIONS_MAX: usize = 5;

const SEARCHES_MAX: u32 = 20;
const SEARCHED_AT_ONCE: u32 = 500;

const TITLE: &str = "Scheduled events";

const SCHEDULE: Table<5> =
    Table([("Due", "when"), ("Time", "when"), ("Type", "type"), ("Data", "data"), ("Actions", "act")]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, from_position) = (visit.boundary(), visit.params.position("from")?);
    let own = links::tab(boundary, "schedule");
    let text = visit.params.trimmed("q");
    let form = html! {
        form.search role="search" {
            label.grow {
                span { "Query" }
                input.query type="search" name="q" value=(text) placeholder="@type=PaymentOverdue and order=o-1"
                    data-query autocomplete="off" autocapitalize="off" spellcheck="false";
            }
            button { "Find" }
        }
    };
    let query = match events::query(text) {
        Ok(query) => query,
        Err(error) => {
            let mistake = events::mistake(text, &error, |instead| links::with(&own, &[("q", instead)]));
            let page = Page::new(TITLE, html! { (form) (mistake) });
            return Ok(page.with_status(axum::http::StatusCode::BAD_REQUEST).into());
        }
    };
    let request = v1::ListScheduledRequest {
        boundary: boundary.to_owned(),
        from_position,
        count: ROWS,
        consistency: visit.consistency(),
        query,
    };
    let rows = failure::part(visit, search(visit, request).await, |page| {
        let link = |from: &str| links::with(&own, &[("q", text), ("from", from)]);
        let next = page.next_position.map(|next| link(&observed_text(Some(&next))));
        let empty = match (text, &next) {
            ("", _) => "No event is scheduled. Write one with a delay to schedule it.",
            (_, None) => "No scheduled event matches.",
            (_, Some(_)) => "No match so far. “Later” searches the next events.",
        };
        let matches = if text.is_empty() { "" } else { " These match." };
        html! {
            @if !page.events.is_empty() { p.muted { (counted(page.scheduled, "event")) " in all, the earliest first." (matches) } }
            (SCHEDULE.of(page.events.iter().map(|event| row(visit, event)), empty))
            (pager([("Earliest", from_position.map(|_| link(""))), ("Later", next)]))
        }
    });
    let request = json!({"boundary": boundary, "query": text, "count": ROWS});
    let same =
        Same::new("schedule list", "Schedules/ListScheduled", request).flag("-b", boundary).flag("-q", text);
    Ok(Page::new(TITLE, html! { (form) div #schedule data-refresh { (rows) } }).same_as(same))
}

/// A call searches only `count` events, so with a query several are needed to fill a page.
async fn search(
    visit: &Visit,
    request: v1::ListScheduledRequest,
) -> Result<v1::ListScheduledResponse, ApiError> {
    let mut found = visit.call(request.clone()).await?;
    for _ in (0..SEARCHES_MAX).filter(|_| request.query.is_some()) {
        if found.next_position.is_none() || found.events.len() >= ROWS as usize {
            break;
        }
        let next = v1::ListScheduledRequest {
            from_position: found.next_position,
            count: SEARCHED_AT_ONCE,
            ..request.clone()
        };
        let page = visit.call(next).await?;
        found.events.extend(page.events);
        found.next_position = page.next_position;
    }
    Ok(found)
}

pub(crate) async fn cancel(visit: &Visit) -> Result<Answer, ApiError> {
    let (position, handle) = (visit.params.position("position")?, visit.params.number("handle")?);
    let request = v1::CancelScheduledRequest { boundary: visit.boundary().to_owned(), position, handle };
    visit.call(request).await?;
    Ok(Change::Cancelled.shown_at(&links::tab(visit.boundary(), "schedule")))
}

pub(crate) async fn reschedule(visit: &Visit) -> Result<Answer, ApiError> {
    let (position, handle) = (visit.params.position("position")?, visit.params.number("handle")?);
    let at_ms = time::sent(&visit.params)?.ok_or_else(|| ApiError::invalid("time", "is missing"))?;
    let request = v1::RescheduleScheduledRequest {
        boundary: visit.boundary().to_owned(),
        position,
        handle,
        deliver_at_ms: at_ms as i64,
    };
    visit.call(request).await?;
    Ok(Change::Moved.shown_at(&links::tab(visit.boundary(), "schedule")))
}

fn row(visit: &Visit, event: &v1::Event) -> [Html; 5] {
    let (due_ms, now_ms) = (time::to_ms(event.date_created.unwrap_or_default()), visit.node.wall_clock_ms);
    let which = match &event.condition {
        Some(condition) => form::hidden("handle", &condition.handle.to_string()),
        None => form::hidden("position", &observed_text(event.position.as_ref())),
    };
    let conditions = event.condition.as_ref().map_or(&[][..], |condition| &condition.fire_if);
    let action = |name| links::tab(visit.boundary(), &format!("schedule/{name}"));
    cells![
        {
            @if now_ms > due_ms + 1_000 { span.badge.warn { "late by " (duration_ms(now_ms - due_ms)) } }
            @else if now_ms > 0 { "in " (duration_ms(due_ms.saturating_sub(now_ms))) }
        },
        { (time::of(event.date_created)) },
        { span { (event.event_type) } },
        {
            (event_row::preview(event))
            @for condition in conditions.iter().take(CONDITIONS_MAX) {
                p.muted { "only if " code { (observation_text(condition)) } }
            }
            @if conditions.len() > CONDITIONS_MAX { p.muted { "and more" } }
        },
        {
            @if visit.may(v1::Right::Append, visit.boundary()) {
                (form::folded("Move", &action("move"), &html! {
                    (which) (time::input("To", Some(due_ms))) (form::submit(visit, "primary", "Move the event"))
                }))
                (form::folded("Cancel", &action("cancel"), &html! { (which) (form::submit(visit, "danger", "Cancel the event")) }))
            }
        },
    ]
}
