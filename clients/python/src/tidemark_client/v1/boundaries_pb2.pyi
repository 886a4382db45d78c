import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class BoundaryState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BOUNDARY_STATE_UNSPECIFIED: _ClassVar[BoundaryState]
    BOUNDARY_STATE_PROVISIONING: _ClassVar[BoundaryState]
    BOUNDARY_STATE_ACTIVE: _ClassVar[BoundaryState]
    BOUNDARY_STATE_FAILED: _ClassVar[BoundaryState]
    BOUNDARY_STATE_INACTIVE: _ClassVar[BoundaryState]
    BOUNDARY_STATE_IMPORTING: _ClassVar[BoundaryState]

class SchemaMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SCHEMA_MODE_OFF: _ClassVar[SchemaMode]
    SCHEMA_MODE_REPORT: _ClassVar[SchemaMode]
    SCHEMA_MODE_ENFORCE: _ClassVar[SchemaMode]
    SCHEMA_MODE_STRICT: _ClassVar[SchemaMode]

class HoldKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    HOLD_KIND_UNSPECIFIED: _ClassVar[HoldKind]
    HOLD_KIND_GROUP: _ClassVar[HoldKind]
    HOLD_KIND_PARKED: _ClassVar[HoldKind]
    HOLD_KIND_SUBSCRIBER: _ClassVar[HoldKind]
    HOLD_KIND_RELAY: _ClassVar[HoldKind]
    HOLD_KIND_CONDITIONAL_EVENT: _ClassVar[HoldKind]
BOUNDARY_STATE_UNSPECIFIED: BoundaryState
BOUNDARY_STATE_PROVISIONING: BoundaryState
BOUNDARY_STATE_ACTIVE: BoundaryState
BOUNDARY_STATE_FAILED: BoundaryState
BOUNDARY_STATE_INACTIVE: BoundaryState
BOUNDARY_STATE_IMPORTING: BoundaryState
SCHEMA_MODE_OFF: SchemaMode
SCHEMA_MODE_REPORT: SchemaMode
SCHEMA_MODE_ENFORCE: SchemaMode
SCHEMA_MODE_STRICT: SchemaMode
HOLD_KIND_UNSPECIFIED: HoldKind
HOLD_KIND_GROUP: HoldKind
HOLD_KIND_PARKED: HoldKind
HOLD_KIND_SUBSCRIBER: HoldKind
HOLD_KIND_RELAY: HoldKind
HOLD_KIND_CONDITIONAL_EVENT: HoldKind

class Placement(_message.Message):
    __slots__ = ("group",)
    GROUP_FIELD_NUMBER: _ClassVar[int]
    group: int
    def __init__(self, group: _Optional[int] = ...) -> None: ...

class Retention(_message.Message):
    __slots__ = ("max_age_ms", "max_events", "max_bytes", "until_settled", "partial_history", "paused")
    MAX_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_EVENTS_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    UNTIL_SETTLED_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_HISTORY_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    max_age_ms: int
    max_events: int
    max_bytes: int
    until_settled: bool
    partial_history: bool
    paused: bool
    def __init__(self, max_age_ms: _Optional[int] = ..., max_events: _Optional[int] = ..., max_bytes: _Optional[int] = ..., until_settled: _Optional[bool] = ..., partial_history: _Optional[bool] = ..., paused: _Optional[bool] = ...) -> None: ...

class BoundaryDefinition(_message.Message):
    __slots__ = ("name", "description", "placement", "time_bucket_ms", "retention", "idempotency_retention_ms")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    TIME_BUCKET_MS_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    name: str
    description: str
    placement: Placement
    time_bucket_ms: int
    retention: Retention
    idempotency_retention_ms: int
    def __init__(self, name: _Optional[str] = ..., description: _Optional[str] = ..., placement: _Optional[_Union[Placement, _Mapping]] = ..., time_bucket_ms: _Optional[int] = ..., retention: _Optional[_Union[Retention, _Mapping]] = ..., idempotency_retention_ms: _Optional[int] = ...) -> None: ...

