//! Read, decide, save if the facts still hold; and if they do not, read and decide again.

use std::time::Duration;

use tidemark_proto::{ApiError, v1};
use tokio::time::{Instant, sleep};

use crate::client::Client;
use crate::context::Context;
use crate::error::Error;
use crate::facts::Facts;
use crate::facts::history::{History, basis};
use crate::facts::reading::{FactReader, as_fresh_as, put_back};
use crate::save::{RequestContext, SaveError};
use crate::turns::Turn;
use crate::types::{EventToSave, SaveRequest};

/// The default of [`Decide::events_max`].
const EVENTS_MAX: usize = 100_000;

/// The longest pause after a conflict, in durations of the attempt and as a time.
const PAUSE_ATTEMPTS_MAX: u32 = 32;
const PAUSE_MAX: Duration = Duration::from_millis(500);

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
    /// How often the facts were read, at least 1.
    pub attempts: u32,
}

/// Why a decision was not saved, or may not have been. `E` is the error of the deciding function.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum DecideError<E> {
    /// The decision refused; nothing was written.
    #[error("{0}")]
    Refused(E),
    /// Every attempt conflicted with another save; nothing was written.
    #[error("a condition failed in each of {attempts} attempts: {last}")]
    Contended {
        /// How often the decision was made.
        attempts: u32,
        /// The last conflict, an [`ApiError::ContextConflict`].
        last: ApiError,
    },
    /// More events match than [`Decide::events_max`] allows; nothing was written.
    #[error(
        "more than {events_max} events match: narrow the query, read only the latest matches, or cache the model; `decide` and \
         `execute_with` also take `events_max`"
    )]
    TooManyEvents {
        /// The limit.
        events_max: usize,
    },
    /// A read failed and nothing was written, or the save failed as described at [`Client::save`].
    #[error(transparent)]
    Client(#[from] Error),
}

impl<E> DecideError<E> {
    /// Returns the refusal of the deciding function, or else this error with another type for refusals.
    #[doc(hidden)]
    pub fn into_refusal<F>(self) -> Result<E, DecideError<F>> {
        match self {
            Self::Refused(refusal) => Ok(refusal),
            Self::Contended { attempts, last } => Err(DecideError::Contended { attempts, last }),
            Self::TooManyEvents { events_max } => Err(DecideError::TooManyEvents { events_max }),
            Self::Client(error) => Err(DecideError::Client(error)),
        }
    }
}

/// A decision about one boundary, ready to [`run`](Self::run). Made by [`Client::decide`].
#[derive(Debug, Clone)]
#[must_use = "nothing is read or saved before it is run"]
pub struct Decide {
    client: Client,
    boundary: String,
    facts: Vec<Facts>,
    tracking: Option<v1::Tracking>,
    attempts_max: Option<u32>,
    events_max: usize,
    key: Option<String>,
    fingerprint: Option<String>,
    until: Option<v1::Position>,
    is_optimistic: bool,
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
            attempts_max: None,
            events_max: EVENTS_MAX,
            key: None,
            fingerprint: None,
            until: None,
            is_optimistic: false,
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

    /// The maximum number of attempts when other saves change the facts; 0 counts as 1. By default the decision goes on for
    /// [`Options::request_timeout`](crate::Options::request_timeout) after its first conflict.
    pub fn attempts_max(mut self, attempts_max: u32) -> Self {
        self.attempts_max = Some(attempts_max);
        self
    }

    /// How many events an attempt may read into memory. Default 100,000.
    pub fn events_max(mut self, events_max: usize) -> Self {
        self.events_max = events_max;
        self
    }

    /// Names the request that this decision serves, in at most 128 bytes. If a decision with this key has saved events, and the
    /// boundary still keeps the key, this one returns that result with `already_applied`, without deciding again.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Stands for the request that the [key](Self::idempotency_key) names, for example its name and arguments. A known key with another
    /// fingerprint is refused with [`ApiError::IdempotencyKeyReused`]. Without a fingerprint, such a decision returns the first result,
    /// and the client warns if that was based on other facts.
    pub fn fingerprint(mut self, request: impl Into<String>) -> Self {
        self.fingerprint = Some(request.into());
        self
    }

    /// Decides first on the state of one node, which saves a round trip between the members. The events are saved only if that state
    /// is still current. Any other result is discarded, and the decision is made as usual, from attempt 1. Off by default.
    ///
    /// So the function may see a stale state, runs twice for a refusal, and also runs for a known [key](Self::idempotency_key).
    pub fn optimistic(self, is_optimistic: bool) -> Self {
        Self { is_optimistic, ..self }
    }

