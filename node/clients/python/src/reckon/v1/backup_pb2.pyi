from reckon.v1 import cluster_pb2 as _cluster_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Verification(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VERIFICATION_UNSPECIFIED: _ClassVar[Verification]
    VERIFICATION_CONTENTS: _ClassVar[Verification]
    VERIFICATION_SIZES: _ClassVar[Verification]
VERIFICATION_UNSPECIFIED: Verification
VERIFICATION_CONTENTS: Verification
VERIFICATION_SIZES: Verification

class CreateBackupRequest(_message.Message):
    __slots__ = ("url", "verification", "accept_replaced")
    URL_FIELD_NUMBER: _ClassVar[int]
    VERIFICATION_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_REPLACED_FIELD_NUMBER: _ClassVar[int]
    url: str
    verification: Verification
    accept_replaced: bool
    def __init__(self, url: _Optional[str] = ..., verification: _Optional[_Union[Verification, str]] = ..., accept_replaced: _Optional[bool] = ...) -> None: ...

class CreateBackupResponse(_message.Message):
    __slots__ = ("progress", "created")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    progress: BackupProgress
    created: CreatedBackup
    def __init__(self, progress: _Optional[_Union[BackupProgress, _Mapping]] = ..., created: _Optional[_Union[CreatedBackup, _Mapping]] = ...) -> None: ...

class BackupProgress(_message.Message):
    __slots__ = ("phase", "bytes_total", "bytes_done")
    PHASE_FIELD_NUMBER: _ClassVar[int]
    BYTES_TOTAL_FIELD_NUMBER: _ClassVar[int]
    BYTES_DONE_FIELD_NUMBER: _ClassVar[int]
    phase: str
    bytes_total: int
    bytes_done: int
    def __init__(self, phase: _Optional[str] = ..., bytes_total: _Optional[int] = ..., bytes_done: _Optional[int] = ...) -> None: ...

class CreatedBackup(_message.Message):
    __slots__ = ("backup", "uploaded_bytes", "uploaded_files")
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    UPLOADED_BYTES_FIELD_NUMBER: _ClassVar[int]
    UPLOADED_FILES_FIELD_NUMBER: _ClassVar[int]
    backup: Backup
    uploaded_bytes: int
    uploaded_files: int
    def __init__(self, backup: _Optional[_Union[Backup, _Mapping]] = ..., uploaded_bytes: _Optional[int] = ..., uploaded_files: _Optional[int] = ...) -> None: ...

class Backup(_message.Message):
    __slots__ = ("id", "cluster_id", "store_name", "epoch", "node_id", "node_name", "seal", "position", "events", "streams", "log_term", "log_index", "created_us", "last_event_us", "digest", "bytes", "files", "uses_archives", "increments")
    ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_NAME_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_NAME_FIELD_NUMBER: _ClassVar[int]
    SEAL_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    LOG_TERM_FIELD_NUMBER: _ClassVar[int]
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    CREATED_US_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_US_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    USES_ARCHIVES_FIELD_NUMBER: _ClassVar[int]
    INCREMENTS_FIELD_NUMBER: _ClassVar[int]
    id: str
    cluster_id: str
    store_name: str
    epoch: int
    node_id: int
    node_name: str
    seal: int
    position: int
    events: int
    streams: int
    log_term: int
    log_index: int
    created_us: int
    last_event_us: int
    digest: str
    bytes: int
    files: int
    uses_archives: bool
    increments: Increments
    def __init__(self, id: _Optional[str] = ..., cluster_id: _Optional[str] = ..., store_name: _Optional[str] = ..., epoch: _Optional[int] = ..., node_id: _Optional[int] = ..., node_name: _Optional[str] = ..., seal: _Optional[int] = ..., position: _Optional[int] = ..., events: _Optional[int] = ..., streams: _Optional[int] = ..., log_term: _Optional[int] = ..., log_index: _Optional[int] = ..., created_us: _Optional[int] = ..., last_event_us: _Optional[int] = ..., digest: _Optional[str] = ..., bytes: _Optional[int] = ..., files: _Optional[int] = ..., uses_archives: _Optional[bool] = ..., increments: _Optional[_Union[Increments, _Mapping]] = ...) -> None: ...

class Increments(_message.Message):
    __slots__ = ("count", "bytes", "last_id", "position", "last_event_us", "is_broken", "gaps")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_US_FIELD_NUMBER: _ClassVar[int]
    IS_BROKEN_FIELD_NUMBER: _ClassVar[int]
    GAPS_FIELD_NUMBER: _ClassVar[int]
    count: int
    bytes: int
    last_id: str
    position: int
    last_event_us: int
    is_broken: bool
    gaps: _containers.RepeatedCompositeFieldContainer[PointGap]
    def __init__(self, count: _Optional[int] = ..., bytes: _Optional[int] = ..., last_id: _Optional[str] = ..., position: _Optional[int] = ..., last_event_us: _Optional[int] = ..., is_broken: _Optional[bool] = ..., gaps: _Optional[_Iterable[_Union[PointGap, _Mapping]]] = ...) -> None: ...

class PointGap(_message.Message):
    __slots__ = ("from_position", "to_position", "from_us", "to_us")
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    TO_POSITION_FIELD_NUMBER: _ClassVar[int]
    FROM_US_FIELD_NUMBER: _ClassVar[int]
    TO_US_FIELD_NUMBER: _ClassVar[int]
    from_position: int
    to_position: int
    from_us: int
    to_us: int
    def __init__(self, from_position: _Optional[int] = ..., to_position: _Optional[int] = ..., from_us: _Optional[int] = ..., to_us: _Optional[int] = ...) -> None: ...

class ListBackupsRequest(_message.Message):
    __slots__ = ("url", "cluster_id", "accept_replaced")
    URL_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_REPLACED_FIELD_NUMBER: _ClassVar[int]
    url: str
    cluster_id: str
    accept_replaced: bool
    def __init__(self, url: _Optional[str] = ..., cluster_id: _Optional[str] = ..., accept_replaced: _Optional[bool] = ...) -> None: ...

class ListBackupsResponse(_message.Message):
    __slots__ = ("backups", "unreadable", "cluster_id", "successor")
    class UnreadableEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    UNREADABLE_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_FIELD_NUMBER: _ClassVar[int]
    backups: _containers.RepeatedCompositeFieldContainer[Backup]
    unreadable: _containers.ScalarMap[str, str]
    cluster_id: str
    successor: str
    def __init__(self, backups: _Optional[_Iterable[_Union[Backup, _Mapping]]] = ..., unreadable: _Optional[_Mapping[str, str]] = ..., cluster_id: _Optional[str] = ..., successor: _Optional[str] = ...) -> None: ...

class VerifyBackupRequest(_message.Message):
    __slots__ = ("url", "cluster_id", "backup_id", "verification", "accept_replaced")
    URL_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    VERIFICATION_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_REPLACED_FIELD_NUMBER: _ClassVar[int]
    url: str
    cluster_id: str
    backup_id: str
    verification: Verification
    accept_replaced: bool
    def __init__(self, url: _Optional[str] = ..., cluster_id: _Optional[str] = ..., backup_id: _Optional[str] = ..., verification: _Optional[_Union[Verification, str]] = ..., accept_replaced: _Optional[bool] = ...) -> None: ...

class VerifyBackupResponse(_message.Message):
    __slots__ = ("progress", "verified")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    VERIFIED_FIELD_NUMBER: _ClassVar[int]
    progress: BackupProgress
    verified: Backup
    def __init__(self, progress: _Optional[_Union[BackupProgress, _Mapping]] = ..., verified: _Optional[_Union[Backup, _Mapping]] = ...) -> None: ...

class DeleteBackupRequest(_message.Message):
    __slots__ = ("url", "backup_id")
    URL_FIELD_NUMBER: _ClassVar[int]
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    url: str
    backup_id: str
    def __init__(self, url: _Optional[str] = ..., backup_id: _Optional[str] = ...) -> None: ...

class DeleteBackupResponse(_message.Message):
    __slots__ = ("removed_files", "removed_bytes")
    REMOVED_FILES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    removed_files: int
    removed_bytes: int
    def __init__(self, removed_files: _Optional[int] = ..., removed_bytes: _Optional[int] = ...) -> None: ...

class PruneBackupsRequest(_message.Message):
    __slots__ = ("url", "keep_last", "keep_within_ms", "dry_run", "window_ms", "accept_replaced")
    URL_FIELD_NUMBER: _ClassVar[int]
    KEEP_LAST_FIELD_NUMBER: _ClassVar[int]
    KEEP_WITHIN_MS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_REPLACED_FIELD_NUMBER: _ClassVar[int]
    url: str
    keep_last: int
    keep_within_ms: int
    dry_run: bool
    window_ms: int
    accept_replaced: bool
    def __init__(self, url: _Optional[str] = ..., keep_last: _Optional[int] = ..., keep_within_ms: _Optional[int] = ..., dry_run: _Optional[bool] = ..., window_ms: _Optional[int] = ..., accept_replaced: _Optional[bool] = ...) -> None: ...

class PruneBackupsResponse(_message.Message):
    __slots__ = ("removed", "kept", "removed_files", "removed_bytes")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FILES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    removed: _containers.RepeatedScalarFieldContainer[str]
    kept: int
    removed_files: int
    removed_bytes: int
    def __init__(self, removed: _Optional[_Iterable[str]] = ..., kept: _Optional[int] = ..., removed_files: _Optional[int] = ..., removed_bytes: _Optional[int] = ...) -> None: ...

class TidyBackupsRequest(_message.Message):
    __slots__ = ("url", "cluster_id", "dry_run", "discard_lost_events")
    URL_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    DISCARD_LOST_EVENTS_FIELD_NUMBER: _ClassVar[int]
    url: str
    cluster_id: str
    dry_run: bool
    discard_lost_events: bool
    def __init__(self, url: _Optional[str] = ..., cluster_id: _Optional[str] = ..., dry_run: _Optional[bool] = ..., discard_lost_events: _Optional[bool] = ...) -> None: ...

class TidyBackupsResponse(_message.Message):
    __slots__ = ("cluster_id", "removed", "removed_files", "removed_bytes", "has_versions")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FILES_FIELD_NUMBER: _ClassVar[int]
    REMOVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    HAS_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    removed: _containers.RepeatedScalarFieldContainer[str]
    removed_files: int
    removed_bytes: int
    has_versions: bool
    def __init__(self, cluster_id: _Optional[str] = ..., removed: _Optional[_Iterable[str]] = ..., removed_files: _Optional[int] = ..., removed_bytes: _Optional[int] = ..., has_versions: _Optional[bool] = ...) -> None: ...

class TakeOverRequest(_message.Message):
    __slots__ = ("url",)
    URL_FIELD_NUMBER: _ClassVar[int]
    url: str
    def __init__(self, url: _Optional[str] = ...) -> None: ...

class TakeOverResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RestoreRequest(_message.Message):
    __slots__ = ("url", "from_cluster_id", "position", "time_us", "backup_id", "cluster_id", "volume_id", "activate", "accept_incomplete")
    URL_FIELD_NUMBER: _ClassVar[int]
    FROM_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    TIME_US_FIELD_NUMBER: _ClassVar[int]
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ACTIVATE_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    url: str
    from_cluster_id: str
    position: int
    time_us: int
    backup_id: str
    cluster_id: str
    volume_id: str
    activate: bool
    accept_incomplete: bool
    def __init__(self, url: _Optional[str] = ..., from_cluster_id: _Optional[str] = ..., position: _Optional[int] = ..., time_us: _Optional[int] = ..., backup_id: _Optional[str] = ..., cluster_id: _Optional[str] = ..., volume_id: _Optional[str] = ..., activate: _Optional[bool] = ..., accept_incomplete: _Optional[bool] = ...) -> None: ...

class RestoreResponse(_message.Message):
    __slots__ = ("progress", "restored")
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    progress: BackupProgress
    restored: RestoredStore
    def __init__(self, progress: _Optional[_Union[BackupProgress, _Mapping]] = ..., restored: _Optional[_Union[RestoredStore, _Mapping]] = ...) -> None: ...

class RestoredStore(_message.Message):
    __slots__ = ("node_id", "cluster_id", "epoch", "from_cluster_id", "backup_id", "position", "last_event_us", "uses_archives", "notices")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    FROM_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_EVENT_US_FIELD_NUMBER: _ClassVar[int]
    USES_ARCHIVES_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    cluster_id: str
    epoch: int
    from_cluster_id: str
    backup_id: str
    position: int
    last_event_us: int
    uses_archives: bool
    notices: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node_id: _Optional[int] = ..., cluster_id: _Optional[str] = ..., epoch: _Optional[int] = ..., from_cluster_id: _Optional[str] = ..., backup_id: _Optional[str] = ..., position: _Optional[int] = ..., last_event_us: _Optional[int] = ..., uses_archives: _Optional[bool] = ..., notices: _Optional[_Iterable[str]] = ...) -> None: ...

