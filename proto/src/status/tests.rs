use super::*;
use crate::error::Retry;
use crate::v1::{LeaderHint, Position};

fn position(commit: i64, prepare: i64) -> Position {
    Position { commit_position: commit, prepare_position: prepare }
}

/// At least one of every variant, with every value of the enums inside.
fn every_error() -> Vec<ApiError> {
    let boundary = || "orders".to_owned();
    let hint = LeaderHint { node_id: 2, address: "10.0.0.2:7400".to_owned() };
    let mut errors = vec![
        ApiError::invalid("events[3].data", "not a JSON object"),
        crate::query_text::parse_query("a==1").unwrap_err().refusal("query.text"),
        ApiError::history_removed(None, "allow a partial history"),
        ApiError::IdempotencyKeyReused,
        ApiError::OtherCluster { found: crate::ClusterIdentity::new([7; 16], Some(9)) },
        ApiError::ContextConflict {
            observation_index: 7,
            expected: position(-1, -1),
            actual: position(5, 6),
        },
        ApiError::BoundaryUnknown { boundary: boundary() },
        ApiError::BoundaryProvisioning { boundary: boundary() },
        ApiError::BoundaryFailed { boundary: boundary(), failure: "disk full".to_owned() },
        ApiError::BoundaryNotInstalled { boundary: boundary() },
        ApiError::BoundaryInactive { boundary: boundary() },
        ApiError::Unauthenticated { why: "credentials are missing".to_owned() },
        ApiError::PermissionDenied { what: "writing to tidemark_admin".to_owned() },
        ApiError::EventHappened { what: "the event at 1/2".to_owned() },
        ApiError::LeaseLost,
        ApiError::history_removed(Some(position(5, 6)), "start after it"),
        ApiError::history_lost(position(5, 6)),
        ApiError::BoundaryDeleted { boundary: boundary() },
        ApiError::SubscriberBusy { subscriber: "billing".to_owned(), node_id: 2, remaining_ms: 900 },
        ApiError::BoundaryExists { boundary: boundary() },
        ApiError::BoundaryHashCollision { boundary: boundary(), other: "items".to_owned() },
        ApiError::NotLeader { leader: None },
        ApiError::NotLeader { leader: Some(hint) },
        ApiError::NoQuorum,
        ApiError::Stopping,
        ApiError::Recovering,
        ApiError::OutcomeUnknown { cause: UnknownCause::LeadershipLost },
        ApiError::OutcomeUnknown { cause: UnknownCause::Deadline },
        ApiError::OutcomeUnknown { cause: UnknownCause::Stopping },
        ApiError::too_large("max_event_bytes", 10, 11),
        ApiError::full("queue_requests", 10, 11),
        ApiError::field_too_large("events[3].event_type", "max_key_bytes", 128, 129),
        ApiError::NotCaughtUp { applied_event_id: 4, wanted_event_id: 9 },
        ApiError::DeadlineExceeded,
        ApiError::NotSupported { what: "retention".to_owned() },
        ApiError::Internal { what: "reading the log".to_owned() },
        ApiError::NotFound { what: "event 1/2".to_owned() },
        ApiError::TrackingNotAdvanced { tracked: "orders".to_owned(), given: 4, current: 9 },
        ApiError::IndexExists { index: "by_tail".to_owned() },
        ApiError::GroupExists { group: "billing".to_owned() },
        ApiError::MembersUnchanged { why: "node 1 is the only voter".to_owned() },
        ApiError::MemberOutdated { node_id: 3, feature_level: 8, needed_level: 9 },
        ApiError::ScanBudgetExceeded {
            limit: "check_scan_keys".to_owned(),
            maximum: 4_000_000,
            index: 3,
            fields: vec!["tailnum".to_owned(), "origin".to_owned()],
            unfinished_index: Some("by_tail".to_owned()),
        },
    ];
    errors.extend(
        (1..=16).map(|code| ApiError::Transport { code: Code::from_i32(code), message: "x".to_owned() }),
    );
    errors
}

#[test]
fn every_reason_has_an_error() {
    let reasons: Vec<Reason> = (0..).map_while(|value| Reason::try_from(value).ok()).collect();
    assert!(reasons.len() > 20, "the reasons are numbered without gaps");
    for reason in reasons {
        assert!(every_error().iter().any(|error| error.reason() == reason), "{reason:?}");
    }
}

