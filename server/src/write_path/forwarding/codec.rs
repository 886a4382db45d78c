//! Forwarded requests and their answers, to and from the messages between members.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::{
    ApiError, UnknownCause,
    peer::{
        self, AcquireLeaseResult, AppendResult, ChangeScheduledResult, CommitPositionsResult,
        DeleteGroupResult, Dropped, EraseResult, ForwardResponse, GroupResult, ImportResult, LeaseHeld,
        ParkedDone, ParkedResult, PositionResult, ReleaseLeaseResult, RenewLeasesResult,
        acquire_lease_result, change_scheduled_result, delete_group_result, erase_result, forward_request,
        forward_response, import_result, parked_result, position_result,
    },
    record, v1,
};
use tidemark_state_machine::{
    AcquireLeaseOutcome, AppendOutcome, ChangeScheduledOutcome, CreateGroupOutcome, CreateIndexOutcome,
    DeleteGroupOutcome, DropIndexOutcome, EraseOutcome, Group, ImportOutcome, ImportRejection, Lease,
    LeaseRejection, ParkedOutcome, PositionOutcome, PositionRejection, ScheduleRejection,
    command::{
        AcquireLease, AppendRequest, ChangeGroups, ChangeScheduled, CommitPositions, CreateGroup,
        CreateIndex, DeleteGroup, DropIndex, EraseBoundary, GroupChange, ImportRows, ParkedRange,
        ReleaseLease, RenewLeases,
    },
    context::{position_from_record, position_to_record},
    fault::Malformed,
    index::CreatedIndex,
    outcome::WrittenEvents,
};
use tidemark_storage::BoundaryHash;

use crate::{
    convert::errors,
    write_path::{
        group_request::{GroupAnswer, GroupRequest},
        request::{SubmitError, WriteAnswer, WriteRequest},
        sequencer::UnstampedCommand,
    },
};

/// Nothing for what a leader does by itself.
pub(super) fn encode_request(work: WriteRequest) -> Option<forward_request::Kind> {
    let single = match work {
        WriteRequest::Append(request) => return Some(forward_request::Kind::Append(request.to_record())),
        WriteRequest::Single(single) => single,
    };
    Some(match single {
        UnstampedCommand::Bootstrap
        | UnstampedCommand::Sweep
        | UnstampedCommand::Resolve(_)
        | UnstampedCommand::GiveNodeIds(_)
        | UnstampedCommand::RaiseFeatureLevel(_) => return None,
        UnstampedCommand::ChangeScheduled(change) => {
            forward_request::Kind::ChangeScheduled(change.to_record())
        }
        UnstampedCommand::Digest(digest_id) => forward_request::Kind::Digest(record::Digest { digest_id }),
        UnstampedCommand::CreateIndex(create) => forward_request::Kind::CreateIndex(create.to_record()),
        UnstampedCommand::DropIndex(drop) => forward_request::Kind::DropIndex(drop.to_record()),
        UnstampedCommand::EraseBoundary(erase) => forward_request::Kind::EraseBoundary(erase.to_record()),
        UnstampedCommand::AcquireLease(acquire) => forward_request::Kind::AcquireLease(acquire.to_record()),
        UnstampedCommand::RenewLeases(renew) => forward_request::Kind::RenewLeases(renew.to_record()),
        UnstampedCommand::ReleaseLease(release) => forward_request::Kind::ReleaseLease(release.to_record()),
        UnstampedCommand::CommitPositions(commit) => {
            forward_request::Kind::CommitPositions(commit.to_record())
        }
        UnstampedCommand::ImportRows(import) => forward_request::Kind::ImportRows(import.to_record()),
        UnstampedCommand::Group(work) => return encode_group_request(work),
    })
}

