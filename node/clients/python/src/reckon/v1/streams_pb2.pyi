from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import filter_pb2 as _filter_pb2
from reckon.v1 import keys_pb2 as _keys_pb2
from reckon.v1 import links_pb2 as _links_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import schemas_pb2 as _schemas_pb2
from reckon.v1 import subscription_pb2 as _subscription_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Direction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DIRECTION_UNSPECIFIED: _ClassVar[Direction]
    DIRECTION_FORWARD: _ClassVar[Direction]
    DIRECTION_BACKWARD: _ClassVar[Direction]

class Feature(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FEATURE_UNSPECIFIED: _ClassVar[Feature]
    FEATURE_STREAMS: _ClassVar[Feature]
    FEATURE_SUBSCRIPTIONS: _ClassVar[Feature]
    FEATURE_SNAPSHOTS: _ClassVar[Feature]
    FEATURE_LINKS: _ClassVar[Feature]
    FEATURE_SCHEMAS: _ClassVar[Feature]

class Change(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHANGE_UNSPECIFIED: _ClassVar[Change]
    CHANGE_CREATED: _ClassVar[Change]
    CHANGE_UPDATED: _ClassVar[Change]
    CHANGE_DELETED: _ClassVar[Change]
    CHANGE_TOMBSTONED: _ClassVar[Change]
DIRECTION_UNSPECIFIED: Direction
DIRECTION_FORWARD: Direction
DIRECTION_BACKWARD: Direction
FEATURE_UNSPECIFIED: Feature
FEATURE_STREAMS: Feature
FEATURE_SUBSCRIPTIONS: Feature
FEATURE_SNAPSHOTS: Feature
FEATURE_LINKS: Feature
FEATURE_SCHEMAS: Feature
CHANGE_UNSPECIFIED: Change
CHANGE_CREATED: Change
CHANGE_UPDATED: Change
CHANGE_DELETED: Change
CHANGE_TOMBSTONED: Change

class AppendRequest(_message.Message):
    __slots__ = ("appends", "condition", "history")
    APPENDS_FIELD_NUMBER: _ClassVar[int]
    CONDITION_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    appends: _containers.RepeatedCompositeFieldContainer[StreamAppend]
    condition: AppendCondition
    history: int
    def __init__(self, appends: _Optional[_Iterable[_Union[StreamAppend, _Mapping]]] = ..., condition: _Optional[_Union[AppendCondition, _Mapping]] = ..., history: _Optional[int] = ...) -> None: ...

class AppendCondition(_message.Message):
    __slots__ = ("query", "from_position", "after_position", "accept_incomplete")
    QUERY_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    AFTER_POSITION_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    query: _filter_pb2.Query
    from_position: int
    after_position: int
    accept_incomplete: bool
    def __init__(self, query: _Optional[_Union[_filter_pb2.Query, _Mapping]] = ..., from_position: _Optional[int] = ..., after_position: _Optional[int] = ..., accept_incomplete: _Optional[bool] = ...) -> None: ...

class AppendBatchRequest(_message.Message):
    __slots__ = ("append", "timeout_ms", "traceparent", "attempt")
    APPEND_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    append: AppendRequest
    timeout_ms: int
    traceparent: str
    attempt: str
    def __init__(self, append: _Optional[_Union[AppendRequest, _Mapping]] = ..., timeout_ms: _Optional[int] = ..., traceparent: _Optional[str] = ..., attempt: _Optional[str] = ...) -> None: ...

class AppendBatchResponse(_message.Message):
    __slots__ = ("appended", "failed", "leader")
    APPENDED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    appended: AppendResponse
    failed: Failure
    leader: str
    def __init__(self, appended: _Optional[_Union[AppendResponse, _Mapping]] = ..., failed: _Optional[_Union[Failure, _Mapping]] = ..., leader: _Optional[str] = ...) -> None: ...

class Failure(_message.Message):
    __slots__ = ("code", "message", "details")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    code: int
    message: str
    details: bytes
    def __init__(self, code: _Optional[int] = ..., message: _Optional[str] = ..., details: _Optional[bytes] = ...) -> None: ...

class StreamAppend(_message.Message):
    __slots__ = ("stream_id", "expectation", "events")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTATION_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    expectation: Expectation
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.NewEvent]
    def __init__(self, stream_id: _Optional[str] = ..., expectation: _Optional[_Union[Expectation, _Mapping]] = ..., events: _Optional[_Iterable[_Union[_event_pb2.NewEvent, _Mapping]]] = ...) -> None: ...

class Expectation(_message.Message):
    __slots__ = ("version", "stream_exists")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    STREAM_EXISTS_FIELD_NUMBER: _ClassVar[int]
    version: int
    stream_exists: bool
    def __init__(self, version: _Optional[int] = ..., stream_exists: _Optional[bool] = ...) -> None: ...

class AppendResponse(_message.Message):
    __slots__ = ("streams", "first_position", "last_position", "epoch_us")
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    streams: _containers.RepeatedCompositeFieldContainer[StreamAppended]
    first_position: int
    last_position: int
    epoch_us: int
    def __init__(self, streams: _Optional[_Iterable[_Union[StreamAppended, _Mapping]]] = ..., first_position: _Optional[int] = ..., last_position: _Optional[int] = ..., epoch_us: _Optional[int] = ...) -> None: ...

class StreamAppended(_message.Message):
    __slots__ = ("stream_id", "last_version")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    last_version: int
    def __init__(self, stream_id: _Optional[str] = ..., last_version: _Optional[int] = ...) -> None: ...

class Consistency(_message.Message):
    __slots__ = ("linearizable", "stale", "at_least_position")
    LINEARIZABLE_FIELD_NUMBER: _ClassVar[int]
    STALE_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    linearizable: bool
    stale: bool
    at_least_position: int
    def __init__(self, linearizable: _Optional[bool] = ..., stale: _Optional[bool] = ..., at_least_position: _Optional[int] = ...) -> None: ...

class ReadFrom(_message.Message):
    __slots__ = ("at", "start", "end", "time_us")
    AT_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    TIME_US_FIELD_NUMBER: _ClassVar[int]
    at: int
    start: bool
    end: bool
    time_us: int
    def __init__(self, at: _Optional[int] = ..., start: _Optional[bool] = ..., end: _Optional[bool] = ..., time_us: _Optional[int] = ...) -> None: ...

class ReadRequest(_message.Message):
    __slots__ = ("stream_id", "direction", "start_from", "limit", "consistency", "since_us", "until_us", "upcast", "revisions_of", "accept_unconverted")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    START_FROM_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    REVISIONS_OF_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCONVERTED_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    direction: Direction
    start_from: ReadFrom
    limit: int
    consistency: Consistency
    since_us: int
    until_us: int
    upcast: bool
    revisions_of: _containers.RepeatedScalarFieldContainer[str]
    accept_unconverted: bool
    def __init__(self, stream_id: _Optional[str] = ..., direction: _Optional[_Union[Direction, str]] = ..., start_from: _Optional[_Union[ReadFrom, _Mapping]] = ..., limit: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ..., since_us: _Optional[int] = ..., until_us: _Optional[int] = ..., upcast: _Optional[bool] = ..., revisions_of: _Optional[_Iterable[str]] = ..., accept_unconverted: _Optional[bool] = ...) -> None: ...

class ReadResponse(_message.Message):
    __slots__ = ("header", "events")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    header: ReadHeader
    events: EventBatch
    def __init__(self, header: _Optional[_Union[ReadHeader, _Mapping]] = ..., events: _Optional[_Union[EventBatch, _Mapping]] = ...) -> None: ...

class ReadHeader(_message.Message):
    __slots__ = ("first_version", "last_version", "removed", "next_position")
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    first_version: int
    last_version: int
    removed: _event_pb2.RemovedEvents
    next_position: int
    def __init__(self, first_version: _Optional[int] = ..., last_version: _Optional[int] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., next_position: _Optional[int] = ...) -> None: ...

class EventBatch(_message.Message):
    __slots__ = ("events", "filter_failures", "overtaken", "continue_at", "doubt", "removed_position", "upcast_revisions")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    OVERTAKEN_FIELD_NUMBER: _ClassVar[int]
    CONTINUE_AT_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    REMOVED_POSITION_FIELD_NUMBER: _ClassVar[int]
    UPCAST_REVISIONS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    filter_failures: _filter_pb2.FilterFailures
    overtaken: bool
    continue_at: int
    doubt: bool
    removed_position: int
    upcast_revisions: _containers.RepeatedCompositeFieldContainer[UpcastRevision]
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ..., overtaken: _Optional[bool] = ..., continue_at: _Optional[int] = ..., doubt: _Optional[bool] = ..., removed_position: _Optional[int] = ..., upcast_revisions: _Optional[_Iterable[_Union[UpcastRevision, _Mapping]]] = ...) -> None: ...