class Boundary(_message.Message):
    __slots__ = ("definition", "state", "incarnation", "created_at", "failure", "quota", "removed_to", "held_since", "paused_by_clock", "paused_by_restore", "schema_mode")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TO_FIELD_NUMBER: _ClassVar[int]
    HELD_SINCE_FIELD_NUMBER: _ClassVar[int]
    PAUSED_BY_CLOCK_FIELD_NUMBER: _ClassVar[int]
    PAUSED_BY_RESTORE_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_MODE_FIELD_NUMBER: _ClassVar[int]
    definition: BoundaryDefinition
    state: BoundaryState
    incarnation: int
    created_at: _timestamp_pb2.Timestamp
    failure: str
    quota: Quota
    removed_to: _types_pb2.Position
    held_since: _timestamp_pb2.Timestamp
    paused_by_clock: bool
    paused_by_restore: bool
    schema_mode: SchemaMode
    def __init__(self, definition: _Optional[_Union[BoundaryDefinition, _Mapping]] = ..., state: _Optional[_Union[BoundaryState, str]] = ..., incarnation: _Optional[int] = ..., created_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., failure: _Optional[str] = ..., quota: _Optional[_Union[Quota, _Mapping]] = ..., removed_to: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., held_since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., paused_by_clock: _Optional[bool] = ..., paused_by_restore: _Optional[bool] = ..., schema_mode: _Optional[_Union[SchemaMode, str]] = ...) -> None: ...

