//! Commands to log bytes and back, and what is refused on the way.

use std::num::NonZeroU64;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_state_machine::{
    CheckedHistory, Command, Fault, Fence, Holder, LeaseName, Observation, PositionReader, WriteContext,
    boundary::BoundaryDefinition,
    command::{
        AcquireLease, AdvanceFloors, AppendBatch, AppendRequest, Bootstrap, ChangeScheduled, CommitPositions,
        CreateBoundary, CreateGroup, DeleteGroup, Digest, Due, EraseBoundary, EventToAppend, FEATURE_LEVEL,
        FEATURE_LEVEL_BASELINE, FEATURE_LEVEL_MAX, FireOrDrop, FloorAdvance, GiveNodeIds, GroupSettlements,
        Idempotency, ImportRows, ParkedRange, PositionCommit, RaiseFeatureLevel, ReleaseLease, RenewLeases,
        Resolution, ResolveConditional, ScheduledEvent, Settle, Settlement, Sweep, TIME_MS_MAX, Tick,
        Tracking, Trim, Verdict,
    },
    consumer_group::{GroupDefinition, GroupLife, definition::Ordering},
    fault::Malformed,
    query::{Criterion, Operator, Query, Tag},
};
use tidemark_storage::{BoundaryHash, EventId, Position, tables::ConditionalKey};

use crate::fixture::stored;

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

fn context() -> WriteContext {
    let tag = Tag { key: "a".into(), operator: Operator::Gte, value: "1".into() };
    let query = Query { criteria: vec![Criterion { tags: vec![tag] }] };
    WriteContext::new(vec![Observation { query, position: Position::NONE }])
}

fn billing() -> GroupLife {
    GroupLife { boundary: BoundaryHash(5), name: "billing".into(), epoch: id(9), revision: 0 }
}

fn place(prepare_position: i64) -> Position {
    Position { commit_position: 3, prepare_position }
}

fn settlement(prepare_position: i64, verdict: Verdict) -> Settlement {
    Settlement { position: place(prepare_position), verdict }
}

fn batch() -> AppendBatch {
    let event = |due, ttl_ms| EventToAppend { stored: stored("a", 0), due, ttl_ms, fire_if: None };
    AppendBatch {
        time_ms: TIME_MS_MAX,
        first_event_id: id(7),
        requests: vec![
            AppendRequest {
                fence: Some(Fence { lease: LeaseName::duty("janitor"), epoch: id(9) }),
                boundary: BoundaryHash(u64::MAX),
                incarnation: id(3),
                events: vec![event(Due::Now, None), event(Due::After { delay_ms: 0 }, NonZeroU64::new(1))],
                idempotency: Some(Idempotency { key_hash: [1; 16], request_digest: [2; 32] }),
                context: Some(context()),
                checked: Some(CheckedHistory {
                    frontier: Position { commit_position: 5, prepare_position: 6 },
                    observed_expires_at_ms: vec![None],
                    clock_ms: 5,
                }),
                tracking: Some(Tracking { source: "crm".into(), position: u64::MAX, alias: None }),
            },
            AppendRequest {
                fence: None,
                boundary: BoundaryHash(0),
                incarnation: EventId::ZERO,
                events: vec![event(Due::At { time_ms: 0 }, None)],
                idempotency: None,
                context: None,
                checked: None,
                tracking: None,
            },
        ],
    }
}

fn conditional_batch() -> AppendBatch {
    let mut batch = batch();
    batch.requests[1].events[0].fire_if = Some(context());
    batch
}

fn resolve() -> ResolveConditional {
    let event = |handle| ConditionalKey { boundary: BoundaryHash(u64::MAX), handle: id(handle) };
    let checked =
        CheckedHistory { frontier: place(6), observed_expires_at_ms: vec![None, Some(3)], clock_ms: 5 };
    ResolveConditional {
        time_ms: 3,
        first_event_id: id(9),
        resolutions: vec![
            Resolution { event: event(1), verdict: FireOrDrop::Fire(checked), missed: Vec::new() },
            Resolution {
                event: event(2),
                verdict: FireOrDrop::Drop { observation_index: 1, actual: Position::NONE },
                missed: Vec::new(),
            },
        ],
    }
}

