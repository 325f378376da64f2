from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import memory_pb2 as _memory_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ROLE_UNSPECIFIED: _ClassVar[Role]
    ROLE_LEARNER: _ClassVar[Role]
    ROLE_FOLLOWER: _ClassVar[Role]
    ROLE_CANDIDATE: _ClassVar[Role]
    ROLE_LEADER: _ClassVar[Role]

class FolderState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FOLDER_STATE_UNSPECIFIED: _ClassVar[FolderState]
    FOLDER_STATE_INTACT: _ClassVar[FolderState]
    FOLDER_STATE_COPIED: _ClassVar[FolderState]
    FOLDER_STATE_DAMAGED: _ClassVar[FolderState]

class StallCause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    STALL_CAUSE_UNSPECIFIED: _ClassVar[StallCause]
    STALL_CAUSE_NO_QUORUM: _ClassVar[StallCause]
    STALL_CAUSE_NO_LEADER: _ClassVar[StallCause]
    STALL_CAUSE_NO_ENTRIES: _ClassVar[StallCause]
    STALL_CAUSE_REMOVED: _ClassVar[StallCause]
    STALL_CAUSE_DISK: _ClassVar[StallCause]
ROLE_UNSPECIFIED: Role
ROLE_LEARNER: Role
ROLE_FOLLOWER: Role
ROLE_CANDIDATE: Role
ROLE_LEADER: Role
FOLDER_STATE_UNSPECIFIED: FolderState
FOLDER_STATE_INTACT: FolderState
FOLDER_STATE_COPIED: FolderState
FOLDER_STATE_DAMAGED: FolderState
STALL_CAUSE_UNSPECIFIED: StallCause
STALL_CAUSE_NO_QUORUM: StallCause
STALL_CAUSE_NO_LEADER: StallCause
STALL_CAUSE_NO_ENTRIES: StallCause
STALL_CAUSE_REMOVED: StallCause
STALL_CAUSE_DISK: StallCause

class InitialiseRequest(_message.Message):
    __slots__ = ("cluster_id", "volume_id", "peer_address", "client_address", "activate")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ACTIVATE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    volume_id: str
    peer_address: str
    client_address: str
    activate: bool
    def __init__(self, cluster_id: _Optional[str] = ..., volume_id: _Optional[str] = ..., peer_address: _Optional[str] = ..., client_address: _Optional[str] = ..., activate: _Optional[bool] = ...) -> None: ...

class InitialiseResponse(_message.Message):
    __slots__ = ("node_id", "cluster_id")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    cluster_id: str
    def __init__(self, node_id: _Optional[int] = ..., cluster_id: _Optional[str] = ...) -> None: ...

class ActivateRequest(_message.Message):
    __slots__ = ("cluster_id",)
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class ActivateResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class JoinRequest(_message.Message):
    __slots__ = ("cluster_id", "volume_id", "members")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    volume_id: str
    members: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, cluster_id: _Optional[str] = ..., volume_id: _Optional[str] = ..., members: _Optional[_Iterable[str]] = ...) -> None: ...

