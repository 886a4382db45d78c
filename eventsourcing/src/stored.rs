//! Writes the data of an event, checks that it reads back as the same value, and reads data that has several names of one field.

use std::{collections::BTreeMap, fmt::Display};

use serde::{Serialize, de::DeserializeOwned, ser::Error as _};
use serde_json::{Error, value::RawValue};
use tidemark_client::{EventToSave, json, v1};

use crate::{
    DomainEvent,
    json::Json,
    names::{Expected, expected},
    variants,
};

pub(crate) fn encode<E: Serialize + DeserializeOwned>(event: &E) -> Result<EventToSave, Error> {
    let written = json::write(event)?;
    let (name, data) = untagged(&written.bytes)?;
    let again = json::write(&variants::from_json::<E>(&name, data.as_bytes())?)?;
    let difference = if again.nested_options != written.nested_options {
        Some(", because JSON has the same null for None and Some(None)".to_owned())
    } else if again.bytes != written.bytes {
        let (other_name, other) = untagged(&again.bytes)?;
        let both =
            Json::parse(data.as_bytes()).zip(Json::parse(other.as_bytes())).filter(|_| name == other_name);
        let keys = both.map_or(Some(Vec::new()), |(saved, read)| difference::<E>(&name, &[], &saved, &read));
        keys.map(|keys| format!(" in {:?}", keys.join(".")))
    } else {
        None
    };
    if let Some(place) = difference {
        return Err(Error::custom(format!(
            "this {name} would be read back with another value{place}: check its serde attributes and implementations"
        )));
    }
    Ok(EventToSave::new(name, data.to_owned()))
}

/// Refuses a new event that the upcast takes for an old one, and so would change for every reader.
pub(crate) fn check_upcast<E: DomainEvent>(stored: &v1::Event) -> Result<(), String> {
    let name = &stored.event_type;
    let problem = |why: &dyn Display| {
        format!(
            "this {name} could not be read back, and its upcast must leave current events as they are: {why}"
        )
    };
    let Some(converted) = E::upcast(stored).map_err(|error| problem(&error))? else { return Ok(()) };
    let (other_name, read) = written(&converted).map_err(|error| problem(&error))?;
    let saved = Json::parse(&stored.data).filter(|_| *name == other_name);
    match saved.map(|saved| difference::<E>(name, &[], &saved, &read)) {
        None => Err(problem(&format_args!("it would become a {other_name}"))),
        Some(Some(keys)) => Err(problem(&format_args!("{} would change", keys.join(".")))),
        Some(None) => Ok(()),
    }
}

/// The name of the variant, and its data.
fn untagged(tagged: &[u8]) -> Result<(String, &str), Error> {
    let mut entries: BTreeMap<String, &RawValue> = serde_json::from_slice(tagged).unwrap_or_default();
    let (name, data) = match entries.pop_first() {
        Some((name, data)) => (name, data.get()),
        None => (serde_json::from_slice(tagged).unwrap_or_default(), "{}"),
    };
    if name.is_empty() || !entries.is_empty() || !data.starts_with('{') {
        return Err(Error::custom(variants::REPRESENTATION));
    }
    Ok((name, data))
}

/// The type and the data that an event is written with.
pub(crate) fn written(event: &impl Serialize) -> Result<(String, Json), Error> {
    let tagged = json::write(event)?.bytes;
    let (name, data) = untagged(&tagged)?;
    Ok((name, Json::parse(data.as_bytes()).ok_or_else(|| Error::custom("the data is nested too deeply"))?))
}

/// The first place where the two differ in meaning.
fn difference<E: DeserializeOwned>(
    variant: &str,
    keys: &[String],
    saved: &Json,
    read: &Json,
) -> Option<Vec<String>> {
    match (saved, read) {
        (Json::Object(saved), Json::Object(read)) => saved.keys().chain(read.keys()).find_map(|key| {
            let (saved, read) = (saved.get(key).unwrap_or(&Json::Null), read.get(key).unwrap_or(&Json::Null));
            // A field with `skip_deserializing` is declared not to be read.
            let is_ignored = || {
                matches!(expected::<E>(variant, keys), Ok(Expected::Fields(fields)) if !fields.concat().contains(&key.as_str()))
            };
            if saved == read || *saved != Json::Null && is_ignored() {
                return None;
            }
            difference::<E>(variant, &[keys, std::slice::from_ref(key)].concat(), saved, read)
        }),
        (Json::List(saved), Json::List(read)) if saved.len() == read.len() => {
            // A set that has its own serializer may come in any order.
            let sorted = |list: &[Json]| {
                let mut texts = Vec::from_iter(list.iter().map(Json::to_string));
                texts.sort();
                texts
            };
            let found = saved.iter().zip(read).find_map(|(saved, read)| difference::<E>(variant, keys, saved, read));
            found.filter(|_| sorted(saved) != sorted(read))
        }
        (Json::Number(_), Json::Number(text)) if saved.holds("eq", text) => None,
        _ => (saved != read).then(|| keys.to_vec()),
    }
}

/// Takes each field from the first of its names that has a value. serde would refuse data that has two of them.
pub(crate) fn decode<E: DeserializeOwned>(variant: &str, data: &[u8]) -> Result<E, Error> {
    let mut error = match variants::from_json(variant, data) {
        Ok(event) => return Ok(event),
        Err(error) => error,
    };
    let mut failed = data.to_vec();
    let mut parsed = Json::parse(data);
    while let Some(data) = &mut parsed
        && drop_aliases::<E>(variant, &[], data, quoted_after("duplicate field", &error.to_string()))
    {
        failed = data.to_string().into_bytes();
        match variants::from_json(variant, &failed) {
            Ok(event) => return Ok(event),
            Err(next) => error = next,
        }
    }
    Err(variants::with_field::<E>(error, variant, &failed))
}

/// Only serde's error tells which name of a field is the `current` one. Returns whether anything was dropped.
fn drop_aliases<E: DeserializeOwned>(
    variant: &str,
    keys: &[String],
    data: &mut Json,
    current: Option<&str>,
) -> bool {
    let mut has_dropped = false;
    match data {
        Json::List(elements) => {
            for element in elements {
                has_dropped |= drop_aliases::<E>(variant, keys, element, current);
            }
        }
        Json::Object(members) => {
            let fields = match expected::<E>(variant, keys) {
                Ok(Expected::Fields(fields)) => fields,
                _ => Vec::new(),
            };
            for names in fields {
                let knows_order = current.is_some_and(|current| names.contains(&current));
                let present = names.iter().filter_map(|name| Some((*name, members.get(*name)?.has_value())));
                let mut present = Vec::from_iter(present);
                present.sort_by_key(|(name, has_value)| (!has_value, Some(*name) != current));
                let has_best = present.first().is_some_and(|(_, has_value)| *has_value);
                for (name, has_value) in present.into_iter().skip(1) {
                    if knows_order || has_best && !has_value {
                        has_dropped |= members.remove(name).is_some();
                    }
                }
            }
            for (key, inner) in members {
                has_dropped |=
                    drop_aliases::<E>(variant, &[keys, std::slice::from_ref(key)].concat(), inner, current);
            }
        }
        _ => {}
    }
    has_dropped
}

/// The name in an error of serde, such as ``missing field `seat` ``.
pub(crate) fn quoted_after<'m>(words: &str, message: &'m str) -> Option<&'m str> {
    Some(message.strip_prefix(words)?.strip_prefix(" `")?.split_once('`')?.0)
}
