//! The live tail: new events as rows, in server-sent events. The id of each is a position, so a browser resumes by itself.

use std::{collections::VecDeque, convert::Infallible, time::Duration};

use axum::response::{
    IntoResponse,
    sse::{Event, KeepAlive, Sse},
};
use futures::{Stream, StreamExt, stream};
use maud::Html;
use tidemark_proto::{
    ApiError, Retry,
    query_text::observed_text,
    text::figures::counted,
    v1::{
        self, Position, catch_up_subscribe_to_events_response::Item,
        subscriptions_client::SubscriptionsClient,
    },
};
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;

use crate::{
    links,
    pages::events,
    params,
    parts::{event_row::EventTable, layout::Answer},
    visit::{READ_TIMEOUT, Visit},
};

/// Rows of one second. People cannot read more, so the others are only counted.
const ROWS_MAX: usize = 50;
const WINDOW: Duration = Duration::from_secs(1);

/// What the browser is told.
#[derive(Debug, PartialEq)]
enum News {
    Event(Box<v1::Event>),
    /// This number of events up to a position got no row.
    Skipped(u64, Position),
    Failed(ApiError),
}

pub(crate) async fn follow(visit: &Visit) -> Result<Answer, ApiError> {
    let resumed = visit.headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let resumed = resumed.map(|id| params::position("Last-Event-ID", id)).transpose()?;
    let request = v1::CatchUpSubscribeToEventsRequest {
        boundary: visit.boundary().to_owned(),
        query: events::query(visit.params.trimmed("q")).map_err(|error| error.refusal("query"))?,
        after_position: resumed.or(visit.params.position("after")?),
        consistency: visit.consistency(),
        ..Default::default()
    };
    let table = EventTable::new(visit.boundary(), request.query.as_ref());
    let mut client = SubscriptionsClient::new(visit.api.clone()).max_decoding_message_size(usize::MAX);
    let started = timeout(READ_TIMEOUT, client.catch_up_subscribe_to_events(visit.request(request))).await;
    // A browser tries again after a stream that ends, but not after an error of HTTP.
    let answers = match started.unwrap_or_else(|_| Err(ApiError::DeadlineExceeded.into())) {
        Ok(answers) => answers.into_inner().boxed(),
        Err(status) => stream::iter([Err(status)]).boxed(),
    };
    let (boundary, query) = (visit.boundary().to_owned(), visit.params.trimmed("q").to_owned());
    let prefix = visit.prefix().to_owned();
    let events = throttled(answers)
        .map(move |news| Ok::<_, Infallible>(to_event(news, &table, &boundary, &query, &prefix)));
    // Without it nginx holds rows back until its buffer is full.
    let unbuffered = [("x-accel-buffering", "no")];
    Ok(Answer::Other((unbuffered, Sse::new(events).keep_alive(KeepAlive::default())).into_response()))
}

fn to_event(news: News, table: &EventTable, boundary: &str, query: &str, prefix: &str) -> Event {
    // The format has no way to carry a CR.
    let row = |position, row: Html| {
        Event::default().id(observed_text(position)).data(crate::html::finish(row, prefix).replace('\r', " "))
    };
    match news {
        News::Event(event) => row(event.position.as_ref(), table.row(&event)),
        News::Skipped(count, last) => {
            let link = links::with(
                &links::boundary(boundary),
                &[("q", query), ("from", &observed_text(Some(&last)))],
            );
            row(Some(&last), table.gap(&link, &format!("{} not shown", counted(count, "further event"))))
        }
        News::Failed(error) => {
            let name = if error.retryable() == Retry::Never { "ended" } else { "interrupted" };
            Event::default().event(name).data(error.to_string().replace('\r', " "))
        }
    }
}

struct Throttle<S> {
    /// Nothing after its end.
    answers: Option<S>,
    ready: VecDeque<News>,
    window_ends: Instant,
    rows_left: usize,
    skipped: Option<(u64, Position)>,
}

