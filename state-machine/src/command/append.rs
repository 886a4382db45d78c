//! The command that saves events, and its conversion from and to what is logged.

use std::{borrow::Borrow, num::NonZeroU64};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId, tables::KEY_HASH_LENGTH};

use super::{FEATURE_LEVEL_BASELINE, checked_id, checked_time};
use crate::{
    access::Verifier,
    catalog,
    context::{Basis, CheckedHistory, WriteContext},
    fault::Malformed,
    lease::Fence,
};

/// Saves under one stamp of the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppendBatch {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// Id of the first event. All events of the batch take ids in order from here, rejected ones included.
    pub first_event_id: EventId,
    /// The saves, in queue order.
    pub requests: Vec<AppendRequest>,
}

/// One save: all of its events or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppendRequest {
    /// The boundary that is written to.
    pub boundary: BoundaryHash,
    /// The [revision](crate::Boundary::revision) of the boundary that the request was checked against.
    pub incarnation: EventId,
    /// The events, in the order of the save.
    pub events: Vec<EventToAppend>,
    /// Present if the client gave an idempotency key.
    pub idempotency: Option<Idempotency>,
    /// The facts that the save depends on; none: it is unconditional.
    pub context: Option<WriteContext>,
    /// What the leader found about the context; present in the log if there is one.
    pub checked: Option<CheckedHistory>,
    /// How far the save takes another log over.
    pub tracking: Option<Tracking>,
    /// Present if a duty made the request: refused unless the lease is still held under this epoch.
    pub fence: Option<Fence>,
}

/// How far another log has been read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracking {
    /// Names the other log within the boundary.
    pub source: String,
    /// Must be larger than the boundary's last one of the source.
    pub position: u64,
    /// A second source and its position, which are stored unless the boundary has that source.
    pub alias: Option<Box<(String, u64)>>,
}

impl Tracking {
    fn to_record(&self) -> record::Tracking {
        let (alias, alias_position) = self.alias.as_deref().cloned().unwrap_or_default();
        record::Tracking { source: self.source.clone(), position: self.position, alias, alias_position }
    }

    fn from_record(record::Tracking { source, position, alias, alias_position }: record::Tracking) -> Self {
        Self { source, position, alias: (!alias.is_empty()).then(|| Box::new((alias, alias_position))) }
    }
}

/// One event of a save.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventToAppend {
    /// Encoded `StoredEvent`, fields 1 to 15.
    pub stored: Bytes,
    /// When the event happens.
    pub due: Due,
    /// Lifetime in milliseconds, counted from the moment at which the event happens; `None` is for ever.
    pub ttl_ms: Option<NonZeroU64>,
    /// It happens only if this holds when its time has come; none: in any case. Never with [`Due::Now`].
    pub fire_if: Option<WriteContext>,
}

/// When an event happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// With its entry.
    Now,
    /// This many milliseconds after its entry; 0 means with its entry.
    After {
        /// The delay.
        delay_ms: u64,
    },
    /// At this time, milliseconds since 1970; the past means with its entry.
    At {
        /// The time.
        time_ms: u64,
    },
}

/// What identifies a save that may be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Idempotency {
    /// What the key is remembered by, as in [`tidemark_storage::tables::IdempotencyKey`].
    pub key_hash: [u8; KEY_HASH_LENGTH],
    /// BLAKE3 over the request's events and consistency.
    pub request_digest: [u8; 32],
}

impl AppendBatch {
    /// The number of ids that the batch takes.
    pub fn event_count(&self) -> u64 {
        event_count(&self.requests)
    }

    /// Encodes a batch for the log of group `group_id`, as [`Command::encode`](super::Command::encode) does, from requests that
    /// stay where they are.
    pub fn encode_from<R: Borrow<AppendRequest>>(
        time_ms: u64,
        first_event_id: EventId,
        requests: &[R],
        group_id: u32,
    ) -> Bytes {
        let batch = to_record(time_ms, first_event_id, requests);
        super::encode(record::command::Kind::AppendBatch(batch), FEATURE_LEVEL_BASELINE, group_id)
    }

    pub(super) fn to_record(&self) -> record::AppendBatch {
        to_record(self.time_ms, self.first_event_id, &self.requests)
    }

    pub(super) fn from_record(batch: record::AppendBatch) -> Result<Self, Malformed> {
        let requests = convert_all(batch.requests, AppendRequest::from_record)?;
        let (time_ms, first_event_id) = (batch.time_ms, checked_id(batch.first_event_id)?);
        check_batch(time_ms, first_event_id, &requests)?;
        Ok(Self { time_ms, first_event_id, requests })
    }
}

fn event_count<R: Borrow<AppendRequest>>(requests: &[R]) -> u64 {
    requests.iter().map(|request| request.borrow().events.len() as u64).sum()
}

/// Checks what the leader adds to valid requests.
pub(super) fn check_batch<R: Borrow<AppendRequest>>(
    time_ms: u64,
    first_event_id: EventId,
    requests: &[R],
) -> Result<(), Malformed> {
    checked_time(time_ms)?;
    requests.iter().try_for_each(|request| request.borrow().check_history())?;
    // The id after the last event must exist too, so that apply can step past the batch.
    first_event_id.checked_add(event_count(requests)).map(drop).ok_or(Malformed::EventIdTooLarge)
}

impl AppendRequest {
    /// Adds an encoded trace context to each event, unless the request would then have more than `bytes_max`.
    pub fn add_trace(&mut self, trace: Bytes, bytes_max: u64) {
        let field = record::StoredEvent { trace, ..Default::default() }.encode_to_vec();
        // The two lengths before an event can grow by a byte each.
        if (self.to_record().encoded_len() + self.events.len() * (field.len() + 2)) as u64 <= bytes_max {
            for event in &mut self.events {
                event.stored = [&event.stored[..], &field].concat().into();
            }
        }
    }

