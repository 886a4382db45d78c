//! Decides whether to retry a failed attempt, and after what pause.

use std::time::Duration;

use tidemark_proto::{ApiError, Retry};
use tokio::time::{Instant, sleep_until};
use tonic::Code;

use crate::connection::silence::UPLOAD_BYTES_MIN;
use crate::error::Error;
use crate::options::ATTEMPT_TIMEOUT;

/// The first pause; each further one is twice as long.
const PAUSE_FIRST: Duration = Duration::from_millis(20);
/// Short enough that a save lands soon after an election, which takes about a second.
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// An attempt that had less time than this says nothing about its node when it times out.
const TIME_TO_ANSWER: Duration = Duration::from_secs(1);

/// Why an attempt at one node gave no answer to hand out.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Failure {
    /// The node did not get the request.
    NotSent(ApiError),
    /// The request went out, and no answer came back.
    Lost(ApiError),
    /// The node answered with an error.
    Refused(ApiError),
}

impl Failure {
    pub(crate) fn error(&self) -> &ApiError {
        match self {
            Self::NotSent(error) | Self::Lost(error) | Self::Refused(error) => error,
        }
    }
}

/// The attempts of one call.
pub(crate) struct Attempts {
    deadline: Instant,
    failed: u32,
    may_be_written: MayBeWritten,
    /// The error to report, and when it came.
    last: Option<(ApiError, Instant)>,
    /// Credentials that are refused are read anew and tried once more.
    may_renew: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MayBeWritten {
    No,
    Yes,
}

impl Attempts {
    pub(crate) fn until(deadline: Instant) -> Self {
        Self { deadline, failed: 0, may_be_written: MayBeWritten::No, last: None, may_renew: false }
    }

    pub(crate) fn renewing(self, may_renew: bool) -> Self {
        Self { may_renew, ..self }
    }

    /// For the repeat of a call whose outcome is unknown.
    pub(crate) fn perhaps_done(self, is_unknown: bool) -> Self {
        Self { may_be_written: if is_unknown { MayBeWritten::Yes } else { MayBeWritten::No }, ..self }
    }

