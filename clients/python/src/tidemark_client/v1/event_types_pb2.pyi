from tidemark_client.v1 import boundaries_pb2 as _boundaries_pb2
from tidemark_client.v1 import event_store_pb2 as _event_store_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ListEventTypesRequest(_message.Message):
    __slots__ = ("boundary", "from_token", "count", "consistency", "fresh", "with_scheduled")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FROM_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    FRESH_FIELD_NUMBER: _ClassVar[int]
    WITH_SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    from_token: str
    count: int
    consistency: _types_pb2.ReadConsistency
    fresh: bool
    with_scheduled: bool
    def __init__(self, boundary: _Optional[str] = ..., from_token: _Optional[str] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., fresh: _Optional[bool] = ..., with_scheduled: _Optional[bool] = ...) -> None: ...

class ListEventTypesResponse(_message.Message):
    __slots__ = ("types", "next_token", "complete", "counted_after", "counted_to", "events_counted", "events_stored", "events_unlisted", "read_state", "has_more_scheduled")
    TYPES_FIELD_NUMBER: _ClassVar[int]
    NEXT_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    COUNTED_AFTER_FIELD_NUMBER: _ClassVar[int]
    COUNTED_TO_FIELD_NUMBER: _ClassVar[int]
    EVENTS_COUNTED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_STORED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_UNLISTED_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    types: _containers.RepeatedCompositeFieldContainer[EventTypeSummary]
    next_token: str
    complete: bool
    counted_after: _types_pb2.Position
    counted_to: _types_pb2.Position
    events_counted: int
    events_stored: int
    events_unlisted: int
    read_state: _event_store_pb2.ReadState
    has_more_scheduled: bool
    def __init__(self, types: _Optional[_Iterable[_Union[EventTypeSummary, _Mapping]]] = ..., next_token: _Optional[str] = ..., complete: _Optional[bool] = ..., counted_after: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., counted_to: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., events_counted: _Optional[int] = ..., events_stored: _Optional[int] = ..., events_unlisted: _Optional[int] = ..., read_state: _Optional[_Union[_event_store_pb2.ReadState, _Mapping]] = ..., has_more_scheduled: _Optional[bool] = ...) -> None: ...

class EventTypeSummary(_message.Message):
    __slots__ = ("name", "events", "first_position", "last_position", "fields", "has_more_fields", "scheduled")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELDS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    name: str
    events: int
    first_position: _types_pb2.Position
    last_position: _types_pb2.Position
    fields: _containers.RepeatedCompositeFieldContainer[FieldSummary]
    has_more_fields: bool
    scheduled: int
    def __init__(self, name: _Optional[str] = ..., events: _Optional[int] = ..., first_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., last_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[FieldSummary, _Mapping]]] = ..., has_more_fields: _Optional[bool] = ..., scheduled: _Optional[int] = ...) -> None: ...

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

class EventTypeSchema(_message.Message):
    __slots__ = ("event_type", "schema", "number", "retired")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    RETIRED_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    schema: str
    number: int
    retired: bool
    def __init__(self, event_type: _Optional[str] = ..., schema: _Optional[str] = ..., number: _Optional[int] = ..., retired: _Optional[bool] = ...) -> None: ...

class DeclareSchemasRequest(_message.Message):
    __slots__ = ("boundary", "schemas", "dry_run", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    schemas: _containers.RepeatedCompositeFieldContainer[EventTypeSchema]
    dry_run: bool
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., schemas: _Optional[_Iterable[_Union[EventTypeSchema, _Mapping]]] = ..., dry_run: _Optional[bool] = ..., confirm: _Optional[bool] = ...) -> None: ...

class DeclareSchemasResponse(_message.Message):
    __slots__ = ("schemas", "mode", "warnings", "coded_warnings")
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    CODED_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    schemas: _containers.RepeatedCompositeFieldContainer[DeclaredSchema]
    mode: _boundaries_pb2.SchemaMode
    warnings: _containers.RepeatedScalarFieldContainer[str]
    coded_warnings: _containers.RepeatedCompositeFieldContainer[_types_pb2.Warning]
    def __init__(self, schemas: _Optional[_Iterable[_Union[DeclaredSchema, _Mapping]]] = ..., mode: _Optional[_Union[_boundaries_pb2.SchemaMode, str]] = ..., warnings: _Optional[_Iterable[str]] = ..., coded_warnings: _Optional[_Iterable[_Union[_types_pb2.Warning, _Mapping]]] = ...) -> None: ...

class DeclaredSchema(_message.Message):
    __slots__ = ("event_type", "number", "is_new", "retired")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    IS_NEW_FIELD_NUMBER: _ClassVar[int]
    RETIRED_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    number: int
    is_new: bool
    retired: bool
    def __init__(self, event_type: _Optional[str] = ..., number: _Optional[int] = ..., is_new: _Optional[bool] = ..., retired: _Optional[bool] = ...) -> None: ...

