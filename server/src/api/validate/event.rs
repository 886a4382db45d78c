//! Checks one event of a save.

use std::collections::HashSet;

use bytes::Bytes;
use prost::{Message, encoding::encoded_len_varint};
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::outcome::DELAY_MS_MAX;

use super::{
    field::{Field, size},
    query::{self, Queries},
};
use crate::{
    api::json::{Checker, JsonError, RESERVED_PREFIX, RootKeys},
    config::limits::Limits,
};

/// Checks the event at `index` of a save.
pub(super) fn check(
    index: usize,
    event: &v1::EventToSave,
    limits: &Limits,
    json: &mut Checker,
) -> Result<(), ApiError> {
    check_labels(index, event, limits)?;
    check_time(index, event)?;
    size("max_event_bytes", payload_bytes(event), limits.max_event_bytes)?;
    let names = check_attributes(index, &event.attributes, limits)?;
    if tidemark_proto::is_json(&event.content_type) {
        let root_keys = RootKeys::Queried { attributes: &names };
        json.object(&event.data, root_keys)
            .map_err(|error| refused_json(Field::Event(index, "data"), &error))?;
    }
    if !event.metadata.is_empty() {
        json.object(&event.metadata, RootKeys::Any)
            .map_err(|error| refused_json(Field::Event(index, "metadata"), &error))?;
    }
    Ok(())
}

/// Checks what the event at `index` depends on when its time has come, and encodes it; nothing if it happens in any case.
pub(super) fn fire_if(
    index: usize,
    event: &v1::EventToSave,
    queries: &mut Queries<'_>,
) -> Result<Option<Bytes>, ApiError> {
    if event.fire_if.is_empty() {
        return Ok(None);
    }
    let field = Field::Event(index, "fire_if");
    if event.delivery.is_none() {
        let why = "needs deliver_at_ms or delay_ms: what must hold now belongs in consistency";
        return Err(field.invalid(why));
    }
    let context = query::context(&field.to_string(), &event.fire_if, queries)?;
    // Merging them would shift the index that says why the event did not happen.
    if context.observations.len() < event.fire_if.len() {
        return Err(field.invalid("holds equivalent conditions: give each of them once"));
    }
    Ok(context.build().0.map(|context| context.encoded().clone()))
}

fn refused_json(field: Field, error: &JsonError) -> ApiError {
    if let JsonError::TooDeep { depth_max, .. } = *error {
        return ApiError::field_too_large(field, "max_json_depth", depth_max as u64, depth_max as u64 + 1);
    }
    field.invalid(error.to_string())
}

fn check_labels(index: usize, event: &v1::EventToSave, limits: &Limits) -> Result<(), ApiError> {
    Field::Event(index, "event_id").label(&event.event_id, limits)?;
    let event_type = Field::Event(index, "event_type");
    event_type.required(&event.event_type)?;
    event_type.label(&event.event_type, limits)?;
    Field::Event(index, "content_type").label(&event.content_type, limits)
}

fn check_time(index: usize, event: &v1::EventToSave) -> Result<(), ApiError> {
    if event.ttl_ms == Some(0) {
        return Err(Field::Event(index, "ttl_ms").invalid("must not be 0: leave it out for no expiry"));
    }
    if let Some(v1::event_to_save::Delivery::DelayMs(delay_ms)) = event.delivery
        && delay_ms > DELAY_MS_MAX
    {
        let why = format!("must be at most {DELAY_MS_MAX}, which is 100 years");
        return Err(Field::Event(index, "delay_ms").invalid(why));
    }
    Ok(())
}

/// The bytes that count towards `max_event_bytes`. Attributes count as encoded, since thousands of tiny ones take
/// several times their text.
fn payload_bytes(event: &v1::EventToSave) -> u64 {
    let attributes: usize = event
        .attributes
        .iter()
        .map(|attribute| {
            let length = attribute.encoded_len();
            1 + encoded_len_varint(length as u64) + length
        })
        .sum();
    (event.data.len() + event.metadata.len() + attributes) as u64
}

/// Checks the attributes and gives their names.
fn check_attributes<'a>(
    index: usize,
    attributes: &'a [v1::Attribute],
    limits: &Limits,
) -> Result<HashSet<&'a str>, ApiError> {
    let mut names = HashSet::with_capacity(attributes.len());
    for (nth, attribute) in attributes.iter().enumerate() {
        let key = Field::Attribute(index, nth, "key");
        key.required(&attribute.key)?;
        key.label(&attribute.key, limits)?;
        if attribute.key.starts_with(RESERVED_PREFIX) {
            let why = format!("{:?}: keys that start with {RESERVED_PREFIX:?} are reserved", attribute.key);
            return Err(key.invalid(why));
        }
        names.insert(attribute.key.as_str());
        match &attribute.value {
            Some(v1::attribute::Value::Text(text)) => {
                let value = Field::Attribute(index, nth, "text");
                value.at_most(text.len() as u64, "max_tag_value_bytes", limits.max_tag_value_bytes)?;
                value.without_nul(text)?;
            }
            Some(v1::attribute::Value::Integer(_)) => {}
            None => {
                return Err(Field::Attribute(index, nth, "value").invalid("must be a string or an integer"));
            }
        }
    }
    if names.len() < attributes.len() {
        let mut seen = HashSet::with_capacity(attributes.len());
        if let Some((nth, repeated)) =
            attributes.iter().enumerate().find(|(_, attribute)| !seen.insert(*attribute))
        {
            let why = format!("{:?} is there twice with the same value", repeated.key);
            return Err(Field::Attribute(index, nth, "key").invalid(why));
        }
    }
    Ok(names)
}
