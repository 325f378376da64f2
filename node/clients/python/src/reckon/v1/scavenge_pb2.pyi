from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class KeptReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    KEPT_REASON_UNSPECIFIED: _ClassVar[KeptReason]
    KEPT_REASON_NO_SNAPSHOT: _ClassVar[KeptReason]
    KEPT_REASON_SUBSCRIPTION: _ClassVar[KeptReason]
    KEPT_REASON_CHANGED: _ClassVar[KeptReason]
KEPT_REASON_UNSPECIFIED: KeptReason
KEPT_REASON_NO_SNAPSHOT: KeptReason
KEPT_REASON_SUBSCRIPTION: KeptReason
KEPT_REASON_CHANGED: KeptReason

class ScavengeRequest(_message.Message):
    __slots__ = ("stream_id", "pattern", "before_time_us", "before_version", "keep_versions", "require_snapshot", "dry_run", "ignore_subscriptions", "page_token", "archive", "accept_kept")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    BEFORE_TIME_US_FIELD_NUMBER: _ClassVar[int]
    BEFORE_VERSION_FIELD_NUMBER: _ClassVar[int]
    KEEP_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    IGNORE_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_KEPT_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    pattern: str
    before_time_us: int
    before_version: int
    keep_versions: int
    require_snapshot: bool
    dry_run: bool
    ignore_subscriptions: bool
    page_token: str
    archive: bool
    accept_kept: bool
    def __init__(self, stream_id: _Optional[str] = ..., pattern: _Optional[str] = ..., before_time_us: _Optional[int] = ..., before_version: _Optional[int] = ..., keep_versions: _Optional[int] = ..., require_snapshot: _Optional[bool] = ..., dry_run: _Optional[bool] = ..., ignore_subscriptions: _Optional[bool] = ..., page_token: _Optional[str] = ..., archive: _Optional[bool] = ..., accept_kept: _Optional[bool] = ...) -> None: ...

