//! What a variant's serde implementation does with one of its fields: its names, its type, and what it makes of a gap.

use std::{
    any::TypeId,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use tidemark_client::v1;
use tidemark_proto::query_text::observed_text;

use super::sample::{Codec, candidates};
use crate::{DomainEvent, json::Json, names::Expected, stored::quoted_after};

/// The keys of maps are part of a name, so there may be any number of names.
const CACHED_MAX: usize = 4_096;

type Place = (TypeId, &'static str, String);

static FIELDS: Mutex<BTreeMap<Place, Arc<Field>>> = Mutex::new(BTreeMap::new());
static WARNED: Mutex<BTreeSet<(Place, &str)>> = Mutex::new(BTreeSet::new());

#[derive(Debug)]
pub(crate) struct Field {
    place: Place,
    pub(super) codec: Codec<'static>,
    pub(super) keys: Vec<String>,
    /// For each key, that key and then its aliases.
    pub(super) names: Vec<Vec<String>>,
    pub(super) expected: Expected,
    /// It is a field of a struct, and not a key of a map.
    pub(super) is_declared: bool,
    /// Data that can be decoded and leads to the field. Without any, the stored data is compared.
    pub(super) sample: Option<Json>,
    /// The first key whose value is a list.
    pub(super) first_list: Option<usize>,
    pub(super) is_list: bool,
    /// Values that it takes, each with what is written for it.
    pub(super) accepted: Vec<(Json, Option<Json>)>,
    /// The JSON type that is written, if there is only one.
    pub(super) kind: Option<&'static str>,
    pub(super) gaps: Vec<Gap>,
}

/// A key on the way to the field that may be missing or null.
#[derive(Debug)]
pub(super) struct Gap {
    pub(super) depth: usize,
    /// The data that is written for such an event.
    pub(super) written: Json,
    pub(super) default: Fallback,
}

#[derive(Debug, PartialEq)]
pub(super) enum Fallback {
    /// None at all for `None`, or for an empty list.
    Values(Vec<Json>),
    /// A value that is not written, as with `skip_serializing_if`.
    Hidden,
    Varies,
}

impl Field {
    /// # Errors
    /// The variant has no such field.
    pub(super) fn of<E: DomainEvent>(variant: &'static str, name: &str) -> Result<Arc<Self>, String> {
        let place = (TypeId::of::<E>(), variant, name.to_owned());
        let fields = || FIELDS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = fields().get(&place) {
            return Ok(Arc::clone(known));
        }
        let field = Arc::new(Self::examine(Codec::of::<E>(variant), place.clone())?);
        if fields().len() < CACHED_MAX {
            fields().insert(place, Arc::clone(&field));
        }
        Ok(field)
    }

    fn examine(codec: Codec<'static>, place: Place) -> Result<Self, String> {
        let (names, is_declared) = resolve(&codec, &place.2)?;
        let keys = Vec::from_iter(names.iter().map(|names| names[0].clone()));
        let (expected, sample) = (codec.expected(&keys), codec.sample(&keys[..keys.len() - 1]));
        let mut field = Self {
            place,
            codec,
            keys,
            names,
            expected,
            is_declared,
            sample,
            first_list: None,
            is_list: false,
            accepted: Vec::new(),
            kind: None,
            gaps: Vec::new(),
        };
        if let Some(sample) = field.sample.clone() {
            field.find_type(&sample);
            field.take_alias_literally();
            field.gaps = (0..field.keys.len()).flat_map(|depth| field.gaps_at(depth)).collect();
        } else if field.is_first_warning("sample") {
            let (_, variant, name) = &field.place;
            tracing::warn!(
                "{name} of {variant} is compared as it is stored, without its default, because no {variant} could be made up: \
                 return one from DomainEvent::examples"
            );
        }
        Ok(field)
    }

    fn find_type(&mut self, sample: &Json) {
        let mut tried = self.codec.try_values(sample, &self.keys);
        let takes =
            |wanted: fn(&Json) -> bool| tried.iter().any(|(value, outcome)| outcome.is_ok() && wanted(value));
        self.is_list = takes(|value| matches!(value, Json::List(_)))
            && !takes(|value| value.text().is_some() || *value == Json::EMPTY);
        if self.is_list {
            let variants = if let Expected::Variants(names) = self.expected { names } else { &[] };
            let elements =
                candidates().into_iter().chain(variants.iter().map(|name| Json::Text((*name).to_owned())));
            tried = elements.map(|element| (element.clone(), self.written_with(element))).collect();
        }
        let given = sample
            .values_at(&self.keys)
            .first()
            .map(|value| ((*value).clone(), self.codec.round_trip(sample)));
        for (value, written) in tried.into_iter().chain(given).filter(|(value, _)| *value != Json::Null) {
            // A struct whose fields are missing is an object, too.
            let is_struct = matches!(self.expected, Expected::Fields(_)) && value == Json::EMPTY;
            match written {
                Ok(written) => self.accepted.push((value, self.value_in(&written))),
                Err(_) if is_struct => self.kind = Some("object"),
                Err(_) => {}
            }
        }
        let kinds = BTreeSet::from_iter(
            self.accepted.iter().filter_map(|(_, written)| Some(written.as_ref()?.kind())),
        );
        self.kind = self.kind.or(kinds.first().copied().filter(|_| kinds.len() == 1));
        let mut parent = Some(sample);
        let first_list = self.keys[..self.keys.len() - 1].iter().position(|key| {
            parent = if let Some(Json::Object(members)) = parent { members.get(key) } else { None };
            matches!(parent, Some(Json::List(_)))
        });
        self.first_list = first_list.or(self.is_list.then(|| self.keys.len() - 1));
    }

    /// A selection that names an alias means what is stored under it. serde names the field itself when it meets two of its names.
    fn take_alias_literally(&mut self) {
        for depth in 0..self.keys.len() {
            let (Some(sample), [_, other, ..]) = (&self.sample, &self.names[depth][..]) else { continue };
            let (keys, mut both) = (&self.keys[..=depth], sample.clone());
            let Some(object) = both.object_at(&keys[..depth]) else { continue };
            let present = self.names[depth].iter().find_map(|name| object.get(name));
            let value =
                present.or(self.accepted.first().map(|(value, _)| value)).cloned().unwrap_or(Json::Null);
            let value =
                if self.is_list && depth + 1 == self.keys.len() { Json::List(Vec::new()) } else { value };
            object.extend([(keys[depth].clone(), value.clone()), (other.clone(), value)]);
            let error = self.codec.round_trip(&both).err().unwrap_or_default();
            if quoted_after("duplicate field", &error).is_some_and(|current| current != keys[depth]) {
                self.sample = None;
            }
        }
        if self.sample.is_none() {
            self.names.iter_mut().for_each(|names| names.truncate(1));
        }
    }

    /// The data that is written after the field was read from this value.
    pub(super) fn written_with(&self, value: Json) -> Result<Json, String> {
        let value = if self.is_list { Json::List(vec![value]) } else { value };
        let data = self.sample.as_ref().and_then(|sample| sample.with(&self.keys, Some(value)));
        self.codec.round_trip(&data.ok_or("there is no sample")?)
    }

    pub(super) fn value_in(&self, data: &Json) -> Option<Json> {
        data.values_at(&self.keys).first().copied().cloned()
    }

    fn gaps_at(&self, depth: usize) -> Vec<Gap> {
        let gap = |value: Option<Json>| {
            let data = self.sample.as_ref()?.with(&self.keys[..=depth], value)?;
            let (written, again) = (self.codec.round_trip(&data).ok()?, self.codec.round_trip(&data).ok()?);
            let values = written.values_at(&self.keys);
            let default = if values != again.values_at(&self.keys) || values.iter().any(|value| is_now(value))
            {
                Fallback::Varies
            } else if values.is_empty() {
                self.unwritten(&written, depth)
            } else {
                Fallback::Values(values.into_iter().cloned().collect())
            };
            Some(Gap { depth, written, default })
        };
        [None, Some(Json::Null)].into_iter().filter_map(gap).collect()
    }

    /// What the field has, although the written data does not show it.
    fn unwritten(&self, written: &Json, depth: usize) -> Fallback {
        let mut depths = (depth..self.keys.len()).map(|depth| &self.keys[..=depth]);
        if depths.any(|keys| {
            [Json::Null, Json::List(Vec::new())].into_iter().any(|none| self.reads_as(written, keys, none))
        }) {
            return Fallback::Values(Vec::new());
        }
        let usual = [Json::Number("0".into()), Json::Text(String::new()), Json::Bool(false)];
        let mut values = usual.into_iter().chain(self.accepted.iter().map(|(value, _)| value.clone()));
        match values.find(|value| self.reads_as(written, &self.keys, value.clone())) {
            Some(value) => Fallback::Values(vec![value]),
            None if self.is_declared && !self.is_list => Fallback::Hidden,
            None => Fallback::Values(Vec::new()),
        }
    }

    /// Whether the data is read as it is with this value at the keys.
    pub(super) fn reads_as(&self, data: &Json, keys: &[String], value: Json) -> bool {
        let with = data.with(keys, Some(value)).and_then(|with| self.codec.round_trip(&with).ok());
        with.is_some_and(|with| with.values_at(&self.keys[..1]) == data.values_at(&self.keys[..1]))
    }

    /// Whether a node sees that the key exists, whenever it is not `None`.
    pub(super) fn always_has_value(&self, depth: usize) -> bool {
        let keys = &self.keys[..=depth];
        let Some(sample) = &self.sample else { return false };
        let is_read =
            |value| sample.with(keys, Some(value)).is_some_and(|data| self.codec.round_trip(&data).is_ok());
        !is_read(Json::EMPTY)
            && !is_read(Json::List(Vec::new()))
            && (depth + 1 == self.keys.len() || {
                sample.values_at(keys).iter().any(|parent| parent.has_value())
            })
    }

    /// Warns of a stored value whose JSON type is not that of the field. Unless the field takes several types, only an event that
    /// could not be decoded can have one.
    pub(crate) fn check_type(&self, variant: &str, stored: &v1::Event, is_decoded: bool) {
        let Some(kind) = self.kind.filter(|_| variant == self.codec.variant) else { return };
        if is_decoded && self.accepted.iter().all(|(value, _)| value.kind() == kind) {
            return;
        }
        let Some(data) = Json::parse(&stored.data) else { return };
        let values = self.names.iter().fold(vec![&data], |parents, names| {
            parents
                .into_iter()
                .flat_map(|parent| names.iter().flat_map(move |name| parent.values_at(&[name])))
                .collect()
        });
        if let Some(other) = values.into_iter().find(|value| value.kind() != kind)
            && self.is_first_warning("type")
        {
            tracing::warn!(
                "a selection may miss events, because {} of the {} at {} is stored as a JSON {}, not as a {kind}: \
                 correct the program that writes it",
                self.place.2,
                stored.event_type,
                observed_text(stored.position.as_ref()),
                other.kind(),
            );
        }
    }

    fn is_first_warning(&self, about: &'static str) -> bool {
        let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
        warned.len() < CACHED_MAX && warned.insert((self.place.clone(), about))
    }
}

/// Splits a name into keys, each followed by its aliases. Also returns whether the last one is a field of a struct.
fn resolve(codec: &Codec<'_>, name: &str) -> Result<(Vec<Vec<String>>, bool), String> {
    let (mut names, mut rest, mut is_declared) = (Vec::<Vec<String>>::new(), Some(name), false);
    while let Some(name) = rest {
        let keys = Vec::from_iter(names.iter().map(|names| names[0].clone()));
        let lacks = |but: String| {
            let place = [&[codec.variant.to_owned()], &keys[..]].concat().join(".");
            format!("{place} has no field {name:?}{but}")
        };
        let begins = |key: &&&str| {
            name.strip_prefix(**key).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let (key, all) = match codec.expected(&keys) {
            Expected::Fields(fields) => {
                let found = fields.iter().find_map(|all| Some((*all.iter().find(begins)?, all.clone())));
                found.ok_or_else(|| lacks(format!(", but {:?}", fields.concat())))?
            }
            Expected::Scalar => return Err(lacks(String::new())),
            _ => (name.split('.').next().unwrap_or(name), Vec::new()),
        };
        is_declared = !all.is_empty();
        names.push(
            [key]
                .into_iter()
                .chain(all.into_iter().filter(|alias| *alias != key))
                .map(str::to_owned)
                .collect(),
        );
        rest = name[key.len()..].strip_prefix('.');
    }
    Ok((names, is_declared))
}

/// A default that is the present day or second looks like a constant when it is read twice.
fn is_now(value: &Json) -> bool {
    let now = time::OffsetDateTime::now_utc();
    let days = [now.date().previous_day(), Some(now.date()), now.date().next_day()];
    let is_near = |number: f64| {
        [1.0, 1e3].iter().any(|unit| (number / unit - now.unix_timestamp() as f64).abs() < 60.0)
    };
    match value {
        Json::Text(text) => days.into_iter().flatten().any(|day| text.starts_with(&day.to_string())),
        Json::Number(text) => text.parse().is_ok_and(is_near),
        _ => false,
    }
}
