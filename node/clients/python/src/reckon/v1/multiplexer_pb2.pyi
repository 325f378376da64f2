from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import streams_pb2 as _streams_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MultiplexRequest(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[MultiplexedItem]
    def __init__(self, items: _Optional[_Iterable[_Union[MultiplexedItem, _Mapping]]] = ...) -> None: ...

class MultiplexedItem(_message.Message):
    __slots__ = ("append", "read", "timeout_ms", "traceparent", "attempt")
    APPEND_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    append: bytes
    read: bytes
    timeout_ms: int
    traceparent: str
    attempt: str
    def __init__(self, append: _Optional[bytes] = ..., read: _Optional[bytes] = ..., timeout_ms: _Optional[int] = ..., traceparent: _Optional[str] = ..., attempt: _Optional[str] = ...) -> None: ...

class MultiplexResponse(_message.Message):
    __slots__ = ("answers", "leader", "declined_from", "traced")
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    DECLINED_FROM_FIELD_NUMBER: _ClassVar[int]
    TRACED_FIELD_NUMBER: _ClassVar[int]
    answers: _containers.RepeatedCompositeFieldContainer[MultiplexedAnswer]
    leader: str
    declined_from: int
    traced: bool
    def __init__(self, answers: _Optional[_Iterable[_Union[MultiplexedAnswer, _Mapping]]] = ..., leader: _Optional[str] = ..., declined_from: _Optional[int] = ..., traced: _Optional[bool] = ...) -> None: ...

class MultiplexedAnswer(_message.Message):
    __slots__ = ("number", "result", "failed")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    number: int
    result: bytes
    failed: _streams_pb2.Failure
    def __init__(self, number: _Optional[int] = ..., result: _Optional[bytes] = ..., failed: _Optional[_Union[_streams_pb2.Failure, _Mapping]] = ...) -> None: ...

class ShortRead(_message.Message):
    __slots__ = ("header", "events")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    header: _streams_pb2.ReadHeader
    events: _streams_pb2.EventBatch
    def __init__(self, header: _Optional[_Union[_streams_pb2.ReadHeader, _Mapping]] = ..., events: _Optional[_Union[_streams_pb2.EventBatch, _Mapping]] = ...) -> None: ...
