//! Writes one event. The form carries the idempotency key of its save, so that sending it again writes nothing twice.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    idempotency::new_key,
    query_text::{ObservationTextError, parse_observation},
    v1::{self, event_to_save::Delivery},
};

use super::event;
use crate::{
    failure, links,
    params::Params,
    parts::{
        form, json,
        layout::{Answer, Page},
        notice::Change,
        shell_command::Same,
    },
    visit::Visit,
};

pub(crate) async fn form(visit: &Visit) -> Result<Answer, ApiError> {
    let mut values = Params::default();
    if let Some(position) = visit.params.position("like")? {
        let event = event::at(visit, position).await?;
        let (indented, is_whole) = json::indented(&event.data);
        values.add("type", &event.event_type);
        values.add("data", &if is_whole { indented.into() } else { String::from_utf8_lossy(&event.data) });
    }
    let page = Page::new("Write an event", fields(visit, &values, &new_key(), "Write"));
    let request =
        json!({"boundary": visit.boundary(), "events": [{"eventType": "Noted", "data": {"text": "hello"}}]});
    Ok(page.same_as(
        Same::new("put", "EventStore/SaveEvents", request)
            .flag("-b", visit.boundary())
            .argument("Noted")
            .argument("text=hello"),
    ))
}

pub(crate) async fn save(visit: &Visit) -> Result<Answer, ApiError> {
    let error = match write(visit).await {
        Ok(answer) => return Ok(answer),
        Err(error) => error,
    };
    let (key, is_unknown) = (visit.params.text("key"), failure::is_unknown(visit, &error));
    let (title, label) =
        if is_unknown { ("This may have been written", "Ask again") } else { ("Write an event", "Write") };
    let body = match error {
        ApiError::IdempotencyKeyReused => html! {
            p.notice.warn role="alert" {
                "This form has written another event before. This one is not written; press Write to add it."
            }
            (fields(visit, &visit.params, &new_key(), label))
        },
        _ => html! { (failure::notice(visit, &error)) (fields(visit, &visit.params, key, label)) },
    };
    Ok(Page::new(title, body).with_status(failure::status(&error)).into())
}

async fn write(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, params) = (visit.boundary(), &visit.params);
    let delay_ms = params.number::<u64>("delay")?.saturating_mul(1_000);
    let event = v1::EventToSave {
        event_type: params.trimmed("type").to_owned(),
        data: Some(params.trimmed("data")).filter(|data| !data.is_empty()).unwrap_or("{}").to_owned().into(),
        metadata: params.trimmed("metadata").to_owned().into(),
        delivery: (delay_ms > 0).then_some(Delivery::DelayMs(delay_ms)),
        ..Default::default()
    };
    let request = v1::SaveEventsRequest {
        boundary: boundary.to_owned(),
        events: vec![event],
        consistency: params.lines("only_if").map(condition).collect::<Result<_, _>>()?,
        idempotency_key: params.text("key").to_owned(),
        ..Default::default()
    };
    let written = visit.call(request).await?;
    let change = if written.already_applied { Change::Repeated } else { Change::Written };
    Ok(match delay_ms {
        0 => change.shown_at(&links::event(boundary, written.log_position.unwrap_or_default())),
        _ => change.shown_at(&links::tab(boundary, "schedule")),
    })
}

/// The node reads the query, within its limits for a whole save.
fn condition(line: &str) -> Result<v1::Observation, ApiError> {
    let parts = line
        .split_once(':')
        .and_then(|(head, text)| Some((parse_observation(&format!("{head}: *")).ok()?, text)));
    let wrong =
        || ApiError::invalid("condition", ObservationTextError::Position(line.to_owned()).to_string());
    let (observation, text) = parts.ok_or_else(wrong)?;
    Ok(v1::Observation {
        query: Some(v1::Query { text: text.trim().to_owned(), criteria: Vec::new() }),
        ..observation
    })
}

fn fields(visit: &Visit, values: &Params, key: &str, label: &str) -> Html {
    if !visit.may(v1::Right::Append, visit.boundary()) {
        return html! { p.notice { "Writing needs the permission APPEND in this boundary. Ask an administrator for it." } };
    }
    let conditions =
        "One per line, such as “none: orderId=o-1” or “1357387083000/42: orderId=o-1”. Empty: in any case.";
    html! {
        form.stack method="post" action=(links::tab(visit.boundary(), "write")) {
            (form::hidden("key", key))
            (form::required("Type", "type", values.text("type"), ""))
            (form::area("Data", "data", values.text("data"), "A JSON object, such as {\"orderId\": \"o-1\"}."))
            (form::area("Metadata", "metadata", values.text("metadata"), "A JSON object, or nothing."))
            (form::area("Only if", "only_if", values.text("only_if"), conditions))
            (form::labelled("Happens after", "Seconds. The conditions are checked now.", &html! {
                input type="number" name="delay" min="0" placeholder="0" value=(values.text("delay"));
            }))
            (form::submit(visit, "primary", label))
        }
    }
}