class JoinResponse(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class AllocateNodeIdRequest(_message.Message):
    __slots__ = ("cluster_id", "volume_id")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    volume_id: str
    def __init__(self, cluster_id: _Optional[str] = ..., volume_id: _Optional[str] = ...) -> None: ...

class AllocateNodeIdResponse(_message.Message):
    __slots__ = ("node_id", "epoch")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    epoch: int
    def __init__(self, node_id: _Optional[int] = ..., epoch: _Optional[int] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StatusResponse(_message.Message):
    __slots__ = ("volume_id", "node_id", "cluster_id", "epoch", "pod_uid", "pod_name", "version", "role", "term", "leader_id", "last_log_index", "committed_index", "applied_index", "events", "streams", "activated", "ready", "membership", "client_address", "peer_address", "bytes", "start_time_us", "seal", "sealed_position", "digest", "fenced_files", "seals", "format_version", "last_log_term", "next_position", "last_us", "fence", "recovery", "held_index", "feature_level", "feature_level_max", "append_room", "security", "stall", "continuous_backup", "standby", "replaced", "origin", "backups", "folder_state", "successor", "cannot_forward", "scrub")
    class BytesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    POD_UID_FIELD_NUMBER: _ClassVar[int]
    POD_NAME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    ACTIVATED_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    START_TIME_US_FIELD_NUMBER: _ClassVar[int]
    SEAL_FIELD_NUMBER: _ClassVar[int]
    SEALED_POSITION_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    FENCED_FILES_FIELD_NUMBER: _ClassVar[int]
    SEALS_FIELD_NUMBER: _ClassVar[int]
    FORMAT_VERSION_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_US_FIELD_NUMBER: _ClassVar[int]
    FENCE_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_FIELD_NUMBER: _ClassVar[int]
    HELD_INDEX_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_MAX_FIELD_NUMBER: _ClassVar[int]
    APPEND_ROOM_FIELD_NUMBER: _ClassVar[int]
    SECURITY_FIELD_NUMBER: _ClassVar[int]
    STALL_FIELD_NUMBER: _ClassVar[int]
    CONTINUOUS_BACKUP_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    FOLDER_STATE_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_FIELD_NUMBER: _ClassVar[int]
    CANNOT_FORWARD_FIELD_NUMBER: _ClassVar[int]
    SCRUB_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    node_id: int
    cluster_id: str
    epoch: int
    pod_uid: str
    pod_name: str
    version: str
    role: Role
    term: int
    leader_id: int
    last_log_index: int
    committed_index: int
    applied_index: int
    events: int
    streams: int
    activated: bool
    ready: bool
    membership: Membership
    client_address: str
    peer_address: str
    bytes: _containers.ScalarMap[str, int]
    start_time_us: int
    seal: int
    sealed_position: int
    digest: str
    fenced_files: _containers.RepeatedScalarFieldContainer[str]
    seals: _containers.RepeatedCompositeFieldContainer[Seal]
    format_version: int
    last_log_term: int
    next_position: int
    last_us: int
    fence: FenceStatus
    recovery: RecoveryStatus
    held_index: int
    feature_level: int
    feature_level_max: int
    append_room: AppendRoom
    security: SecurityStatus
    stall: Stall
    continuous_backup: ContinuousBackupStatus
    standby: StandbyStatus
    replaced: bool
    origin: OriginStatus
    backups: BackupAttempts
    folder_state: FolderState
    successor: str
    cannot_forward: bool
    scrub: ScrubStatus
    def __init__(self, volume_id: _Optional[str] = ..., node_id: _Optional[int] = ..., cluster_id: _Optional[str] = ..., epoch: _Optional[int] = ..., pod_uid: _Optional[str] = ..., pod_name: _Optional[str] = ..., version: _Optional[str] = ..., role: _Optional[_Union[Role, str]] = ..., term: _Optional[int] = ..., leader_id: _Optional[int] = ..., last_log_index: _Optional[int] = ..., committed_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., events: _Optional[int] = ..., streams: _Optional[int] = ..., activated: _Optional[bool] = ..., ready: _Optional[bool] = ..., membership: _Optional[_Union[Membership, _Mapping]] = ..., client_address: _Optional[str] = ..., peer_address: _Optional[str] = ..., bytes: _Optional[_Mapping[str, int]] = ..., start_time_us: _Optional[int] = ..., seal: _Optional[int] = ..., sealed_position: _Optional[int] = ..., digest: _Optional[str] = ..., fenced_files: _Optional[_Iterable[str]] = ..., seals: _Optional[_Iterable[_Union[Seal, _Mapping]]] = ..., format_version: _Optional[int] = ..., last_log_term: _Optional[int] = ..., next_position: _Optional[int] = ..., last_us: _Optional[int] = ..., fence: _Optional[_Union[FenceStatus, _Mapping]] = ..., recovery: _Optional[_Union[RecoveryStatus, _Mapping]] = ..., held_index: _Optional[int] = ..., feature_level: _Optional[int] = ..., feature_level_max: _Optional[int] = ..., append_room: _Optional[_Union[AppendRoom, _Mapping]] = ..., security: _Optional[_Union[SecurityStatus, _Mapping]] = ..., stall: _Optional[_Union[Stall, _Mapping]] = ..., continuous_backup: _Optional[_Union[ContinuousBackupStatus, _Mapping]] = ..., standby: _Optional[_Union[StandbyStatus, _Mapping]] = ..., replaced: _Optional[bool] = ..., origin: _Optional[_Union[OriginStatus, _Mapping]] = ..., backups: _Optional[_Union[BackupAttempts, _Mapping]] = ..., folder_state: _Optional[_Union[FolderState, str]] = ..., successor: _Optional[str] = ..., cannot_forward: _Optional[bool] = ..., scrub: _Optional[_Union[ScrubStatus, _Mapping]] = ...) -> None: ...

class ScrubStatus(_message.Message):
    __slots__ = ("completed_us", "age_ms", "interval_ms", "is_overdue", "bytes_total", "bytes_done", "damage_us")
    COMPLETED_US_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    IS_OVERDUE_FIELD_NUMBER: _ClassVar[int]
    BYTES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    BYTES_DONE_FIELD_NUMBER: _ClassVar[int]
    DAMAGE_US_FIELD_NUMBER: _ClassVar[int]
    completed_us: int
    age_ms: int
    interval_ms: int
    is_overdue: bool
    bytes_total: int
    bytes_done: int
    damage_us: int
    def __init__(self, completed_us: _Optional[int] = ..., age_ms: _Optional[int] = ..., interval_ms: _Optional[int] = ..., is_overdue: _Optional[bool] = ..., bytes_total: _Optional[int] = ..., bytes_done: _Optional[int] = ..., damage_us: _Optional[int] = ...) -> None: ...

class BackupAttempts(_message.Message):
    __slots__ = ("succeeded_us", "failed_us", "error")
    SUCCEEDED_US_FIELD_NUMBER: _ClassVar[int]
    FAILED_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    succeeded_us: int
    failed_us: int
    error: str
    def __init__(self, succeeded_us: _Optional[int] = ..., failed_us: _Optional[int] = ..., error: _Optional[str] = ...) -> None: ...

class OriginStatus(_message.Message):
    __slots__ = ("from_cluster_id", "backup_id", "position", "last_event_us", "notices")
    FROM_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_US_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    from_cluster_id: str
    backup_id: str
    position: int
    last_event_us: int
    notices: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, from_cluster_id: _Optional[str] = ..., backup_id: _Optional[str] = ..., position: _Optional[int] = ..., last_event_us: _Optional[int] = ..., notices: _Optional[_Iterable[str]] = ...) -> None: ...

class StandbyStatus(_message.Message):
    __slots__ = ("url", "from_cluster_id", "cluster_id", "point_id", "position", "last_event_us", "lag_ms", "source_seen_us", "error", "bytes_total", "bytes_done", "promotion")
    URL_FIELD_NUMBER: _ClassVar[int]
    FROM_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    POINT_ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_US_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    SOURCE_SEEN_US_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    BYTES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    BYTES_DONE_FIELD_NUMBER: _ClassVar[int]
    PROMOTION_FIELD_NUMBER: _ClassVar[int]
    url: str
    from_cluster_id: str
    cluster_id: str
    point_id: str
    position: int
    last_event_us: int
    lag_ms: int
    source_seen_us: int
    error: str
    bytes_total: int
    bytes_done: int
    promotion: PromotionStatus
    def __init__(self, url: _Optional[str] = ..., from_cluster_id: _Optional[str] = ..., cluster_id: _Optional[str] = ..., point_id: _Optional[str] = ..., position: _Optional[int] = ..., last_event_us: _Optional[int] = ..., lag_ms: _Optional[int] = ..., source_seen_us: _Optional[int] = ..., error: _Optional[str] = ..., bytes_total: _Optional[int] = ..., bytes_done: _Optional[int] = ..., promotion: _Optional[_Union[PromotionStatus, _Mapping]] = ...) -> None: ...

class PromotionStatus(_message.Message):
    __slots__ = ("is_announced", "loss_nonce", "approved_nonce")
    IS_ANNOUNCED_FIELD_NUMBER: _ClassVar[int]
    LOSS_NONCE_FIELD_NUMBER: _ClassVar[int]
    APPROVED_NONCE_FIELD_NUMBER: _ClassVar[int]
    is_announced: bool
    loss_nonce: str
    approved_nonce: str
    def __init__(self, is_announced: _Optional[bool] = ..., loss_nonce: _Optional[str] = ..., approved_nonce: _Optional[str] = ...) -> None: ...

class ContinuousBackupStatus(_message.Message):
    __slots__ = ("interval_ms", "lag_ms", "seal", "position", "oldest_us", "newest_us", "makes_backup", "error")
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    SEAL_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    OLDEST_US_FIELD_NUMBER: _ClassVar[int]
    NEWEST_US_FIELD_NUMBER: _ClassVar[int]
    MAKES_BACKUP_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    interval_ms: int
    lag_ms: int
    seal: int
    position: int
    oldest_us: int
    newest_us: int
    makes_backup: bool
    error: str
    def __init__(self, interval_ms: _Optional[int] = ..., lag_ms: _Optional[int] = ..., seal: _Optional[int] = ..., position: _Optional[int] = ..., oldest_us: _Optional[int] = ..., newest_us: _Optional[int] = ..., makes_backup: _Optional[bool] = ..., error: _Optional[str] = ...) -> None: ...

class Stall(_message.Message):
    __slots__ = ("cause", "message")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    cause: StallCause
    message: str
    def __init__(self, cause: _Optional[_Union[StallCause, str]] = ..., message: _Optional[str] = ...) -> None: ...

class ReportMajorityRequest(_message.Message):
    __slots__ = ("serves",)
    SERVES_FIELD_NUMBER: _ClassVar[int]
    serves: bool
    def __init__(self, serves: _Optional[bool] = ...) -> None: ...

class ReportMajorityResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SecurityStatus(_message.Message):
    __slots__ = ("digest", "error", "certificate_expiry_us", "plain_connections", "anonymous_calls")
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_EXPIRY_US_FIELD_NUMBER: _ClassVar[int]
    PLAIN_CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    ANONYMOUS_CALLS_FIELD_NUMBER: _ClassVar[int]
    digest: str
    error: str
    certificate_expiry_us: int
    plain_connections: int
    anonymous_calls: int
    def __init__(self, digest: _Optional[str] = ..., error: _Optional[str] = ..., certificate_expiry_us: _Optional[int] = ..., plain_connections: _Optional[int] = ..., anonymous_calls: _Optional[int] = ...) -> None: ...

class AppendRoom(_message.Message):
    __slots__ = ("full", "full_followers")
    FULL_FIELD_NUMBER: _ClassVar[int]
    FULL_FOLLOWERS_FIELD_NUMBER: _ClassVar[int]
    full: str
    full_followers: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, full: _Optional[str] = ..., full_followers: _Optional[_Iterable[int]] = ...) -> None: ...

