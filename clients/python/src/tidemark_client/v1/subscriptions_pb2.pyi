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

class CatchUpSubscribeToEventsRequest(_message.Message):
    __slots__ = ("boundary", "query", "after_position", "subscriber_name", "consistency", "resume", "heartbeat_ms", "reports_position")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBER_NAME_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    REPORTS_POSITION_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    query: _types_pb2.Query
    after_position: _types_pb2.Position
    subscriber_name: str
    consistency: _types_pb2.ReadConsistency
    resume: bool
    heartbeat_ms: int
    reports_position: bool
    def __init__(self, boundary: _Optional[str] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., after_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., subscriber_name: _Optional[str] = ..., consistency: _Optional[_Union[_types_pb2.ReadConsistency, _Mapping]] = ..., resume: _Optional[bool] = ..., heartbeat_ms: _Optional[int] = ..., reports_position: _Optional[bool] = ...) -> None: ...

class CatchUpSubscribeToEventsResponse(_message.Message):
    __slots__ = ("started", "events", "caught_up", "heartbeat")
    STARTED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    started: SubscriptionStarted
    events: EventBatch
    caught_up: CaughtUp
    heartbeat: Heartbeat
    def __init__(self, started: _Optional[_Union[SubscriptionStarted, _Mapping]] = ..., events: _Optional[_Union[EventBatch, _Mapping]] = ..., caught_up: _Optional[_Union[CaughtUp, _Mapping]] = ..., heartbeat: _Optional[_Union[Heartbeat, _Mapping]] = ...) -> None: ...

class SubscriptionStarted(_message.Message):
    __slots__ = ("node_id", "after_position", "epoch", "removed_to")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TO_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    after_position: _types_pb2.Position
    epoch: int
    removed_to: _types_pb2.Position
    def __init__(self, node_id: _Optional[int] = ..., after_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., epoch: _Optional[int] = ..., removed_to: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class EventBatch(_message.Message):
    __slots__ = ("events", "has_more")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_store_pb2.Event]
    has_more: bool
    def __init__(self, events: _Optional[_Iterable[_Union[_event_store_pb2.Event, _Mapping]]] = ..., has_more: _Optional[bool] = ...) -> None: ...

