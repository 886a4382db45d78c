//! Builders for events and saves.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use serde::Serialize;
use tidemark_proto::v1::event_to_save::Delivery;
use tidemark_proto::{ApiError, v1};

/// The position to observe when a query matched nothing.
pub const NOTHING: v1::Position = v1::Position { commit_position: -1, prepare_position: -1 };

/// An event to append.
#[derive(Debug, Clone)]
pub struct EventToSave {
    message: v1::EventToSave,
    check: Option<Check>,
}

/// Gets an event as its readers will, and says why it must not be saved.
type Check = fn(&v1::Event) -> Result<(), String>;

impl PartialEq for EventToSave {
    fn eq(&self, other: &Self) -> bool {
        self.message == other.message
    }
}

impl EventToSave {
    /// An event whose data are the bytes of a JSON object, or of something else if
    /// [`content_type`](Self::content_type) says so.
    pub fn new(event_type: impl Into<String>, data: impl Into<Bytes>) -> Self {
        let event_type = event_type.into();
        v1::EventToSave { event_type, data: data.into(), ..Default::default() }.into()
    }

    /// An event whose data are a value's JSON, which must be an object. Hash maps, hash sets and flattened maps are sorted, so that a
    /// repeat of the save has the same bytes.
    ///
    /// # Errors
    /// The value cannot be written as JSON, for example because it has a NaN.
    pub fn json(event_type: impl Into<String>, data: &impl Serialize) -> Result<Self, serde_json::Error> {
        Ok(Self::new(event_type, crate::json::write(data)?.bytes))
    }

    /// For encoders on top of this one: a check that waits for the save, because only then the metadata and the attributes are known.
    #[doc(hidden)]
    pub fn checked_by(self, check: Check) -> Self {
        Self { check: Some(check), ..self }
    }

    /// Passes the event to its check as a reader would get it: appended now, and after all others.
    fn check(&self) -> Result<(), String> {
        let Some(check) = self.check else { return Ok(()) };
        let now = Some(SystemTime::now().into());
        check(&v1::Event {
            event_type: self.message.event_type.clone(),
            data: self.message.data.clone(),
            position: Some(v1::Position { commit_position: i64::MAX, prepare_position: i64::MAX }),
            event_id: self.message.event_id.clone(),
            metadata: self.message.metadata.clone(),
            attributes: self.message.attributes.clone(),
            date_created: now,
            date_appended: now,
            ..v1::Event::default()
        })
    }

    /// A label of at most 128 bytes; the node generates one by default.
    pub fn event_id(mut self, event_id: impl Into<String>) -> Self {
        self.message.event_id = event_id.into();
        self
    }

    /// The bytes of a JSON object that is stored and returned with the event.
    pub fn metadata(mut self, metadata: impl Into<Bytes>) -> Self {
        self.message.metadata = metadata.into();
        self
    }

    /// The kind of data if it is not JSON. Such an event is found by its attributes only.
    pub fn content_type(mut self, content_type: impl Into<String>) -> Self {
        self.message.content_type = content_type.into();
        self
    }

    /// A text to find the event by, beside the fields of its data. A key may have several different values.
    pub fn text_attribute(self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.attribute(key.into(), v1::attribute::Value::Text(value.into()))
    }

    /// A number to find the event by, beside the root fields of its data.
    pub fn integer_attribute(self, key: impl Into<String>, value: i64) -> Self {
        self.attribute(key.into(), v1::attribute::Value::Integer(value))
    }

    fn attribute(mut self, key: String, value: v1::attribute::Value) -> Self {
        self.message.attributes.push(v1::Attribute { key, value: Some(value) });
        self
    }

    /// The event happens at this time, in milliseconds since 1970.
    pub fn deliver_at_ms(mut self, deliver_at_ms: i64) -> Self {
        self.message.delivery = Some(Delivery::DeliverAtMs(deliver_at_ms));
        self
    }

