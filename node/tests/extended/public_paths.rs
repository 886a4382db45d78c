//! Programs name these paths, so each one must go on compiling. An item that moves or gets a new name leaves an alias.
//!
//! The compiler is the test. Add paths; never change or remove one.

#![allow(unused_imports)]

mod node {
    use tidemark_node::VERSION as _;
    use tidemark_node::api::admission::Admissions as _;
    use tidemark_node::api::grpc::Services as _;
    use tidemark_node::api::json::{Checker as _, JsonError as _, RESERVED_PREFIX as _, RootKeys as _};
    use tidemark_node::api::limits::Limits as _;
    use tidemark_node::api::outcome::{
        append_rejection as _, barrier as _, fault as _, group_rejection as _, index_rejection as _,
        position as _, time_bucket_kept as _, unavailable as _, with_boundary as _, with_index as _,
        with_observation as _, write_result as _,
    };
    use tidemark_node::api::validate::{
        FirstIdempotency as _, ReadLevel as _, ValidConsumer as _, ValidContext as _, ValidGroup as _,
        ValidLatest as _, ValidParkedRange as _, ValidRead as _, ValidSave as _, ValidSchedulePage as _,
        ValidStream as _, ValidSubscription as _, boundary_definition as _, boundary_of as _,
        commit_position as _, consumer as _, create_group as _, create_index as _, explain_query as _,
        get_events as _, get_latest as _, get_tracking as _, get_write_context as _, group_of as _,
        idempotency_key_hash as _, index_name as _, list_parked as _, list_scheduled as _, parked_range as _,
        read_events as _, request_digest as _, save as _, scheduled_event as _, scheduled_outcome as _,
        subscription as _,
    };
    use tidemark_node::api::{
        Api as _, BackupStream as _, EventStream as _, Parts as _, Readiness as _, ScanBudget as _,
        SubscriptionStream as _,
    };
    use tidemark_node::catalog::{Catalog as _, start as _};
    use tidemark_node::certificates::{Authority as _, CertificateError as _, Issued as _};
    use tidemark_node::cli::bench::fsync::probe as _;
    use tidemark_node::cli::bench::{BenchArgs as _, current_program as _, run as _};
    use tidemark_node::cli::main as _;
    use tidemark_node::cli::processes::{
        Cluster as _, ClusterOptions as _, Host as _, Keep as _, ProcessError as _, Scratch as _,
    };
    use tidemark_node::config::{
        Address as _, AddressError as _, ClusterConfig as _, Config as _, ConfigError as _, Effective as _,
        Engine as _, KEYS as _, Key as _, LimitsConfig as _, LogConfig as _, LogFormat as _, Origin as _,
        PeerTlsConfig as _, RaftConfig as _, SECTIONS as _, Section as _, SequencerConfig as _,
        ServerConfig as _, Sources as _, StorageConfig as _, UnknownEngine as _, reference as _,
    };
    use tidemark_node::leader::conditional::start as _;
    use tidemark_node::leader::features::start as _;
    use tidemark_node::leader::janitor::start as _;
    use tidemark_node::leader::{
        Answer as _, Checker as _, CheckerOptions as _, ClockOptions as _, GroupAnswer as _, GroupWork as _,
        Router as _, Sequencer as _, SequencerOptions as _, SequencerStats as _, Single as _,
        SubmitError as _, Work as _, accept as _, catalog_request as _,
    };
    use tidemark_node::lease_holder::{AcquireError as _, HeldLease as _, LeaseHolder as _, Options as _};
    use tidemark_node::node::{
        Node as _, RestoreError as _, StartError as _, StopReason as _, examine as _, force_new as _,
        restore as _,
    };
    use tidemark_node::relay::{
        ConnectError as _, ConnectOptions as _, MissingStream as _, Options as _, Parts as _, RelayMode as _,
        RelayStates as _, Source as _, start as _,
    };
    use tidemark_node::telemetry::logging::{LoggingError as _, init as _};
    use tidemark_node::telemetry::metrics::{CONTENT_TYPE as _, Metrics as _, Sources as _};
}

