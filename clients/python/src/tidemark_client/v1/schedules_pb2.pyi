import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from tidemark_client.v1 import boundaries_pb2 as _boundaries_pb2
from tidemark_client.v1 import event_store_pb2 as _event_store_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListScheduledRequest(_message.Message):
    __slots__ = ("boundary", "from_position", "count", "consistency", "query")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    from_position: _types_pb2.Position
    count: int
    consistency: _types_pb2.ReadConsistency
    query: _types_pb2.Query
    def __init__(self, boundary: _Optional[str] = ..., from_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ...) -> None: ...

class ListScheduledResponse(_message.Message):
    __slots__ = ("events", "next_position", "scheduled", "read_state", "last_position", "is_filtered")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    IS_FILTERED_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_store_pb2.Event]
    next_position: _types_pb2.Position
    scheduled: int
    read_state: _event_store_pb2.ReadState
    last_position: _types_pb2.Position
    is_filtered: bool
    def __init__(self, events: _Optional[_Iterable[_Union[_event_store_pb2.Event, _Mapping]]] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., scheduled: _Optional[int] = ..., read_state: _Optional[_Union[_event_store_pb2.ReadState, _Mapping]] = ..., last_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., is_filtered: _Optional[bool] = ...) -> None: ...

class CancelScheduledRequest(_message.Message):
    __slots__ = ("boundary", "position", "handle")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    position: _types_pb2.Position
    handle: int
    def __init__(self, boundary: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., handle: _Optional[int] = ...) -> None: ...

class CancelScheduledResponse(_message.Message):
    __slots__ = ("removes",)
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    removes: _boundaries_pb2.RetentionPreview
    def __init__(self, removes: _Optional[_Union[_boundaries_pb2.RetentionPreview, _Mapping]] = ...) -> None: ...

class RescheduleScheduledRequest(_message.Message):
    __slots__ = ("boundary", "position", "deliver_at_ms", "handle")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    DELIVER_AT_MS_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    position: _types_pb2.Position
    deliver_at_ms: int
    handle: int
    def __init__(self, boundary: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., deliver_at_ms: _Optional[int] = ..., handle: _Optional[int] = ...) -> None: ...

class RescheduleScheduledResponse(_message.Message):
    __slots__ = ("position",)
    POSITION_FIELD_NUMBER: _ClassVar[int]
    position: _types_pb2.Position
    def __init__(self, position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class GetScheduledOutcomeRequest(_message.Message):
    __slots__ = ("boundary", "handle", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    handle: int
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., handle: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class GetScheduledOutcomeResponse(_message.Message):
    __slots__ = ("pending", "happened", "dropped", "cancelled", "read_state")
    PENDING_FIELD_NUMBER: _ClassVar[int]
    HAPPENED_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    pending: _timestamp_pb2.Timestamp
    happened: _types_pb2.Position
    dropped: _types_pb2.ContextConflict
    cancelled: Cancelled
    read_state: _event_store_pb2.ReadState
    def __init__(self, pending: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., happened: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., dropped: _Optional[_Union[_types_pb2.ContextConflict, _Mapping]] = ..., cancelled: _Optional[_Union[Cancelled, _Mapping]] = ..., read_state: _Optional[_Union[_event_store_pb2.ReadState, _Mapping]] = ...) -> None: ...

class Cancelled(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
