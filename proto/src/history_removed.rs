//! The error `HISTORY_REMOVED`, which ADR 027 makes an [`ApiError::Transport`] with a marker.

use tonic::Code;

use crate::{
    ApiError,
    markers::{HISTORY_REMOVED, REMOVED_UP_TO},
    query_text::parse_position,
    v1,
};

impl ApiError {
    /// The request needs events that retention has removed, up to `removed_to`, or may remove. Nothing was written.
    pub fn history_removed(removed_to: Option<v1::Position>, advice: &str) -> Self {
        let cut =
            removed_to.map(|cut| format!("{REMOVED_UP_TO}{}/{}", cut.commit_position, cut.prepare_position));
        Self::Transport {
            code: Code::OutOfRange,
            message: format!("{HISTORY_REMOVED}{}: {advice}", cut.unwrap_or_default()),
        }
    }

    /// The detail with the cut, if this is [`history_removed`](Self::history_removed).
    pub fn as_history_removed(&self) -> Option<v1::HistoryRemoved> {
        let Self::Transport { code: Code::OutOfRange, message } = self else { return None };
        let (cut, _) = message.strip_prefix(HISTORY_REMOVED)?.split_once(':')?;
        Some(v1::HistoryRemoved { removed_to: cut.strip_prefix(REMOVED_UP_TO).and_then(parse_position) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Retry;

    #[test]
    fn the_error_keeps_its_reason_and_its_cut_on_the_wire() {
        for removed_to in [None, Some(v1::Position { commit_position: 7, prepare_position: 9 })] {
            let error = ApiError::history_removed(removed_to, "start later: at 8/0");
            let back = ApiError::from(tonic::Status::from(error.clone()));
            assert_eq!(
                (&back, back.reason(), back.retryable()),
                (&error, v1::Reason::HistoryRemoved, Retry::Never)
            );
            let detail = v1::error::Detail::HistoryRemoved(v1::HistoryRemoved { removed_to });
            assert_eq!(v1::Error::from(back).detail, Some(detail));
        }
    }
}
