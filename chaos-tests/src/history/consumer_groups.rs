//! The deliveries and settlements of consumer groups.

use std::{collections::BTreeMap, time::Duration};

use super::events::SeenEvent;

/// One consumer group, as its consumers saw it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumed {
    /// Its name.
    pub group: String,
    /// The field by which it is ordered.
    pub ordered_by: Option<String>,
    /// Deliveries of one event.
    pub max_attempts: u32,
    /// How long a consumer can have an event.
    pub ack_timeout: Duration,
    /// In the order in which it happened.
    pub steps: Vec<Handled>,
    /// What was parked when nothing was left to settle, with the attempts that were counted; nothing: that was not reached.
    pub parked: Option<BTreeMap<String, u32>>,
    /// Steps before it was asked whether something was left to settle. A save whose outcome is unknown may be done later still.
    pub steps_before: usize,
}

/// What happened to a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handled {
    /// It got an event.
    Delivered(Delivered),
    /// It settled an event.
    Said(Said),
    /// It disconnected and lost its unsettled events.
    Left {
        /// Which of all streams is over.
        stream: u64,
        /// When it went away, or was last told something by a node that then ended the stream.
        at: Duration,
    },
}

/// An event that a consumer got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivered {
    /// On which of all streams of the group.
    pub stream: u64,
    /// When that was asked for.
    pub asked: Duration,
    /// The event.
    pub event: SeenEvent,
    /// Which attempt it is, from 1.
    pub attempt: u32,
    /// When the leader sent it.
    pub sent: Duration,
    /// When it arrived.
    pub at: Duration,
}

impl Delivered {
    /// Whether this delivery must reflect what the consumer on `stream` knew at time `at`. A stream starts after a read
    /// barrier and delivers in order.
    pub fn is_behind(&self, stream: u64, at: Duration) -> bool {
        self.stream == stream || self.asked > at
    }
}

/// A settlement that a consumer sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Said {
    /// On which of all streams of the group.
    pub stream: u64,
    /// The label of the event.
    pub event_id: String,
    /// Which attempt it was.
    pub attempt: u32,
    /// What it said.
    pub word: Word,
    /// When it said so.
    pub at: Duration,
    /// The answer; `None` if the outcome is unknown.
    pub answer: Option<Answer>,
    /// When the answer was there, or the stream over.
    pub ended: Duration,
}

/// A consumer's verdict on an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// It is done with.
    Ack,
    /// It failed.
    Nack,
    /// It failed for good.
    Park,
}

/// The group's answer to a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is as the consumer said, or was settled before.
    Done,
    /// The attempt was the last one.
    Parked,
    /// The event has moved on to another consumer or another attempt.
    Stale,
}
