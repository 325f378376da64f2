from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class MemoryLevel(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    MEMORY_LEVEL_UNSPECIFIED: _ClassVar[MemoryLevel]
    MEMORY_LEVEL_NORMAL: _ClassVar[MemoryLevel]
    MEMORY_LEVEL_ELEVATED: _ClassVar[MemoryLevel]
    MEMORY_LEVEL_CRITICAL: _ClassVar[MemoryLevel]
MEMORY_LEVEL_UNSPECIFIED: MemoryLevel
MEMORY_LEVEL_NORMAL: MemoryLevel
MEMORY_LEVEL_ELEVATED: MemoryLevel
MEMORY_LEVEL_CRITICAL: MemoryLevel

class MemoryStatsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class MemoryStatsResponse(_message.Message):
    __slots__ = ("stats",)
    STATS_FIELD_NUMBER: _ClassVar[int]
    stats: MemoryStats
    def __init__(self, stats: _Optional[_Union[MemoryStats, _Mapping]] = ...) -> None: ...

class CheckMemoryRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CheckMemoryResponse(_message.Message):
    __slots__ = ("stats",)
    STATS_FIELD_NUMBER: _ClassVar[int]
    stats: MemoryStats
    def __init__(self, stats: _Optional[_Union[MemoryStats, _Mapping]] = ...) -> None: ...

class MemoryStats(_message.Message):
    __slots__ = ("level", "since_us", "used_bytes", "total_bytes", "parts", "elevated_percent", "critical_percent", "refuses_appends", "checked_at_us", "error")
    class PartsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    ELEVATED_PERCENT_FIELD_NUMBER: _ClassVar[int]
    CRITICAL_PERCENT_FIELD_NUMBER: _ClassVar[int]
    REFUSES_APPENDS_FIELD_NUMBER: _ClassVar[int]
    CHECKED_AT_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    level: MemoryLevel
    since_us: int
    used_bytes: int
    total_bytes: int
    parts: _containers.ScalarMap[str, int]
    elevated_percent: int
    critical_percent: int
    refuses_appends: bool
    checked_at_us: int
    error: str
    def __init__(self, level: _Optional[_Union[MemoryLevel, str]] = ..., since_us: _Optional[int] = ..., used_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., parts: _Optional[_Mapping[str, int]] = ..., elevated_percent: _Optional[int] = ..., critical_percent: _Optional[int] = ..., refuses_appends: _Optional[bool] = ..., checked_at_us: _Optional[int] = ..., error: _Optional[str] = ...) -> None: ...

class MemoryNotice(_message.Message):
    __slots__ = ("node_id", "name", "level", "level_before", "used_bytes", "total_bytes", "at_us")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    LEVEL_BEFORE_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    name: str
    level: MemoryLevel
    level_before: MemoryLevel
    used_bytes: int
    total_bytes: int
    at_us: int
    def __init__(self, node_id: _Optional[int] = ..., name: _Optional[str] = ..., level: _Optional[_Union[MemoryLevel, str]] = ..., level_before: _Optional[_Union[MemoryLevel, str]] = ..., used_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., at_us: _Optional[int] = ...) -> None: ...
