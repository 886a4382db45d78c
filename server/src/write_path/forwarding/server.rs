//! The leader's side of forwarding: submits what other nodes send into the local log.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::StreamExt;
use prost::Message;
use tidemark_proto::{
    ApiError,
    peer::{
        self, AcquireLeaseResult, AppendResult, ChangeScheduledResult, CommitPositionsResult, Dropped,
        EraseResult, ForwardRequest, ForwardResponse, ImportResult, LeaseHeld, PositionResult,
        ReleaseLeaseResult, RenewLeasesResult, acquire_lease_result, change_scheduled_result, erase_result,
        forward_request, forward_response, import_result, position_result,
    },
    record, v1,
};
use tidemark_raft::network::{PeerError, Stream};
use tidemark_state_machine::{
    AcquireLeaseOutcome, AppendOutcome, ChangeScheduledOutcome, CreateIndexOutcome, DropIndexOutcome,
    EraseOutcome, ImportOutcome, ImportRejection, LeaseRejection, PositionOutcome, PositionRejection,
    ScheduleRejection,
    command::{
        AcquireLease, AppendRequest, ChangeScheduled, CommitPositions, CreateGroup, CreateIndex, DeleteGroup,
        DropIndex, EraseBoundary, ImportRows, ParkedRange, ReleaseLease, RenewLeases,
    },
    context::position_to_record,
    outcome::WrittenEvents,
};
use tokio::time::Instant;

use crate::{
    convert::errors,
    write_path::{
        Checker,
        group_request::GroupWork,
        request::{Answer, Work},
        router::api_error,
        sequencer::Single,
    },
};

/// Forwarded requests of one stream that are in the sequencer at once.
const IN_FLIGHT: usize = 8_192;

/// Answers forwarded requests as they complete. A node that does not lead says so and forwards nothing further.
pub fn accept(
    checker: Checker,
    requests: Stream<ForwardRequest>,
) -> Stream<Result<ForwardResponse, PeerError>> {
    let answers = requests.map(move |request| {
        let checker = checker.clone();
        async move { Ok(answer(&checker, request).await) }
    });
    answers.buffer_unordered(IN_FLIGHT).boxed()
}

async fn answer(checker: &Checker, request: ForwardRequest) -> ForwardResponse {
    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
    let result = match decode(request.kind) {
        Ok(work) => checker.submit(work, deadline).await.map_err(api_error).and_then(encode),
        Err(error) => Err(error),
    };
    let result = result.unwrap_or_else(|error| {
        forward_response::Result::Error(Bytes::from(v1::Error::from(error).encode_to_vec()))
    });
    ForwardResponse { request_id: request.request_id, result: Some(result) }
}

fn decode(kind: Option<forward_request::Kind>) -> Result<Work, ApiError> {
    let malformed = |what: String| ApiError::Internal { what: format!("read a forwarded request: {what}") };
    let single = match kind.ok_or_else(|| malformed("it is of no kind that this release knows".to_owned()))? {
        forward_request::Kind::Append(request) => {
            let request = AppendRequest::from_record(request);
            return request
                .map(|request| Work::Append(Arc::new(request)))
                .map_err(|error| malformed(error.to_string()));
        }
        forward_request::Kind::Digest(digest) => Ok(Single::Digest(digest.digest_id)),
        forward_request::Kind::EraseBoundary(erase) => {
            EraseBoundary::from_record(erase).map(Single::EraseBoundary)
        }
        forward_request::Kind::ChangeScheduled(change) => {
            ChangeScheduled::from_record(change).map(Single::ChangeScheduled)
        }
        forward_request::Kind::CreateIndex(create) => {
            CreateIndex::from_record(create).map(Single::CreateIndex)
        }
        forward_request::Kind::DropIndex(drop) => DropIndex::from_record(drop).map(Single::DropIndex),
        forward_request::Kind::AcquireLease(acquire) => {
            AcquireLease::from_record(acquire).map(Single::AcquireLease)
        }
        forward_request::Kind::RenewLeases(renew) => RenewLeases::from_record(renew).map(Single::RenewLeases),
        forward_request::Kind::ReleaseLease(release) => {
            ReleaseLease::from_record(release).map(Single::ReleaseLease)
        }
        forward_request::Kind::CommitPositions(commit) => {
            CommitPositions::from_record(commit).map(Single::CommitPositions)
        }
        forward_request::Kind::ImportRows(import) => ImportRows::from_record(import).map(Single::ImportRows),
        forward_request::Kind::ChangeGroups(change) => GroupWork::forwarded(change).map(Single::Group),
        forward_request::Kind::CreateGroup(create) => {
            CreateGroup::from_record(create).map(GroupWork::Create).map(Single::Group)
        }
        forward_request::Kind::DeleteGroup(delete) => {
            DeleteGroup::from_record(delete).map(GroupWork::Delete).map(Single::Group)
        }
        forward_request::Kind::ReplayParked(range) => {
            ParkedRange::from_record(range).map(GroupWork::Replay).map(Single::Group)
        }
        forward_request::Kind::PurgeParked(range) => {
            ParkedRange::from_record(range).map(GroupWork::Purge).map(Single::Group)
        }
    };
    single.map(Work::Single).map_err(|error| malformed(error.to_string()))
}

