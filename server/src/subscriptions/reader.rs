//! One subscription: a cursor over the boundary that moves on as events are taken.
//!
//! **Invariants**: the cursor has one owner. A batch is checked whole before any of it is sent: the first row may be the
//! cursor's own, every other one must be further on. The next batch is read while the one before is being sent, and no
//! other one, so a subscriber that is slow costs a few batches, which shrink when there are many such, and is never dropped for it.
//! A wake-up is taken before the read
//! that it is for.

use std::{pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, MaybeDone, maybe_done},
    stream::BoxStream,
};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::wake_ups::{Frontier, Listener};
use tidemark_state_machine::{
    Boundary, cross_check,
    read::{self, AwaitedValues, Page, PageRequest, PreparedQuery},
    seeded,
};
use tidemark_storage::{Direction, EventKey, Position, Snapshot};
use tokio::time::Instant;

use super::{
    SubscribedBoundary, connectivity::Connectivity, exclusive_name::ExclusiveName, registry::Registration,
};
use crate::{
    convert::{errors, event_batch, position_to_message},
    reads::{ReadLevel, StateReader, page_budget::PageShare},
};

/// Messages of a subscription. An error is the last item.
pub type SubscriptionStream = BoxStream<'static, Result<v1::CatchUpSubscribeToEventsResponse, ApiError>>;

/// Events of one batch, at most.
const BATCH_EVENTS: usize = 1_000;

/// Bytes of the events of one batch, at most, unless one event has more.
const BATCH_BYTES: usize = 256 << 10;

/// A reader reads at this interval even without a wake-up, which bounds the cost of a lost one.
const WATCHDOG: Duration = Duration::from_secs(10);

/// Heartbeats and periodic reads of all subscriptions fall on the same moments, so that one wake-up of a thread and one
/// write to a connection serve many of them.
const TOGETHER: Duration = Duration::from_millis(500);

/// A view of the local state is there at once, so this only bounds a node that hangs.
const VIEW_TIMEOUT: Duration = Duration::from_secs(60);

/// Where a subscription is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cursor {
    /// The latest match is to be looked for.
    Latest,
    /// Among everything that comes in order.
    After {
        /// The next read begins here, itself included.
        from: Position,
        /// Everything up to here was sent, or does not match.
        seen: Position,
    },
}

impl Cursor {
    pub(super) fn after(position: Position) -> Self {
        Self::After { from: position, seen: position }
    }
}

/// A subscription that runs.
pub(super) struct Reader {
    pub(super) reads: Arc<StateReader>,
    pub(super) subject: SubscribedBoundary,
    pub(super) asked: Option<Arc<PreparedQuery>>,
    pub(super) cursor: Cursor,
    pub(super) listener: Listener,
    pub(super) name: Option<ExclusiveName>,
    /// Absent if it does not matter.
    pub(super) connectivity: Option<Connectivity>,
    pub(super) heartbeat: Duration,
    /// Absent for the node's own readers, which are not listed.
    pub(super) registration: Option<Registration>,
}

impl Reader {
    /// Runs it as it is asked for messages; the first one says that it has begun after `after`.
    pub(super) fn into_stream(self, after: Option<Position>, cut: Option<Position>) -> SubscriptionStream {
        let started = v1::SubscriptionStarted {
            node_id: self.reads.raft().identity().node_id,
            after_position: after.map(position_to_message),
            removed_to: cut.map(position_to_message),
            epoch: self.name.as_ref().map_or(0, |name| name.lease().epoch().get()),
        };
        let first = v1::catch_up_subscribe_to_events_response::Item::Started(started);
        let now = Instant::now();
        let running = Running {
            share: self.reads.page_budget.share(BATCH_BYTES),
            reader: self,
            due: Some(first),
            ahead: None,
            is_catching_up: true,
            must_read: true,
            heartbeat_at: now,
            watchdog_at: now,
        };
        let messages = futures::stream::unfold(Some(running), |running| async {
            let mut running = running?;
            match running.next().await {
                Ok(item) => {
                    let message = v1::CatchUpSubscribeToEventsResponse { item: Some(item) };
                    Some((Ok(message), Some(running)))
                }
                Err(error) => Some((Err(error), None)),
            }
        });
        messages.boxed()
    }
}