class FenceStatus(_message.Message):
    __slots__ = ("nonce", "reason", "at_us", "last_group_term", "last_group_index", "last_group_digest", "older_copy")
    NONCE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    LAST_GROUP_TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_GROUP_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAST_GROUP_DIGEST_FIELD_NUMBER: _ClassVar[int]
    OLDER_COPY_FIELD_NUMBER: _ClassVar[int]
    nonce: str
    reason: str
    at_us: int
    last_group_term: int
    last_group_index: int
    last_group_digest: bytes
    older_copy: bool
    def __init__(self, nonce: _Optional[str] = ..., reason: _Optional[str] = ..., at_us: _Optional[int] = ..., last_group_term: _Optional[int] = ..., last_group_index: _Optional[int] = ..., last_group_digest: _Optional[bytes] = ..., older_copy: _Optional[bool] = ...) -> None: ...

class RecoveryStatus(_message.Message):
    __slots__ = ("nonce", "from_epoch", "last_log_term", "last_log_index", "next_position", "at_us")
    NONCE_FIELD_NUMBER: _ClassVar[int]
    FROM_EPOCH_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    nonce: str
    from_epoch: int
    last_log_term: int
    last_log_index: int
    next_position: int
    at_us: int
    def __init__(self, nonce: _Optional[str] = ..., from_epoch: _Optional[int] = ..., last_log_term: _Optional[int] = ..., last_log_index: _Optional[int] = ..., next_position: _Optional[int] = ..., at_us: _Optional[int] = ...) -> None: ...

