//! Read, decide, save if the facts still hold; and if they do not, read and decide again.

use std::time::Duration;

use tidemark_proto::query_text::parse_query;
use tidemark_proto::v1::read_consistency::Level;
use tidemark_proto::{ApiError, v1};
use tokio::time::sleep;

use crate::client::Client;
use crate::context::{Context, Found};
use crate::error::Error;
use crate::query::{Criterion, Query};
use crate::types::{EventToSave, NOTHING, SaveRequest};

/// The default of [`Decide::attempts_max`].
const ATTEMPTS_MAX: u32 = 10;
/// The default of [`Decide::events_max`].
const EVENTS_MAX: usize = 100_000;

/// The longest pause after the first conflict; after each further one it is twice as long.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// What a decision is based on: a query, and whether to read all its matches or only the latest. The save observes the
/// whole query in both cases.
#[derive(Debug, Clone, PartialEq)]
pub struct Facts {
    query: v1::Query,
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

/// What to do, decided from a [`Context`].
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Decision {
    events: Vec<EventToSave>,
}

impl Decision {
    /// There is nothing to save, for example because the facts are as wanted already.
    pub fn nothing() -> Self {
        Self::default()
    }

    /// Save this event.
    pub fn event(event: EventToSave) -> Self {
        Self { events: vec![event] }
    }

    /// Save these events, all or none. An empty list is the same as [`nothing`](Self::nothing).
    pub fn events(events: impl IntoIterator<Item = EventToSave>) -> Self {
        Self { events: events.into_iter().collect() }
    }
}

impl From<EventToSave> for Decision {
    fn from(event: EventToSave) -> Self {
        Self::event(event)
    }
}

/// The result of a successful decision.
#[derive(Debug, Clone, PartialEq)]
pub struct Decided {
    /// The result of the save; absent if there was nothing to save.
    pub written: Option<v1::WriteResult>,
    /// How often the facts were read and the decision was made, at least 1.
    pub attempts: u32,
}

/// Why a decision was not saved, or may not have been. `E` is the error of the deciding function.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum DecideError<E> {
    /// The decision refused; nothing was written.
    #[error("{0}")]
    Refused(E),
    /// Every attempt conflicted with another save; nothing was written.
    #[error("the facts changed during each of {attempts} attempts: {last}")]
    Contended {
        /// How often the decision was made.
        attempts: u32,
        /// The last conflict, an [`ApiError::ContextConflict`].
        last: ApiError,
    },
    /// More events match than [`Decide::events_max`] allows; nothing was written.
    #[error(
        "more than {events_max} events match: narrow the query, read only the latest matches, or raise `events_max`"
    )]
    TooManyEvents {
        /// The limit.
        events_max: usize,
    },
    /// A read failed and nothing was written, or the save failed as described at [`Client::save`].
    #[error(transparent)]
    Client(#[from] Error),
}

/// A decision about one boundary, ready to [`run`](Self::run). Made by [`Client::decide`].
#[derive(Debug, Clone)]
#[must_use = "nothing is read or saved before it is run"]
pub struct Decide {
    client: Client,
    boundary: String,
    facts: Vec<Facts>,
    tracking: Option<v1::Tracking>,
    attempts_max: u32,
    events_max: usize,
}

impl Client {
    /// A decision that is based on these facts: a query for all events that match it, or [`Facts::latest`].
    ///
    /// ```no_run
    /// # async fn withdraw(client: tidemark_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// use tidemark_client::{DecideError, Decision, EventToSave, event_type, tag};
    ///
    /// #[derive(Debug, thiserror::Error)]
    /// #[error("there is not enough money")]
    /// struct NotEnough;
    ///
    /// let account = tag("account").eq("a-17");
    /// let changes = event_type("Paid").and(account.clone()).or(event_type("Withdrawn").and(account));
    /// let outcome = client
    ///     .decide("bank", &changes)
    ///     .run(|context| {
    ///         let paid = context.events().filter(|event| event.event_type == "Paid").count();
    ///         if paid == 0 {
    ///             return Err(NotEnough);
    ///         }
    ///         Ok(Decision::event(EventToSave::new("Withdrawn", r#"{"account":"a-17"}"#)))
    ///     })
    ///     .await;
    /// match outcome {
    ///     Ok(decided) => println!("done at attempt {}", decided.attempts),
    ///     Err(DecideError::Refused(NotEnough)) => println!("no"),
    ///     Err(error) => return Err(error.into()),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn decide(&self, boundary: impl Into<String>, facts: impl Into<Facts>) -> Decide {
        Decide {
            client: self.clone(),
            boundary: boundary.into(),
            facts: vec![facts.into()],
            tracking: None,
            attempts_max: ATTEMPTS_MAX,
            events_max: EVENTS_MAX,
        }
    }
}

impl Decide {
    /// Adds more facts. The context lists the facts in the order in which they were added.
    pub fn and(mut self, facts: impl Into<Facts>) -> Self {
        self.facts.push(facts.into());
        self
    }

    /// The save carries how far another log has been read; see [`SaveRequest::tracking`]. A decision for
    /// [`nothing`](Decision::nothing) stores no tracking.
    pub fn tracking(mut self, source: impl Into<String>, position: u64) -> Self {
        self.tracking = Some(v1::Tracking { source: source.into(), position });
        self
    }

