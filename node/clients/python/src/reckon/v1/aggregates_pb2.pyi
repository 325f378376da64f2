from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import filter_pb2 as _filter_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import streams_pb2 as _streams_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class EventSelection(_message.Message):
    __slots__ = ("stream", "all", "since_us", "until_us", "consistency", "upcast", "accept_incomplete", "accept_unconverted")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCONVERTED_FIELD_NUMBER: _ClassVar[int]
    stream: StreamSelection
    all: StoreSelection
    since_us: int
    until_us: int
    consistency: _streams_pb2.Consistency
    upcast: bool
    accept_incomplete: bool
    accept_unconverted: bool
    def __init__(self, stream: _Optional[_Union[StreamSelection, _Mapping]] = ..., all: _Optional[_Union[StoreSelection, _Mapping]] = ..., since_us: _Optional[int] = ..., until_us: _Optional[int] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ..., upcast: _Optional[bool] = ..., accept_incomplete: _Optional[bool] = ..., accept_unconverted: _Optional[bool] = ...) -> None: ...

class StreamSelection(_message.Message):
    __slots__ = ("stream_id", "from_version", "to_version")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_VERSION_FIELD_NUMBER: _ClassVar[int]
    TO_VERSION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    from_version: int
    to_version: int
    def __init__(self, stream_id: _Optional[str] = ..., from_version: _Optional[int] = ..., to_version: _Optional[int] = ...) -> None: ...

class StoreSelection(_message.Message):
    __slots__ = ("from_position", "to_position", "filter", "include_system")
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    TO_POSITION_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    from_position: int
    to_position: int
    filter: _filter_pb2.Filter
    include_system: bool
    def __init__(self, from_position: _Optional[int] = ..., to_position: _Optional[int] = ..., filter: _Optional[_Union[_filter_pb2.Filter, _Mapping]] = ..., include_system: _Optional[bool] = ...) -> None: ...

class CoveredEvents(_message.Message):
    __slots__ = ("events", "first", "last", "next_position", "removed", "snapshot_version", "filter_failures", "upcast_failures", "erased_events", "doubt", "snapshot_notice", "snapshot_metadata")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_VERSION_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FAILURES_FIELD_NUMBER: _ClassVar[int]
    ERASED_EVENTS_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_NOTICE_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_METADATA_FIELD_NUMBER: _ClassVar[int]
    events: int
    first: EventReference
    last: EventReference
    next_position: int
    removed: _event_pb2.RemovedEvents
    snapshot_version: int
    filter_failures: _filter_pb2.FilterFailures
    upcast_failures: UpcastFailures
    erased_events: int
    doubt: bool
    snapshot_notice: str
    snapshot_metadata: str
    def __init__(self, events: _Optional[int] = ..., first: _Optional[_Union[EventReference, _Mapping]] = ..., last: _Optional[_Union[EventReference, _Mapping]] = ..., next_position: _Optional[int] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., snapshot_version: _Optional[int] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ..., upcast_failures: _Optional[_Union[UpcastFailures, _Mapping]] = ..., erased_events: _Optional[int] = ..., doubt: _Optional[bool] = ..., snapshot_notice: _Optional[str] = ..., snapshot_metadata: _Optional[str] = ...) -> None: ...

class UpcastFailures(_message.Message):
    __slots__ = ("events", "first_position", "first_error")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    FIRST_ERROR_FIELD_NUMBER: _ClassVar[int]
    events: int
    first_position: int
    first_error: str
    def __init__(self, events: _Optional[int] = ..., first_position: _Optional[int] = ..., first_error: _Optional[str] = ...) -> None: ...

class EventReference(_message.Message):
    __slots__ = ("event_id", "stream_id", "version", "position", "event_type", "epoch_us")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    stream_id: str
    version: int
    position: int
    event_type: str
    epoch_us: int
    def __init__(self, event_id: _Optional[str] = ..., stream_id: _Optional[str] = ..., version: _Optional[int] = ..., position: _Optional[int] = ..., event_type: _Optional[str] = ..., epoch_us: _Optional[int] = ...) -> None: ...

