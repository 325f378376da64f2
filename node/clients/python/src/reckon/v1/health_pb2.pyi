from reckon.v1 import cluster_pb2 as _cluster_pb2
from reckon.v1 import memory_pb2 as _memory_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ProbeType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PROBE_TYPE_UNSPECIFIED: _ClassVar[ProbeType]
    PROBE_TYPE_PING: _ClassVar[ProbeType]
    PROBE_TYPE_RPC: _ClassVar[ProbeType]
    PROBE_TYPE_STORE: _ClassVar[ProbeType]

class HealthState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    HEALTH_STATE_UNKNOWN: _ClassVar[HealthState]
    HEALTH_STATE_HEALTHY: _ClassVar[HealthState]
    HEALTH_STATE_SUSPECT: _ClassVar[HealthState]
    HEALTH_STATE_FAILED: _ClassVar[HealthState]

class CheckKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHECK_KIND_UNSPECIFIED: _ClassVar[CheckKind]
    CHECK_KIND_MEMBERSHIP_CONSENSUS: _ClassVar[CheckKind]
    CHECK_KIND_LEADER_CONSENSUS: _ClassVar[CheckKind]
    CHECK_KIND_LOG_CONSISTENCY: _ClassVar[CheckKind]
    CHECK_KIND_QUORUM: _ClassVar[CheckKind]

class ConsistencyResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONSISTENCY_RESULT_UNKNOWN: _ClassVar[ConsistencyResult]
    CONSISTENCY_RESULT_HEALTHY: _ClassVar[ConsistencyResult]
    CONSISTENCY_RESULT_DEGRADED: _ClassVar[ConsistencyResult]
    CONSISTENCY_RESULT_NO_QUORUM: _ClassVar[ConsistencyResult]
    CONSISTENCY_RESULT_SPLIT_BRAIN: _ClassVar[ConsistencyResult]
PROBE_TYPE_UNSPECIFIED: ProbeType
PROBE_TYPE_PING: ProbeType
PROBE_TYPE_RPC: ProbeType
PROBE_TYPE_STORE: ProbeType
HEALTH_STATE_UNKNOWN: HealthState
HEALTH_STATE_HEALTHY: HealthState
HEALTH_STATE_SUSPECT: HealthState
HEALTH_STATE_FAILED: HealthState
CHECK_KIND_UNSPECIFIED: CheckKind
CHECK_KIND_MEMBERSHIP_CONSENSUS: CheckKind
CHECK_KIND_LEADER_CONSENSUS: CheckKind
CHECK_KIND_LOG_CONSISTENCY: CheckKind
CHECK_KIND_QUORUM: CheckKind
CONSISTENCY_RESULT_UNKNOWN: ConsistencyResult
CONSISTENCY_RESULT_HEALTHY: ConsistencyResult
CONSISTENCY_RESULT_DEGRADED: ConsistencyResult
CONSISTENCY_RESULT_NO_QUORUM: ConsistencyResult
CONSISTENCY_RESULT_SPLIT_BRAIN: ConsistencyResult

class HealthRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class HealthResponse(_message.Message):
    __slots__ = ("node_id", "members", "settings", "notices", "cluster_id")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    members: _containers.RepeatedCompositeFieldContainer[MemberHealth]
    settings: HealthSettings
    notices: _containers.RepeatedCompositeFieldContainer[HealthNotice]
    cluster_id: str
    def __init__(self, node_id: _Optional[int] = ..., members: _Optional[_Iterable[_Union[MemberHealth, _Mapping]]] = ..., settings: _Optional[_Union[HealthSettings, _Mapping]] = ..., notices: _Optional[_Iterable[_Union[HealthNotice, _Mapping]]] = ..., cluster_id: _Optional[str] = ...) -> None: ...