class ScavengeResponse(_message.Message):
    __slots__ = ("streams", "next_page_token", "matches_nothing")
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    MATCHES_NOTHING_FIELD_NUMBER: _ClassVar[int]
    streams: _containers.RepeatedCompositeFieldContainer[ScavengedStream]
    next_page_token: str
    matches_nothing: bool
    def __init__(self, streams: _Optional[_Iterable[_Union[ScavengedStream, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., matches_nothing: _Optional[bool] = ...) -> None: ...

class ScavengedStream(_message.Message):
    __slots__ = ("stream_id", "events", "first_version", "last_version", "kept", "archive_key")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_VERSION_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_KEY_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    events: int
    first_version: int
    last_version: int
    kept: KeptEvents
    archive_key: str
    def __init__(self, stream_id: _Optional[str] = ..., events: _Optional[int] = ..., first_version: _Optional[int] = ..., last_version: _Optional[int] = ..., kept: _Optional[_Union[KeptEvents, _Mapping]] = ..., archive_key: _Optional[str] = ...) -> None: ...

class KeptEvents(_message.Message):
    __slots__ = ("reason", "first_version", "subscription")
    REASON_FIELD_NUMBER: _ClassVar[int]
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    reason: KeptReason
    first_version: int
    subscription: str
    def __init__(self, reason: _Optional[_Union[KeptReason, str]] = ..., first_version: _Optional[int] = ..., subscription: _Optional[str] = ...) -> None: ...

class ListHoldersRequest(_message.Message):
    __slots__ = ("stream_id",)
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    def __init__(self, stream_id: _Optional[str] = ...) -> None: ...

class ListHoldersResponse(_message.Message):
    __slots__ = ("holders",)
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    holders: _containers.RepeatedCompositeFieldContainer[Holder]
    def __init__(self, holders: _Optional[_Iterable[_Union[Holder, _Mapping]]] = ...) -> None: ...

class ReleaseRequest(_message.Message):
    __slots__ = ("stream_id",)
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    def __init__(self, stream_id: _Optional[str] = ...) -> None: ...

class ReleaseResponse(_message.Message):
    __slots__ = ("skipped",)
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    skipped: _containers.RepeatedCompositeFieldContainer[Holder]
    def __init__(self, skipped: _Optional[_Iterable[_Union[Holder, _Mapping]]] = ...) -> None: ...

class Holder(_message.Message):
    __slots__ = ("name", "events")
    NAME_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    events: int
    def __init__(self, name: _Optional[str] = ..., events: _Optional[int] = ...) -> None: ...

class Retention(_message.Message):
    __slots__ = ("rules", "schedule", "window_ms", "hold_ms_max")
    RULES_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    HOLD_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    rules: _containers.RepeatedCompositeFieldContainer[RetentionRule]
    schedule: str
    window_ms: int
    hold_ms_max: int
    def __init__(self, rules: _Optional[_Iterable[_Union[RetentionRule, _Mapping]]] = ..., schedule: _Optional[str] = ..., window_ms: _Optional[int] = ..., hold_ms_max: _Optional[int] = ...) -> None: ...

class RetentionRule(_message.Message):
    __slots__ = ("pattern", "age_ms_max", "events_max", "require_snapshot", "archive")
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    EVENTS_MAX_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    pattern: str
    age_ms_max: int
    events_max: int
    require_snapshot: bool
    archive: bool
    def __init__(self, pattern: _Optional[str] = ..., age_ms_max: _Optional[int] = ..., events_max: _Optional[int] = ..., require_snapshot: _Optional[bool] = ..., archive: _Optional[bool] = ...) -> None: ...

class SetRetentionRequest(_message.Message):
    __slots__ = ("retention",)
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    retention: Retention
    def __init__(self, retention: _Optional[_Union[Retention, _Mapping]] = ...) -> None: ...

class SetRetentionResponse(_message.Message):
    __slots__ = ("changed", "unmatched_rules", "unmatched_rules_from_64")
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    UNMATCHED_RULES_FIELD_NUMBER: _ClassVar[int]
    UNMATCHED_RULES_FROM_64_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    unmatched_rules: int
    unmatched_rules_from_64: int
    def __init__(self, changed: _Optional[bool] = ..., unmatched_rules: _Optional[int] = ..., unmatched_rules_from_64: _Optional[int] = ...) -> None: ...

class GetRetentionRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetRetentionResponse(_message.Message):
    __slots__ = ("retention", "status", "defect")
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    DEFECT_FIELD_NUMBER: _ClassVar[int]
    retention: Retention
    status: RetentionStatus
    defect: str
    def __init__(self, retention: _Optional[_Union[Retention, _Mapping]] = ..., status: _Optional[_Union[RetentionStatus, _Mapping]] = ..., defect: _Optional[str] = ...) -> None: ...

class RetentionStatus(_message.Message):
    __slots__ = ("finished_at_us", "events", "streams", "streams_without_snapshot", "streams_held", "holding_subscription", "held_since_us", "progress_at_us", "error", "streams_with_recent_events", "suspended_links", "clock_problem")
    FINISHED_AT_US_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_WITHOUT_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    STREAMS_HELD_FIELD_NUMBER: _ClassVar[int]
    HOLDING_SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    HELD_SINCE_US_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_AT_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    STREAMS_WITH_RECENT_EVENTS_FIELD_NUMBER: _ClassVar[int]
    SUSPENDED_LINKS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    finished_at_us: int
    events: int
    streams: int
    streams_without_snapshot: int
    streams_held: int
    holding_subscription: str
    held_since_us: int
    progress_at_us: int
    error: str
    streams_with_recent_events: int
    suspended_links: _containers.RepeatedScalarFieldContainer[str]
    clock_problem: str
    def __init__(self, finished_at_us: _Optional[int] = ..., events: _Optional[int] = ..., streams: _Optional[int] = ..., streams_without_snapshot: _Optional[int] = ..., streams_held: _Optional[int] = ..., holding_subscription: _Optional[str] = ..., held_since_us: _Optional[int] = ..., progress_at_us: _Optional[int] = ..., error: _Optional[str] = ..., streams_with_recent_events: _Optional[int] = ..., suspended_links: _Optional[_Iterable[str]] = ..., clock_problem: _Optional[str] = ...) -> None: ...

class GetRetentionRuleRequest(_message.Message):
    __slots__ = ("stream_id",)
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    def __init__(self, stream_id: _Optional[str] = ...) -> None: ...

class GetRetentionRuleResponse(_message.Message):
    __slots__ = ("rule",)
    RULE_FIELD_NUMBER: _ClassVar[int]
    rule: RetentionRule
    def __init__(self, rule: _Optional[_Union[RetentionRule, _Mapping]] = ...) -> None: ...
