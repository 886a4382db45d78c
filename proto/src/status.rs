//! The one place where [`ApiError`] turns into a gRPC status or a [`v1::Error`] and back.
//!
//! A status carries two details: a `google.rpc.ErrorInfo` with the reason, which any gRPC client can read, and the
//! whole `tidemark.v1.Error`. Inside streams the `Error` message is an answer like any other. Whatever cannot be
//! read, a status of a proxy for example, becomes [`ApiError::Transport`] and keeps its code.

use prost::{Message, Name};
use prost_types::Any;
use tonic::{Code, Status};
use tonic_types::pb;

use crate::causes::with_causes;
use crate::error::{ApiError, LimitKind, UnknownCause};
use crate::query_text::QueryMistake;
use crate::v1;
use crate::v1::Reason;
use crate::v1::error::Detail;

/// `ErrorInfo.domain` of all errors of this system.
pub const ERROR_DOMAIN: &str = "tidemark";

/// Longest text of an error on the wire. A status travels in HTTP/2 headers, several times over, and many peers
/// refuse header lists of more than 8 KiB.
const TEXT_BYTES_MAX: usize = 1024;

/// Maximum length of a status message. Its header needs up to three bytes for each byte of the message.
const MESSAGE_BYTES_MAX: usize = 512;

const ERROR_INFO_URL: &str = "type.googleapis.com/google.rpc.ErrorInfo";

impl Name for v1::Error {
    const NAME: &'static str = "Error";
    const PACKAGE: &'static str = "tidemark.v1";
}

impl ApiError {
    /// The gRPC code of the error.
    pub fn code(&self) -> Code {
        match self {
            Self::InvalidRequest { .. } | Self::IdempotencyKeyReused => Code::InvalidArgument,
            Self::ContextConflict { .. }
            | Self::BoundaryExists { .. }
            | Self::BoundaryHashCollision { .. }
            | Self::TrackingNotAdvanced { .. }
            | Self::IndexExists { .. }
            | Self::GroupExists { .. }
            | Self::SubscriberBusy { .. } => Code::AlreadyExists,
            Self::BoundaryUnknown { .. }
            | Self::BoundaryProvisioning { .. }
            | Self::BoundaryFailed { .. }
            | Self::BoundaryNotInstalled { .. }
            | Self::BoundaryInactive { .. }
            | Self::BoundaryDeleted { .. }
            | Self::EventHappened { .. }
            | Self::MembersUnchanged { .. }
            | Self::MemberOutdated { .. }
            | Self::OtherCluster { .. }
            | Self::LeaseLost => Code::FailedPrecondition,
            Self::HistoryRemoved { .. } | Self::HistoryLost { .. } => Code::OutOfRange,
            Self::Unauthenticated { .. } => Code::Unauthenticated,
            Self::PermissionDenied { .. } => Code::PermissionDenied,
            Self::NotLeader { .. } | Self::NoQuorum | Self::Stopping | Self::Recovering => Code::Unavailable,
            Self::OutcomeUnknown { cause } => match cause {
                UnknownCause::Deadline => Code::DeadlineExceeded,
                UnknownCause::LeadershipLost | UnknownCause::Stopping => Code::Unavailable,
            },
            Self::LimitExceeded { kind, .. } => match kind {
                LimitKind::Size => Code::InvalidArgument,
                LimitKind::Queue => Code::ResourceExhausted,
            },
            Self::NotCaughtUp { .. } | Self::DeadlineExceeded => Code::DeadlineExceeded,
            Self::NotSupported { .. } => Code::Unimplemented,
            Self::Internal { .. } => Code::Internal,
            Self::NotFound { .. } => Code::NotFound,
            Self::ScanBudgetExceeded { .. } => Code::ResourceExhausted,
            Self::Transport { code, .. } => *code,
        }
    }
}

impl From<ApiError> for v1::Error {
    fn from(error: ApiError) -> Self {
        let message = match &error {
            // The code has its own field, so the text is only the message.
            ApiError::Transport { message, .. } => cut(message.clone()),
            typed => cut(typed.to_string()),
        };
        v1::Error {
            code: error.code() as i32,
            message,
            reason: error.reason() as i32,
            detail: detail_of(error),
        }
    }
}

