//! Delivers parked events again or purges them, and asks first where that is final or concerns all.

use maud::{Html, html};
use tidemark_proto::{
    ApiError,
    query_text::observed_text,
    text::figures::counted,
    v1::{self, Position},
};
use tokio::time::Instant;

use super::ROWS;
use crate::{
    links, params,
    parts::{
        form,
        layout::{Answer, Page},
        notice::Change,
    },
    visit::{READ_TIMEOUT, Visit},
};

/// Parked events that are read at a time to find the last one.
const COUNTED_AT_ONCE: u32 = 1_000;

/// The events that a confirmation is about.
struct Choice {
    count: u64,
    first: Position,
    last: Position,
    /// False if further events are parked after the last one.
    is_whole: bool,
}

pub(super) async fn page(
    visit: &Visit,
    from_position: Option<Position>,
    count: u32,
) -> Result<v1::ListParkedResponse, ApiError> {
    let (boundary, group) = names(visit);
    let request =
        v1::ListParkedRequest { boundary, group, from_position, count, consistency: visit.consistency() };
    visit.call(request).await
}

pub(crate) async fn confirm_replay(visit: &Visit) -> Result<Answer, ApiError> {
    let choice = choice(visit).await?;
    let label = format!("Deliver {} again", counted(choice.count, "event"));
    let consequence = "Consumers get them as if for the first time.";
    Ok(confirmation(visit, &choice, (&label, consequence), &form::submit(visit, "primary", &label)))
}

pub(crate) async fn confirm_purge(visit: &Visit) -> Result<Answer, ApiError> {
    let choice = choice(visit).await?;
    let label = format!("Purge {}", counted(choice.count, "event"));
    let button = match visit.params.text("all") {
        "" => form::submit(visit, "danger", &label),
        _ => form::confirmation(visit, visit.params.text("group"), &label),
    };
    let consequence =
        "The group never delivers them. Retention no longer keeps them for it. This cannot be undone.";
    Ok(confirmation(visit, &choice, (&label, consequence), &button))
}

pub(crate) async fn replay(visit: &Visit) -> Result<Answer, ApiError> {
    let mut replayed = 0;
    for (first, last) in ranges(visit)? {
        let (boundary, group) = names(visit);
        let request = v1::ReplayParkedRequest { boundary, group, first: Some(first), last: Some(last) };
        let answer = visit.call(request).await?;
        replayed += answer.replayed;
        if answer.next_position.is_some() {
            return Ok(Change::PartlyReplayed.of_events(replayed, &group_link(visit)));
        }
    }
    Ok(Change::Replayed.of_events(replayed, &group_link(visit)))
}

pub(crate) async fn purge(visit: &Visit) -> Result<Answer, ApiError> {
    if !visit.params.text("first").is_empty() {
        visit.params.confirms(visit.params.text("group"))?;
    }
    let mut purged = 0;
    for (first, last) in ranges(visit)? {
        let (boundary, group) = names(visit);
        let confirm = !visit.params.text("loss").is_empty();
        let request =
            v1::PurgeParkedRequest { boundary, group, first: Some(first), last: Some(last), confirm };
        purged += match visit.call(request).await {
            Err(ApiError::InvalidRequest { field, why, .. }) if field == "confirm" => {
                return Ok(confirm_loss(visit, &why, purged));
            }
            answer => answer?.purged,
        };
    }
    Ok(Change::Purged.of_events(purged, &group_link(visit)))
}

/// Repeats the form of a purge that the node has refused, because retention would then remove the events.
fn confirm_loss(visit: &Visit, why: &str, purged: u64) -> Answer {
    let body = html! {
        @if purged > 0 { p { "The group has purged " (counted(purged, "event")) " before the next was refused." } }
        p.notice { "The node says: " (why) "." }
        form.stack method="post" action=(visit.uri.path()) {
            @for name in ["event", "first", "last", "confirm"] {
                @for value in visit.params.all(name) { (form::hidden(name, value)) }
            }
            (form::hidden("loss", "confirmed"))
            (form::submit(visit, "danger", "Purge the events, and lose them"))
        }
    };
    Page::new("Lose these events?", body).into()
}

fn names(visit: &Visit) -> (String, String) {
    (visit.boundary().to_owned(), visit.params.text("group").to_owned())
}

fn group_link(visit: &Visit) -> String {
    links::group(visit.boundary(), visit.params.text("group"))
}

/// The range that was confirmed, or each chosen event as a range.
fn ranges(visit: &Visit) -> Result<Vec<(Position, Position)>, ApiError> {
    match visit.params.position("first")?.zip(visit.params.position("last")?) {
        Some(range) => Ok(vec![range]),
        None => Ok(chosen(visit)?.into_iter().map(|position| (position, position)).collect()),
    }
}

/// Never empty.
fn chosen(visit: &Visit) -> Result<Vec<Position>, ApiError> {
    let chosen: Vec<_> =
        visit.params.all("event").map(|text| params::position("event", text)).collect::<Result<_, _>>()?;
    if !(1..=ROWS as usize).contains(&chosen.len()) {
        return Err(ApiError::invalid("choice", format!("go back and tick 1 to {ROWS} events")));
    }
    Ok(chosen)
}

async fn choice(visit: &Visit) -> Result<Choice, ApiError> {
    if visit.params.text("all").is_empty() {
        let chosen = chosen(visit)?;
        return Ok(Choice {
            count: chosen.len() as u64,
            first: chosen[0],
            last: chosen[chosen.len() - 1],
            is_whole: true,
        });
    }
    let (began, mut from, mut choice) = (Instant::now(), None, None::<Choice>);
    loop {
        let page = page(visit, from, COUNTED_AT_ONCE).await?;
        from = page.next_position;
        for last in page.events.iter().filter_map(|parked| parked.position) {
            let (count, first) = choice.map_or((0, last), |choice| (choice.count, choice.first));
            choice = Some(Choice { count: count + 1, first, last, is_whole: from.is_none() });
        }
        if from.is_none() || began.elapsed() >= READ_TIMEOUT {
            return choice.ok_or_else(|| ApiError::NotFound { what: "parked events".to_owned() });
        }
    }
}

/// The form names the events, so that none is meant which is parked after the last one later.
fn confirmation(visit: &Visit, choice: &Choice, (title, consequence): (&str, &str), button: &Html) -> Answer {
    let text = |position| observed_text(Some(&position));
    let may_read = visit.may(v1::Right::Read, visit.boundary());
    let link = |position| {
        let shown = html! { code { (text(position)) } };
        html! { @if may_read { a href=(links::event(visit.boundary(), position)) { (shown) } } @else { (shown) } }
    };
    let body = html! {
        p { (consequence) }
        @if !choice.is_whole { p.notice { "These are the first ones. Repeat this for the others." } }
        dl.facts {
            dt { "Group" } dd { a href=(group_link(visit)) { (visit.params.text("group")) } }
            dt { "First event" } dd { (link(choice.first)) }
            dt { "Last event" } dd { (link(choice.last)) }
        }
        form.stack method="post" action=(visit.uri.path()) {
            @if visit.params.text("all").is_empty() {
                @for event in visit.params.all("event") { (form::hidden("event", event)) }
            } @else {
                (form::hidden("first", &text(choice.first)))
                (form::hidden("last", &text(choice.last)))
            }
            @if visit.may_consume() { (button) } @else { p.notice { "This needs the permission CONSUME for the group." } }
        }
    };
    Page::new(format!("{title}?"), body).into()
}
