//! The [`Client`] calls that read events, write contexts, tracking and query plans.

use std::sync::Arc;

use futures::Stream;
use futures::stream::try_unfold;
use tidemark_proto::v1::{self, read_consistency::Level};

use crate::client::Client;
use crate::context::{following, order};
use crate::error::Error;
use crate::node::Node;
use crate::pages::{FULL_PAGE, Paged, all_pages};
use crate::read_stream::SmallRead;
use crate::reader::Reader;

/// The default page size of [`Client::read_all`].
const PAGE_COUNT: u32 = 1_000;

impl Client {
    /// One page of events.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the request permanently; [`Error::Unavailable`] if no node served it before the
    /// timeout.
    pub async fn get_events(&self, request: v1::GetEventsRequest) -> Result<v1::GetEventsResponse, Error> {
        self.small_read(request).await
    }

    pub(crate) async fn small_read<R: SmallRead>(&self, request: R) -> Result<R::Response, Error> {
        let (timeouts, request) = (self.timeouts(), &request);
        let attempt = |node: Arc<Node>, until| async move { node.read(request, until).await };
        self.repeat_on_nodes(&mut self.attempts(timeouts.call), timeouts.attempt, attempt).await
    }

    /// Nothing if the page needs a call of its own.
    pub(crate) async fn page_on_stream(
        &self,
        request: &v1::GetEventsRequest,
    ) -> Result<Option<v1::GetEventsResponse>, Error> {
        let timeouts = self.timeouts();
        let attempt =
            |node: Arc<Node>, until| async move { node.reads.read(request, until).await.transpose() };
        self.repeat_on_nodes(&mut self.attempts(timeouts.call), timeouts.attempt, attempt).await
    }