fn detail_of(error: ApiError) -> Option<Detail> {
    match error {
        ApiError::OtherCluster { found } => Some(Detail::Subject(v1::Subject { what: found.to_string() })),
        ApiError::HistoryRemoved { removed_to, .. } => {
            Some(Detail::HistoryRemoved(v1::HistoryRemoved { removed_to }))
        }
        ApiError::HistoryLost { last_position, .. } => {
            Some(Detail::HistoryLost(v1::HistoryLost { last_position: Some(last_position) }))
        }
        ApiError::InvalidRequest { field, why, mistake } => {
            let mut invalid = v1::InvalidArgument { field: cut(field), why: cut(why), ..Default::default() };
            if let Some(QueryMistake { kind, at, instead }) = mistake.map(|boxed| *boxed) {
                (invalid.at, invalid.kind, invalid.instead) =
                    (at.try_into().ok(), kind.as_str().to_owned(), instead.unwrap_or_default());
            }
            Some(Detail::InvalidArgument(invalid))
        }
        ApiError::ContextConflict { observation_index, expected, actual } => {
            Some(Detail::ContextConflict(v1::ContextConflict {
                observation_index,
                expected: Some(expected),
                actual: Some(actual),
                removed: actual == v1::Position::default(),
            }))
        }
        ApiError::BoundaryUnknown { boundary }
        | ApiError::BoundaryProvisioning { boundary }
        | ApiError::BoundaryNotInstalled { boundary }
        | ApiError::BoundaryInactive { boundary }
        | ApiError::BoundaryDeleted { boundary }
        | ApiError::BoundaryExists { boundary } => unavailable(boundary, String::new(), String::new()),
        ApiError::BoundaryFailed { boundary, failure } => unavailable(boundary, failure, String::new()),
        ApiError::BoundaryHashCollision { boundary, other } => unavailable(boundary, String::new(), other),
        ApiError::NotLeader { leader } => leader.map(Detail::LeaderHint),
        ApiError::OutcomeUnknown { cause } => {
            let cause = match cause {
                UnknownCause::LeadershipLost => v1::UnknownCause::LeadershipLost,
                UnknownCause::Deadline => v1::UnknownCause::Deadline,
                UnknownCause::Stopping => v1::UnknownCause::Stopping,
            };
            Some(Detail::OutcomeUnknown(v1::OutcomeUnknown { cause: cause as i32 }))
        }
        ApiError::LimitExceeded { limit, field, maximum, actual, kind } => {
            let kind = match kind {
                LimitKind::Size => v1::LimitKind::Size,
                LimitKind::Queue => v1::LimitKind::Queue,
            } as i32;
            let (limit, field) = (cut(limit), cut(field.unwrap_or_default()));
            Some(Detail::LimitExceeded(v1::LimitExceeded { limit, maximum, actual, kind, field }))
        }
        ApiError::NotCaughtUp { applied_event_id, wanted_event_id } => {
            Some(Detail::NotCaughtUp(v1::NotCaughtUp { applied_event_id, wanted_event_id }))
        }
        ApiError::NotSupported { what }
        | ApiError::Internal { what }
        | ApiError::NotFound { what }
        | ApiError::Unauthenticated { why: what }
        | ApiError::PermissionDenied { what }
        | ApiError::EventHappened { what } => Some(Detail::Subject(v1::Subject { what: cut(what) })),
        ApiError::IndexExists { index } => Some(Detail::Subject(v1::Subject { what: cut(index) })),
        ApiError::MembersUnchanged { why } => Some(Detail::Subject(v1::Subject { what: cut(why) })),
        ApiError::GroupExists { group } => Some(Detail::Subject(v1::Subject { what: cut(group) })),
        ApiError::TrackingNotAdvanced { tracked, given, current } => {
            let source = cut(tracked);
            Some(Detail::TrackingNotAdvanced(v1::TrackingNotAdvanced { source, given, current }))
        }
        ApiError::ScanBudgetExceeded { limit, maximum, index, fields, unfinished_index } => {
            Some(Detail::ScanBudgetExceeded(v1::ScanBudgetExceeded {
                limit: cut(limit),
                maximum,
                index,
                fields: some_of(fields),
                unfinished_index: unfinished_index.unwrap_or_default(),
            }))
        }
        ApiError::MemberOutdated { node_id, feature_level, needed_level } => {
            Some(Detail::MemberOutdated(v1::MemberOutdated { node_id, feature_level, needed_level }))
        }
        ApiError::SubscriberBusy { subscriber, node_id, remaining_ms } => {
            let subscriber_name = cut(subscriber);
            Some(Detail::SubscriberBusy(v1::SubscriberBusy { subscriber_name, node_id, remaining_ms }))
        }
        ApiError::IdempotencyKeyReused
        | ApiError::LeaseLost
        | ApiError::NoQuorum
        | ApiError::Stopping
        | ApiError::Recovering
        | ApiError::DeadlineExceeded
        | ApiError::Transport { .. } => None,
    }
}

fn unavailable(boundary: String, failure: String, other: String) -> Option<Detail> {
    Some(Detail::BoundaryUnavailable(v1::BoundaryUnavailable {
        boundary: cut(boundary),
        failure: cut(failure),
        other: cut(other),
    }))
}

