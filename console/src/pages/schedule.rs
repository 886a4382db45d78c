//! The events of a boundary that have not happened yet.

use maud::{Markup, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::{observation_text, observed_text},
    text::figures::{counted, duration_ms},
    v1,
};

use super::ROWS;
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

const SCHEDULE: Table<5> =
    Table([("Due", "when"), ("Time", "when"), ("Type", "type"), ("Data", "data"), ("Actions", "act")]);

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, from_position) = (visit.boundary(), visit.params.position("from")?);
    let request = v1::ListScheduledRequest {
        boundary: boundary.to_owned(),
        from_position,
        count: ROWS,
        consistency: visit.consistency(),
        query: None,
    };
    let own = links::tab(boundary, "schedule");
    let rows = failure::part(visit, visit.call(request).await, |page| {
        let next = page.next_position.map(|next| links::with(&own, &[("from", &observed_text(Some(&next)))]));
        html! {
            @if !page.events.is_empty() { p.muted { (counted(page.scheduled, "event")) " in all, the earliest first." } }
            (SCHEDULE.of(page.events.iter().map(|event| row(visit, event)), "No event is scheduled. Write one with a delay to schedule it."))
            (pager([("Earliest", from_position.map(|_| own.clone())), ("Later", next)]))
        }
    });
    let request = json!({"boundary": boundary, "count": ROWS});
    let same = Same::new("schedule list", "Schedules/ListScheduled", request).flag("-b", boundary);
    Ok(Page::new("Scheduled events", html! { div #schedule data-refresh { (rows) } }).same_as(same))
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

fn row(visit: &Visit, event: &v1::Event) -> [Markup; 5] {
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