mod client {
    use tidemark_client::{
        ApiError as _, Client as _, Consumer as _, Context as _, Criterion as _, Decide as _,
        DecideError as _, Decided as _, Decision as _, Delivery as _, Discovery as _, Error as _,
        EventToSave as _, Facts as _, Found as _, Key as _, LeaderHint as _, LimitKind as _, NOTHING as _,
        NotDone as _, Options as _, Ordered as _, Query as _, Reader as _, Received as _, Retry as _,
        SaveRequest as _, SettleError as _, Settled as _, Subscription as _, Summary as _, UnknownCause as _,
        Value as _, Work as _, Worker as _, any_of as _, criterion as _, event_type as _, tag as _, v1 as _,
        write_id as _,
    };
}

mod proto {
    use tidemark_proto::query_text::{
        QueryTextError as _, QueryTextErrorKind as _, TEXT_BYTES_MAX as _, criterion_text as _,
        parse_field as _, parse_query as _, query_text as _,
    };
    use tidemark_proto::{
        ApiError as _, ERROR_DOMAIN as _, FILE_DESCRIPTOR_SET as _, INCARNATION_KEY as _, LeaderHint as _,
        LimitKind as _, MIN_FREE_BYTES_LIMIT as _, Retry as _, UnknownCause as _, peer as _, record as _,
        v1 as _, with_causes as _,
    };
}

mod raft {
    use tidemark_raft::backup::{
        Damage as _, Encoder as _, FORMAT_VERSION as _, Header as _, ReadError as _, Reader as _,
        RestoreError as _, Restored as _, Target as _, restore as _,
    };
    use tidemark_raft::clocks::{Clocks as _, READING_AGE_MAX as _, ROUND_TRIP_MAX as _};
    use tidemark_raft::environment::{
        Clock as _, Environment as _, Executor as _, Random as _, SupervisedRuntime as _, Supervisor as _,
        SystemClock as _, SystemRandom as _, TokioExecutor as _,
    };
    use tidemark_raft::error::{BarrierError as _, ChangeError as _, ProposeError as _, StartError as _};
    use tidemark_raft::examination::{Database as _, Examination as _, Log as _, Problem as _, examine as _};
    use tidemark_raft::log::{
        APPEND_BODY_BYTES as _, Action as _, BlockingWork as _, CACHE_BYTES as _, Clock as _, Damage as _,
        Driver as _, Error as _, InspectedRecord as _, Inspection as _, Kind as _, LogHandle as _,
        LogIdentity as _, LogReader as _, Options as _, SEGMENT_BYTES as _, SEGMENT_BYTES_MIN as _,
        SYNC_BOUNDS_US as _, SegmentLog as _, SpawnTask as _, Stats as _, SyncTimes as _, inspect as _,
    };
    use tidemark_raft::network::grpc::{
        GrpcOptions as _, GrpcService as _, GrpcTransport as _, PeerIdentity as _, server as _,
    };
    use tidemark_raft::network::listener::{Bounds as _, Connection as _, Listener as _};
    use tidemark_raft::network::service::{Asked as _, Contacts as _, Upcalls as _};
    use tidemark_raft::network::socket::incoming as _;
    use tidemark_raft::network::tls::{CertificateError as _, Certificates as _, Pem as _};
    use tidemark_raft::network::{
        Lane as _, Peer as _, PeerAddress as _, PeerError as _, StoreId as _, Stores as _, Stream as _,
        Transport as _,
    };
    use tidemark_raft::snapshot::{BlockError as _, Options as _, Pace as _, SnapshotData as _, Source as _};
    use tidemark_raft::space::{
        Admission as _, Options as _, Refusal as _, Reserve as _, Space as _, has_room as _, monitor as _,
    };
    use tidemark_raft::types::{
        Applied as _, CommittedLeaderId as _, EncodedCommand as _, Entry as _, LeaderId as _, LogId as _,
        Member as _, Membership as _, NodeId as _, Payload as _, StoredMembership as _, Types as _,
        Vote as _,
    };
    use tidemark_raft::vfs::{
        Access as _, Content as _, Operation as _, OperationCounts as _, RealVfs as _, SimulatedDisk as _,
        SimulatedVfs as _, Survivors as _, Vfs as _, VfsFile as _, VfsLock as _, read_exact_at as _,
        read_whole as _,
    };
    use tidemark_raft::wake_ups::Listener as _;
    use tidemark_raft::{
        Activity as _, Digests as _, Forced as _, Handle as _, Identity as _, Leadership as _,
        MemberChange as _, MemberStatus as _, Options as _, Progress as _, Proposal as _, Retention as _,
        Role as _, SKIPPED_EVENT_IDS as _, SimulatedRuntime as _, Status as _, Timing as _,
        TokioRuntime as _, cluster_id as _, force_new as _, log_id_from_record as _, log_id_to_record as _,
        start as _,
    };
}

