//! The events of a boundary: a query, a time to jump to, and pages in both directions.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::{QueryTextError, name_text, observed_text, parse_redundant_query, query_text},
    text::figures::counted,
    text::times,
    v1::{self, Direction, Position, Tag},
};

use super::{ROWS, matches};
use crate::{
    failure, links,
    parts::{
        event_row::EventTable,
        form,
        layout::{Answer, Page},
        shell_command::Same,
        table::pager,
        time,
    },
    visit::Visit,
};

/// Plans that are named. A query rarely has more alternatives.
const PLANS_MAX: u32 = 8;

/// What the address asks for.
struct Search<'v> {
    visit: &'v Visit,
    /// The order of the rows.
    direction: Direction,
    at_ms: Option<u64>,
    /// Where the page begins, inclusive.
    from: Option<Position>,
    /// Where it ends, if the visitor pages back.
    back: Option<Position>,
}

/// Nothing for an empty text, which means every event.
pub(crate) fn query(text: &str) -> Result<Option<v1::Query>, QueryTextError> {
    (!text.is_empty()).then(|| parse_redundant_query(text)).transpose()
}

/// `link` gives the address of the page with another query.
pub(super) fn mistake(text: &str, error: &QueryTextError, link: impl Fn(&str) -> String) -> Html {
    let (before, after) =
        text.split_at(text.char_indices().nth(error.at).map_or(text.len(), |(index, _)| index));
    html! {
        div.notice.bad role="alert" {
            p { strong { "The query has a mistake at character " (error.at + 1) ": " (error.why) "." } }
            pre { code { (before) mark { @if after.is_empty() { " " } (after) } } }
            @if let Some(instead) = &error.instead {
                p { "Did you mean " a href=(link(instead)) { code { (instead) } } "?" }
            }
        }
    }
}

pub(crate) async fn list(visit: &Visit) -> Result<Answer, ApiError> {
    let params = &visit.params;
    let direction =
        if params.text("order") == "oldest" { Direction::Ascending } else { Direction::Descending };
    let search = Search {
        visit,
        direction,
        at_ms: time::sent(params)?,
        from: params.position("from")?,
        back: params.position("back")?,
    };
    let query = match query(params.trimmed("q")) {
        Ok(query) => query,
        Err(error) => {
            let mistake = mistake(params.trimmed("q"), &error, |instead| search.link(&[("q", instead)]));
            let page = Page::new("Events", html! { (search.form(None)) (mistake) });
            return Ok(page.with_status(axum::http::StatusCode::BAD_REQUEST).into());
        }
    };
    let request = search.request(query.clone());
    let same = same(&request);
    let orders_by_time = query.as_ref().is_some_and(times::orders_by_time);
    let table = EventTable::new(visit.boundary(), query.as_ref());
    let (page, plan, matches) =
        tokio::join!(visit.call(request), explain(visit, query.clone()), matches::summary(visit, query));
    if let Err(error) = &page
        && failure::is_boundary_gone(error)
    {
        return Err(error.clone());
    }
    let head = page
        .as_ref()
        .ok()
        .and_then(|page| page.read_state?.head_position)
        .filter(|_| search.is_at_the_newest());
    let body = html! {
        (search.form(head))
        @if let Some(plan) = &plan { (search.plan(plan)) }
        @if orders_by_time { p.muted { "Note: " (times::HINT) "." } }
        @if page.as_ref().is_ok_and(|page| !page.events.is_empty() || page.next_position.is_some()) { (matches) }
        (failure::part(visit, page, |page| search.rows(&table, page)))
    };
    Ok(Page::new("Events", body).same_as(same))
}

/// Nothing without a query, or if it fails: the read then says why.
async fn explain(visit: &Visit, query: Option<v1::Query>) -> Option<v1::ExplainQueryResponse> {
    let (boundary, consistency) = (visit.boundary().to_owned(), visit.consistency());
    let request = v1::ExplainQueryRequest {
        boundary,
        query: Some(query?),
        consistency,
        from_index: 0,
        count: PLANS_MAX,
    };
    visit.call(request).await.ok()
}