#[test]
fn every_error_comes_back_from_a_status() {
    for error in every_error() {
        let status = Status::from(error.clone());
        assert_eq!(status.code(), error.code());
        assert_eq!(ApiError::from(&status), error);
        assert_eq!(ApiError::from(status), error);
    }
}

#[test]
fn every_error_comes_back_from_a_message() {
    for error in every_error() {
        let message = v1::Error::from(error.clone());
        let decoded = v1::Error::decode(message.encode_to_vec().as_slice()).expect("it was just encoded");
        assert_eq!(ApiError::from(decoded), error);
    }
}

#[test]
fn a_status_names_the_reason_for_foreign_clients() {
    use tonic_types::StatusExt;
    let status = Status::from(ApiError::NoQuorum);
    let info = status.get_details_error_info().expect("a typed error carries an ErrorInfo");
    assert_eq!((info.reason.as_str(), info.domain.as_str()), ("NO_QUORUM", "tidemark"));
}

#[test]
fn a_save_that_may_have_been_written_is_repeated_only_with_its_key() {
    for error in every_error() {
        let may_be_written = matches!(
            error,
            ApiError::OutcomeUnknown { .. }
                | ApiError::Transport {
                    code: Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal,
                    ..
                }
        );
        if may_be_written {
            assert_eq!(error.retryable(), Retry::WithIdempotencyKey, "{error}");
        }
    }
}

#[test]
fn an_answer_is_lost_if_it_may_have_been_another_one() {
    let of_connection = |code| ApiError::Transport { code, message: "broken".to_owned() };
    assert!(of_connection(Code::Unavailable).is_lost());
    assert!(of_connection(Code::ResourceExhausted).is_lost());
    assert!(!of_connection(Code::Unauthenticated).is_lost(), "something refused the request");
    assert!(!ApiError::OutcomeUnknown { cause: UnknownCause::Deadline }.is_lost(), "a node said so");
}

#[test]
fn an_error_of_a_newer_release_keeps_its_code_and_message() {
    let newer = v1::Error { code: 9, message: "new".to_owned(), reason: 999, detail: None };
    let expected = ApiError::Transport { code: Code::FailedPrecondition, message: "new".to_owned() };
    assert_eq!(ApiError::from(newer), expected);
}

#[test]
fn a_reason_without_its_detail_is_not_given_invented_fields() {
    let bare = v1::Error {
        code: 6,
        message: "conflict".to_owned(),
        reason: Reason::ContextConflict as i32,
        detail: None,
    };
    let expected = ApiError::Transport { code: Code::AlreadyExists, message: "conflict".to_owned() };
    assert_eq!(ApiError::from(bare), expected);
}

#[test]
fn an_unknown_outcome_stays_one_without_its_cause() {
    let bare = v1::Error { reason: Reason::OutcomeUnknown as i32, ..Default::default() };
    assert!(matches!(ApiError::from(bare), ApiError::OutcomeUnknown { .. }));
}

#[test]
fn a_status_with_unreadable_details_keeps_its_code() {
    let status = Status::with_details(Code::Unavailable, "proxy", vec![0xff, 1, 2].into());
    let expected = ApiError::Transport { code: Code::Unavailable, message: "proxy".to_owned() };
    assert_eq!(ApiError::from(status), expected);
}

#[test]
fn long_texts_are_cut_so_that_the_status_fits_into_headers() {
    let status = Status::from(ApiError::invalid("é".repeat(5_000), "ü".repeat(5_000)));
    assert!(status.details().len() < 6 * TEXT_BYTES_MAX);
    let response = status.clone().into_http::<()>();
    // As RFC 9113, section 6.5.2, counts them.
    let headers = response.headers().iter().map(|(name, value)| name.as_str().len() + value.len() + 32);
    assert!(headers.sum::<usize>() < 8 << 10);
    assert!(matches!(ApiError::from(status), ApiError::InvalidRequest { .. }));

    let fields = vec!["f".repeat(128); 100];
    let status = Status::from(ApiError::ScanBudgetExceeded {
        limit: "check_scan_ms".to_owned(),
        maximum: 1,
        index: 0,
        fields,
        unfinished_index: None,
    });
    assert!(status.details().len() < 6 * TEXT_BYTES_MAX);
}
