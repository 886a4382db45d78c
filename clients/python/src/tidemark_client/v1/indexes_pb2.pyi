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

class IndexValueType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    INDEX_VALUE_TYPE_UNSPECIFIED: _ClassVar[IndexValueType]
    INDEX_VALUE_TYPE_TEXT: _ClassVar[IndexValueType]
    INDEX_VALUE_TYPE_NUMERIC: _ClassVar[IndexValueType]
    INDEX_VALUE_TYPE_BOOLEAN: _ClassVar[IndexValueType]
    INDEX_VALUE_TYPE_TIMESTAMPTZ: _ClassVar[IndexValueType]
    INDEX_VALUE_TYPE_ANY: _ClassVar[IndexValueType]

class ConditionCombinator(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONDITION_COMBINATOR_UNSPECIFIED: _ClassVar[ConditionCombinator]
    CONDITION_COMBINATOR_AND: _ClassVar[ConditionCombinator]
    CONDITION_COMBINATOR_OR: _ClassVar[ConditionCombinator]

class IndexState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    INDEX_STATE_UNSPECIFIED: _ClassVar[IndexState]
    INDEX_STATE_BUILDING: _ClassVar[IndexState]
    INDEX_STATE_READY: _ClassVar[IndexState]
INDEX_VALUE_TYPE_UNSPECIFIED: IndexValueType
INDEX_VALUE_TYPE_TEXT: IndexValueType
INDEX_VALUE_TYPE_NUMERIC: IndexValueType
INDEX_VALUE_TYPE_BOOLEAN: IndexValueType
INDEX_VALUE_TYPE_TIMESTAMPTZ: IndexValueType
INDEX_VALUE_TYPE_ANY: IndexValueType
CONDITION_COMBINATOR_UNSPECIFIED: ConditionCombinator
CONDITION_COMBINATOR_AND: ConditionCombinator
CONDITION_COMBINATOR_OR: ConditionCombinator
INDEX_STATE_UNSPECIFIED: IndexState
INDEX_STATE_BUILDING: IndexState
INDEX_STATE_READY: IndexState

class IndexField(_message.Message):
    __slots__ = ("json_key", "value_type")
    JSON_KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_TYPE_FIELD_NUMBER: _ClassVar[int]
    json_key: str
    value_type: IndexValueType
    def __init__(self, json_key: _Optional[str] = ..., value_type: _Optional[_Union[IndexValueType, str]] = ...) -> None: ...

class IndexDefinition(_message.Message):
    __slots__ = ("name", "fields", "conditions", "condition_combinator", "where", "holds_events")
    NAME_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    CONDITION_COMBINATOR_FIELD_NUMBER: _ClassVar[int]
    WHERE_FIELD_NUMBER: _ClassVar[int]
    HOLDS_EVENTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    fields: _containers.RepeatedCompositeFieldContainer[IndexField]
    conditions: _containers.RepeatedCompositeFieldContainer[_types_pb2.Tag]
    condition_combinator: ConditionCombinator
    where: _types_pb2.Query
    holds_events: bool
    def __init__(self, name: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[IndexField, _Mapping]]] = ..., conditions: _Optional[_Iterable[_Union[_types_pb2.Tag, _Mapping]]] = ..., condition_combinator: _Optional[_Union[ConditionCombinator, str]] = ..., where: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., holds_events: _Optional[bool] = ...) -> None: ...

class Index(_message.Message):
    __slots__ = ("definition", "built_in", "created_at", "state", "events_scanned", "percent")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    BUILT_IN_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    EVENTS_SCANNED_FIELD_NUMBER: _ClassVar[int]
    PERCENT_FIELD_NUMBER: _ClassVar[int]
    definition: IndexDefinition
    built_in: bool
    created_at: _timestamp_pb2.Timestamp
    state: IndexState
    events_scanned: int
    percent: int
    def __init__(self, definition: _Optional[_Union[IndexDefinition, _Mapping]] = ..., built_in: _Optional[bool] = ..., created_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., state: _Optional[_Union[IndexState, str]] = ..., events_scanned: _Optional[int] = ..., percent: _Optional[int] = ...) -> None: ...

class CreateIndexRequest(_message.Message):
    __slots__ = ("boundary", "definition")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    definition: IndexDefinition
    def __init__(self, boundary: _Optional[str] = ..., definition: _Optional[_Union[IndexDefinition, _Mapping]] = ...) -> None: ...

class CreateIndexResponse(_message.Message):
    __slots__ = ("index",)
    INDEX_FIELD_NUMBER: _ClassVar[int]
    index: Index
    def __init__(self, index: _Optional[_Union[Index, _Mapping]] = ...) -> None: ...

class DropIndexRequest(_message.Message):
    __slots__ = ("boundary", "name")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DropIndexResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetIndexRequest(_message.Message):
    __slots__ = ("boundary", "name")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    name: str
    def __init__(self, boundary: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class GetIndexResponse(_message.Message):
    __slots__ = ("index",)
    INDEX_FIELD_NUMBER: _ClassVar[int]
    index: Index
    def __init__(self, index: _Optional[_Union[Index, _Mapping]] = ...) -> None: ...

class ListIndexesRequest(_message.Message):
    __slots__ = ("boundary", "include_built_in", "from_name", "count")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_BUILT_IN_FIELD_NUMBER: _ClassVar[int]
    FROM_NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    include_built_in: bool
    from_name: str
    count: int
    def __init__(self, boundary: _Optional[str] = ..., include_built_in: _Optional[bool] = ..., from_name: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class ListIndexesResponse(_message.Message):
    __slots__ = ("indexes", "next_name")
    INDEXES_FIELD_NUMBER: _ClassVar[int]
    NEXT_NAME_FIELD_NUMBER: _ClassVar[int]
    indexes: _containers.RepeatedCompositeFieldContainer[Index]
    next_name: str
    def __init__(self, indexes: _Optional[_Iterable[_Union[Index, _Mapping]]] = ..., next_name: _Optional[str] = ...) -> None: ...