class MemberHealth(_message.Message):
    __slots__ = ("node_id", "name", "peer_address", "voter", "state", "since_us", "failures", "probed_at_us", "latency_us", "error", "client_address")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SINCE_US_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    PROBED_AT_US_FIELD_NUMBER: _ClassVar[int]
    LATENCY_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    name: str
    peer_address: str
    voter: bool
    state: HealthState
    since_us: int
    failures: int
    probed_at_us: int
    latency_us: int
    error: str
    client_address: str
    def __init__(self, node_id: _Optional[int] = ..., name: _Optional[str] = ..., peer_address: _Optional[str] = ..., voter: _Optional[bool] = ..., state: _Optional[_Union[HealthState, str]] = ..., since_us: _Optional[int] = ..., failures: _Optional[int] = ..., probed_at_us: _Optional[int] = ..., latency_us: _Optional[int] = ..., error: _Optional[str] = ..., client_address: _Optional[str] = ...) -> None: ...

class HealthNotice(_message.Message):
    __slots__ = ("number", "node_id", "name", "from_state", "to", "at_us", "error", "client_address")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FROM_STATE_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    number: int
    node_id: int
    name: str
    from_state: HealthState
    to: HealthState
    at_us: int
    error: str
    client_address: str
    def __init__(self, number: _Optional[int] = ..., node_id: _Optional[int] = ..., name: _Optional[str] = ..., from_state: _Optional[_Union[HealthState, str]] = ..., to: _Optional[_Union[HealthState, str]] = ..., at_us: _Optional[int] = ..., error: _Optional[str] = ..., client_address: _Optional[str] = ...) -> None: ...

class ProbeNowRequest(_message.Message):
    __slots__ = ("type", "node_id")
    TYPE_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    type: ProbeType
    node_id: int
    def __init__(self, type: _Optional[_Union[ProbeType, str]] = ..., node_id: _Optional[int] = ...) -> None: ...