impl From<v1::Error> for ApiError {
    /// An error whose reason this release does not know, or whose detail is missing, becomes
    /// [`ApiError::Transport`].
    fn from(error: v1::Error) -> Self {
        let v1::Error { code, message, reason, detail } = error;
        let typed = Reason::try_from(reason).ok().and_then(|reason| typed(reason, detail, &message));
        typed.unwrap_or_else(|| ApiError::Transport { code: Code::from_i32(code), message })
    }
}

fn typed(reason: Reason, detail: Option<Detail>, message: &str) -> Option<ApiError> {
    Some(match reason {
        Reason::Unspecified => return None,
        Reason::HistoryLost => {
            let Detail::HistoryLost(lost) = detail? else { return None };
            ApiError::HistoryLost {
                last_position: lost.last_position.unwrap_or_default(),
                message: message.to_owned(),
            }
        }
        Reason::HistoryRemoved => {
            let Detail::HistoryRemoved(removed) = detail? else { return None };
            ApiError::HistoryRemoved { removed_to: removed.removed_to, message: message.to_owned() }
        }
        Reason::InvalidRequest => {
            let Detail::InvalidArgument(invalid) = detail? else { return None };
            let mistake = QueryMistake::of(&invalid).map(Box::new);
            ApiError::InvalidRequest { field: invalid.field, why: invalid.why, mistake }
        }
        Reason::IdempotencyKeyReused => ApiError::IdempotencyKeyReused,
        Reason::ContextConflict => {
            let Detail::ContextConflict(conflict) = detail? else { return None };
            ApiError::ContextConflict {
                observation_index: conflict.observation_index,
                expected: conflict.expected?,
                actual: conflict.actual?,
            }
        }
        Reason::BoundaryUnknown => ApiError::BoundaryUnknown { boundary: boundary(detail)?.boundary },
        Reason::BoundaryProvisioning => {
            ApiError::BoundaryProvisioning { boundary: boundary(detail)?.boundary }
        }
        Reason::BoundaryFailed => {
            let v1::BoundaryUnavailable { boundary, failure, .. } = boundary(detail)?;
            ApiError::BoundaryFailed { boundary, failure }
        }
        Reason::BoundaryNotInstalled => {
            ApiError::BoundaryNotInstalled { boundary: boundary(detail)?.boundary }
        }
        Reason::BoundaryInactive => ApiError::BoundaryInactive { boundary: boundary(detail)?.boundary },
        Reason::Unauthenticated => ApiError::Unauthenticated { why: subject(detail)? },
        Reason::PermissionDenied => ApiError::PermissionDenied { what: subject(detail)? },
        Reason::EventHappened => ApiError::EventHappened { what: subject(detail)? },
        Reason::LeaseLost => ApiError::LeaseLost,
        Reason::OtherCluster => ApiError::OtherCluster { found: subject(detail)?.parse().ok()? },
        Reason::BoundaryDeleted => ApiError::BoundaryDeleted { boundary: boundary(detail)?.boundary },
        Reason::SubscriberBusy => {
            let Detail::SubscriberBusy(busy) = detail? else { return None };
            let v1::SubscriberBusy { subscriber_name: subscriber, node_id, remaining_ms } = busy;
            ApiError::SubscriberBusy { subscriber, node_id, remaining_ms }
        }
        Reason::BoundaryExists => ApiError::BoundaryExists { boundary: boundary(detail)?.boundary },
        Reason::BoundaryHashCollision => {
            let v1::BoundaryUnavailable { boundary, other, .. } = boundary(detail)?;
            ApiError::BoundaryHashCollision { boundary, other }
        }
        Reason::NotLeader => {
            let leader = if let Some(Detail::LeaderHint(hint)) = detail { Some(hint) } else { None };
            ApiError::NotLeader { leader }
        }
        Reason::NoQuorum => ApiError::NoQuorum,
        Reason::Stopping => ApiError::Stopping,
        Reason::Recovering => ApiError::Recovering,
        Reason::OutcomeUnknown => ApiError::OutcomeUnknown { cause: cause(detail) },
        Reason::LimitExceeded => limit_exceeded(detail?)?,
        Reason::NotCaughtUp => {
            let Detail::NotCaughtUp(v1::NotCaughtUp { applied_event_id, wanted_event_id }) = detail? else {
                return None;
            };
            ApiError::NotCaughtUp { applied_event_id, wanted_event_id }
        }
        Reason::DeadlineExceeded => ApiError::DeadlineExceeded,
        Reason::NotSupported => ApiError::NotSupported { what: subject(detail)? },
        Reason::Internal => ApiError::Internal { what: subject(detail)? },
        Reason::NotFound => ApiError::NotFound { what: subject(detail)? },
        Reason::TrackingNotAdvanced => {
            let Detail::TrackingNotAdvanced(v1::TrackingNotAdvanced { source, given, current }) = detail?
            else {
                return None;
            };
            ApiError::TrackingNotAdvanced { tracked: source, given, current }
        }
        Reason::IndexExists => ApiError::IndexExists { index: subject(detail)? },
        Reason::GroupExists => ApiError::GroupExists { group: subject(detail)? },
        Reason::MembersUnchanged => ApiError::MembersUnchanged { why: subject(detail)? },
        Reason::MemberOutdated => {
            let Detail::MemberOutdated(outdated) = detail? else { return None };
            let v1::MemberOutdated { node_id, feature_level, needed_level } = outdated;
            ApiError::MemberOutdated { node_id, feature_level, needed_level }
        }
        Reason::ScanBudgetExceeded => {
            let Detail::ScanBudgetExceeded(exceeded) = detail? else { return None };
            let v1::ScanBudgetExceeded { limit, maximum, index, fields, unfinished_index } = exceeded;
            let unfinished_index = unless_empty(unfinished_index);
            ApiError::ScanBudgetExceeded { limit, maximum, index, fields, unfinished_index }
        }
    })
}

