//! A query that knows the type of its events.

mod field;
mod operand;
pub(crate) mod sample;
mod translation;

use std::{collections::BTreeMap, marker::PhantomData, sync::Arc};

use serde::{Serialize, de::DeserializeOwned};
use tidemark_client::{Criterion, Facts, Key, Query, Value, field, json, tag, v1};

use self::{
    field::Field,
    translation::{all_of, any_of},
};
use crate::{
    Cached, DecodeError, DomainEvent, Model,
    cached::Definition,
    event::variant_of,
    json::Json,
    names::{Expected, expected},
};

/// Some events of the enum `E`. [`DomainEvent::select`] makes one, and every call that takes a query takes it.
#[derive(Debug, Clone)]
#[must_use]
pub struct Selection<E> {
    types: Vec<&'static str>,
    query: Query,
    pub(crate) decoder: Decoder,
    events: PhantomData<fn() -> E>,
}

impl<E: DomainEvent> Selection<E> {
    pub(crate) fn new(types: Vec<&'static str>) -> Self {
        let former =
            E::RENAMED.iter().filter(|(_, current)| types.contains(current)).map(|(former, _)| former);
        let query = match types.iter().find_map(|name| expected::<E>(name, &[]).err()) {
            Some(error) => Criterion::refused("@type", &error.to_string()).into(),
            None => tag("@type").is_in(types.iter().chain(former).copied()),
        };
        Self { types, query, decoder: Decoder::default(), events: PhantomData }
    }

    /// Only events whose field has this value; see [`compare`](Self::compare).
    pub fn with(self, name: &str, value: impl Into<Value>) -> Self {
        self.compare(name, |key| key.eq(value))
    }

    /// Only events whose field has this value of its own type, such as an enum, a struct or `None`; see [`compare`](Self::compare).
    pub fn with_value(self, name: &str, value: &impl Serialize) -> Self {
        let value =
            json::write(value).map(|written| Json::parse(&written.bytes)).map_err(|error| error.to_string());
        self.narrow(name, |field| {
            equals::<E>(field, value.clone()?.as_ref().ok_or("the value is nested too deeply")?)
        })
    }

    /// Only events whose decoded field compares so: `compare("price", |price| price.gt(20))`. The name is the stored one, with dots
    /// for nested fields. A list stands for its elements.
    ///
    /// The value is brought into the form in which the field stores it. Events without the field match if its default does, and
    /// `ne` holds for `None`. `exists` asks whether a value is stored. Aliases of the field and of enum variants are found too, except
    /// within serde's `flatten`, `tag` or `untagged`, where serde does not tell them.
    ///
    /// A call is refused if a selected variant lacks the field, if the comparison could never match, or if a node could not make it
    /// exactly.
    pub fn compare<Q: Into<Query>>(self, name: &str, compare: impl FnOnce(Key) -> Q) -> Self {
        let asked = v1::Query::from(compare(field(name)).into());
        self.narrow(name, |field| {
            let translate = |tag: &v1::Tag| match tag.name() == name && tag.refusal().is_none() {
                true => field.translate(tag),
                false => Ok(Criterion::from_tags(vec![tag.clone()]).into()),
            };
            let all = |criterion: &v1::Criterion| {
                criterion.tags.iter().map(translate).collect::<Result<Vec<_>, _>>().map(all_of)
            };
            asked.criteria.iter().map(all).collect::<Result<Vec<_>, _>>().map(any_of)
        })
    }

    /// Joins each alternative with the comparison for its variant.
    fn narrow(mut self, name: &str, compare: impl Fn(&Field) -> Result<Query, String>) -> Self {
        let mut by_variant = BTreeMap::new();
        for variant in self.types.clone() {
            let compared = Field::of::<E>(variant, name).and_then(|field| {
                self.decoder.0.push(Arc::clone(&field));
                let refusal = |why| {
                    format!("cannot compare {name} of {variant}: {why}; `matching` compares the stored data")
                };
                compare(&field).map_err(refusal)
            });
            match compared {
                Ok(query) => by_variant.insert(variant, query),
                Err(why) => return self.matching(Criterion::refused(name, &why)),
            };
        }
        if let Some(first) =
            by_variant.values().next().filter(|first| by_variant.values().all(|query| query == *first))
        {
            return self.matching(first.clone());
        }
        let narrowed = v1::Query::from(self.query).criteria.into_iter().map(|criterion| {
            // Each alternative begins with its type, unless it was refused.
            let compared =
                criterion.tags.first().and_then(|first| by_variant.get(variant_of::<E>(&first.value)));
            all_of([Criterion::from_tags(criterion.tags).into()].into_iter().chain(compared.cloned()))
        });
        // This drops what is impossible, and refuses too many alternatives.
        Self { query: all_of([any_of(narrowed)]), ..self }
    }

