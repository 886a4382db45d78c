//! Events as the variants of a serde enum.

use std::collections::BTreeMap;

use serde::{Serialize, de::DeserializeOwned, ser::Error as _};
use serde_json::value::RawValue;
use tidemark_client::{EventToSave, v1};
use tidemark_proto::query_text::observed_text;

use crate::{BoxError, Selection, variants};

/// An enum of events, in serde's default representation. The name of a variant is the event type, and its fields are the data.
pub trait DomainEvent: Serialize + DeserializeOwned + Send + 'static {
    /// Pairs of a former event type and the current one. Selecting the current type also finds the former.
    const RENAMED: &'static [(&'static str, &'static str)] = &[];

    /// Converts an old version of an event. Returns `None` if the stored data needs no conversion.
    ///
    /// # Errors
    /// Any error becomes the cause of a [`DecodeError`].
    fn upcast(_stored: &v1::Event) -> Result<Option<Self>, BoxError> {
        Ok(None)
    }

    /// The events of these types. A call is refused if the enum has no such variant.
    fn select(types: impl IntoIterator<Item = &'static str>) -> Selection<Self> {
        Selection::new(types.into_iter().collect())
    }

    /// The event to save.
    ///
    /// # Errors
    /// JSON cannot hold the event, or it could not be read back.
    fn encode(&self) -> Result<EventToSave, serde_json::Error> {
        let tagged = v1::EventToSave::from(EventToSave::json("", self)?).data;
        let mut entries: BTreeMap<String, &RawValue> = serde_json::from_slice(&tagged).unwrap_or_default();
        let (name, data) = match entries.pop_first() {
            Some((name, data)) => (name, data.get()),
            None => (serde_json::from_slice(&tagged).unwrap_or_default(), "{}"),
        };
        if name.is_empty() || !entries.is_empty() || !data.starts_with('{') {
            return Err(serde_json::Error::custom(variants::REPRESENTATION));
        }
        variants::from_json::<Self>(&name, data.as_bytes())?;
        Ok(EventToSave::new(name, data.to_owned()))
    }

    /// The value of a stored event.
    ///
    /// # Errors
    /// Its type is unknown, or its data does not fit.
    fn decode(stored: &v1::Event) -> Result<Self, DecodeError> {
        let renamed = Self::RENAMED.iter().find(|(former, _)| *former == stored.event_type);
        let name = renamed.map_or(&*stored.event_type, |(_, current)| current);
        let decoded =
            Self::upcast(stored).transpose().unwrap_or_else(|| Ok(variants::from_json(name, &stored.data)?));
        decoded.map_err(|cause| DecodeError {
            position: stored.position.unwrap_or_default(),
            event_type: stored.event_type.clone(),
            cause,
        })
    }
}

/// A stored event does not fit its type.
#[derive(Debug, thiserror::Error)]
#[error("cannot decode the {event_type} at {}: {cause}; change the type, or upcast the event", observed_text(Some(.position)))]
#[non_exhaustive]
pub struct DecodeError {
    /// The position of the event.
    pub position: v1::Position,
    /// Its stored type.
    pub event_type: String,
    /// What does not fit.
    pub cause: BoxError,
}
