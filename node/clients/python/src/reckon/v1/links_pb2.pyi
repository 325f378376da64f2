from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class LinkStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LINK_STATUS_UNSPECIFIED: _ClassVar[LinkStatus]
    LINK_STATUS_RUNNING: _ClassVar[LinkStatus]
    LINK_STATUS_STOPPED: _ClassVar[LinkStatus]
    LINK_STATUS_ERROR: _ClassVar[LinkStatus]
LINK_STATUS_UNSPECIFIED: LinkStatus
LINK_STATUS_RUNNING: LinkStatus
LINK_STATUS_STOPPED: LinkStatus
LINK_STATUS_ERROR: LinkStatus

class LinkDefinition(_message.Message):
    __slots__ = ("name", "stream_id", "pattern", "all", "filter", "transform", "backfill", "age_ms_max", "events_max", "skip_failed", "accept_uncovered")
    NAME_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    TRANSFORM_FIELD_NUMBER: _ClassVar[int]
    BACKFILL_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    EVENTS_MAX_FIELD_NUMBER: _ClassVar[int]
    SKIP_FAILED_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCOVERED_FIELD_NUMBER: _ClassVar[int]
    name: str
    stream_id: str
    pattern: str
    all: bool
    filter: str
    transform: str
    backfill: bool
    age_ms_max: int
    events_max: int
    skip_failed: bool
    accept_uncovered: bool
    def __init__(self, name: _Optional[str] = ..., stream_id: _Optional[str] = ..., pattern: _Optional[str] = ..., all: _Optional[bool] = ..., filter: _Optional[str] = ..., transform: _Optional[str] = ..., backfill: _Optional[bool] = ..., age_ms_max: _Optional[int] = ..., events_max: _Optional[int] = ..., skip_failed: _Optional[bool] = ..., accept_uncovered: _Optional[bool] = ...) -> None: ...

class Link(_message.Message):
    __slots__ = ("definition", "status", "link_stream", "created_at_us", "next_position", "processed", "skipped", "failed", "last_event_position", "last_event_epoch_us", "last_error", "failed_position")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    LINK_STREAM_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_US_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    PROCESSED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    FAILED_POSITION_FIELD_NUMBER: _ClassVar[int]
    definition: LinkDefinition
    status: LinkStatus
    link_stream: str
    created_at_us: int
    next_position: int
    processed: int
    skipped: int
    failed: int
    last_event_position: int
    last_event_epoch_us: int
    last_error: str
    failed_position: int
    def __init__(self, definition: _Optional[_Union[LinkDefinition, _Mapping]] = ..., status: _Optional[_Union[LinkStatus, str]] = ..., link_stream: _Optional[str] = ..., created_at_us: _Optional[int] = ..., next_position: _Optional[int] = ..., processed: _Optional[int] = ..., skipped: _Optional[int] = ..., failed: _Optional[int] = ..., last_event_position: _Optional[int] = ..., last_event_epoch_us: _Optional[int] = ..., last_error: _Optional[str] = ..., failed_position: _Optional[int] = ...) -> None: ...

class CreateLinkRequest(_message.Message):
    __slots__ = ("definition", "start", "accept_incomplete")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    definition: LinkDefinition
    start: bool
    accept_incomplete: bool
    def __init__(self, definition: _Optional[_Union[LinkDefinition, _Mapping]] = ..., start: _Optional[bool] = ..., accept_incomplete: _Optional[bool] = ...) -> None: ...

class CreateLinkResponse(_message.Message):
    __slots__ = ("link", "created", "removed", "doubt")
    LINK_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    link: Link
    created: bool
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ..., created: _Optional[bool] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class UpdateLinkRequest(_message.Message):
    __slots__ = ("definition",)
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    definition: LinkDefinition
    def __init__(self, definition: _Optional[_Union[LinkDefinition, _Mapping]] = ...) -> None: ...

class UpdateLinkResponse(_message.Message):
    __slots__ = ("link", "updated")
    LINK_FIELD_NUMBER: _ClassVar[int]
    UPDATED_FIELD_NUMBER: _ClassVar[int]
    link: Link
    updated: bool
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ..., updated: _Optional[bool] = ...) -> None: ...

class SkipLinkEventRequest(_message.Message):
    __slots__ = ("name", "position")
    NAME_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    name: str
    position: int
    def __init__(self, name: _Optional[str] = ..., position: _Optional[int] = ...) -> None: ...

class SkipLinkEventResponse(_message.Message):
    __slots__ = ("link", "skipped")
    LINK_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    link: Link
    skipped: bool
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ..., skipped: _Optional[bool] = ...) -> None: ...

class GetLinkRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class GetLinkResponse(_message.Message):
    __slots__ = ("link",)
    LINK_FIELD_NUMBER: _ClassVar[int]
    link: Link
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ...) -> None: ...

class ListLinksRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListLinksResponse(_message.Message):
    __slots__ = ("links",)
    LINKS_FIELD_NUMBER: _ClassVar[int]
    links: _containers.RepeatedCompositeFieldContainer[Link]
    def __init__(self, links: _Optional[_Iterable[_Union[Link, _Mapping]]] = ...) -> None: ...

class StartLinkRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class StartLinkResponse(_message.Message):
    __slots__ = ("link", "removed", "doubt")
    LINK_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    link: Link
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class StopLinkRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class StopLinkResponse(_message.Message):
    __slots__ = ("link",)
    LINK_FIELD_NUMBER: _ClassVar[int]
    link: Link
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ...) -> None: ...

class DeleteLinkRequest(_message.Message):
    __slots__ = ("name", "delete_stream")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DELETE_STREAM_FIELD_NUMBER: _ClassVar[int]
    name: str
    delete_stream: bool
    def __init__(self, name: _Optional[str] = ..., delete_stream: _Optional[bool] = ...) -> None: ...

class DeleteLinkResponse(_message.Message):
    __slots__ = ("stream_deleted",)
    STREAM_DELETED_FIELD_NUMBER: _ClassVar[int]
    stream_deleted: bool
    def __init__(self, stream_deleted: _Optional[bool] = ...) -> None: ...

class LinkInfoRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class LinkInfoResponse(_message.Message):
    __slots__ = ("link", "lag_events", "lag_estimated", "link_stream_version", "removed", "doubt")
    LINK_FIELD_NUMBER: _ClassVar[int]
    LAG_EVENTS_FIELD_NUMBER: _ClassVar[int]
    LAG_ESTIMATED_FIELD_NUMBER: _ClassVar[int]
    LINK_STREAM_VERSION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    link: Link
    lag_events: int
    lag_estimated: bool
    link_stream_version: int
    removed: _event_pb2.RemovedEvents
    doubt: bool
    def __init__(self, link: _Optional[_Union[Link, _Mapping]] = ..., lag_events: _Optional[int] = ..., lag_estimated: _Optional[bool] = ..., link_stream_version: _Optional[int] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...
