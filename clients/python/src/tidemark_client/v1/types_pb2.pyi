from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Direction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DIRECTION_UNSPECIFIED: _ClassVar[Direction]
    DIRECTION_ASCENDING: _ClassVar[Direction]
    DIRECTION_DESCENDING: _ClassVar[Direction]

class Reason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REASON_UNSPECIFIED: _ClassVar[Reason]
    INVALID_REQUEST: _ClassVar[Reason]
    IDEMPOTENCY_KEY_REUSED: _ClassVar[Reason]
    CONTEXT_CONFLICT: _ClassVar[Reason]
    BOUNDARY_UNKNOWN: _ClassVar[Reason]
    BOUNDARY_PROVISIONING: _ClassVar[Reason]
    BOUNDARY_FAILED: _ClassVar[Reason]
    BOUNDARY_NOT_INSTALLED: _ClassVar[Reason]
    BOUNDARY_EXISTS: _ClassVar[Reason]
    BOUNDARY_HASH_COLLISION: _ClassVar[Reason]
    NOT_LEADER: _ClassVar[Reason]
    NO_QUORUM: _ClassVar[Reason]
    STOPPING: _ClassVar[Reason]
    RECOVERING: _ClassVar[Reason]
    OUTCOME_UNKNOWN: _ClassVar[Reason]
    LIMIT_EXCEEDED: _ClassVar[Reason]
    NOT_CAUGHT_UP: _ClassVar[Reason]
    DEADLINE_EXCEEDED: _ClassVar[Reason]
    NOT_SUPPORTED: _ClassVar[Reason]
    INTERNAL: _ClassVar[Reason]
    NOT_FOUND: _ClassVar[Reason]
    TRACKING_NOT_ADVANCED: _ClassVar[Reason]
    INDEX_EXISTS: _ClassVar[Reason]
    SCAN_BUDGET_EXCEEDED: _ClassVar[Reason]
    BOUNDARY_INACTIVE: _ClassVar[Reason]
    PERMISSION_DENIED: _ClassVar[Reason]
    LEASE_LOST: _ClassVar[Reason]
    BOUNDARY_DELETED: _ClassVar[Reason]
    SUBSCRIBER_BUSY: _ClassVar[Reason]
    EVENT_HAPPENED: _ClassVar[Reason]
    GROUP_EXISTS: _ClassVar[Reason]
    MEMBERS_UNCHANGED: _ClassVar[Reason]
    MEMBER_OUTDATED: _ClassVar[Reason]
    UNAUTHENTICATED: _ClassVar[Reason]
    OTHER_CLUSTER: _ClassVar[Reason]
    HISTORY_REMOVED: _ClassVar[Reason]
    HISTORY_LOST: _ClassVar[Reason]

class LimitKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LIMIT_KIND_UNSPECIFIED: _ClassVar[LimitKind]
    LIMIT_KIND_SIZE: _ClassVar[LimitKind]
    LIMIT_KIND_QUEUE: _ClassVar[LimitKind]

class UnknownCause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UNKNOWN_CAUSE_UNSPECIFIED: _ClassVar[UnknownCause]
    UNKNOWN_CAUSE_LEADERSHIP_LOST: _ClassVar[UnknownCause]
    UNKNOWN_CAUSE_DEADLINE: _ClassVar[UnknownCause]
    UNKNOWN_CAUSE_STOPPING: _ClassVar[UnknownCause]

