from tidemark_client.v1 import boundaries_pb2 as _boundaries_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TakeBackupRequest(_message.Message):
    __slots__ = ("consistency", "boundary", "credentials")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    consistency: _types_pb2.ReadConsistency
    boundary: str
    credentials: bool
    def __init__(self, consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., boundary: _Optional[str] = ..., credentials: _Optional[bool] = ...) -> None: ...

class TakeBackupResponse(_message.Message):
    __slots__ = ("data", "events", "events_total")
    DATA_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    EVENTS_TOTAL_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    events: int
    events_total: int
    def __init__(self, data: _Optional[bytes] = ..., events: _Optional[int] = ..., events_total: _Optional[int] = ...) -> None: ...

class BeginImportRequest(_message.Message):
    __slots__ = ("definition",)
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    definition: _boundaries_pb2.BoundaryDefinition
    def __init__(self, definition: _Optional[_Union[_boundaries_pb2.BoundaryDefinition, _Mapping]] = ...) -> None: ...

class BeginImportResponse(_message.Message):
    __slots__ = ("boundary",)
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    boundary: _boundaries_pb2.Boundary
    def __init__(self, boundary: _Optional[_Union[_boundaries_pb2.Boundary, _Mapping]] = ...) -> None: ...

class ImportRowsRequest(_message.Message):
    __slots__ = ("boundary", "incarnation", "last_event_id", "rows")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    incarnation: int
    last_event_id: int
    rows: _containers.RepeatedCompositeFieldContainer[ImportedRow]
    def __init__(self, boundary: _Optional[str] = ..., incarnation: _Optional[int] = ..., last_event_id: _Optional[int] = ..., rows: _Optional[_Iterable[_Union[ImportedRow, _Mapping]]] = ...) -> None: ...

class ImportedRow(_message.Message):
    __slots__ = ("key", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ...) -> None: ...

class ImportRowsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FinishImportRequest(_message.Message):
    __slots__ = ("boundary", "incarnation", "clock_ms", "removed_to", "last_event_id")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TO_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    incarnation: int
    clock_ms: int
    removed_to: _types_pb2.Position
    last_event_id: int
    def __init__(self, boundary: _Optional[str] = ..., incarnation: _Optional[int] = ..., clock_ms: _Optional[int] = ..., removed_to: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., last_event_id: _Optional[int] = ...) -> None: ...

class FinishImportResponse(_message.Message):
    __slots__ = ("wait_ms", "boundary")
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    wait_ms: int
    boundary: _boundaries_pb2.Boundary
    def __init__(self, wait_ms: _Optional[int] = ..., boundary: _Optional[_Union[_boundaries_pb2.Boundary, _Mapping]] = ...) -> None: ...
