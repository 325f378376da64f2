from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Repetition(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REPETITION_UNSPECIFIED: _ClassVar[Repetition]
    REPETITION_BEGINNING: _ClassVar[Repetition]
    REPETITION_WHOLE: _ClassVar[Repetition]
REPETITION_UNSPECIFIED: Repetition
REPETITION_BEGINNING: Repetition
REPETITION_WHOLE: Repetition

class ImportRequest(_message.Message):
    __slots__ = ("events", "preserve", "allow_plain", "whole_streams", "preceding_event_ids", "accept_incomplete", "accept_out_of_order", "overtaken_versions", "follows_stored_events", "repetition")
    class PrecedingEventIdsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    class OvertakenVersionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: OvertakenVersions
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[OvertakenVersions, _Mapping]] = ...) -> None: ...
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    PRESERVE_FIELD_NUMBER: _ClassVar[int]
    ALLOW_PLAIN_FIELD_NUMBER: _ClassVar[int]
    WHOLE_STREAMS_FIELD_NUMBER: _ClassVar[int]
    PRECEDING_EVENT_IDS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_OUT_OF_ORDER_FIELD_NUMBER: _ClassVar[int]
    OVERTAKEN_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_STORED_EVENTS_FIELD_NUMBER: _ClassVar[int]
    REPETITION_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    preserve: bool
    allow_plain: bool
    whole_streams: bool
    preceding_event_ids: _containers.ScalarMap[str, str]
    accept_incomplete: bool
    accept_out_of_order: bool
    overtaken_versions: _containers.MessageMap[str, OvertakenVersions]
    follows_stored_events: bool
    repetition: Repetition
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., preserve: _Optional[bool] = ..., allow_plain: _Optional[bool] = ..., whole_streams: _Optional[bool] = ..., preceding_event_ids: _Optional[_Mapping[str, str]] = ..., accept_incomplete: _Optional[bool] = ..., accept_out_of_order: _Optional[bool] = ..., overtaken_versions: _Optional[_Mapping[str, OvertakenVersions]] = ..., follows_stored_events: _Optional[bool] = ..., repetition: _Optional[_Union[Repetition, str]] = ...) -> None: ...

class OvertakenVersions(_message.Message):
    __slots__ = ("first", "last")
    FIRST_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    first: int
    last: int
    def __init__(self, first: _Optional[int] = ..., last: _Optional[int] = ...) -> None: ...

class ImportResponse(_message.Message):
    __slots__ = ("imported", "skipped", "ended_preservation", "removed", "overtaken_versions")
    class OvertakenVersionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: OvertakenVersions
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[OvertakenVersions, _Mapping]] = ...) -> None: ...
    IMPORTED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    ENDED_PRESERVATION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    OVERTAKEN_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    imported: int
    skipped: int
    ended_preservation: bool
    removed: int
    overtaken_versions: _containers.MessageMap[str, OvertakenVersions]
    def __init__(self, imported: _Optional[int] = ..., skipped: _Optional[int] = ..., ended_preservation: _Optional[bool] = ..., removed: _Optional[int] = ..., overtaken_versions: _Optional[_Mapping[str, OvertakenVersions]] = ...) -> None: ...
