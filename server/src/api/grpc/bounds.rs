//! Refuses a request with too many bytes or list items before it is decoded.
//!
//! Two bytes on the wire can be an event that takes hundreds in memory. So the items of lists are counted first; the
//! descriptors of the API say where the lists are.

use std::{collections::HashMap, sync::Arc};

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_types::{FileDescriptorSet, field_descriptor_proto::Label};
use tidemark_proto::{ApiError, encoded::Unary, v1};
use tonic::{body::Body, codegen::http::Request};

use super::{
    bounded_body::{BoundedBody, Refusals},
    descriptors,
    probes::Movements,
};
use crate::config::limits::{GRPC_MESSAGE_BYTES, Limits};

/// No valid item of a list takes fewer bytes on the wire: an attribute of one letter and one digit.
const ITEM_BYTES_MIN: u64 = 7;

/// The bounds of all methods, by their paths.
pub(crate) struct RequestBounds {
    methods: HashMap<String, Arc<Bounds>>,
    movements: Movements,
}

/// The bounds of the requests of one method.
pub(super) struct Bounds {
    limits: Limits,
    takes_events: bool,
    is_save_stream: bool,
    pub(super) takes_one_message: bool,
    fields: Vec<Field>,
}

/// A field that holds messages.
struct Field {
    number: u32,
    /// What it is a list of, if it is one.
    item: Option<Item>,
    fields: Vec<Field>,
}

#[derive(Clone, Copy)]
enum Item {
    Event,
    Observation,
    Criterion,
    Tag,
    Other,
}

type Counts = [u64; Item::Other as usize + 1];

impl RequestBounds {
    pub(crate) fn new(limits: Limits) -> Self {
        let files = descriptors(true);
        let mut methods = HashMap::new();
        for (file, service) in
            files.file.iter().flat_map(|file| file.service.iter().map(move |service| (file, service)))
        {
            for method in &service.method {
                let bounds = Bounds {
                    limits,
                    takes_events: matches!(service.name(), "EventStore" | "Backups")
                        || method.name() == "ValidateEvents",
                    is_save_stream: method.name() == "SaveEventsStream",
                    takes_one_message: !method.client_streaming(),
                    fields: fields_of(&files, method.input_type()),
                };
                methods.insert(
                    format!("/{}.{}/{}", file.package(), service.name(), method.name()),
                    Arc::new(bounds),
                );
            }
        }
        Self { methods, movements: Movements::default() }
    }

    /// The same call, with a body that lets only messages within the bounds through.
    pub(crate) fn apply(&self, mut request: Request<Body>) -> Request<Body> {
        let Some(bounds) = self.methods.get(request.uri().path()) else { return request };
        let refusals = bounds
            .is_save_stream
            .then(|| request.extensions_mut().get_or_insert_default::<Refusals>().clone());
        if request.uri().path() == v1::PingRequest::PATH
            && let Some(moving) = self.movements.ping(request.headers())
        {
            request.extensions_mut().insert(moving);
        }
        let upload = self.movements.upload(request.headers());
        request.map(|body| Body::new(BoundedBody::new(body, Arc::clone(bounds), refusals, upload)))
    }
}

impl Bounds {
    pub(super) fn check_length(&self, bytes: u64) -> Result<(), ApiError> {
        if self.takes_events && bytes > self.limits.request_bytes() {
            return Err(ApiError::too_large("max_save_bytes", self.limits.max_save_bytes, bytes));
        }
        if !self.takes_events && bytes > GRPC_MESSAGE_BYTES {
            return Err(ApiError::too_large("bytes of one request", GRPC_MESSAGE_BYTES, bytes));
        }
        Ok(())
    }

    pub(super) fn check_items(&self, message: &[u8]) -> Result<(), ApiError> {
        let mut counts = Counts::default();
        count(message, &self.fields, &mut counts);
        for (item, limit, maximum) in [
            (Item::Event, "max_events_per_save", self.limits.max_events_per_save),
            (Item::Observation, "max_observations", self.limits.max_observations),
            (Item::Criterion, "max_criteria", self.limits.max_criteria),
            (Item::Tag, "max_tags", self.limits.max_tags),
        ] {
            if counts[item as usize] > maximum as u64 {
                return Err(ApiError::too_large(limit, maximum as u64, counts[item as usize]));
            }
        }
        self.check_length(counts[Item::Other as usize] * ITEM_BYTES_MIN)
    }
}

/// No request contains its own type, so this ends.
fn fields_of(files: &FileDescriptorSet, type_name: &str) -> Vec<Field> {
    let (package, name) = package_and_name(type_name);
    let messages =
        files.file.iter().filter(|file| file.package() == package).flat_map(|file| &file.message_type);
    let fields = messages.filter(|message| message.name() == name).flat_map(|message| &message.field);
    let fields = fields.map(|field| Field {
        number: field.number().unsigned_abs(),
        item: (field.label() == Label::Repeated).then(|| match package_and_name(field.type_name()).1 {
            "EventToSave" => Item::Event,
            "Observation" | "ConsistencyObservation" => Item::Observation,
            "Criterion" => Item::Criterion,
            "Tag" => Item::Tag,
            _ => Item::Other,
        }),
        fields: fields_of(files, field.type_name()),
    });
    fields.filter(|field| field.item.is_some() || !field.fields.is_empty()).collect()
}

fn package_and_name(type_name: &str) -> (&str, &str) {
    type_name.trim_start_matches('.').rsplit_once('.').unwrap_or_default()
}

/// Counts up to where the message is malformed, if it is. The decoder says what is wrong there.
fn count(mut message: &[u8], fields: &[Field], counts: &mut Counts) -> Option<()> {
    while !message.is_empty() {
        let (number, wire_type) = decode_key(&mut message).ok()?;
        match fields.iter().find(|field| field.number == number) {
            Some(field) if wire_type == WireType::LengthDelimited => {
                let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
                if let Some(item) = field.item {
                    counts[item as usize] += 1;
                }
                count(message.split_off(..length)?, &field.fields, counts)?;
            }
            Some(_) | None => skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?,
        }
    }
    Some(())
}