type Item = v1::catch_up_subscribe_to_events_response::Item;

struct Running {
    reader: Reader,
    share: PageShare,
    /// To be sent next, whatever else there is.
    due: Option<Item>,
    /// The next read, which runs while the previous batch is being sent.
    ahead: Option<Pin<Box<MaybeDone<PendingBatch>>>>,
    /// Since it has last been told that it has everything, more came than one batch.
    is_catching_up: bool,
    must_read: bool,
    /// If nothing is sent until then.
    heartbeat_at: Instant,
    /// If nothing is read until then.
    watchdog_at: Instant,
}

/// What one read found, and the cursor after it.
struct Batch {
    cursor: Cursor,
    /// Everything up to here was looked at.
    reached: Position,
    events: usize,
    bytes: usize,
    /// Absent if nothing is for the subscriber.
    batch: Option<v1::EventBatch>,
    /// Whether nothing more is visible in that view.
    is_all: bool,
    /// Of that view.
    clock_ms: u64,
    /// What to wait for now, if not for every event.
    awaited: Option<AwaitedValues>,
}

type PendingBatch = BoxFuture<'static, Result<Batch, ApiError>>;

impl Batch {
    /// A batch is checked whole before any of it is sent.
    fn new(mut cursor: Cursor, page: Page, clock_ms: u64) -> Result<Self, ApiError> {
        let (reached, is_all) = (cursor.reached(&page), page.next.is_none());
        let rows = cursor.advance(page)?;
        let events = rows.len();
        let bytes = rows.iter().map(|(_, value)| value.len()).sum();
        let batch = (events > 0).then(|| event_batch::batch(rows)).transpose();
        let batch = batch.map_err(|fault| errors::fault(&fault))?.map(|batch| batch.with_more(!is_all));
        Ok(Self { cursor, reached, events, bytes, batch, is_all, clock_ms, awaited: None })
    }
}

impl Running {
    /// The next message, as soon as there is one.
    async fn next(&mut self) -> Result<Item, ApiError> {
        loop {
            self.reader.check()?;
            if let Some(item) = self.due.take() {
                self.sent();
                return Ok(item);
            }
            // The position of a heartbeat also passes the events that woke nobody.
            if !self.must_read
                && Instant::now() >= self.heartbeat_at
                && self.reader.listener.has_new_events()
                && let Some(batch) = self.read().await?
            {
                self.sent();
                return Ok(Item::Events(batch));
            }
            if let Some(item) = self.heartbeat() {
                return Ok(item);
            }
            if !self.must_read {
                self.share.rest();
                self.wait().await?;
                continue;
            }
            if let Some(batch) = self.read().await? {
                self.sent();
                return Ok(Item::Events(batch));
            }
        }
    }

    fn sent(&mut self) {
        self.heartbeat_at = self.together(self.reader.heartbeat);
    }

    /// About `after` from now, and never later.
    fn together(&self, after: Duration) -> Instant {
        let at = self.reader.reads.clock().monotonic() + after;
        let early = Duration::from_millis((at.as_millis() % TOGETHER.as_millis()) as u64);
        Instant::now() + if early * 8 <= after { after - early } else { after }
    }

    fn heartbeat(&mut self) -> Option<Item> {
        let Cursor::After { seen, .. } = self.reader.cursor else { return None };
        (Instant::now() >= self.heartbeat_at).then(|| {
            self.sent();
            Item::Heartbeat(v1::Heartbeat { position: Some(position_to_message(seen)) })
        })
    }

    /// Waits until there may be something to read or to send.
    async fn wait(&mut self) -> Result<(), ApiError> {
        tokio::select! {
            () = self.reader.listener.pending() => self.must_read = true,
            () = tokio::time::sleep_until(self.watchdog_at.min(self.heartbeat_at)) => {
                self.must_read = Instant::now() >= self.watchdog_at;
            }
            error = ended(&self.reader.reads, &self.reader.name, &mut self.reader.connectivity) => return Err(error),
        }
        Ok(())
    }

