//! Reads the events of a boundary page by page.

use tidemark_proto::v1::{Direction, Event, GetEventsRequest, Position, Query, ReadConsistency};

use crate::{api::Api, arguments::consistency::Consistency, exit::CliError};

/// All events of a boundary, page by page.
#[derive(Debug)]
pub struct Pages {
    boundary: String,
    direction: Direction,
    consistency: ReadConsistency,
    /// Absent: all events.
    pub query: Option<Query>,
    /// Where the next page begins.
    pub from: Option<Position>,
    done: bool,
}

impl Pages {
    /// Begins at the first event in this direction.
    pub fn new(boundary: String, direction: Direction, consistency: ReadConsistency) -> Self {
        Self { boundary, direction, consistency, query: None, from: None, done: false }
    }

    /// All events in order, as of everything acknowledged before each page.
    pub fn linearizable(boundary: &str) -> Self {
        Self::new(boundary.to_owned(), Direction::Ascending, Consistency::Linearizable.into())
    }

    /// The next page of at most `count` events; nothing after the last one. A page may be empty in the middle, when
    /// the server's scan budget ended it.
    pub async fn next(&mut self, api: &dyn Api, count: u32) -> Result<Option<Vec<Event>>, CliError> {
        if self.done {
            return Ok(None);
        }
        let request = GetEventsRequest {
            boundary: self.boundary.clone(),
            query: self.query.clone(),
            from_position: self.from,
            count,
            direction: self.direction.into(),
            consistency: Some(self.consistency),
        };
        let page = api.read(request).await?;
        // Without a next position there is nowhere to go on from, whatever `has_more` says.
        self.done = !page.has_more || page.next_position.is_none();
        self.from = page.next_position;
        Ok(Some(page.events))
    }
}
