//! One event: its data, what was written with it, what it depended on, and what depended on it.

use axum::{http::header::CONTENT_TYPE, response::IntoResponse};
use futures::future::join_all;
use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    causation::{CAUSATION_ID, attribute, parse_reference, value_text},
    is_json,
    query_text::{criterion_text, observed_text, query_text},
    text::figures::bytes,
    v1::{self, Direction, Position, Tag},
};

use crate::{
    failure, links, params,
    parts::{
        event_row::{self, mention},
        json,
        layout::{Answer, Page},
        shell_command::Same,
        time,
    },
    visit::Visit,
};

/// Items of each list of related events.
const RELATED_MAX: u32 = 10;

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, position) = (visit.boundary(), position(visit)?);
    let (after, before, led_to) = tokio::join!(
        read(visit, None, (position, Direction::Ascending), RELATED_MAX),
        read(visit, None, (position, Direction::Descending), RELATED_MAX),
        led_to(visit, position),
    );
    let after = after?.events;
    let Some(event) = after.first().filter(|event| event.position == Some(position)) else {
        return Ok(gone(visit, position, &led_to));
    };
    let neighbours = before.iter().flat_map(|page| page.events.iter().rev()).chain(&after);
    let siblings: Vec<_> = neighbours
        .filter(|other| other.write_id == event.write_id && other.position != event.position)
        .collect();
    let (own, text) = (links::event(boundary, position), observed_text(Some(&position)));
    let body = html! {
        div.columns {
            section {
                div.copy { (data(boundary, event)) }
                div.actions {
                    @if is_json(&event.content_type) {
                        button type="button" data-copy=(format!("{own}/raw")) hidden { "Copy" }
                        @if visit.may(v1::Right::Append, boundary) {
                            a.button href=(links::with(&links::tab(boundary, "write"), &[("like", &text)])) { "Write one like it" }
                        }
                    }
                    a.button href=(format!("{own}/raw")) { "Raw" }
                    a.button href=(format!("{own}/chain")) { "Causes and effects" }
                }
            }
            (facts(boundary, event))
        }
        section { h2 { "Because of" } (because_of(visit, &event.write_id).await) }
        section { h2 { "Led to" } (led_to) }
        section {
            h2 { "Written with" }
            @if siblings.is_empty() { p.empty { "No event next to this one is of the same append." } }
            ul.related { @for sibling in &siblings { (related(boundary, sibling)) } }
            @if !siblings.is_empty() {
                p { a href=(search(boundary, "__writeId", &event.write_id)) { "All events of this append" } }
            }
        }
    };
    let request = json!({"boundary": boundary, "fromPosition": text, "count": 1});
    let same = Same::new("read --limit 1", "EventStore/GetEvents", request)
        .flag("-b", boundary)
        .flag("--from", &text);
    Ok(Page::new(&event.event_type, body).same_as(same))
}

/// The data, byte for byte. Its own content type could make a browser run it.
pub(crate) async fn raw(visit: &Visit) -> Result<Answer, ApiError> {
    let event = at(visit, position(visit)?).await?;
    let content_type =
        if is_json(&event.content_type) { "text/plain; charset=utf-8" } else { "application/octet-stream" };
    Ok(Answer::Other(([(CONTENT_TYPE, content_type)], event.data).into_response()))
}

pub(super) async fn at(visit: &Visit, position: Position) -> Result<v1::Event, ApiError> {
    let event = read(visit, None, (position, Direction::Descending), 1).await?.events.pop();
    let missing = || ApiError::NotFound { what: format!("event {}", observed_text(Some(&position))) };
    event.filter(|event| event.position == Some(position)).ok_or_else(missing)
}

pub(super) fn position(visit: &Visit) -> Result<Position, ApiError> {
    params::position("position", visit.params.text("position"))
}

async fn read(
    visit: &Visit,
    query: Option<v1::Query>,
    (from, direction): (Position, Direction),
    count: u32,
) -> Result<v1::GetEventsResponse, ApiError> {
    let (boundary, consistency) = (visit.boundary().to_owned(), visit.consistency());
    let request = v1::GetEventsRequest {
        boundary,
        query,
        from_position: Some(from),
        count,
        direction: direction.into(),
        consistency,
    };
    visit.call(request).await
}

fn gone(visit: &Visit, position: Position, led_to: &Html) -> Answer {
    let (boundary, text) = (visit.boundary(), observed_text(Some(&position)));
    let body = html! {
        p.notice {
            "There is no event at " span.position { (text) } ". It has expired, was cancelled, or has not happened yet."
        }
        div.actions {
            a.button href=(links::with(&links::boundary(boundary), &[("from", &text)])) { "Events before it" }
            a.button href=(links::tab(boundary, "schedule")) { "Scheduled events" }
        }
        section { h2 { "Led to" } (led_to) }
    };
    Page::new("No such event", body).with_status(axum::http::StatusCode::NOT_FOUND).into()
}

/// The events in which `field` has `value`.
fn search(boundary: &str, field: &str, value: &str) -> String {
    let text = criterion_text(&v1::Criterion { tags: vec![Tag::new(field, "eq", value)] });
    links::with(&links::boundary(boundary), &[("q", &text)])
}

fn data(boundary: &str, event: &v1::Event) -> Html {
    if !is_json(&event.content_type) {
        return html! { p.empty { (bytes(event.data.len() as u64)) " of " (event.content_type) } };
    }
    // In a query, a dot leads into an object, and the store owns names that begin with two underscores.
    json::block(&event.data, |name, value| {
        (!name.contains('.') && !name.starts_with("__")).then(|| search(boundary, name, value))
    })
}

