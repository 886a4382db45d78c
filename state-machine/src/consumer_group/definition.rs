//! The definition of a consumer group and its limits.

use tidemark_proto::record;

use crate::{
    context::{query_from_record, query_to_record},
    fault::Malformed,
    lease::NAME_BYTES_MAX,
    query::{Query, fields::is_field},
};

/// The shortest time for which a consumer can have an event, in milliseconds.
pub const ACK_TIMEOUT_MS_MIN: u64 = 100;

/// The longest, in milliseconds: a day. If a consumer's node is lost, its events wait for the whole timeout.
pub const ACK_TIMEOUT_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// Maximum number of deliveries of one event. To retry for longer, raise the backoff.
pub const ATTEMPTS_MAX: u32 = 1_000;

/// The longest time between two deliveries, in milliseconds: a day.
pub const BACKOFF_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// Events of one group that are delivered and not settled, or wait for another delivery. The leader has them in memory,
/// and every replica has a row for each that waits.
pub const IN_FLIGHT_MAX: u32 = 10_000;

/// Length of the query of a group, encoded, in bytes: listing the groups of a boundary reads them all.
pub const QUERY_BYTES_MAX: usize = 8_192;

/// A consumer group as it was asked for. Name and order never change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDefinition {
    /// Unique in the boundary; 1 to [`NAME_BYTES_MAX`] bytes.
    pub name: String,
    /// Events that match are delivered; none: all events.
    pub query: Option<Query>,
    /// How long a consumer can have an event before it is delivered to another, in milliseconds.
    pub ack_timeout_ms: u64,
    /// An event is parked after this many failed deliveries.
    pub max_attempts: u32,
    /// The time to wait after the first delivery that failed, in milliseconds; doubled after each further one.
    pub shortest_backoff_ms: u64,
    /// The time to wait is never longer, in milliseconds.
    pub longest_backoff_ms: u64,
    /// Events that are delivered and not settled, or wait for another delivery.
    pub max_in_flight: u32,
    /// In which order events are delivered.
    pub ordering: Ordering,
}

/// In which order the events of a group are delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ordering {
    /// As consumers take them.
    Unordered,
    /// Those with the same value of this field one at a time and in order.
    ByKey(String),
}

/// Why the definition of a group is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupDefinitionError {
    /// The name is not valid.
    #[error("the name of a consumer group must have 1 to {NAME_BYTES_MAX} bytes")]
    Name,
    /// The query is too long.
    #[error("the query of a consumer group may have at most {QUERY_BYTES_MAX} bytes")]
    Query,
    /// The time for an acknowledgement is out of range.
    #[error("the time for an acknowledgement must be {ACK_TIMEOUT_MS_MIN} to {ACK_TIMEOUT_MS_MAX} ms")]
    AckTimeout,
    /// The number of deliveries is out of range.
    #[error("the number of times that an event is delivered must be 1 to {ATTEMPTS_MAX}")]
    MaxAttempts,
    /// The backoff is out of range.
    #[error("the longest backoff must be at least the shortest and at most {BACKOFF_MS_MAX} ms")]
    Backoff,
    /// The number of events in flight is out of range.
    #[error("the maximum number of events in flight must be 1 to {IN_FLIGHT_MAX}")]
    MaxInFlight,
    /// No event has the field that orders the group.
    #[error("no event has the field that orders the group")]
    OrderedBy,
}