class WarningCode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    WARNING_CODE_UNSPECIFIED: _ClassVar[WarningCode]
    WARNING_CODE_NO_MATCH: _ClassVar[WarningCode]
    WARNING_CODE_NOTHING_TO_REMOVE: _ClassVar[WarningCode]
    WARNING_CODE_FIELD_NOT_FOUND: _ClassVar[WarningCode]
    WARNING_CODE_AMBIGUOUS_NAME: _ClassVar[WarningCode]
    WARNING_CODE_REQUIRED_FIELD_REMOVED: _ClassVar[WarningCode]
    WARNING_CODE_SEARCH_INCOMPLETE: _ClassVar[WarningCode]
    WARNING_CODE_SCHEMA_NARROWED: _ClassVar[WarningCode]
    WARNING_CODE_SCHEMAS_DISAGREE: _ClassVar[WarningCode]
    WARNING_CODE_KEYWORD_IGNORED: _ClassVar[WarningCode]
    WARNING_CODE_SCHEMA_ACCEPTS_EVERYTHING: _ClassVar[WarningCode]
    WARNING_CODE_SCHEMA_RETIRED: _ClassVar[WarningCode]
    WARNING_CODE_SCHEMAS_NOT_DECLARED: _ClassVar[WarningCode]
    WARNING_CODE_RENAME_MISSED: _ClassVar[WarningCode]
    WARNING_CODE_RENAME_NOT_INDEXED: _ClassVar[WarningCode]
    WARNING_CODE_INDEX_ADDED: _ClassVar[WarningCode]
    WARNING_CODE_QUERY_DIFFERS: _ClassVar[WarningCode]
    WARNING_CODE_ORDER_DIFFERS: _ClassVar[WarningCode]
    WARNING_CODE_EVENTS_PASSED: _ClassVar[WarningCode]
    WARNING_CODE_CONDITION_REFUSED: _ClassVar[WarningCode]
DIRECTION_UNSPECIFIED: Direction
DIRECTION_ASCENDING: Direction
DIRECTION_DESCENDING: Direction
REASON_UNSPECIFIED: Reason
INVALID_REQUEST: Reason
IDEMPOTENCY_KEY_REUSED: Reason
CONTEXT_CONFLICT: Reason
BOUNDARY_UNKNOWN: Reason
BOUNDARY_PROVISIONING: Reason
BOUNDARY_FAILED: Reason
BOUNDARY_NOT_INSTALLED: Reason
BOUNDARY_EXISTS: Reason
BOUNDARY_HASH_COLLISION: Reason
NOT_LEADER: Reason
NO_QUORUM: Reason
STOPPING: Reason
RECOVERING: Reason
OUTCOME_UNKNOWN: Reason
LIMIT_EXCEEDED: Reason
NOT_CAUGHT_UP: Reason
DEADLINE_EXCEEDED: Reason
NOT_SUPPORTED: Reason
INTERNAL: Reason
NOT_FOUND: Reason
TRACKING_NOT_ADVANCED: Reason
INDEX_EXISTS: Reason
SCAN_BUDGET_EXCEEDED: Reason
BOUNDARY_INACTIVE: Reason
PERMISSION_DENIED: Reason
LEASE_LOST: Reason
BOUNDARY_DELETED: Reason
SUBSCRIBER_BUSY: Reason
EVENT_HAPPENED: Reason
GROUP_EXISTS: Reason
MEMBERS_UNCHANGED: Reason
MEMBER_OUTDATED: Reason
UNAUTHENTICATED: Reason
OTHER_CLUSTER: Reason
HISTORY_REMOVED: Reason
HISTORY_LOST: Reason
LIMIT_KIND_UNSPECIFIED: LimitKind
LIMIT_KIND_SIZE: LimitKind
LIMIT_KIND_QUEUE: LimitKind
UNKNOWN_CAUSE_UNSPECIFIED: UnknownCause
UNKNOWN_CAUSE_LEADERSHIP_LOST: UnknownCause
UNKNOWN_CAUSE_DEADLINE: UnknownCause
UNKNOWN_CAUSE_STOPPING: UnknownCause
WARNING_CODE_UNSPECIFIED: WarningCode
WARNING_CODE_NO_MATCH: WarningCode
WARNING_CODE_NOTHING_TO_REMOVE: WarningCode
WARNING_CODE_FIELD_NOT_FOUND: WarningCode
WARNING_CODE_AMBIGUOUS_NAME: WarningCode
WARNING_CODE_REQUIRED_FIELD_REMOVED: WarningCode
WARNING_CODE_SEARCH_INCOMPLETE: WarningCode
WARNING_CODE_SCHEMA_NARROWED: WarningCode
WARNING_CODE_SCHEMAS_DISAGREE: WarningCode
WARNING_CODE_KEYWORD_IGNORED: WarningCode
WARNING_CODE_SCHEMA_ACCEPTS_EVERYTHING: WarningCode
WARNING_CODE_SCHEMA_RETIRED: WarningCode
WARNING_CODE_SCHEMAS_NOT_DECLARED: WarningCode
WARNING_CODE_RENAME_MISSED: WarningCode
WARNING_CODE_RENAME_NOT_INDEXED: WarningCode
WARNING_CODE_INDEX_ADDED: WarningCode
WARNING_CODE_QUERY_DIFFERS: WarningCode
WARNING_CODE_ORDER_DIFFERS: WarningCode
WARNING_CODE_EVENTS_PASSED: WarningCode
WARNING_CODE_CONDITION_REFUSED: WarningCode