fn throttled<S>(answers: S) -> impl Stream<Item = News>
where
    S: Stream<Item = Result<v1::CatchUpSubscribeToEventsResponse, Status>> + Unpin,
{
    let throttle = Throttle {
        answers: Some(answers),
        ready: VecDeque::new(),
        window_ends: Instant::now(),
        rows_left: 0,
        skipped: None,
    };
    stream::unfold(throttle, |mut throttle| async move { Some((throttle.next().await?, throttle)) })
}

impl<S: Stream<Item = Result<v1::CatchUpSubscribeToEventsResponse, Status>> + Unpin> Throttle<S> {
    async fn next(&mut self) -> Option<News> {
        while self.ready.is_empty() {
            let answer = self.answers.as_mut()?.next();
            let answer = if self.skipped.is_some() {
                timeout_at(self.window_ends, answer).await
            } else {
                Ok(answer.await)
            };
            if Instant::now() >= self.window_ends {
                self.report_skipped();
                (self.window_ends, self.rows_left) = (Instant::now() + WINDOW, ROWS_MAX);
            }
            match answer.map(|answer| answer.map(events_in)) {
                Ok(Some(Ok(events))) => events.into_iter().for_each(|event| self.take(event)),
                Ok(end) => {
                    self.report_skipped();
                    self.ready.extend(end.and_then(Result::err).map(News::Failed));
                    self.answers = None;
                }
                Err(_) => {}
            }
        }
        self.ready.pop_front()
    }

    fn take(&mut self, event: v1::Event) {
        if self.rows_left > 0 {
            self.rows_left -= 1;
            self.ready.push_back(News::Event(Box::new(event)));
        } else {
            self.skipped =
                Some((self.skipped.map_or(1, |(count, _)| count + 1), event.position.unwrap_or_default()));
        }
    }

    fn report_skipped(&mut self) {
        self.ready.extend(self.skipped.take().map(|(count, last)| News::Skipped(count, last)));
    }
}

fn events_in(
    answer: Result<v1::CatchUpSubscribeToEventsResponse, Status>,
) -> Result<Vec<v1::Event>, ApiError> {
    match answer?.item {
        Some(Item::Events(batch)) => batch.into_events(),
        Some(Item::Started(_) | Item::CaughtUp(_) | Item::Heartbeat(_)) | None => Ok(Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(id: i64) -> Position {
        Position { commit_position: 1, prepare_position: id }
    }

    fn event(id: i64) -> v1::Event {
        v1::Event { position: Some(at(id)), ..Default::default() }
    }

    fn batch(ids: std::ops::Range<i64>) -> Result<v1::CatchUpSubscribeToEventsResponse, Status> {
        let events = v1::GetEventsResponse { events: ids.map(event).collect(), ..Default::default() };
        // Both messages have their events in the first field.
        let events = v1::EventBatch::from_encoded(prost::Message::encode_to_vec(&events).into());
        Ok(v1::CatchUpSubscribeToEventsResponse { item: Some(Item::Events(events)) })
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_has_fifty_rows_and_then_a_count_of_the_others() {
        let (node, answers) = futures::channel::mpsc::unbounded();
        let (mut news, began) = (Box::pin(throttled(answers)), Instant::now());
        node.unbounded_send(batch(0..40)).unwrap();
        node.unbounded_send(batch(40..120)).unwrap();
        for id in 0..50 {
            assert_eq!(news.next().await, Some(News::Event(event(id).into())));
        }
        assert_eq!((news.next().await, began.elapsed()), (Some(News::Skipped(70, at(119))), WINDOW));

        node.unbounded_send(batch(120..171)).unwrap();
        node.unbounded_send(Err(ApiError::Stopping.into())).unwrap();
        let rest: Vec<_> = news.collect().await;
        assert_eq!(
            rest[49..],
            [News::Event(event(169).into()), News::Skipped(1, at(170)), News::Failed(ApiError::Stopping)]
        );
    }
}