impl GroupDefinition {
    /// Whether the two differ at most in that one has keys in its query where the other has names.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.has_query_of(other) && *self == Self { query: self.query.clone(), ..other.clone() }
    }

    /// Whether the queries differ at most in that one has keys where the other has names.
    pub fn has_query_of(&self, other: &Self) -> bool {
        self.query.as_ref().map(Query::by_name) == other.query.as_ref().map(Query::by_name)
    }

    /// A group called `name` of all events, in any order, with the usual limits.
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            query: None,
            ack_timeout_ms: 30_000,
            max_attempts: 10,
            shortest_backoff_ms: 1_000,
            longest_backoff_ms: 5 * 60 * 1_000,
            max_in_flight: 1_000,
            ordering: Ordering::Unordered,
        }
    }

    /// How long to wait after `attempts` deliveries that failed, in milliseconds.
    pub fn backoff_ms(&self, attempts: u32) -> u64 {
        let doubled = 1_u64.checked_shl(attempts.saturating_sub(1)).unwrap_or(u64::MAX);
        self.shortest_backoff_ms.saturating_mul(doubled).min(self.longest_backoff_ms)
    }

    /// Checks what makes a definition meaningful.
    ///
    /// # Errors
    /// The first rule that does not hold.
    pub fn check(&self) -> Result<(), GroupDefinitionError> {
        use prost::Message;
        let query_bytes = self.query.as_ref().map_or(0, |query| query_to_record(query).encoded_len());
        let is_ordered = match &self.ordering {
            Ordering::Unordered => true,
            Ordering::ByKey(key) => is_field(key),
        };
        let rules = [
            ((1..=NAME_BYTES_MAX).contains(&self.name.len()), GroupDefinitionError::Name),
            (query_bytes <= QUERY_BYTES_MAX, GroupDefinitionError::Query),
            (
                (ACK_TIMEOUT_MS_MIN..=ACK_TIMEOUT_MS_MAX).contains(&self.ack_timeout_ms),
                GroupDefinitionError::AckTimeout,
            ),
            ((1..=ATTEMPTS_MAX).contains(&self.max_attempts), GroupDefinitionError::MaxAttempts),
            (
                (self.shortest_backoff_ms..=BACKOFF_MS_MAX).contains(&self.longest_backoff_ms),
                GroupDefinitionError::Backoff,
            ),
            ((1..=IN_FLIGHT_MAX).contains(&self.max_in_flight), GroupDefinitionError::MaxInFlight),
            (is_ordered, GroupDefinitionError::OrderedBy),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, error)| Err(error))
    }

    /// The definition as it is stored.
    pub fn to_record(&self) -> record::GroupDefinition {
        record::GroupDefinition {
            name: self.name.clone(),
            query: self.query.as_ref().map(query_to_record),
            ack_timeout_ms: self.ack_timeout_ms,
            max_attempts: self.max_attempts,
            shortest_backoff_ms: self.shortest_backoff_ms,
            longest_backoff_ms: self.longest_backoff_ms,
            max_in_flight: self.max_in_flight,
            ordered_by: match &self.ordering {
                Ordering::Unordered => String::new(),
                Ordering::ByKey(key) => key.clone(),
            },
        }
    }

    /// Reads a stored definition.
    pub fn from_record(definition: record::GroupDefinition) -> Result<Self, Malformed> {
        Ok(Self {
            name: definition.name,
            query: definition.query.map(query_from_record).transpose()?,
            ack_timeout_ms: definition.ack_timeout_ms,
            max_attempts: definition.max_attempts,
            shortest_backoff_ms: definition.shortest_backoff_ms,
            longest_backoff_ms: definition.longest_backoff_ms,
            max_in_flight: definition.max_in_flight,
            ordering: match definition.ordered_by {
                key if key.is_empty() => Ordering::Unordered,
                key => Ordering::ByKey(key),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_limits_make_sense_and_others_are_refused() {
        let usual = GroupDefinition::new("billing");
        assert_eq!(usual.check(), Ok(()));
        let by = |key: &str| GroupDefinition { ordering: Ordering::ByKey(key.into()), ..usual.clone() };
        assert_eq!(by("customer").check(), Ok(()));
        assert_eq!(by("__eventType").check(), Ok(()));
        let refused = [
            (GroupDefinition::new(""), GroupDefinitionError::Name),
            (GroupDefinition::new("n".repeat(NAME_BYTES_MAX + 1)), GroupDefinitionError::Name),
            (GroupDefinition { ack_timeout_ms: 99, ..usual.clone() }, GroupDefinitionError::AckTimeout),
            (GroupDefinition { max_attempts: 0, ..usual.clone() }, GroupDefinitionError::MaxAttempts),
            (GroupDefinition { longest_backoff_ms: 999, ..usual.clone() }, GroupDefinitionError::Backoff),
            (
                GroupDefinition { longest_backoff_ms: BACKOFF_MS_MAX + 1, ..usual.clone() },
                GroupDefinitionError::Backoff,
            ),
            (GroupDefinition { max_in_flight: 0, ..usual.clone() }, GroupDefinitionError::MaxInFlight),
            (by(""), GroupDefinitionError::OrderedBy),
            (by("__nothing"), GroupDefinitionError::OrderedBy),
        ];
        for (definition, error) in refused {
            assert_eq!(definition.check(), Err(error), "{definition:?}");
        }
    }

    #[test]
    fn the_backoff_doubles_up_to_the_longest() {
        let usual = GroupDefinition::new("billing");
        let waits = [0, 1, 2, 3, 9, 10, 64, 65, u32::MAX].map(|attempts| usual.backoff_ms(attempts));
        assert_eq!(waits, [1_000, 1_000, 2_000, 4_000, 256_000, 300_000, 300_000, 300_000, 300_000]);
    }
}
