from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ImportRequest(_message.Message):
    __slots__ = ("events", "preserve", "allow_plain", "whole_streams")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    PRESERVE_FIELD_NUMBER: _ClassVar[int]
    ALLOW_PLAIN_FIELD_NUMBER: _ClassVar[int]
    WHOLE_STREAMS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    preserve: bool
    allow_plain: bool
    whole_streams: bool
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., preserve: _Optional[bool] = ..., allow_plain: _Optional[bool] = ..., whole_streams: _Optional[bool] = ...) -> None: ...

class ImportResponse(_message.Message):
    __slots__ = ("imported", "skipped", "ended_preservation")
    IMPORTED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    ENDED_PRESERVATION_FIELD_NUMBER: _ClassVar[int]
    imported: int
    skipped: int
    ended_preservation: bool
    def __init__(self, imported: _Optional[int] = ..., skipped: _Optional[int] = ..., ended_preservation: _Optional[bool] = ...) -> None: ...
