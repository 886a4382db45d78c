//! Models whose state outlasts a command: in the client's memory, and as a snapshot in the application's database (ADR 048).

use std::{any::Any, sync::Arc};

use futures::{FutureExt, future::BoxFuture};
use prost::Message;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;
use tidemark_client::{Client, Fold, History, Mark, States, json, v1};

use crate::{BoxError, DecodeError, ReadModel};

/// A snapshot is written after this many events.
const SNAPSHOT_EVENTS: u64 = 1_000;

/// Names a model for [`Selection::fold_cached`](crate::Selection::fold_cached).
#[derive(Clone)]
#[must_use]
pub struct Cached<'a> {
    name: String,
    version: u32,
    key: String,
    store: Option<&'a dyn Snapshots>,
}

impl<'a> Cached<'a> {
    /// Change the version whenever the same events would give another state.
    pub fn new(name: impl Into<String>, version: u32) -> Self {
        Self { name: name.into(), version, key: String::new(), store: None }
    }

    /// Stands for the arguments that the fold uses and the selection lacks, such as a currency.
    pub fn key(self, key: impl Into<String>) -> Self {
        Self { key: key.into(), ..self }
    }

    /// Also keeps snapshots among the checkpoints of `store`, which gets no events. A failure of the store is only logged.
    pub fn snapshots(self, store: &'a (impl ReadModel + Sync)) -> Self {
        Self { store: Some(store), ..self }
    }

    /// Snapshots are optional, so no command waits long for them (ADR 054).
    async fn use_store<T: Default>(
        &self,
        client: &Client,
        work: impl Future<Output = Result<T, BoxError>>,
    ) -> Result<T, BoxError> {
        if client.states().is_paused(&self.name) {
            return Ok(T::default());
        }
        let timeout = client.options().request_timeout;
        tokio::time::timeout(timeout / 5, work).await.unwrap_or_else(|_| {
            client.states().pause(&self.name, timeout);
            Err("its store has not responded in time".into())
        })
    }

    /// The row of a state, and its record. Earlier releases had one row for all versions. The version that is in it keeps it.
    async fn find(&self, store: &dyn Snapshots, name: &str) -> Result<(String, String), BoxError> {
        let own = store.load(name).await?;
        if let Some((former, _)) = name.rsplit_once(':').filter(|_| own.is_empty()) {
            let text = store.load(former).await?;
            if text.starts_with(&format!(r#"{{"version":{},"#, self.version)) {
                return Ok((former.to_owned(), text));
            }
        }
        Ok((name.to_owned(), own))
    }
}

trait Snapshots: Sync {
    fn load<'s>(&'s self, name: &'s str) -> BoxFuture<'s, Result<String, BoxError>>;

    fn swap<'s>(
        &'s self,
        name: &'s str,
        expected: &'s str,
        next: &'s str,
    ) -> BoxFuture<'s, Result<bool, BoxError>>;
}

impl<M: ReadModel + Sync> Snapshots for M {
    fn load<'s>(&'s self, name: &'s str) -> BoxFuture<'s, Result<String, BoxError>> {
        self.checkpoint(name).boxed()
    }

    fn swap<'s>(
        &'s self,
        name: &'s str,
        expected: &'s str,
        next: &'s str,
    ) -> BoxFuture<'s, Result<bool, BoxError>> {
        self.advance(name, expected, next, Vec::new()).boxed()
    }
}

#[derive(Serialize, Deserialize)]
struct Record<S> {
    version: u32,
    mark: Mark,
    /// Events since the last snapshot.
    unsaved: u64,
    state: S,
}

type Decode<'a, E> = Box<dyn Fn(&v1::Event) -> Result<E, DecodeError> + Send + Sync + 'a>;
type Evolve<'a, S, E> = Box<dyn Fn(S, E, &v1::Event) -> S + Send + Sync + 'a>;

/// A cached model.
pub(crate) struct Definition<'a, S, E> {
    pub(crate) cached: Cached<'a>,
    pub(crate) query: v1::Query,
    pub(crate) initial: S,
    pub(crate) decode: Decode<'a, E>,
    pub(crate) evolve: Evolve<'a, S, E>,
}