class AggregateRequest(_message.Message):
    __slots__ = ("events", "direction", "initial_state", "tagged", "from_snapshot", "snapshot_schema_version")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    INITIAL_STATE_FIELD_NUMBER: _ClassVar[int]
    TAGGED_FIELD_NUMBER: _ClassVar[int]
    FROM_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    events: EventSelection
    direction: _streams_pb2.Direction
    initial_state: bytes
    tagged: bool
    from_snapshot: bool
    snapshot_schema_version: int
    def __init__(self, events: _Optional[_Union[EventSelection, _Mapping]] = ..., direction: _Optional[_Union[_streams_pb2.Direction, str]] = ..., initial_state: _Optional[bytes] = ..., tagged: _Optional[bool] = ..., from_snapshot: _Optional[bool] = ..., snapshot_schema_version: _Optional[int] = ...) -> None: ...

class AggregateResponse(_message.Message):
    __slots__ = ("state", "covered")
    STATE_FIELD_NUMBER: _ClassVar[int]
    COVERED_FIELD_NUMBER: _ClassVar[int]
    state: bytes
    covered: CoveredEvents
    def __init__(self, state: _Optional[bytes] = ..., covered: _Optional[_Union[CoveredEvents, _Mapping]] = ...) -> None: ...

class SumRequest(_message.Message):
    __slots__ = ("events", "field")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    events: EventSelection
    field: str
    def __init__(self, events: _Optional[_Union[EventSelection, _Mapping]] = ..., field: _Optional[str] = ...) -> None: ...

class SumResponse(_message.Message):
    __slots__ = ("sum", "numbers", "covered")
    SUM_FIELD_NUMBER: _ClassVar[int]
    NUMBERS_FIELD_NUMBER: _ClassVar[int]
    COVERED_FIELD_NUMBER: _ClassVar[int]
    sum: str
    numbers: int
    covered: CoveredEvents
    def __init__(self, sum: _Optional[str] = ..., numbers: _Optional[int] = ..., covered: _Optional[_Union[CoveredEvents, _Mapping]] = ...) -> None: ...

class StatisticsRequest(_message.Message):
    __slots__ = ("events",)
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    events: EventSelection
    def __init__(self, events: _Optional[_Union[EventSelection, _Mapping]] = ...) -> None: ...

class StatisticsResponse(_message.Message):
    __slots__ = ("covered", "types", "types_truncated", "fields", "fields_truncated", "events_without_object")
    class TypesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    class FieldsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    COVERED_FIELD_NUMBER: _ClassVar[int]
    TYPES_FIELD_NUMBER: _ClassVar[int]
    TYPES_TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FIELDS_TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    EVENTS_WITHOUT_OBJECT_FIELD_NUMBER: _ClassVar[int]
    covered: CoveredEvents
    types: _containers.ScalarMap[str, int]
    types_truncated: bool
    fields: _containers.ScalarMap[str, int]
    fields_truncated: bool
    events_without_object: int
    def __init__(self, covered: _Optional[_Union[CoveredEvents, _Mapping]] = ..., types: _Optional[_Mapping[str, int]] = ..., types_truncated: _Optional[bool] = ..., fields: _Optional[_Mapping[str, int]] = ..., fields_truncated: _Optional[bool] = ..., events_without_object: _Optional[int] = ...) -> None: ...

class ListTypesRequest(_message.Message):
    __slots__ = ("page_token", "consistency")
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    page_token: str
    consistency: _streams_pb2.Consistency
    def __init__(self, page_token: _Optional[str] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ...) -> None: ...

class ListTypesResponse(_message.Message):
    __slots__ = ("types", "next_page_token")
    TYPES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    types: _containers.RepeatedScalarFieldContainer[str]
    next_page_token: str
    def __init__(self, types: _Optional[_Iterable[str]] = ..., next_page_token: _Optional[str] = ...) -> None: ...
