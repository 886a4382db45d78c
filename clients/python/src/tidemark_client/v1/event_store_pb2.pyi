import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class EventToSave(_message.Message):
    __slots__ = ("event_id", "event_type", "data", "metadata", "content_type", "attributes", "deliver_at_ms", "delay_ms", "ttl_ms", "fire_if")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    DELIVER_AT_MS_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    FIRE_IF_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    event_type: str
    data: bytes
    metadata: bytes
    content_type: str
    attributes: _containers.RepeatedCompositeFieldContainer[_types_pb2.Attribute]
    deliver_at_ms: int
    delay_ms: int
    ttl_ms: int
    fire_if: _containers.RepeatedCompositeFieldContainer[_types_pb2.Observation]
    def __init__(self, event_id: _Optional[str] = ..., event_type: _Optional[str] = ..., data: _Optional[bytes] = ..., metadata: _Optional[bytes] = ..., content_type: _Optional[str] = ..., attributes: _Optional[_Iterable[_Union[_types_pb2.Attribute, _Mapping]]] = ..., deliver_at_ms: _Optional[int] = ..., delay_ms: _Optional[int] = ..., ttl_ms: _Optional[int] = ..., fire_if: _Optional[_Iterable[_Union[_types_pb2.Observation, _Mapping]]] = ...) -> None: ...

class SaveEventsRequest(_message.Message):
    __slots__ = ("boundary", "events", "consistency", "idempotency_key", "tracking", "traceparent", "tracestate", "fingerprint", "basis", "tracking_alias")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEY_FIELD_NUMBER: _ClassVar[int]
    TRACKING_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    TRACESTATE_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    BASIS_FIELD_NUMBER: _ClassVar[int]
    TRACKING_ALIAS_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    events: _containers.RepeatedCompositeFieldContainer[EventToSave]
    consistency: _containers.RepeatedCompositeFieldContainer[_types_pb2.Observation]
    idempotency_key: str
    tracking: Tracking
    traceparent: str
    tracestate: str
    fingerprint: str
    basis: Basis
    tracking_alias: Tracking
    def __init__(self, boundary: _Optional[str] = ..., events: _Optional[_Iterable[_Union[EventToSave, _Mapping]]] = ..., consistency: _Optional[_Iterable[_Union[_types_pb2.Observation, _Mapping]]] = ..., idempotency_key: _Optional[str] = ..., tracking: _Optional[_Union[Tracking, _Mapping]] = ..., traceparent: _Optional[str] = ..., tracestate: _Optional[str] = ..., fingerprint: _Optional[str] = ..., basis: _Optional[_Union[Basis, _Mapping]] = ..., tracking_alias: _Optional[_Union[Tracking, _Mapping]] = ...) -> None: ...

class Basis(_message.Message):
    __slots__ = ("view_token", "first_position", "expires_at_ms")
    VIEW_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_MS_FIELD_NUMBER: _ClassVar[int]
    view_token: int
    first_position: _types_pb2.Position
    expires_at_ms: int
    def __init__(self, view_token: _Optional[int] = ..., first_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., expires_at_ms: _Optional[int] = ...) -> None: ...

class Tracking(_message.Message):
    __slots__ = ("source", "position")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    source: str
    position: int
    def __init__(self, source: _Optional[str] = ..., position: _Optional[int] = ...) -> None: ...

class WriteResult(_message.Message):
    __slots__ = ("log_position", "write_id", "already_applied", "handles")
    LOG_POSITION_FIELD_NUMBER: _ClassVar[int]
    WRITE_ID_FIELD_NUMBER: _ClassVar[int]
    ALREADY_APPLIED_FIELD_NUMBER: _ClassVar[int]
    HANDLES_FIELD_NUMBER: _ClassVar[int]
    log_position: _types_pb2.Position
    write_id: str
    already_applied: bool
    handles: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, log_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., write_id: _Optional[str] = ..., already_applied: _Optional[bool] = ..., handles: _Optional[_Iterable[int]] = ...) -> None: ...

class SaveEventsStreamRequest(_message.Message):
    __slots__ = ("request_id", "save", "timeout_ms")
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    SAVE_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    request_id: int
    save: SaveEventsRequest
    timeout_ms: int
    def __init__(self, request_id: _Optional[int] = ..., save: _Optional[_Union[SaveEventsRequest, _Mapping]] = ..., timeout_ms: _Optional[int] = ...) -> None: ...