    /// Ignores the events after this position. It is public for `tidemark-eventsourcing`, which reads earlier states with it.
    #[doc(hidden)]
    pub fn until(self, until: Option<v1::Position>) -> Self {
        Self { until, ..self }
    }

    /// Reads the facts as of one position, calls `decide`, and saves its events if the facts still hold. After a conflict it reads what
    /// is new and calls `decide` again, which must have no side effects. Decisions of one client that conflict take turns.
    ///
    /// If the answer to a save is lost, the client retries that save and does not decide again. Each read and each save has the
    /// client's full request timeout.
    ///
    /// # Errors
    /// [`DecideError`]. An outcome that is still unknown after
    /// [`Options::request_timeout`](crate::Options::request_timeout) is [`Error::OutcomeUnknown`] in
    /// [`DecideError::Client`]. To resolve it, run the decision again with that [key](Self::idempotency_key), or use
    /// [`try_run`](Self::try_run). Never save its events without their conditions.
    pub async fn run<E>(
        self,
        decide: impl FnMut(&Context) -> Result<Decision, E>,
    ) -> Result<Decided, DecideError<E>> {
        self.try_run(decide).await.map_err(SaveError::into_error)
    }

    /// As [`run`](Self::run), with an error that can [`retry`](crate::UnknownOutcome::retry) a save whose outcome is unknown.
    ///
    /// # Errors
    /// [`SaveError`].
    pub async fn try_run<E>(
        self,
        mut decide: impl FnMut(&Context) -> Result<Decision, E>,
    ) -> Result<Decided, SaveError<DecideError<E>>> {
        self.run_on(&mut Vec::new(), |context, _| decide(context)).await
    }