mod state_machine {
    use tidemark_state_machine::boundary::{
        Boundary as _, BoundaryState as _, DESCRIPTION_BYTES_MAX as _, Erasure as _,
        IDEMPOTENCY_RETENTION_MS_DEFAULT as _, IDEMPOTENCY_RETENTION_MS_MAX as _, NAME_BYTES_MAX as _,
        TIME_BUCKET_MS_MAX as _, is_valid_name as _,
    };
    use tidemark_state_machine::catalog::{
        ADMIN_BOUNDARY as _, CatalogEvent as _, Life as _, MalformedCatalogEvent as _, NAME_ATTRIBUTE as _,
        admin_hash as _,
    };
    use tidemark_state_machine::chunk::{Chunk as _, ChunkBuilder as _, StateMachine as _};
    use tidemark_state_machine::command::{
        AcquireLease as _, AdvanceFloors as _, AppendBatch as _, AppendRequest as _, Bootstrap as _,
        BoundaryDefinition as _, ChangeGroups as _, ChangeScheduled as _, Command as _, CommitPositions as _,
        CreateBoundary as _, CreateGroup as _, CreateIndex as _, DeleteGroup as _, Digest as _,
        DropIndex as _, Due as _, EraseBoundary as _, EventToAppend as _, FEATURE_LEVEL as _,
        FEATURE_LEVEL_AGREED as _, FEATURE_LEVEL_COMMON as _, FEATURE_LEVEL_CONDITIONAL as _,
        FEATURE_LEVEL_CONTEXTS as _, FEATURE_LEVEL_FIRST as _, FEATURE_LEVEL_GROUPS as _,
        FEATURE_LEVEL_INCARNATIONS as _, FEATURE_LEVEL_LEASES as _, FEATURE_LEVEL_MEMBERS as _,
        FEATURE_LEVEL_POSITIONS as _, FEATURE_LEVEL_SCHEDULES as _, FireOrDrop as _, FloorAdvance as _,
        GiveNodeIds as _, GroupChange as _, GroupSettlements as _, IMPORTED_ID_MAX as _, Idempotency as _,
        ImportRows as _, ParkedRange as _, PositionCommit as _, RaiseFeatureLevel as _, ReleaseLease as _,
        RemoveSettled as _, RenewLeases as _, Resolution as _, ResolveConditional as _, Retention as _,
        ScheduledEvent as _, Settle as _, Settlement as _, Sweep as _, TIME_MS_MAX as _, Tick as _,
        Tracking as _, Verdict as _, feature_level as _,
    };
    use tidemark_state_machine::conditional::due::{
        DueEvents as _, EVENTS_MAX as _, due_events as _, longest_due_ms as _, look_from as _,
        request_of as _, verdict as _,
    };
    use tidemark_state_machine::conditional::{
        ConditionalEvent as _, DroppedEvent as _, PendingEvent as _, PendingPage as _,
        conditional_event as _, is_pending as _, read_pending as _,
    };
    use tidemark_state_machine::context::{
        CheckedHistory as _, Observation as _, WriteContext as _, position_from_record as _,
        position_to_record as _, query_from_record as _, query_to_record as _,
    };
    use tidemark_state_machine::counters::{Counters as _, counters as _, total as _};
    use tidemark_state_machine::digest::{
        DigestBuilder as _, PartsHasher as _, StateDigest as _, digest as _,
    };
    use tidemark_state_machine::fault::{Fault as _, Malformed as _};
    use tidemark_state_machine::first_format::{
        is_first_format as _, recorded_save as _, remembers_keys as _,
    };
    use tidemark_state_machine::group::definition::{
        ACK_TIMEOUT_MS_MAX as _, ACK_TIMEOUT_MS_MIN as _, ATTEMPTS_MAX as _, BACKOFF_MS_MAX as _,
        GroupDefinition as _, GroupDefinitionError as _, IN_FLIGHT_MAX as _, Ordering as _,
        QUERY_BYTES_MAX as _,
    };
    use tidemark_state_machine::group::{
        GROUPS_MAX as _, Group as _, GroupDefinition as _, GroupLife as _, GroupPage as _,
        GroupProgress as _, PARKED_MAX as _, Parked as _, ParkedPage as _, REASON_BYTES_MAX as _, Retry as _,
        SETTLED_MAX as _, SettledPage as _, SettledRange as _, Unfinished as _, group as _, groups as _,
        parked as _, progress as _, removable as _, retries as _, retries_due as _, settled as _,
        unfinished as _,
    };
    use tidemark_state_machine::index::definition::{
        ATTRIBUTES_MAX as _, CONDITIONS_MAX as _, CREATED_MAX as _, DefinitionError as _, FIELDS_MAX as _,
        IndexDefinition as _, IndexField as _, ValueType as _,
    };
    use tidemark_state_machine::index::encoding::{decode as _, encode as _};
    use tidemark_state_machine::index::fill::{Built as _, Filler as _, built as _};
    use tidemark_state_machine::index::{
        BoundaryIndexes as _, CreatedIndex as _, IndexDefinition as _, IndexField as _, Named as _,
        ValueType as _, attribute_index_name as _, type_index_name as _,
    };
    use tidemark_state_machine::lease::{
        DURATION_MS_MAX as _, DURATION_MS_MIN as _, Fence as _, Holder as _, LEASES_MAX as _, Lease as _,
        LeaseKind as _, LeaseName as _, LeaseView as _, NAME_BYTES_MAX as _, lease as _, leases as _,
    };
    use tidemark_state_machine::outcome::{
        AcquireLeaseOutcome as _, AppendOutcome as _, AppendRejection as _, CatalogRejection as _,
        ChangeScheduledOutcome as _, CreateGroupOutcome as _, CreateIndexOutcome as _, DELAY_MS_MAX as _,
        DeleteGroupOutcome as _, DropIndexOutcome as _, EraseOutcome as _, FloorOutcome as _,
        GroupRejection as _, GroupSettled as _, ImportOutcome as _, ImportRejection as _,
        IndexRejection as _, LeaseRejection as _, Outcome as _, ParkedOutcome as _, PositionOutcome as _,
        PositionRejection as _, RemoveSettledOutcome as _, ResolutionOutcome as _, ScheduleRejection as _,
        SettleOutcome as _, SettleRejection as _, WrittenEvents as _,
    };
    use tidemark_state_machine::positions::{
        CommittedPosition as _, PositionReader as _, all_committed as _, committed as _,
        is_of_subscriber as _,
    };
    use tidemark_state_machine::query::decimal::Decimal as _;
    use tidemark_state_machine::query::fields::{
        Fields as _, LazyFields as _, STORE_PREFIX as _, StoreField as _,
    };
    use tidemark_state_machine::query::matcher::Matcher as _;
    use tidemark_state_machine::query::value::{Operand as _, Value as _};
    use tidemark_state_machine::query::{
        Criterion as _, Decimal as _, Fields as _, LazyFields as _, Matcher as _, Operand as _,
        Operator as _, Query as _, QueryError as _, Tag as _, Value as _, civil_date as _,
    };
    use tidemark_state_machine::read::{
        Asked as _, Beginnings as _, BoundaryPage as _, Budget as _, CriterionExplanation as _,
        HistoryCheck as _, HistoryView as _, Latest as _, Page as _, PageRequest as _, Rows as _,
        Unlimited as _, Way as _, applied as _, boundaries as _, boundary as _, boundary_by_name as _,
        check_history as _, clock_ms as _, explain as _, feature_level as _, fields_to_index as _, last as _,
        last_event_id as _, latest_match as _, latest_matches as _, membership as _, read_events as _,
        read_scheduled as _, recorded_save as _, tracked_position as _, write_context as _,
    };
    use tidemark_state_machine::schedule::{NextMoments as _, Passed as _, due_between as _};
    use tidemark_state_machine::stored_event::{Event as _, PassedOn as _};
    use tidemark_state_machine::write_id::{InvalidWriteId as _, WriteId as _};
    use tidemark_state_machine::{
        AcquireLeaseOutcome as _, AppendOutcome as _, AppendRejection as _, Boundary as _,
        BoundaryState as _, CatalogRejection as _, ChangeScheduledOutcome as _, CheckedHistory as _,
        Chunk as _, ChunkBuilder as _, Command as _, CommittedPosition as _, ConditionalEvent as _,
        CreateGroupOutcome as _, CreateIndexOutcome as _, DeleteGroupOutcome as _, DropIndexOutcome as _,
        EraseOutcome as _, Event as _, Fault as _, Fence as _, FloorOutcome as _, Group as _,
        GroupDefinition as _, GroupLife as _, GroupProgress as _, GroupRejection as _, GroupSettled as _,
        Holder as _, ImportOutcome as _, ImportRejection as _, IndexDefinition as _, IndexField as _,
        IndexRejection as _, Lease as _, LeaseName as _, LeaseRejection as _, Observation as _, Outcome as _,
        ParkedOutcome as _, PositionOutcome as _, PositionReader as _, PositionRejection as _,
        RecordedSave as _, RemoveSettledOutcome as _, ResolutionOutcome as _, ScheduleRejection as _,
        SettleOutcome as _, SettleRejection as _, StateDigest as _, StateMachine as _, ValueType as _,
        WriteContext as _, WriteId as _, seeded as _,
    };
}

