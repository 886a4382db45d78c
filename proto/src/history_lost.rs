//! The error `HISTORY_LOST`, which ADR 027 makes an [`ApiError::Transport`] with a marker.

use tonic::Code;

use crate::{ApiError, markers::HISTORY_LOST, query_text::parse_position, v1};

impl ApiError {
    /// The request names a position that a restore has lost. All up to `last_position` has survived. Nothing was written.
    pub fn history_lost(last_position: v1::Position) -> Self {
        let v1::Position { commit_position, prepare_position } = last_position;
        let message = format!(
            "{HISTORY_LOST}{commit_position}/{prepare_position}: discard what was derived from later events, and read again from there"
        );
        Self::Transport { code: Code::OutOfRange, message }
    }

    /// The detail with the last position that has survived, if this is [`history_lost`](Self::history_lost).
    pub fn as_history_lost(&self) -> Option<v1::HistoryLost> {
        let Self::Transport { code: Code::OutOfRange, message } = self else { return None };
        let (last, _) = message.strip_prefix(HISTORY_LOST)?.split_once(':')?;
        Some(v1::HistoryLost { last_position: parse_position(last) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Retry;

    #[test]
    fn the_error_keeps_its_reason_and_its_position_on_the_wire() {
        let last = v1::Position { commit_position: 7, prepare_position: 9 };
        let back = ApiError::from(tonic::Status::from(ApiError::history_lost(last)));
        assert_eq!((back.reason(), back.retryable()), (v1::Reason::HistoryLost, Retry::Never));
        assert!(!back.to_string().contains(&format!("({:?})", back.code())), "{back}");
        let detail = v1::error::Detail::HistoryLost(v1::HistoryLost { last_position: Some(last) });
        assert_eq!(v1::Error::from(back).detail, Some(detail));
    }
}