    /// The deadline of the next attempt, capped by that of the call; none if the call has timed out.
    pub(crate) fn next_deadline(&self, attempt_timeout: Duration) -> Option<Instant> {
        let now = Instant::now();
        (now < self.deadline).then(|| now + attempt_timeout.min(self.deadline - now))
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(crate) fn is_time_left(&self) -> bool {
        Instant::now() < self.deadline
    }

    /// An attempt so far may have done what the call asks for, though its answer is not known.
    pub(crate) fn may_have_been_done(&self) -> bool {
        self.may_be_written == MayBeWritten::Yes
    }

    /// Waits before the next attempt, or returns a final answer as an error.
    pub(crate) async fn pause_after(&mut self, failure: Failure) -> Result<(), ApiError> {
        let pause = self.next_pause(failure)?;
        if !pause.is_zero() {
            sleep_until(self.deadline.min(Instant::now() + pause)).await;
        }
        Ok(())
    }

    pub(crate) fn next_pause(&mut self, failure: Failure) -> Result<Duration, ApiError> {
        let error = match failure {
            Failure::NotSent(error) => error,
            Failure::Lost(error) => {
                if error.code() == Code::ResourceExhausted {
                    self.failed = self.failed.max(1);
                }
                self.may_be_written = MayBeWritten::Yes;
                error
            }
            Failure::Refused(error @ ApiError::Unauthenticated { .. }) if self.may_renew => {
                self.may_renew = false;
                error
            }
            // Waiting frees no space, but only a retry can reveal the outcome of an earlier attempt.
            Failure::Refused(error) if error.is_out_of_space() && !self.may_have_been_done() => {
                return Err(error);
            }
            Failure::Refused(error) => {
                match error.retryable() {
                    Retry::Never => return Err(error),
                    Retry::AtOnce => {}
                    // The first repeat of the others goes at once to another node; here that would not help.
                    Retry::AfterBackoff => self.failed = self.failed.max(1),
                    Retry::WithIdempotencyKey => self.may_be_written = MayBeWritten::Yes,
                }
                error
            }
        };
        self.remember(error);
        let pause = pause(self.failed);
        self.failed += 1;
        Ok(pause)
    }

    /// The deadline of the call cuts its last attempt short. That timeout must not hide why the others failed.
    fn remember(&mut self, error: ApiError) {
        let is_timeout = matches!(
            error,
            // tonic's own timer cancels the call.
            ApiError::DeadlineExceeded
                | ApiError::Transport { code: Code::DeadlineExceeded | Code::Cancelled, .. }
        );
        let was_short = self.last.as_ref().is_some_and(|(_, at)| self.deadline < *at + TIME_TO_ANSWER);
        if !(is_timeout && was_short) {
            self.last = Some((error, Instant::now()));
        }
    }

    /// What to tell the caller of anything that may be repeated freely when the time is up.
    pub(crate) fn out_of_time(&self) -> Error {
        Error::Unavailable { last: self.last.as_ref().map(|(error, _)| error.clone()) }
    }
}

/// The timeout of an attempt that sends this many bytes. An upload gets its time on top, and that of the `open_bytes` with which it
/// shares the link, unless the application has chosen the timeout: otherwise each new attempt would begin it again.
pub(crate) fn timeout_for(bytes: usize, open_bytes: usize, attempt_timeout: Duration) -> Duration {
    let is_stretched = bytes > UPLOAD_BYTES_MIN && attempt_timeout == ATTEMPT_TIMEOUT;
    if is_stretched { attempt_timeout + upload_time(bytes + open_bytes) } else { attempt_timeout }
}

/// How long an upload may take over the slowest link. There has to be a bound, because a proxy may answer the pings for a node
/// that hangs.
pub(crate) fn upload_time(bytes: usize) -> Duration {
    const SLOWEST_BYTES_PER_SECOND: u64 = 32 << 10;
    if bytes > UPLOAD_BYTES_MIN {
        Duration::from_secs(bytes as u64 / SLOWEST_BYTES_PER_SECOND)
    } else {
        Duration::ZERO
    }
}

/// With jitter of up to half, so that thousands of saves that failed together do not come back together.
fn pause(failed: u32) -> Duration {
    if failed == 0 {
        return Duration::ZERO;
    }
    let full = PAUSE_FIRST.saturating_mul(1 << (failed - 1).min(10)).min(PAUSE_MAX);
    full.mul_f64(rand::random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_proto::UnknownCause;

    fn attempts() -> Attempts {
        Attempts::until(Instant::now())
    }

    #[test]
    fn the_first_repeat_is_immediate_and_later_ones_wait_longer_up_to_a_limit() {
        let mut attempts = attempts();
        let lost = || Failure::Lost(ApiError::Stopping);
        assert_eq!(attempts.next_pause(lost()), Ok(Duration::ZERO));
        let mut longest = PAUSE_FIRST;
        for _ in 0..40 {
            let pause = attempts.next_pause(lost()).expect("a lost attempt is repeated");
            assert!(pause >= longest / 2 && pause <= longest, "{pause:?} of {longest:?}");
            longest = (longest * 2).min(PAUSE_MAX);
        }
    }

    #[test]
    fn a_full_queue_is_not_tried_again_at_once() {
        let full = ApiError::full("queue_requests", 1, 2);
        let pause = attempts().next_pause(Failure::Refused(full));
        assert!(pause.is_ok_and(|pause| pause >= PAUSE_FIRST / 2));
    }

    #[test]
    fn a_save_that_ended_in_an_exhausted_transport_is_unknown_and_repeated_after_a_pause() {
        let mut attempts = attempts();
        let failure = crate::node::failure_of(&tonic::Status::resource_exhausted("too_many_resets"));
        assert!(attempts.next_pause(failure).is_ok_and(|pause| pause >= PAUSE_FIRST / 2));
        assert!(attempts.may_have_been_done());
    }

    #[test]
    fn full_disks_end_the_attempts_unless_one_may_have_been_written() {
        let limit = tidemark_proto::MIN_FREE_BYTES_LIMIT.to_owned();
        let full = ApiError::full(limit, 2, 1);
        assert_eq!(attempts().next_pause(Failure::Refused(full.clone())), Err(full.clone()));
        let mut attempts = attempts();
        attempts.next_pause(Failure::Lost(ApiError::Stopping)).expect("it is repeated");
        assert!(attempts.next_pause(Failure::Refused(full)).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_replaces_an_earlier_cause_only_if_its_attempt_had_time() {
        let timeouts = [
            Failure::Lost(crate::multiplexed::no_answer()),
            Failure::NotSent(crate::multiplexed::no_answer()),
            Failure::Refused(ApiError::DeadlineExceeded),
            crate::node::failure_of(&tonic::Status::cancelled("Timeout expired")),
        ];
        for timeout in timeouts {
            for (left, cause) in
                [(TIME_TO_ANSWER / 2, &ApiError::NoQuorum), (TIME_TO_ANSWER, timeout.error())]
            {
                let mut attempts = Attempts::until(Instant::now() + left);
                attempts.next_pause(Failure::Refused(ApiError::NoQuorum)).expect("it is repeated");
                tokio::time::advance(left).await;
                attempts.next_pause(timeout.clone()).expect("it is not final");
                assert_eq!(attempts.out_of_time(), Error::Unavailable { last: Some(cause.clone()) });
            }
            let mut only = attempts();
            only.next_pause(timeout.clone()).expect("it is not final");
            assert_eq!(only.out_of_time(), Error::Unavailable { last: Some(timeout.error().clone()) });
        }
    }

    #[test]
    fn a_final_answer_ends_the_attempts() {
        let conflict = ApiError::IdempotencyKeyReused;
        assert_eq!(attempts().next_pause(Failure::Refused(conflict.clone())), Err(conflict));
    }

    #[test]
    fn a_save_that_never_left_is_not_called_unknown() {
        let mut attempts = attempts();
        attempts.next_pause(Failure::NotSent(ApiError::Stopping)).expect("it is repeated");
        attempts.next_pause(Failure::Refused(ApiError::NoQuorum)).expect("it is repeated");
        assert!(!attempts.may_have_been_done());
        assert_eq!(attempts.out_of_time(), Error::Unavailable { last: Some(ApiError::NoQuorum) });
    }

    #[test]
    fn a_save_stays_unknown_after_a_later_attempt_was_refused() {
        let unknown = ApiError::OutcomeUnknown { cause: UnknownCause::Stopping };
        for first in [Failure::Lost(ApiError::Stopping), Failure::Refused(unknown)] {
            let mut attempts = attempts();
            attempts.next_pause(first).expect("it is repeated");
            attempts.next_pause(Failure::Refused(ApiError::NoQuorum)).expect("it is repeated");
            assert!(attempts.may_have_been_done());
        }
    }

    /// An upload once had no timeout at all, and hung behind a proxy that answered the pings for a frozen node.
    #[test]
    fn an_upload_gets_the_time_of_the_slowest_link_unless_the_timeout_was_chosen() {
        let seconds = |bytes, timeout| timeout_for(bytes, 0, timeout).as_secs();
        assert_eq!([1_000, 100_000, 7_000_000].map(|bytes| seconds(bytes, ATTEMPT_TIMEOUT)), [10, 13, 223]);
        assert_eq!(seconds(7_000_000, Duration::from_secs(2)), 2);
        assert_eq!(timeout_for(100_000, 6_900_000, ATTEMPT_TIMEOUT).as_secs(), 223, "behind other uploads");
    }
}
