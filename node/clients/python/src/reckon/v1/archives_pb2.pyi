from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Archive(_message.Message):
    __slots__ = ("stream_id", "key", "first_version", "last_version", "original_bytes", "compressed_bytes", "archived_at_us", "object")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    ORIGINAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    COMPRESSED_BYTES_FIELD_NUMBER: _ClassVar[int]
    ARCHIVED_AT_US_FIELD_NUMBER: _ClassVar[int]
    OBJECT_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    key: str
    first_version: int
    last_version: int
    original_bytes: int
    compressed_bytes: int
    archived_at_us: int
    object: str
    def __init__(self, stream_id: _Optional[str] = ..., key: _Optional[str] = ..., first_version: _Optional[int] = ..., last_version: _Optional[int] = ..., original_bytes: _Optional[int] = ..., compressed_bytes: _Optional[int] = ..., archived_at_us: _Optional[int] = ..., object: _Optional[str] = ...) -> None: ...

class CheckArchiveSupportRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CheckArchiveSupportResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListArchivesRequest(_message.Message):
    __slots__ = ("stream_id", "page_token")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    page_token: str
    def __init__(self, stream_id: _Optional[str] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListArchivesResponse(_message.Message):
    __slots__ = ("archives", "next_page_token")
    ARCHIVES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    archives: _containers.RepeatedCompositeFieldContainer[Archive]
    next_page_token: str
    def __init__(self, archives: _Optional[_Iterable[_Union[Archive, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ExistsArchiveRequest(_message.Message):
    __slots__ = ("stream_id", "key")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    key: str
    def __init__(self, stream_id: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class ExistsArchiveResponse(_message.Message):
    __slots__ = ("exists",)
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    exists: bool
    def __init__(self, exists: _Optional[bool] = ...) -> None: ...

class ReadArchiveRequest(_message.Message):
    __slots__ = ("stream_id", "key", "from_version")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    FROM_VERSION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    key: str
    from_version: int
    def __init__(self, stream_id: _Optional[str] = ..., key: _Optional[str] = ..., from_version: _Optional[int] = ...) -> None: ...

class ReadArchiveResponse(_message.Message):
    __slots__ = ("events",)
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ...) -> None: ...

class VerifyArchivesRequest(_message.Message):
    __slots__ = ("stream_id", "key", "page_token")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    key: str
    page_token: str
    def __init__(self, stream_id: _Optional[str] = ..., key: _Optional[str] = ..., page_token: _Optional[str] = ...) -> None: ...

class VerifyArchivesResponse(_message.Message):
    __slots__ = ("archives", "next_page_token")
    ARCHIVES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    archives: _containers.RepeatedCompositeFieldContainer[Archive]
    next_page_token: str
    def __init__(self, archives: _Optional[_Iterable[_Union[Archive, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class DeleteArchivesRequest(_message.Message):
    __slots__ = ("stream_id", "before_version")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    BEFORE_VERSION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    before_version: int
    def __init__(self, stream_id: _Optional[str] = ..., before_version: _Optional[int] = ...) -> None: ...

class DeleteArchivesResponse(_message.Message):
    __slots__ = ("archives", "has_more", "notices")
    ARCHIVES_FIELD_NUMBER: _ClassVar[int]
    HAS_MORE_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    archives: _containers.RepeatedCompositeFieldContainer[Archive]
    has_more: bool
    notices: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, archives: _Optional[_Iterable[_Union[Archive, _Mapping]]] = ..., has_more: _Optional[bool] = ..., notices: _Optional[_Iterable[str]] = ...) -> None: ...

class RestoreArchiveRequest(_message.Message):
    __slots__ = ("stream_id", "key", "target_stream_id", "page_token", "accept_incomplete", "accept_out_of_order")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    TARGET_STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_OUT_OF_ORDER_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    key: str
    target_stream_id: str
    page_token: str
    accept_incomplete: bool
    accept_out_of_order: bool
    def __init__(self, stream_id: _Optional[str] = ..., key: _Optional[str] = ..., target_stream_id: _Optional[str] = ..., page_token: _Optional[str] = ..., accept_incomplete: _Optional[bool] = ..., accept_out_of_order: _Optional[bool] = ...) -> None: ...

class RestoreArchiveResponse(_message.Message):
    __slots__ = ("restored", "skipped", "renamed", "out_of_order", "erased", "next_page_token")
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    RENAMED_FIELD_NUMBER: _ClassVar[int]
    OUT_OF_ORDER_FIELD_NUMBER: _ClassVar[int]
    ERASED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    restored: int
    skipped: int
    renamed: int
    out_of_order: bool
    erased: int
    next_page_token: str
    def __init__(self, restored: _Optional[int] = ..., skipped: _Optional[int] = ..., renamed: _Optional[int] = ..., out_of_order: _Optional[bool] = ..., erased: _Optional[int] = ..., next_page_token: _Optional[str] = ...) -> None: ...
