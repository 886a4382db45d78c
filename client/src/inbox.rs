//! A consumer's credit, and the events that have arrived but that the application has not taken yet.
//!
//! **Invariant**: never more events than credit. Credit is used up when the application takes an event, not when the event
//! arrives: what had arrived over a stream that broke is forgotten, comes again, and uses no credit twice.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidemark_proto::v1;
use tokio::sync::Notify;

use crate::consume_stream::{ConsumeStream, CreditSource};
use crate::delivery::Delivery;
use crate::error::Error;

/// The most credit that a consumer has at a time, and so the most events that it holds for the application.
pub(crate) const CREDIT_MAX: u32 = 10_000;

pub(crate) struct Inbox {
    state: Mutex<State>,
    arrived: Notify,
    granted: Notify,
}

struct State {
    events: VecDeque<Delivery>,
    failure: Option<Error>,
    /// Events that the application still wants.
    credit: u32,
    /// The part of it that the node has not been told of.
    unsent_credit: u32,
    taken: Option<v1::Position>,
    was_started: bool,
    /// The latest one that a node has accepted.
    stream: Weak<ConsumeStream>,
}

impl Inbox {
    pub(crate) fn new(credit: u32) -> Self {
        let credit = credit.min(CREDIT_MAX);
        let state = State {
            events: VecDeque::new(),
            failure: None,
            credit,
            unsent_credit: 0,
            taken: None,
            was_started: false,
            stream: Weak::new(),
        };
        Self { state: Mutex::new(state), arrived: Notify::new(), granted: Notify::new() }
    }

    pub(crate) fn grant(&self, credit: u32) {
        let mut state = self.state.lock();
        let more = credit.min(CREDIT_MAX - state.credit);
        state.credit += more;
        state.unsent_credit += more;
        drop(state);
        self.granted.notify_one();
    }

    pub(crate) fn credit(&self) -> u32 {
        self.state.lock().credit
    }

    /// The credit to open a new stream with, and the position of the last event that was taken.
    pub(crate) fn start_anew(&self) -> (u32, Option<v1::Position>) {
        let mut state = self.state.lock();
        state.events.clear();
        state.unsent_credit = 0;
        (state.credit, state.taken)
    }

    /// A node has said that the consumer is there.
    pub(crate) fn started(&self, stream: &Arc<ConsumeStream>) {
        let mut state = self.state.lock();
        state.was_started = true;
        state.stream = Arc::downgrade(stream);
    }

    pub(crate) fn stream(&self) -> Option<Arc<ConsumeStream>> {
        self.state.lock().stream.upgrade()
    }

    pub(crate) fn was_started(&self) -> bool {
        self.state.lock().was_started
    }

    /// Takes events in; none of them if there is not enough credit.
    pub(crate) fn put(&self, events: Vec<Delivery>) -> Result<(), TooMany> {
        let mut state = self.state.lock();
        if state.events.iter().chain(&events).filter(|event| !event.is_carried_over).count()
            > (state.credit - state.unsent_credit) as usize
        {
            return Err(TooMany);
        }
        state.events.extend(events);
        drop(state);
        self.arrived.notify_one();
        Ok(())
    }

    /// Reports a failure. No more events arrive until the consumer opens a new stream.
    pub(crate) fn fail(&self, failure: Error) {
        self.state.lock().failure = Some(failure);
        self.arrived.notify_one();
    }

    /// Dropping the future loses nothing.
    pub(crate) async fn take(&self) -> Result<Delivery, Error> {
        loop {
            if let Some(result) = self.try_take() {
                return result;
            }
            self.arrived.notified().await;
        }
    }

    fn try_take(&self) -> Option<Result<Delivery, Error>> {
        let mut state = self.state.lock();
        if let Some(failure) = state.failure.take() {
            return Some(Err(failure));
        }
        let delivery = state.events.pop_front()?;
        state.credit -= u32::from(!delivery.is_carried_over);
        state.taken = delivery.event.position.or(state.taken);
        Some(Ok(delivery))
    }

    /// The events that have arrived and that the application has not taken. It may still be handling those that were carried over.
    pub(crate) fn take_all(&self) -> VecDeque<Delivery> {
        let mut state = self.state.lock();
        state.events.retain(|event| !event.is_carried_over);
        state.credit -= state.events.len() as u32;
        std::mem::take(&mut state.events)
    }

    /// What had arrived cannot be settled any more: it comes again.
    pub(crate) fn forget(&self) {
        self.state.lock().events.clear();
    }
}

impl CreditSource for Inbox {
    async fn more_credit(&self) -> u32 {
        loop {
            let unsent_credit = std::mem::take(&mut self.state.lock().unsent_credit);
            if unsent_credit > 0 {
                return unsent_credit;
            }
            self.granted.notified().await;
        }
    }
}

/// A node sent more than it was asked for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooMany;
