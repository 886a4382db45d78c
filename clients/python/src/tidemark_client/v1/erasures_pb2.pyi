import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from tidemark_client.v1 import event_types_pb2 as _event_types_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ErasureState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ERASURE_STATE_UNSPECIFIED: _ClassVar[ErasureState]
    ERASURE_STATE_PLANNED: _ClassVar[ErasureState]
    ERASURE_STATE_RUNNING: _ClassVar[ErasureState]
    ERASURE_STATE_INTERRUPTED: _ClassVar[ErasureState]
    ERASURE_STATE_FINISHED: _ClassVar[ErasureState]
    ERASURE_STATE_SCRUBBING: _ClassVar[ErasureState]
    ERASURE_STATE_SCRUBBED: _ClassVar[ErasureState]
ERASURE_STATE_UNSPECIFIED: ErasureState
ERASURE_STATE_PLANNED: ErasureState
ERASURE_STATE_RUNNING: ErasureState
ERASURE_STATE_INTERRUPTED: ErasureState
ERASURE_STATE_FINISHED: ErasureState
ERASURE_STATE_SCRUBBING: ErasureState
ERASURE_STATE_SCRUBBED: ErasureState

class EraseRequest(_message.Message):
    __slots__ = ("boundary", "query", "fields", "all_except", "release", "reference", "id", "confirm", "release_all", "schemas", "only_given_schemas", "skip_copies")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    ALL_EXCEPT_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    RELEASE_ALL_FIELD_NUMBER: _ClassVar[int]
    SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    ONLY_GIVEN_SCHEMAS_FIELD_NUMBER: _ClassVar[int]
    SKIP_COPIES_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    fields: _containers.RepeatedScalarFieldContainer[str]
    all_except: _containers.RepeatedScalarFieldContainer[str]
    release: _containers.RepeatedScalarFieldContainer[str]
    reference: str
    id: str
    confirm: bool
    release_all: bool
    schemas: _containers.RepeatedCompositeFieldContainer[_event_types_pb2.EventTypeSchema]
    only_given_schemas: bool
    skip_copies: bool
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., fields: _Optional[_Iterable[str]] = ..., all_except: _Optional[_Iterable[str]] = ..., release: _Optional[_Iterable[str]] = ..., reference: _Optional[str] = ..., id: _Optional[str] = ..., confirm: _Optional[bool] = ..., release_all: _Optional[bool] = ..., schemas: _Optional[_Iterable[_Union[_event_types_pb2.EventTypeSchema, _Mapping]]] = ..., only_given_schemas: _Optional[bool] = ..., skip_copies: _Optional[bool] = ...) -> None: ...

class EraseResponse(_message.Message):
    __slots__ = ("erasure", "report")
    ERASURE_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    erasure: Erasure
    report: ErasureReport
    def __init__(self, erasure: _Optional[_Union[Erasure, _Mapping]] = ..., report: _Optional[_Union[ErasureReport, _Mapping]] = ...) -> None: ...