fn commands() -> Vec<Command> {
    vec![
        Command::AppendBatch(batch()),
        Command::Tick(Tick { time_ms: 9 }),
        Command::CreateBoundary(CreateBoundary {
            time_ms: 1,
            event_id: id(2),
            definition: BoundaryDefinition {
                name: "orders".into(),
                time_bucket_ms: 10,
                ..Default::default()
            },
        }),
        Command::Bootstrap(Bootstrap { time_ms: 1, event_id: id(2) }),
        Command::EraseBoundary(EraseBoundary {
            time_ms: 1,
            boundary: BoundaryHash(u64::MAX),
            incarnation: id(2),
            fence: Fence { lease: LeaseName::duty("provisioning"), epoch: id(3) },
            rows: None,
        }),
        Command::Digest(Digest { digest_id: u64::MAX }),
        Command::AcquireLease(AcquireLease {
            time_ms: 3,
            event_id: id(4),
            lease: LeaseName::subscriber(BoundaryHash(5), id(6), "mailer"),
            holder: Holder { node_id: 7, instance: [8; 16] },
            duration_ms: 9,
        }),
        Command::RenewLeases(RenewLeases {
            time_ms: 3,
            holder: Holder { node_id: 7, instance: [8; 16] },
            leases: vec![
                Fence { lease: LeaseName::relay(BoundaryHash(5), id(6)), epoch: id(1) },
                Fence { lease: LeaseName::duty(""), epoch: id(2) },
            ],
        }),
        Command::ReleaseLease(ReleaseLease {
            time_ms: 3,
            holder: Holder { node_id: 0, instance: [0; 16] },
            lease: Fence { lease: LeaseName::duty("janitor"), epoch: id(9) },
        }),
        Command::ChangeScheduled(ChangeScheduled {
            time_ms: 3,
            boundary: BoundaryHash(u64::MAX),
            incarnation: id(1),
            event: ScheduledEvent::At(place(7)),
            deliver_at_ms: Some(0),
        }),
        Command::ChangeScheduled(ChangeScheduled {
            time_ms: 3,
            boundary: BoundaryHash(0),
            incarnation: id(0),
            event: ScheduledEvent::At(Position::START),
            deliver_at_ms: None,
        }),
        Command::ChangeScheduled(ChangeScheduled {
            time_ms: 3,
            boundary: BoundaryHash(0),
            incarnation: id(0),
            event: ScheduledEvent::Conditional(id(7)),
            deliver_at_ms: None,
        }),
        Command::AppendBatch(conditional_batch()),
        Command::ResolveConditional(resolve()),
        Command::Sweep(Sweep { time_ms: 3 }),
        Command::GiveNodeIds(GiveNodeIds { above: 3, count: 1 }),
        Command::RaiseFeatureLevel(RaiseFeatureLevel { level: 9 }),
        Command::SetClusterNonce(u64::MAX),
        Command::ImportRows(ImportRows {
            time_ms: 5,
            boundary: BoundaryHash(7),
            incarnation: id(2),
            last_event_id: id(40),
            rows: vec![(Bytes::from_static(b"key"), Bytes::from_static(b"value"))],
        }),
        Command::CreateGroup(CreateGroup {
            time_ms: 3,
            event_id: id(9),
            boundary: BoundaryHash(5),
            incarnation: id(1),
            definition: GroupDefinition::new("billing"),
            start: None,
        }),
        Command::CreateGroup(CreateGroup {
            time_ms: 3,
            event_id: id(9),
            boundary: BoundaryHash(5),
            incarnation: id(1),
            definition: GroupDefinition {
                name: "billing".into(),
                query: Some(context().observations()[0].query.clone()),
                ack_timeout_ms: 1,
                max_attempts: 2,
                shortest_backoff_ms: 3,
                longest_backoff_ms: 4,
                max_in_flight: 5,
                ordering: Ordering::ByKey("customer".into()),
            },
            start: Some(Position::START),
        }),
        Command::DeleteGroup(DeleteGroup { time_ms: 3, group: billing() }),
        Command::Settle(Settle {
            time_ms: 3,
            groups: vec![GroupSettlements {
                group: billing(),
                settlements: vec![
                    settlement(1, Verdict::Ack),
                    settlement(2, Verdict::Nack { attempt: 3, retry_at_ms: TIME_MS_MAX, reason: "a".into() }),
                    settlement(3, Verdict::Park { attempt: u32::MAX, reason: String::new() }),
                ],
            }],
        }),
        Command::AdvanceFloors(AdvanceFloors {
            time_ms: 3,
            advances: [None, Some(Position::START)]
                .map(|after| FloorAdvance { group: billing(), after, to: place(7) })
                .to_vec(),
        }),
        Command::ReplayParked(ParkedRange { time_ms: 3, group: billing(), first: place(1), last: place(2) }),
        Command::RemoveSettled(Trim {
            time_ms: 3,
            boundary: BoundaryHash(5),
            incarnation: id(1),
            step: None,
        }),
        Command::PurgeParked(ParkedRange { time_ms: 3, group: billing(), first: place(1), last: place(2) }),
        Command::CommitPositions(CommitPositions {
            time_ms: 4,
            archive: None,
            commits: vec![
                PositionCommit {
                    boundary: BoundaryHash(5),
                    incarnation: id(1),
                    reader: PositionReader::Subscriber("billing".into()),
                    position: Position { commit_position: 3, prepare_position: 7 },
                    fence: None,
                    action: Default::default(),
                    health: Default::default(),
                },
                PositionCommit {
                    boundary: BoundaryHash(6),
                    incarnation: id(2),
                    reader: PositionReader::Relay,
                    position: Position::START,
                    fence: Some(Fence { lease: LeaseName::relay(BoundaryHash(6), id(2)), epoch: id(9) }),
                    action: Default::default(),
                    health: Default::default(),
                },
            ],
        }),
    ]
}