class SaveEventsStreamResponse(_message.Message):
    __slots__ = ("request_id", "written", "error")
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    request_id: int
    written: WriteResult
    error: _types_pb2.Error
    def __init__(self, request_id: _Optional[int] = ..., written: _Optional[_Union[WriteResult, _Mapping]] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("position", "event_id", "event_type", "data", "metadata", "content_type", "attributes", "write_id", "date_created", "date_appended", "expires_at", "condition", "erasure", "traceparent", "tracestate")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    WRITE_ID_FIELD_NUMBER: _ClassVar[int]
    DATE_CREATED_FIELD_NUMBER: _ClassVar[int]
    DATE_APPENDED_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    CONDITION_FIELD_NUMBER: _ClassVar[int]
    ERASURE_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    TRACESTATE_FIELD_NUMBER: _ClassVar[int]
    position: _types_pb2.Position
    event_id: str
    event_type: str
    data: bytes
    metadata: bytes
    content_type: str
    attributes: _containers.RepeatedCompositeFieldContainer[_types_pb2.Attribute]
    write_id: str
    date_created: _timestamp_pb2.Timestamp
    date_appended: _timestamp_pb2.Timestamp
    expires_at: _timestamp_pb2.Timestamp
    condition: Condition
    erasure: str
    traceparent: str
    tracestate: str
    def __init__(self, position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., event_id: _Optional[str] = ..., event_type: _Optional[str] = ..., data: _Optional[bytes] = ..., metadata: _Optional[bytes] = ..., content_type: _Optional[str] = ..., attributes: _Optional[_Iterable[_Union[_types_pb2.Attribute, _Mapping]]] = ..., write_id: _Optional[str] = ..., date_created: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., date_appended: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., condition: _Optional[_Union[Condition, _Mapping]] = ..., erasure: _Optional[str] = ..., traceparent: _Optional[str] = ..., tracestate: _Optional[str] = ...) -> None: ...

class Condition(_message.Message):
    __slots__ = ("handle", "fire_if", "next_index")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    FIRE_IF_FIELD_NUMBER: _ClassVar[int]
    NEXT_INDEX_FIELD_NUMBER: _ClassVar[int]
    handle: int
    fire_if: _containers.RepeatedCompositeFieldContainer[_types_pb2.Observation]
    next_index: int
    def __init__(self, handle: _Optional[int] = ..., fire_if: _Optional[_Iterable[_Union[_types_pb2.Observation, _Mapping]]] = ..., next_index: _Optional[int] = ...) -> None: ...

class GetEventsRequest(_message.Message):
    __slots__ = ("boundary", "query", "from_position", "count", "direction", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    from_position: _types_pb2.Position
    count: int
    direction: _types_pb2.Direction
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., from_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., count: _Optional[int] = ..., direction: _Optional[_Union[_types_pb2.Direction, str]] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class GetEventsResponse(_message.Message):
    __slots__ = ("events", "has_more", "next_position", "context_position", "read_state")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[Event]
    has_more: bool
    next_position: _types_pb2.Position
    context_position: _types_pb2.Position
    read_state: ReadState
    def __init__(self, events: _Optional[_Iterable[_Union[Event, _Mapping]]] = ..., has_more: _Optional[bool] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., context_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ...) -> None: ...

class ReadEventsRequest(_message.Message):
    __slots__ = ("boundary", "query", "from_position", "count", "direction", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    from_position: _types_pb2.Position
    count: int
    direction: _types_pb2.Direction
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., from_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., count: _Optional[int] = ..., direction: _Optional[_Union[_types_pb2.Direction, str]] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class ReadEventsResponse(_message.Message):
    __slots__ = ("events", "next_position", "context_position", "read_state")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[Event]
    next_position: _types_pb2.Position
    context_position: _types_pb2.Position
    read_state: ReadState
    def __init__(self, events: _Optional[_Iterable[_Union[Event, _Mapping]]] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., context_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ...) -> None: ...

class CountEventsRequest(_message.Message):
    __slots__ = ("boundary", "query", "from_position", "until_position", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    from_position: _types_pb2.Position
    until_position: _types_pb2.Position
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., from_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class CountEventsResponse(_message.Message):
    __slots__ = ("count", "next_position", "head_position", "read_state")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    HEAD_POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    count: int
    next_position: _types_pb2.Position
    head_position: _types_pb2.Position
    read_state: ReadState
    def __init__(self, count: _Optional[int] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., head_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ...) -> None: ...

class GetLatestByCriteriaRequest(_message.Message):
    __slots__ = ("boundary", "criteria", "consistency", "from_index", "count", "text", "until_position")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    CRITERIA_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    FROM_INDEX_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    criteria: _containers.RepeatedCompositeFieldContainer[_types_pb2.Criterion]
    consistency: _types_pb2.ReadConsistency
    from_index: int
    count: int
    text: str
    until_position: _types_pb2.Position
    def __init__(self, boundary: _Optional[str] = ..., criteria: _Optional[_Iterable[_Union[_types_pb2.Criterion, _Mapping]]] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., from_index: _Optional[int] = ..., count: _Optional[int] = ..., text: _Optional[str] = ..., until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class GetLatestByCriteriaResponse(_message.Message):
    __slots__ = ("results", "context_position", "read_state", "next_index")
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    NEXT_INDEX_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[LatestEvent]
    context_position: _types_pb2.Position
    read_state: ReadState
    next_index: int
    def __init__(self, results: _Optional[_Iterable[_Union[LatestEvent, _Mapping]]] = ..., context_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ..., next_index: _Optional[int] = ...) -> None: ...

class LatestEvent(_message.Message):
    __slots__ = ("event",)
    EVENT_FIELD_NUMBER: _ClassVar[int]
    event: Event
    def __init__(self, event: _Optional[_Union[Event, _Mapping]] = ...) -> None: ...

class GetWriteContextRequest(_message.Message):
    __slots__ = ("boundary", "write_id", "consistency", "from_index", "count", "handle")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    WRITE_ID_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    FROM_INDEX_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    write_id: str
    consistency: _types_pb2.ReadConsistency
    from_index: int
    count: int
    handle: int
    def __init__(self, boundary: _Optional[str] = ..., write_id: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., from_index: _Optional[int] = ..., count: _Optional[int] = ..., handle: _Optional[int] = ...) -> None: ...

class GetWriteContextResponse(_message.Message):
    __slots__ = ("observations", "read_state", "next_index", "erased_fields", "scheduled_by")
    OBSERVATIONS_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    NEXT_INDEX_FIELD_NUMBER: _ClassVar[int]
    ERASED_FIELDS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_BY_FIELD_NUMBER: _ClassVar[int]
    observations: _containers.RepeatedCompositeFieldContainer[_types_pb2.Observation]
    read_state: ReadState
    next_index: int
    erased_fields: _containers.RepeatedScalarFieldContainer[str]
    scheduled_by: int
    def __init__(self, observations: _Optional[_Iterable[_Union[_types_pb2.Observation, _Mapping]]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ..., next_index: _Optional[int] = ..., erased_fields: _Optional[_Iterable[str]] = ..., scheduled_by: _Optional[int] = ...) -> None: ...

class GetWriteResultRequest(_message.Message):
    __slots__ = ("boundary", "idempotency_key", "consistency", "fingerprint")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEY_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    idempotency_key: str
    consistency: _types_pb2.ReadConsistency
    fingerprint: str
    def __init__(self, boundary: _Optional[str] = ..., idempotency_key: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., fingerprint: _Optional[str] = ...) -> None: ...

class GetWriteResultResponse(_message.Message):
    __slots__ = ("written", "read_state", "fingerprint_matches")
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_MATCHES_FIELD_NUMBER: _ClassVar[int]
    written: WriteResult
    read_state: ReadState
    fingerprint_matches: bool
    def __init__(self, written: _Optional[_Union[WriteResult, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ..., fingerprint_matches: _Optional[bool] = ...) -> None: ...

class GetDependentsRequest(_message.Message):
    __slots__ = ("boundary", "position", "from_position", "count", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    position: _types_pb2.Position
    from_position: _types_pb2.Position
    count: int
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., from_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class GetDependentsResponse(_message.Message):
    __slots__ = ("dependents", "next_position", "read_state")
    DEPENDENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    dependents: _containers.RepeatedCompositeFieldContainer[Dependent]
    next_position: _types_pb2.Position
    read_state: ReadState
    def __init__(self, dependents: _Optional[_Iterable[_Union[Dependent, _Mapping]]] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ...) -> None: ...

class Dependent(_message.Message):
    __slots__ = ("write_id", "position", "event", "observation_index")
    WRITE_ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EVENT_FIELD_NUMBER: _ClassVar[int]
    OBSERVATION_INDEX_FIELD_NUMBER: _ClassVar[int]
    write_id: str
    position: _types_pb2.Position
    event: Event
    observation_index: int
    def __init__(self, write_id: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., event: _Optional[_Union[Event, _Mapping]] = ..., observation_index: _Optional[int] = ...) -> None: ...

class GetTrackingRequest(_message.Message):
    __slots__ = ("boundary", "source", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    source: str
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., source: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class GetTrackingResponse(_message.Message):
    __slots__ = ("tracking", "read_state")
    TRACKING_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    tracking: Tracking
    read_state: ReadState
    def __init__(self, tracking: _Optional[_Union[Tracking, _Mapping]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ...) -> None: ...

class ExplainQueryRequest(_message.Message):
    __slots__ = ("boundary", "query", "consistency", "from_index", "count")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    FROM_INDEX_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    consistency: _types_pb2.ReadConsistency
    from_index: int
    count: int
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., from_index: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class ExplainQueryResponse(_message.Message):
    __slots__ = ("plans", "keys_examined", "budget_exceeded", "latest_position", "advised_fields", "read_state", "next_index", "unseen_fields", "nearest_fields", "unseen_types", "nearest_types", "schema_warning", "lookup_advice", "coded_warnings")
    PLANS_FIELD_NUMBER: _ClassVar[int]
    KEYS_EXAMINED_FIELD_NUMBER: _ClassVar[int]
    BUDGET_EXCEEDED_FIELD_NUMBER: _ClassVar[int]
    LATEST_POSITION_FIELD_NUMBER: _ClassVar[int]
    ADVISED_FIELDS_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    NEXT_INDEX_FIELD_NUMBER: _ClassVar[int]
    UNSEEN_FIELDS_FIELD_NUMBER: _ClassVar[int]
    NEAREST_FIELDS_FIELD_NUMBER: _ClassVar[int]
    UNSEEN_TYPES_FIELD_NUMBER: _ClassVar[int]
    NEAREST_TYPES_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_WARNING_FIELD_NUMBER: _ClassVar[int]
    LOOKUP_ADVICE_FIELD_NUMBER: _ClassVar[int]
    CODED_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    plans: _containers.RepeatedCompositeFieldContainer[CriterionPlan]
    keys_examined: int
    budget_exceeded: bool
    latest_position: _types_pb2.Position
    advised_fields: _containers.RepeatedScalarFieldContainer[str]
    read_state: ReadState
    next_index: int
    unseen_fields: _containers.RepeatedScalarFieldContainer[str]
    nearest_fields: _containers.RepeatedScalarFieldContainer[str]
    unseen_types: _containers.RepeatedScalarFieldContainer[str]
    nearest_types: _containers.RepeatedScalarFieldContainer[str]
    schema_warning: str
    lookup_advice: str
    coded_warnings: _containers.RepeatedCompositeFieldContainer[_types_pb2.Warning]
    def __init__(self, plans: _Optional[_Iterable[_Union[CriterionPlan, _Mapping]]] = ..., keys_examined: _Optional[int] = ..., budget_exceeded: _Optional[bool] = ..., latest_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., advised_fields: _Optional[_Iterable[str]] = ..., read_state: _Optional[_Union[ReadState, _Mapping]] = ..., next_index: _Optional[int] = ..., unseen_fields: _Optional[_Iterable[str]] = ..., nearest_fields: _Optional[_Iterable[str]] = ..., unseen_types: _Optional[_Iterable[str]] = ..., nearest_types: _Optional[_Iterable[str]] = ..., schema_warning: _Optional[str] = ..., lookup_advice: _Optional[str] = ..., coded_warnings: _Optional[_Iterable[_Union[_types_pb2.Warning, _Mapping]]] = ...) -> None: ...

class CriterionPlan(_message.Message):
    __slots__ = ("criterion", "indexes", "description", "filters", "holds_events")
    CRITERION_FIELD_NUMBER: _ClassVar[int]
    INDEXES_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    HOLDS_EVENTS_FIELD_NUMBER: _ClassVar[int]
    criterion: _types_pb2.Criterion
    indexes: _containers.RepeatedScalarFieldContainer[str]
    description: str
    filters: _containers.RepeatedCompositeFieldContainer[_types_pb2.Tag]
    holds_events: bool
    def __init__(self, criterion: _Optional[_Union[_types_pb2.Criterion, _Mapping]] = ..., indexes: _Optional[_Iterable[str]] = ..., description: _Optional[str] = ..., filters: _Optional[_Iterable[_Union[_types_pb2.Tag, _Mapping]]] = ..., holds_events: _Optional[bool] = ...) -> None: ...

class ReadState(_message.Message):
    __slots__ = ("node_id", "applied_index", "applied_event_id", "clock_ms", "leader_contact_ms", "head_position", "removed_to", "incarnation", "erased_id", "cluster_digest", "view_token")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    LEADER_CONTACT_MS_FIELD_NUMBER: _ClassVar[int]
    HEAD_POSITION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TO_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    ERASED_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_DIGEST_FIELD_NUMBER: _ClassVar[int]
    VIEW_TOKEN_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    applied_index: int
    applied_event_id: int
    clock_ms: int
    leader_contact_ms: int
    head_position: _types_pb2.Position
    removed_to: _types_pb2.Position
    incarnation: int
    erased_id: int
    cluster_digest: int
    view_token: int
    def __init__(self, node_id: _Optional[int] = ..., applied_index: _Optional[int] = ..., applied_event_id: _Optional[int] = ..., clock_ms: _Optional[int] = ..., leader_contact_ms: _Optional[int] = ..., head_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., removed_to: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., incarnation: _Optional[int] = ..., erased_id: _Optional[int] = ..., cluster_digest: _Optional[int] = ..., view_token: _Optional[int] = ...) -> None: ...

class PingRequest(_message.Message):
    __slots__ = ("payload",)
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    payload: bytes
    def __init__(self, payload: _Optional[bytes] = ...) -> None: ...

class PingResponse(_message.Message):
    __slots__ = ("payload",)
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    payload: bytes
    def __init__(self, payload: _Optional[bytes] = ...) -> None: ...

class GetServerInfoRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetServerInfoResponse(_message.Message):
    __slots__ = ("version", "node_id", "cluster_id", "engine", "uptime_ms", "limits", "cluster_identity", "ancestors")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    ENGINE_FIELD_NUMBER: _ClassVar[int]
    UPTIME_MS_FIELD_NUMBER: _ClassVar[int]
    LIMITS_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_IDENTITY_FIELD_NUMBER: _ClassVar[int]
    ANCESTORS_FIELD_NUMBER: _ClassVar[int]
    version: str
    node_id: int
    cluster_id: bytes
    engine: str
    uptime_ms: int
    limits: Limits
    cluster_identity: str
    ancestors: _containers.RepeatedCompositeFieldContainer[Ancestor]
    def __init__(self, version: _Optional[str] = ..., node_id: _Optional[int] = ..., cluster_id: _Optional[bytes] = ..., engine: _Optional[str] = ..., uptime_ms: _Optional[int] = ..., limits: _Optional[_Union[Limits, _Mapping]] = ..., cluster_identity: _Optional[str] = ..., ancestors: _Optional[_Iterable[_Union[Ancestor, _Mapping]]] = ...) -> None: ...

class Ancestor(_message.Message):
    __slots__ = ("cluster_identity", "last_event_id", "clock_ms")
    CLUSTER_IDENTITY_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    cluster_identity: str
    last_event_id: int
    clock_ms: int
    def __init__(self, cluster_identity: _Optional[str] = ..., last_event_id: _Optional[int] = ..., clock_ms: _Optional[int] = ...) -> None: ...

class Limits(_message.Message):
    __slots__ = ("max_event_bytes", "max_save_bytes", "max_events_per_save", "max_page_bytes", "max_count", "max_observations", "max_criteria", "max_tags", "max_answer_bytes")
    MAX_EVENT_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_SAVE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_EVENTS_PER_SAVE_FIELD_NUMBER: _ClassVar[int]
    MAX_PAGE_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_COUNT_FIELD_NUMBER: _ClassVar[int]
    MAX_OBSERVATIONS_FIELD_NUMBER: _ClassVar[int]
    MAX_CRITERIA_FIELD_NUMBER: _ClassVar[int]
    MAX_TAGS_FIELD_NUMBER: _ClassVar[int]
    MAX_ANSWER_BYTES_FIELD_NUMBER: _ClassVar[int]
    max_event_bytes: int
    max_save_bytes: int
    max_events_per_save: int
    max_page_bytes: int
    max_count: int
    max_observations: int
    max_criteria: int
    max_tags: int
    max_answer_bytes: int
    def __init__(self, max_event_bytes: _Optional[int] = ..., max_save_bytes: _Optional[int] = ..., max_events_per_save: _Optional[int] = ..., max_page_bytes: _Optional[int] = ..., max_count: _Optional[int] = ..., max_observations: _Optional[int] = ..., max_criteria: _Optional[int] = ..., max_tags: _Optional[int] = ..., max_answer_bytes: _Optional[int] = ...) -> None: ...
