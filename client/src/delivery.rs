//! One event that a consumer received, and the ways to settle it.

use std::sync::Arc;
use std::time::Duration;

use tidemark_proto::v1;
use tidemark_proto::v1::settle_request::Verdict;

use crate::consume_stream::ConsumeStream;

/// Of a group that does not say otherwise.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);

/// A node keeps so much of a reason.
const REASON_BYTES_MAX: usize = 512;

/// An event that a consumer got, to be settled with one of the methods here before the time for that is over; see
/// [`ack_timeout`](Self::ack_timeout). Dropping it settles nothing: the event comes again after that time.
///
/// # Settling
/// Nothing is sent before the future is awaited, and it completes when the verdict is durable. Dropping it then does
/// not take the verdict back. Of a consumer without a group nothing is to be settled, and all of this does nothing.
///
/// # Errors
/// [`SettleError`], each time. None of them is worth a repeat.
#[derive(Clone)]
pub struct Delivery {
    /// What happened.
    pub event: v1::Event,
    /// How often the event was delivered, this time included.
    pub attempt: u32,
    tag: v1::DeliveryTag,
    stream: Arc<ConsumeStream>,
}

impl std::fmt::Debug for Delivery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Delivery")
            .field("event", &self.event)
            .field("attempt", &self.attempt)
            .finish_non_exhaustive()
    }
}

impl Delivery {
    pub(crate) fn new(stream: &Arc<ConsumeStream>, delivery: v1::Delivery) -> Self {
        let v1::Delivery { event, delivery_tag, attempt } = delivery;
        let tag = v1::DeliveryTag { delivery_tag, attempt };
        Self { event: event.unwrap_or_default(), attempt, tag, stream: stream.clone() }
    }

    /// The event is done with.
    pub async fn ack(&self) -> Result<Settled, SettleError> {
        self.settle(Verdict::Ack(v1::Ack {})).await
    }

    /// The event could not be handled: it comes again after the group's pause, or is parked after its last attempt. The
    /// first 512 bytes of the reason are kept with a parked event.
    pub async fn nack(&self, reason: impl Into<String>) -> Result<Settled, SettleError> {
        self.settle(nack(None, reason)).await
    }

    /// As [`nack`](Self::nack), with another pause; whole milliseconds, none for at once.
    pub async fn nack_after(
        &self,
        delay: Duration,
        reason: impl Into<String>,
    ) -> Result<Settled, SettleError> {
        self.settle(nack(Some(delay), reason)).await
    }

    /// The event is still being handled: the time for it begins anew.
    pub async fn extend(&self) -> Result<Settled, SettleError> {
        self.settle(Verdict::Extend(v1::Extend {})).await
    }

    /// The event is not to be delivered again until somebody has looked at it: see
    /// [`Client::list_parked`](crate::Client::list_parked).
    pub async fn park(&self, reason: impl Into<String>) -> Result<Settled, SettleError> {
        self.settle(park(reason)).await
    }

    /// How long after it was sent the event goes to another consumer, if it is neither settled nor extended.
    pub fn ack_timeout(&self) -> Duration {
        let definition = self.group().and_then(|group| group.definition.as_ref());
        match definition.map_or(0, |definition| definition.ack_timeout_ms) {
            0 => ACK_TIMEOUT,
            ms => Duration::from_millis(ms),
        }
    }

    /// Tells the group from others that have had its name: the incarnation of its boundary, and its epoch.
    pub(crate) fn group_life(&self) -> (u64, u64) {
        self.group().map_or((0, 0), |group| (group.incarnation, group.epoch))
    }

    /// Whether the node knows the verdict `release`.
    pub(crate) fn can_be_released(&self) -> bool {
        self.group().is_some_and(|group| group.incarnation != 0)
    }

    fn group(&self) -> Option<&v1::Group> {
        self.stream.started()?.group.as_ref()
    }

    pub(crate) async fn settle(&self, verdict: Verdict) -> Result<Settled, SettleError> {
        if self.stream.is_fan_out() {
            return Ok(Settled::Done);
        }
        match self.stream.settle(self.tag.clone(), verdict).await {
            Some(v1::SettleResult::Done) => Ok(Settled::Done),
            Some(v1::SettleResult::Parked) => Ok(Settled::Parked),
            Some(v1::SettleResult::Stale) => Err(SettleError::Stale),
            Some(v1::SettleResult::UnknownTag) => Err(SettleError::UnknownTag),
            Some(v1::SettleResult::GroupGone) => Err(SettleError::GroupGone),
            Some(v1::SettleResult::UnknownOutcome | v1::SettleResult::Unspecified) | None => {
                Err(SettleError::OutcomeUnknown)
            }
        }
    }
}

pub(crate) fn nack(delay: Option<Duration>, reason: impl Into<String>) -> Verdict {
    let delay_ms = delay.map(|delay| u64::try_from(delay.as_millis()).unwrap_or(u64::MAX));
    Verdict::Nack(v1::Nack { delay_ms, reason: cut(reason.into()) })
}

pub(crate) fn park(reason: impl Into<String>) -> Verdict {
    Verdict::Park(v1::Park { reason: cut(reason.into()) })
}

fn cut(mut reason: String) -> String {
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    reason
}

/// A verdict that is durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Settled {
    /// As it was asked for, now or before.
    Done,
    /// The event is parked: the attempt that failed was the last one, or the verdict came after the event was parked.
    Parked,
}

/// A verdict that did not count, or perhaps not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum SettleError {
    /// It took too long: the event was delivered again meanwhile, and that delivery decides.
    #[error("the event was delivered again meanwhile: settle or extend it earlier")]
    Stale,
    /// The node does not know of this delivery.
    #[error("the node did not deliver this event to this consumer")]
    UnknownTag,
    /// There is nothing to settle any more.
    #[error("the consumer group was deleted")]
    GroupGone,
    /// The stream or the leader was lost before the verdict was confirmed.
    #[error("it is not known whether the verdict counts: the event may be delivered again")]
    OutcomeUnknown,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_reasons_are_cut_between_characters() {
        let reason = format!("{}ö and more", "x".repeat(REASON_BYTES_MAX - 1));
        assert_eq!(cut(reason), "x".repeat(REASON_BYTES_MAX - 1));
        assert_eq!(cut("short".to_owned()), "short");
    }
}
