//! The point in the log at which an earlier state is read.

use std::cmp::max_by_key;

use tidemark_client::{ApiError, Client, Error, tag, v1};
use tidemark_proto::text::times::moment;

use crate::{Timestamp, selection::order};

/// For [`Model::state_as_of`](crate::Model::state_as_of). All kinds are inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum AsOf {
    /// The events up to this position.
    Position(v1::Position),
    /// The events that had happened by this time, by the leader's clock.
    Time(Timestamp),
    /// The events that had happened just after an append. Make it from the append's result.
    #[non_exhaustive]
    Written {
        /// The position of its first event.
        first: v1::Position,
        /// That of its last one.
        last: v1::Position,
    },
}

impl From<v1::Position> for AsOf {
    fn from(position: v1::Position) -> Self {
        Self::Position(position)
    }
}

impl From<Timestamp> for AsOf {
    fn from(time: Timestamp) -> Self {
        Self::Time(time)
    }
}

impl From<&v1::WriteResult> for AsOf {
    fn from(written: &v1::WriteResult) -> Self {
        let part = |at: usize| {
            written.write_id.get(at..at + 16).and_then(|hex| i64::from_str_radix(hex, 16).ok()).unwrap_or(0)
        };
        let first = v1::Position { commit_position: part(16), prepare_position: part(32) };
        let last = written.log_position.unwrap_or_default();
        match [last, first].iter().find(|at| written.handles.contains(&at.prepare_position.unsigned_abs())) {
            Some(at) => Self::Position(v1::Position { commit_position: at.commit_position, ..last }),
            None => Self::Written { first, last },
        }
    }
}

impl AsOf {
    pub(crate) async fn position(self, client: &Client, boundary: &str) -> Result<v1::Position, Error> {
        match self {
            Self::Position(position) => Ok(max_by_key(position, v1::Position::default(), |at| order(*at))),
            Self::Time(time) => last_by(client, boundary, time.unix_ms()).await,
            Self::Written { first, last } => {
                let then =
                    last_by(client, boundary, appended_ms(client, boundary, [last, first]).await?).await?;
                Ok(v1::Position {
                    prepare_position: then.prepare_position.min(last.prepare_position),
                    ..then
                })
            }
        }
    }
}

/// A scheduled event lies elsewhere, but has the time of its append.
async fn appended_ms(client: &Client, boundary: &str, ends: [v1::Position; 2]) -> Result<i64, Error> {
    for from_position in ends.map(Some) {
        let request = v1::ListScheduledRequest {
            boundary: boundary.to_owned(),
            from_position,
            count: 1,
            ..Default::default()
        };
        // In this order, because the event may happen meanwhile.
        let scheduled = client.list_scheduled(request).await?;
        let page = client.get_events(v1::GetEventsRequest { from_position, ..one_event(boundary) }).await?;
        let event = scheduled.events.iter().chain(&page.events).find(|event| event.position == from_position);
        if let Some(at) = event.and_then(|event| event.date_appended) {
            return Ok(tidemark_proto::text::times::to_ms(&at));
        }
    }
    let why = "the first and the last event of this append are gone or were moved: give a position or a time";
    Err(ApiError::invalid("as_of", why).into())
}

async fn last_by(client: &Client, boundary: &str, unix_ms: i64) -> Result<v1::Position, Error> {
    let time = moment(unix_ms.max(0).unsigned_abs());
    let (query, direction) = (Some(tag("@time").lte(time).into()), v1::Direction::Descending.into());
    let mut request = v1::GetEventsRequest { query, direction, ..one_event(boundary) };
    loop {
        let page = client.get_events(request.clone()).await?;
        match page.events.first() {
            Some(event) => return Ok(event.position.unwrap_or_default()),
            None if page.has_more => request.from_position = page.next_position,
            None => return Ok(page.read_state.and_then(|view| view.removed_to).unwrap_or_default()),
        }
    }
}

/// The node refuses a position that retention has removed, or a restore has lost, also during the read.
pub(crate) async fn check_kept(client: &Client, boundary: &str, position: v1::Position) -> Result<(), Error> {
    if position != v1::Position::default() {
        client
            .get_events(v1::GetEventsRequest { from_position: Some(position), ..one_event(boundary) })
            .await?;
    }
    Ok(())
}

fn one_event(boundary: &str) -> v1::GetEventsRequest {
    v1::GetEventsRequest { boundary: boundary.to_owned(), count: 1, ..Default::default() }
}
