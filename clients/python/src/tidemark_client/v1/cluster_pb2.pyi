from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class NodeState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_STATE_UNSPECIFIED: _ClassVar[NodeState]
    NODE_STATE_SERVING: _ClassVar[NodeState]
    NODE_STATE_NO_LEADER: _ClassVar[NodeState]
    NODE_STATE_RECOVERING: _ClassVar[NodeState]
    NODE_STATE_STOPPING: _ClassVar[NodeState]

class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ROLE_UNSPECIFIED: _ClassVar[Role]
    ROLE_LEADER: _ClassVar[Role]
    ROLE_FOLLOWER: _ClassVar[Role]
    ROLE_CANDIDATE: _ClassVar[Role]
    ROLE_LEARNER: _ClassVar[Role]

class ArchiveState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ARCHIVE_STATE_UNSPECIFIED: _ClassVar[ArchiveState]
    ARCHIVE_STATE_STARTED: _ClassVar[ArchiveState]
    ARCHIVE_STATE_STOPPED: _ClassVar[ArchiveState]
    ARCHIVE_STATE_SUPERSEDED: _ClassVar[ArchiveState]
NODE_STATE_UNSPECIFIED: NodeState
NODE_STATE_SERVING: NodeState
NODE_STATE_NO_LEADER: NodeState
NODE_STATE_RECOVERING: NodeState
NODE_STATE_STOPPING: NodeState
ROLE_UNSPECIFIED: Role
ROLE_LEADER: Role
ROLE_FOLLOWER: Role
ROLE_CANDIDATE: Role
ROLE_LEARNER: Role
ARCHIVE_STATE_UNSPECIFIED: ArchiveState
ARCHIVE_STATE_STARTED: ArchiveState
ARCHIVE_STATE_STOPPED: ArchiveState
ARCHIVE_STATE_SUPERSEDED: ArchiveState

class ScrubRequest(_message.Message):
    __slots__ = ("full",)
    FULL_FIELD_NUMBER: _ClassVar[int]
    full: bool
    def __init__(self, full: _Optional[bool] = ...) -> None: ...

class ScrubResponse(_message.Message):
    __slots__ = ("scrub_id",)
    SCRUB_ID_FIELD_NUMBER: _ClassVar[int]
    scrub_id: int
    def __init__(self, scrub_id: _Optional[int] = ...) -> None: ...

class ChangeMembersRequest(_message.Message):
    __slots__ = ("add", "promote", "remove", "replace", "transfer")
    ADD_FIELD_NUMBER: _ClassVar[int]
    PROMOTE_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    TRANSFER_FIELD_NUMBER: _ClassVar[int]
    add: AddMember
    promote: PromoteMember
    remove: RemoveMember
    replace: ReplaceMember
    transfer: TransferLeadership
    def __init__(self, add: _Optional[_Union[AddMember, _Mapping]] = ..., promote: _Optional[_Union[PromoteMember, _Mapping]] = ..., remove: _Optional[_Union[RemoveMember, _Mapping]] = ..., replace: _Optional[_Union[ReplaceMember, _Mapping]] = ..., transfer: _Optional[_Union[TransferLeadership, _Mapping]] = ...) -> None: ...

