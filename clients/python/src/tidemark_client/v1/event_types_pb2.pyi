from tidemark_client.v1 import event_store_pb2 as _event_store_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListEventTypesRequest(_message.Message):
    __slots__ = ("boundary", "from_token", "count", "consistency", "fresh")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FROM_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    FRESH_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    from_token: str
    count: int
    consistency: _types_pb2.ReadConsistency
    fresh: bool
    def __init__(self, boundary: _Optional[str] = ..., from_token: _Optional[str] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., fresh: bool = ...) -> None: ...

class ListEventTypesResponse(_message.Message):
    __slots__ = ("types", "next_token", "complete", "counted_after", "counted_to", "events_counted", "events_stored", "events_unlisted", "read_state")
    TYPES_FIELD_NUMBER: _ClassVar[int]
    NEXT_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AFTER_FIELD_NUMBER: _ClassVar[int]
    COUNTED_TO_FIELD_NUMBER: _ClassVar[int]
    EVENTS_COUNTED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_STORED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_UNLISTED_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    types: _containers.RepeatedCompositeFieldContainer[EventTypeSummary]
    next_token: str
    complete: bool
    counted_after: _types_pb2.Position
    counted_to: _types_pb2.Position
    events_counted: int
    events_stored: int
    events_unlisted: int
    read_state: _event_store_pb2.ReadState
    def __init__(self, types: _Optional[_Iterable[_Union[EventTypeSummary, _Mapping]]] = ..., next_token: _Optional[str] = ..., complete: bool = ..., counted_after: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., counted_to: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., events_counted: _Optional[int] = ..., events_stored: _Optional[int] = ..., events_unlisted: _Optional[int] = ..., read_state: _Optional[_Union[_event_store_pb2.ReadState, _Mapping]] = ...) -> None: ...

class EventTypeSummary(_message.Message):
    __slots__ = ("name", "events", "first_position", "last_position", "fields", "has_more_fields")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELDS_FIELD_NUMBER: _ClassVar[int]
    name: str
    events: int
    first_position: _types_pb2.Position
    last_position: _types_pb2.Position
    fields: _containers.RepeatedCompositeFieldContainer[FieldSummary]
    has_more_fields: bool
    def __init__(self, name: _Optional[str] = ..., events: _Optional[int] = ..., first_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., last_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[FieldSummary, _Mapping]]] = ..., has_more_fields: bool = ...) -> None: ...

class FieldSummary(_message.Message):
    __slots__ = ("name", "events", "strings", "numbers", "booleans", "nulls", "attributes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    STRINGS_FIELD_NUMBER: _ClassVar[int]
    NUMBERS_FIELD_NUMBER: _ClassVar[int]
    BOOLEANS_FIELD_NUMBER: _ClassVar[int]
    NULLS_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    events: int
    strings: int
    numbers: int
    booleans: int
    nulls: int
    attributes: int
    def __init__(self, name: _Optional[str] = ..., events: _Optional[int] = ..., strings: _Optional[int] = ..., numbers: _Optional[int] = ..., booleans: _Optional[int] = ..., nulls: _Optional[int] = ..., attributes: _Optional[int] = ...) -> None: ...
