from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Query(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[QueryItem]
    def __init__(self, items: _Optional[_Iterable[_Union[QueryItem, _Mapping]]] = ...) -> None: ...

class QueryItem(_message.Message):
    __slots__ = ("types", "tags")
    TYPES_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    types: _containers.RepeatedScalarFieldContainer[str]
    tags: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, types: _Optional[_Iterable[str]] = ..., tags: _Optional[_Iterable[str]] = ...) -> None: ...

class Filter(_message.Message):
    __slots__ = ("terms",)
    TERMS_FIELD_NUMBER: _ClassVar[int]
    terms: _containers.RepeatedCompositeFieldContainer[FilterTerm]
    def __init__(self, terms: _Optional[_Iterable[_Union[FilterTerm, _Mapping]]] = ...) -> None: ...

class FilterTerm(_message.Message):
    __slots__ = ("negate", "types", "tags", "query", "stream_pattern", "stream_prefix", "stream_suffix", "stream_regex", "expression", "partition")
    NEGATE_FIELD_NUMBER: _ClassVar[int]
    TYPES_FIELD_NUMBER: _ClassVar[int]
    TAGS_FIELD_NUMBER: _ClassVar[int]
    QUERY_FIELD_NUMBER: _ClassVar[int]
    STREAM_PATTERN_FIELD_NUMBER: _ClassVar[int]
    STREAM_PREFIX_FIELD_NUMBER: _ClassVar[int]
    STREAM_SUFFIX_FIELD_NUMBER: _ClassVar[int]
    STREAM_REGEX_FIELD_NUMBER: _ClassVar[int]
    EXPRESSION_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    negate: bool
    types: EventTypes
    tags: Tags
    query: Query
    stream_pattern: str
    stream_prefix: str
    stream_suffix: str
    stream_regex: str
    expression: str
    partition: Partition
    def __init__(self, negate: _Optional[bool] = ..., types: _Optional[_Union[EventTypes, _Mapping]] = ..., tags: _Optional[_Union[Tags, _Mapping]] = ..., query: _Optional[_Union[Query, _Mapping]] = ..., stream_pattern: _Optional[str] = ..., stream_prefix: _Optional[str] = ..., stream_suffix: _Optional[str] = ..., stream_regex: _Optional[str] = ..., expression: _Optional[str] = ..., partition: _Optional[_Union[Partition, _Mapping]] = ...) -> None: ...

class EventTypes(_message.Message):
    __slots__ = ("types",)
    TYPES_FIELD_NUMBER: _ClassVar[int]
    types: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, types: _Optional[_Iterable[str]] = ...) -> None: ...

class Tags(_message.Message):
    __slots__ = ("tags", "all")
    TAGS_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    tags: _containers.RepeatedScalarFieldContainer[str]
    all: bool
    def __init__(self, tags: _Optional[_Iterable[str]] = ..., all: _Optional[bool] = ...) -> None: ...

class Partition(_message.Message):
    __slots__ = ("index", "count")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    index: int
    count: int
    def __init__(self, index: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class FilterFailures(_message.Message):
    __slots__ = ("events", "missing_fields", "first_position")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELDS_FIELD_NUMBER: _ClassVar[int]
    FIRST_POSITION_FIELD_NUMBER: _ClassVar[int]
    events: int
    missing_fields: int
    first_position: int
    def __init__(self, events: _Optional[int] = ..., missing_fields: _Optional[int] = ..., first_position: _Optional[int] = ...) -> None: ...