fn boundary(detail: Option<Detail>) -> Option<v1::BoundaryUnavailable> {
    let Detail::BoundaryUnavailable(boundary) = detail? else { return None };
    Some(boundary)
}

fn subject(detail: Option<Detail>) -> Option<String> {
    let Detail::Subject(v1::Subject { what }) = detail? else { return None };
    Some(what)
}

/// Never fails: an unknown outcome must be reported even if this release does not know its cause.
fn cause(detail: Option<Detail>) -> UnknownCause {
    let wire = if let Some(Detail::OutcomeUnknown(unknown)) = detail {
        unknown.cause()
    } else {
        v1::UnknownCause::Unspecified
    };
    match wire {
        v1::UnknownCause::Unspecified | v1::UnknownCause::LeadershipLost => UnknownCause::LeadershipLost,
        v1::UnknownCause::Deadline => UnknownCause::Deadline,
        v1::UnknownCause::Stopping => UnknownCause::Stopping,
    }
}

fn limit_exceeded(detail: Detail) -> Option<ApiError> {
    let Detail::LimitExceeded(exceeded) = detail else { return None };
    let kind = match exceeded.kind() {
        v1::LimitKind::Unspecified | v1::LimitKind::Size => LimitKind::Size,
        v1::LimitKind::Queue => LimitKind::Queue,
    };
    let v1::LimitExceeded { limit, maximum, actual, field, .. } = exceeded;
    Some(ApiError::LimitExceeded { limit, field: unless_empty(field), maximum, actual, kind })
}

fn unless_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        let (code, reason) = (error.code(), error.reason());
        let detail = v1::Error::from(error);
        let message = detail.message[..detail.message.floor_char_boundary(MESSAGE_BYTES_MAX)].to_owned();
        if reason == Reason::Unspecified {
            return Status::new(code, message);
        }
        let info = pb::ErrorInfo {
            reason: reason.as_str_name().to_owned(),
            domain: ERROR_DOMAIN.to_owned(),
            metadata: Default::default(),
        };
        let details = vec![
            Any { type_url: ERROR_INFO_URL.to_owned(), value: info.encode_to_vec() },
            Any { type_url: error_url(), value: detail.encode_to_vec() },
        ];
        let packed = pb::Status { code: code as i32, message: message.clone(), details };
        Status::with_details(code, message, packed.encode_to_vec().into())
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        Self::from(&status)
    }
}

impl From<&Status> for ApiError {
    /// A status without a readable `tidemark.v1.Error` becomes [`ApiError::Transport`].
    fn from(status: &Status) -> Self {
        unpack(status).map_or_else(
            || ApiError::Transport { code: status.code(), message: with_causes(status.message(), status) },
            ApiError::from,
        )
    }
}

fn unpack(status: &Status) -> Option<v1::Error> {
    if status.details().is_empty() {
        return None;
    }
    let packed = pb::Status::decode(status.details()).ok()?;
    let url = error_url();
    let detail = packed.details.iter().find(|detail| detail.type_url == url)?;
    v1::Error::decode(detail.value.as_slice()).ok()
}

fn error_url() -> String {
    format!("type.googleapis.com/{}", v1::Error::full_name())
}

/// The leading names that fit into the size limit of a text.
fn some_of(names: Vec<String>) -> Vec<String> {
    let mut bytes = 0;
    let fits = |name: &String| {
        bytes += name.len();
        bytes <= TEXT_BYTES_MAX
    };
    names.into_iter().take_while(fits).collect()
}

fn cut(mut text: String) -> String {
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}

#[cfg(test)]
mod tests;