mod storage {
    use tidemark_storage::contract::{
        Batch as _, BulkLoad as _, Db as _, Direction as _, Durability as _, Engine as _,
        FailureListener as _, KeyRange as _, Rows as _, Snapshot as _, Visit as _, Write as _,
    };
    use tidemark_storage::engines::{
        EngineOptions as _, Mode as _, available as _, by_name as _, by_name_with_open_files as _,
        default_engine as _,
    };
    use tidemark_storage::error::{
        Damage as _, Error as _, ErrorKind as _, Result as _, Source as _, Usage as _, uninterrupted as _,
    };
    use tidemark_storage::event_repository::{
        ClockMs as _, decode_clock as _, decode_last_id as _, decode_u64 as _, encode_clock as _,
        encode_last_id as _, encode_u64 as _, read_clock as _, read_last_id as _,
    };
    use tidemark_storage::key::{
        BoundaryHash as _, Bucket as _, EVENT_KEY_LENGTH as _, EventId as _, EventKey as _, Position as _,
        boundary_lower as _, boundary_range as _, boundary_upper as _, bucket_due as _, bucket_lower as _,
        bucket_now as _, due_range as _, due_upper as _, position_lower as _, position_upper as _,
    };
    use tidemark_storage::model::{ModelDisk as _, ModelEngine as _, NAME as _};
    use tidemark_storage::overlay::{Base as _, Overlay as _, Read as _};
    #[cfg(feature = "rocksdb")]
    use tidemark_storage::rocksdb::{NAME as _, RocksDbEngine as _};
    use tidemark_storage::space::{Shortage as _, free_bytes as _, is_full as _};
    #[cfg(feature = "sqlite")]
    use tidemark_storage::sqlite::{NAME as _, SqliteEngine as _};
    use tidemark_storage::tables::{
        BOUNDARIES as _, CONDITIONAL_EVENTS as _, CONSUMER_GROUPS as _, COUNTERS as _, ConditionalKey as _,
        EVENTS as _, EXPIRY as _, Expiring as _, FORMAT_VERSION as _, GroupPlace as _, GroupRow as _,
        IDEMPOTENCY as _, IDEMPOTENCY_KEY_LENGTH as _, INDEX_ENTRIES as _, INDEXES as _, IdempotencyKey as _,
        KEY_HASH_LENGTH as _, LEASES as _, METADATA as _, OLDEST_FORMAT_VERSION as _,
        PHYSICAL_KEY_LENGTH as _, POSITION_LENGTH as _, POSITIONS as _, SCHEDULE as _, TABLES as _,
        TABLES_OF_BOUNDARY as _, TRACKING as _, WRITE_CONTEXTS as _, behind as _, boundary_key as _,
        boundary_range as _, check_format as _, clock_key as _, conditional_key as _, counters_key as _,
        decode_position as _, encode_position as _, event_expiry_from as _, event_key as _, expiry_key as _,
        expiry_removed_key as _, feature_level_key as _, format_key as _, format_row as _, group_key as _,
        group_place_key as _, group_places_range as _, group_progress_key as _, groups_range as _,
        idempotency_expiry_from as _, idempotency_key as _, idempotency_keys as _, indexes_key as _,
        is_local as _, is_looked_for_in_vain as _, is_uuid_v7 as _, last_id_key as _, last_node_id_key as _,
        lease_key as _, lease_time_key as _, local_indexes_key as _, local_key as _, local_range as _,
        metadata_key as _, outcome_expiry_from as _, parse_boundary_key as _, parse_conditional_key as _,
        parse_event_key as _, parse_expiry_key as _, parse_group_key as _, parse_group_place as _,
        parse_group_row as _, parse_idempotency_key as _, parse_idempotency_keys as _, parse_lease_key as _,
        parse_pending_key as _, parse_position_key as _, parse_schedule_key as _, pending_from as _,
        pending_key as _, position_key as _, prefix_range as _, prefixed as _, put_event_key as _,
        put_idempotency_key as _, raft_applied_key as _, raft_membership_key as _, schedule_behind as _,
        schedule_key as _, schedule_range as _, table_end as _, table_range as _, tracking_key as _,
        wait_expiry_from as _, write_contexts_key as _,
    };
    use tidemark_storage::{
        Batch as _, BoundaryHash as _, Bucket as _, Db as _, Direction as _, Durability as _, Engine as _,
        EngineOptions as _, Error as _, ErrorKind as _, EventId as _, EventKey as _, KeyRange as _,
        Mode as _, Overlay as _, Position as _, Read as _, Result as _, Rows as _, Snapshot as _, Visit as _,
        Write as _, available as _, by_name as _, default_engine as _,
    };
}

#[test]
fn messages_that_gained_a_list_can_still_be_keys() {
    let response = tidemark_proto::v1::GetServerInfoResponse::default;
    assert_eq!(std::collections::HashSet::from([response(), response()]).len(), 1);
    let request = tidemark_proto::v1::ListScheduledRequest::default;
    assert_eq!(std::collections::HashSet::from([request(), request()]).len(), 1);
}