/// Decodes a batch after `change` has made of it what no leader proposes.
fn decode_changed(change: impl FnOnce(&mut record::AppendBatch)) -> Result<Command, Fault> {
    let mut command =
        record::Command::decode(Command::AppendBatch(batch()).encode(0)).expect("encoded just now");
    let Some(record::command::Kind::AppendBatch(batch)) = &mut command.kind else {
        panic!("the command is a batch")
    };
    change(batch);
    Command::decode(command.encode_to_vec().into(), 0)
}

#[track_caller]
fn assert_malformed(result: Result<Command, Fault>, expected: Malformed) {
    match result {
        Err(Fault::Malformed(malformed)) => assert_eq!(malformed, expected),
        other => panic!("{other:?} instead of {expected:?}"),
    }
}

#[test]
fn every_command_round_trips() {
    for command in commands() {
        assert_eq!(Command::decode(command.encode(4), 4).expect("well formed"), command);
        // An older binary must stop at every new command, because it would apply it by other rules.
        let logged = record::Command::decode(command.encode(0)).unwrap();
        assert!(logged.feature_level >= FEATURE_LEVEL_BASELINE, "{command:?}");
    }
}

#[test]
fn malformed_commands_about_conditional_events_are_faults() {
    assert_malformed(
        decode_changed(|batch| batch.requests[0].events[0].fire_if = context().encoded().clone()),
        Malformed::ConditionalNow,
    );
    let no_verdict = record::ResolveConditional {
        resolutions: vec![record::Resolution::default()],
        ..record::ResolveConditional::default()
    };
    let kind = Some(record::command::Kind::ResolveConditional(no_verdict));
    let command = record::Command { feature_level: FEATURE_LEVEL, group_id: 0, kind };
    assert_malformed(Command::decode(command.encode_to_vec().into(), 0), Malformed::Resolution);
}

#[test]
fn decoding_does_not_copy_payloads() {
    let entry = Command::AppendBatch(batch()).encode(0);
    let inside = entry.as_ptr_range();
    let Command::AppendBatch(batch) = Command::decode(entry.clone(), 0).expect("well formed") else {
        panic!("the command is a batch")
    };
    for event in batch.requests.iter().flat_map(|request| &request.events) {
        assert!(inside.contains(&event.stored.as_ptr()), "the payload points into the entry");
    }
}

#[test]
fn a_command_of_a_newer_feature_level_is_a_fault_that_names_the_level() {
    // Whatever such a command holds: a replica that skipped it would differ from one that can apply it.
    let known = record::command::Kind::Tick(record::Tick { time_ms: 1 });
    for kind in [None, Some(known)] {
        let command = record::Command { feature_level: 999, group_id: 0, kind };
        let fault = Command::decode(command.encode_to_vec().into(), 0).expect_err("unknown");
        assert!(
            matches!(fault, Fault::UnknownCommand { level_needed: 999, level_supported: FEATURE_LEVEL_MAX }),
            "{fault:?}"
        );
        assert!(fault.to_string().contains("start a release that supports level 999"), "{fault}");
    }
}

