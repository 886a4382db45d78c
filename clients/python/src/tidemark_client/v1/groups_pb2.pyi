import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from tidemark_client.v1 import boundaries_pb2 as _boundaries_pb2
from tidemark_client.v1 import event_store_pb2 as _event_store_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SettleResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SETTLE_RESULT_UNSPECIFIED: _ClassVar[SettleResult]
    SETTLE_RESULT_DONE: _ClassVar[SettleResult]
    SETTLE_RESULT_PARKED: _ClassVar[SettleResult]
    SETTLE_RESULT_STALE: _ClassVar[SettleResult]
    SETTLE_RESULT_UNKNOWN_TAG: _ClassVar[SettleResult]
    SETTLE_RESULT_GROUP_GONE: _ClassVar[SettleResult]
    SETTLE_RESULT_UNKNOWN_OUTCOME: _ClassVar[SettleResult]
SETTLE_RESULT_UNSPECIFIED: SettleResult
SETTLE_RESULT_DONE: SettleResult
SETTLE_RESULT_PARKED: SettleResult
SETTLE_RESULT_STALE: SettleResult
SETTLE_RESULT_UNKNOWN_TAG: SettleResult
SETTLE_RESULT_GROUP_GONE: SettleResult
SETTLE_RESULT_UNKNOWN_OUTCOME: SettleResult

class GroupDefinition(_message.Message):
    __slots__ = ("name", "query", "ack_timeout_ms", "max_attempts", "shortest_backoff_ms", "longest_backoff_ms", "max_in_flight", "ordered_by")
    NAME_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    ACK_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    SHORTEST_BACKOFF_MS_FIELD_NUMBER: _ClassVar[int]
    LONGEST_BACKOFF_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    ORDERED_BY_FIELD_NUMBER: _ClassVar[int]
    name: str
    query: _types_pb2.Query
    ack_timeout_ms: int
    max_attempts: int
    shortest_backoff_ms: int
    longest_backoff_ms: int
    max_in_flight: int
    ordered_by: str
    def __init__(self, name: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., ack_timeout_ms: _Optional[int] = ..., max_attempts: _Optional[int] = ..., shortest_backoff_ms: _Optional[int] = ..., longest_backoff_ms: _Optional[int] = ..., max_in_flight: _Optional[int] = ..., ordered_by: _Optional[str] = ...) -> None: ...

class CreateGroupRequest(_message.Message):
    __slots__ = ("boundary", "definition", "after_position", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    definition: GroupDefinition
    after_position: _types_pb2.Position
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., definition: _Optional[_Union[GroupDefinition, _Mapping]] = ..., after_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., confirm: _Optional[bool] = ...) -> None: ...

class CreateGroupResponse(_message.Message):
    __slots__ = ("group", "removes", "warning", "coded_warnings")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    CODED_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    group: Group
    removes: _boundaries_pb2.RetentionPreview
    warning: str
    coded_warnings: _containers.RepeatedCompositeFieldContainer[_types_pb2.Warning]
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., removes: _Optional[_Union[_boundaries_pb2.RetentionPreview, _Mapping]] = ..., warning: _Optional[str] = ..., coded_warnings: _Optional[_Iterable[_Union[_types_pb2.Warning, _Mapping]]] = ...) -> None: ...

class ChangeGroupRequest(_message.Message):
    __slots__ = ("boundary", "name", "ack_timeout_ms", "max_attempts", "shortest_backoff_ms", "longest_backoff_ms", "max_in_flight")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ACK_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    SHORTEST_BACKOFF_MS_FIELD_NUMBER: _ClassVar[int]
    LONGEST_BACKOFF_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    ack_timeout_ms: int
    max_attempts: int
    shortest_backoff_ms: int
    longest_backoff_ms: int
    max_in_flight: int
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., ack_timeout_ms: _Optional[int] = ..., max_attempts: _Optional[int] = ..., shortest_backoff_ms: _Optional[int] = ..., longest_backoff_ms: _Optional[int] = ..., max_in_flight: _Optional[int] = ...) -> None: ...

class ChangeGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class RewindGroupRequest(_message.Message):
    __slots__ = ("boundary", "name", "after_position", "since")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    after_position: _types_pb2.Position
    since: _timestamp_pb2.Timestamp
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., after_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class RewindGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class ChangeGroupQueryRequest(_message.Message):
    __slots__ = ("boundary", "name", "query", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    query: _types_pb2.Query
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., confirm: _Optional[bool] = ...) -> None: ...