class RetireSchemaRequest(_message.Message):
    __slots__ = ("boundary", "event_type", "number", "undo", "withdraw")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    WITHDRAW_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    event_type: str
    number: int
    undo: bool
    withdraw: bool
    def __init__(self, boundary: _Optional[str] = ..., event_type: _Optional[str] = ..., number: _Optional[int] = ..., undo: _Optional[bool] = ..., withdraw: _Optional[bool] = ...) -> None: ...

class RetireSchemaResponse(_message.Message):
    __slots__ = ("accepted", "withdrawn")
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    WITHDRAWN_FIELD_NUMBER: _ClassVar[int]
    accepted: _containers.RepeatedScalarFieldContainer[int]
    withdrawn: str
    def __init__(self, accepted: _Optional[_Iterable[int]] = ..., withdrawn: _Optional[str] = ...) -> None: ...

class SetSchemaModeRequest(_message.Message):
    __slots__ = ("boundary", "mode", "progress")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    mode: _boundaries_pb2.SchemaMode
    progress: SchemaModeProgress
    def __init__(self, boundary: _Optional[str] = ..., mode: _Optional[_Union[_boundaries_pb2.SchemaMode, str]] = ..., progress: _Optional[_Union[SchemaModeProgress, _Mapping]] = ...) -> None: ...

class SetSchemaModeResponse(_message.Message):
    __slots__ = ("complete", "progress")
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    complete: bool
    progress: SchemaModeProgress
    def __init__(self, complete: _Optional[bool] = ..., progress: _Optional[_Union[SchemaModeProgress, _Mapping]] = ...) -> None: ...

class SchemaModeProgress(_message.Message):
    __slots__ = ("until_position", "previous_mode")
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_MODE_FIELD_NUMBER: _ClassVar[int]
    until_position: _types_pb2.Position
    previous_mode: _boundaries_pb2.SchemaMode
    def __init__(self, until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., previous_mode: _Optional[_Union[_boundaries_pb2.SchemaMode, str]] = ...) -> None: ...

class ListSchemasRequest(_message.Message):
    __slots__ = ("boundary", "event_type", "from_index", "count", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    FROM_INDEX_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    event_type: str
    from_index: int
    count: int
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., event_type: _Optional[str] = ..., from_index: _Optional[int] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class ListSchemasResponse(_message.Message):
    __slots__ = ("schemas", "next_index", "mode")
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    NEXT_INDEX_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    schemas: _containers.RepeatedCompositeFieldContainer[EventTypeSchema]
    next_index: int
    mode: _boundaries_pb2.SchemaMode
    def __init__(self, schemas: _Optional[_Iterable[_Union[EventTypeSchema, _Mapping]]] = ..., next_index: _Optional[int] = ..., mode: _Optional[_Union[_boundaries_pb2.SchemaMode, str]] = ...) -> None: ...

class ValidateEventsRequest(_message.Message):
    __slots__ = ("boundary", "events", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    events: _containers.RepeatedCompositeFieldContainer[_event_store_pb2.EventToSave]
    consistency: _containers.RepeatedCompositeFieldContainer[_types_pb2.Observation]
    def __init__(self, boundary: _Optional[str] = ..., events: _Optional[_Iterable[_Union[_event_store_pb2.EventToSave, _Mapping]]] = ..., consistency: _Optional[_Iterable[_Union[_types_pb2.Observation, _Mapping]]] = ...) -> None: ...

class ValidateEventsResponse(_message.Message):
    __slots__ = ("refused",)
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    refused: _containers.RepeatedCompositeFieldContainer[RefusedEvent]
    def __init__(self, refused: _Optional[_Iterable[_Union[RefusedEvent, _Mapping]]] = ...) -> None: ...

class RefusedEvent(_message.Message):
    __slots__ = ("index", "why")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    index: int
    why: str
    def __init__(self, index: _Optional[int] = ..., why: _Optional[str] = ...) -> None: ...

class CheckQueryRequest(_message.Message):
    __slots__ = ("boundary", "query", "schemas", "until_position")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    schemas: _containers.RepeatedCompositeFieldContainer[EventTypeSchema]
    until_position: _types_pb2.Position
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., schemas: _Optional[_Iterable[_Union[EventTypeSchema, _Mapping]]] = ..., until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class CheckQueryResponse(_message.Message):
    __slots__ = ("complete", "findings", "until_position")
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_POSITION_FIELD_NUMBER: _ClassVar[int]
    complete: bool
    findings: _containers.RepeatedCompositeFieldContainer[QueryFinding]
    until_position: _types_pb2.Position
    def __init__(self, complete: _Optional[bool] = ..., findings: _Optional[_Iterable[_Union[QueryFinding, _Mapping]]] = ..., until_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class QueryFinding(_message.Message):
    __slots__ = ("event_type", "field", "json_type", "events", "message")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    JSON_TYPE_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    field: str
    json_type: str
    events: int
    message: str
    def __init__(self, event_type: _Optional[str] = ..., field: _Optional[str] = ..., json_type: _Optional[str] = ..., events: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...