class UpcastRevision(_message.Message):
    __slots__ = ("event_type", "revision", "registered_at_us")
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    REGISTERED_AT_US_FIELD_NUMBER: _ClassVar[int]
    event_type: str
    revision: str
    registered_at_us: int
    def __init__(self, event_type: _Optional[str] = ..., revision: _Optional[str] = ..., registered_at_us: _Optional[int] = ...) -> None: ...

class ReadAllRequest(_message.Message):
    __slots__ = ("direction", "start_from", "limit", "consistency", "include_system", "since_us", "until_us", "filter", "upcast", "accept_unconverted")
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    START_FROM_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCONVERTED_FIELD_NUMBER: _ClassVar[int]
    direction: Direction
    start_from: ReadFrom
    limit: int
    consistency: Consistency
    include_system: bool
    since_us: int
    until_us: int
    filter: _filter_pb2.Filter
    upcast: bool
    accept_unconverted: bool
    def __init__(self, direction: _Optional[_Union[Direction, str]] = ..., start_from: _Optional[_Union[ReadFrom, _Mapping]] = ..., limit: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ..., include_system: _Optional[bool] = ..., since_us: _Optional[int] = ..., until_us: _Optional[int] = ..., filter: _Optional[_Union[_filter_pb2.Filter, _Mapping]] = ..., upcast: _Optional[bool] = ..., accept_unconverted: _Optional[bool] = ...) -> None: ...