class ChangeGroupQueryResponse(_message.Message):
    __slots__ = ("group", "dropped", "passed", "is_exact", "warning", "coded_warnings")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    PASSED_FIELD_NUMBER: _ClassVar[int]
    IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    CODED_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    group: Group
    dropped: int
    passed: int
    is_exact: bool
    warning: str
    coded_warnings: _containers.RepeatedCompositeFieldContainer[_types_pb2.Warning]
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., dropped: _Optional[int] = ..., passed: _Optional[int] = ..., is_exact: _Optional[bool] = ..., warning: _Optional[str] = ..., coded_warnings: _Optional[_Iterable[_Union[_types_pb2.Warning, _Mapping]]] = ...) -> None: ...

class SkipBacklogRequest(_message.Message):
    __slots__ = ("boundary", "name", "until_position", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    until_position: _types_pb2.Position
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., confirm: _Optional[bool] = ...) -> None: ...

class SkipBacklogResponse(_message.Message):
    __slots__ = ("group", "skipped", "is_exact", "until_position", "removes")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    group: Group
    skipped: int
    is_exact: bool
    until_position: _types_pb2.Position
    removes: _boundaries_pb2.RetentionPreview
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ..., skipped: _Optional[int] = ..., is_exact: _Optional[bool] = ..., until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., removes: _Optional[_Union[_boundaries_pb2.RetentionPreview, _Mapping]] = ...) -> None: ...

class DeleteGroupRequest(_message.Message):
    __slots__ = ("boundary", "name", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., confirm: _Optional[bool] = ...) -> None: ...

class DeleteGroupResponse(_message.Message):
    __slots__ = ("removes",)
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    removes: _boundaries_pb2.RetentionPreview
    def __init__(self, removes: _Optional[_Union[_boundaries_pb2.RetentionPreview, _Mapping]] = ...) -> None: ...