    /// All events from the request's position on, page by page; `count` is the size of a page (0: 1,000). Each page
    /// is read when the stream gets there, with the request's consistency, so the end moves while events are written.
    /// For an end that is fixed at the beginning, use [`read_events`](Self::read_events).
    pub fn read_all(
        &self,
        mut request: v1::GetEventsRequest,
    ) -> impl Stream<Item = Result<v1::Event, Error>> + Send + 'static {
        if request.count == 0 {
            request.count = PAGE_COUNT;
        }
        let start = (self.clone(), Some(request), Vec::new().into_iter());
        try_unfold(start, |(client, mut next, mut page)| async move {
            loop {
                if let Some(event) = page.next() {
                    return Ok(Some((event, (client, next, page))));
                }
                let Some(request) = next else { return Ok(None) };
                let answer = client.get_events(request.clone()).await?;
                page = answer.events.into_iter();
                // A page may be empty although more follow: a node scans a limited number of keys per page.
                next = answer
                    .next_position
                    .filter(|_| answer.has_more)
                    .map(|position| v1::GetEventsRequest { from_position: Some(position), ..request });
            }
        })
    }

    /// Streams all matching events, up to an end that is fixed when the read begins. A broken stream resumes on another
    /// node. The stream opens when you ask for the first event.
    pub fn read_events(&self, request: v1::ReadEventsRequest) -> Reader {
        Reader::new(self.clone(), request)
    }

    /// Streams the matching events after a position, such as an earlier [`head`](Self::head).
    pub fn read_after(
        &self,
        boundary: impl Into<String>,
        query: impl Into<v1::Query>,
        after: v1::Position,
    ) -> Reader {
        self.read_events(v1::ReadEventsRequest {
            boundary: boundary.into(),
            query: Some(query.into()),
            from_position: following(after),
            ..Default::default()
        })
    }

    /// The position after which all events sort that become visible later.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn head(&self, boundary: impl Into<String>) -> Result<v1::Position, Error> {
        let until_position = Some(v1::Position::default());
        let request =
            v1::CountEventsRequest { boundary: boundary.into(), until_position, ..Default::default() };
        Ok(self.count_events(request).await?.head_position.unwrap_or_default())
    }

    /// Counts matching events, in as many calls as that takes, up to the head that the first answer gives. The result has
    /// the sum, and otherwise what the first answer has.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn count_events(
        &self,
        mut request: v1::CountEventsRequest,
    ) -> Result<v1::CountEventsResponse, Error> {
        let ask = |request| async move { self.call(&request).await };
        let mut total = ask(request.clone()).await?;
        let ends = [request.until_position, total.head_position].into_iter().flatten();
        request.until_position = ends.min_by_key(order);
        // Another node may answer next, and must have all that the first one had.
        let is_linearizable = !matches!(
            request.consistency.and_then(|wanted| wanted.level),
            Some(Level::Local(_) | Level::AtLeast(_))
        );
        if !is_linearizable {
            request.consistency =
                Some(v1::ReadConsistency { level: total.head_position.map(Level::AtLeast) });
        }
        while let Some(next) = total.next_position {
            let page = ask(v1::CountEventsRequest { from_position: Some(next), ..request.clone() }).await?;
            (total.count, total.next_position) = (total.count + page.count, page.next_position);
        }
        Ok(total)
    }

    /// The latest match of each criterion, all from one view. The answer's `context_position` is the position to
    /// observe for all criteria together, as one query. With a `count`, one page of the results.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); among them
    /// [`ApiError::ScanBudgetExceeded`](crate::ApiError::ScanBudgetExceeded), which names the fields to index.
    pub async fn get_latest_by_criteria(
        &self,
        request: v1::GetLatestByCriteriaRequest,
    ) -> Result<v1::GetLatestByCriteriaResponse, Error> {
        let ask = |request: v1::GetLatestByCriteriaRequest| self.small_read(request);
        if request.count > 0 {
            return ask(request).await;
        }
        let mut paged = v1::GetLatestByCriteriaRequest { count: FULL_PAGE, ..request };
        let mut all = ask(paged.clone()).await?;
        while paged.turn(&mut all) {
            let page = ask(paged.clone()).await?;
            if page.context_position != all.context_position {
                // A fact has changed between two pages, and may do so each time. One answer is of one view.
                return ask(v1::GetLatestByCriteriaRequest {
                    from_index: request.from_index,
                    count: 0,
                    ..paged
                })
                .await;
            }
            v1::GetLatestByCriteriaRequest::join(&mut all, page);
        }
        Ok(all)
    }

    /// Returns the observations of the save with this write id. With a `count`, returns one page.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if nothing in the
    /// boundary has this write id.
    pub async fn get_write_context(
        &self,
        request: v1::GetWriteContextRequest,
    ) -> Result<v1::GetWriteContextResponse, Error> {
        let ask = |request| async move { self.call(&request).await };
        all_pages(request, ask).await
    }

    /// The result of the save that had this idempotency key; absent if there was none, or the key has expired.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn write_result(
        &self,
        boundary: impl Into<String>,
        idempotency_key: impl Into<String>,
    ) -> Result<Option<v1::WriteResult>, Error> {
        let (boundary, idempotency_key) = (boundary.into(), idempotency_key.into());
        Ok(self
            .small_read(v1::GetWriteResultRequest { boundary, idempotency_key, ..Default::default() })
            .await?
            .written)
    }

    /// Returns one page of the saves that depended on an event.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn get_dependents(
        &self,
        request: v1::GetDependentsRequest,
    ) -> Result<v1::GetDependentsResponse, Error> {
        self.call(&request).await
    }

    /// Returns how far a source has been imported into a boundary by saves with
    /// [`SaveRequest::tracking`](crate::SaveRequest::tracking), so that an importer can continue there.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events). An unknown source is not an error: `tracking` is absent then.
    pub async fn get_tracking(
        &self,
        request: v1::GetTrackingRequest,
    ) -> Result<v1::GetTrackingResponse, Error> {
        self.call(&request).await
    }

    /// How one node would answer a query now: which indexes it uses and what it costs. With a `count`, one page of the plans.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn explain_query(
        &self,
        request: v1::ExplainQueryRequest,
    ) -> Result<v1::ExplainQueryResponse, Error> {
        let ask = |request| async move { self.call(&request).await };
        all_pages(request, ask).await
    }
}