class Erasure(_message.Message):
    __slots__ = ("id", "boundary", "reference", "fields", "all_except", "release", "state", "until", "finished_at", "events", "contexts", "dropped_events", "parked_reasons", "archived", "archived_until")
    ID_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    REFERENCE_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    ALL_EXCEPT_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    FINISHED_AT_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CONTEXTS_FIELD_NUMBER: _ClassVar[int]
    DROPPED_EVENTS_FIELD_NUMBER: _ClassVar[int]
    PARKED_REASONS_FIELD_NUMBER: _ClassVar[int]
    ARCHIVED_FIELD_NUMBER: _ClassVar[int]
    ARCHIVED_UNTIL_FIELD_NUMBER: _ClassVar[int]
    id: str
    boundary: str
    reference: str
    fields: _containers.RepeatedScalarFieldContainer[str]
    all_except: _containers.RepeatedScalarFieldContainer[str]
    release: _containers.RepeatedScalarFieldContainer[str]
    state: ErasureState
    until: _timestamp_pb2.Timestamp
    finished_at: _timestamp_pb2.Timestamp
    events: int
    contexts: int
    dropped_events: int
    parked_reasons: int
    archived: bool
    archived_until: _timestamp_pb2.Timestamp
    def __init__(self, id: _Optional[str] = ..., boundary: _Optional[str] = ..., reference: _Optional[str] = ..., fields: _Optional[_Iterable[str]] = ..., all_except: _Optional[_Iterable[str]] = ..., release: _Optional[_Iterable[str]] = ..., state: _Optional[_Union[ErasureState, str]] = ..., until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., finished_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., events: _Optional[int] = ..., contexts: _Optional[int] = ..., dropped_events: _Optional[int] = ..., parked_reasons: _Optional[int] = ..., archived: _Optional[bool] = ..., archived_until: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class ErasureReport(_message.Message):
    __slots__ = ("matches", "removed", "kept", "spared", "changed", "other_names", "warnings", "follows_renames", "unmatched_values", "coded_warnings")
    MATCHES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    SPARED_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    OTHER_NAMES_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_RENAMES_FIELD_NUMBER: _ClassVar[int]
    UNMATCHED_VALUES_FIELD_NUMBER: _ClassVar[int]
    CODED_WARNINGS_FIELD_NUMBER: _ClassVar[int]
    matches: int
    removed: _containers.RepeatedCompositeFieldContainer[RemovedField]
    kept: _containers.RepeatedScalarFieldContainer[str]
    spared: int
    changed: ErasureCounts
    other_names: _containers.RepeatedScalarFieldContainer[str]
    warnings: _containers.RepeatedScalarFieldContainer[str]
    follows_renames: bool
    unmatched_values: _containers.RepeatedScalarFieldContainer[str]
    coded_warnings: _containers.RepeatedCompositeFieldContainer[_types_pb2.Warning]
    def __init__(self, matches: _Optional[int] = ..., removed: _Optional[_Iterable[_Union[RemovedField, _Mapping]]] = ..., kept: _Optional[_Iterable[str]] = ..., spared: _Optional[int] = ..., changed: _Optional[_Union[ErasureCounts, _Mapping]] = ..., other_names: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., follows_renames: _Optional[bool] = ..., unmatched_values: _Optional[_Iterable[str]] = ..., coded_warnings: _Optional[_Iterable[_Union[_types_pb2.Warning, _Mapping]]] = ...) -> None: ...

class ErasureCounts(_message.Message):
    __slots__ = ("events", "contexts", "dropped_events", "parked_reasons")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CONTEXTS_FIELD_NUMBER: _ClassVar[int]
    DROPPED_EVENTS_FIELD_NUMBER: _ClassVar[int]
    PARKED_REASONS_FIELD_NUMBER: _ClassVar[int]
    events: int
    contexts: int
    dropped_events: int
    parked_reasons: int
    def __init__(self, events: _Optional[int] = ..., contexts: _Optional[int] = ..., dropped_events: _Optional[int] = ..., parked_reasons: _Optional[int] = ...) -> None: ...

class RemovedField(_message.Message):
    __slots__ = ("name", "events", "events_with_several")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    EVENTS_WITH_SEVERAL_FIELD_NUMBER: _ClassVar[int]
    name: str
    events: int
    events_with_several: int
    def __init__(self, name: _Optional[str] = ..., events: _Optional[int] = ..., events_with_several: _Optional[int] = ...) -> None: ...

class ListErasuresRequest(_message.Message):
    __slots__ = ("boundary", "from_id", "count", "consistency")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FROM_ID_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    from_id: str
    count: int
    consistency: _types_pb2.ReadConsistency
    def __init__(self, boundary: _Optional[str] = ..., from_id: _Optional[str] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class ListErasuresResponse(_message.Message):
    __slots__ = ("erasures", "next_id")
    ERASURES_FIELD_NUMBER: _ClassVar[int]
    NEXT_ID_FIELD_NUMBER: _ClassVar[int]
    erasures: _containers.RepeatedCompositeFieldContainer[Erasure]
    next_id: str
    def __init__(self, erasures: _Optional[_Iterable[_Union[Erasure, _Mapping]]] = ..., next_id: _Optional[str] = ...) -> None: ...