class PlanRestoreRequest(_message.Message):
    __slots__ = ("restore",)
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    restore: RestoreRequest
    def __init__(self, restore: _Optional[_Union[RestoreRequest, _Mapping]] = ...) -> None: ...

class PlanRestoreResponse(_message.Message):
    __slots__ = ("point", "notices")
    POINT_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    point: Backup
    notices: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, point: _Optional[_Union[Backup, _Mapping]] = ..., notices: _Optional[_Iterable[str]] = ...) -> None: ...

class FollowBackupsRequest(_message.Message):
    __slots__ = ("url", "from_cluster_id", "cluster_id", "volume_id")
    URL_FIELD_NUMBER: _ClassVar[int]
    FROM_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    url: str
    from_cluster_id: str
    cluster_id: str
    volume_id: str
    def __init__(self, url: _Optional[str] = ..., from_cluster_id: _Optional[str] = ..., cluster_id: _Optional[str] = ..., volume_id: _Optional[str] = ...) -> None: ...

class FollowBackupsResponse(_message.Message):
    __slots__ = ("standby",)
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    standby: _cluster_pb2.StandbyStatus
    def __init__(self, standby: _Optional[_Union[_cluster_pb2.StandbyStatus, _Mapping]] = ...) -> None: ...

class PromoteStandbyRequest(_message.Message):
    __slots__ = ("volume_id", "activate", "approve_loss", "is_only_founder")
    VOLUME_ID_FIELD_NUMBER: _ClassVar[int]
    ACTIVATE_FIELD_NUMBER: _ClassVar[int]
    APPROVE_LOSS_FIELD_NUMBER: _ClassVar[int]
    IS_ONLY_FOUNDER_FIELD_NUMBER: _ClassVar[int]
    volume_id: str
    activate: bool
    approve_loss: str
    is_only_founder: bool
    def __init__(self, volume_id: _Optional[str] = ..., activate: _Optional[bool] = ..., approve_loss: _Optional[str] = ..., is_only_founder: _Optional[bool] = ...) -> None: ...

class PromoteStandbyResponse(_message.Message):
    __slots__ = ("standby", "promoted")
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    PROMOTED_FIELD_NUMBER: _ClassVar[int]
    standby: _cluster_pb2.StandbyStatus
    promoted: PromotedStore
    def __init__(self, standby: _Optional[_Union[_cluster_pb2.StandbyStatus, _Mapping]] = ..., promoted: _Optional[_Union[PromotedStore, _Mapping]] = ...) -> None: ...

class PromotedStore(_message.Message):
    __slots__ = ("store", "is_lossless", "is_announced")
    STORE_FIELD_NUMBER: _ClassVar[int]
    IS_LOSSLESS_FIELD_NUMBER: _ClassVar[int]
    IS_ANNOUNCED_FIELD_NUMBER: _ClassVar[int]
    store: RestoredStore
    is_lossless: bool
    is_announced: bool
    def __init__(self, store: _Optional[_Union[RestoredStore, _Mapping]] = ..., is_lossless: _Optional[bool] = ..., is_announced: _Optional[bool] = ...) -> None: ...
