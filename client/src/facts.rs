//! The facts of a decision, and how they are read as of one position (ADR 030).

use tidemark_proto::query_text::parse_query;
use tidemark_proto::v1::read_consistency::Level;
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;

use crate::client::Client;
use crate::context::{Context, Found, order};
use crate::decide::DecideError;
use crate::error::Error;
use crate::query::{Criterion, Query};
use crate::types::NOTHING;

/// What a decision is based on: a query, and whether to read all its matches or only the latest. The save observes the
/// whole query in both cases.
#[derive(Debug, Clone, PartialEq)]
pub struct Facts {
    pub(crate) query: v1::Query,
    depth: Depth,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Depth {
    All,
    Latest,
}

impl Facts {
    /// Every event that matches.
    pub fn all(query: impl Into<v1::Query>) -> Self {
        Self { query: query.into(), depth: Depth::All }
    }

    /// Only the latest match of each criterion. Use it when the last event holds the whole state, such as a balance.
    pub fn latest(query: impl Into<v1::Query>) -> Self {
        Self { query: query.into(), depth: Depth::Latest }
    }
}

impl From<Query> for Facts {
    /// Every event that matches.
    fn from(query: Query) -> Self {
        Self::all(query)
    }
}

impl From<&Query> for Facts {
    /// Every event that matches.
    fn from(query: &Query) -> Self {
        Self::all(query)
    }
}

impl From<Criterion> for Facts {
    /// Every event that matches.
    fn from(criterion: Criterion) -> Self {
        Self::all(criterion)
    }
}

impl From<v1::Query> for Facts {
    /// Every event that matches.
    fn from(query: v1::Query) -> Self {
        Self::all(query)
    }
}

/// Reads the facts for one attempt.
pub(crate) struct FactReader<'d> {
    pub(crate) client: &'d Client,
    pub(crate) boundary: &'d str,
    pub(crate) events_max: usize,
}

/// What the reads of one attempt have fixed and used so far.
#[derive(Default)]
struct Progress {
    /// That of the first read.
    head: Option<v1::Position>,
    /// Those of the last read.
    clock_ms: u64,
    cut: Option<v1::Position>,
    events: usize,
}

impl Progress {
    fn note(&mut self, state: Option<&v1::ReadState>) {
        self.head = self.head.or(state.and_then(|state| state.head_position));
        self.clock_ms = state.map_or(self.clock_ms, |state| state.clock_ms);
        self.cut = state.map_or(self.cut, |state| state.removed_to);
    }

    fn is_gone(&self, event: &v1::Event) -> bool {
        let expires_ms =
            event.expires_at.map(|at| i128::from(at.seconds) * 1_000 + i128::from(at.nanos) / 1_000_000);
        expires_ms.is_some_and(|at| at <= self.clock_ms.into())
            || (self.cut.is_some() && !is_beyond(event.position, self.cut))
    }
}

fn is_beyond(position: Option<v1::Position>, head: Option<v1::Position>) -> bool {
    position.zip(head).is_some_and(|(position, head)| order(&position) > order(&head))
}

impl FactReader<'_> {
    pub(crate) async fn read<E>(&self, facts: &[Facts], attempt: u32) -> Result<Context, DecideError<E>> {
        let deadline = Instant::now() + self.client.options().request_timeout;
        loop {
            if let Some(found) = self.read_once(facts).await? {
                return Ok(Context::new(attempt, found));
            }
            if Instant::now() >= deadline {
                let what = "reading several queries as of one position while they keep changing".to_owned();
                return Err(Error::Unavailable { last: Some(ApiError::NotSupported { what }) }.into());
            }
        }
    }

    /// Nothing if the reads do not show one state.
    async fn read_once<E>(&self, facts: &[Facts]) -> Result<Option<Vec<Found>>, DecideError<E>> {
        let mut in_order = Vec::from_iter(facts.iter().enumerate());
        // A node of an earlier release can give the latest matches only as of now.
        in_order.sort_by_key(|(_, facts)| facts.depth == Depth::All);
        let (mut progress, mut all) = (Progress::default(), Vec::new());
        for (index, Facts { query, depth }) in in_order {
            let head = progress.head;
            let found = match depth {
                Depth::All => self.read_all(query, &mut progress).await?,
                Depth::Latest => self.read_latest(query, &mut progress).await?,
            };
            if is_beyond(Some(found.position()), head) {
                return Ok(None);
            }
            progress.events += found.events().len();
            all.push((index, found));
        }
        // The last read lacks what had expired or was removed by then, perhaps a part of the same save.
        if all.iter().rev().skip(1).flat_map(|(_, found)| found.events()).any(|event| progress.is_gone(event))
        {
            return Ok(None);
        }
        all.sort_by_key(|(index, _)| *index);
        Ok(Some(all.into_iter().map(|(_, found)| found).collect()))
    }

    async fn read_all<E>(&self, query: &v1::Query, progress: &mut Progress) -> Result<Found, DecideError<E>> {
        let mut reader = self.client.read_events(v1::ReadEventsRequest {
            boundary: self.boundary.to_owned(),
            query: Some(query.clone()),
            from_position: None,
            count: 0,
            direction: v1::Direction::Ascending.into(),
            consistency: linearizable(),
        });
        let mut events = Vec::new();
        while let Some(event) = reader.next().await?.filter(|event| !is_beyond(event.position, progress.head))
        {
            if progress.events + events.len() >= self.events_max {
                return Err(DecideError::TooManyEvents { events_max: self.events_max });
            }
            events.push(event);
        }
        progress.note(reader.read_state());
        let position = events.last().and_then(|event| event.position);
        Ok(Found::all(events, position.unwrap_or(NOTHING)))
    }

    async fn read_latest(&self, query: &v1::Query, progress: &mut Progress) -> Result<Found, Error> {
        let criteria = match query.text.as_str() {
            "" => query.criteria.clone(),
            text => parse_query(text).map_err(|error| Error::Api(error.refusal("query.text")))?.criteria,
        };
        let request = v1::GetLatestByCriteriaRequest {
            boundary: self.boundary.to_owned(),
            criteria,
            consistency: linearizable(),
            until_position: progress.head,
            ..Default::default()
        };
        let answer = self.client.get_latest_by_criteria(request).await?;
        progress.note(answer.read_state.as_ref());
        let latest = answer.results.into_iter().map(|result| result.event).collect();
        Ok(Found::latest_of_each(latest, answer.context_position.unwrap_or(NOTHING)))
    }
}

fn linearizable() -> Option<v1::ReadConsistency> {
    Some(v1::ReadConsistency { level: Some(Level::Linearizable(v1::Linearizable {})) })
}