    /// As [`try_run`](Self::try_run), continuing the histories of the first facts. It is public for `tidemark-eventsourcing`.
    #[doc(hidden)]
    pub async fn run_on<E>(
        self,
        histories: &mut Vec<History<'_>>,
        mut decide: impl FnMut(&Context, &mut [History<'_>]) -> Result<Decision, E>,
    ) -> Result<Decided, SaveError<DecideError<E>>> {
        histories.resize_with(self.facts.len(), History::default);
        self.check_key().map_err(|error| DecideError::Client(error.into()))?;
        let (client, boundary, patience) =
            (&self.client, &*self.boundary, self.client.options().request_timeout);
        let reader = FactReader::new(client, boundary, self.events_max, self.until);
        let mut turn = match client.turns().queue_of(boundary, self.facts.iter().map(|facts| &facts.query)) {
            Some(queue) => queue.turn(Instant::now() + patience).await,
            None => None,
        };
        if self.is_optimistic
            && let written @ Some(_) = self.try_optimistically(histories, &mut decide).await?
        {
            return Ok(Decided { written, attempts: 1 });
        }
        let (mut attempts, mut pauses, mut deadline) = (0, 0, None);
        loop {
            attempts += 1;
            let began = Instant::now();
            let (context, view) = reader.read(&self.facts, histories, attempts).await?;
            // After the facts, so that `decide` never sees the events of this very request.
            if let written @ Some(_) = self.earlier_result(Some(&view)).await.map_err(DecideError::Client)? {
                return Ok(Decided { written, attempts });
            }
            let decision = decide(&context, histories).map_err(DecideError::Refused)?;
            if decision.events.is_empty() {
                return Ok(Decided { written: None, attempts });
            }
            let save = self.save_of(decision, &context);
            put_back(context, histories);
            let last = match client.save_stamped(save).await {
                Ok(written) => return Ok(Decided { written: Some(written), attempts }),
                Err(SaveError::Unknown(unknown)) => return Err(SaveError::Unknown(unknown)),
                Err(SaveError::Failed(Error::Api(error))) => error,
                Err(SaveError::Failed(error)) => return Err(DecideError::Client(error).into()),
            };
            if last == ApiError::IdempotencyKeyReused
                && let written @ Some(_) = self.earlier_result(None).await.map_err(DecideError::Client)?
            {
                return Ok(Decided { written, attempts });
            }
            let ApiError::ContextConflict { observation_index, actual, .. } = last else {
                return Err(DecideError::Client(last.into()).into());
            };
            let deadline = match self.attempts_max {
                Some(_) => Instant::now() + patience,
                None => *deadline.get_or_insert_with(|| Instant::now() + patience),
            };
            if self.attempts_max.map_or(Instant::now() >= deadline, |most| attempts >= most) {
                return Err(DecideError::Contended { attempts, last }.into());
            }
            if turn.as_ref().is_some_and(Turn::lasts) {
                pauses += 1;
                sleep(pause(pauses, began.elapsed())).await;
            } else {
                let facts = self.facts.get(observation_index as usize).unwrap_or(&self.facts[0]);
                turn = client.turns().queue_after(boundary, &facts.query, actual).turn(deadline).await;
            }
        }
    }

    /// Nothing unless it has saved: only an append validates the view, so no other result counts.
    async fn try_optimistically<E>(
        &self,
        histories: &mut [History<'_>],
        decide: &mut impl FnMut(&Context, &mut [History<'_>]) -> Result<Decision, E>,
    ) -> Result<Option<v1::WriteResult>, SaveError<DecideError<E>>> {
        let reader = FactReader::new(&self.client, &self.boundary, self.events_max, self.until).optimistic();
        let (context, view) = match reader.read(&self.facts, histories, 1).await {
            Ok(read) => read,
            Err(DecideError::TooManyEvents { .. } | DecideError::Client(Error::Api(_))) => {
                histories.iter_mut().for_each(History::clear);
                return Ok(None);
            }
            Err(error) => return Err(SaveError::Failed(error)),
        };
        let decision = decide(&context, histories).unwrap_or_default();
        let save = (!decision.events.is_empty()).then(|| self.save_of(decision, &context));
        put_back(context, histories);
        let Some(mut save) = save else { return Ok(None) };
        save.message.basis = basis(histories, &view);
        match self.client.save_stamped(save).await {
            Ok(written) => Ok(Some(written)),
            Err(SaveError::Failed(Error::Api(_))) => Ok(None),
            Err(SaveError::Failed(error)) => Err(DecideError::Client(error).into()),
            Err(SaveError::Unknown(unknown)) => Err(SaveError::Unknown(unknown)),
        }
    }

    fn check_key(&self) -> Result<(), ApiError> {
        match (self.key.as_deref(), self.fingerprint.as_deref()) {
            (Some(""), _) => Err(ApiError::invalid("idempotency_key", "must not be empty")),
            (_, Some("")) => Err(ApiError::invalid("fingerprint", "must not be empty")),
            (None, Some(_)) => Err(ApiError::invalid("fingerprint", "needs an idempotency key")),
            _ => Ok(()),
        }
    }

    async fn earlier_result(&self, view: Option<&v1::ReadState>) -> Result<Option<v1::WriteResult>, Error> {
        let (Some(key), boundary) = (&self.key, &self.boundary) else { return Ok(None) };
        let request = v1::GetWriteResultRequest {
            boundary: boundary.clone(),
            idempotency_key: key.clone(),
            consistency: as_fresh_as(view),
            fingerprint: self.fingerprint.clone().unwrap_or_default(),
        };
        let found = self.client.small_read(request).await?;
        if let Some(written) = found.written.as_ref().filter(|_| !found.fingerprint_matches)
            && self.client.had_other_facts(boundary, &written.write_id, &self.facts).await
        {
            tracing::warn!(
                "a decision in {boundary} returns the result of an earlier one with its key {key:?}, which had other conditions: \
                 if two requests can share a key, pass a fingerprint"
            );
        }
        Ok(found.written)
    }

    /// Observes exactly what was read. Without the caller's key, each save gets a new one.
    fn save_of(&self, decision: Decision, context: &Context) -> SaveRequest {
        let mut save = SaveRequest::new(&self.boundary)
            .events(decision.events)
            .idempotency_key(self.key.clone().unwrap_or_default());
        save.message.fingerprint = self.fingerprint.clone().unwrap_or_default();
        RequestContext::if_set(|request| request.stamp(&mut save.message.events));
        for (facts, position) in self.facts.iter().zip(context.positions()) {
            save = save.observe(facts.query.clone(), position);
        }
        match &self.tracking {
            Some(tracking) => save.tracking(&tracking.source, tracking.position),
            None => save,
        }
    }
}

/// A random pause, so that clients that conflict do not collide again.
fn pause(conflicts: u32, attempt: Duration) -> Duration {
    let longest = attempt.saturating_mul(2_u32.saturating_pow(conflicts).min(PAUSE_ATTEMPTS_MAX));
    longest.min(PAUSE_MAX).mul_f64(rand::random_range(0.0..=1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_after_conflicts_grow_up_to_a_limit() {
        let ms = Duration::from_millis;
        for (conflicts, attempt, limit) in
            [(1, ms(3), ms(6)), (3, ms(3), ms(24)), (40, ms(3), ms(96)), (40, ms(900), PAUSE_MAX)]
        {
            let longest = (0..200).map(|_| pause(conflicts, attempt)).max().unwrap();
            assert!(limit / 2 < longest && longest <= limit, "{longest:?} after {conflicts}");
        }
    }

    #[test]
    fn a_refusal_shows_as_the_caller_wrote_it() {
        let refused: DecideError<&str> = DecideError::Refused("no seat is left");
        assert_eq!(refused.to_string(), "no seat is left");
    }
}