class ProbeNowResponse(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[ProbeResult]
    def __init__(self, results: _Optional[_Iterable[_Union[ProbeResult, _Mapping]]] = ...) -> None: ...

class ProbeResult(_message.Message):
    __slots__ = ("node_id", "name", "type", "answered", "latency_us", "error", "state")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_FIELD_NUMBER: _ClassVar[int]
    LATENCY_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    name: str
    type: ProbeType
    answered: bool
    latency_us: int
    error: str
    state: HealthState
    def __init__(self, node_id: _Optional[int] = ..., name: _Optional[str] = ..., type: _Optional[_Union[ProbeType, str]] = ..., answered: _Optional[bool] = ..., latency_us: _Optional[int] = ..., error: _Optional[str] = ..., state: _Optional[_Union[HealthState, str]] = ...) -> None: ...

class WatchHealthRequest(_message.Message):
    __slots__ = ("client",)
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    client: bool
    def __init__(self, client: _Optional[bool] = ...) -> None: ...

class WatchHealthResponse(_message.Message):
    __slots__ = ("current", "notice", "memory")
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    NOTICE_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    current: HealthResponse
    notice: HealthNotice
    memory: _memory_pb2.MemoryNotice
    def __init__(self, current: _Optional[_Union[HealthResponse, _Mapping]] = ..., notice: _Optional[_Union[HealthNotice, _Mapping]] = ..., memory: _Optional[_Union[_memory_pb2.MemoryNotice, _Mapping]] = ...) -> None: ...

class HealthSettings(_message.Message):
    __slots__ = ("probe_interval_ms", "probe_timeout_ms", "probe_failures", "probe_type", "consistency_interval_ms", "memory_interval_ms", "memory_elevated_percent", "memory_critical_percent")
    PROBE_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    PROBE_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    PROBE_FAILURES_FIELD_NUMBER: _ClassVar[int]
    PROBE_TYPE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_ELEVATED_PERCENT_FIELD_NUMBER: _ClassVar[int]
    MEMORY_CRITICAL_PERCENT_FIELD_NUMBER: _ClassVar[int]
    probe_interval_ms: int
    probe_timeout_ms: int
    probe_failures: int
    probe_type: ProbeType
    consistency_interval_ms: int
    memory_interval_ms: int
    memory_elevated_percent: int
    memory_critical_percent: int
    def __init__(self, probe_interval_ms: _Optional[int] = ..., probe_timeout_ms: _Optional[int] = ..., probe_failures: _Optional[int] = ..., probe_type: _Optional[_Union[ProbeType, str]] = ..., consistency_interval_ms: _Optional[int] = ..., memory_interval_ms: _Optional[int] = ..., memory_elevated_percent: _Optional[int] = ..., memory_critical_percent: _Optional[int] = ...) -> None: ...

class ConfigureHealthRequest(_message.Message):
    __slots__ = ("probe_interval_ms", "probe_timeout_ms", "probe_failures", "probe_type", "consistency_interval_ms", "memory_interval_ms", "memory_elevated_percent", "memory_critical_percent")
    PROBE_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    PROBE_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    PROBE_FAILURES_FIELD_NUMBER: _ClassVar[int]
    PROBE_TYPE_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    MEMORY_ELEVATED_PERCENT_FIELD_NUMBER: _ClassVar[int]
    MEMORY_CRITICAL_PERCENT_FIELD_NUMBER: _ClassVar[int]
    probe_interval_ms: int
    probe_timeout_ms: int
    probe_failures: int
    probe_type: ProbeType
    consistency_interval_ms: int
    memory_interval_ms: int
    memory_elevated_percent: int
    memory_critical_percent: int
    def __init__(self, probe_interval_ms: _Optional[int] = ..., probe_timeout_ms: _Optional[int] = ..., probe_failures: _Optional[int] = ..., probe_type: _Optional[_Union[ProbeType, str]] = ..., consistency_interval_ms: _Optional[int] = ..., memory_interval_ms: _Optional[int] = ..., memory_elevated_percent: _Optional[int] = ..., memory_critical_percent: _Optional[int] = ...) -> None: ...

class ConfigureHealthResponse(_message.Message):
    __slots__ = ("settings",)
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    settings: HealthSettings
    def __init__(self, settings: _Optional[_Union[HealthSettings, _Mapping]] = ...) -> None: ...

class CheckNowRequest(_message.Message):
    __slots__ = ("checks",)
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    checks: _containers.RepeatedScalarFieldContainer[CheckKind]
    def __init__(self, checks: _Optional[_Iterable[_Union[CheckKind, str]]] = ...) -> None: ...

class CheckNowResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ConsistencyReport
    def __init__(self, report: _Optional[_Union[ConsistencyReport, _Mapping]] = ...) -> None: ...

class ConsistencyRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ConsistencyResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ConsistencyReport
    def __init__(self, report: _Optional[_Union[ConsistencyReport, _Mapping]] = ...) -> None: ...

class WatchStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WatchStatusResponse(_message.Message):
    __slots__ = ("report",)
    REPORT_FIELD_NUMBER: _ClassVar[int]
    report: ConsistencyReport
    def __init__(self, report: _Optional[_Union[ConsistencyReport, _Mapping]] = ...) -> None: ...

class ConsistencyReport(_message.Message):
    __slots__ = ("result", "checks", "node_id", "at_us", "duration_us")
    RESULT_FIELD_NUMBER: _ClassVar[int]
    CHECKS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    DURATION_US_FIELD_NUMBER: _ClassVar[int]
    result: ConsistencyResult
    checks: _containers.RepeatedCompositeFieldContainer[Check]
    node_id: int
    at_us: int
    duration_us: int
    def __init__(self, result: _Optional[_Union[ConsistencyResult, str]] = ..., checks: _Optional[_Iterable[_Union[Check, _Mapping]]] = ..., node_id: _Optional[int] = ..., at_us: _Optional[int] = ..., duration_us: _Optional[int] = ...) -> None: ...

class Check(_message.Message):
    __slots__ = ("kind", "status", "message", "at_us", "duration_us", "membership", "leader", "log", "quorum", "fails_calls")
    KIND_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    DURATION_US_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LOG_FIELD_NUMBER: _ClassVar[int]
    QUORUM_FIELD_NUMBER: _ClassVar[int]
    FAILS_CALLS_FIELD_NUMBER: _ClassVar[int]
    kind: CheckKind
    status: ConsistencyResult
    message: str
    at_us: int
    duration_us: int
    membership: MembershipConsensus
    leader: LeaderConsensus
    log: LogConsistency
    quorum: QuorumMargin
    fails_calls: bool
    def __init__(self, kind: _Optional[_Union[CheckKind, str]] = ..., status: _Optional[_Union[ConsistencyResult, str]] = ..., message: _Optional[str] = ..., at_us: _Optional[int] = ..., duration_us: _Optional[int] = ..., membership: _Optional[_Union[MembershipConsensus, _Mapping]] = ..., leader: _Optional[_Union[LeaderConsensus, _Mapping]] = ..., log: _Optional[_Union[LogConsistency, _Mapping]] = ..., quorum: _Optional[_Union[QuorumMargin, _Mapping]] = ..., fails_calls: _Optional[bool] = ...) -> None: ...

class MembershipConsensus(_message.Message):
    __slots__ = ("checked", "responded", "failed", "views")
    CHECKED_FIELD_NUMBER: _ClassVar[int]
    RESPONDED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    VIEWS_FIELD_NUMBER: _ClassVar[int]
    checked: int
    responded: int
    failed: _containers.RepeatedCompositeFieldContainer[FailedMember]
    views: _containers.RepeatedCompositeFieldContainer[MembershipView]
    def __init__(self, checked: _Optional[int] = ..., responded: _Optional[int] = ..., failed: _Optional[_Iterable[_Union[FailedMember, _Mapping]]] = ..., views: _Optional[_Iterable[_Union[MembershipView, _Mapping]]] = ...) -> None: ...

class FailedMember(_message.Message):
    __slots__ = ("node_id", "name", "error")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    name: str
    error: str
    def __init__(self, node_id: _Optional[int] = ..., name: _Optional[str] = ..., error: _Optional[str] = ...) -> None: ...

class MembershipView(_message.Message):
    __slots__ = ("log_term", "log_index", "voters", "learners", "seen_by")
    LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    LEARNERS_FIELD_NUMBER: _ClassVar[int]
    SEEN_BY_FIELD_NUMBER: _ClassVar[int]
    log_term: int
    log_index: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    learners: _containers.RepeatedScalarFieldContainer[int]
    seen_by: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, log_term: _Optional[int] = ..., log_index: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., learners: _Optional[_Iterable[int]] = ..., seen_by: _Optional[_Iterable[int]] = ...) -> None: ...

