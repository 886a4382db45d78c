//! Events on their way in and out.

use std::collections::BTreeMap;

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use serde_json::{json, value::RawValue};
use tidemark_proto::{ApiError, v1};

use crate::{COPIED_POSITIONS_END, pb};

const EMPTY_OBJECT: &str = "{}";

/// The root fields of an event's data.
pub struct Data<'d>(BTreeMap<String, &'d RawValue>);

impl<'d> Data<'d> {
    /// Nothing unless `text` is a JSON object.
    pub fn parse(text: &'d [u8]) -> Option<Self> {
        serde_json::from_slice(text).ok().map(Self)
    }

    /// A field whose name belongs to the store.
    pub fn reserved_field(&self) -> Option<&str> {
        self.0.keys().map(String::as_str).find(|name| name.starts_with("__"))
    }

    /// Whether the field `type_key` has another value than `event_type`, which no query could find.
    pub fn contradicts(&self, type_key: &str, event_type: &str) -> bool {
        self.0.get(type_key).is_some_and(|value| {
            serde_json::from_str::<String>(value.get()).ok().is_none_or(|value| value != event_type)
        })
    }
}

impl From<pb::EventToSave> for v1::EventToSave {
    fn from(event: pb::EventToSave) -> Self {
        Self {
            event_id: event.event_id,
            event_type: event.event_type,
            data: if event.data.is_empty() { EMPTY_OBJECT.into() } else { event.data.into() },
            metadata: if event.metadata.trim() == "null" { Bytes::new() } else { event.metadata.into() },
            ..Default::default()
        }
    }
}

/// Refuses the event at `index` of a save if its data has a field that the type would hide from queries.
pub(crate) fn check_type_key(index: usize, event: &pb::EventToSave, type_key: &str) -> Result<(), ApiError> {
    // Most data has neither the key nor an escape that could spell it, and is not parsed here.
    let may_have_key = !type_key.is_empty() && (event.data.contains(type_key) || event.data.contains('\\'));
    if may_have_key
        && Data::parse(event.data.as_bytes())
            .is_some_and(|data| data.contradicts(type_key, &event.event_type))
    {
        let why = format!(
            "its field {type_key:?} differs from the event's type, which is what that key means in queries: rename the \
             field, or set orisun.event_type_key to \"\" on all nodes"
        );
        return Err(ApiError::invalid(format!("events[{index}].data"), why));
    }
    Ok(())
}

/// Whether the event is from a copied store, if its boundary has buckets of this width.
pub(crate) fn is_copied(event: &v1::Event, time_bucket_ms: u64) -> bool {
    time_bucket_ms == 1 && event.position.is_some_and(|at| at.commit_position < COPIED_POSITIONS_END)
}

/// A copied event has no write id: its empty context would claim that its save was unconditional.
pub(crate) fn stored(event: v1::Event, time_bucket_ms: u64) -> pb::Event {
    pb::Event {
        data: if tidemark_proto::is_json(&event.content_type) {
            object(&event.data)
        } else {
            json!({"__contentType": event.content_type, "__base64": BASE64_STANDARD.encode(&event.data)})
                .to_string()
        },
        metadata: object(&event.metadata),
        position: event.position.map(Into::into),
        date_created: event.date_created,
        write_id: if is_copied(&event, time_bucket_ms) { String::new() } else { event.write_id },
        event_id: event.event_id,
        event_type: event.event_type,
    }
}

/// The Node.js client parses both data and metadata.
fn object(json: &[u8]) -> String {
    match str::from_utf8(json) {
        Ok("") => EMPTY_OBJECT.to_owned(),
        Ok(text) => text.to_owned(),
        Err(_) => String::from_utf8_lossy(json).into_owned(),
    }
}
