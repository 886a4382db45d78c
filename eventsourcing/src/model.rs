//! Decision models and commands. Each model is one of the facts of [`Client::decide`], so only nodes match events.

use std::{
    convert::Infallible,
    iter::Zip,
    slice::{Iter, IterMut},
};

use tidemark_client::{
    Client, Decide, DecideError, Decided, Decision, EventToSave, Facts, Found, History, SaveError, v1,
};

use crate::{
    AsOf, DecodeError,
    as_of::check_kept,
    cached::{self, AnyDefinition, Definition},
};

type Read<'r, 'f> = Zip<Iter<'r, Found>, IterMut<'r, History<'f>>>;

/// Takes what was found for its own facts from the iterator.
type Fold<'a, S> = Box<dyn Fn(&mut Read<'_, '_>) -> Result<S, DecodeError> + Send + Sync + 'a>;

/// A state that is folded from the events of a query. A [`Selection`](crate::Selection) makes one, and [`Models`] combines several.
#[must_use]
pub struct Model<'a, S> {
    pub(crate) facts: Vec<(Facts, Option<Box<dyn AnyDefinition + 'a>>)>,
    criteria: Vec<v1::Criterion>,
    fold: Fold<'a, S>,
}

impl<'a, S: 'a> Model<'a, S> {
    pub(crate) fn new(
        query: v1::Query,
        facts: fn(v1::Query) -> Facts,
        fold: impl Fn(&[v1::Event]) -> Result<S, DecodeError> + Send + Sync + 'a,
    ) -> Self {
        Self {
            criteria: query.criteria.clone(),
            facts: vec![(facts(query), None)],
            fold: Box::new(move |found| fold(found.next().expect("each of the facts was read").0.events())),
        }
    }

    pub(crate) fn cached<E: 'a>(model: Definition<'a, S, E>) -> Self
    where
        S: cached::State,
    {
        Self {
            criteria: model.query.criteria.clone(),
            facts: vec![(Facts::all(model.query.clone()), Some(Box::new(model)))],
            fold: Box::new(|found| cached::state_of(found.next().expect("each of the facts was read").1)),
        }
    }

    /// The events that it depends on, for [`Client::ensure_indexes`].
    pub fn query(&self) -> v1::Query {
        self.criteria.iter().cloned().collect()
    }

    /// Reads the current state.
    ///
    /// # Errors
    /// The events cannot be read or decoded.
    pub async fn state(&self, client: &Client, boundary: &str) -> Result<S, CommandError<Infallible>> {
        self.state_until(client, boundary, None).await
    }

    /// Reads the state at an earlier position or time, or just after an append. A cached model is folded from the start, and its cache is left alone.
    ///
    /// # Errors
    /// As [`state`](Self::state). A point that retention has removed, or a position that a restore has lost, is refused.
    pub async fn state_as_of(
        &self,
        client: &Client,
        boundary: &str,
        as_of: impl Into<AsOf>,
    ) -> Result<S, CommandError<Infallible>> {
        let until = as_of.into().position(client, boundary).await.map_err(DecideError::Client)?;
        let state = self.state_until(client, boundary, Some(until)).await?;
        check_kept(client, boundary, until).await.map_err(DecideError::Client)?;
        Ok(state)
    }

    async fn state_until(
        &self,
        client: &Client,
        boundary: &str,
        until: Option<v1::Position>,
    ) -> Result<S, CommandError<Infallible>> {
        let mut state = None;
        let keep = |read| {
            state = Some(read);
            Ok(Decision::nothing())
        };
        self.run(client, boundary, until, |options| options, keep).await?;
        Ok(state.expect("a decision without a key calls its function"))
    }

    pub(crate) async fn run<R>(
        &self,
        client: &Client,
        boundary: &str,
        until: Option<v1::Position>,
        options: impl FnOnce(Decide) -> Decide,
        mut decide: impl FnMut(S) -> Result<Decision, R>,
    ) -> Result<Decided, CommandError<R>> {
        client.warn_of_scans(boundary, &self.criteria).await.map_err(DecideError::Client)?;
        let first = client.decide(boundary, self.facts[0].0.clone()).until(until);
        let decision =
            options(self.facts[1..].iter().map(|(facts, _)| facts.clone()).fold(first, Decide::and));
        let mut runs = Vec::new();
        for (_, cached) in &self.facts {
            runs.push(match cached {
                Some(cached) if until.is_some() => Some(cached.begin()),
                Some(cached) => Some(cached.resume(client, boundary).await),
                None => None,
            });
        }
        let mut histories = Vec::from_iter(
            runs.iter_mut().map(|run| run.as_mut().map(|run| run.history()).unwrap_or_default()),
        );
        let decided = decision.run_on(&mut histories, |context, histories| {
            decide((self.fold)(&mut context.found().iter().zip(histories))?).map_err(CommandError::Refused)
        });
        let decided = decided.await;
        let marks = Vec::from_iter(histories.into_iter().map(|history| history.mark));
        for (run, mark) in runs.iter_mut().zip(marks) {
            if let (Some(run), None) = (run, until) {
                run.keep(client, mark).await;
            }
        }
        decided.map_err(|error| SaveError::into_error(error).into_refusal().unwrap_or_else(Into::into))
    }
}

