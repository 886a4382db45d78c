//! Finds data that a variant can be decoded from, by trying values and following serde's errors. Such data shows what the variant
//! makes of a missing field, and how it writes a value.

use std::panic::catch_unwind;

use crate::{
    DomainEvent,
    json::Json,
    names::{Expected, expected},
    stored::{self, quoted_after},
    variants,
};

/// What most types accept one of. An object comes before a list, because serde also reads a struct from a list.
const CANDIDATES: &str = r#"[1, "1", true, 0, "x y", "2001-02-03T04:05:06Z", "2001-02-03", "2001-02-03T04:05:06", "04:05:06",
    "00000000-0000-4000-8000-000000000001", "a@example.com", "https://example.com/", "192.0.2.1", "EUR", "1s", "01.02.2003", {}, []]"#;
const FIELDS_MAX: usize = 1_024;

/// One variant of an enum of events, without the enum's type.
#[derive(Debug)]
pub(crate) struct Codec<'v> {
    pub(super) variant: &'v str,
    round_trip: fn(&str, &[u8]) -> Result<Json, String>,
    expected: fn(&str, &[String]) -> Result<Expected, serde_json::Error>,
    examples: fn(&str) -> Vec<Json>,
}

impl<'v> Codec<'v> {
    pub(crate) fn of<E: DomainEvent>(variant: &'v str) -> Self {
        let round_trip = |variant: &str, data: &[u8]| {
            let written = || stored::written(&variants::from_json::<E>(variant, data)?);
            // The application's code has never seen such data.
            let written = catch_unwind(written).map_err(|_| "the decoder has panicked")?;
            written.map(|(_, data)| data).map_err(|error| {
                let message = error.to_string();
                message.rsplit_once(" at line ").map_or(&*message, |(what, _)| what).to_owned()
            })
        };
        let examples = |variant: &str| {
            let written = E::examples().into_iter().filter_map(|example| stored::written(&example).ok());
            written.filter(|(name, _)| name == variant).map(|(_, data)| data).collect()
        };
        Self { variant, round_trip, expected: expected::<E>, examples }
    }

    /// Decodes the data, and writes it again.
    pub(super) fn round_trip(&self, data: &Json) -> Result<Json, String> {
        (self.round_trip)(self.variant, data.to_string().as_bytes())
    }

    /// Whether the field at these keys, or a list there, is known to write the value as it has read it.
    #[cfg(feature = "schemas")]
    pub(crate) fn keeps(&self, keys: &[String], value: &Json) -> bool {
        let sample = keys.split_last().and_then(|(_, parents)| self.sample(parents));
        let written = |given| self.round_trip(&sample.as_ref()?.with(keys, Some(given))?).ok();
        let written = written(value.clone()).or_else(|| written(Json::List(vec![value.clone()])));
        written.is_some_and(|data| data.values_at(keys).first() == Some(&value))
    }

    pub(crate) fn expected(&self, keys: &[String]) -> Expected {
        (self.expected)(self.variant, keys).unwrap_or_default()
    }

    /// Data that can be decoded, and has an object at each of these keys.
    pub(super) fn sample(&self, parents: &[String]) -> Option<Json> {
        (self.examples)(self.variant).into_iter().chain([Json::EMPTY]).find_map(|start| {
            (1..=parents.len()).try_fold(self.complete(start)?, |mut data, depth| {
                let keys = &parents[..depth];
                if data.object_at(keys).is_some_and(|object| !object.is_empty()) {
                    return Some(data);
                }
                let containers =
                    std::iter::successors(Some(Json::EMPTY), |inner| Some(Json::List(vec![inner.clone()])));
                let mut completed =
                    containers.take(3).filter_map(|inner| self.complete(data.with(keys, Some(inner))?));
                // An enum needs its variant at once.
                completed.next().or_else(|| {
                    let variant = Json::EMPTY.with(parents.get(depth..=depth)?, Some(Json::EMPTY));
                    self.complete(data.with(keys, variant)?)
                })
            })
        })
    }

    /// Adds the fields that serde misses.
    fn complete(&self, mut data: Json) -> Option<Json> {
        for _ in 0..FIELDS_MAX {
            let Err(error) = self.round_trip(&data) else { return Some(data) };
            let missing = quoted_after("missing field", &error)?;
            data = objects_in(&data, &[]).into_iter().find_map(|mut keys| {
                keys.push(missing.to_owned());
                if data.with(&keys, None)? != data {
                    return None;
                }
                // The error does not say which object it is about. The others ignore the field, or refuse it.
                let tried = self.try_values(&data, &keys);
                let is_meant = tried.iter().any(|(_, outcome)| outcome.as_ref().err() != Some(&error));
                let fits = |outcome: &Result<Json, String>| {
                    outcome.as_ref().err().is_none_or(|error| error.starts_with("missing field"))
                };
                let (value, _) = tried.into_iter().find(|(_, outcome)| is_meant && fits(outcome))?;
                data.with(&keys, Some(value))
            })?;
        }
        None
    }

    /// Puts each candidate at the keys, and returns it with the outcome of the round trip.
    pub(super) fn try_values(&self, data: &Json, keys: &[String]) -> Vec<(Json, Result<Json, String>)> {
        let outcome = |value: Json| Some((value.clone(), self.round_trip(&data.with(keys, Some(value))?)));
        let mut tried = Vec::from_iter(candidates().into_iter().filter_map(outcome));
        let mut further = Vec::new();
        for error in tried.iter().filter_map(|(_, outcome)| outcome.as_ref().err()) {
            if error.starts_with("unknown variant `1`") {
                for name in error.split('`').skip(3).step_by(2) {
                    further.push(Json::Text(name.to_owned()));
                    further.extend(
                        candidates().into_iter().filter_map(|inner| Json::EMPTY.with(&[name], Some(inner))),
                    );
                }
            } else if let Some(rest) = error.strip_prefix("invalid length 0") {
                let length =
                    rest.split(' ').find_map(|word| word.parse().ok()).unwrap_or(1_usize).min(FIELDS_MAX);
                further.extend(candidates().into_iter().map(|element| Json::List(vec![element; length])));
            }
        }
        tried.extend(further.into_iter().chain([Json::Null]).filter_map(outcome));
        tried
    }
}

pub(super) fn candidates() -> Vec<Json> {
    match Json::parse(CANDIDATES.as_bytes()) {
        Some(Json::List(candidates)) => candidates,
        _ => unreachable!("the candidates are a list"),
    }
}

/// The keys of all objects, inner ones first.
fn objects_in(data: &Json, keys: &[String]) -> Vec<Vec<String>> {
    match data {
        Json::List(elements) => elements.first().map_or_else(Vec::new, |first| objects_in(first, keys)),
        Json::Object(members) => {
            let inner = members
                .iter()
                .flat_map(|(key, inner)| objects_in(inner, &[keys, std::slice::from_ref(key)].concat()));
            inner.chain([keys.to_vec()]).collect()
        }
        _ => Vec::new(),
    }
}
