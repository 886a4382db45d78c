//! All matches of a query, beyond one page: their number, and a file with them.

use axum::{
    body::Body,
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::IntoResponse,
};
use futures::{StreamExt, TryStreamExt, stream};
use maud::{Html, html};
use tidemark_proto::{
    ApiError,
    text::{event_lines::ndjson, figures::counted},
    v1::{self, event_store_client::EventStoreClient},
};
use tokio::time::timeout;
use tonic::Status;

use super::events;
use crate::{
    links,
    parts::layout::Answer,
    visit::{READ_TIMEOUT, Visit},
};

pub(super) async fn summary(visit: &Visit, query: Option<v1::Query>) -> Html {
    let (boundary, consistency) = (visit.boundary().to_owned(), visit.consistency());
    let link = links::with(&links::tab(&boundary, "raw"), &[("q", visit.params.trimmed("q"))]);
    if query.is_none() {
        return html! { p { a href=(link) { "Download all events" } } };
    }
    let request = v1::CountEventsRequest { boundary, query, consistency, ..Default::default() };
    let count = visit.call(request).await;
    html! {
        p {
            @match count {
                Ok(found) if found.next_position.is_none() => { "The query matches " strong { (counted(found.count, "event")) } ". " }
                Ok(found) => {
                    @if found.count > 0 { "The query matches " strong { "at least " (counted(found.count, "event")) } ". " }
                    "A page may not read enough to count all matches: use " code { "tidemark count" } ". "
                }
                Err(error) => { "The matches were not counted: " (error) ". " }
            }
            a href=(link) { "Download all matches" }
        }
    }
}

/// The lines of `tidemark read`. After a later error the response breaks off, so a browser reports a failed download.
pub(crate) async fn download(visit: &Visit) -> Result<Answer, ApiError> {
    let request = visit.request(v1::ReadEventsRequest {
        boundary: visit.boundary().to_owned(),
        query: events::query(visit.params.trimmed("q")).map_err(|error| error.refusal("query"))?,
        consistency: visit.consistency(),
        ..Default::default()
    });
    let mut client = EventStoreClient::new(visit.api.clone()).max_decoding_message_size(usize::MAX);
    let begun = async {
        let mut pages = client.read_events(request).await?.into_inner();
        let first = pages.message().await?;
        Ok::<_, Status>(stream::iter(first.map(Ok)).chain(pages))
    };
    let pages = timeout(READ_TIMEOUT, begun).await.map_err(|_| ApiError::DeadlineExceeded)??;
    let lines = pages.map_ok(|page| String::from_iter(page.events.iter().map(|event| ndjson(event) + "\n")));
    // The node has accepted the name, so it needs no escaping.
    let attachment = format!("attachment; filename=\"{}.ndjson\"", visit.boundary());
    let headers = [(CONTENT_TYPE, "application/x-ndjson"), (CONTENT_DISPOSITION, &*attachment)];
    Ok(Answer::Other((headers, Body::from_stream(lines)).into_response()))
}