    /// The maximum number of attempts when other saves change the facts. Default 10; 0 counts as 1.
    pub fn attempts_max(mut self, attempts_max: u32) -> Self {
        self.attempts_max = attempts_max.max(1);
        self
    }

    /// How many events an attempt may read into memory. Default 100,000.
    pub fn events_max(mut self, events_max: usize) -> Self {
        self.events_max = events_max;
        self
    }

    /// Reads the facts, calls `decide`, and saves its events if the facts still hold. After a conflict it pauses and
    /// starts again, so `decide` must have no side effects.
    ///
    /// Every attempt is one save with its own idempotency key. If the answer is lost, the client retries that save with
    /// the same key and does not decide again. Each read and each save has the client's full request timeout.
    ///
    /// # Errors
    /// [`DecideError`]. An outcome that is still unknown after
    /// [`Options::request_timeout`](crate::Options::request_timeout) is [`Error::OutcomeUnknown`] in
    /// [`DecideError::Client`].
    pub async fn run<E>(
        self,
        mut decide: impl FnMut(&Context) -> Result<Decision, E>,
    ) -> Result<Decided, DecideError<E>> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let context = self.read(attempts).await?;
            let decision = decide(&context).map_err(DecideError::Refused)?;
            if decision.events.is_empty() {
                return Ok(Decided { written: None, attempts });
            }
            match self.client.save(self.save_of(decision, context)).await {
                Ok(written) => return Ok(Decided { written: Some(written), attempts }),
                Err(Error::Api(last @ ApiError::ContextConflict { .. })) => {
                    if attempts >= self.attempts_max {
                        return Err(DecideError::Contended { attempts, last });
                    }
                    sleep(pause(attempts)).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn read<E>(&self, attempt: u32) -> Result<Context, DecideError<E>> {
        let mut context = Context::new(attempt);
        for facts in &self.facts {
            let room = self.events_max.saturating_sub(context.events().count());
            let found = match facts.depth {
                Depth::All => self.read_all(&facts.query, room).await?,
                Depth::Latest => self.read_latest(&facts.query).await?,
            };
            context.add(found);
        }
        Ok(context)
    }

    async fn read_all<E>(&self, query: &v1::Query, room: usize) -> Result<Found, DecideError<E>> {
        let mut reader = self.client.read_events(v1::ReadEventsRequest {
            boundary: self.boundary.clone(),
            query: Some(query.clone()),
            from_position: None,
            count: 0,
            direction: v1::Direction::Ascending.into(),
            consistency: linearizable(),
        });
        let mut events = Vec::new();
        while let Some(event) = reader.next().await? {
            if events.len() == room {
                return Err(DecideError::TooManyEvents { events_max: self.events_max });
            }
            events.push(event);
        }
        Ok(Found::all(events, reader.context_position().unwrap_or(NOTHING)))
    }

    async fn read_latest<E>(&self, query: &v1::Query) -> Result<Found, DecideError<E>> {
        let criteria = match query.text.as_str() {
            "" => query.criteria.clone(),
            text => parse_query(text).map_err(|error| Error::Api(error.refusal("query.text")))?.criteria,
        };
        let request = v1::GetLatestByCriteriaRequest {
            boundary: self.boundary.clone(),
            criteria,
            consistency: linearizable(),
            ..Default::default()
        };
        let answer = self.client.get_latest_by_criteria(request).await?;
        let latest = answer.results.into_iter().map(|result| result.event).collect();
        Ok(Found::latest_of_each(latest, answer.context_position.unwrap_or(NOTHING)))
    }

    /// Observes exactly what was read. The key is left to [`Client::save`], which makes a new one for each save.
    fn save_of(&self, decision: Decision, context: Context) -> SaveRequest {
        let mut save = SaveRequest::new(&self.boundary).events(decision.events);
        for (facts, position) in self.facts.iter().zip(context.positions()) {
            save = save.observe(facts.query.clone(), position);
        }
        match &self.tracking {
            Some(tracking) => save.tracking(&tracking.source, tracking.position),
            None => save,
        }
    }
}

fn linearizable() -> Option<v1::ReadConsistency> {
    Some(v1::ReadConsistency { level: Some(Level::Linearizable(v1::Linearizable {})) })
}

/// A random pause up to the maximum, so that conflicting clients do not collide again.
fn pause(conflicts: u32) -> Duration {
    let longest = PAUSE_FIRST.saturating_mul(1 << (conflicts - 1).min(10)).min(PAUSE_MAX);
    longest.mul_f64(rand::random_range(0.0..=1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_after_conflicts_grow_up_to_a_limit() {
        let mut longest = PAUSE_FIRST;
        for conflicts in 1..40 {
            assert!(pause(conflicts) <= longest);
            longest = (longest * 2).min(PAUSE_MAX);
        }
    }

    #[test]
    fn a_refusal_shows_as_the_caller_wrote_it() {
        let refused: DecideError<&str> = DecideError::Refused("no seat is left");
        assert_eq!(refused.to_string(), "no seat is left");
    }
}
