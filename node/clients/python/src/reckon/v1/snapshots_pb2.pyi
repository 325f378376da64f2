from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import streams_pb2 as _streams_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Snapshot(_message.Message):
    __slots__ = ("stream_id", "version", "data", "content_type", "metadata", "source", "schema_version", "data_bytes", "saved_at_us", "version_at_us", "erased")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    DATA_BYTES_FIELD_NUMBER: _ClassVar[int]
    SAVED_AT_US_FIELD_NUMBER: _ClassVar[int]
    VERSION_AT_US_FIELD_NUMBER: _ClassVar[int]
    ERASED_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    version: int
    data: bytes
    content_type: str
    metadata: bytes
    source: str
    schema_version: int
    data_bytes: int
    saved_at_us: int
    version_at_us: int
    erased: bool
    def __init__(self, stream_id: _Optional[str] = ..., version: _Optional[int] = ..., data: _Optional[bytes] = ..., content_type: _Optional[str] = ..., metadata: _Optional[bytes] = ..., source: _Optional[str] = ..., schema_version: _Optional[int] = ..., data_bytes: _Optional[int] = ..., saved_at_us: _Optional[int] = ..., version_at_us: _Optional[int] = ..., erased: _Optional[bool] = ...) -> None: ...

class SaveSnapshotRequest(_message.Message):
    __slots__ = ("stream_id", "version", "data", "content_type", "metadata", "source", "schema_version", "keep")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    KEEP_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    version: int
    data: bytes
    content_type: str
    metadata: bytes
    source: str
    schema_version: int
    keep: int
    def __init__(self, stream_id: _Optional[str] = ..., version: _Optional[int] = ..., data: _Optional[bytes] = ..., content_type: _Optional[str] = ..., metadata: _Optional[bytes] = ..., source: _Optional[str] = ..., schema_version: _Optional[int] = ..., keep: _Optional[int] = ...) -> None: ...

class SaveSnapshotResponse(_message.Message):
    __slots__ = ("saved_at_us", "replaced", "deleted")
    SAVED_AT_US_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    saved_at_us: int
    replaced: bool
    deleted: int
    def __init__(self, saved_at_us: _Optional[int] = ..., replaced: _Optional[bool] = ..., deleted: _Optional[int] = ...) -> None: ...

class LoadSnapshotRequest(_message.Message):
    __slots__ = ("stream_id", "version", "max_version", "time_us", "schema_version", "consistency")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    MAX_VERSION_FIELD_NUMBER: _ClassVar[int]
    TIME_US_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    version: int
    max_version: int
    time_us: int
    schema_version: int
    consistency: _streams_pb2.Consistency
    def __init__(self, stream_id: _Optional[str] = ..., version: _Optional[int] = ..., max_version: _Optional[int] = ..., time_us: _Optional[int] = ..., schema_version: _Optional[int] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class LoadSnapshotResponse(_message.Message):
    __slots__ = ("snapshot",)
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    snapshot: Snapshot
    def __init__(self, snapshot: _Optional[_Union[Snapshot, _Mapping]] = ...) -> None: ...

class ListSnapshotsRequest(_message.Message):
    __slots__ = ("stream_id", "page_size", "page_token", "consistency")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    page_size: int
    page_token: str
    consistency: _streams_pb2.Consistency
    def __init__(self, stream_id: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class ListSnapshotsResponse(_message.Message):
    __slots__ = ("snapshots", "next_page_token")
    SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    snapshots: _containers.RepeatedCompositeFieldContainer[Snapshot]
    next_page_token: str
    def __init__(self, snapshots: _Optional[_Iterable[_Union[Snapshot, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class ExistsSnapshotRequest(_message.Message):
    __slots__ = ("stream_id", "version", "consistency")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    version: int
    consistency: _streams_pb2.Consistency
    def __init__(self, stream_id: _Optional[str] = ..., version: _Optional[int] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class ExistsSnapshotResponse(_message.Message):
    __slots__ = ("exists",)
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    exists: bool
    def __init__(self, exists: _Optional[bool] = ...) -> None: ...

class DeleteSnapshotsRequest(_message.Message):
    __slots__ = ("stream_id", "version", "all", "all_but_newest", "force")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    ALL_BUT_NEWEST_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    version: int
    all: bool
    all_but_newest: int
    force: bool
    def __init__(self, stream_id: _Optional[str] = ..., version: _Optional[int] = ..., all: _Optional[bool] = ..., all_but_newest: _Optional[int] = ..., force: _Optional[bool] = ...) -> None: ...

class DeleteSnapshotsResponse(_message.Message):
    __slots__ = ("deleted",)
    DELETED_FIELD_NUMBER: _ClassVar[int]
    deleted: int
    def __init__(self, deleted: _Optional[int] = ...) -> None: ...
