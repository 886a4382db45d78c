//! One consumer group: its figures, parked events, consumers and definition.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::{observed_text, query_text},
    text::figures::{duration_ms, grouped},
    v1,
};

use super::{ROWS, groups, parked};
use crate::{
    failure, links,
    parts::{
        event_row, form,
        layout::{Answer, Page},
        problems, quote,
        shell_command::Same,
        table::{Table, cells, pager},
        time,
    },
    visit::Visit,
};

const PARKED: Table<5> = Table([
    ("Event", "type"),
    ("Data", "data"),
    ("Reason", "text"),
    ("Attempts", "figure"),
    ("Parked", "when"),
]);
const CONSUMERS: Table<3> = Table([("Name", "type"), ("Node", "figure"), ("In flight", "figure")]);

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let (boundary, name) = (visit.boundary(), visit.params.text("group"));
    let request = v1::GetGroupRequest {
        boundary: boundary.to_owned(),
        name: name.to_owned(),
        consistency: visit.consistency(),
    };
    let from = visit.params.position("from")?;
    let parked =
        futures::future::OptionFuture::from(visit.may_consume().then(|| parked::page(visit, from, ROWS)));
    let (group, parked) = tokio::join!(visit.call(request), parked);
    let group = group?.group.unwrap_or_default();
    let consumer = |one: &v1::Consumer| cells![{ @if one.name.is_empty() { "without a name" } (one.name) }, { (one.node_id) }, { (grouped(one.in_flight)) }];
    let none = if visit.has_leader() {
        "No consumer is connected. Events wait for one."
    } else {
        "Only a leader knows them."
    };
    let body = html! {
        dl.figures #figures data-refresh {
            @for (name, figure) in groups::named_figures(visit, &group) { div { dt { (name) } dd { (figure) } } }
        }
        section #parked data-refresh {
            h2 { "Parked events" }
            @match parked {
                Some(page) => (failure::part(visit, page, |page| parked_events(visit, &page, group.parked))),
                None => p.empty { "This list needs the permission CONSUME for the group." },
            }
        }
        section #consumers data-refresh { h2 { "Consumers" } (problems::list(problems::of_consumers(boundary, &group))) (CONSUMERS.of(group.consumers.iter().map(consumer), none)) }
        section { h2 { "Definition" } (definition(&group)) }
    };
    let same = Same::new("group show", "Groups/GetGroup", json!({"boundary": boundary, "name": name}))
        .flag("-b", boundary)
        .argument(name);
    Ok(Page::new(name, body).same_as(same))
}

fn parked_events(visit: &Visit, page: &v1::ListParkedResponse, all: u64) -> Html {
    let own = links::group(visit.boundary(), visit.params.text("group"));
    let row = |parked: &v1::ParkedEvent| {
        let position = observed_text(parked.position.as_ref());
        cells![
            {
                span {
                    input type="checkbox" name="event" value=(position) aria-label=(format!("Choose {position}")) data-row; " "
                    @match &parked.event {
                        Some(event) if visit.may(v1::Right::Read, visit.boundary()) => (event_row::mention(visit.boundary(), event)),
                        // A consumer gets the event from this list, but not from its page.
                        Some(event) => { (event.event_type) " " span.position { (position) } },
                        None => { "expired " span.position { (position) } }
                    }
                }
            },
            { @if let Some(event) = &parked.event { (event_row::expandable(event)) } },
            { (quote::of(&parked.reason)) },
            { (parked.attempts) },
            { (time::of(parked.parked_at)) },
        ]
    };
    let next = page.next_position.map(|next| links::with(&own, &[("from", &observed_text(Some(&next)))]));
    html! {
        form method="post" action=(format!("{own}/replay")) {
            (PARKED.of(page.events.iter().map(row), "No event is parked."))
            @if !page.events.is_empty() {
                div.actions {
                    (form::submit(visit, "primary", "Deliver the chosen again"))
                    button data-writes formmethod="get" formaction=(format!("{own}/purge"))
                        disabled[!visit.has_leader()] { "Purge the chosen…" }
                    a.button href=(format!("{own}/replay?all=1")) { "Deliver all " (grouped(all)) " again…" }
                    a.button href=(format!("{own}/purge?all=1")) { "Purge all " (grouped(all)) "…" }
                }
            }
        }
        (pager([("First", (!visit.params.text("from").is_empty()).then(|| own.clone())), ("Next", next)]))
    }
}

fn definition(group: &v1::Group) -> Html {
    let definition = group.definition.clone().unwrap_or_default();
    let span = |span_ms: u64| if span_ms < 1_000 { format!("{span_ms} ms") } else { duration_ms(span_ms) };
    html! {
        dl.facts {
            dt { "Events" } dd { @match &definition.query { Some(query) => code { (query_text(query)) }, None => "all" } }
            dt { "Order" } dd {
                @if definition.ordered_by.is_empty() { "any" } @else {
                    "one at a time per " code { (definition.ordered_by) }
                }
            }
            dt { "Attempts" } dd { (definition.max_attempts) ", each within " (span(definition.ack_timeout_ms)) }
            dt { "Backoff" } dd { (span(definition.shortest_backoff_ms)) " to " (span(definition.longest_backoff_ms)) }
            dt { "In flight" } dd { "at most " (grouped(definition.max_in_flight.into())) }
            dt { "Created" } dd { (time::of(group.created_at)) }
        }
    }
}
