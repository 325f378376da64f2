from reckon.v1 import filter_pb2 as _filter_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PayloadOperator(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PAYLOAD_OPERATOR_UNSPECIFIED: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_EQ: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_NE: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_GT: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_GTE: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_LT: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_LTE: _ClassVar[PayloadOperator]
    PAYLOAD_OPERATOR_IN: _ClassVar[PayloadOperator]

class BufferStrategy(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BUFFER_STRATEGY_UNSPECIFIED: _ClassVar[BufferStrategy]
    BUFFER_STRATEGY_BLOCK: _ClassVar[BufferStrategy]
    BUFFER_STRATEGY_DROP_OLDEST: _ClassVar[BufferStrategy]
    BUFFER_STRATEGY_DROP_NEWEST: _ClassVar[BufferStrategy]
    BUFFER_STRATEGY_ERROR: _ClassVar[BufferStrategy]

class SinkMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SINK_MODE_UNSPECIFIED: _ClassVar[SinkMode]
    SINK_MODE_BINARY: _ClassVar[SinkMode]
    SINK_MODE_STRUCTURED: _ClassVar[SinkMode]
PAYLOAD_OPERATOR_UNSPECIFIED: PayloadOperator
PAYLOAD_OPERATOR_EQ: PayloadOperator
PAYLOAD_OPERATOR_NE: PayloadOperator
PAYLOAD_OPERATOR_GT: PayloadOperator
PAYLOAD_OPERATOR_GTE: PayloadOperator
PAYLOAD_OPERATOR_LT: PayloadOperator
PAYLOAD_OPERATOR_LTE: PayloadOperator
PAYLOAD_OPERATOR_IN: PayloadOperator
BUFFER_STRATEGY_UNSPECIFIED: BufferStrategy
BUFFER_STRATEGY_BLOCK: BufferStrategy
BUFFER_STRATEGY_DROP_OLDEST: BufferStrategy
BUFFER_STRATEGY_DROP_NEWEST: BufferStrategy
BUFFER_STRATEGY_ERROR: BufferStrategy
SINK_MODE_UNSPECIFIED: SinkMode
SINK_MODE_BINARY: SinkMode
SINK_MODE_STRUCTURED: SinkMode

class Selector(_message.Message):
    __slots__ = ("all", "stream", "event_type", "event_pattern", "event_payload", "tags")
    ALL_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    EVENT_PATTERN_FIELD_NUMBER: _ClassVar[int]
    EVENT_PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    all: bool
    stream: str
    event_type: str
    event_pattern: EventPattern
    event_payload: EventPayload
    tags: _filter_pb2.Tags
    def __init__(self, all: _Optional[bool] = ..., stream: _Optional[str] = ..., event_type: _Optional[str] = ..., event_pattern: _Optional[_Union[EventPattern, _Mapping]] = ..., event_payload: _Optional[_Union[EventPayload, _Mapping]] = ..., tags: _Optional[_Union[_filter_pb2.Tags, _Mapping]] = ...) -> None: ...

class EventPattern(_message.Message):
    __slots__ = ("stream", "fields")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    fields: str
    def __init__(self, stream: _Optional[str] = ..., fields: _Optional[str] = ...) -> None: ...

class EventPayload(_message.Message):
    __slots__ = ("conditions", "expression")
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    EXPRESSION_FIELD_NUMBER: _ClassVar[int]
    conditions: _containers.RepeatedCompositeFieldContainer[PayloadCondition]
    expression: str
    def __init__(self, conditions: _Optional[_Iterable[_Union[PayloadCondition, _Mapping]]] = ..., expression: _Optional[str] = ...) -> None: ...

class PayloadCondition(_message.Message):
    __slots__ = ("field", "operator", "value")
    FIELD_FIELD_NUMBER: _ClassVar[int]
    OPERATOR_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    field: str
    operator: PayloadOperator
    value: str
    def __init__(self, field: _Optional[str] = ..., operator: _Optional[_Union[PayloadOperator, str]] = ..., value: _Optional[str] = ...) -> None: ...

class SubscriptionDefinition(_message.Message):
    __slots__ = ("name", "type", "selector", "start_from", "pool_size", "key_expression", "partition", "ack_timeout_ms", "max_retries", "retry_backoff_ms_min", "retry_backoff_ms_max", "max_in_flight", "buffer_size", "strategy", "buffer_warning_percent", "hold_key", "sink", "description", "kurrentdb")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    START_FROM_FIELD_NUMBER: _ClassVar[int]
    POOL_SIZE_FIELD_NUMBER: _ClassVar[int]
    KEY_EXPRESSION_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ACK_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_RETRIES_FIELD_NUMBER: _ClassVar[int]
    RETRY_BACKOFF_MS_MIN_FIELD_NUMBER: _ClassVar[int]
    RETRY_BACKOFF_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    BUFFER_SIZE_FIELD_NUMBER: _ClassVar[int]
    STRATEGY_FIELD_NUMBER: _ClassVar[int]
    BUFFER_WARNING_PERCENT_FIELD_NUMBER: _ClassVar[int]
    HOLD_KEY_FIELD_NUMBER: _ClassVar[int]
    SINK_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    KURRENTDB_FIELD_NUMBER: _ClassVar[int]
    name: str
    type: str
    selector: Selector
    start_from: StartFrom
    pool_size: int
    key_expression: str
    partition: _filter_pb2.Partition
    ack_timeout_ms: int
    max_retries: int
    retry_backoff_ms_min: int
    retry_backoff_ms_max: int
    max_in_flight: int
    buffer_size: int
    strategy: BufferStrategy
    buffer_warning_percent: int
    hold_key: bool
    sink: Sink
    description: str
    kurrentdb: str
    def __init__(self, name: _Optional[str] = ..., type: _Optional[str] = ..., selector: _Optional[_Union[Selector, _Mapping]] = ..., start_from: _Optional[_Union[StartFrom, _Mapping]] = ..., pool_size: _Optional[int] = ..., key_expression: _Optional[str] = ..., partition: _Optional[_Union[_filter_pb2.Partition, _Mapping]] = ..., ack_timeout_ms: _Optional[int] = ..., max_retries: _Optional[int] = ..., retry_backoff_ms_min: _Optional[int] = ..., retry_backoff_ms_max: _Optional[int] = ..., max_in_flight: _Optional[int] = ..., buffer_size: _Optional[int] = ..., strategy: _Optional[_Union[BufferStrategy, str]] = ..., buffer_warning_percent: _Optional[int] = ..., hold_key: _Optional[bool] = ..., sink: _Optional[_Union[Sink, _Mapping]] = ..., description: _Optional[str] = ..., kurrentdb: _Optional[str] = ...) -> None: ...

class StartFrom(_message.Message):
    __slots__ = ("beginning", "end", "position", "time_us", "version")
    BEGINNING_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    TIME_US_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    beginning: bool
    end: bool
    position: int
    time_us: int
    version: int
    def __init__(self, beginning: _Optional[bool] = ..., end: _Optional[bool] = ..., position: _Optional[int] = ..., time_us: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class Sink(_message.Message):
    __slots__ = ("url", "mode", "batch_max", "timeout_ms", "concurrency", "headers")
    class HeadersEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    URL_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    BATCH_MAX_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    CONCURRENCY_FIELD_NUMBER: _ClassVar[int]
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    url: str
    mode: SinkMode
    batch_max: int
    timeout_ms: int
    concurrency: int
    headers: _containers.ScalarMap[str, str]
    def __init__(self, url: _Optional[str] = ..., mode: _Optional[_Union[SinkMode, str]] = ..., batch_max: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., concurrency: _Optional[int] = ..., headers: _Optional[_Mapping[str, str]] = ...) -> None: ...