class ReadAllResponse(_message.Message):
    __slots__ = ("header", "events")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    header: ReadAllHeader
    events: EventBatch
    def __init__(self, header: _Optional[_Union[ReadAllHeader, _Mapping]] = ..., events: _Optional[_Union[EventBatch, _Mapping]] = ...) -> None: ...

class ReadAllHeader(_message.Message):
    __slots__ = ("removed", "next_position")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    removed: _event_pb2.RemovedEvents
    next_position: int
    def __init__(self, removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., next_position: _Optional[int] = ...) -> None: ...

class CountRequest(_message.Message):
    __slots__ = ("from_position", "to_position", "since_us", "until_us", "filter", "include_system", "consistency")
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    TO_POSITION_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    from_position: int
    to_position: int
    since_us: int
    until_us: int
    filter: _filter_pb2.Filter
    include_system: bool
    consistency: Consistency
    def __init__(self, from_position: _Optional[int] = ..., to_position: _Optional[int] = ..., since_us: _Optional[int] = ..., until_us: _Optional[int] = ..., filter: _Optional[_Union[_filter_pb2.Filter, _Mapping]] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ...) -> None: ...

class CountResponse(_message.Message):
    __slots__ = ("events", "removed", "next_position", "filter_failures", "continue_at", "doubt")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    CONTINUE_AT_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    events: int
    removed: _event_pb2.RemovedEvents
    next_position: int
    filter_failures: _filter_pb2.FilterFailures
    continue_at: int
    doubt: bool
    def __init__(self, events: _Optional[int] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., next_position: _Optional[int] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ..., continue_at: _Optional[int] = ..., doubt: _Optional[bool] = ...) -> None: ...