#[test]
fn a_command_without_a_known_kind_is_a_fault() {
    let command = record::Command { feature_level: 1, group_id: 0, kind: None };
    assert_malformed(
        Command::decode(command.encode_to_vec().into(), 0),
        Malformed::NoKind { feature_level: 1 },
    );
    assert_malformed(Command::decode(Bytes::new(), 0), Malformed::NoKind { feature_level: 0 });
}

#[test]
fn a_command_of_another_group_is_a_fault() {
    let fault = Command::decode(commands()[1].encode(3), 2).expect_err("foreign");
    assert!(matches!(fault, Fault::ForeignGroup { expected: 2, found: 3 }), "{fault:?}");
}

#[test]
fn damaged_bytes_are_a_fault() {
    let entry = commands()[0].encode(0);
    let fault = Command::decode(entry.slice(..entry.len() - 1), 0).expect_err("cut off");
    assert!(matches!(fault, Fault::Undecodable { .. }), "{fault:?}");
}

#[test]
fn a_settlement_without_group_place_or_verdict_is_refused() {
    let settlement = record::Settlement {
        position: Some(record::Position { commit_position: 3, prepare_position: 1 }),
        verdict: Some(record::settlement::Verdict::Ack(record::Ack {})),
    };
    let whole = record::GroupSettlements {
        group: Some(billing().to_record()),
        settlements: vec![settlement.clone()],
    };
    let read = |groups| Settle::from_record(record::Settle { time_ms: 1, groups: vec![groups] });
    assert!(read(whole.clone()).is_ok());
    assert_eq!(read(record::GroupSettlements { group: None, ..whole.clone() }), Err(Malformed::Group));
    let nowhere = record::Position { commit_position: -1, prepare_position: -1 };
    for damaged in [
        record::Settlement { position: None, ..settlement.clone() },
        record::Settlement { position: Some(nowhere), ..settlement.clone() },
        record::Settlement { verdict: None, ..settlement },
    ] {
        let groups = record::GroupSettlements { settlements: vec![damaged], ..whole.clone() };
        assert_eq!(read(groups), Err(Malformed::Group));
    }
}

#[test]
fn what_no_leader_proposes_is_refused() {
    assert_malformed(
        decode_changed(|batch| batch.time_ms = TIME_MS_MAX + 1),
        Malformed::TimeTooLarge { time_ms: TIME_MS_MAX + 1 },
    );
    assert_malformed(
        decode_changed(|batch| batch.first_event_id = i64::MAX as u64 + 1),
        Malformed::EventIdTooLarge,
    );
    assert_malformed(
        decode_changed(|batch| batch.first_event_id = i64::MAX as u64 - 2),
        Malformed::EventIdTooLarge,
    );
    assert_malformed(
        decode_changed(|batch| batch.requests[0].incarnation = u64::MAX),
        Malformed::EventIdTooLarge,
    );
    assert_malformed(
        decode_changed(|batch| {
            batch.requests[0].events[0].delay_ms = Some(1);
            batch.requests[0].events[0].deliver_at_ms = Some(1);
        }),
        Malformed::DelayAndDeliverAt,
    );
    assert_malformed(
        decode_changed(|batch| batch.requests[1].events[0].ttl_ms = Some(0)),
        Malformed::TtlZero,
    );
    let short = || Some(record::Idempotency::default());
    assert_malformed(
        decode_changed(|batch| batch.requests[0].idempotency = short()),
        Malformed::KeyHashLength,
    );
    assert_malformed(
        decode_changed(|batch| {
            batch.requests[0].idempotency = Some(record::Idempotency {
                key_hash: Bytes::from_static(&[0; 16]),
                ..record::Idempotency::default()
            });
        }),
        Malformed::RequestDigestLength,
    );
    let largest = decode_changed(|batch| batch.first_event_id = i64::MAX as u64 - 3);
    assert!(largest.is_ok(), "the last ids can be used: {largest:?}");
}