class GetGroupRequest(_message.Message):
    __slots__ = ("boundary", "name", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class GetGroupResponse(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: Group
    def __init__(self, group: _Optional[_Union[Group, _Mapping]] = ...) -> None: ...

class ListGroupsRequest(_message.Message):
    __slots__ = ("boundary", "from_name", "count", "consistency", "name_contains", "from_boundary")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FROM_NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    NAME_CONTAINS_FIELD_NUMBER: _ClassVar[int]
    FROM_BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    from_name: str
    count: int
    consistency: _types_pb2.ReadConsistency
    name_contains: str
    from_boundary: str
    def __init__(self, boundary: _Optional[str] = ..., from_name: _Optional[str] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., name_contains: _Optional[str] = ..., from_boundary: _Optional[str] = ...) -> None: ...

class ListGroupsResponse(_message.Message):
    __slots__ = ("groups", "next_name", "next_boundary")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    NEXT_NAME_FIELD_NUMBER: _ClassVar[int]
    NEXT_BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[Group]
    next_name: str
    next_boundary: str
    def __init__(self, groups: _Optional[_Iterable[_Union[Group, _Mapping]]] = ..., next_name: _Optional[str] = ..., next_boundary: _Optional[str] = ...) -> None: ...

class Group(_message.Message):
    __slots__ = ("definition", "epoch", "created_at", "floor", "backlog", "in_flight", "retrying", "parked", "oldest_unsettled_ms", "delivered", "redelivered", "consumers", "incarnation", "backlog_is_exact", "boundary", "deliveries_per_minute")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    FLOOR_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    RETRYING_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    OLDEST_UNSETTLED_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERED_FIELD_NUMBER: _ClassVar[int]
    REDELIVERED_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_PER_MINUTE_FIELD_NUMBER: _ClassVar[int]
    definition: GroupDefinition
    epoch: int
    created_at: _timestamp_pb2.Timestamp
    floor: _types_pb2.Position
    backlog: int
    in_flight: int
    retrying: int
    parked: int
    oldest_unsettled_ms: int
    delivered: int
    redelivered: int
    consumers: _containers.RepeatedCompositeFieldContainer[Consumer]
    incarnation: int
    backlog_is_exact: bool
    boundary: str
    deliveries_per_minute: int
    def __init__(self, definition: _Optional[_Union[GroupDefinition, _Mapping]] = ..., epoch: _Optional[int] = ..., created_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., floor: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., backlog: _Optional[int] = ..., in_flight: _Optional[int] = ..., retrying: _Optional[int] = ..., parked: _Optional[int] = ..., oldest_unsettled_ms: _Optional[int] = ..., delivered: _Optional[int] = ..., redelivered: _Optional[int] = ..., consumers: _Optional[_Iterable[_Union[Consumer, _Mapping]]] = ..., incarnation: _Optional[int] = ..., backlog_is_exact: _Optional[bool] = ..., boundary: _Optional[str] = ..., deliveries_per_minute: _Optional[int] = ...) -> None: ...

class Consumer(_message.Message):
    __slots__ = ("name", "node_id", "in_flight", "difference")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCE_FIELD_NUMBER: _ClassVar[int]
    name: str
    node_id: int
    in_flight: int
    difference: str
    def __init__(self, name: _Optional[str] = ..., node_id: _Optional[int] = ..., in_flight: _Optional[int] = ..., difference: _Optional[str] = ...) -> None: ...

class ListParkedRequest(_message.Message):
    __slots__ = ("boundary", "group", "from_position", "count", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    group: str
    from_position: _types_pb2.Position
    count: int
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., group: _Optional[str] = ..., from_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class ListParkedResponse(_message.Message):
    __slots__ = ("events", "next_position")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[ParkedEvent]
    next_position: _types_pb2.Position
    def __init__(self, events: _Optional[_Iterable[_Union[ParkedEvent, _Mapping]]] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class ParkedEvent(_message.Message):
    __slots__ = ("event", "position", "attempts", "reason", "parked_at")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    PARKED_AT_FIELD_NUMBER: _ClassVar[int]
    event: _event_store_pb2.Event
    position: _types_pb2.Position
    attempts: int
    reason: str
    parked_at: _timestamp_pb2.Timestamp
    def __init__(self, event: _Optional[_Union[_event_store_pb2.Event, _Mapping]] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., attempts: _Optional[int] = ..., reason: _Optional[str] = ..., parked_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class ReplayParkedRequest(_message.Message):
    __slots__ = ("boundary", "group", "first", "last")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    FIRST_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    group: str
    first: _types_pb2.Position
    last: _types_pb2.Position
    def __init__(self, boundary: _Optional[str] = ..., group: _Optional[str] = ..., first: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., last: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class ReplayParkedResponse(_message.Message):
    __slots__ = ("replayed", "next_position")
    REPLAYED_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    replayed: int
    next_position: _types_pb2.Position
    def __init__(self, replayed: _Optional[int] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class PurgeParkedRequest(_message.Message):
    __slots__ = ("boundary", "group", "first", "last", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    FIRST_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    group: str
    first: _types_pb2.Position
    last: _types_pb2.Position
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., group: _Optional[str] = ..., first: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., last: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., confirm: _Optional[bool] = ...) -> None: ...

class PurgeParkedResponse(_message.Message):
    __slots__ = ("purged", "removes")
    PURGED_FIELD_NUMBER: _ClassVar[int]
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    purged: int
    removes: _boundaries_pb2.RetentionPreview
    def __init__(self, purged: _Optional[int] = ..., removes: _Optional[_Union[_boundaries_pb2.RetentionPreview, _Mapping]] = ...) -> None: ...

class ConsumeRequest(_message.Message):
    __slots__ = ("open", "credit", "settle")
    OPEN_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    open: ConsumeOpen
    credit: int
    settle: SettleRequest
    def __init__(self, open: _Optional[_Union[ConsumeOpen, _Mapping]] = ..., credit: _Optional[int] = ..., settle: _Optional[_Union[SettleRequest, _Mapping]] = ...) -> None: ...

class ConsumeOpen(_message.Message):
    __slots__ = ("boundary", "group", "consumer_name", "credit", "create", "after_position", "change_query", "worker_id", "must_exist")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_NAME_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    CHANGE_QUERY_FIELD_NUMBER: _ClassVar[int]
    WORKER_ID_FIELD_NUMBER: _ClassVar[int]
    MUST_EXIST_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    group: str
    consumer_name: str
    credit: int
    create: GroupDefinition
    after_position: _types_pb2.Position
    change_query: bool
    worker_id: bytes
    must_exist: bool
    def __init__(self, boundary: _Optional[str] = ..., group: _Optional[str] = ..., consumer_name: _Optional[str] = ..., credit: _Optional[int] = ..., create: _Optional[_Union[GroupDefinition, _Mapping]] = ..., after_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., change_query: _Optional[bool] = ..., worker_id: _Optional[bytes] = ..., must_exist: _Optional[bool] = ...) -> None: ...

class SettleRequest(_message.Message):
    __slots__ = ("request_id", "deliveries", "ack", "nack", "extend", "park", "release")
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    ACK_FIELD_NUMBER: _ClassVar[int]
    NACK_FIELD_NUMBER: _ClassVar[int]
    EXTEND_FIELD_NUMBER: _ClassVar[int]
    PARK_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    request_id: int
    deliveries: _containers.RepeatedCompositeFieldContainer[DeliveryTag]
    ack: Ack
    nack: Nack
    extend: Extend
    park: Park
    release: Release
    def __init__(self, request_id: _Optional[int] = ..., deliveries: _Optional[_Iterable[_Union[DeliveryTag, _Mapping]]] = ..., ack: _Optional[_Union[Ack, _Mapping]] = ..., nack: _Optional[_Union[Nack, _Mapping]] = ..., extend: _Optional[_Union[Extend, _Mapping]] = ..., park: _Optional[_Union[Park, _Mapping]] = ..., release: _Optional[_Union[Release, _Mapping]] = ...) -> None: ...

class DeliveryTag(_message.Message):
    __slots__ = ("delivery_tag", "attempt")
    DELIVERY_TAG_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    delivery_tag: bytes
    attempt: int
    def __init__(self, delivery_tag: _Optional[bytes] = ..., attempt: _Optional[int] = ...) -> None: ...

class Ack(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Nack(_message.Message):
    __slots__ = ("delay_ms", "reason", "backs_off", "keeps_attempt")
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    BACKS_OFF_FIELD_NUMBER: _ClassVar[int]
    KEEPS_ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    delay_ms: int
    reason: str
    backs_off: bool
    keeps_attempt: bool
    def __init__(self, delay_ms: _Optional[int] = ..., reason: _Optional[str] = ..., backs_off: _Optional[bool] = ..., keeps_attempt: _Optional[bool] = ...) -> None: ...

class Extend(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Release(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Park(_message.Message):
    __slots__ = ("reason",)
    REASON_FIELD_NUMBER: _ClassVar[int]
    reason: str
    def __init__(self, reason: _Optional[str] = ...) -> None: ...

class ConsumeResponse(_message.Message):
    __slots__ = ("started", "deliveries", "settled", "heartbeat")
    STARTED_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    started: ConsumeStarted
    deliveries: Deliveries
    settled: SettleResponse
    heartbeat: ConsumeHeartbeat
    def __init__(self, started: _Optional[_Union[ConsumeStarted, _Mapping]] = ..., deliveries: _Optional[_Union[Deliveries, _Mapping]] = ..., settled: _Optional[_Union[SettleResponse, _Mapping]] = ..., heartbeat: _Optional[_Union[ConsumeHeartbeat, _Mapping]] = ...) -> None: ...

class ConsumeStarted(_message.Message):
    __slots__ = ("node_id", "group", "difference", "coded_warnings")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    DIFFERENCE_FIELD_NUMBER: _ClassVar[int]
    CODED_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    group: Group
    difference: str
    coded_warnings: _containers.RepeatedCompositeFieldContainer[_types_pb2.Warning]
    def __init__(self, node_id: _Optional[int] = ..., group: _Optional[_Union[Group, _Mapping]] = ..., difference: _Optional[str] = ..., coded_warnings: _Optional[_Iterable[_Union[_types_pb2.Warning, _Mapping]]] = ...) -> None: ...

class Deliveries(_message.Message):
    __slots__ = ("deliveries",)
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    deliveries: _containers.RepeatedCompositeFieldContainer[Delivery]
    def __init__(self, deliveries: _Optional[_Iterable[_Union[Delivery, _Mapping]]] = ...) -> None: ...

class Delivery(_message.Message):
    __slots__ = ("event", "delivery_tag", "attempt", "is_carried_over")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_TAG_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    IS_CARRIED_OVER_FIELD_NUMBER: _ClassVar[int]
    event: _event_store_pb2.Event
    delivery_tag: bytes
    attempt: int
    is_carried_over: bool
    def __init__(self, event: _Optional[_Union[_event_store_pb2.Event, _Mapping]] = ..., delivery_tag: _Optional[bytes] = ..., attempt: _Optional[int] = ..., is_carried_over: _Optional[bool] = ...) -> None: ...

class SettleResponse(_message.Message):
    __slots__ = ("request_id", "results")
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    request_id: int
    results: _containers.RepeatedScalarFieldContainer[SettleResult]
    def __init__(self, request_id: _Optional[int] = ..., results: _Optional[_Iterable[_Union[SettleResult, str]]] = ...) -> None: ...

class ConsumeHeartbeat(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