class Seal(_message.Message):
    __slots__ = ("seal", "position", "digest")
    SEAL_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    seal: int
    position: int
    digest: str
    def __init__(self, seal: _Optional[int] = ..., position: _Optional[int] = ..., digest: _Optional[str] = ...) -> None: ...

class DiscoverRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DiscoverResponse(_message.Message):
    __slots__ = ("mode", "peer_addresses")
    MODE_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    mode: str
    peer_addresses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, mode: _Optional[str] = ..., peer_addresses: _Optional[_Iterable[str]] = ...) -> None: ...

class MembersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Membership(_message.Message):
    __slots__ = ("log_term", "log_index", "members", "joint")
    LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    JOINT_FIELD_NUMBER: _ClassVar[int]
    log_term: int
    log_index: int
    members: _containers.RepeatedCompositeFieldContainer[Member]
    joint: bool
    def __init__(self, log_term: _Optional[int] = ..., log_index: _Optional[int] = ..., members: _Optional[_Iterable[_Union[Member, _Mapping]]] = ..., joint: _Optional[bool] = ...) -> None: ...

class Member(_message.Message):
    __slots__ = ("node_id", "voter", "leader", "peer_address", "client_address", "name", "volume_id", "matched_index", "lag_bytes", "last_ack_age_ms", "read_replica")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    MATCHED_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAG_BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_ACK_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    READ_REPLICA_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    voter: bool
    leader: bool
    peer_address: str
    client_address: str
    name: str
    volume_id: str
    matched_index: int
    lag_bytes: int
    last_ack_age_ms: int
    read_replica: bool
    def __init__(self, node_id: _Optional[int] = ..., voter: _Optional[bool] = ..., leader: _Optional[bool] = ..., peer_address: _Optional[str] = ..., client_address: _Optional[str] = ..., name: _Optional[str] = ..., volume_id: _Optional[str] = ..., matched_index: _Optional[int] = ..., lag_bytes: _Optional[int] = ..., last_ack_age_ms: _Optional[int] = ..., read_replica: _Optional[bool] = ...) -> None: ...