    /// Reads a batch; nothing if none of it is for the subscriber.
    async fn read(&mut self) -> Result<Option<v1::EventBatch>, ApiError> {
        let look = match self.ahead.take() {
            Some(mut ahead) => {
                ahead.as_mut().await;
                ahead.as_mut().take_output().expect("it was just waited for")?
            }
            None => {
                let quiet = self.begins_to_read().filter(|_| !self.is_catching_up);
                self.reader.look(quiet, self.share.next_page_bytes()).await?
            }
        };
        // The boundary or the lease may have gone while the batch was read.
        self.reader.check()?;
        self.reader.cursor = look.cursor;
        self.share.note_page(look.bytes);
        if let Some(registration) = &self.reader.registration {
            registration.advanced(look.reached, look.events);
        }
        self.must_read = !look.is_all;
        self.is_catching_up |= !look.is_all;
        if look.is_all {
            if let Some(awaited) = look.awaited {
                self.reader.listener.narrow(awaited);
            }
            if std::mem::take(&mut self.is_catching_up) {
                let position = Some(position_to_message(look.reached));
                self.due = Some(Item::CaughtUp(v1::CaughtUp { position, clock_ms: look.clock_ms }));
            }
        } else if let Cursor::After { from, .. } = look.cursor {
            self.begins_to_read();
            let reading = self.reader.read_from(from, None, self.share.next_page_bytes());
            let mut ahead = Box::pin(maybe_done(reading));
            // It begins when it is first asked for.
            let _ = futures::poll!(ahead.as_mut());
            self.ahead = Some(ahead);
        }
        Ok(look.batch)
    }

    fn begins_to_read(&mut self) -> Option<Frontier> {
        self.watchdog_at = self.together(WATCHDOG);
        self.reader.listener.take_quiet()
    }
}