class Position(_message.Message):
    __slots__ = ("commit_position", "prepare_position")
    COMMIT_POSITION_FIELD_NUMBER: _ClassVar[int]
    PREPARE_POSITION_FIELD_NUMBER: _ClassVar[int]
    commit_position: int
    prepare_position: int
    def __init__(self, commit_position: _Optional[int] = ..., prepare_position: _Optional[int] = ...) -> None: ...

class Attribute(_message.Message):
    __slots__ = ("key", "text", "integer")
    KEY_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    INTEGER_FIELD_NUMBER: _ClassVar[int]
    key: str
    text: str
    integer: int
    def __init__(self, key: _Optional[str] = ..., text: _Optional[str] = ..., integer: _Optional[int] = ...) -> None: ...

class ReadConsistency(_message.Message):
    __slots__ = ("linearizable", "at_least", "local", "as_fresh_as", "optimistic")
    LINEARIZABLE_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    LOCAL_FIELD_NUMBER: _ClassVar[int]
    AS_FRESH_AS_FIELD_NUMBER: _ClassVar[int]
    OPTIMISTIC_FIELD_NUMBER: _ClassVar[int]
    linearizable: Linearizable
    at_least: Position
    local: Local
    as_fresh_as: EarlierRead
    optimistic: Optimistic
    def __init__(self, linearizable: _Optional[_Union[Linearizable, _Mapping]] = ..., at_least: _Optional[_Union[Position, _Mapping]] = ..., local: _Optional[_Union[Local, _Mapping]] = ..., as_fresh_as: _Optional[_Union[EarlierRead, _Mapping]] = ..., optimistic: _Optional[_Union[Optimistic, _Mapping]] = ...) -> None: ...

