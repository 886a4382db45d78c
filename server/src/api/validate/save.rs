//! Checks a save and encodes its events, once, into the bytes that the log, the peers and the event table hold.

use bytes::BytesMut;
use prost::Message;
use tidemark_proto::{ApiError, record, v1};
use tidemark_state_machine::{WriteContext, context::position_to_record};
use tidemark_storage::BoundaryHash;

use super::{
    digest::{idempotency_key_hash, request_digest},
    event,
    field::{Field, boundary_name, size},
    query::{self, Queries},
    read::is_place,
};
use crate::{api::json::Checker, config::limits::Limits, convert::position_from_message};

/// Bytes of a stored event beside the texts and payloads of the request: tags, lengths, the index and an event id that
/// is made. Only a guess at the size of a buffer that grows.
const FRAMING_BYTES: usize = 72;

/// A save that can go to the sequencer once its boundary is known.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidSave {
    /// The boundary's name.
    pub boundary: String,
    /// What goes into the batch. `incarnation` is 0: the caller that looks up the boundary fills it in.
    pub request: record::AppendRequest,
    /// Length of `request` as encoded, in bytes: what counts towards `max_save_bytes` and the queue's budget.
    pub bytes: usize,
    /// How many events it has.
    pub events: usize,
    /// Where each observation of the context stands in the request.
    pub observation_indexes: Vec<u32>,
    /// Indexes of the events that happen only if facts hold then.
    pub conditional: Vec<usize>,
}

/// Checks `request` and encodes its events. `new_event_id` makes the ids that the client left empty.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`] for an event, a save or their number above
/// its limit.
pub fn save(
    request: v1::SaveEventsRequest,
    limits: &Limits,
    new_event_id: impl FnMut() -> String,
) -> Result<ValidSave, ApiError> {
    save_with_context(request, limits, new_event_id).map(|(save, _)| save)
}

/// As [`save`], and also returns the context that it has encoded.
pub(crate) fn save_with_context(
    request: v1::SaveEventsRequest,
    limits: &Limits,
    new_event_id: impl FnMut() -> String,
) -> Result<(ValidSave, Option<WriteContext>), ApiError> {
    check(&request, limits)?;
    let mut queries = Queries::new(limits);
    let (context, observation_indexes) =
        query::context("consistency", &request.consistency, &mut queries)?.build();
    let mut conditions = Vec::new();
    for (index, event) in request.events.iter().enumerate() {
        conditions.extend(event::fire_if(index, event, &mut queries)?.map(|fire_if| (index, fire_if)));
    }
    let idempotency = (!request.idempotency_key.is_empty()).then(|| record::Idempotency {
        key_hash: idempotency_key_hash(&request.idempotency_key),
        request_digest: request_digest(&request),
    });
    let basis = request.basis.map(|given| basis(given, context.is_some())).transpose()?;
    let v1::SaveEventsRequest { boundary, events, tracking, tracking_alias, .. } = request;
    let v1::Tracking { source: alias, position: alias_position } = tracking_alias.unwrap_or_default();
    let (boundary, mut events) = encode(boundary, events, new_event_id);
    let count = events.len();
    let conditional = conditions.iter().map(|(index, _)| *index).collect();
    for (index, fire_if) in conditions {
        events[index].fire_if = fire_if;
    }
    let request = record::AppendRequest {
        basis,
        fence: None,
        verifier: Default::default(),
        boundary_hash: BoundaryHash::of(&boundary).0,
        incarnation: 0,
        events,
        idempotency,
        context: context.as_ref().map(|context| context.encoded().clone()).unwrap_or_default(),
        checked: None,
        tracking: tracking.map(|v1::Tracking { source, position }| record::Tracking {
            source,
            position,
            alias,
            alias_position,
        }),
    };
    let bytes = request.encoded_len();
    size("max_save_bytes", bytes as u64, limits.max_save_bytes)?;
    Ok((ValidSave { boundary, request, bytes, events: count, observation_indexes, conditional }, context))
}

/// It has the client's token in place of the edition.
fn basis(given: v1::Basis, has_conditions: bool) -> Result<record::Basis, ApiError> {
    if !has_conditions {
        return Err(Field::Request("basis").invalid("needs at least one condition in consistency"));
    }
    let first = given.first_position.as_ref().map(position_from_message);
    if first.is_some_and(|first| !is_place(first)) {
        return Err(Field::Request("basis.first_position").invalid("both parts must be at least 0"));
    }
    Ok(record::Basis {
        edition: given.view_token,
        first: first.map(position_to_record),
        expires_at_ms: given.expires_at_ms,
    })
}

