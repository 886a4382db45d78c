//! Writes a protobuf message as one line of JSON.

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value};
use prost_types::Timestamp;
use serde::Serialize;
use tidemark_proto::{ApiError, query_text::observed_text, v1::Position};

use super::{Form, POSITION, TIMESTAMP, payload, unsupported};

/// The JSON of `encoded`, a message of the type `descriptor`. It has no line breaks, and no fields with default values.
///
/// # Errors
///
/// [`ApiError::Internal`] if `encoded` is no such message.
pub fn write(descriptor: &MessageDescriptor, encoded: Bytes, form: Form) -> Result<Vec<u8>, ApiError> {
    let mut writer = Writer { form, out: Vec::with_capacity(2 * encoded.len()) };
    writer.message(&DynamicMessage::decode(descriptor.clone(), encoded).map_err(unreadable)?)?;
    Ok(writer.out)
}

struct Writer {
    form: Form,
    out: Vec<u8>,
}

impl Writer {
    fn message(&mut self, message: &DynamicMessage) -> Result<(), ApiError> {
        match message.descriptor().full_name() {
            TIMESTAMP => return self.scalar(&typed::<Timestamp>(message)?.to_string()),
            POSITION if self.form == Form::Plain => {
                return self.scalar(&observed_text(Some(&typed::<Position>(message)?)));
            }
            _ => {}
        }
        self.sequence(*b"{}", message.fields(), |writer, (field, value)| {
            writer.scalar(field.json_name())?;
            writer.out.push(b':');
            writer.value(message, &field, value)
        })
    }

    fn value(
        &mut self,
        message: &DynamicMessage,
        field: &FieldDescriptor,
        value: &Value,
    ) -> Result<(), ApiError> {
        match value {
            Value::Bool(value) => self.scalar(value),
            Value::I32(value) => self.scalar(value),
            Value::U32(value) => self.scalar(value),
            // JavaScript would round them as numbers.
            Value::I64(value) => self.scalar(&value.to_string()),
            Value::U64(value) => self.scalar(&value.to_string()),
            Value::String(value) => self.scalar(value),
            Value::Bytes(bytes) => {
                let is_plain = self.form == Form::Plain;
                match is_plain.then(|| payload::as_object(message, field, bytes)).flatten() {
                    Some(object) => payload::write_line(object, &mut self.out),
                    None => self.scalar(&BASE64_STANDARD.encode(bytes))?,
                }
                Ok(())
            }
            Value::EnumNumber(number) => {
                let Kind::Enum(values) = field.kind() else { return Err(unsupported(field)) };
                match values.get_value(*number) {
                    Some(known) => self.scalar(known.name()),
                    None => self.scalar(number),
                }
            }
            Value::Message(inner) => self.message(inner),
            Value::List(items) => {
                self.sequence(*b"[]", items, |writer, item| writer.value(message, field, item))
            }
            Value::F32(_) | Value::F64(_) | Value::Map(_) => Err(unsupported(field)),
        }
    }

    fn sequence<T>(
        &mut self,
        [open, close]: [u8; 2],
        items: impl IntoIterator<Item = T>,
        write_item: impl Fn(&mut Self, T) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        self.out.push(open);
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                self.out.push(b',');
            }
            write_item(self, item)?;
        }
        self.out.push(close);
        Ok(())
    }

    fn scalar(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), ApiError> {
        serde_json::to_writer(&mut self.out, value).map_err(unreadable)
    }
}

fn typed<M: Message + Default>(message: &DynamicMessage) -> Result<M, ApiError> {
    message.transcode_to().map_err(unreadable)
}

fn unreadable(error: impl std::fmt::Display) -> ApiError {
    ApiError::Internal { what: format!("write a response as JSON: {error}") }
}