impl Search<'_> {
    fn is_at_the_newest(&self) -> bool {
        self.direction == Direction::Descending && self.at_ms.is_none() && self.from.or(self.back).is_none()
    }

    fn request(&self, query: Option<v1::Query>) -> v1::GetEventsRequest {
        let mut request = v1::GetEventsRequest {
            boundary: self.visit.boundary().to_owned(),
            query,
            from_position: self.back.or(self.from),
            count: ROWS,
            direction: if self.back.is_some() { opposite(self.direction) } else { self.direction }.into(),
            consistency: self.visit.consistency(),
        };
        let Some(at_ms) = self.at_ms else { return request };
        // The form has whole seconds, and the whole second counts.
        let (operator, at_ms) = match self.direction {
            Direction::Descending => ("lte", at_ms / 1_000 * 1_000 + 999),
            Direction::Ascending | Direction::Unspecified => ("gte", at_ms),
        };
        let bound = Tag::new("__dateCreated", operator, times::timestamp(&time::timestamp(at_ms)));
        let criteria =
            request.query.take().map_or_else(|| vec![v1::Criterion::default()], |query| query.criteria);
        let bounded =
            |criterion: v1::Criterion| v1::Criterion { tags: [criterion.tags, vec![bound.clone()]].concat() };
        request.query = Some(criteria.into_iter().map(bounded).collect());
        request
    }

    /// This search, with `more` in the place of what it has under those names.
    fn link(&self, more: &[(&str, &str)]) -> String {
        let kept = ["q", "at", "zone", "order"]
            .into_iter()
            .filter(|name| more.iter().all(|(other, _)| name != other));
        let pairs: Vec<_> =
            kept.map(|name| (name, self.visit.params.trimmed(name))).chain(more.iter().copied()).collect();
        links::with(&links::boundary(self.visit.boundary()), &pairs)
    }

    /// `head` is where a live tail would begin.
    fn form(&self, head: Option<Position>) -> Html {
        let text = self.visit.params.trimmed("q");
        let tail = |head| {
            links::with(
                &links::tab(self.visit.boundary(), "tail"),
                &[("q", text), ("after", &observed_text(Some(&head)))],
            )
        };
        html! {
            form.search role="search" {
                label.grow {
                    span { "Query" }
                    input.query type="search" name="q" value=(text) placeholder="@type=OrderPlaced and amount>=100"
                        data-query list="names" autocomplete="off" autocapitalize="off" spellcheck="false";
                }
                datalist #names {}
                (time::input("Begin at", self.at_ms))
                (form::labelled("Order", "", &html! {
                    select name="order" {
                        option value="" { "Newest first" }
                        option value="oldest" selected[self.direction == Direction::Ascending] { "Oldest first" }
                    }
                }))
                button.primary { "Find" }
                @if let Some(head) = head { button type="button" data-live=(tail(head)) aria-pressed="false" hidden { "Live" } }
            }
            p.muted #live role="status" {}
        }
    }

    fn plan(&self, plan: &v1::ExplainQueryResponse) -> Html {
        let mut indexes: Vec<_> = plan
            .plans
            .iter()
            .flat_map(|plan| &plan.indexes)
            .map(|name| name.replace("__eventType", "@type"))
            .collect();
        indexes.sort_unstable();
        indexes.dedup();
        let advised: Vec<_> = plan.advised_fields.iter().map(|field| name_text(field)).collect();
        let types = plan.unseen_types.iter().zip(&plan.nearest_types).map(|names| ("type", names));
        let fields = plan.unseen_fields.iter().zip(&plan.nearest_fields).map(|names| ("field", names));
        html! {
            p.muted {
                @if indexes.is_empty() { "No index serves this query. " } @else { "Uses the index " (indexes.join(", ")) ". " }
                "The search for the latest match looked at " (counted(plan.keys_examined, "key")) ". "
                @if !advised.is_empty() && plan.unseen_fields.is_empty() && plan.schema_warning.is_empty() && self.visit.may(v1::Right::Manage, self.visit.boundary()) {
                    a href=(links::new_index(self.visit.boundary(), &plan.advised_fields)) { "Create an index on " (advised.join(", ")) }
                }
            }
            @if !plan.schema_warning.is_empty() { p.notice.warn { "As a condition, this query would be refused: " (plan.schema_warning) } }
            @for (what, (unseen, nearest)) in types.chain(fields) {
                p.notice.warn {
                    "None of the newest 1,000 events has the " (what) " " code { (unseen) } "."
                    @if !nearest.is_empty() { " Did you mean " code { (nearest) } "?" }
                }
            }
        }
    }

    fn rows(&self, table: &EventTable, mut page: v1::GetEventsResponse) -> Html {
        let link =
            |name, position: Option<Position>| Some(self.link(&[(name, &observed_text(Some(&position?)))]));
        let (previous, next, further) = match self.back {
            None => {
                let next = link("from", page.next_position);
                (link("back", self.from.map(|from| step(from, opposite(self.direction)))), next.clone(), next)
            }
            Some(back) => {
                page.events.reverse();
                let previous = link("back", page.next_position);
                (previous.clone(), link("from", Some(step(back, self.direction))), previous)
            }
        };
        let [first, before, after] = match self.direction {
            Direction::Descending => ["Newest", "Newer", "Older"],
            Direction::Ascending | Direction::Unspecified => ["Oldest", "Older", "Newer"],
        };
        let (boundary, stopped) =
            (self.visit.boundary(), further.filter(|_| page.events.len() < ROWS as usize));
        html! {
            (table.of(&page.events))
            @if let Some(further) = stopped {
                p.notice {
                    "The search stopped at " span.position { (observed_text(page.next_position.as_ref())) } " with "
                    (counted(page.events.len() as u64, "event"))
                    ", because one page may not read more. " a href=(further) { "Search on" }
                }
            } @else if page.events.is_empty() {
                p.empty {
                    @if self.is_at_the_newest() && self.visit.params.trimmed("q").is_empty() {
                        "This boundary has no events yet. "
                        @if self.visit.may(v1::Right::Append, boundary) { a href=(links::tab(boundary, "write")) { "Write the first one" } }
                    } @else { "No event matches." }
                }
            }
            (pager([(first, self.from.or(self.back).map(|_| self.link(&[]))), (before, previous), (after, next)]))
        }
    }
}