fn check(request: &v1::SaveEventsRequest, limits: &Limits) -> Result<(), ApiError> {
    boundary_name(&request.boundary, limits)?;
    if request.events.is_empty() {
        return Err(Field::Request("events").invalid("must hold at least one event"));
    }
    size("max_events_per_save", request.events.len() as u64, limits.max_events_per_save as u64)?;
    Field::Request("idempotency_key").label(&request.idempotency_key, limits)?;
    for (field, tracking) in
        [("tracking.source", &request.tracking), ("tracking_alias.source", &request.tracking_alias)]
    {
        if let Some(tracking) = tracking {
            Field::Request(field).required(&tracking.source)?;
            Field::Request(field).label(&tracking.source, limits)?;
        }
    }
    let mut json = Checker::new(limits.max_json_depth);
    for (index, event) in request.events.iter().enumerate() {
        event::check(index, event, limits, &mut json)?;
    }
    Ok(())
}

/// Encodes the events into slices of one buffer. The boundary's name is lent to each event in turn, for a copy per
/// event would be the only allocation that grows with their number.
fn encode(
    mut boundary: String,
    events: Vec<v1::EventToSave>,
    mut new_event_id: impl FnMut() -> String,
) -> (String, Vec<record::EventToAppend>) {
    let mut buffer = BytesMut::with_capacity(expected_bytes(&boundary, &events));
    let events = (0..)
        .zip(events)
        .map(|(write_index, event)| {
            let mut stored = to_stored(event, write_index);
            stored.boundary = std::mem::take(&mut boundary);
            if stored.event_id.is_empty() {
                stored.event_id = new_event_id();
            }
            stored.encode(&mut buffer).expect("a buffer that grows has room");
            boundary = std::mem::take(&mut stored.boundary);
            let record::StoredEvent { delay_ms, deliver_at_ms, ttl_ms, .. } = stored;
            let stored = buffer.split().freeze();
            record::EventToAppend { stored, delay_ms, deliver_at_ms, ttl_ms, ..Default::default() }
        })
        .collect();
    (boundary, events)
}

fn expected_bytes(boundary: &str, events: &[v1::EventToSave]) -> usize {
    let payloads: usize = events
        .iter()
        .map(|event| {
            let attributes: usize =
                event.attributes.iter().map(|attribute| attribute.encoded_len() + 4).sum();
            event.data.len()
                + event.metadata.len()
                + event.event_id.len()
                + event.event_type.len()
                + event.content_type.len()
                + attributes
        })
        .sum();
    payloads + events.len() * (boundary.len() + FRAMING_BYTES)
}

fn to_stored(event: v1::EventToSave, write_index: u32) -> record::StoredEvent {
    // JSON is always stored as the empty type, so that no reader has to parse media types again.
    let content_type =
        if tidemark_proto::is_json(&event.content_type) { String::new() } else { event.content_type };
    let (delay_ms, deliver_at_ms) = match event.delivery {
        None => (None, None),
        Some(v1::event_to_save::Delivery::DelayMs(delay_ms)) => (Some(delay_ms), None),
        // Before 1970 is as good as any other time in the past.
        Some(v1::event_to_save::Delivery::DeliverAtMs(at_ms)) => {
            (None, Some(u64::try_from(at_ms).unwrap_or(0)))
        }
    };
    record::StoredEvent {
        event_id: event.event_id,
        event_type: event.event_type,
        data: event.data,
        metadata: event.metadata,
        content_type,
        attributes: event.attributes.into_iter().map(to_stored_attribute).collect(),
        write_index,
        delay_ms,
        deliver_at_ms,
        ttl_ms: event.ttl_ms,
        ..Default::default()
    }
}

fn to_stored_attribute(attribute: v1::Attribute) -> record::Attribute {
    let value = attribute.value.map(|value| match value {
        v1::attribute::Value::Text(text) => record::attribute::Value::Text(text),
        v1::attribute::Value::Integer(integer) => record::attribute::Value::Integer(integer),
    });
    record::Attribute { key: attribute.key, value }
}
