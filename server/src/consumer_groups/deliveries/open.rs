//! What the tracker knows about one event that is not settled.

use super::{ConsumerId, Key, WorkerId};

/// Where an open event is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It can be delivered, if its key lets it.
    Ready,
    /// It is delivered again at this time.
    Waiting { until_ms: u64 },
    /// A consumer has it until then.
    Held { by: ConsumerId, until_ms: u64 },
    /// The outcome of it is on its way into the log.
    Settling { by: ConsumerId },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Open {
    /// Deliveries that failed.
    pub(super) attempts: u32,
    /// Deliveries that failed, and used up no attempt.
    pub(super) deferrals: u32,
    /// The state has a row that says that it waits.
    pub(super) has_row: bool,
    pub(super) key: Option<Key>,
    pub(super) state: State,
    /// The consumer whose delivery of it last timed out.
    pub(super) missed_by: Option<ConsumerId>,
    /// When to look whether it has expired.
    pub(super) check_at_ms: Option<u64>,
    /// A consumer of an earlier leader may have it.
    pub(super) is_doubted: bool,
    /// During its latest delivery, its consumer had another event too.
    pub(super) had_company: bool,
    /// During its latest delivery, its consumer has asked for more time.
    pub(super) is_extended: bool,
    /// Its latest delivery has outlasted its stream, and a later stream of the same worker holds it.
    pub(super) is_carried_over: bool,
    /// That later stream was full, so its worker has no tag with which it could answer.
    pub(super) is_tag_unsent: bool,
    /// A broken stream has ended an earlier delivery of it, and no attempt was counted.
    pub(super) was_cut_off: bool,
    /// It may have ended or hung a consumer, and is delivered alone until one gives a verdict on it.
    pub(super) is_suspect: bool,
    /// The worker whose stream had it when that ended.
    pub(super) lost_by: Option<WorkerId>,
    /// The consumer that has lost its latest delivery, and whose late verdict would count.
    pub(super) awaited_from: Option<ConsumerId>,
}

impl Open {
    pub(super) fn new(key: Option<Key>) -> Self {
        Self {
            attempts: 0,
            deferrals: 0,
            has_row: false,
            key,
            state: State::Ready,
            missed_by: None,
            check_at_ms: None,
            is_doubted: false,
            had_company: false,
            is_extended: false,
            is_carried_over: false,
            is_tag_unsent: false,
            was_cut_off: false,
            is_suspect: false,
            lost_by: None,
            awaited_from: None,
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.is_doubted || matches!(self.state, State::Held { .. } | State::Settling { .. })
    }

    /// It was not delivered yet, so it is not in flight.
    pub(super) fn is_new(&self) -> bool {
        self.state == State::Ready && !self.has_failed()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_row || self.deferrals > 0 || self.is_suspect
    }
}