class LeaderConsensus(_message.Message):
    __slots__ = ("term", "leader_id", "reports")
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    term: int
    leader_id: int
    reports: _containers.RepeatedCompositeFieldContainer[LeaderReport]
    def __init__(self, term: _Optional[int] = ..., leader_id: _Optional[int] = ..., reports: _Optional[_Iterable[_Union[LeaderReport, _Mapping]]] = ...) -> None: ...

class LeaderReport(_message.Message):
    __slots__ = ("node_id", "term", "role", "leader_id")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    term: int
    role: _cluster_pb2.Role
    leader_id: int
    def __init__(self, node_id: _Optional[int] = ..., term: _Optional[int] = ..., role: _Optional[_Union[_cluster_pb2.Role, str]] = ..., leader_id: _Optional[int] = ...) -> None: ...

class LogConsistency(_message.Message):
    __slots__ = ("term_min", "term_max", "committed_index_min", "committed_index_max", "reports", "seal_compared", "divergences", "regressed", "time_ahead_us")
    TERM_MIN_FIELD_NUMBER: _ClassVar[int]
    TERM_MAX_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_MIN_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_MAX_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    SEAL_COMPARED_FIELD_NUMBER: _ClassVar[int]
    DIVERGENCES_FIELD_NUMBER: _ClassVar[int]
    REGRESSED_FIELD_NUMBER: _ClassVar[int]
    TIME_AHEAD_US_FIELD_NUMBER: _ClassVar[int]
    term_min: int
    term_max: int
    committed_index_min: int
    committed_index_max: int
    reports: _containers.RepeatedCompositeFieldContainer[LogReport]
    seal_compared: int
    divergences: _containers.RepeatedCompositeFieldContainer[Divergence]
    regressed: _containers.RepeatedScalarFieldContainer[int]
    time_ahead_us: int
    def __init__(self, term_min: _Optional[int] = ..., term_max: _Optional[int] = ..., committed_index_min: _Optional[int] = ..., committed_index_max: _Optional[int] = ..., reports: _Optional[_Iterable[_Union[LogReport, _Mapping]]] = ..., seal_compared: _Optional[int] = ..., divergences: _Optional[_Iterable[_Union[Divergence, _Mapping]]] = ..., regressed: _Optional[_Iterable[int]] = ..., time_ahead_us: _Optional[int] = ...) -> None: ...