class AnyRequest(_message.Message):
    __slots__ = ("from_position", "to_position", "since_us", "until_us", "filter", "include_system", "consistency")
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    TO_POSITION_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    from_position: int
    to_position: int
    since_us: int
    until_us: int
    filter: _filter_pb2.Filter
    include_system: bool
    consistency: Consistency
    def __init__(self, from_position: _Optional[int] = ..., to_position: _Optional[int] = ..., since_us: _Optional[int] = ..., until_us: _Optional[int] = ..., filter: _Optional[_Union[_filter_pb2.Filter, _Mapping]] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ...) -> None: ...

class AnyResponse(_message.Message):
    __slots__ = ("any", "position", "removed", "next_position", "filter_failures", "continue_at", "doubt")
    ANY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    CONTINUE_AT_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    any: bool
    position: int
    removed: _event_pb2.RemovedEvents
    next_position: int
    filter_failures: _filter_pb2.FilterFailures
    continue_at: int
    doubt: bool
    def __init__(self, any: _Optional[bool] = ..., position: _Optional[int] = ..., removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., next_position: _Optional[int] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ..., continue_at: _Optional[int] = ..., doubt: _Optional[bool] = ...) -> None: ...

class CheckExpressionRequest(_message.Message):
    __slots__ = ("expression",)
    EXPRESSION_FIELD_NUMBER: _ClassVar[int]
    expression: str
    def __init__(self, expression: _Optional[str] = ...) -> None: ...

class CheckExpressionResponse(_message.Message):
    __slots__ = ("type", "filter", "variables")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    VARIABLES_FIELD_NUMBER: _ClassVar[int]
    type: str
    filter: bool
    variables: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, type: _Optional[str] = ..., filter: _Optional[bool] = ..., variables: _Optional[_Iterable[str]] = ...) -> None: ...

class GetStreamRequest(_message.Message):
    __slots__ = ("stream_id", "consistency")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    consistency: Consistency
    def __init__(self, stream_id: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ...) -> None: ...

class GetStreamResponse(_message.Message):
    __slots__ = ("stream", "archived", "deleted_below", "history")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    ARCHIVED_FIELD_NUMBER: _ClassVar[int]
    DELETED_BELOW_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    stream: StreamInfo
    archived: _containers.RepeatedCompositeFieldContainer[ArchivedRange]
    deleted_below: int
    history: int
    def __init__(self, stream: _Optional[_Union[StreamInfo, _Mapping]] = ..., archived: _Optional[_Iterable[_Union[ArchivedRange, _Mapping]]] = ..., deleted_below: _Optional[int] = ..., history: _Optional[int] = ...) -> None: ...

class ArchivedRange(_message.Message):
    __slots__ = ("first_version", "last_version")
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    first_version: int
    last_version: int
    def __init__(self, first_version: _Optional[int] = ..., last_version: _Optional[int] = ...) -> None: ...

class StreamInfo(_message.Message):
    __slots__ = ("stream_id", "exists", "first_version", "last_version", "events", "first_epoch_us", "last_epoch_us", "deleted", "tombstoned")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    LAST_EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    TOMBSTONED_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    exists: bool
    first_version: int
    last_version: int
    events: int
    first_epoch_us: int
    last_epoch_us: int
    deleted: bool
    tombstoned: bool
    def __init__(self, stream_id: _Optional[str] = ..., exists: _Optional[bool] = ..., first_version: _Optional[int] = ..., last_version: _Optional[int] = ..., events: _Optional[int] = ..., first_epoch_us: _Optional[int] = ..., last_epoch_us: _Optional[int] = ..., deleted: _Optional[bool] = ..., tombstoned: _Optional[bool] = ...) -> None: ...

class ListStreamsRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "prefix", "include_system", "consistency", "pattern", "suffix", "regex", "include_deleted")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    SUFFIX_FIELD_NUMBER: _ClassVar[int]
    REGEX_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_DELETED_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    prefix: str
    include_system: bool
    consistency: Consistency
    pattern: str
    suffix: str
    regex: str
    include_deleted: bool
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., prefix: _Optional[str] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ..., pattern: _Optional[str] = ..., suffix: _Optional[str] = ..., regex: _Optional[str] = ..., include_deleted: _Optional[bool] = ...) -> None: ...

class ListStreamsResponse(_message.Message):
    __slots__ = ("streams", "next_page_token")
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    streams: _containers.RepeatedCompositeFieldContainer[StreamInfo]
    next_page_token: str
    def __init__(self, streams: _Optional[_Iterable[_Union[StreamInfo, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class VersionAtRequest(_message.Message):
    __slots__ = ("stream_id", "time_us", "consistency")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    TIME_US_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    time_us: int
    consistency: Consistency
    def __init__(self, stream_id: _Optional[str] = ..., time_us: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ...) -> None: ...

class VersionAtResponse(_message.Message):
    __slots__ = ("removed", "version")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    removed: _event_pb2.RemovedEvents
    version: int
    def __init__(self, removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., version: _Optional[int] = ...) -> None: ...

class HasEventsRequest(_message.Message):
    __slots__ = ("consistency", "include_system")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    consistency: Consistency
    include_system: bool
    def __init__(self, consistency: _Optional[_Union[Consistency, _Mapping]] = ..., include_system: _Optional[bool] = ...) -> None: ...

class HasEventsResponse(_message.Message):
    __slots__ = ("has_events",)
    HAS_EVENTS_FIELD_NUMBER: _ClassVar[int]
    has_events: bool
    def __init__(self, has_events: _Optional[bool] = ...) -> None: ...

class GetEventRequest(_message.Message):
    __slots__ = ("event_id", "consistency")
    EVENT_ID_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    event_id: str
    consistency: Consistency
    def __init__(self, event_id: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ...) -> None: ...

class GetEventResponse(_message.Message):
    __slots__ = ("event",)
    EVENT_FIELD_NUMBER: _ClassVar[int]
    event: _event_pb2.Event
    def __init__(self, event: _Optional[_Union[_event_pb2.Event, _Mapping]] = ...) -> None: ...

class DeleteRequest(_message.Message):
    __slots__ = ("stream_id", "expectation")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTATION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    expectation: Expectation
    def __init__(self, stream_id: _Optional[str] = ..., expectation: _Optional[_Union[Expectation, _Mapping]] = ...) -> None: ...

class DeleteResponse(_message.Message):
    __slots__ = ("last_version", "position", "archives")
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ARCHIVES_FIELD_NUMBER: _ClassVar[int]
    last_version: int
    position: int
    archives: int
    def __init__(self, last_version: _Optional[int] = ..., position: _Optional[int] = ..., archives: _Optional[int] = ...) -> None: ...

class TombstoneRequest(_message.Message):
    __slots__ = ("stream_id", "expectation")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTATION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    expectation: Expectation
    def __init__(self, stream_id: _Optional[str] = ..., expectation: _Optional[_Union[Expectation, _Mapping]] = ...) -> None: ...

class TombstoneResponse(_message.Message):
    __slots__ = ("last_version", "position")
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    last_version: int
    position: int
    def __init__(self, last_version: _Optional[int] = ..., position: _Optional[int] = ...) -> None: ...

class TruncateRequest(_message.Message):
    __slots__ = ("stream_id", "before_version", "expectation")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    BEFORE_VERSION_FIELD_NUMBER: _ClassVar[int]
    EXPECTATION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    before_version: int
    expectation: Expectation
    def __init__(self, stream_id: _Optional[str] = ..., before_version: _Optional[int] = ..., expectation: _Optional[_Union[Expectation, _Mapping]] = ...) -> None: ...

class TruncateResponse(_message.Message):
    __slots__ = ("first_version", "last_version", "position")
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    first_version: int
    last_version: int
    position: int
    def __init__(self, first_version: _Optional[int] = ..., last_version: _Optional[int] = ..., position: _Optional[int] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("features", "from_position", "include_system", "consistency")
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    features: _containers.RepeatedScalarFieldContainer[Feature]
    from_position: int
    include_system: bool
    consistency: Consistency
    def __init__(self, features: _Optional[_Iterable[_Union[Feature, str]]] = ..., from_position: _Optional[int] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[Consistency, _Mapping]] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ("header", "notice", "caught_up")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    NOTICE_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    header: WatchHeader
    notice: Notice
    caught_up: CaughtUp
    def __init__(self, header: _Optional[_Union[WatchHeader, _Mapping]] = ..., notice: _Optional[_Union[Notice, _Mapping]] = ..., caught_up: _Optional[_Union[CaughtUp, _Mapping]] = ...) -> None: ...

class WatchHeader(_message.Message):
    __slots__ = ("from_position",)
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    from_position: int
    def __init__(self, from_position: _Optional[int] = ...) -> None: ...

class CaughtUp(_message.Message):
    __slots__ = ("next_position", "filter_failures")
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    next_position: int
    filter_failures: _filter_pb2.FilterFailures
    def __init__(self, next_position: _Optional[int] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ...) -> None: ...

class Notice(_message.Message):
    __slots__ = ("position", "epoch_us", "feature", "change", "stream", "subscription", "snapshots", "scavenged", "link", "schema")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    FEATURE_FIELD_NUMBER: _ClassVar[int]
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOTS_FIELD_NUMBER: _ClassVar[int]
    SCAVENGED_FIELD_NUMBER: _ClassVar[int]
    LINK_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_FIELD_NUMBER: _ClassVar[int]
    position: int
    epoch_us: int
    feature: Feature
    change: Change
    stream: StreamInfo
    subscription: _subscription_pb2.SubscriptionDefinition
    snapshots: ChangedSnapshots
    scavenged: _containers.RepeatedCompositeFieldContainer[StreamInfo]
    link: ChangedLink
    schema: _schemas_pb2.Schema
    def __init__(self, position: _Optional[int] = ..., epoch_us: _Optional[int] = ..., feature: _Optional[_Union[Feature, str]] = ..., change: _Optional[_Union[Change, str]] = ..., stream: _Optional[_Union[StreamInfo, _Mapping]] = ..., subscription: _Optional[_Union[_subscription_pb2.SubscriptionDefinition, _Mapping]] = ..., snapshots: _Optional[_Union[ChangedSnapshots, _Mapping]] = ..., scavenged: _Optional[_Iterable[_Union[StreamInfo, _Mapping]]] = ..., link: _Optional[_Union[ChangedLink, _Mapping]] = ..., schema: _Optional[_Union[_schemas_pb2.Schema, _Mapping]] = ...) -> None: ...

class ChangedLink(_message.Message):
    __slots__ = ("definition", "started", "redefined")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    STARTED_FIELD_NUMBER: _ClassVar[int]
    REDEFINED_FIELD_NUMBER: _ClassVar[int]
    definition: _links_pb2.LinkDefinition
    started: bool
    redefined: bool
    def __init__(self, definition: _Optional[_Union[_links_pb2.LinkDefinition, _Mapping]] = ..., started: _Optional[bool] = ..., redefined: _Optional[bool] = ...) -> None: ...

class ChangedSnapshots(_message.Message):
    __slots__ = ("stream_id", "versions")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    versions: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, stream_id: _Optional[str] = ..., versions: _Optional[_Iterable[int]] = ...) -> None: ...
