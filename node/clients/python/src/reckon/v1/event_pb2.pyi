from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class NewEvent(_message.Message):
    __slots__ = ("event_id", "event_type", "data", "data_content_type", "metadata", "metadata_content_type", "tags", "causation_id", "correlation_id", "actor_id", "schema_version", "occurred_at_us")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    DATA_CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    METADATA_CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    CAUSATION_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    ACTOR_ID_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    OCCURRED_AT_US_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    event_type: str
    data: bytes
    data_content_type: str
    metadata: bytes
    metadata_content_type: str
    tags: _containers.RepeatedScalarFieldContainer[str]
    causation_id: str
    correlation_id: str
    actor_id: str
    schema_version: int
    occurred_at_us: int
    def __init__(self, event_id: _Optional[str] = ..., event_type: _Optional[str] = ..., data: _Optional[bytes] = ..., data_content_type: _Optional[str] = ..., metadata: _Optional[bytes] = ..., metadata_content_type: _Optional[str] = ..., tags: _Optional[_Iterable[str]] = ..., causation_id: _Optional[str] = ..., correlation_id: _Optional[str] = ..., actor_id: _Optional[str] = ..., schema_version: _Optional[int] = ..., occurred_at_us: _Optional[int] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("event_id", "stream_id", "version", "position", "event_type", "data", "data_content_type", "metadata", "metadata_content_type", "tags", "causation_id", "correlation_id", "actor_id", "schema_version", "occurred_at_us", "epoch_us", "erased", "encryption_key", "upcast_error", "traceparent", "key_id")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    DATA_CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    METADATA_CONTENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    CAUSATION_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    ACTOR_ID_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    OCCURRED_AT_US_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    ERASED_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTION_KEY_FIELD_NUMBER: _ClassVar[int]
    UPCAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    KEY_ID_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    stream_id: str
    version: int
    position: int
    event_type: str
    data: bytes
    data_content_type: str
    metadata: bytes
    metadata_content_type: str
    tags: _containers.RepeatedScalarFieldContainer[str]
    causation_id: str
    correlation_id: str
    actor_id: str
    schema_version: int
    occurred_at_us: int
    epoch_us: int
    erased: bool
    encryption_key: str
    upcast_error: str
    traceparent: str
    key_id: str
    def __init__(self, event_id: _Optional[str] = ..., stream_id: _Optional[str] = ..., version: _Optional[int] = ..., position: _Optional[int] = ..., event_type: _Optional[str] = ..., data: _Optional[bytes] = ..., data_content_type: _Optional[str] = ..., metadata: _Optional[bytes] = ..., metadata_content_type: _Optional[str] = ..., tags: _Optional[_Iterable[str]] = ..., causation_id: _Optional[str] = ..., correlation_id: _Optional[str] = ..., actor_id: _Optional[str] = ..., schema_version: _Optional[int] = ..., occurred_at_us: _Optional[int] = ..., epoch_us: _Optional[int] = ..., erased: _Optional[bool] = ..., encryption_key: _Optional[str] = ..., upcast_error: _Optional[str] = ..., traceparent: _Optional[str] = ..., key_id: _Optional[str] = ...) -> None: ...

class RemovedEvents(_message.Message):
    __slots__ = ("first_version", "deleted", "archived", "position")
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    ARCHIVED_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    first_version: int
    deleted: bool
    archived: bool
    position: int
    def __init__(self, first_version: _Optional[int] = ..., deleted: _Optional[bool] = ..., archived: _Optional[bool] = ..., position: _Optional[int] = ...) -> None: ...