class LogReport(_message.Message):
    __slots__ = ("node_id", "term", "last_log_index", "committed_index", "applied_index", "lag_entries", "lag_bytes", "seal", "sealed_position")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAG_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LAG_BYTES_FIELD_NUMBER: _ClassVar[int]
    SEAL_FIELD_NUMBER: _ClassVar[int]
    SEALED_POSITION_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    term: int
    last_log_index: int
    committed_index: int
    applied_index: int
    lag_entries: int
    lag_bytes: int
    seal: int
    sealed_position: int
    def __init__(self, node_id: _Optional[int] = ..., term: _Optional[int] = ..., last_log_index: _Optional[int] = ..., committed_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., lag_entries: _Optional[int] = ..., lag_bytes: _Optional[int] = ..., seal: _Optional[int] = ..., sealed_position: _Optional[int] = ...) -> None: ...

class Divergence(_message.Message):
    __slots__ = ("node_id", "seal", "from_position", "to_position", "digest", "compared_with", "minority")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SEAL_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    TO_POSITION_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    COMPARED_WITH_FIELD_NUMBER: _ClassVar[int]
    MINORITY_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    seal: int
    from_position: int
    to_position: int
    digest: str
    compared_with: _containers.RepeatedScalarFieldContainer[int]
    minority: bool
    def __init__(self, node_id: _Optional[int] = ..., seal: _Optional[int] = ..., from_position: _Optional[int] = ..., to_position: _Optional[int] = ..., digest: _Optional[str] = ..., compared_with: _Optional[_Iterable[int]] = ..., minority: _Optional[bool] = ...) -> None: ...

class QuorumMargin(_message.Message):
    __slots__ = ("total", "available", "required", "margin", "can_lose")
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    AVAILABLE_FIELD_NUMBER: _ClassVar[int]
    REQUIRED_FIELD_NUMBER: _ClassVar[int]
    MARGIN_FIELD_NUMBER: _ClassVar[int]
    CAN_LOSE_FIELD_NUMBER: _ClassVar[int]
    total: int
    available: int
    required: int
    margin: int
    can_lose: int
    def __init__(self, total: _Optional[int] = ..., available: _Optional[int] = ..., required: _Optional[int] = ..., margin: _Optional[int] = ..., can_lose: _Optional[int] = ...) -> None: ...

class OverviewRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class OverviewResponse(_message.Message):
    __slots__ = ("node_id", "members", "unreachable", "report", "activity")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    ACTIVITY_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    members: _containers.RepeatedCompositeFieldContainer[_cluster_pb2.StatusResponse]
    unreachable: _containers.RepeatedCompositeFieldContainer[FailedMember]
    report: ConsistencyReport
    activity: _containers.RepeatedCompositeFieldContainer[ActivitySample]
    def __init__(self, node_id: _Optional[int] = ..., members: _Optional[_Iterable[_Union[_cluster_pb2.StatusResponse, _Mapping]]] = ..., unreachable: _Optional[_Iterable[_Union[FailedMember, _Mapping]]] = ..., report: _Optional[_Union[ConsistencyReport, _Mapping]] = ..., activity: _Optional[_Iterable[_Union[ActivitySample, _Mapping]]] = ...) -> None: ...

class ActivitySample(_message.Message):
    __slots__ = ("at_us", "events_per_second", "append_p99_us", "lag_events")
    AT_US_FIELD_NUMBER: _ClassVar[int]
    EVENTS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    APPEND_P99_US_FIELD_NUMBER: _ClassVar[int]
    LAG_EVENTS_FIELD_NUMBER: _ClassVar[int]
    at_us: int
    events_per_second: float
    append_p99_us: int
    lag_events: int
    def __init__(self, at_us: _Optional[int] = ..., events_per_second: _Optional[float] = ..., append_p99_us: _Optional[int] = ..., lag_events: _Optional[int] = ...) -> None: ...