class MembersResponse(_message.Message):
    __slots__ = ("membership", "leader_id", "term", "cluster_id")
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    membership: Membership
    leader_id: int
    term: int
    cluster_id: str
    def __init__(self, membership: _Optional[_Union[Membership, _Mapping]] = ..., leader_id: _Optional[int] = ..., term: _Optional[int] = ..., cluster_id: _Optional[str] = ...) -> None: ...

class MembershipToken(_message.Message):
    __slots__ = ("log_term", "log_index")
    LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    log_term: int
    log_index: int
    def __init__(self, log_term: _Optional[int] = ..., log_index: _Optional[int] = ...) -> None: ...

class AddLearnerRequest(_message.Message):
    __slots__ = ("node_id", "seen", "peer_address", "client_address", "name", "volume_id", "epoch", "read_replica")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    READ_REPLICA_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    seen: MembershipToken
    peer_address: str
    client_address: str
    name: str
    volume_id: str
    epoch: int
    read_replica: bool
    def __init__(self, node_id: _Optional[int] = ..., seen: _Optional[_Union[MembershipToken, _Mapping]] = ..., peer_address: _Optional[str] = ..., client_address: _Optional[str] = ..., name: _Optional[str] = ..., volume_id: _Optional[str] = ..., epoch: _Optional[int] = ..., read_replica: _Optional[bool] = ...) -> None: ...

class PromoteRequest(_message.Message):
    __slots__ = ("node_id", "seen")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    seen: MembershipToken
    def __init__(self, node_id: _Optional[int] = ..., seen: _Optional[_Union[MembershipToken, _Mapping]] = ...) -> None: ...

class RemoveRequest(_message.Message):
    __slots__ = ("node_id", "seen")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    seen: MembershipToken
    def __init__(self, node_id: _Optional[int] = ..., seen: _Optional[_Union[MembershipToken, _Mapping]] = ...) -> None: ...

class MembershipResponse(_message.Message):
    __slots__ = ("membership",)
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    membership: Membership
    def __init__(self, membership: _Optional[_Union[Membership, _Mapping]] = ...) -> None: ...

class TransferLeaderRequest(_message.Message):
    __slots__ = ("to_node_id",)
    TO_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    to_node_id: int
    def __init__(self, to_node_id: _Optional[int] = ...) -> None: ...

class TransferLeaderResponse(_message.Message):
    __slots__ = ("leader_id", "term")
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    leader_id: int
    term: int
    def __init__(self, leader_id: _Optional[int] = ..., term: _Optional[int] = ...) -> None: ...

class SetLogLevelRequest(_message.Message):
    __slots__ = ("level", "duration_ms")
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    level: str
    duration_ms: int
    def __init__(self, level: _Optional[str] = ..., duration_ms: _Optional[int] = ...) -> None: ...

class SetLogLevelResponse(_message.Message):
    __slots__ = ("level",)
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    level: str
    def __init__(self, level: _Optional[str] = ...) -> None: ...

class RaiseFeatureLevelRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RaiseFeatureLevelResponse(_message.Message):
    __slots__ = ("feature_level",)
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    feature_level: int
    def __init__(self, feature_level: _Optional[int] = ...) -> None: ...

class CheckpointRequest(_message.Message):
    __slots__ = ("wait",)
    WAIT_FIELD_NUMBER: _ClassVar[int]
    wait: bool
    def __init__(self, wait: _Optional[bool] = ...) -> None: ...