/// A [`Definition`] of any state.
pub(crate) trait AnyDefinition: Send + Sync {
    /// Call it before the first read of a command, so that the state is not ahead of that read.
    fn resume<'s>(&'s self, client: &'s Client, boundary: &'s str) -> BoxFuture<'s, Box<dyn AnyRun + 's>>;

    /// A fold from the start, which must not be kept.
    fn begin(&self) -> Box<dyn AnyRun + '_>;

    /// How its state differs from that of a plain fold. Nothing after an error, which a command gets too.
    #[cfg(feature = "testing")]
    fn difference<'s>(&'s self, client: &'s Client, boundary: &'s str) -> BoxFuture<'s, Option<String>>;
}

/// A [`Run`] of any state.
pub(crate) trait AnyRun: Send {
    fn history(&mut self) -> History<'_>;

    /// Keeps the state, which has the events of `mark`.
    fn keep<'s>(&'s mut self, client: &'s Client, mark: Mark) -> BoxFuture<'s, ()>;
}

pub(crate) trait State:
    Serialize + DeserializeOwned + PartialEq + Clone + Send + Sync + 'static
{
}

impl<S: Serialize + DeserializeOwned + PartialEq + Clone + Send + Sync + 'static> State for S {}

/// The fold of one command.
struct Run<'d, S, E> {
    model: &'d Definition<'d, S, E>,
    /// Empty if the state must not be kept.
    name: String,
    /// The state is absent before the first read, and after an event that cannot be decoded.
    record: Record<Option<S>>,
    undecodable: Option<DecodeError>,
    /// The record that was last read or kept.
    text: Arc<str>,
    is_due: bool,
    was_stale: bool,
}

impl<S: State, E> AnyDefinition for Definition<'_, S, E> {
    fn begin(&self) -> Box<dyn AnyRun + '_> {
        Box::new(Run::new(self, String::new()))
    }

    fn resume<'s>(&'s self, client: &'s Client, boundary: &'s str) -> BoxFuture<'s, Box<dyn AnyRun + 's>> {
        Box::pin(async move {
            let cached @ Cached { name, version, key, store } = &self.cached;
            let start = json::write(&("rust", boundary, &self.initial))
                .map(|written| written.bytes)
                .unwrap_or_default();
            let key = if key.is_empty() { String::new() } else { format!("\0{key}") };
            let hash = blake3::hash(&[start, self.query.encode_to_vec(), key.into_bytes()].concat());
            let mut run = Run::new(self, format!("model:{name}:{}:v{version}", &hash.to_hex()[..32]));
            if let (None, Some(store)) = (run.adopt(client.states()), store) {
                match cached.use_store(client, cached.find(*store, &run.name)).await {
                    Ok((_, text)) => _ = run.read(text.into()),
                    Err(error) => warn(&run.name, &error),
                }
            }
            Box::new(run) as _
        })
    }

    #[cfg(feature = "testing")]
    fn difference<'s>(&'s self, client: &'s Client, boundary: &'s str) -> BoxFuture<'s, Option<String>> {
        Box::pin(async move {
            let (mut run, mut read) = (self.resume(client, boundary).await, None);
            let both = client.decide(boundary, self.query.clone()).and(self.query.clone());
            let mut histories = vec![run.history()];
            both.run_on(&mut histories, |context, histories| {
                read = Some((state_of::<S>(&mut histories[0])?, context.found()[1].events().to_vec()));
                Ok::<_, DecodeError>(tidemark_client::Decision::nothing())
            })
            .await
            .ok()?;
            let mark = histories[0].mark;
            run.keep(client, mark).await;
            let ((cached, events), mut plain, mut copied) =
                (read?, self.initial.clone(), self.initial.clone());
            for event in &events {
                plain = (self.evolve)(plain, (self.decode)(event).ok()?, event);
                copied = copy_of(&copied).map_or(copied, |(copy, _)| copy);
                copied = (self.evolve)(copied, (self.decode)(event).ok()?, event);
            }
            let other = [cached, copied].into_iter().find(|state| *state != plain)?;
            let (other, (_, plain)) = (serde_json::to_string(&other).ok()?, copy_of(&plain).ok()?);
            Some(format!("the cached model {} gives {other}, but a plain fold {plain}", self.cached.name))
        })
    }
}

/// A faithful copy, and its JSON.
fn copy_of<S: State>(state: &S) -> Result<(S, Box<RawValue>), BoxError> {
    let written = serde_json::value::to_raw_value(state)?;
    let copy: S = serde_json::from_str(written.get())?;
    if copy != *state {
        return Err("its state would be read back with another value: check its serde attributes".into());
    }
    Ok((copy, written))
}

