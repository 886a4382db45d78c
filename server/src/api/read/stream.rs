//! All matching events up to an end that is fixed when the read begins.
//!
//! The end is the frontier of the first view: whatever becomes visible later sorts after it. Each message comes from a
//! fresh snapshot and is made when the stream is asked for it, so a reader that is slow pins neither old data nor
//! memory.

use std::sync::Arc;

use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::read::{Page, PageRequest, PreparedQuery};
use tidemark_storage::{Direction, EventId, Position};
use tokio::time::Instant;

use super::{
    gap,
    page::{largest, messages},
};
use crate::{
    api::{
        Api,
        validate::{self, ValidStream},
    },
    convert::{errors, position_to_message},
    reads::{ReadLevel, page_budget::PageShare},
};

/// Messages of one read. An error is the last item.
pub type EventStream = BoxStream<'static, Result<v1::ReadEventsResponse, ApiError>>;

/// Events of one message.
const MESSAGE_EVENTS: usize = 1_000;

/// Bytes of events of one message: enough to spread its cost, little enough to wait for.
const MESSAGE_BYTES: usize = 512 << 10;

/// A view that is read after the first one is there at once, so this only bounds a node that hangs.
const VIEW_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

struct Reading {
    api: Arc<Api>,
    request: ValidStream,
    asked: Option<Arc<PreparedQuery>>,
    /// Of the first view; the read ends there.
    end: Option<Position>,
    /// Of the first view; the read does not go on in another one.
    incarnation: Option<EventId>,
    next: Option<Position>,
    left: u64,
    context: Position,
    deadline: Instant,
    share: PageShare,
}

impl Api {
    /// Reads events as a stream.
    ///
    /// # Errors
    ///
    /// [`ApiError`] of the request; whatever goes wrong later is the last item of the stream.
    pub fn read_events(
        self: &Arc<Self>,
        request: &v1::ReadEventsRequest,
        deadline: Instant,
    ) -> Result<EventStream, ApiError> {
        let valid = validate::read_events(request, &self.limits)?;
        let request = ValidStream { level: self.reads.relaxed(valid.level, request.consistency), ..valid };
        let reading = Reading {
            api: Arc::clone(self),
            asked: request.query.clone().map(|query| Arc::new(PreparedQuery::new(query))),
            end: None,
            incarnation: None,
            next: request.from,
            left: request.count.unwrap_or(u64::MAX),
            context: Position::NONE,
            request,
            deadline,
            share: self.reads.page_budget.share(MESSAGE_BYTES),
        };
        let messages = futures::stream::unfold(Some(reading), |reading| async {
            let mut reading = reading?;
            match reading.message().await {
                Ok((message, true)) => Some((Ok(message), Some(reading))),
                Ok((message, false)) => Some((Ok(message), None)),
                Err(error) => Some((Err(error), None)),
            }
        });
        Ok(messages.boxed())
    }
}

impl Reading {
    /// The next message, and whether others follow.
    async fn message(&mut self) -> Result<(v1::ReadEventsResponse, bool), ApiError> {
        if self.api.reads.is_stopping() {
            return Err(ApiError::Stopping);
        }
        let (page, state) = self.page().await?;
        self.share.note_page(page.events.iter().map(|(_, value)| value.len()).sum());
        let is_first = self.end.is_none();
        self.end.get_or_insert(page.frontier);
        self.context = self.context.max(largest(&page));
        self.left = self.left.saturating_sub(page.events.len() as u64);
        self.next = page.next.filter(|_| self.left > 0);
        let goes_on = self.next.is_some();
        let message = v1::ReadEventsResponse {
            next_position: self.next.map(position_to_message),
            context_position: (!goes_on).then(|| position_to_message(self.context)),
            events: messages(page).map_err(|fault| errors::fault(&fault))?,
            read_state: is_first.then_some(state),
        };
        Ok((message, goes_on))
    }

    async fn page(&mut self) -> Result<(Page, v1::ReadState), ApiError> {
        let from = match (self.request.direction, self.end) {
            // The newest event of this view may have come after the first one.
            (Direction::Descending, Some(end)) => Some(self.next.map_or(end, |next| next.min(end))),
            (Direction::Ascending | Direction::Descending, _) => self.next,
        };
        let request = PageRequest {
            from,
            until: self.end.filter(|_| self.request.direction == Direction::Ascending),
            direction: self.request.direction,
            count_max: usize::try_from(self.left).unwrap_or(usize::MAX).min(MESSAGE_EVENTS),
            bytes_max: self.share.next_page_bytes(),
        };
        // What a later view needs is in the first one already.
        let (level, deadline) = match self.end {
            None => (self.request.level, self.deadline),
            Some(_) => (ReadLevel::Local, Instant::now() + VIEW_TIMEOUT),
        };
        let (asked, budget) = (self.asked.clone(), self.api.reads.read_budgets());
        let beginnings = self.api.reads.first_visible();
        let read = self.api.reads.read(&self.request.boundary, level, deadline, move |snapshot, boundary| {
            let page =
                gap::guard(snapshot, boundary, (request.from, request.direction), asked.as_deref(), || {
                    beginnings.read_events(snapshot, boundary, &request, asked.as_deref(), &mut budget())
                })?;
            Ok((page, boundary.incarnation))
        });
        let ((page, incarnation), state) = read.await?;
        if *self.incarnation.get_or_insert(incarnation) != incarnation {
            return Err(ApiError::BoundaryDeleted { boundary: self.request.boundary.clone() });
        }
        Ok((page?, state))
    }
}
