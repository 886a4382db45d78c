//! Each kind of request and answer reaches the other node as it was sent.

use tidemark_state_machine::{
    AppendRejection, Fence, GroupDefinition, GroupLife, Holder, IndexDefinition, IndexField, LeaseName,
    PositionReader, ValueType,
    catalog::{CatalogEvent, Life},
    command::{AdvanceFloors, GiveNodeIds, PositionCommit, RemoveSettled, ScheduledEvent, Settle},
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
    GroupLife { boundary: BOUNDARY, name: "billing".to_owned(), epoch: id(4) }
}

fn index() -> IndexDefinition {
    let fields = vec![IndexField { key: "amount".to_owned(), value_type: ValueType::Numeric }];
    IndexDefinition { name: "by_amount".to_owned(), fields, condition: None }
}

fn received(answer: Result<Answer, ApiError>) -> Result<Answer, SubmitError> {
    decode_answer(ForwardResponse { request_id: 1, result: Some(encode_answer(answer)) })
}

#[test]
fn every_request_that_a_follower_sends_round_trips() {
    let (time_ms, boundary, incarnation, event_id) = (0, BOUNDARY, id(3), EventId::ZERO);
    let fence = Fence { lease: LeaseName::duty("duty"), epoch: id(5) };
    let range = ParkedRange { time_ms, group: billing(), first: at(1), last: at(2) };
    let delete = DeleteGroup { time_ms, group: billing() };
    let reader = PositionReader::Subscriber("audit".to_owned());
    let commits = vec![PositionCommit { boundary, incarnation, reader, position: at(6), fence: None }];
    let rows = vec![(Bytes::from("key"), Bytes::from("value"))];
    let commands = [
        Single::Digest(11),
        Single::ChangeScheduled(ChangeScheduled {
            time_ms,
            boundary,
            incarnation,
            event: ScheduledEvent::At(at(8)),
            deliver_at_ms: Some(12),
        }),
        Single::CreateIndex(CreateIndex { time_ms, event_id, boundary, incarnation, definition: index() }),
        Single::DropIndex(DropIndex { time_ms, boundary, incarnation, name: index().name }),
        Single::EraseBoundary(EraseBoundary { time_ms, boundary, incarnation, fence: fence.clone() }),
        Single::AcquireLease(AcquireLease {
            time_ms,
            event_id,
            lease: fence.lease.clone(),
            holder: HOLDER,
            duration_ms: 5_000,
        }),
        Single::RenewLeases(RenewLeases { time_ms, holder: HOLDER, leases: vec![fence.clone()] }),
        Single::ReleaseLease(ReleaseLease { time_ms, holder: HOLDER, lease: fence }),
        Single::CommitPositions(CommitPositions { time_ms, commits }),
        Single::ImportRows(ImportRows { time_ms, boundary, incarnation, last_event_id: id(9), rows }),
    ];
    let of_groups = [
        GroupWork::Create(CreateGroup {
            time_ms,
            event_id,
            boundary,
            incarnation,
            definition: GroupDefinition::new("billing"),
            start: Some(at(1)),
        }),
        GroupWork::Delete(delete.clone()),
        GroupWork::Replay(range.clone()),
        GroupWork::Purge(range),
        GroupWork::Change {
            term: None,
            change: ChangeGroups { change: GroupChange::Delete(delete), incarnations: vec![incarnation] },
        },
    ];
    let event = CatalogEvent::Deleted(Life { name: "orders".to_owned(), incarnation })
        .to_event("e".to_owned(), Bytes::new());
    let save = Work::Append(Arc::new(catalog_request(incarnation, event, "orders", at(1))));
    for request in commands.into_iter().chain(of_groups.map(Single::Group)).map(Work::Single).chain([save]) {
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
        Single::Bootstrap,
        Single::Sweep,
        Single::Resolve(Vec::new()),
        Single::GiveNodeIds(GiveNodeIds { above: 3, count: 1 }),
        Single::RaiseFeatureLevel(9),
        Single::Group(GroupWork::Settle { term: 1, settle }),
        Single::Group(GroupWork::Advance {
            term: 1,
            advance: AdvanceFloors { time_ms: 0, advances: Vec::new() },
        }),
        Single::Group(GroupWork::RemoveSettled(RemoveSettled {
            time_ms: 0,
            boundary: BOUNDARY,
            incarnation: id(3),
        })),
        Single::Group(GroupWork::Change { term: Some(1), change }),
    ] {
        assert_eq!(encode_request(Work::Single(command)), None);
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
    };
    let mut answers = vec![
        Answer::Append(AppendOutcome::Written(written)),
        Answer::Append(AppendOutcome::AlreadyApplied(written)),
        Answer::CreateIndex(CreateIndexOutcome::AlreadyExists(CreatedIndex::from_record(row).unwrap())),
        Answer::DropIndex(DropIndexOutcome::Dropped),
        Answer::RenewLeases(vec![true, false]),
        Answer::ReleaseLease(true),
        Answer::CommitPositions(vec![
            PositionOutcome::Committed(at(3)),
            PositionOutcome::Rejected(PositionRejection::BoundaryGone),
            PositionOutcome::Rejected(PositionRejection::LeaseLost),
            PositionOutcome::Rejected(PositionRejection::Beyond { frontier: at(4) }),
        ]),
        Answer::Digest(tidemark_raft::log_id_from_record(&record::LogId { index: 9, ..Default::default() })),
        Answer::Refused(ApiError::LeaseLost),
    ];
    answers.extend(
        [
            EraseOutcome::Erased { more: true },
            EraseOutcome::Erased { more: false },
            EraseOutcome::Outdated,
            EraseOutcome::LeaseLost,
        ]
        .map(Answer::EraseBoundary),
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
        .map(Answer::ChangeScheduled),
    );
    answers.extend(
        [
            AcquireLeaseOutcome::Granted(lease),
            AcquireLeaseOutcome::Held { lease, remaining_ms: 10 },
            AcquireLeaseOutcome::Rejected(LeaseRejection::BoundaryGone),
            AcquireLeaseOutcome::Rejected(LeaseRejection::Duration),
            AcquireLeaseOutcome::Rejected(LeaseRejection::TooMany),
        ]
        .map(Answer::AcquireLease),
    );
    answers.extend(
        [
            ImportOutcome::Done,
            ImportOutcome::Outdated,
            ImportOutcome::Rejected { row: 1, why: ImportRejection::Conflict },
            ImportOutcome::Rejected { row: 2, why: ImportRejection::Malformed },
        ]
        .map(Answer::Import),
    );
    answers.extend(
        [
            GroupAnswer::Created(CreateGroupOutcome::AlreadyExists(group)),
            GroupAnswer::Deleted(DeleteGroupOutcome::Deleted { more: true }),
            GroupAnswer::Deleted(DeleteGroupOutcome::GroupGone),
            GroupAnswer::Parked(ParkedOutcome::Done { count: 2, next: Some(at(6)) }),
            GroupAnswer::Parked(ParkedOutcome::GroupGone),
        ]
        .map(Answer::Group),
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
    let rejected = Answer::Append(AppendOutcome::Rejected(AppendRejection::IdempotencyKeyReused));
    assert_eq!(received(Ok(rejected)), Ok(Answer::Refused(ApiError::IdempotencyKeyReused)));
    assert!(matches!(decode_answer(ForwardResponse::default()), Err(SubmitError::Unknown(_))));
}
