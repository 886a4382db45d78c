//! The data and metadata of events, which plain JSON carries as objects.

use prost_reflect::{DynamicMessage, FieldDescriptor};
use serde::de::IgnoredAny;

/// Whether `field` is the data or the metadata of an event.
pub(super) fn is_payload(field: &FieldDescriptor) -> bool {
    matches!(
        field.full_name(),
        "tidemark.v1.Event.data"
            | "tidemark.v1.Event.metadata"
            | "tidemark.v1.EventToSave.data"
            | "tidemark.v1.EventToSave.metadata"
    )
}

/// The value `bytes` of `field` in `event`, if it is a payload and a JSON object.
///
/// The bytes are checked although the store has checked them: anything else would break out of its place in the answer.
pub(super) fn as_object<'a>(
    event: &DynamicMessage,
    field: &FieldDescriptor,
    bytes: &'a [u8],
) -> Option<&'a str> {
    if !is_payload(field) || (field.name() == "data" && !has_json_data(event)) {
        return None;
    }
    let text = str::from_utf8(bytes).ok()?;
    let is_object = text.trim_start().starts_with('{') && serde_json::from_str::<IgnoredAny>(text).is_ok();
    is_object.then_some(text)
}

fn has_json_data(event: &DynamicMessage) -> bool {
    let content_type = event.get_field_by_name("content_type");
    tidemark_proto::is_json(content_type.as_deref().and_then(|value| value.as_str()).unwrap_or_default())
}

/// Appends `object` on one line. JSON has line breaks only between tokens, so blanks can replace them.
pub(super) fn write_line(object: &str, out: &mut Vec<u8>) {
    out.extend(object.bytes().map(|byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { byte }));
}