/// Waits until the subscription must end, and says why.
async fn ended(
    reads: &StateReader,
    name: &Option<ExclusiveName>,
    connectivity: &mut Option<Connectivity>,
) -> ApiError {
    let lost = async {
        match name {
            Some(name) if !seeded!(ServesWithoutLease) => name.lease().lost().await,
            Some(_) | None => std::future::pending().await,
        }
    };
    let cut_off = async {
        match connectivity {
            Some(connectivity) => connectivity.cut_off().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        () = reads.stopping() => ApiError::Stopping,
        () = lost => ApiError::LeaseLost,
        () = cut_off => ApiError::NoQuorum,
    }
}

impl Reader {
    /// Whether the subscription may go on.
    fn check(&self) -> Result<(), ApiError> {
        if self.reads.is_stopping() {
            return Err(ApiError::Stopping);
        }
        if self.name.as_ref().is_some_and(|name| !name.lease().is_valid()) && !seeded!(ServesWithoutLease) {
            return Err(ApiError::LeaseLost);
        }
        if self.connectivity.as_ref().is_some_and(Connectivity::is_cut_off) {
            return Err(ApiError::NoQuorum);
        }
        let lives = self.reads.is_active(&self.subject.boundary, self.subject.incarnation);
        if lives { Ok(()) } else { Err(self.subject.deleted()) }
    }

    /// What comes next from where the cursor is. No match lies between the cursor and `quiet`.
    async fn look(&self, quiet: Option<Frontier>, bytes_max: usize) -> Result<Batch, ApiError> {
        match self.cursor {
            Cursor::Latest => self.latest().await,
            Cursor::After { from, .. } => self.read_from(from, quiet, bytes_max).await,
        }
    }

    /// What comes next from `from` on. The batch is made where it is read, so that sending the one before is not held up.
    fn read_from(&self, from: Position, quiet: Option<Frontier>, bytes_max: usize) -> PendingBatch {
        let cursor = self.cursor;
        let request = PageRequest {
            from: Some(from),
            until: None,
            direction: Direction::Ascending,
            count_max: BATCH_EVENTS,
            bytes_max,
        };
        let look = self.view(request, quiet, move |page, clock_ms, awaited| {
            Batch::new(cursor, page, clock_ms).map(|batch| Batch { awaited, ..batch })
        });
        async { look.await? }.boxed()
    }

    /// The latest match as a batch of its own, which ends where the first view ended.
    async fn latest(&self) -> Result<Batch, ApiError> {
        let mut request = PageRequest {
            from: None,
            until: None,
            direction: Direction::Descending,
            count_max: 1,
            bytes_max: BATCH_BYTES,
        };
        let (mut page, clock_ms) = self.view(request, None, |page, clock_ms, _| (page, clock_ms)).await?;
        let frontier = page.frontier;
        while page.events.is_empty()
            && let Some(next) = page.next
        {
            request.from = Some(next);
            self.check()?;
            page = self.view(request, None, |page, _, _| page).await?;
        }
        Batch::new(Cursor::Latest, Page { next: None, frontier, ..page }, clock_ms)
    }

    /// Reads a page and gives what `make` makes of it, of the clock of its view, and of what to wait for after it.
    fn view<T: Send + 'static>(
        &self,
        request: PageRequest,
        quiet: Option<Frontier>,
        make: impl Fn(Page, u64, Option<AwaitedValues>) -> T + Send + Sync + 'static,
    ) -> BoxFuture<'static, Result<T, ApiError>> {
        let (reads, subject, asked) = (Arc::clone(&self.reads), self.subject.clone(), self.asked.clone());
        let (budget, beginnings) = (reads.read_budgets(), reads.first_visible());
        let (incarnation, cursor) = (subject.incarnation, self.cursor);
        let job = move |snapshot: &dyn Snapshot, boundary: &Boundary| {
            if boundary.incarnation != incarnation {
                return Ok(None);
            }
            let seen = if let Cursor::After { seen, .. } = cursor { seen } else { Position::START };
            let quiet =
                quiet.map_or(seen, |(clock_ms, id)| Position::new(boundary.clock_bucket(clock_ms), id));
            // Retention may have removed what the reader slept through.
            if boundary.has_gap_after(seen) && quiet < boundary.removed_to {
                return Ok(Some(Err(errors::gap(boundary.removed_to))));
            }
            let clock_ms = read::clock_ms(snapshot)?;
            let page =
                beginnings.read_events(snapshot, boundary, &request, asked.as_deref(), &mut budget())?;
            // An erasure can make an event match.
            if cross_check::is_enabled() && !boundary.was_erased_after(seen) {
                let is_missed = |(key, _): &(EventKey, _)| seen < key.position() && key.position() <= quiet;
                assert!(!page.events.iter().any(is_missed), "a subscription slept through a match");
            }
            let awaited = match asked.as_ref().filter(|_| page.next.is_none()) {
                Some(asked) => AwaitedValues::of(snapshot, boundary, asked.query())?,
                None => None,
            };
            Ok(Some(Ok(make(page, clock_ms, awaited))))
        };
        let reading = async move {
            let deadline = Instant::now() + VIEW_TIMEOUT;
            match reads.read(&subject.boundary, ReadLevel::Local, deadline, job).await {
                Ok((Some(made), _)) => made,
                Ok((None, _))
                | Err(
                    ApiError::BoundaryInactive { .. }
                    | ApiError::BoundaryUnknown { .. }
                    | ApiError::BoundaryProvisioning { .. },
                ) => Err(subject.deleted()),
                Err(error) => Err(error),
            }
        };
        reading.boxed()
    }
}

impl Cursor {
    /// Everything up to here will have been sent, or does not match, once `page` has been taken.
    fn reached(self, page: &Page) -> Position {
        let before = match self {
            Self::Latest => Position::START,
            Self::After { seen, .. } => seen,
        };
        let last = page.events.last().map_or(before, |(key, _)| key.position());
        let mut looked_at = page.next.map_or(page.frontier, Position::just_before);
        if seeded!(CursorAhead) {
            looked_at.prepare_position += 1;
        }
        before.max(last).max(looked_at)
    }