fn facts(boundary: &str, event: &v1::Event) -> Html {
    let cause = attribute(event, CAUSATION_ID);
    html! {
        dl.facts {
            dt { "Happened" } dd { (time::of(event.date_created)) }
            @if event.date_appended != event.date_created { dt { "Appended" } dd { (time::of(event.date_appended)) } }
            dt { "Expires" } dd { @if event.expires_at.is_some() { (time::of(event.expires_at)) } @else { "never" } }
            dt { "Position" } dd { code { (observed_text(event.position.as_ref())) } }
            dt { "Id" } dd { code { (event.event_id) } }
            @if let Some((source, position)) = cause.as_deref().and_then(parse_reference) {
                dt { "Caused by" } dd { a href=(links::event(source, position)) { code { (observed_text(Some(&position))) } " in " (source) } }
            }
            @if let Some(trace) = event.trace_context() { dt { "Trace" } dd { code { (format!("{:032x}", trace.trace_id)) } } }
            @if !event.erasure.is_empty() {
                dt { "Fields erased" } dd { a href={ (links::tab(boundary, "settings")) "#erasures" } { code { (event.erasure) } } }
            }
            @if !event.attributes.is_empty() {
                dt { "Attributes" }
                dd {
                    @for attribute in &event.attributes {
                        a href=(search(boundary, &attribute.key, &value_text(attribute))) { code { (attribute.key) "=" (value_text(attribute)) } }
                        " "
                    }
                }
            }
            @if !event.metadata.is_empty() { dt { "Metadata" } dd { (json::block(&event.metadata, |_, _| None)) } }
        }
    }
}

fn related(boundary: &str, event: &v1::Event) -> Html {
    html! { li { span { (mention(boundary, event)) } (event_row::preview(event)) } }
}

async fn because_of(visit: &Visit, write_id: &str) -> Html {
    let from_index = visit.params.number("causes").unwrap_or(0);
    let (boundary, write_id, consistency) =
        (visit.boundary().to_owned(), write_id.to_owned(), visit.consistency());
    let request = v1::GetWriteContextRequest {
        boundary,
        write_id,
        consistency,
        from_index,
        count: RELATED_MAX,
        handle: 0,
    };
    let context = match visit.call(request).await {
        Ok(context) => context,
        // The save's first event has expired, and no context is stored.
        Err(ApiError::NotFound { .. }) => Default::default(),
        Err(error) => return failure::notice(visit, &error),
    };
    let causes = join_all(context.observations.iter().map(|observation| cause(visit, observation))).await;
    html! {
        @if causes.is_empty() { p.empty { "Its append had no condition." } }
        ul.related { @for cause in causes { (cause) } }
        @if !context.erased_fields.is_empty() {
            p.muted { "An erasure has replaced the comparisons of " code { (context.erased_fields.join(", ")) } " by " code { "exists" } "." }
        }
        @if context.next_index > 0 { p { a href=(format!("?causes={}", context.next_index)) { "Further conditions" } } }
    }
}

/// The query of an observation, and its latest match at that time.
async fn cause(visit: &Visit, observation: &v1::Observation) -> Html {
    let (boundary, text) = (visit.boundary(), observation.query.as_ref().map(query_text).unwrap_or_default());
    let Some(position) =
        observation.after.or(observation.position).filter(|position| position.commit_position >= 0)
    else {
        return html! { li { span { code { (text) } " had no match" } } };
    };
    let latest = match observation.after {
        None => at(visit, position).await.map(Some),
        Some(_) => read(visit, observation.query.clone(), (position, Direction::Descending), 1)
            .await
            .map(|mut page| page.events.pop()),
    };
    let all =
        links::with(&links::boundary(boundary), &[("q", &text), ("from", &observed_text(Some(&position)))]);
    html! {
        li {
            span {
                a href=(all) title="All matches until then" { code { (text) } } " → "
                @match &latest {
                    Ok(Some(event)) => (mention(boundary, event)),
                    Ok(None) => { "no match found up to " span.position { (observed_text(Some(&position))) } }
                    Err(ApiError::NotFound { .. }) => {
                        "the event " span.position { (observed_text(Some(&position))) } ", which has expired"
                    }
                    Err(error) => (error),
                }
            }
            @if let Ok(Some(event)) = &latest { (event_row::preview(event)) }
        }
    }
}

async fn led_to(visit: &Visit, position: Position) -> Html {
    let (boundary, from_position) = (visit.boundary(), visit.params.position("effects").unwrap_or_default());
    let request = v1::GetDependentsRequest {
        boundary: boundary.to_owned(),
        position: Some(position),
        from_position,
        count: RELATED_MAX,
        consistency: visit.consistency(),
    };
    failure::part(visit, visit.call(request).await, |page| {
        let next = page.next_position.map(|next| observed_text(Some(&next)));
        html! {
            @if page.dependents.is_empty() && next.is_none() {
                p.empty { "No " @if from_position.is_some() { "further " } "append had this event in its condition." }
            }
            ul.related {
                @for dependent in &page.dependents {
                    @if let Some(event) = &dependent.event { (related(boundary, event)) } @else {
                        li {
                            span {
                                "An append at " span.position { (observed_text(dependent.position.as_ref())) }
                                ", whose first event has not happened or is gone"
                            }
                        }
                    }
                }
            }
            @if let Some(next) = next {
                p {
                    "The search has come to " span.position { (next) } ". "
                    a href=(links::with("", &[("effects", &next)])) { "Look further" }
                }
            }
        }
    })
}