pub(super) fn decode_request(kind: Option<forward_request::Kind>) -> Result<WriteRequest, ApiError> {
    let malformed = |what: String| ApiError::Internal { what: format!("read a forwarded request: {what}") };
    let single = match kind.ok_or_else(|| malformed("it is of no kind that this release knows".to_owned()))? {
        forward_request::Kind::Append(request) => {
            let request = AppendRequest::from_record(request);
            return request
                .map(|request| WriteRequest::Append(Arc::new(request)))
                .map_err(|error| malformed(error.to_string()));
        }
        forward_request::Kind::Digest(digest) => Ok(UnstampedCommand::Digest(digest.digest_id)),
        forward_request::Kind::EraseBoundary(erase) => {
            EraseBoundary::from_record(erase).map(UnstampedCommand::EraseBoundary)
        }
        forward_request::Kind::ChangeScheduled(change) => {
            ChangeScheduled::from_record(change).map(UnstampedCommand::ChangeScheduled)
        }
        forward_request::Kind::CreateIndex(create) => {
            CreateIndex::from_record(create).map(UnstampedCommand::CreateIndex)
        }
        forward_request::Kind::DropIndex(drop) => {
            DropIndex::from_record(drop).map(UnstampedCommand::DropIndex)
        }
        forward_request::Kind::AcquireLease(acquire) => {
            AcquireLease::from_record(acquire).map(UnstampedCommand::AcquireLease)
        }
        forward_request::Kind::RenewLeases(renew) => {
            RenewLeases::from_record(renew).map(UnstampedCommand::RenewLeases)
        }
        forward_request::Kind::ReleaseLease(release) => {
            ReleaseLease::from_record(release).map(UnstampedCommand::ReleaseLease)
        }
        forward_request::Kind::CommitPositions(commit) => {
            CommitPositions::from_record(commit).map(UnstampedCommand::CommitPositions)
        }
        forward_request::Kind::ImportRows(import) => {
            ImportRows::from_record(import).map(UnstampedCommand::ImportRows)
        }
        forward_request::Kind::ChangeGroups(change) => {
            decode_group_change(change).map(UnstampedCommand::Group)
        }
        forward_request::Kind::CreateGroup(create) => {
            CreateGroup::from_record(create).map(GroupRequest::Create).map(UnstampedCommand::Group)
        }
        forward_request::Kind::DeleteGroup(delete) => {
            DeleteGroup::from_record(delete).map(GroupRequest::Delete).map(UnstampedCommand::Group)
        }
        forward_request::Kind::ReplayParked(range) => {
            ParkedRange::from_record(range).map(GroupRequest::Replay).map(UnstampedCommand::Group)
        }
        forward_request::Kind::PurgeParked(range) => {
            ParkedRange::from_record(range).map(GroupRequest::Purge).map(UnstampedCommand::Group)
        }
    };
    single.map(WriteRequest::Single).map_err(|error| malformed(error.to_string()))
}

/// The request as it is forwarded; nothing for what a leader does by itself.
fn encode_group_request(request: GroupRequest) -> Option<forward_request::Kind> {
    Some(match request {
        GroupRequest::Create(create) => forward_request::Kind::CreateGroup(create.to_record()),
        GroupRequest::Delete(delete) => forward_request::Kind::DeleteGroup(delete.to_record()),
        GroupRequest::Replay(range) => forward_request::Kind::ReplayParked(range.to_record()),
        GroupRequest::Purge(range) => forward_request::Kind::PurgeParked(range.to_record()),
        GroupRequest::Change { term: None, change } => {
            forward_request::Kind::ChangeGroups(change.to_record())
        }
        GroupRequest::RemoveSettled(_)
        | GroupRequest::Settle { .. }
        | GroupRequest::Advance { .. }
        | GroupRequest::Change { .. } => {
            return None;
        }
    })
}

/// Reads a change that another node has forwarded.
fn decode_group_change(change: record::ChangeGroups) -> Result<GroupRequest, Malformed> {
    let change = ChangeGroups::from_record(change)?;
    match change.change {
        GroupChange::Delete(_) | GroupChange::Replay(_) | GroupChange::Purge(_) | GroupChange::Update(_) => {
            Ok(GroupRequest::Change { term: None, change })
        }
        // Only the leader that delivered knows these.
        GroupChange::Settle(_) | GroupChange::Advance(_) | GroupChange::HandOver(_) => Err(Malformed::Group),
    }
}

pub(super) fn encode_answer(answer: Result<WriteAnswer, ApiError>) -> forward_response::Result {
    answer.and_then(encode_result).unwrap_or_else(|error| {
        forward_response::Result::Error(Bytes::from(v1::Error::from(error).encode_to_vec()))
    })
}