    /// The rows of `page` that are to be sent; the cursor is after them then.
    fn advance(&mut self, page: Page) -> Result<Vec<(EventKey, Bytes)>, ApiError> {
        let reached = self.reached(&page);
        let (mut last, mut is_first) = match *self {
            Self::Latest => (Position::NONE, false),
            Self::After { seen, .. } => (seen, true),
        };
        let mut rows = Vec::with_capacity(page.events.len());
        for (key, value) in page.events {
            let position = key.position();
            let is_own = std::mem::take(&mut is_first) && position == last;
            if is_own {
                continue;
            }
            if position <= last {
                tracing::error!(%position, %last, "a batch of a subscription is out of order");
                return Err(ApiError::Internal { what: "read events in their order".to_owned() });
            }
            last = position;
            rows.push((key, value));
        }
        *self = Self::After { from: page.next.unwrap_or(reached), seen: reached };
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use tidemark_proto::record::StoredEvent;
    use tidemark_storage::BoundaryHash;

    use super::*;

    fn at(commit_position: i64, prepare_position: i64) -> Position {
        Position { commit_position, prepare_position }
    }

    fn page(positions: &[(i64, i64)], next: Option<Position>, frontier: Position) -> Page {
        let row = |&(commit, prepare): &(i64, i64)| {
            let key = EventKey::at(BoundaryHash(1), at(commit, prepare));
            (key, Bytes::from(StoredEvent::default().encode_to_vec()))
        };
        Page { events: positions.iter().map(row).collect(), next, frontier }
    }

    fn sent(cursor: &mut Cursor, page: Page) -> Vec<Position> {
        let rows = cursor.advance(page).expect("the page is in order");
        rows.iter().map(|(key, _)| key.position()).collect()
    }

    #[test]
    fn the_event_at_the_cursor_is_left_out_and_the_cursor_ends_at_the_frontier() {
        let mut cursor = Cursor::after(at(5, 5));
        assert_eq!(sent(&mut cursor, page(&[(5, 5), (6, 6)], None, at(9, 8))), [at(6, 6)]);
        assert_eq!(cursor, Cursor::after(at(9, 8)));
    }

    #[test]
    fn a_page_that_ended_early_goes_on_at_its_next_one() {
        let mut cursor = Cursor::after(at(5, 5));
        assert_eq!(sent(&mut cursor, page(&[(6, 6)], Some(at(7, 9)), at(9, 20))), [at(6, 6)]);
        assert_eq!(cursor, Cursor::After { from: at(7, 9), seen: at(7, 8) });
        assert_eq!(sent(&mut cursor, page(&[(7, 9)], None, at(9, 20))), [at(7, 9)]);
        assert_eq!(cursor, Cursor::after(at(9, 20)));
    }

    #[test]
    fn a_cursor_that_is_ahead_of_the_view_stays_where_it_is() {
        let mut cursor = Cursor::after(at(50, 50));
        assert_eq!(sent(&mut cursor, page(&[], None, at(9, 8))), []);
        assert_eq!(cursor, Cursor::after(at(50, 50)));
    }

    #[test]
    fn a_page_out_of_order_sends_nothing_and_moves_nothing() {
        for wrong in [&[(4, 4)][..], &[(6, 6), (6, 6)], &[(7, 7), (6, 6)], &[(6, 6), (5, 5)]] {
            let mut cursor = Cursor::after(at(5, 5));
            assert!(cursor.advance(page(wrong, None, at(9, 8))).is_err(), "{wrong:?}");
            assert_eq!(cursor, Cursor::after(at(5, 5)));
        }
    }

    #[test]
    fn the_latest_match_is_sent_once_and_the_rest_comes_behind_the_frontier() {
        let mut cursor = Cursor::Latest;
        assert_eq!(sent(&mut cursor, page(&[(3, 3)], None, at(9, 8))), [at(3, 3)]);
        assert_eq!(cursor, Cursor::after(at(9, 8)));
        let mut cursor = Cursor::Latest;
        assert_eq!(sent(&mut cursor, page(&[], None, at(9, 8))), []);
        assert_eq!(cursor, Cursor::after(at(9, 8)));
    }
}