impl<S: State, E> Fold for Run<'_, S, E> {
    fn clear(&mut self) {
        (self.record.state, self.record.unsaved) = (Some(self.model.initial.clone()), 0);
        (self.undecodable, self.was_stale) = (None, !self.text.is_empty());
    }

    fn take(&mut self, event: &v1::Event) {
        let Some(state) = self.record.state.take() else { return };
        self.record.unsaved += 1;
        match (self.model.decode)(event) {
            Ok(decoded) => self.record.state = Some((self.model.evolve)(state, decoded, event)),
            Err(error) => self.undecodable = Some(error),
        }
    }

    fn name(&self) -> Option<&str> {
        Some(&*self.name).filter(|name| !name.is_empty())
    }

    fn adopt(&mut self, states: &States) -> Option<Mark> {
        self.read(states.get(&self.name).filter(|text| *text != self.text)?)
    }

    fn publish(&mut self, states: &States, mark: Mark) {
        // The end of the command logs a failure.
        let _ = self.remember(states, mark);
    }

    fn state(&mut self) -> Box<dyn Any> {
        Box::new(
            self.record
                .state
                .clone()
                .ok_or_else(|| self.undecodable.take().expect("a fold begins anew after an error")),
        )
    }
}

/// The state that the [`Run`] of a history has reached.
pub(crate) fn state_of<S: State>(history: &mut History<'_>) -> Result<S, DecodeError> {
    let state: Result<S, DecodeError> = *history
        .fold
        .as_mut()
        .and_then(|fold| fold.state().downcast().ok())
        .expect("a cached model gets its own history");
    // An optimistic command asks again.
    state.inspect_err(|_| history.mark = Mark::default())
}

impl<S: State, E> AnyRun for Run<'_, S, E> {
    fn history(&mut self) -> History<'_> {
        History::folded(self.record.mark, self)
    }

    fn keep<'s>(&'s mut self, client: &'s Client, mark: Mark) -> BoxFuture<'s, ()> {
        Box::pin(
            async move { self.write(client, mark).await.unwrap_or_else(|error| warn(&self.name, &error)) },
        )
    }
}

impl<'d, S: State, E> Run<'d, S, E> {
    fn new(model: &'d Definition<'d, S, E>, name: String) -> Self {
        let record = Record { version: model.cached.version, mark: Mark::default(), unsaved: 0, state: None };
        Self { model, name, record, undecodable: None, text: Arc::default(), is_due: false, was_stale: false }
    }

    fn read(&mut self, text: Arc<str>) -> Option<Mark> {
        self.text = text;
        let Record { version, mark, unsaved, state } = serde_json::from_str(&self.text).ok()?;
        (self.record, self.was_stale) = (Record { version, mark, unsaved, state: Some(state) }, false);
        Some(mark)
    }

    /// Tells whether there is a state to keep.
    fn remember(&mut self, states: &States, mark: Mark) -> Result<bool, BoxError> {
        let Record { version, unsaved, state: Some(state), .. } = &mut self.record else { return Ok(false) };
        if self.name.is_empty() || !mark.can_continue() {
            return Ok(false);
        }
        // The name includes the initial state only if that can be written.
        json::write(&self.model.initial)?;
        let (_, state) = copy_of(state)?;
        if *unsaved >= SNAPSHOT_EVENTS {
            (*unsaved, self.is_due) = (0, true);
        }
        self.text =
            serde_json::to_string(&Record { version: *version, mark, unsaved: *unsaved, state })?.into();
        states.put(&self.name, Arc::clone(&self.text));
        Ok(true)
    }

    async fn write(&mut self, client: &Client, mark: Mark) -> Result<(), BoxError> {
        let is_needed = self.remember(client.states(), mark)? && (self.is_due || self.was_stale);
        let cached = &self.model.cached;
        let Some(store) = cached.store.filter(|_| is_needed) else { return Ok(()) };
        let save = async {
            let (row, stored) = cached.find(store, &self.name).await?;
            // A stale snapshot may hold erased data.
            if self.is_due || !stored.is_empty() {
                store.swap(&row, &stored, &self.text).await?;
            }
            Ok(())
        };
        cached.use_store(client, save).await
    }
}

fn warn(name: &str, error: &BoxError) {
    tracing::warn!("cannot load or keep the state of {name}, so commands may read all its events: {error}");
}
