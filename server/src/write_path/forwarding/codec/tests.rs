//! Each kind of request and answer reaches the other node as it was sent.

use tidemark_state_machine::{
    AppendRejection, Fence, GroupDefinition, GroupLife, Holder, IndexDefinition, IndexField, LeaseName,
    PositionReader, ValueType,
    catalog::{BoundaryLife, CatalogEvent},
    command::{AdvanceFloors, GiveNodeIds, PositionCommit, ScheduledEvent, Settle, Trim},
};
use tidemark_storage::{EventId, Position};

use super::*;
use crate::{catalog::catalog_request, write_path::api_error};

const BOUNDARY: BoundaryHash = BoundaryHash(7);
const HOLDER: Holder = Holder { node_id: 2, instance: [9; 16] };

fn id(number: u64) -> EventId {
    EventId::new(number).unwrap()
}

fn at(prepare_position: i64) -> Position {
    Position { commit_position: 100, prepare_position }
}

fn billing() -> GroupLife {
    GroupLife { boundary: BOUNDARY, name: "billing".to_owned(), epoch: id(4), revision: 0 }
}

fn index() -> IndexDefinition {
    let fields = vec![IndexField { key: "amount".to_owned(), value_type: ValueType::Numeric }];
    IndexDefinition { name: "by_amount".to_owned(), fields, condition: None, holds_events: true }
}

fn received(answer: Result<WriteAnswer, ApiError>) -> Result<WriteAnswer, SubmitError> {
    decode_answer(ForwardResponse { request_id: 1, result: Some(encode_answer(answer)) })
}

#[test]
fn every_request_that_a_follower_sends_round_trips() {
    let (time_ms, boundary, incarnation, event_id) = (0, BOUNDARY, id(3), EventId::ZERO);
    let fence = Fence { lease: LeaseName::duty("duty"), epoch: id(5) };
    let range = ParkedRange { time_ms, group: billing(), first: at(1), last: at(2) };
    let delete = DeleteGroup { time_ms, group: billing() };
    let reader = PositionReader::Subscriber("audit".to_owned());
    let commits = vec![PositionCommit {
        boundary,
        incarnation,
        reader,
        position: at(6),
        fence: None,
        action: Default::default(),
        health: Default::default(),
    }];
    let rows = vec![(Bytes::from("key"), Bytes::from("value"))];
    let commands = [
        UnstampedCommand::Digest(11),
        UnstampedCommand::ChangeScheduled(ChangeScheduled {
            time_ms,
            boundary,
            incarnation,
            event: ScheduledEvent::At(at(8)),
            deliver_at_ms: Some(12),
        }),
        UnstampedCommand::CreateIndex(CreateIndex {
            time_ms,
            event_id,
            boundary,
            incarnation,
            definition: index(),
        }),
        UnstampedCommand::DropIndex(DropIndex { time_ms, boundary, incarnation, name: index().name }),
        UnstampedCommand::EraseBoundary(EraseBoundary {
            time_ms,
            boundary,
            incarnation,
            fence: fence.clone(),
            rows: None,
        }),
        UnstampedCommand::AcquireLease(AcquireLease {
            time_ms,
            event_id,
            lease: fence.lease.clone(),
            holder: HOLDER,
            duration_ms: 5_000,
        }),
        UnstampedCommand::RenewLeases(RenewLeases { time_ms, holder: HOLDER, leases: vec![fence.clone()] }),
        UnstampedCommand::ReleaseLease(ReleaseLease { time_ms, holder: HOLDER, lease: fence }),
        UnstampedCommand::CommitPositions(CommitPositions { time_ms, archive: None, commits }),
        UnstampedCommand::ImportRows(ImportRows {
            time_ms,
            boundary,
            incarnation,
            last_event_id: id(9),
            rows,
        }),
    ];
    let of_groups = [
        GroupRequest::Create(CreateGroup {
            time_ms,
            event_id,
            boundary,
            incarnation,
            definition: GroupDefinition::new("billing"),
            start: Some(at(1)),
        }),
        GroupRequest::Delete(delete.clone()),
        GroupRequest::Replay(range.clone()),
        GroupRequest::Purge(range),
        GroupRequest::Change {
            term: None,
            change: ChangeGroups { change: GroupChange::Delete(delete), incarnations: vec![incarnation] },
        },
    ];
    let event = CatalogEvent::Deleted(BoundaryLife { name: "orders".to_owned(), incarnation })
        .to_event("e".to_owned(), Bytes::new());
    let save = WriteRequest::Append(Arc::new(catalog_request(incarnation, event, "orders", at(1))));
    for request in commands
        .into_iter()
        .chain(of_groups.map(UnstampedCommand::Group))
        .map(WriteRequest::Single)
        .chain([save])
    {
        assert_eq!(decode_request(encode_request(request.clone())), Ok(request));
    }
}