class CaughtUp(_message.Message):
    __slots__ = ("position", "clock_ms")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MS_FIELD_NUMBER: _ClassVar[int]
    position: _types_pb2.Position
    clock_ms: int
    def __init__(self, position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., clock_ms: _Optional[int] = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ("position",)
    POSITION_FIELD_NUMBER: _ClassVar[int]
    position: _types_pb2.Position
    def __init__(self, position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class CommitPositionRequest(_message.Message):
    __slots__ = ("boundary", "subscriber_name", "position", "rewind", "failure", "has_recovered")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBER_NAME_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REWIND_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    HAS_RECOVERED_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    subscriber_name: str
    position: _types_pb2.Position
    rewind: bool
    failure: SubscriberFailure
    has_recovered: bool
    def __init__(self, boundary: _Optional[str] = ..., subscriber_name: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., rewind: _Optional[bool] = ..., failure: _Optional[_Union[SubscriberFailure, _Mapping]] = ..., has_recovered: _Optional[bool] = ...) -> None: ...

class SubscriberFailure(_message.Message):
    __slots__ = ("message", "position", "failed_at")
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    FAILED_AT_FIELD_NUMBER: _ClassVar[int]
    message: str
    position: _types_pb2.Position
    failed_at: _timestamp_pb2.Timestamp
    def __init__(self, message: _Optional[str] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., failed_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class CommitPositionResponse(_message.Message):
    __slots__ = ("position",)
    POSITION_FIELD_NUMBER: _ClassVar[int]
    position: _types_pb2.Position
    def __init__(self, position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class DeletePositionRequest(_message.Message):
    __slots__ = ("boundary", "subscriber_name", "relay", "source", "confirm")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBER_NAME_FIELD_NUMBER: _ClassVar[int]
    RELAY_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    subscriber_name: str
    relay: bool
    source: str
    confirm: bool
    def __init__(self, boundary: _Optional[str] = ..., subscriber_name: _Optional[str] = ..., relay: _Optional[bool] = ..., source: _Optional[str] = ..., confirm: _Optional[bool] = ...) -> None: ...

class DeletePositionResponse(_message.Message):
    __slots__ = ("removes",)
    REMOVES_FIELD_NUMBER: _ClassVar[int]
    removes: _boundaries_pb2.RetentionPreview
    def __init__(self, removes: _Optional[_Union[_boundaries_pb2.RetentionPreview, _Mapping]] = ...) -> None: ...

class RewindPositionRequest(_message.Message):
    __slots__ = ("boundary", "subscriber_name", "after_position", "since")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBER_NAME_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    subscriber_name: str
    after_position: _types_pb2.Position
    since: _timestamp_pb2.Timestamp
    def __init__(self, boundary: _Optional[str] = ..., subscriber_name: _Optional[str] = ..., after_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., since: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ...) -> None: ...

class RewindPositionResponse(_message.Message):
    __slots__ = ("position",)
    POSITION_FIELD_NUMBER: _ClassVar[int]
    position: _types_pb2.Position
    def __init__(self, position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class ListSubscriptionsRequest(_message.Message):
    __slots__ = ("boundary", "from_token", "count")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    FROM_TOKEN_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    from_token: bytes
    count: int
    def __init__(self, boundary: _Optional[str] = ..., from_token: _Optional[bytes] = ..., count: _Optional[int] = ...) -> None: ...

class ListSubscriptionsResponse(_message.Message):
    __slots__ = ("subscriptions", "unanswered", "next_token")
    SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    UNANSWERED_FIELD_NUMBER: _ClassVar[int]
    NEXT_TOKEN_FIELD_NUMBER: _ClassVar[int]
    subscriptions: _containers.RepeatedCompositeFieldContainer[Subscription]
    unanswered: _containers.RepeatedCompositeFieldContainer[UnansweredNode]
    next_token: bytes
    def __init__(self, subscriptions: _Optional[_Iterable[_Union[Subscription, _Mapping]]] = ..., unanswered: _Optional[_Iterable[_Union[UnansweredNode, _Mapping]]] = ..., next_token: _Optional[bytes] = ...) -> None: ...

class UnansweredNode(_message.Message):
    __slots__ = ("node_id", "problem")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    problem: str
    def __init__(self, node_id: _Optional[int] = ..., problem: _Optional[str] = ...) -> None: ...

class Subscription(_message.Message):
    __slots__ = ("boundary", "subscriber_name", "node_id", "started_at", "epoch", "position", "committed_position", "committed_at", "lag_events", "lag_ms", "events_sent", "query", "id", "lag_is_exact", "failure")
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBER_NAME_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_POSITION_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_AT_FIELD_NUMBER: _ClassVar[int]
    LAG_EVENTS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    EVENTS_SENT_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LAG_IS_EXACT_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    boundary: str
    subscriber_name: str
    node_id: int
    started_at: _timestamp_pb2.Timestamp
    epoch: int
    position: _types_pb2.Position
    committed_position: _types_pb2.Position
    committed_at: _timestamp_pb2.Timestamp
    lag_events: int
    lag_ms: int
    events_sent: int
    query: _types_pb2.Query
    id: int
    lag_is_exact: bool
    failure: SubscriberFailure
    def __init__(self, boundary: _Optional[str] = ..., subscriber_name: _Optional[str] = ..., node_id: _Optional[int] = ..., started_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., epoch: _Optional[int] = ..., position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., committed_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., committed_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., lag_events: _Optional[int] = ..., lag_ms: _Optional[int] = ..., events_sent: _Optional[int] = ..., query: _Optional[_Union[_types_pb2.Query, _Mapping]] = ..., id: _Optional[int] = ..., lag_is_exact: _Optional[bool] = ..., failure: _Optional[_Union[SubscriberFailure, _Mapping]] = ...) -> None: ...