class Linearizable(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Local(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Optimistic(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class EarlierRead(_message.Message):
    __slots__ = ("applied_index", "applied_event_id", "clock_ms", "cluster_digest")
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_DIGEST_FIELD_NUMBER: _ClassVar[int]
    applied_index: int
    applied_event_id: int
    clock_ms: int
    cluster_digest: int
    def __init__(self, applied_index: _Optional[int] = ..., applied_event_id: _Optional[int] = ..., clock_ms: _Optional[int] = ..., cluster_digest: _Optional[int] = ...) -> None: ...

class Observation(_message.Message):
    __slots__ = ("query", "position", "after")
    QUERY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    query: Query
    position: Position
    after: Position
    def __init__(self, query: _Optional[_Union[Query, _Mapping]] = ..., position: _Optional[_Union[Position, _Mapping]] = ..., after: _Optional[_Union[Position, _Mapping]] = ...) -> None: ...

class Query(_message.Message):
    __slots__ = ("criteria", "text")
    CRITERIA_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    criteria: _containers.RepeatedCompositeFieldContainer[Criterion]
    text: str
    def __init__(self, criteria: _Optional[_Iterable[_Union[Criterion, _Mapping]]] = ..., text: _Optional[str] = ...) -> None: ...

class Criterion(_message.Message):
    __slots__ = ("tags",)
    TAGS_FIELD_NUMBER: _ClassVar[int]
    tags: _containers.RepeatedCompositeFieldContainer[Tag]
    def __init__(self, tags: _Optional[_Iterable[_Union[Tag, _Mapping]]] = ...) -> None: ...

class Tag(_message.Message):
    __slots__ = ("key", "operator", "value", "field")
    KEY_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    key: str
    operator: str
    value: str
    field: str
    def __init__(self, key: _Optional[str] = ..., operator: _Optional[str] = ..., value: _Optional[str] = ..., field: _Optional[str] = ...) -> None: ...

class Error(_message.Message):
    __slots__ = ("code", "message", "reason", "invalid_argument", "context_conflict", "boundary_unavailable", "leader_hint", "limit_exceeded", "not_caught_up", "outcome_unknown", "subject", "tracking_not_advanced", "scan_budget_exceeded", "subscriber_busy", "member_outdated", "history_removed", "history_lost")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    INVALID_ARGUMENT_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_CONFLICT_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_UNAVAILABLE_FIELD_NUMBER: _ClassVar[int]
    LEADER_HINT_FIELD_NUMBER: _ClassVar[int]
    LIMIT_EXCEEDED_FIELD_NUMBER: _ClassVar[int]
    NOT_CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_UNKNOWN_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    TRACKING_NOT_ADVANCED_FIELD_NUMBER: _ClassVar[int]
    SCAN_BUDGET_EXCEEDED_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBER_BUSY_FIELD_NUMBER: _ClassVar[int]
    MEMBER_OUTDATED_FIELD_NUMBER: _ClassVar[int]
    HISTORY_REMOVED_FIELD_NUMBER: _ClassVar[int]
    HISTORY_LOST_FIELD_NUMBER: _ClassVar[int]
    code: int
    message: str
    reason: Reason
    invalid_argument: InvalidArgument
    context_conflict: ContextConflict
    boundary_unavailable: BoundaryUnavailable
    leader_hint: LeaderHint
    limit_exceeded: LimitExceeded
    not_caught_up: NotCaughtUp
    outcome_unknown: OutcomeUnknown
    subject: Subject
    tracking_not_advanced: TrackingNotAdvanced
    scan_budget_exceeded: ScanBudgetExceeded
    subscriber_busy: SubscriberBusy
    member_outdated: MemberOutdated
    history_removed: HistoryRemoved
    history_lost: HistoryLost
    def __init__(self, code: _Optional[int] = ..., message: _Optional[str] = ..., reason: _Optional[_Union[Reason, str]] = ..., invalid_argument: _Optional[_Union[InvalidArgument, _Mapping]] = ..., context_conflict: _Optional[_Union[ContextConflict, _Mapping]] = ..., boundary_unavailable: _Optional[_Union[BoundaryUnavailable, _Mapping]] = ..., leader_hint: _Optional[_Union[LeaderHint, _Mapping]] = ..., limit_exceeded: _Optional[_Union[LimitExceeded, _Mapping]] = ..., not_caught_up: _Optional[_Union[NotCaughtUp, _Mapping]] = ..., outcome_unknown: _Optional[_Union[OutcomeUnknown, _Mapping]] = ..., subject: _Optional[_Union[Subject, _Mapping]] = ..., tracking_not_advanced: _Optional[_Union[TrackingNotAdvanced, _Mapping]] = ..., scan_budget_exceeded: _Optional[_Union[ScanBudgetExceeded, _Mapping]] = ..., subscriber_busy: _Optional[_Union[SubscriberBusy, _Mapping]] = ..., member_outdated: _Optional[_Union[MemberOutdated, _Mapping]] = ..., history_removed: _Optional[_Union[HistoryRemoved, _Mapping]] = ..., history_lost: _Optional[_Union[HistoryLost, _Mapping]] = ...) -> None: ...

class InvalidArgument(_message.Message):
    __slots__ = ("field", "why", "at", "kind", "instead")
    FIELD_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    INSTEAD_FIELD_NUMBER: _ClassVar[int]
    field: str
    why: str
    at: int
    kind: str
    instead: str
    def __init__(self, field: _Optional[str] = ..., why: _Optional[str] = ..., at: _Optional[int] = ..., kind: _Optional[str] = ..., instead: _Optional[str] = ...) -> None: ...

class ContextConflict(_message.Message):
    __slots__ = ("observation_index", "expected", "actual", "removed")
    OBSERVATION_INDEX_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_FIELD_NUMBER: _ClassVar[int]
    ACTUAL_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    observation_index: int
    expected: Position
    actual: Position
    removed: bool
    def __init__(self, observation_index: _Optional[int] = ..., expected: _Optional[_Union[Position, _Mapping]] = ..., actual: _Optional[_Union[Position, _Mapping]] = ..., removed: _Optional[bool] = ...) -> None: ...

class HistoryRemoved(_message.Message):
    __slots__ = ("removed_to",)
    REMOVED_TO_FIELD_NUMBER: _ClassVar[int]
    removed_to: Position
    def __init__(self, removed_to: _Optional[_Union[Position, _Mapping]] = ...) -> None: ...

class HistoryLost(_message.Message):
    __slots__ = ("last_position",)
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    last_position: Position
    def __init__(self, last_position: _Optional[_Union[Position, _Mapping]] = ...) -> None: ...

class BoundaryUnavailable(_message.Message):
    __slots__ = ("boundary", "failure", "other")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    OTHER_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    failure: str
    other: str
    def __init__(self, boundary: _Optional[str] = ..., failure: _Optional[str] = ..., other: _Optional[str] = ...) -> None: ...

class LeaderHint(_message.Message):
    __slots__ = ("node_id", "address")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ADDRESS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    address: str
    def __init__(self, node_id: _Optional[int] = ..., address: _Optional[str] = ...) -> None: ...

class LimitExceeded(_message.Message):
    __slots__ = ("limit", "maximum", "actual", "kind", "field")
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MAXIMUM_FIELD_NUMBER: _ClassVar[int]
    ACTUAL_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    limit: str
    maximum: int
    actual: int
    kind: LimitKind
    field: str
    def __init__(self, limit: _Optional[str] = ..., maximum: _Optional[int] = ..., actual: _Optional[int] = ..., kind: _Optional[_Union[LimitKind, str]] = ..., field: _Optional[str] = ...) -> None: ...

class NotCaughtUp(_message.Message):
    __slots__ = ("applied_event_id", "wanted_event_id")
    APPLIED_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    WANTED_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    applied_event_id: int
    wanted_event_id: int
    def __init__(self, applied_event_id: _Optional[int] = ..., wanted_event_id: _Optional[int] = ...) -> None: ...

class OutcomeUnknown(_message.Message):
    __slots__ = ("cause",)
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    cause: UnknownCause
    def __init__(self, cause: _Optional[_Union[UnknownCause, str]] = ...) -> None: ...

class MemberOutdated(_message.Message):
    __slots__ = ("node_id", "feature_level", "needed_level")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    NEEDED_LEVEL_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    feature_level: int
    needed_level: int
    def __init__(self, node_id: _Optional[int] = ..., feature_level: _Optional[int] = ..., needed_level: _Optional[int] = ...) -> None: ...

class Subject(_message.Message):
    __slots__ = ("what",)
    WHAT_FIELD_NUMBER: _ClassVar[int]
    what: str
    def __init__(self, what: _Optional[str] = ...) -> None: ...

class TrackingNotAdvanced(_message.Message):
    __slots__ = ("source", "given", "current")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    GIVEN_FIELD_NUMBER: _ClassVar[int]
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    source: str
    given: int
    current: int
    def __init__(self, source: _Optional[str] = ..., given: _Optional[int] = ..., current: _Optional[int] = ...) -> None: ...

class SubscriberBusy(_message.Message):
    __slots__ = ("subscriber_name", "node_id", "remaining_ms")
    SUBSCRIBER_NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    REMAINING_MS_FIELD_NUMBER: _ClassVar[int]
    subscriber_name: str
    node_id: int
    remaining_ms: int
    def __init__(self, subscriber_name: _Optional[str] = ..., node_id: _Optional[int] = ..., remaining_ms: _Optional[int] = ...) -> None: ...

class ScanBudgetExceeded(_message.Message):
    __slots__ = ("limit", "maximum", "index", "fields", "unfinished_index")
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MAXIMUM_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_INDEX_FIELD_NUMBER: _ClassVar[int]
    limit: str
    maximum: int
    index: int
    fields: _containers.RepeatedScalarFieldContainer[str]
    unfinished_index: str
    def __init__(self, limit: _Optional[str] = ..., maximum: _Optional[int] = ..., index: _Optional[int] = ..., fields: _Optional[_Iterable[str]] = ..., unfinished_index: _Optional[str] = ...) -> None: ...

class Warning(_message.Message):
    __slots__ = ("code", "message", "subject")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    code: WarningCode
    message: str
    subject: str
    def __init__(self, code: _Optional[_Union[WarningCode, str]] = ..., message: _Optional[str] = ..., subject: _Optional[str] = ...) -> None: ...
