//! Events as the variants of a serde enum.

use serde::{Serialize, de::DeserializeOwned};
use tidemark_client::{EventToSave, v1};
use tidemark_proto::query_text::observed_text;

use crate::{BoxError, Selection, stored};

/// An enum of events, in serde's default representation. The name of a variant is the event type, and its fields are the data.
///
/// A field that was stored under another name declares that with `#[serde(alias = "…")]`. It is read from the first of its names that
/// has a value: the current one, and then the aliases in alphabetical order.
pub trait DomainEvent: Serialize + DeserializeOwned + Send + 'static {
    /// Pairs of a former event type and the current one. Selecting the current type also finds the former.
    const RENAMED: &'static [(&'static str, &'static str)] = &[];

    /// Converts an old version of an event. Returns `None` if the stored data needs no conversion. Selections compare the data
    /// before this conversion. It gets new events too, and a save is refused if it would change them.
    ///
    /// # Errors
    /// Any error becomes the cause of a [`DecodeError`].
    fn upcast(_stored: &v1::Event) -> Result<Option<Self>, BoxError> {
        Ok(None)
    }

    /// Any valid events, from which selections learn the defaults of a variant. They make one up for most variants, and log a warning
    /// if they need an example, as for a field that accepts only certain strings.
    fn examples() -> Vec<Self> {
        Vec::new()
    }

    /// The events of these types. A call is refused if the enum has no such variant.
    fn select(types: impl IntoIterator<Item = &'static str>) -> Selection<Self> {
        Selection::new(types.into_iter().collect())
    }

    /// The event to save.
    ///
    /// # Errors
    /// JSON cannot hold the event, or it would not be read back as the same value.
    fn encode(&self) -> Result<EventToSave, serde_json::Error> {
        Ok(stored::encode(self)?.checked_by(stored::check_upcast::<Self>))
    }

    /// The value of a stored event.
    ///
    /// # Errors
    /// Its type is unknown, or its data does not fit.
    fn decode(stored: &v1::Event) -> Result<Self, DecodeError> {
        let name = variant_of::<Self>(&stored.event_type);
        let decoded =
            Self::upcast(stored).transpose().unwrap_or_else(|| Ok(stored::decode(name, &stored.data)?));
        decoded.map_err(|cause| DecodeError {
            position: stored.position.unwrap_or_default(),
            event_type: stored.event_type.clone(),
            cause,
        })
    }
}

pub(crate) fn variant_of<E: DomainEvent>(event_type: &str) -> &str {
    E::RENAMED.iter().find(|(former, _)| *former == event_type).map_or(event_type, |(_, current)| current)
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
