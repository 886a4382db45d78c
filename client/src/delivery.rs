//! One event that a consumer received, and the ways to settle it.

use std::sync::Arc;
use std::time::Duration;

use tidemark_proto::v1;
use tidemark_proto::v1::settle_request::Verdict;

use crate::consume_stream::ConsumeStream;

/// The default acknowledgement timeout of a group.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);

/// A node stores at most this many bytes of a reason.
const REASON_BYTES_MAX: usize = 512;

/// An event delivered to a consumer. Settle it within [`ack_timeout`](Self::ack_timeout). Dropping it settles nothing:
/// the event is redelivered after that timeout.
///
/// # Settling
/// Each method sends its verdict when the future is first polled, and completes when the verdict is durable. Dropping
/// the future after that first poll does not withdraw the verdict. For a consumer without a group these methods do
/// nothing.
///
/// # Errors
/// Each method can fail with a [`SettleError`]. Retrying does not help.
#[derive(Clone)]
pub struct Delivery {
    /// The event.
    pub event: v1::Event,
    /// How often the event was delivered, this time included.
    pub attempt: u32,
    tag: v1::DeliveryTag,
    /// It is only a new tag for an event that an earlier stream has brought.
    pub(crate) is_carried_over: bool,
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
        let v1::Delivery { event, delivery_tag, attempt, is_carried_over } = delivery;
        let tag = v1::DeliveryTag { delivery_tag, attempt };
        Self { event: event.unwrap_or_default(), attempt, tag, is_carried_over, stream: stream.clone() }
    }

    /// Acknowledges the event: it was handled.
    pub async fn ack(&self) -> Result<Settled, SettleError> {
        self.settle(Verdict::Ack(v1::Ack {})).await
    }

    /// Reports a failure. The event is redelivered after the group's backoff, or parked after its last attempt. A
    /// parked event keeps the first 512 bytes of the reason.
    pub async fn nack(&self, reason: impl Into<String>) -> Result<Settled, SettleError> {
        self.settle(nack(None, reason)).await
    }

    /// Like [`nack`](Self::nack), but redelivers after `delay`, in whole milliseconds; zero means at once.
    pub async fn nack_after(
        &self,
        delay: Duration,
        reason: impl Into<String>,
    ) -> Result<Settled, SettleError> {
        self.settle(nack(Some(delay), reason)).await
    }

    /// Restarts the acknowledgement timeout of an event that is still being handled.
    pub async fn extend(&self) -> Result<Settled, SettleError> {
        self.settle(Verdict::Extend(v1::Extend {})).await
    }

    /// Parks the event: the group does not deliver it again until it is replayed. See
    /// [`Client::list_parked`](crate::Client::list_parked).
    pub async fn park(&self, reason: impl Into<String>) -> Result<Settled, SettleError> {
        self.settle(park(reason)).await
    }

    /// Returns an event that was not tried, without using up an attempt. The node also takes the consumer's credit away,
    /// so use this only to stop.
    pub async fn release(&self) -> Result<Settled, SettleError> {
        self.settle(self.release_verdict()).await
    }

    /// The time from sending until the event is redelivered, unless it is settled or extended.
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

    pub(crate) fn is_ordered(&self) -> bool {
        self.stream.is_ordered()
    }

    /// `release`, if the node knows that verdict.
    pub(crate) fn release_verdict(&self) -> Verdict {
        if self.group().is_some_and(|group| group.incarnation != 0) {
            Verdict::Release(v1::Release {})
        } else {
            nack(Some(Duration::ZERO), "the worker ended before the event was handled")
        }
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
    Verdict::Nack(v1::Nack { delay_ms, reason: cut(reason.into()), ..Default::default() })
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
    /// The verdict was applied, by this call or an earlier one.
    Done,
    /// The event is parked: the attempt that failed was the last one, or the verdict came after the event was parked.
    Parked,
}

/// Why a verdict was not applied, or may not have been.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum SettleError {
    /// The verdict came too late: the event was redelivered, and the new delivery decides.
    #[error("the event was delivered again meanwhile: settle or extend it earlier")]
    Stale,
    /// The node does not know of this delivery.
    #[error("the node did not deliver this event to this consumer")]
    UnknownTag,
    /// The group was deleted.
    #[error("the consumer group was deleted")]
    GroupGone,
    /// The stream or the leader was lost before the verdict was confirmed.
    #[error("it is not known whether the settlement was stored: the event may be delivered again")]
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