/// A [`Model`], or a tuple of up to six, whose state is the tuple of theirs. All are read as of one position.
pub trait Models<'a>: Sized {
    /// What the events are folded into.
    type State: 'a;

    /// One model for all of them.
    fn combine(self) -> Model<'a, Self::State>;

    /// A model whose state is derived from this one's.
    fn map<T>(self, derive: impl Fn(Self::State) -> T + Send + Sync + 'a) -> Model<'a, T> {
        let Model { facts, criteria, fold } = self.combine();
        Model { facts, criteria, fold: Box::new(move |found| fold(found).map(&derive)) }
    }

    /// A command that saves the events that `rules` returns. `rules` runs again after a conflict, so it must have no side effects.
    fn decide<R>(
        self,
        rules: impl Fn(Self::State) -> Result<Vec<EventToSave>, R> + Send + Sync + 'a,
    ) -> Command<'a, R> {
        Command(self.map(rules))
    }
}

impl<'a, S: 'a> Models<'a> for Model<'a, S> {
    type State = S;

    fn combine(self) -> Self {
        self
    }
}

macro_rules! tuples {
    ($($($model:ident $index:tt)+;)+) => {$(
        impl<'a, $($model: Models<'a>),+> Models<'a> for ($($model,)+) {
            type State = ($($model::State,)+);

            fn combine(self) -> Model<'a, Self::State> {
                let models = ($(self.$index.combine(),)+);
                Model {
                    facts: [$(models.$index.facts),+].into_iter().flatten().collect(),
                    criteria: [$(models.$index.criteria),+].into_iter().flatten().collect(),
                    fold: Box::new(move |found| Ok(($((models.$index.fold)(found)?,)+))),
                }
            }
        }
    )+};
}

tuples! { A 0 B 1; A 0 B 1 C 2; A 0 B 1 C 2 D 3; A 0 B 1 C 2 D 3 E 4; A 0 B 1 C 2 D 3 E 4 F 5; }

/// A decision on models, which may refuse with `R`. [`Models::decide`] makes one.
#[must_use = "nothing is read or saved before it is executed"]
pub struct Command<'a, R>(pub(crate) Model<'a, Result<Vec<EventToSave>, R>>);

impl<'a, R: 'a> Command<'a, R> {
    /// Reads the models, decides, and saves the events unless one of the models has changed. Then it decides again.
    ///
    /// # Errors
    /// [`CommandError`]. To resolve an unknown outcome, execute the command again with the idempotency key of that error.
    pub async fn execute(&self, client: &Client, boundary: &str) -> Result<Decided, CommandError<R>> {
        self.execute_with(client, boundary, |options| options).await
    }

    /// As [`execute`](Self::execute), with the options of a [`Decide`]: `|options| options.idempotency_key(request_id)`.
    ///
    /// # Errors
    /// As [`execute`](Self::execute).
    pub async fn execute_with(
        &self,
        client: &Client,
        boundary: &str,
        options: impl FnOnce(Decide) -> Decide,
    ) -> Result<Decided, CommandError<R>> {
        self.0.run(client, boundary, None, options, |decided| decided.map(Decision::events)).await
    }
}

/// Why a command has saved nothing, or may not have.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError<R> {
    /// The rules refused.
    #[error("{0}")]
    Refused(R),
    /// An event of a model cannot be decoded.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The read or the save failed, as described at [`Decide::run`].
    #[error(transparent)]
    Failed(#[from] DecideError<Infallible>),
}
