//! Events and errors as the protocol writes them.

use std::{collections::BTreeMap, fmt::Display, sync::LazyLock};

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{DescriptorPool, DynamicMessage, ReflectMessage};
use serde_json::{Value, json};
use tidemark_client::{ApiError, Error, v1};
use tidemark_proto::{FILE_DESCRIPTOR_SET, query_text::observed_text};

static API: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(FILE_DESCRIPTOR_SET).expect("it was compiled with this program"));

/// `null` if there is none.
pub fn position(position: Option<v1::Position>) -> Value {
    position.map(|position| observed_text(Some(&position))).into()
}

pub fn event(event: &v1::Event) -> Value {
    let mut attributes = BTreeMap::<_, Vec<Value>>::new();
    for attribute in &event.attributes {
        attributes.entry(&attribute.key).or_default().push(match &attribute.value {
            Some(v1::attribute::Value::Text(text)) => json!(text),
            Some(v1::attribute::Value::Integer(number)) => json!(number),
            None => Value::Null,
        });
    }
    let mut shown = json!({
        "type": event.event_type,
        "id": event.event_id,
        "metadata": String::from_utf8_lossy(&event.metadata),
        "content_type": event.content_type,
        "attributes": attributes,
        "position": position(event.position),
        "write_id": event.write_id,
    });
    match str::from_utf8(&event.data) {
        Ok(text) => shown["data"] = text.into(),
        Err(_) => shown["data_base64"] = BASE64_STANDARD.encode(&event.data).into(),
    }
    shown
}

pub fn written(
    v1::WriteResult { log_position, write_id, already_applied, handles }: v1::WriteResult,
) -> Value {
    let handles = Vec::from_iter(handles.iter().map(u64::to_string));
    json!({"position": position(log_position), "write_id": write_id, "already_applied": already_applied, "handles": handles})
}

pub fn failure(kind: &str, message: &dyn Display) -> Value {
    json!({"kind": kind, "message": message.to_string()})
}

pub fn error(error: Error) -> Value {
    match &error {
        Error::Api(error) => api_error(error),
        Error::OutcomeUnknown { idempotency_key } => {
            json!({"kind": "outcome_unknown", "message": error.to_string(), "key": idempotency_key})
        }
        Error::Unavailable { last } => {
            json!({"kind": "unavailable", "message": error.to_string(), "last": last.as_ref().map(api_error)})
        }
        _ => failure("refused", &error),
    }
}

fn api_error(error: &ApiError) -> Value {
    let sent = v1::Error::from(error.clone());
    let mut message =
        DynamicMessage::new(API.get_message_by_name("tidemark.v1.Error").expect("the API has it"));
    message.transcode_from(&sent).expect("both are the same message");
    let detail = message.fields().find_map(|(_, value)| value.as_message()).map(fields);
    json!({"kind": "api", "message": sent.message, "reason": sent.reason().as_str_name(), "code": sent.code, "detail": detail})
}

/// With the names of the `.proto`.
fn fields(message: &DynamicMessage) -> Value {
    if message.descriptor().name() == "Position" {
        return position(message.transcode_to().ok());
    }
    message
        .descriptor()
        .fields()
        .map(|field| (field.name().to_owned(), value(&message.get_field(&field))))
        .collect()
}

fn value(of_field: &prost_reflect::Value) -> Value {
    match of_field {
        prost_reflect::Value::Message(message) => fields(message),
        prost_reflect::Value::List(items) => items.iter().map(value).collect(),
        prost_reflect::Value::String(text) => json!(text),
        prost_reflect::Value::U64(number) => json!(number.to_string()),
        prost_reflect::Value::U32(number) => json!(number),
        other => json!(other.as_enum_number()),
    }
}