    /// The event happens this long after it was appended; whole milliseconds.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.message.delivery = Some(Delivery::DelayMs(millis(delay)));
        self
    }

    /// Makes the event conditional: it happens only if, when it is due, the latest match of the query is at the
    /// position ([`NOTHING`]: no event matches). Call it again for more conditions; all must hold. The event needs a
    /// [`delay`](Self::delay) or a [time](Self::deliver_at_ms). The save returns a handle for
    /// [`scheduled_outcome`](crate::Client::scheduled_outcome).
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidemark_client::{EventToSave, NOTHING, event_type, tag};
    ///
    /// let paid = event_type("Paid").and(tag("orderId").eq("o-1"));
    /// let reminder = EventToSave::new("PaymentOverdue", r#"{"orderId":"o-1"}"#)
    ///     .delay(Duration::from_secs(14 * 86_400))
    ///     .fire_if(paid, NOTHING);
    /// ```
    pub fn fire_if(mut self, query: impl Into<v1::Query>, position: v1::Position) -> Self {
        self.message.fire_if.push(v1::Observation::at(query, position));
        self
    }

    /// As [`fire_if`](Self::fire_if), with the condition of [`SaveRequest::observe_after`].
    pub fn fire_if_none_after(mut self, query: impl Into<v1::Query>, position: v1::Position) -> Self {
        self.message.fire_if.push(v1::Observation::after(query, position));
        self
    }

    /// The event is visible for this long after it happened; whole milliseconds.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.message.ttl_ms = Some(millis(ttl));
        self
    }
}

impl From<v1::EventToSave> for EventToSave {
    fn from(message: v1::EventToSave) -> Self {
        Self { message, check: None }
    }
}

impl From<EventToSave> for v1::EventToSave {
    fn from(event: EventToSave) -> Self {
        event.message
    }
}

/// Events to append to one boundary, all or none, if the observed facts still hold.
#[derive(Debug, Clone)]
pub struct SaveRequest {
    pub(crate) message: v1::SaveEventsRequest,
    pub(crate) timeout: Option<Duration>,
    /// Why an event must not be saved.
    pub(crate) refusal: Option<Box<ApiError>>,
}

impl PartialEq for SaveRequest {
    fn eq(&self, other: &Self) -> bool {
        (&self.message, self.timeout) == (&other.message, other.timeout)
    }
}

impl SaveRequest {
    /// A save without events yet.
    pub fn new(boundary: impl Into<String>) -> Self {
        v1::SaveEventsRequest { boundary: boundary.into(), ..Default::default() }.into()
    }

    /// Adds an event.
    pub fn event(mut self, event: EventToSave) -> Self {
        if let Err(why) = event.check() {
            let field = format!("events[{}].data", self.message.events.len());
            self.refusal.get_or_insert_with(|| Box::new(ApiError::invalid(field, why)));
        }
        self.message.events.push(event.message);
        self
    }

    /// Adds events.
    pub fn events(self, events: impl IntoIterator<Item = EventToSave>) -> Self {
        events.into_iter().fold(self, Self::event)
    }

    /// The save is accepted only if the latest match of the query is at the position ([`NOTHING`]: no event matches).
    pub fn observe(mut self, query: impl Into<v1::Query>, position: v1::Position) -> Self {
        self.message.consistency.push(v1::Observation::at(query, position));
        self
    }

    /// The save is accepted only if no event after the position matches the query. Any position up to the head will do;
    /// every read gives the head in its [`ReadState`](v1::ReadState).
    pub fn observe_after(mut self, query: impl Into<v1::Query>, position: v1::Position) -> Self {
        self.message.consistency.push(v1::Observation::after(query, position));
        self
    }

    /// Stores how far another log has been read, together with the events that this led to. The save is accepted only
    /// if that moves the source forward in the boundary; otherwise it is refused permanently with
    /// [`ApiError::TrackingNotAdvanced`](crate::ApiError::TrackingNotAdvanced). `source` names the other log within the
    /// boundary, in at most 128 bytes.
    pub fn tracking(mut self, source: impl Into<String>, position: u64) -> Self {
        self.message.tracking = Some(v1::Tracking { source: source.into(), position });
        self
    }

    /// Sets the idempotency key, at most 128 bytes. A second save with the same key and content returns the result of
    /// the first. By default the client generates a random key, which covers its own retries.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.message.idempotency_key = key.into();
        self
    }

    /// How long to try, in place of [`Options::request_timeout`](crate::Options::request_timeout).
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }
}

impl From<v1::SaveEventsRequest> for SaveRequest {
    fn from(message: v1::SaveEventsRequest) -> Self {
        Self { message, timeout: None, refusal: None }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
