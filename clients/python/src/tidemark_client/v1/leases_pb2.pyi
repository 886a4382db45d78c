from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class LeaseKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LEASE_KIND_UNSPECIFIED: _ClassVar[LeaseKind]
    LEASE_KIND_DUTY: _ClassVar[LeaseKind]
    LEASE_KIND_RELAY: _ClassVar[LeaseKind]
    LEASE_KIND_SUBSCRIBER: _ClassVar[LeaseKind]

class RelayMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RELAY_MODE_UNSPECIFIED: _ClassVar[RelayMode]
    RELAY_MODE_HINT: _ClassVar[RelayMode]
    RELAY_MODE_EVENT: _ClassVar[RelayMode]

class RelayState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RELAY_STATE_UNSPECIFIED: _ClassVar[RelayState]
    RELAY_STATE_CONNECTING: _ClassVar[RelayState]
    RELAY_STATE_RUNNING: _ClassVar[RelayState]
    RELAY_STATE_RETRYING: _ClassVar[RelayState]
    RELAY_STATE_STOPPED: _ClassVar[RelayState]
LEASE_KIND_UNSPECIFIED: LeaseKind
LEASE_KIND_DUTY: LeaseKind
LEASE_KIND_RELAY: LeaseKind
LEASE_KIND_SUBSCRIBER: LeaseKind
RELAY_MODE_UNSPECIFIED: RelayMode
RELAY_MODE_HINT: RelayMode
RELAY_MODE_EVENT: RelayMode
RELAY_STATE_UNSPECIFIED: RelayState
RELAY_STATE_CONNECTING: RelayState
RELAY_STATE_RUNNING: RelayState
RELAY_STATE_RETRYING: RelayState
RELAY_STATE_STOPPED: RelayState

class ListLeasesRequest(_message.Message):
    __slots__ = ("from_token", "count", "consistency")
    FROM_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    from_token: bytes
    count: int
    consistency: _types_pb2.ReadConsistency
    def __init__(self, from_token: _Optional[bytes] = ..., count: _Optional[int] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ...) -> None: ...

class ListLeasesResponse(_message.Message):
    __slots__ = ("leases", "next_token")
    LEASES_FIELD_NUMBER: _ClassVar[int]
    NEXT_TOKEN_FIELD_NUMBER: _ClassVar[int]
    leases: _containers.RepeatedCompositeFieldContainer[Lease]
    next_token: bytes
    def __init__(self, leases: _Optional[_Iterable[_Union[Lease, _Mapping]]] = ..., next_token: _Optional[bytes] = ...) -> None: ...

class Lease(_message.Message):
    __slots__ = ("kind", "boundary", "incarnation", "name", "node_id", "epoch", "duration_ms", "remaining_ms", "held_ms", "relay")
    KIND_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    REMAINING_MS_FIELD_NUMBER: _ClassVar[int]
    HELD_MS_FIELD_NUMBER: _ClassVar[int]
    RELAY_FIELD_NUMBER: _ClassVar[int]
    kind: LeaseKind
    boundary: str
    incarnation: int
    name: str
    node_id: int
    epoch: int
    duration_ms: int
    remaining_ms: int
    held_ms: int
    relay: RelayStatus
    def __init__(self, kind: _Optional[_Union[LeaseKind, str]] = ..., boundary: _Optional[str] = ..., incarnation: _Optional[int] = ..., name: _Optional[str] = ..., node_id: _Optional[int] = ..., epoch: _Optional[int] = ..., duration_ms: _Optional[int] = ..., remaining_ms: _Optional[int] = ..., held_ms: _Optional[int] = ..., relay: _Optional[_Union[RelayStatus, _Mapping]] = ...) -> None: ...

class RelayStatus(_message.Message):
    __slots__ = ("boundary", "epoch", "mode", "state", "position", "lag_events", "lag_ms", "published", "last_error", "lag_is_exact")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAG_EVENTS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    PUBLISHED_FIELD_NUMBER: _ClassVar[int]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    LAG_IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    epoch: int
    mode: RelayMode
    state: RelayState
    position: _types_pb2.Position
    lag_events: int
    lag_ms: int
    published: int
    last_error: str
    lag_is_exact: bool
    def __init__(self, boundary: _Optional[str] = ..., epoch: _Optional[int] = ..., mode: _Optional[_Union[RelayMode, str]] = ..., state: _Optional[_Union[RelayState, str]] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., lag_events: _Optional[int] = ..., lag_ms: _Optional[int] = ..., published: _Optional[int] = ..., last_error: _Optional[str] = ..., lag_is_exact: _Optional[bool] = ...) -> None: ...