class ChangeMembersResponse(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class AddMember(_message.Message):
    __slots__ = ("peer_address", "store_id", "stays_learner", "moved_id")
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    STAYS_LEARNER_FIELD_NUMBER: _ClassVar[int]
    MOVED_ID_FIELD_NUMBER: _ClassVar[int]
    peer_address: str
    store_id: bytes
    stays_learner: bool
    moved_id: int
    def __init__(self, peer_address: _Optional[str] = ..., store_id: _Optional[bytes] = ..., stays_learner: _Optional[bool] = ..., moved_id: _Optional[int] = ...) -> None: ...

class PromoteMember(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class RemoveMember(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class ReplaceMember(_message.Message):
    __slots__ = ("node_id", "successor_id")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    successor_id: int
    def __init__(self, node_id: _Optional[int] = ..., successor_id: _Optional[int] = ...) -> None: ...

class TransferLeadership(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class GetClusterInfoRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetClusterInfoResponse(_message.Message):
    __slots__ = ("cluster_id", "group_id", "node_id", "leader_id", "term", "members", "max_clock_offset_ms", "feature_level", "cluster_identity", "scrub_wanted", "scrub_finished", "archive")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    MAX_CLOCK_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_IDENTITY_FIELD_NUMBER: _ClassVar[int]
    SCRUB_WANTED_FIELD_NUMBER: _ClassVar[int]
    SCRUB_FINISHED_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: bytes
    group_id: int
    node_id: int
    leader_id: int
    term: int
    members: _containers.RepeatedCompositeFieldContainer[MemberInfo]
    max_clock_offset_ms: int
    feature_level: int
    cluster_identity: str
    scrub_wanted: int
    scrub_finished: int
    archive: ArchiveStatus
    def __init__(self, cluster_id: _Optional[bytes] = ..., group_id: _Optional[int] = ..., node_id: _Optional[int] = ..., leader_id: _Optional[int] = ..., term: _Optional[int] = ..., members: _Optional[_Iterable[_Union[MemberInfo, _Mapping]]] = ..., max_clock_offset_ms: _Optional[int] = ..., feature_level: _Optional[int] = ..., cluster_identity: _Optional[str] = ..., scrub_wanted: _Optional[int] = ..., scrub_finished: _Optional[int] = ..., archive: _Optional[_Union[ArchiveStatus, _Mapping]] = ...) -> None: ...

class GetNodeStateRequest(_message.Message):
    __slots__ = ("check_schedule",)
    CHECK_SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    check_schedule: bool
    def __init__(self, check_schedule: _Optional[bool] = ...) -> None: ...

class GetNodeStateResponse(_message.Message):
    __slots__ = ("node_id", "state", "quorum_contact_ms", "wall_clock_ms", "undecided_ms")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    QUORUM_CONTACT_MS_FIELD_NUMBER: _ClassVar[int]
    WALL_CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    UNDECIDED_MS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    state: NodeState
    quorum_contact_ms: int
    wall_clock_ms: int
    undecided_ms: int
    def __init__(self, node_id: _Optional[int] = ..., state: _Optional[_Union[NodeState, str]] = ..., quorum_contact_ms: _Optional[int] = ..., wall_clock_ms: _Optional[int] = ..., undecided_ms: _Optional[int] = ...) -> None: ...

class MemberInfo(_message.Message):
    __slots__ = ("node_id", "peer_address", "client_address", "voter", "reachable", "problem", "role", "version", "engine", "term", "last_log_index", "committed_index", "applied_index", "durable_applied_index", "first_log_index", "log_bytes", "database_bytes", "last_event_id", "clock_ms", "uptime_ms", "lag_entries", "fsync_p50_us", "fsync_p99_us", "nats_problem", "becomes_voter", "store_id", "clock_offset_ms", "stamp_offset_ms", "feature_level", "free_bytes", "min_free_bytes", "costly_conditions", "disk_bytes", "certificate_expires_at_ms", "peer_certificate_expires_at_ms", "disk_problem", "scrubbed", "scrub_activity", "draining", "removal_waits_for_clock", "archive_configured", "archive_problem", "archive_held_bytes", "boundaries_with_unknown_names", "indexed_percent", "operations", "snapshot_needs_bytes", "commit_wait_ms", "abstained_ms_ago", "replication", "forwarding_stalled_ms_ago", "old_committed_index", "serves_if_superseded", "filling_quotas")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    REACHABLE_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ENGINE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    DURABLE_APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    FIRST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    LOG_BYTES_FIELD_NUMBER: _ClassVar[int]
    DATABASE_BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    UPTIME_MS_FIELD_NUMBER: _ClassVar[int]
    LAG_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    FSYNC_P50_US_FIELD_NUMBER: _ClassVar[int]
    FSYNC_P99_US_FIELD_NUMBER: _ClassVar[int]
    NATS_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    BECOMES_VOTER_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    CLOCK_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    STAMP_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MIN_FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    COSTLY_CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    DISK_BYTES_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    PEER_CERTIFICATE_EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    DISK_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    SCRUBBED_FIELD_NUMBER: _ClassVar[int]
    SCRUB_ACTIVITY_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    REMOVAL_WAITS_FOR_CLOCK_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_CONFIGURED_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_HELD_BYTES_FIELD_NUMBER: _ClassVar[int]
    BOUNDARIES_WITH_UNKNOWN_NAMES_FIELD_NUMBER: _ClassVar[int]
    INDEXED_PERCENT_FIELD_NUMBER: _ClassVar[int]
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_NEEDS_BYTES_FIELD_NUMBER: _ClassVar[int]
    COMMIT_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    ABSTAINED_MS_AGO_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_FIELD_NUMBER: _ClassVar[int]
    FORWARDING_STALLED_MS_AGO_FIELD_NUMBER: _ClassVar[int]
    OLD_COMMITTED_INDEX_FIELD_NUMBER: _ClassVar[int]
    SERVES_IF_SUPERSEDED_FIELD_NUMBER: _ClassVar[int]
    FILLING_QUOTAS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    peer_address: str
    client_address: str
    voter: bool
    reachable: bool
    problem: str
    role: Role
    version: str
    engine: str
    term: int
    last_log_index: int
    committed_index: int
    applied_index: int
    durable_applied_index: int
    first_log_index: int
    log_bytes: int
    database_bytes: int
    last_event_id: int
    clock_ms: int
    uptime_ms: int
    lag_entries: int
    fsync_p50_us: int
    fsync_p99_us: int
    nats_problem: str
    becomes_voter: bool
    store_id: bytes
    clock_offset_ms: int
    stamp_offset_ms: int
    feature_level: int
    free_bytes: int
    min_free_bytes: int
    costly_conditions: _containers.RepeatedCompositeFieldContainer[CostlyCondition]
    disk_bytes: int
    certificate_expires_at_ms: int
    peer_certificate_expires_at_ms: int
    disk_problem: str
    scrubbed: int
    scrub_activity: str
    draining: bool
    removal_waits_for_clock: bool
    archive_configured: bool
    archive_problem: str
    archive_held_bytes: int
    boundaries_with_unknown_names: _containers.RepeatedScalarFieldContainer[str]
    indexed_percent: int
    operations: _containers.RepeatedCompositeFieldContainer[Operation]
    snapshot_needs_bytes: int
    commit_wait_ms: int
    abstained_ms_ago: int
    replication: Replication
    forwarding_stalled_ms_ago: int
    old_committed_index: int
    serves_if_superseded: bool
    filling_quotas: _containers.RepeatedCompositeFieldContainer[QuotaUse]
    def __init__(self, node_id: _Optional[int] = ..., peer_address: _Optional[str] = ..., client_address: _Optional[str] = ..., voter: _Optional[bool] = ..., reachable: _Optional[bool] = ..., problem: _Optional[str] = ..., role: _Optional[_Union[Role, str]] = ..., version: _Optional[str] = ..., engine: _Optional[str] = ..., term: _Optional[int] = ..., last_log_index: _Optional[int] = ..., committed_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., durable_applied_index: _Optional[int] = ..., first_log_index: _Optional[int] = ..., log_bytes: _Optional[int] = ..., database_bytes: _Optional[int] = ..., last_event_id: _Optional[int] = ..., clock_ms: _Optional[int] = ..., uptime_ms: _Optional[int] = ..., lag_entries: _Optional[int] = ..., fsync_p50_us: _Optional[int] = ..., fsync_p99_us: _Optional[int] = ..., nats_problem: _Optional[str] = ..., becomes_voter: _Optional[bool] = ..., store_id: _Optional[bytes] = ..., clock_offset_ms: _Optional[int] = ..., stamp_offset_ms: _Optional[int] = ..., feature_level: _Optional[int] = ..., free_bytes: _Optional[int] = ..., min_free_bytes: _Optional[int] = ..., costly_conditions: _Optional[_Iterable[_Union[CostlyCondition, _Mapping]]] = ..., disk_bytes: _Optional[int] = ..., certificate_expires_at_ms: _Optional[int] = ..., peer_certificate_expires_at_ms: _Optional[int] = ..., disk_problem: _Optional[str] = ..., scrubbed: _Optional[int] = ..., scrub_activity: _Optional[str] = ..., draining: _Optional[bool] = ..., removal_waits_for_clock: _Optional[bool] = ..., archive_configured: _Optional[bool] = ..., archive_problem: _Optional[str] = ..., archive_held_bytes: _Optional[int] = ..., boundaries_with_unknown_names: _Optional[_Iterable[str]] = ..., indexed_percent: _Optional[int] = ..., operations: _Optional[_Iterable[_Union[Operation, _Mapping]]] = ..., snapshot_needs_bytes: _Optional[int] = ..., commit_wait_ms: _Optional[int] = ..., abstained_ms_ago: _Optional[int] = ..., replication: _Optional[_Union[Replication, _Mapping]] = ..., forwarding_stalled_ms_ago: _Optional[int] = ..., old_committed_index: _Optional[int] = ..., serves_if_superseded: _Optional[bool] = ..., filling_quotas: _Optional[_Iterable[_Union[QuotaUse, _Mapping]]] = ...) -> None: ...

class QuotaUse(_message.Message):
    __slots__ = ("boundary", "used_bytes", "allowed_bytes")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    ALLOWED_BYTES_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    used_bytes: int
    allowed_bytes: int
    def __init__(self, boundary: _Optional[str] = ..., used_bytes: _Optional[int] = ..., allowed_bytes: _Optional[int] = ...) -> None: ...

class Replication(_message.Message):
    __slots__ = ("wait_ms", "apply_wait_ms", "silent_ms", "bytes_per_second", "is_disk_busy", "error", "is_refused", "has_lost_entries")
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    APPLY_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    SILENT_MS_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    IS_DISK_BUSY_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    IS_REFUSED_FIELD_NUMBER: _ClassVar[int]
    HAS_LOST_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    wait_ms: int
    apply_wait_ms: int
    silent_ms: int
    bytes_per_second: int
    is_disk_busy: bool
    error: str
    is_refused: bool
    has_lost_entries: bool
    def __init__(self, wait_ms: _Optional[int] = ..., apply_wait_ms: _Optional[int] = ..., silent_ms: _Optional[int] = ..., bytes_per_second: _Optional[int] = ..., is_disk_busy: _Optional[bool] = ..., error: _Optional[str] = ..., is_refused: _Optional[bool] = ..., has_lost_entries: _Optional[bool] = ...) -> None: ...

class Operation(_message.Message):
    __slots__ = ("what", "percent", "left_ms")
    WHAT_FIELD_NUMBER: _ClassVar[int]
    PERCENT_FIELD_NUMBER: _ClassVar[int]
    LEFT_MS_FIELD_NUMBER: _ClassVar[int]
    what: str
    percent: int
    left_ms: int
    def __init__(self, what: _Optional[str] = ..., percent: _Optional[int] = ..., left_ms: _Optional[int] = ...) -> None: ...

class CostlyCondition(_message.Message):
    __slots__ = ("boundary", "fields", "budget_percent")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    BUDGET_PERCENT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    fields: _containers.RepeatedScalarFieldContainer[str]
    budget_percent: int
    def __init__(self, boundary: _Optional[str] = ..., fields: _Optional[_Iterable[str]] = ..., budget_percent: _Optional[int] = ...) -> None: ...

class CompareReplicasRequest(_message.Message):
    __slots__ = ("timeout_ms",)
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    timeout_ms: int
    def __init__(self, timeout_ms: _Optional[int] = ...) -> None: ...

class CompareReplicasResponse(_message.Message):
    __slots__ = ("equal", "replicas")
    EQUAL_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    equal: bool
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaDigest]
    def __init__(self, equal: _Optional[bool] = ..., replicas: _Optional[_Iterable[_Union[ReplicaDigest, _Mapping]]] = ...) -> None: ...

class ReplicaDigest(_message.Message):
    __slots__ = ("node_id", "digest", "applied_index", "row_count", "problem")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    ROW_COUNT_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    digest: bytes
    applied_index: int
    row_count: int
    problem: str
    def __init__(self, node_id: _Optional[int] = ..., digest: _Optional[bytes] = ..., applied_index: _Optional[int] = ..., row_count: _Optional[int] = ..., problem: _Optional[str] = ...) -> None: ...

class GetActivityRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetActivityResponse(_message.Message):
    __slots__ = ("minutes", "missing_node_ids", "boundaries", "members")
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    MISSING_NODE_IDS_FIELD_NUMBER: _ClassVar[int]
    BOUNDARIES_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    minutes: _containers.RepeatedCompositeFieldContainer[ActivityMinute]
    missing_node_ids: _containers.RepeatedScalarFieldContainer[int]
    boundaries: _containers.RepeatedCompositeFieldContainer[BoundaryActivity]
    members: _containers.RepeatedCompositeFieldContainer[MemberUsage]
    def __init__(self, minutes: _Optional[_Iterable[_Union[ActivityMinute, _Mapping]]] = ..., missing_node_ids: _Optional[_Iterable[int]] = ..., boundaries: _Optional[_Iterable[_Union[BoundaryActivity, _Mapping]]] = ..., members: _Optional[_Iterable[_Union[MemberUsage, _Mapping]]] = ...) -> None: ...

class BoundaryActivity(_message.Message):
    __slots__ = ("boundary", "events_per_minute")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EVENTS_PER_MINUTE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    events_per_minute: int
    def __init__(self, boundary: _Optional[str] = ..., events_per_minute: _Optional[int] = ...) -> None: ...

class MemberUsage(_message.Message):
    __slots__ = ("node_id", "memory_bytes", "processor_ms", "elapsed_ms")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    PROCESSOR_MS_FIELD_NUMBER: _ClassVar[int]
    ELAPSED_MS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    memory_bytes: int
    processor_ms: int
    elapsed_ms: int
    def __init__(self, node_id: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., processor_ms: _Optional[int] = ..., elapsed_ms: _Optional[int] = ...) -> None: ...

class ActivityMinute(_message.Message):
    __slots__ = ("start_ms", "saves", "conflicts", "latency_p99_us")
    START_MS_FIELD_NUMBER: _ClassVar[int]
    SAVES_FIELD_NUMBER: _ClassVar[int]
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    LATENCY_P99_US_FIELD_NUMBER: _ClassVar[int]
    start_ms: int
    saves: int
    conflicts: int
    latency_p99_us: int
    def __init__(self, start_ms: _Optional[int] = ..., saves: _Optional[int] = ..., conflicts: _Optional[int] = ..., latency_p99_us: _Optional[int] = ...) -> None: ...

class DrainRequest(_message.Message):
    __slots__ = ("node_id", "undo")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    undo: bool
    def __init__(self, node_id: _Optional[int] = ..., undo: _Optional[bool] = ...) -> None: ...

class DrainResponse(_message.Message):
    __slots__ = ("waiting_for",)
    WAITING_FOR_FIELD_NUMBER: _ClassVar[int]
    waiting_for: str
    def __init__(self, waiting_for: _Optional[str] = ...) -> None: ...

class ListConnectionsRequest(_message.Message):
    __slots__ = ("node_id", "from_id", "count")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_ID_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    from_id: int
    count: int
    def __init__(self, node_id: _Optional[int] = ..., from_id: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class ListConnectionsResponse(_message.Message):
    __slots__ = ("connections", "next_id")
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_ID_FIELD_NUMBER: _ClassVar[int]
    connections: _containers.RepeatedCompositeFieldContainer[ClientConnection]
    next_id: int
    def __init__(self, connections: _Optional[_Iterable[_Union[ClientConnection, _Mapping]]] = ..., next_id: _Optional[int] = ...) -> None: ...

class ClientConnection(_message.Message):
    __slots__ = ("id", "address", "encrypted", "user", "user_agent", "age_ms", "calls", "readers")
    ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    USER_AGENT_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    CALLS_FIELD_NUMBER: _ClassVar[int]
    READERS_FIELD_NUMBER: _ClassVar[int]
    id: int
    address: str
    encrypted: bool
    user: str
    user_agent: str
    age_ms: int
    calls: int
    readers: _containers.RepeatedCompositeFieldContainer[ConnectedReader]
    def __init__(self, id: _Optional[int] = ..., address: _Optional[str] = ..., encrypted: _Optional[bool] = ..., user: _Optional[str] = ..., user_agent: _Optional[str] = ..., age_ms: _Optional[int] = ..., calls: _Optional[int] = ..., readers: _Optional[_Iterable[_Union[ConnectedReader, _Mapping]]] = ...) -> None: ...

class ConnectedReader(_message.Message):
    __slots__ = ("boundary", "name", "group", "subscription_id", "lag_events", "lag_ms", "lag_is_exact")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTION_ID_FIELD_NUMBER: _ClassVar[int]
    LAG_EVENTS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    LAG_IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    group: str
    subscription_id: int
    lag_events: int
    lag_ms: int
    lag_is_exact: bool
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., group: _Optional[str] = ..., subscription_id: _Optional[int] = ..., lag_events: _Optional[int] = ..., lag_ms: _Optional[int] = ..., lag_is_exact: _Optional[bool] = ...) -> None: ...

class GetDiagnosticsRequest(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class GetDiagnosticsResponse(_message.Message):
    __slots__ = ("configuration", "metrics", "log", "threads")
    CONFIGURATION_FIELD_NUMBER: _ClassVar[int]
    METRICS_FIELD_NUMBER: _ClassVar[int]
    LOG_FIELD_NUMBER: _ClassVar[int]
    THREADS_FIELD_NUMBER: _ClassVar[int]
    configuration: str
    metrics: str
    log: str
    threads: str
    def __init__(self, configuration: _Optional[str] = ..., metrics: _Optional[str] = ..., log: _Optional[str] = ..., threads: _Optional[str] = ...) -> None: ...

class ArchiveStatus(_message.Message):
    __slots__ = ("state", "timeline", "keep_ms", "base_every_ms", "writer_id", "lag_ms", "windows", "base_at_ms", "needs_base", "gaps", "scrubbing")
    STATE_FIELD_NUMBER: _ClassVar[int]
    TIMELINE_FIELD_NUMBER: _ClassVar[int]
    KEEP_MS_FIELD_NUMBER: _ClassVar[int]
    BASE_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    WRITER_ID_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    WINDOWS_FIELD_NUMBER: _ClassVar[int]
    BASE_AT_MS_FIELD_NUMBER: _ClassVar[int]
    NEEDS_BASE_FIELD_NUMBER: _ClassVar[int]
    GAPS_FIELD_NUMBER: _ClassVar[int]
    SCRUBBING_FIELD_NUMBER: _ClassVar[int]
    state: ArchiveState
    timeline: int
    keep_ms: int
    base_every_ms: int
    writer_id: int
    lag_ms: int
    windows: _containers.RepeatedCompositeFieldContainer[ArchiveWindow]
    base_at_ms: int
    needs_base: bool
    gaps: int
    scrubbing: bool
    def __init__(self, state: _Optional[_Union[ArchiveState, str]] = ..., timeline: _Optional[int] = ..., keep_ms: _Optional[int] = ..., base_every_ms: _Optional[int] = ..., writer_id: _Optional[int] = ..., lag_ms: _Optional[int] = ..., windows: _Optional[_Iterable[_Union[ArchiveWindow, _Mapping]]] = ..., base_at_ms: _Optional[int] = ..., needs_base: _Optional[bool] = ..., gaps: _Optional[int] = ..., scrubbing: _Optional[bool] = ...) -> None: ...

class ArchiveWindow(_message.Message):
    __slots__ = ("timeline", "from_ms", "to_ms")
    TIMELINE_FIELD_NUMBER: _ClassVar[int]
    FROM_MS_FIELD_NUMBER: _ClassVar[int]
    TO_MS_FIELD_NUMBER: _ClassVar[int]
    timeline: int
    from_ms: int
    to_ms: int
    def __init__(self, timeline: _Optional[int] = ..., from_ms: _Optional[int] = ..., to_ms: _Optional[int] = ...) -> None: ...

class StartArchiveRequest(_message.Message):
    __slots__ = ("keep_ms", "base_every_ms", "take_over", "confirm", "undo_erasures")
    KEEP_MS_FIELD_NUMBER: _ClassVar[int]
    BASE_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    TAKE_OVER_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    UNDO_ERASURES_FIELD_NUMBER: _ClassVar[int]
    keep_ms: int
    base_every_ms: int
    take_over: bool
    confirm: bool
    undo_erasures: bool
    def __init__(self, keep_ms: _Optional[int] = ..., base_every_ms: _Optional[int] = ..., take_over: _Optional[bool] = ..., confirm: _Optional[bool] = ..., undo_erasures: _Optional[bool] = ...) -> None: ...

class StartArchiveResponse(_message.Message):
    __slots__ = ("started", "timeline", "keep_ms", "base_every_ms", "ended_written_at_ms", "lost", "ended_cluster", "undone_erasures")
    STARTED_FIELD_NUMBER: _ClassVar[int]
    TIMELINE_FIELD_NUMBER: _ClassVar[int]
    KEEP_MS_FIELD_NUMBER: _ClassVar[int]
    BASE_EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    ENDED_WRITTEN_AT_MS_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    ENDED_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    UNDONE_ERASURES_FIELD_NUMBER: _ClassVar[int]
    started: bool
    timeline: int
    keep_ms: int
    base_every_ms: int
    ended_written_at_ms: int
    lost: _containers.RepeatedCompositeFieldContainer[ArchiveWindow]
    ended_cluster: str
    undone_erasures: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, started: _Optional[bool] = ..., timeline: _Optional[int] = ..., keep_ms: _Optional[int] = ..., base_every_ms: _Optional[int] = ..., ended_written_at_ms: _Optional[int] = ..., lost: _Optional[_Iterable[_Union[ArchiveWindow, _Mapping]]] = ..., ended_cluster: _Optional[str] = ..., undone_erasures: _Optional[_Iterable[str]] = ...) -> None: ...

class StopArchiveRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StopArchiveResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FlushArchiveRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FlushArchiveResponse(_message.Message):
    __slots__ = ("restorable_to_ms",)
    RESTORABLE_TO_MS_FIELD_NUMBER: _ClassVar[int]
    restorable_to_ms: int
    def __init__(self, restorable_to_ms: _Optional[int] = ...) -> None: ...

class ScrubArchiveRequest(_message.Message):
    __slots__ = ("confirm",)
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    confirm: bool
    def __init__(self, confirm: _Optional[bool] = ...) -> None: ...

class ScrubArchiveResponse(_message.Message):
    __slots__ = ("scrub_id", "lost")
    SCRUB_ID_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    scrub_id: int
    lost: _containers.RepeatedCompositeFieldContainer[ArchiveWindow]
    def __init__(self, scrub_id: _Optional[int] = ..., lost: _Optional[_Iterable[_Union[ArchiveWindow, _Mapping]]] = ...) -> None: ...

class RepairArchiveRequest(_message.Message):
    __slots__ = ("confirm",)
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    confirm: bool
    def __init__(self, confirm: _Optional[bool] = ...) -> None: ...

class RepairArchiveResponse(_message.Message):
    __slots__ = ("restorable_from_ms", "restorable_to_ms")
    RESTORABLE_FROM_MS_FIELD_NUMBER: _ClassVar[int]
    RESTORABLE_TO_MS_FIELD_NUMBER: _ClassVar[int]
    restorable_from_ms: int
    restorable_to_ms: int
    def __init__(self, restorable_from_ms: _Optional[int] = ..., restorable_to_ms: _Optional[int] = ...) -> None: ...
