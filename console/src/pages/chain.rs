//! The causes and the effects of an event, across boundaries.

use maud::html;
use tidemark_proto::{
    ApiError,
    causation::chain::{Chain, Source},
    v1,
};

use super::{ROWS, event};
use crate::{
    parts::{
        event_row::{mention, preview},
        layout::{Answer, Page},
    },
    visit::Visit,
};

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let event = event::at(visit, event::position(visit)?).await?;
    let title = format!("Causes and effects of {}", event.event_type);
    let chain = Chain::of(visit, visit.boundary(), vec![event], &[], ROWS).await?;
    let body = html! {
        ul.related {
            @for link in &chain.links {
                li aria-current=[(link.distance == 0).then_some("true")] {
                    span {
                        @if let Some(indent) = chain.depth(link).checked_sub(1) { span.muted { ("\u{2003}".repeat(indent)) "↳ " } }
                        (mention(&link.boundary, &link.event))
                        @if link.boundary != visit.boundary() { span.muted { " in " (link.boundary) } }
                    }
                    (preview(&link.event))
                }
            }
        }
        @for gap in &chain.gaps { p.notice { "The chain may go on: " (gap) "." } }
        @if !visit.has_leader() { p.empty { "The search for effects needs a leader." } }
        @else if chain.links.len() == 1 && chain.gaps.is_empty() { p.empty { "This event names no cause, and no event names it as its cause." } }
    };
    Ok(Page::new(&title, body).into())
}

impl Source for Visit {
    type Error = ApiError;

    fn refusal(error: &ApiError) -> Option<&ApiError> {
        Some(error)
    }

    async fn events(&self, request: v1::GetEventsRequest) -> Result<v1::GetEventsResponse, ApiError> {
        check_readable(self, &request.boundary)?;
        let request = v1::GetEventsRequest { consistency: self.consistency(), ..request };
        self.call(request).await
    }

    async fn indexes(&self, request: v1::ListIndexesRequest) -> Result<Vec<v1::Index>, ApiError> {
        check_readable(self, &request.boundary)?;
        if !self.has_leader() {
            return Ok(Vec::new());
        }
        Ok(self.call(request).await?.indexes)
    }

    async fn boundaries(&self, count: u32) -> Result<Vec<v1::Boundary>, ApiError> {
        let request =
            v1::ListBoundariesRequest { count, consistency: self.consistency(), ..Default::default() };
        Ok(self.call(request).await?.boundaries)
    }
}

/// The audit log would list each refusal of the node.
fn check_readable(visit: &Visit, boundary: &str) -> Result<(), ApiError> {
    let refusal = || ApiError::PermissionDenied { what: format!("reading {boundary}") };
    visit.may(v1::Right::Read, boundary).then_some(()).ok_or_else(refusal)
}