#[test]
fn what_only_a_leader_proposes_is_neither_sent_nor_accepted() {
    let settle = Settle { time_ms: 0, groups: Vec::new() };
    let change = ChangeGroups { change: GroupChange::Settle(settle.clone()), incarnations: Vec::new() };
    assert!(decode_request(Some(forward_request::Kind::ChangeGroups(change.to_record()))).is_err());
    assert!(decode_request(None).is_err());
    for command in [
        UnstampedCommand::Bootstrap,
        UnstampedCommand::Sweep,
        UnstampedCommand::Resolve(Vec::new()),
        UnstampedCommand::GiveNodeIds(GiveNodeIds { above: 3, count: 1 }),
        UnstampedCommand::RaiseFeatureLevel(9),
        UnstampedCommand::Group(GroupRequest::Settle { term: 1, settle }),
        UnstampedCommand::Group(GroupRequest::Advance {
            term: 1,
            advance: AdvanceFloors { time_ms: 0, advances: Vec::new() },
        }),
        UnstampedCommand::Group(GroupRequest::RemoveSettled(Trim {
            time_ms: 0,
            boundary: BOUNDARY,
            incarnation: id(3),
            step: None,
        })),
        UnstampedCommand::Group(GroupRequest::Change { term: Some(1), change }),
    ] {
        assert_eq!(encode_request(WriteRequest::Single(command)), None);
    }
}

#[test]
fn every_answer_round_trips() {
    let written = WrittenEvents { first: at(1), last: at(2) };
    let lease =
        Lease { holder: HOLDER, epoch: id(5), duration_ms: 5_000, granted_at_ms: 1, expires_at_ms: 5_001 };
    let row = record::IndexRow { index_id: 6, created_at_ms: 7, definition: Some(index().to_record()) };
    let group = Group {
        life: billing(),
        definition: GroupDefinition::new("billing"),
        created_at_ms: 8,
        is_deleted: false,
        original: None,
    };
    let mut answers = vec![
        WriteAnswer::Append(AppendOutcome::Written(written)),
        WriteAnswer::Append(AppendOutcome::AlreadyApplied(written)),
        WriteAnswer::CreateIndex(CreateIndexOutcome::AlreadyExists(CreatedIndex::from_record(row).unwrap())),
        WriteAnswer::DropIndex(DropIndexOutcome::Dropped),
        WriteAnswer::RenewLeases(vec![true, false]),
        WriteAnswer::ReleaseLease(true),
        WriteAnswer::CommitPositions(vec![
            PositionOutcome::Committed(at(3)),
            PositionOutcome::Rejected(PositionRejection::BoundaryGone),
            PositionOutcome::Rejected(PositionRejection::LeaseLost),
            PositionOutcome::Rejected(PositionRejection::Beyond { frontier: at(4) }),
        ]),
        WriteAnswer::Digest(tidemark_raft::log_id_from_record(&record::LogId {
            index: 9,
            ..Default::default()
        })),
        WriteAnswer::Refused(ApiError::LeaseLost),
    ];
    answers.extend(
        [
            EraseOutcome::Erased { more: true },
            EraseOutcome::Erased { more: false },
            EraseOutcome::Outdated,
            EraseOutcome::LeaseLost,
        ]
        .map(WriteAnswer::EraseBoundary),
    );
    answers.extend(
        [
            ChangeScheduledOutcome::Cancelled,
            ChangeScheduledOutcome::Moved(at(5)),
            ChangeScheduledOutcome::Postponed,
            ChangeScheduledOutcome::Rejected(ScheduleRejection::BoundaryGone),
            ChangeScheduledOutcome::Rejected(ScheduleRejection::NotFound),
            ChangeScheduledOutcome::Rejected(ScheduleRejection::Happened),
            ChangeScheduledOutcome::Rejected(ScheduleRejection::TooFarAhead),
        ]
        .map(WriteAnswer::ChangeScheduled),
    );
    answers.extend(
        [
            AcquireLeaseOutcome::Granted(lease),
            AcquireLeaseOutcome::Held { lease, remaining_ms: 10 },
            AcquireLeaseOutcome::Rejected(LeaseRejection::BoundaryGone),
            AcquireLeaseOutcome::Rejected(LeaseRejection::Duration),
            AcquireLeaseOutcome::Rejected(LeaseRejection::TooMany),
        ]
        .map(WriteAnswer::AcquireLease),
    );
    answers.extend(
        [
            ImportOutcome::Done,
            ImportOutcome::Outdated,
            ImportOutcome::Rejected { row: 1, why: ImportRejection::Conflict },
            ImportOutcome::Rejected { row: 2, why: ImportRejection::Malformed },
        ]
        .map(WriteAnswer::Import),
    );
    answers.extend(
        [
            GroupAnswer::Created(CreateGroupOutcome::AlreadyExists(group)),
            GroupAnswer::Deleted(DeleteGroupOutcome::Deleted { more: true }),
            GroupAnswer::Deleted(DeleteGroupOutcome::GroupGone),
            GroupAnswer::Parked(ParkedOutcome::Done { count: 2, next: Some(at(6)) }),
            GroupAnswer::Parked(ParkedOutcome::GroupGone),
        ]
        .map(WriteAnswer::Group),
    );
    for answer in answers {
        assert_eq!(received(Ok(answer.clone())), Ok(answer));
    }
}

#[test]
fn an_error_still_says_whether_something_may_have_been_written() {
    for error in [
        SubmitError::NotLeader,
        SubmitError::NoQuorum,
        SubmitError::Expired,
        SubmitError::Unknown(UnknownCause::Deadline),
    ] {
        assert_eq!(received(Err(api_error(error.clone()))), Err(error));
    }
    assert_eq!(received(Err(ApiError::Stopping)), Err(SubmitError::NotLeader), "the next leader gets it");
    let rejected = WriteAnswer::Append(AppendOutcome::Rejected(AppendRejection::IdempotencyKeyReused));
    assert_eq!(received(Ok(rejected)), Ok(WriteAnswer::Refused(ApiError::IdempotencyKeyReused)));
    assert!(matches!(decode_answer(ForwardResponse::default()), Err(SubmitError::Unknown(_))));
}
