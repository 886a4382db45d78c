//! The codes and messages by which Orisun's clients recognise errors.

use prost::Message;
use tidemark_proto::{ApiError, v1::Position};
use tonic::{Code, Status, metadata::MetadataMap};

/// An error that `tidemark.v1` does not have.
pub(crate) fn own(code: Code, message: String) -> ApiError {
    ApiError::Transport { code, message }
}

/// What the client with this metadata is told.
pub(crate) fn status(error: ApiError, metadata: &MetadataMap) -> Status {
    let message = match &error {
        ApiError::ContextConflict { expected, actual, .. } => {
            let agent = metadata.get("user-agent").and_then(|agent| agent.to_str().ok());
            conflict(expected, actual, agent.is_some_and(|agent| agent.contains("grpc-java")))
        }
        ApiError::BoundaryUnknown { boundary }
        | ApiError::BoundaryProvisioning { boundary }
        | ApiError::BoundaryFailed { boundary, .. }
        | ApiError::BoundaryNotInstalled { boundary }
        | ApiError::BoundaryInactive { boundary }
        | ApiError::BoundaryDeleted { boundary } => format!("boundary {boundary:?} is not active"),
        ApiError::SubscriberBusy { .. } => format!("failed to acquire lock: {error}"),
        ApiError::Unauthenticated { .. } if metadata.contains_key("authorization") => {
            "invalid credentials".to_owned()
        }
        ApiError::Unauthenticated { .. } => "missing authorization header".to_owned(),
        ApiError::OutcomeUnknown { cause } => {
            format!("the outcome is unknown ({cause}): read to find out whether it was written")
        }
        _ => return error.into(),
    };
    let status = Status::from(error);
    // gRPC for Go takes the message from the details.
    let details = tonic_types::Status::decode(status.details()).unwrap_or_default();
    let details = tonic_types::Status { message: message.clone(), ..details };
    Status::with_details(status.code(), message, details.encode_to_vec().into())
}

/// The Java client throws its conflict only if it finds two 32-bit numbers. The Go client then loses the status code.
fn conflict(expected: &Position, actual: &Position, is_java: bool) -> String {
    let pair = |position: &Position| format!("({}, {})", position.commit_position, position.prepare_position);
    let number = |position: &Position| position.prepare_position.max(0) % (1 << 31);
    let for_java = if is_java {
        format!("; Expected {}, Actual {}", number(expected), number(actual))
    } else {
        String::new()
    };
    format!(
        "OptimisticConcurrencyException:StreamVersionConflict: Expected {}, Actual {} [AlreadyExists]{for_java}",
        pair(expected),
        pair(actual)
    )
}
