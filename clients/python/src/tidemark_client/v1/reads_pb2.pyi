from tidemark_client.v1 import event_store_pb2 as _event_store_pb2
from tidemark_client.v1 import subscriptions_pb2 as _subscriptions_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetEventsStreamRequest(_message.Message):
    __slots__ = ("request_id", "read", "timeout_ms", "latest", "write_result")
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    LATEST_FIELD_NUMBER: _ClassVar[int]
    WRITE_RESULT_FIELD_NUMBER: _ClassVar[int]
    request_id: int
    read: _event_store_pb2.GetEventsRequest
    timeout_ms: int
    latest: _event_store_pb2.GetLatestByCriteriaRequest
    write_result: _event_store_pb2.GetWriteResultRequest
    def __init__(self, request_id: _Optional[int] = ..., read: _Optional[_Union[_event_store_pb2.GetEventsRequest, _Mapping]] = ..., timeout_ms: _Optional[int] = ..., latest: _Optional[_Union[_event_store_pb2.GetLatestByCriteriaRequest, _Mapping]] = ..., write_result: _Optional[_Union[_event_store_pb2.GetWriteResultRequest, _Mapping]] = ...) -> None: ...

class GetEventsStreamResponse(_message.Message):
    __slots__ = ("request_id", "page", "error", "too_large", "latest", "write_result")
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    TOO_LARGE_FIELD_NUMBER: _ClassVar[int]
    LATEST_FIELD_NUMBER: _ClassVar[int]
    WRITE_RESULT_FIELD_NUMBER: _ClassVar[int]
    request_id: int
    page: EventPage
    error: _types_pb2.Error
    too_large: TooLargeForStream
    latest: _event_store_pb2.GetLatestByCriteriaResponse
    write_result: _event_store_pb2.GetWriteResultResponse
    def __init__(self, request_id: _Optional[int] = ..., page: _Optional[_Union[EventPage, _Mapping]] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ..., too_large: _Optional[_Union[TooLargeForStream, _Mapping]] = ..., latest: _Optional[_Union[_event_store_pb2.GetLatestByCriteriaResponse, _Mapping]] = ..., write_result: _Optional[_Union[_event_store_pb2.GetWriteResultResponse, _Mapping]] = ...) -> None: ...

class EventPage(_message.Message):
    __slots__ = ("batch", "next_position", "context_position", "read_state")
    BATCH_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    READ_STATE_FIELD_NUMBER: _ClassVar[int]
    batch: _subscriptions_pb2.EventBatch
    next_position: _types_pb2.Position
    context_position: _types_pb2.Position
    read_state: _event_store_pb2.ReadState
    def __init__(self, batch: _Optional[_Union[_subscriptions_pb2.EventBatch, _Mapping]] = ..., next_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., context_position: _Optional[_Union[_types_pb2.Position, _Mapping]] = ..., read_state: _Optional[_Union[_event_store_pb2.ReadState, _Mapping]] = ...) -> None: ...

class TooLargeForStream(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