    fn basis(&self) -> Option<Basis> {
        self.context.as_ref()?.basis()
    }

    /// Checks that the leader that proposed the request has checked its context.
    fn check_history(&self) -> Result<(), Malformed> {
        let observations = self.context.as_ref().map_or(0, |context| context.observations().len());
        match &self.checked {
            None if observations == 0 => Ok(()),
            None => Err(Malformed::ContextUnchecked),
            Some(checked) if checked.observed_expires_at_ms.len() == observations => Ok(()),
            Some(_) => Err(Malformed::Context),
        }
    }

    /// The request as it is forwarded and logged.
    pub fn to_record(&self) -> record::AppendRequest {
        record::AppendRequest {
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            events: self.events.iter().map(EventToAppend::to_record).collect(),
            idempotency: self.idempotency.map(Idempotency::to_record),
            context: self.context.as_ref().map(|context| context.encoded().clone()).unwrap_or_default(),
            checked: self.checked.as_ref().map(CheckedHistory::to_record),
            tracking: self.tracking.as_ref().map(Tracking::to_record),
            fence: self.fence.as_ref().map(Fence::to_record),
            verifier: self.context.as_ref().map(|context| context.verifier().0.clone()).unwrap_or_default(),
            basis: self.basis().map(Basis::to_record),
        }
    }

    /// Reads a forwarded or logged request. A leader refuses what is malformed before it proposes it: in the log
    /// it would stop every replica.
    pub fn from_record(request: record::AppendRequest) -> Result<Self, Malformed> {
        if !request.verifier.is_empty() && BoundaryHash(request.boundary_hash) != catalog::admin_hash() {
            return Err(Malformed::Context);
        }
        Ok(Self {
            boundary: BoundaryHash(request.boundary_hash),
            incarnation: checked_id(request.incarnation)?,
            events: convert_all(request.events, EventToAppend::from_record)?,
            idempotency: request.idempotency.map(Idempotency::from_record).transpose()?,
            context: (!request.context.is_empty())
                .then(|| WriteContext::decode(request.context))
                .transpose()?
                .map(|context| context.with_verifier(Verifier(request.verifier)))
                .map(|context| context.with_basis(request.basis.map(Basis::from_record))),
            checked: request.checked.map(CheckedHistory::from_record).transpose()?,
            tracking: request.tracking.map(Tracking::from_record),
            fence: request.fence.map(Fence::from_record).transpose()?,
        })
    }
}

impl EventToAppend {
    fn to_record(&self) -> record::EventToAppend {
        let (delay_ms, deliver_at_ms) = match self.due {
            Due::Now => (None, None),
            Due::After { delay_ms } => (Some(delay_ms), None),
            Due::At { time_ms } => (None, Some(time_ms)),
        };
        record::EventToAppend {
            stored: self.stored.clone(),
            delay_ms,
            deliver_at_ms,
            ttl_ms: self.ttl_ms.map(NonZeroU64::get),
            fire_if: self.fire_if.as_ref().map(|fire_if| fire_if.encoded().clone()).unwrap_or_default(),
        }
    }

    fn from_record(event: record::EventToAppend) -> Result<Self, Malformed> {
        let due = match (event.delay_ms, event.deliver_at_ms) {
            (None, None) => Due::Now,
            (Some(delay_ms), None) => Due::After { delay_ms },
            (None, Some(time_ms)) => Due::At { time_ms },
            (Some(_), Some(_)) => return Err(Malformed::DelayAndDeliverAt),
        };
        let ttl_ms = match event.ttl_ms {
            None => None,
            Some(ttl_ms) => Some(NonZeroU64::new(ttl_ms).ok_or(Malformed::TtlZero)?),
        };
        let fire_if = (!event.fire_if.is_empty()).then(|| WriteContext::decode(event.fire_if)).transpose()?;
        if fire_if.is_some() && due == Due::Now {
            return Err(Malformed::ConditionalNow);
        }
        Ok(Self { stored: event.stored, due, ttl_ms, fire_if })
    }
}

impl Idempotency {
    fn to_record(self) -> record::Idempotency {
        // prost clones what it encodes, and the first clone of a copied slice would allocate again.
        record::Idempotency {
            key_hash: Bytes::from_owner(self.key_hash),
            request_digest: Bytes::from_owner(self.request_digest),
        }
    }

    fn from_record(idempotency: record::Idempotency) -> Result<Self, Malformed> {
        let key_hash = idempotency.key_hash.as_ref().try_into().map_err(|_| Malformed::KeyHashLength)?;
        let request_digest =
            idempotency.request_digest.as_ref().try_into().map_err(|_| Malformed::RequestDigestLength)?;
        Ok(Self { key_hash, request_digest })
    }
}

/// Allocates once. Collecting results would grow the vector step by step, and copy these large items each time.
fn convert_all<R, T>(
    records: Vec<R>,
    convert: impl Fn(R) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let mut converted = Vec::with_capacity(records.len());
    for record in records {
        converted.push(convert(record)?);
    }
    Ok(converted)
}

fn to_record<R: Borrow<AppendRequest>>(
    time_ms: u64,
    first_event_id: EventId,
    requests: &[R],
) -> record::AppendBatch {
    record::AppendBatch {
        time_ms,
        first_event_id: first_event_id.get(),
        requests: requests.iter().map(|request| request.borrow().to_record()).collect(),
    }
}
