//! A query that knows the type of its events.

use std::marker::PhantomData;

use tidemark_client::{Criterion, Facts, Key, Query, Value, field, tag, v1};

use crate::{DomainEvent, Model, variants::fields_of};

/// Some events of the enum `E`. [`DomainEvent::select`] makes one, and every call that takes a query takes it.
#[derive(Debug, Clone)]
#[must_use]
pub struct Selection<E> {
    types: Vec<&'static str>,
    query: Query,
    events: PhantomData<fn() -> E>,
}

impl<E: DomainEvent> Selection<E> {
    pub(crate) fn new(types: Vec<&'static str>) -> Self {
        let former =
            E::RENAMED.iter().filter(|(_, current)| types.contains(current)).map(|(former, _)| former);
        let query = match types.iter().find_map(|name| fields_of::<E>(name).err()) {
            Some(error) => Criterion::refused("@type", &error.to_string()).into(),
            None => tag("@type").is_in(types.iter().chain(former).copied()),
        };
        Self { types, query, events: PhantomData }
    }

    /// Only events whose field has this value; see [`compare`](Self::compare).
    pub fn with(self, name: &str, value: impl Into<Value>) -> Self {
        self.compare(name, |key| key.eq(value))
    }

    /// Only events whose field compares so: `compare("price", |price| price.gt(20))`. The name is the stored one. A call is
    /// refused if a selected variant lacks the field; of a nested name only the first part is checked.
    pub fn compare<Q: Into<Query>>(self, name: &str, compare: impl FnOnce(Key) -> Q) -> Self {
        let is_root = |known: &&str| {
            name.strip_prefix(known).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let mistake = self.types.iter().find_map(|variant| {
            let fields = fields_of::<E>(variant).ok()??;
            (!fields.iter().any(is_root)).then(|| format!("{variant} has no field {name:?}, but {fields:?}"))
        });
        match mistake {
            Some(why) => self.matching(Criterion::refused(name, &why)),
            None => self.matching(compare(field(name))),
        }
    }

    /// Only events that also match this query, for example on attributes. Its names are not checked.
    pub fn matching(self, query: impl Into<Query>) -> Self {
        Self { query: self.query & query, ..self }
    }

    /// These events and the others.
    pub fn or(self, other: Self) -> Self {
        Self { types: [self.types, other.types].concat(), query: self.query | other.query, ..self }
    }

    /// A model whose state begins as `initial`, and evolves with each event in the order of the log.
    pub fn fold<'a, S: Clone + Send + Sync + 'a>(
        self,
        initial: S,
        evolve: impl Fn(S, E) -> S + Send + Sync + 'a,
    ) -> Model<'a, S> {
        Model::new(self.into(), Facts::all, move |events| {
            events.iter().try_fold(initial.clone(), |state, event| Ok(evolve(state, E::decode(event)?)))
        })
    }

    /// A model whose state is the latest event. It reads no history.
    pub fn latest<'a>(self) -> Model<'a, Option<E>> {
        Model::new(self.into(), Facts::latest, |events| {
            events.iter().max_by_key(|event| event.position.map(order)).map(E::decode).transpose()
        })
    }
}

impl<E> From<Selection<E>> for v1::Query {
    fn from(selection: Selection<E>) -> Self {
        selection.query.into()
    }
}

pub(crate) fn order(position: v1::Position) -> (i64, i64) {
    (position.commit_position, position.prepare_position)
}