    /// Only events that also match this query, for example on attributes. It compares the stored data, and its names are not checked.
    pub fn matching(self, query: impl Into<Query>) -> Self {
        Self { query: self.query & query, ..self }
    }

    /// These events and the others.
    pub fn or(self, other: Self) -> Self {
        let decoder = Decoder([self.decoder.0, other.decoder.0].concat());
        Self { types: [self.types, other.types].concat(), query: self.query | other.query, decoder, ..self }
    }

    /// A model whose state begins as `initial`, and evolves with each event in the order of the log.
    pub fn fold<'a, S: Clone + Send + Sync + 'a>(
        self,
        initial: S,
        evolve: impl Fn(S, E) -> S + Send + Sync + 'a,
    ) -> Model<'a, S> {
        self.fold_stored(initial, move |state, event, _| evolve(state, event))
    }

    /// As [`fold`](Self::fold), and `evolve` also gets the stored event, with its position, times and metadata.
    pub fn fold_stored<'a, S: Clone + Send + Sync + 'a>(
        self,
        initial: S,
        evolve: impl Fn(S, E, &v1::Event) -> S + Send + Sync + 'a,
    ) -> Model<'a, S> {
        Model::new(self.query.into(), Facts::all, move |events| {
            events.iter().try_fold(initial.clone(), |state, event| {
                Ok(evolve(state, self.decoder.decode(event)?, event))
            })
        })
    }

    /// As [`fold`](Self::fold), but the client keeps the state as JSON, and a command reads only the events that are new.
    ///
    /// A state belongs to the name, the version, the boundary, this selection and `initial`, so `evolve` must depend on nothing else.
    pub fn fold_cached<'a, S>(
        self,
        cached: Cached<'a>,
        initial: S,
        evolve: impl Fn(S, E) -> S + Send + Sync + 'a,
    ) -> Model<'a, S>
    where
        S: Serialize + DeserializeOwned + PartialEq + Clone + Send + Sync + 'static,
    {
        self.fold_stored_cached(cached, initial, move |state, event, _| evolve(state, event))
    }

    /// As [`fold_cached`](Self::fold_cached), with the function of [`fold_stored`](Self::fold_stored).
    pub fn fold_stored_cached<'a, S>(
        self,
        cached: Cached<'a>,
        initial: S,
        evolve: impl Fn(S, E, &v1::Event) -> S + Send + Sync + 'a,
    ) -> Model<'a, S>
    where
        S: Serialize + DeserializeOwned + PartialEq + Clone + Send + Sync + 'static,
    {
        let decode = Box::new(move |event: &v1::Event| self.decoder.decode(event));
        Model::cached(Definition {
            cached,
            query: self.query.into(),
            initial,
            decode,
            evolve: Box::new(evolve),
        })
    }

    /// A model whose state is the latest event. It reads no history.
    pub fn latest<'a>(self) -> Model<'a, Option<E>> {
        Model::new(self.query.into(), Facts::latest, move |events| {
            events
                .iter()
                .max_by_key(|event| event.position.map(order))
                .map(|event| self.decoder.decode(event))
                .transpose()
        })
    }
}

/// An object is equal if each of its fields is.
fn equals<E: DomainEvent>(field: &Field, value: &Json) -> Result<Query, String> {
    let inexact = || "a node cannot compare it as a whole: name one of its fields after a dot".to_owned();
    match (value, &field.expected) {
        (Json::Null, _) => field.is_none(),
        (Json::Object(members), Expected::Fields(fields))
            if members.len() == fields.len() && value.has_value() =>
        {
            let each = members.iter().map(|(key, value)| {
                let inner = Field::of::<E>(field.codec.variant, &format!("{}.{key}", field.keys.join(".")))?;
                if inner.first_list.is_some() { Err(inexact()) } else { equals::<E>(&inner, value) }
            });
            each.collect::<Result<Vec<_>, _>>().map(all_of)
        }
        _ => field.compare("eq", &value.text().ok_or_else(inexact)?),
    }
}

/// Decodes the events of a selection, and looks at the stored form of the fields that it compares.
#[derive(Debug, Clone, Default)]
pub(crate) struct Decoder(Vec<Arc<Field>>);

impl Decoder {
    pub(crate) fn decode<E: DomainEvent>(&self, stored: &v1::Event) -> Result<E, DecodeError> {
        let decoded = E::decode(stored);
        for field in &self.0 {
            field.check_type(variant_of::<E>(&stored.event_type), stored, decoded.is_ok());
        }
        decoded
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