fn encode(answer: Answer) -> Result<forward_response::Result, ApiError> {
    match answer {
        Answer::Append(AppendOutcome::Written(written)) => Ok(append_result(written, false)),
        Answer::Append(AppendOutcome::AlreadyApplied(written)) => Ok(append_result(written, true)),
        // The node that asked knows the boundary's name and fills it in.
        Answer::Append(AppendOutcome::Rejected(rejection)) => Err(errors::append_rejection(rejection, "")),
        Answer::EraseBoundary(outcome) => {
            let result = match outcome {
                EraseOutcome::Erased { more } => erase_result::Result::Erased(more),
                EraseOutcome::Outdated => erase_result::Result::Outdated(true),
                EraseOutcome::LeaseLost => erase_result::Result::LeaseLost(true),
            };
            Ok(forward_response::Result::EraseBoundary(EraseResult { result: Some(result) }))
        }
        Answer::ChangeScheduled(outcome) => {
            let result = Some(changed(outcome));
            Ok(forward_response::Result::ChangeScheduled(ChangeScheduledResult { result }))
        }
        Answer::Bootstrapped
        | Answer::Swept { .. }
        | Answer::Resolved(_)
        | Answer::GaveNodeIds { .. }
        | Answer::RaisedFeatureLevel(_) => {
            Err(ApiError::Internal { what: "answer what nobody can forward".to_owned() })
        }
        Answer::CreateIndex(
            CreateIndexOutcome::Created(index) | CreateIndexOutcome::AlreadyExists(index),
        ) => Ok(forward_response::Result::Index(index.to_record())),
        Answer::DropIndex(DropIndexOutcome::Dropped) => Ok(forward_response::Result::Dropped(Dropped {})),
        Answer::CreateIndex(CreateIndexOutcome::Rejected(rejection))
        | Answer::DropIndex(DropIndexOutcome::Rejected(rejection)) => {
            Err(errors::index_rejection(rejection, "", ""))
        }
        Answer::AcquireLease(outcome) => {
            Ok(forward_response::Result::AcquireLease(AcquireLeaseResult { result: Some(acquired(outcome)) }))
        }
        Answer::RenewLeases(renewed) => {
            Ok(forward_response::Result::RenewLeases(RenewLeasesResult { renewed }))
        }
        Answer::ReleaseLease(released) => {
            Ok(forward_response::Result::ReleaseLease(ReleaseLeaseResult { released }))
        }
        Answer::CommitPositions(outcomes) => {
            let results = outcomes.into_iter().map(committed).collect();
            Ok(forward_response::Result::CommitPositions(CommitPositionsResult { results }))
        }
        Answer::Import(outcome) => {
            let result = match outcome {
                ImportOutcome::Done => import_result::Result::Done(true),
                ImportOutcome::Outdated => import_result::Result::Outdated(true),
                ImportOutcome::Rejected { row, why } => {
                    let conflict = why == ImportRejection::Conflict;
                    import_result::Result::Rejected(peer::ImportRejection { row, conflict })
                }
            };
            Ok(forward_response::Result::Import(ImportResult { result: Some(result) }))
        }
        Answer::Group(answer) => answer.into_response(),
        Answer::Digest(log_id) => {
            Ok(forward_response::Result::DigestAt(tidemark_raft::log_id_to_record(&log_id)))
        }
        Answer::Refused(error) => Err(error),
    }
}

fn changed(outcome: ChangeScheduledOutcome) -> change_scheduled_result::Result {
    match outcome {
        ChangeScheduledOutcome::Cancelled => change_scheduled_result::Result::Cancelled(true),
        ChangeScheduledOutcome::Moved(position) => {
            change_scheduled_result::Result::Moved(position_to_record(position))
        }
        ChangeScheduledOutcome::Postponed => change_scheduled_result::Result::Postponed(true),
        ChangeScheduledOutcome::Rejected(rejection) => {
            let rejection = match rejection {
                ScheduleRejection::BoundaryGone => peer::ScheduleRejection::BoundaryGone,
                ScheduleRejection::NotFound => peer::ScheduleRejection::NotFound,
                ScheduleRejection::Happened => peer::ScheduleRejection::Happened,
                ScheduleRejection::TooFarAhead => peer::ScheduleRejection::TooFarAhead,
            };
            change_scheduled_result::Result::Rejected(rejection.into())
        }
    }
}

fn acquired(outcome: AcquireLeaseOutcome) -> acquire_lease_result::Result {
    match outcome {
        AcquireLeaseOutcome::Granted(lease) => acquire_lease_result::Result::Granted(lease.to_record()),
        AcquireLeaseOutcome::Held { lease, remaining_ms } => {
            acquire_lease_result::Result::Held(LeaseHeld { lease: Some(lease.to_record()), remaining_ms })
        }
        AcquireLeaseOutcome::Rejected(rejection) => {
            let rejection = match rejection {
                LeaseRejection::BoundaryGone => peer::LeaseRejection::BoundaryGone,
                LeaseRejection::Duration => peer::LeaseRejection::Duration,
                LeaseRejection::TooMany => peer::LeaseRejection::TooMany,
            };
            acquire_lease_result::Result::Rejected(rejection.into())
        }
    }
}

fn committed(outcome: PositionOutcome) -> PositionResult {
    use peer::position_rejection::Why;
    let rejected = |why: Why, frontier: Option<record::Position>| {
        position_result::Result::Rejected(peer::PositionRejection { why: why.into(), frontier })
    };
    let result = match outcome {
        PositionOutcome::Committed(stored) => position_result::Result::Committed(position_to_record(stored)),
        PositionOutcome::Rejected(PositionRejection::BoundaryGone) => rejected(Why::BoundaryGone, None),
        PositionOutcome::Rejected(PositionRejection::LeaseLost) => rejected(Why::LeaseLost, None),
        PositionOutcome::Rejected(PositionRejection::Beyond { frontier }) => {
            rejected(Why::Beyond, Some(position_to_record(frontier)))
        }
    };
    PositionResult { result: Some(result) }
}

fn append_result(written: WrittenEvents, already_applied: bool) -> forward_response::Result {
    forward_response::Result::Append(AppendResult {
        first: Some(position_to_record(written.first)),
        last: Some(position_to_record(written.last)),
        already_applied,
    })
}