class CreateBoundaryRequest(_message.Message):
    __slots__ = ("definition", "wait_ms")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    definition: BoundaryDefinition
    wait_ms: int
    def __init__(self, definition: _Optional[_Union[BoundaryDefinition, _Mapping]] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class CreateBoundaryResponse(_message.Message):
    __slots__ = ("boundary",)
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    boundary: Boundary
    def __init__(self, boundary: _Optional[_Union[Boundary, _Mapping]] = ...) -> None: ...

class GetBoundaryRequest(_message.Message):
    __slots__ = ("name", "consistency")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    name: str
    consistency: _types_pb2.ReadConsistency
    def __init__(self, name: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class GetBoundaryResponse(_message.Message):
    __slots__ = ("boundary", "statistics")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    STATISTICS_FIELD_NUMBER: _ClassVar[int]
    boundary: Boundary
    statistics: BoundaryStatistics
    def __init__(self, boundary: _Optional[_Union[Boundary, _Mapping]] = ..., statistics: _Optional[_Union[BoundaryStatistics, _Mapping]] = ...) -> None: ...

class BoundaryStatistics(_message.Message):
    __slots__ = ("events", "bytes", "first_position", "last_position", "groups", "scheduled", "quota_bytes")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    events: int
    bytes: int
    first_position: _types_pb2.Position
    last_position: _types_pb2.Position
    groups: int
    scheduled: int
    quota_bytes: int
    def __init__(self, events: _Optional[int] = ..., bytes: _Optional[int] = ..., first_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., last_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., groups: _Optional[int] = ..., scheduled: _Optional[int] = ..., quota_bytes: _Optional[int] = ...) -> None: ...

class DeleteBoundaryRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DeleteBoundaryResponse(_message.Message):
    __slots__ = ("boundary", "events")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    boundary: Boundary
    events: int
    def __init__(self, boundary: _Optional[_Union[Boundary, _Mapping]] = ..., events: _Optional[int] = ...) -> None: ...

class RetryBoundaryRequest(_message.Message):
    __slots__ = ("name", "wait_ms")
    NAME_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    name: str
    wait_ms: int
    def __init__(self, name: _Optional[str] = ..., wait_ms: _Optional[int] = ...) -> None: ...

class RetryBoundaryResponse(_message.Message):
    __slots__ = ("boundary",)
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    boundary: Boundary
    def __init__(self, boundary: _Optional[_Union[Boundary, _Mapping]] = ...) -> None: ...

class ListBoundariesRequest(_message.Message):
    __slots__ = ("from_name", "count", "consistency", "name_contains")
    FROM_NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    NAME_CONTAINS_FIELD_NUMBER: _ClassVar[int]
    from_name: str
    count: int
    consistency: _types_pb2.ReadConsistency
    name_contains: str
    def __init__(self, from_name: _Optional[str] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., name_contains: _Optional[str] = ...) -> None: ...

class ListBoundariesResponse(_message.Message):
    __slots__ = ("boundaries", "next_name")
    BOUNDARIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_NAME_FIELD_NUMBER: _ClassVar[int]
    boundaries: _containers.RepeatedCompositeFieldContainer[Boundary]
    next_name: str
    def __init__(self, boundaries: _Optional[_Iterable[_Union[Boundary, _Mapping]]] = ..., next_name: _Optional[str] = ...) -> None: ...

class Quota(_message.Message):
    __slots__ = ("events_per_second", "bytes_per_second", "stored_bytes")
    EVENTS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    STORED_BYTES_FIELD_NUMBER: _ClassVar[int]
    events_per_second: int
    bytes_per_second: int
    stored_bytes: int
    def __init__(self, events_per_second: _Optional[int] = ..., bytes_per_second: _Optional[int] = ..., stored_bytes: _Optional[int] = ...) -> None: ...

class SetQuotaRequest(_message.Message):
    __slots__ = ("boundary", "quota")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    quota: Quota
    def __init__(self, boundary: _Optional[str] = ..., quota: _Optional[_Union[Quota, _Mapping]] = ...) -> None: ...

class SetQuotaResponse(_message.Message):
    __slots__ = ("boundary",)
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    boundary: Boundary
    def __init__(self, boundary: _Optional[_Union[Boundary, _Mapping]] = ...) -> None: ...

class ChangeBoundaryRequest(_message.Message):
    __slots__ = ("name", "description", "idempotency_retention_ms", "max_age_ms", "max_events", "max_bytes", "until_settled", "partial_history", "paused", "confirm")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_EVENTS_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    UNTIL_SETTLED_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_HISTORY_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    name: str
    description: str
    idempotency_retention_ms: int
    max_age_ms: int
    max_events: int
    max_bytes: int
    until_settled: bool
    partial_history: bool
    paused: bool
    confirm: bool
    def __init__(self, name: _Optional[str] = ..., description: _Optional[str] = ..., idempotency_retention_ms: _Optional[int] = ..., max_age_ms: _Optional[int] = ..., max_events: _Optional[int] = ..., max_bytes: _Optional[int] = ..., until_settled: _Optional[bool] = ..., partial_history: _Optional[bool] = ..., paused: _Optional[bool] = ..., confirm: _Optional[bool] = ...) -> None: ...

class ChangeBoundaryResponse(_message.Message):
    __slots__ = ("boundary", "preview", "wanted", "removes")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    PREVIEW_FIELD_NUMBER: _ClassVar[int]
    WANTED_FIELD_NUMBER: _ClassVar[int]
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    boundary: Boundary
    preview: RetentionPreview
    wanted: Retention
    removes: RetentionPreview
    def __init__(self, boundary: _Optional[_Union[Boundary, _Mapping]] = ..., preview: _Optional[_Union[RetentionPreview, _Mapping]] = ..., wanted: _Optional[_Union[Retention, _Mapping]] = ..., removes: _Optional[_Union[RetentionPreview, _Mapping]] = ...) -> None: ...

class RetentionPreview(_message.Message):
    __slots__ = ("events", "bytes", "is_exact", "undelivered", "has_conditions", "clock_ms", "scheduled")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    UNDELIVERED_FIELD_NUMBER: _ClassVar[int]
    HAS_CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    events: int
    bytes: int
    is_exact: bool
    undelivered: int
    has_conditions: bool
    clock_ms: int
    scheduled: int
    def __init__(self, events: _Optional[int] = ..., bytes: _Optional[int] = ..., is_exact: _Optional[bool] = ..., undelivered: _Optional[int] = ..., has_conditions: _Optional[bool] = ..., clock_ms: _Optional[int] = ..., scheduled: _Optional[int] = ...) -> None: ...

class ListHoldsRequest(_message.Message):
    __slots__ = ("boundary", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class ListHoldsResponse(_message.Message):
    __slots__ = ("holds",)
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    holds: _containers.RepeatedCompositeFieldContainer[Hold]
    def __init__(self, holds: _Optional[_Iterable[_Union[Hold, _Mapping]]] = ...) -> None: ...

class Hold(_message.Message):
    __slots__ = ("kind", "name", "position")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    kind: HoldKind
    name: str
    position: _types_pb2.Position
    def __init__(self, kind: _Optional[_Union[HoldKind, str]] = ..., name: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...