fn encode_result(answer: WriteAnswer) -> Result<forward_response::Result, ApiError> {
    match answer {
        WriteAnswer::Append(AppendOutcome::Written(written)) => Ok(encode_append(written, false)),
        WriteAnswer::Append(AppendOutcome::AlreadyApplied(written)) => Ok(encode_append(written, true)),
        // The node that asked knows the boundary's name and fills it in.
        WriteAnswer::Append(AppendOutcome::Rejected(rejection)) => {
            Err(errors::append_rejection(rejection, ""))
        }
        WriteAnswer::EraseBoundary(outcome) => {
            let result = match outcome {
                EraseOutcome::Erased { more } => erase_result::Result::Erased(more),
                EraseOutcome::Outdated => erase_result::Result::Outdated(true),
                EraseOutcome::LeaseLost => erase_result::Result::LeaseLost(true),
            };
            Ok(forward_response::Result::EraseBoundary(EraseResult { result: Some(result) }))
        }
        WriteAnswer::ChangeScheduled(outcome) => {
            let result = Some(encode_change(outcome));
            Ok(forward_response::Result::ChangeScheduled(ChangeScheduledResult { result }))
        }
        WriteAnswer::Bootstrapped
        | WriteAnswer::Swept { .. }
        | WriteAnswer::Resolved(_)
        | WriteAnswer::GaveNodeIds { .. }
        | WriteAnswer::RaisedFeatureLevel(_) => {
            Err(ApiError::Internal { what: "answer a request that cannot be forwarded".to_owned() })
        }
        WriteAnswer::CreateIndex(
            CreateIndexOutcome::Created(index) | CreateIndexOutcome::AlreadyExists(index),
        ) => Ok(forward_response::Result::Index(index.to_record())),
        WriteAnswer::DropIndex(DropIndexOutcome::Dropped) => {
            Ok(forward_response::Result::Dropped(Dropped {}))
        }
        WriteAnswer::CreateIndex(CreateIndexOutcome::Rejected(rejection))
        | WriteAnswer::DropIndex(DropIndexOutcome::Rejected(rejection)) => {
            Err(errors::index_rejection(rejection, "", ""))
        }
        WriteAnswer::AcquireLease(outcome) => {
            Ok(forward_response::Result::AcquireLease(AcquireLeaseResult {
                result: Some(encode_acquisition(outcome)),
            }))
        }
        WriteAnswer::RenewLeases(renewed) => {
            Ok(forward_response::Result::RenewLeases(RenewLeasesResult { renewed }))
        }
        WriteAnswer::ReleaseLease(released) => {
            Ok(forward_response::Result::ReleaseLease(ReleaseLeaseResult { released }))
        }
        WriteAnswer::CommitPositions(outcomes) => {
            let results = outcomes.into_iter().map(encode_position).collect();
            Ok(forward_response::Result::CommitPositions(CommitPositionsResult { results }))
        }
        WriteAnswer::Import(outcome) => {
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
        WriteAnswer::Group(answer) => encode_group_answer(answer),
        WriteAnswer::Digest(log_id) => {
            Ok(forward_response::Result::DigestAt(tidemark_raft::log_id_to_record(&log_id)))
        }
        WriteAnswer::Refused(error) => Err(error),
    }
}

pub(super) fn decode_answer(response: ForwardResponse) -> Result<WriteAnswer, SubmitError> {
    let malformed = || SubmitError::Unknown(UnknownCause::LeadershipLost);
    Ok(match response.result.ok_or_else(malformed)? {
        forward_response::Result::Append(result) => {
            let place =
                |place: Option<record::Position>| place.map(position_from_record).ok_or_else(malformed);
            let written = WrittenEvents { first: place(result.first)?, last: place(result.last)? };
            WriteAnswer::Append(if result.already_applied {
                AppendOutcome::AlreadyApplied(written)
            } else {
                AppendOutcome::Written(written)
            })
        }
        forward_response::Result::EraseBoundary(result) => {
            WriteAnswer::EraseBoundary(match result.result.ok_or_else(malformed)? {
                erase_result::Result::Erased(more) => EraseOutcome::Erased { more },
                erase_result::Result::Outdated(_) => EraseOutcome::Outdated,
                erase_result::Result::LeaseLost(_) => EraseOutcome::LeaseLost,
            })
        }
        forward_response::Result::Index(row) => {
            let index = CreatedIndex::from_record(row).ok_or_else(malformed)?;
            WriteAnswer::CreateIndex(CreateIndexOutcome::AlreadyExists(index))
        }
        forward_response::Result::Dropped(_) => WriteAnswer::DropIndex(DropIndexOutcome::Dropped),
        forward_response::Result::AcquireLease(result) => {
            WriteAnswer::AcquireLease(decode_acquisition(result).ok_or_else(malformed)?)
        }
        forward_response::Result::RenewLeases(result) => WriteAnswer::RenewLeases(result.renewed),
        forward_response::Result::ReleaseLease(result) => WriteAnswer::ReleaseLease(result.released),
        forward_response::Result::CommitPositions(result) => {
            let outcomes = result.results.into_iter().map(decode_position).collect::<Option<_>>();
            WriteAnswer::CommitPositions(outcomes.ok_or_else(malformed)?)
        }
        forward_response::Result::ChangeScheduled(result) => {
            WriteAnswer::ChangeScheduled(decode_change(result).ok_or_else(malformed)?)
        }
        forward_response::Result::Import(result) => {
            WriteAnswer::Import(match result.result.ok_or_else(malformed)? {
                import_result::Result::Done(_) => ImportOutcome::Done,
                import_result::Result::Outdated(_) => ImportOutcome::Outdated,
                import_result::Result::Rejected(peer::ImportRejection { row, conflict }) => {
                    let why = if conflict { ImportRejection::Conflict } else { ImportRejection::Malformed };
                    ImportOutcome::Rejected { row, why }
                }
            })
        }
        forward_response::Result::Group(result) => {
            WriteAnswer::Group(decode_created(result).ok_or_else(malformed)?)
        }
        forward_response::Result::DeleteGroup(result) => {
            WriteAnswer::Group(decode_deleted(result).ok_or_else(malformed)?)
        }
        forward_response::Result::Parked(result) => {
            WriteAnswer::Group(decode_parked(result).ok_or_else(malformed)?)
        }
        forward_response::Result::DigestAt(log_id) => {
            WriteAnswer::Digest(tidemark_raft::log_id_from_record(&log_id))
        }
        forward_response::Result::Error(encoded) => decode_error(encoded)?,
    })
}

fn decode_error(encoded: Bytes) -> Result<WriteAnswer, SubmitError> {
    let error = v1::Error::decode(encoded).map_err(|_| SubmitError::Unknown(UnknownCause::LeadershipLost))?;
    match ApiError::from(error) {
        ApiError::NotLeader { .. } => Err(SubmitError::NotLeader),
        ApiError::Stopping => Err(SubmitError::NotLeader),
        ApiError::NoQuorum => Err(SubmitError::NoQuorum),
        ApiError::OutcomeUnknown { cause } => Err(SubmitError::Unknown(cause)),
        ApiError::DeadlineExceeded => Err(SubmitError::Expired),
        error => Ok(WriteAnswer::Refused(error)),
    }
}

fn encode_append(written: WrittenEvents, already_applied: bool) -> forward_response::Result {
    forward_response::Result::Append(AppendResult {
        first: Some(position_to_record(written.first)),
        last: Some(position_to_record(written.last)),
        already_applied,
    })
}

fn encode_change(outcome: ChangeScheduledOutcome) -> change_scheduled_result::Result {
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

fn decode_change(result: ChangeScheduledResult) -> Option<ChangeScheduledOutcome> {
    use peer::ScheduleRejection as Why;
    Some(match result.result? {
        change_scheduled_result::Result::Cancelled(_) => ChangeScheduledOutcome::Cancelled,
        change_scheduled_result::Result::Moved(position) => {
            ChangeScheduledOutcome::Moved(position_from_record(position))
        }
        change_scheduled_result::Result::Postponed(_) => ChangeScheduledOutcome::Postponed,
        change_scheduled_result::Result::Rejected(why) => {
            ChangeScheduledOutcome::Rejected(match Why::try_from(why).ok()? {
                Why::Unspecified => return None,
                Why::BoundaryGone => ScheduleRejection::BoundaryGone,
                Why::NotFound => ScheduleRejection::NotFound,
                Why::Happened => ScheduleRejection::Happened,
                Why::TooFarAhead => ScheduleRejection::TooFarAhead,
            })
        }
    })
}

fn encode_acquisition(outcome: AcquireLeaseOutcome) -> acquire_lease_result::Result {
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

fn decode_acquisition(result: AcquireLeaseResult) -> Option<AcquireLeaseOutcome> {
    Some(match result.result? {
        acquire_lease_result::Result::Granted(row) => {
            AcquireLeaseOutcome::Granted(Lease::from_record(&row).ok()?)
        }
        acquire_lease_result::Result::Held(held) => AcquireLeaseOutcome::Held {
            lease: Lease::from_record(&held.lease?).ok()?,
            remaining_ms: held.remaining_ms,
        },
        acquire_lease_result::Result::Rejected(rejection) => {
            AcquireLeaseOutcome::Rejected(match peer::LeaseRejection::try_from(rejection).ok()? {
                peer::LeaseRejection::Unspecified => return None,
                peer::LeaseRejection::BoundaryGone => LeaseRejection::BoundaryGone,
                peer::LeaseRejection::Duration => LeaseRejection::Duration,
                peer::LeaseRejection::TooMany => LeaseRejection::TooMany,
            })
        }
    })
}

fn encode_position(outcome: PositionOutcome) -> PositionResult {
    use peer::position_rejection::Why;
    let rejected = |why: Why, frontier: Option<record::Position>| {
        position_result::Result::Rejected(peer::PositionRejection { why: why.into(), frontier })
    };
    let result = match outcome {
        PositionOutcome::Committed(stored) => position_result::Result::Committed(position_to_record(stored)),
        PositionOutcome::Rejected(PositionRejection::BoundaryGone) => rejected(Why::BoundaryGone, None),
        PositionOutcome::Rejected(PositionRejection::LeaseLost) => rejected(Why::LeaseLost, None),
        PositionOutcome::Rejected(PositionRejection::NotStored) => rejected(Why::NotStored, None),
        PositionOutcome::Rejected(PositionRejection::Removed { removed_to }) => {
            rejected(Why::Removed, Some(position_to_record(removed_to)))
        }
        PositionOutcome::Rejected(PositionRejection::Beyond { frontier }) => {
            rejected(Why::Beyond, Some(position_to_record(frontier)))
        }
    };
    PositionResult { result: Some(result) }
}

fn decode_position(result: PositionResult) -> Option<PositionOutcome> {
    use peer::position_rejection::Why;
    Some(match result.result? {
        position_result::Result::Committed(stored) => {
            PositionOutcome::Committed(position_from_record(stored))
        }
        position_result::Result::Rejected(rejection) => {
            PositionOutcome::Rejected(match Why::try_from(rejection.why).ok()? {
                Why::Unspecified => return None,
                Why::BoundaryGone => PositionRejection::BoundaryGone,
                Why::Beyond => {
                    PositionRejection::Beyond { frontier: position_from_record(rejection.frontier?) }
                }
                Why::LeaseLost => PositionRejection::LeaseLost,
                Why::NotStored => PositionRejection::NotStored,
                Why::Removed => {
                    PositionRejection::Removed { removed_to: position_from_record(rejection.frontier?) }
                }
            })
        }
    })
}

/// The answer as it is sent to the node that forwarded the request.
fn encode_group_answer(answer: GroupAnswer) -> Result<forward_response::Result, ApiError> {
    match answer {
        GroupAnswer::Created(
            CreateGroupOutcome::Created(group) | CreateGroupOutcome::AlreadyExists(group),
        ) => Ok(forward_response::Result::Group(GroupResult {
            boundary_hash: group.life.boundary.0,
            name: group.life.name.clone(),
            row: Some(group.to_record()),
        })),
        // The node that asked knows the names and fills them in.
        GroupAnswer::Created(CreateGroupOutcome::Rejected(rejection)) => {
            Err(errors::group_rejection(rejection, "", ""))
        }
        GroupAnswer::Deleted(outcome) => {
            let result = match outcome {
                DeleteGroupOutcome::Deleted { more } => delete_group_result::Result::Deleted(more),
                DeleteGroupOutcome::GroupGone => delete_group_result::Result::Gone(true),
            };
            Ok(forward_response::Result::DeleteGroup(DeleteGroupResult { result: Some(result) }))
        }
        GroupAnswer::Parked(outcome) => {
            let result = match outcome {
                ParkedOutcome::Done { count, next } => {
                    parked_result::Result::Done(ParkedDone { count, next: next.map(position_to_record) })
                }
                ParkedOutcome::GroupGone => parked_result::Result::Gone(true),
            };
            Ok(forward_response::Result::Parked(ParkedResult { result: Some(result) }))
        }
        GroupAnswer::RemovedSettled(_) | GroupAnswer::Settled(_) | GroupAnswer::Advanced(_) => {
            Err(ApiError::Internal { what: "answer a request that cannot be forwarded".to_owned() })
        }
    }
}

/// Reads the group that was created or existed.
fn decode_created(result: GroupResult) -> Option<GroupAnswer> {
    let group = Group::from_record(BoundaryHash(result.boundary_hash), &result.name, result.row?)?;
    Some(GroupAnswer::Created(CreateGroupOutcome::AlreadyExists(group)))
}

/// Reads the answer to a deletion.
fn decode_deleted(result: DeleteGroupResult) -> Option<GroupAnswer> {
    Some(GroupAnswer::Deleted(match result.result? {
        delete_group_result::Result::Deleted(more) => DeleteGroupOutcome::Deleted { more },
        delete_group_result::Result::Gone(_) => DeleteGroupOutcome::GroupGone,
    }))
}

/// Reads the answer to a replay or a purge.
fn decode_parked(result: ParkedResult) -> Option<GroupAnswer> {
    Some(GroupAnswer::Parked(match result.result? {
        parked_result::Result::Done(ParkedDone { count, next }) => {
            ParkedOutcome::Done { count, next: next.map(position_from_record) }
        }
        parked_result::Result::Gone(_) => ParkedOutcome::GroupGone,
    }))
}

#[cfg(test)]
mod tests;
