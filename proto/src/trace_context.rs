//! The span that a request or an event belongs to, in the notation of W3C Trace Context.

use std::num::{NonZeroU64, NonZeroU128};

use bytes::{Buf, Bytes};

use crate::v1::Event;

/// The name of the header with the ids and flags.
pub const TRACEPARENT_KEY: &str = "traceparent";

/// The name of the header with the state of tracing systems.
pub const TRACESTATE_KEY: &str = "tracestate";

/// W3C asks to propagate at least this much.
const STATE_BYTES_MAX: usize = 512;

const SAMPLED: u8 = 1;

/// Identifies a span of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TraceContext {
    /// The id of the trace.
    pub trace_id: NonZeroU128,
    /// The id of the span.
    pub span_id: NonZeroU64,
    /// The trace flags.
    pub flags: u8,
    state: String,
}

impl TraceContext {
    /// A sampled span without a `tracestate`.
    pub fn new(trace_id: NonZeroU128, span_id: NonZeroU64) -> Self {
        Self { trace_id, span_id, flags: SAMPLED, state: String::new() }
    }

    /// Reads both headers. Nothing if `traceparent` is not valid; a `tracestate` above 512 bytes is left out.
    pub fn parse(traceparent: &str, tracestate: &str) -> Option<Self> {
        let mut parts = traceparent.trim_matches([' ', '\t']).splitn(5, '-');
        let mut number = |digits| {
            let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let part = parts.next().filter(|part| part.len() == digits && part.bytes().all(is_digit))?;
            u128::from_str_radix(part, 16).ok()
        };
        let (version, trace_id, span_id, flags) = (number(2)?, number(32)?, number(16)?, number(2)?);
        // Only later versions may have more parts.
        if version == 0xff || (version == 0 && parts.next().is_some()) {
            return None;
        }
        Self::checked(trace_id, span_id.try_into().ok()?, flags.try_into().ok()?, tracestate.as_bytes())
    }

    /// Reads the form of [`encode`](Self::encode).
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        Self::checked(bytes.try_get_u128().ok()?, bytes.try_get_u64().ok()?, bytes.try_get_u8().ok()?, bytes)
    }

    fn checked(trace_id: u128, span_id: u64, flags: u8, state: &[u8]) -> Option<Self> {
        let ids = Self::new(NonZeroU128::new(trace_id)?, NonZeroU64::new(span_id)?);
        // It becomes a header of messages to NATS.
        let is_fit =
            state.len() <= STATE_BYTES_MAX && state.iter().all(|byte| matches!(byte, b'\t' | b' '..=b'~'));
        Some(Self {
            flags,
            state: if is_fit { String::from_utf8_lossy(state).into_owned() } else { String::new() },
            ..ids
        })
    }

    /// The form that is stored with an event: 25 bytes, and the `tracestate`.
    pub fn encode(&self) -> Bytes {
        let (trace_id, span_id) = (self.trace_id.get().to_be_bytes(), self.span_id.get().to_be_bytes());
        [&trace_id[..], &span_id, &[self.flags], self.state.as_bytes()].concat().into()
    }

    /// Whether the trace is recorded.
    pub fn is_sampled(&self) -> bool {
        self.flags & SAMPLED != 0
    }

    /// The values of `traceparent` and `tracestate`.
    pub fn into_headers(self) -> (String, String) {
        (format!("00-{:032x}-{:016x}-{:02x}", self.trace_id, self.span_id, self.flags), self.state)
    }

    /// The headers of an [encoded](Self::encode) context; empty if there is none.
    pub fn headers_of(encoded: &[u8]) -> (String, String) {
        Self::decode(encoded).map(Self::into_headers).unwrap_or_default()
    }

    /// The value of `tracestate`.
    pub fn state(&self) -> &str {
        &self.state
    }
}

impl Event {
    /// The span that saved the event, if it was sampled.
    pub fn trace_context(&self) -> Option<TraceContext> {
        TraceContext::parse(&self.traceparent, &self.tracestate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-0000000000000000000000000000a001-00000000000000b2-01";

    #[test]
    fn a_context_survives_both_forms() {
        let context = TraceContext::parse(VALID, "a=1,b=2").unwrap();
        assert!(context.is_sampled() && context.encode().len() == 25 + 7);
        let decoded = TraceContext::decode(&context.encode()).unwrap();
        assert_eq!(decoded.into_headers(), (VALID.to_owned(), "a=1,b=2".to_owned()));
        assert_eq!(TraceContext::decode(&context.encode()[..24]), None);
        assert!(!TraceContext::parse(&VALID.replace("-01", "-02"), "").unwrap().is_sampled());
    }

    #[test]
    fn only_a_valid_traceparent_counts() {
        let changes = [
            ("00-", "ff-"),
            ("a001", "A001"),
            ("a001", "0000"),
            ("b2", "00"),
            ("-01", "-1"),
            ("-01", "-+1"),
            ("-01", "-01-x"),
        ];
        for (part, other) in changes {
            assert_eq!(TraceContext::parse(&VALID.replacen(part, other, 1), ""), None, "{other}");
        }
        assert_eq!(
            TraceContext::parse(&format!(" 01{}-later\t", &VALID[2..]), ""),
            TraceContext::parse(VALID, "")
        );
    }

    #[test]
    fn a_state_that_is_too_long_or_no_header_is_left_out() {
        let kept = |state: &str| TraceContext::parse(VALID, state).unwrap().state().len();
        assert_eq!(
            [kept(&"x".repeat(512)), kept(&"x".repeat(513)), kept("a=1\r\nb: 2"), kept("ä")],
            [512, 0, 0, 0]
        );
    }
}
