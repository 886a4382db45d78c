//! Who changed what: the events of the catalog and of the audit, merged.

use futures::future::join_all;
use maud::{Html, html};
use serde_json::Value;
use tidemark_proto::{
    ApiError,
    names::{ADMIN_BOUNDARY, AUDIT_BOUNDARY},
    query_text::query_text,
    v1::{self, Right, Tag},
};

use super::{
    table::{Table, cells},
    time,
};
use crate::{failure, links, visit::Visit};

/// Changes that are read of each.
const CHANGES_MAX: u32 = 20;

const CHANGES: Table<4> = Table([("Time", "when"), ("Who", "text"), ("From", ""), ("Change", "text")]);

/// The latest changes of one boundary, or of everything.
pub(crate) async fn of(visit: &Visit, boundary: Option<&str>) -> Html {
    let named = |field| Vec::from_iter(boundary.map(|name| Tag::new(field, "eq", name)));
    let typed = |name| vec![Tag::new("__eventType", "eq", name)];
    let in_catalog = [named("boundary"), [named("name"), typed("QuotaChanged")].concat()];
    let in_catalog = boundary.map(|_| in_catalog.into_iter().map(|tags| v1::Criterion { tags }).collect());
    let in_audit = [v1::Criterion { tags: [named("boundary"), typed("Changed")].concat() }];
    let sources = [(ADMIN_BOUNDARY, in_catalog), (AUDIT_BOUNDARY, Some(in_audit.into_iter().collect()))];
    let sources: Vec<_> = sources
        .into_iter()
        .filter(|(name, _)| visit.is_open() || visit.is_granted(Right::Read, name))
        .collect();
    let pages = join_all(sources.iter().map(|(name, query)| latest(visit, name, query.clone()))).await;

    let (mut changes, mut notes) = (Vec::new(), Vec::new());
    for ((name, query), page) in sources.iter().zip(pages) {
        match page {
            Ok(page) => {
                let link = links::with(
                    &links::boundary(name),
                    &[("q", &query.as_ref().map(query_text).unwrap_or_default())],
                );
                notes.extend(
                    page.has_more.then(|| html! { p { a href=(link) { "Older changes in " (name) } } }),
                );
                changes.extend(page.events.into_iter().map(|event| (*name, event)));
            }
            Err(error) if failure::is_boundary_gone(&error) => notes.push(html! {
                p.muted {
                    "Changes of indexes, groups and members are not recorded. "
                    code { "tidemark access audit changes" } " records them."
                }
            }),
            Err(error) => notes.push(failure::notice(visit, &error)),
        }
    }
    changes.sort_by_key(|(_, event)| std::cmp::Reverse(event.position.map(|at| at.prepare_position)));
    html! {
        @if !sources.is_empty() {
            (CHANGES.of(changes.iter().map(|(source, event)| row(source, event)), "No change is recorded."))
        }
        @for note in notes { (note) }
        @if sources.len() < 2 { p.muted { "To see all changes, you need the permission READ for " (ADMIN_BOUNDARY) " and " (AUDIT_BOUNDARY) "." } }
    }
}

async fn latest(
    visit: &Visit,
    boundary: &str,
    query: Option<v1::Query>,
) -> Result<v1::GetEventsResponse, ApiError> {
    let request = v1::GetEventsRequest {
        boundary: boundary.to_owned(),
        query,
        count: CHANGES_MAX,
        direction: v1::Direction::Descending.into(),
        consistency: visit.consistency(),
        from_position: None,
    };
    visit.call(request).await
}

/// The catalog has the author in the metadata, and the audit in the data.
fn row(source: &str, event: &v1::Event) -> [Html; 4] {
    let [data, metadata] =
        [&event.data, &event.metadata].map(|json| serde_json::from_slice::<Value>(json).unwrap_or_default());
    let field = |name: &str| metadata[name].as_str().or(data[name].as_str()).unwrap_or_default();
    let change = field("rpc").rsplit('.').next().filter(|rpc| !rpc.is_empty()).unwrap_or(&event.event_type);
    let subject: Vec<_> =
        ["boundary", "name", "user"].map(field).into_iter().filter(|name| !name.is_empty()).collect();
    cells![
        { (time::of(event.date_created)) },
        { @if field("by").is_empty() { span.muted { "the cluster" } } @else { (field("by")) } },
        { (field("host")) },
        { a href=(links::event(source, event.position.unwrap_or_default())) { (change) } " " (subject.join(" · ")) },
    ]
}