fn opposite(direction: Direction) -> Direction {
    if direction == Direction::Descending { Direction::Ascending } else { Direction::Descending }
}

/// The nearest position in this direction.
fn step(position: Position, direction: Direction) -> Position {
    let Position { commit_position: bucket, prepare_position: id } = position;
    let (commit_position, prepare_position) = match (direction, id) {
        (Direction::Descending, 0) if bucket > 0 => (bucket - 1, i64::MAX),
        (Direction::Descending, _) => (bucket, (id - 1).max(0)),
        (_, i64::MAX) => (bucket.saturating_add(1), 0),
        _ => (bucket, id + 1),
    };
    Position { commit_position, prepare_position }
}

fn same(request: &v1::GetEventsRequest) -> Same {
    let (query, from) = (
        request.query.as_ref().map(query_text).unwrap_or_default(),
        observed_text(request.from_position.as_ref()),
    );
    let command = if request.direction() == Direction::Descending { "read --descending" } else { "read" };
    let json = json!({
        "boundary": request.boundary, "query": query, "fromPosition": from,
        "count": ROWS, "direction": request.direction().as_str_name()
    });
    let same = Same::new(command, "EventStore/GetEvents", json).flag("-b", &request.boundary);
    same.flag("--query", &query).flag("--from", &from).flag("--limit", &ROWS.to_string())
}