class CheckpointResponse(_message.Message):
    __slots__ = ("seal", "sealed_position")
    SEAL_FIELD_NUMBER: _ClassVar[int]
    SEALED_POSITION_FIELD_NUMBER: _ClassVar[int]
    seal: int
    sealed_position: int
    def __init__(self, seal: _Optional[int] = ..., sealed_position: _Optional[int] = ...) -> None: ...

class FenceRequest(_message.Message):
    __slots__ = ("volume_id", "nonce", "reason", "older_copy")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NONCE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    OLDER_COPY_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    nonce: str
    reason: str
    older_copy: bool
    def __init__(self, volume_id: _Optional[str] = ..., nonce: _Optional[str] = ..., reason: _Optional[str] = ..., older_copy: _Optional[bool] = ...) -> None: ...

class FenceResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RecoverRequest(_message.Message):
    __slots__ = ("volume_id", "nonce", "last_log_term", "last_log_index")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NONCE_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    nonce: str
    last_log_term: int
    last_log_index: int
    def __init__(self, volume_id: _Optional[str] = ..., nonce: _Optional[str] = ..., last_log_term: _Optional[int] = ..., last_log_index: _Optional[int] = ...) -> None: ...

class RecoverResponse(_message.Message):
    __slots__ = ("epoch",)
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    def __init__(self, epoch: _Optional[int] = ...) -> None: ...

class SetAsideRequest(_message.Message):
    __slots__ = ("volume_id", "nonce")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NONCE_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    nonce: str
    def __init__(self, volume_id: _Optional[str] = ..., nonce: _Optional[str] = ...) -> None: ...

class SetAsideResponse(_message.Message):
    __slots__ = ("folder",)
    FOLDER_FIELD_NUMBER: _ClassVar[int]
    folder: str
    def __init__(self, folder: _Optional[str] = ...) -> None: ...

class ReadFencedRequest(_message.Message):
    __slots__ = ("volume_id", "from_position")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    from_position: int
    def __init__(self, volume_id: _Optional[str] = ..., from_position: _Optional[int] = ...) -> None: ...

class ReadFencedResponse(_message.Message):
    __slots__ = ("events", "next_position")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[_event_pb2.Event]
    next_position: int
    def __init__(self, events: _Optional[_Iterable[_Union[_event_pb2.Event, _Mapping]]] = ..., next_position: _Optional[int] = ...) -> None: ...

class ListSetAsideRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListSetAsideResponse(_message.Message):
    __slots__ = ("volume_id", "folders")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    folders: _containers.RepeatedCompositeFieldContainer[SetAsideFolder]
    def __init__(self, volume_id: _Optional[str] = ..., folders: _Optional[_Iterable[_Union[SetAsideFolder, _Mapping]]] = ...) -> None: ...

class SetAsideFolder(_message.Message):
    __slots__ = ("name", "bytes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    bytes: int
    def __init__(self, name: _Optional[str] = ..., bytes: _Optional[int] = ...) -> None: ...

class DeleteSetAsideRequest(_message.Message):
    __slots__ = ("volume_id", "name")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    name: str
    def __init__(self, volume_id: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class DeleteSetAsideResponse(_message.Message):
    __slots__ = ("bytes",)
    BYTES_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    def __init__(self, bytes: _Optional[int] = ...) -> None: ...

class HoldsRequest(_message.Message):
    __slots__ = ("cluster_id", "log_term", "log_index", "digest")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    log_term: int
    log_index: int
    digest: bytes
    def __init__(self, cluster_id: _Optional[str] = ..., log_term: _Optional[int] = ..., log_index: _Optional[int] = ..., digest: _Optional[bytes] = ...) -> None: ...

class HoldsResponse(_message.Message):
    __slots__ = ("holds",)
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    holds: bool
    def __init__(self, holds: _Optional[bool] = ...) -> None: ...

class HoldingsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class HoldingsResponse(_message.Message):
    __slots__ = ("last_log_term", "last_log_index", "next_position", "last_us")
    LAST_LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_US_FIELD_NUMBER: _ClassVar[int]
    last_log_term: int
    last_log_index: int
    next_position: int
    last_us: int
    def __init__(self, last_log_term: _Optional[int] = ..., last_log_index: _Optional[int] = ..., next_position: _Optional[int] = ..., last_us: _Optional[int] = ...) -> None: ...
