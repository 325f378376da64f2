from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import filter_pb2 as _filter_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import subscription_pb2 as _subscription_pb2
from reckon.v1 import subscriptions_pb2 as _subscriptions_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FollowChangesRequest(_message.Message):
    __slots__ = ("subscription", "checkpoint", "upcast", "accept_incomplete", "keep_removed", "accept_unconverted")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    KEEP_REMOVED_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCONVERTED_FIELD_NUMBER: _ClassVar[int]
    subscription: _subscriptions_pb2.SubscriptionRef
    checkpoint: str
    upcast: bool
    accept_incomplete: bool
    keep_removed: bool
    accept_unconverted: bool
    def __init__(self, subscription: _Optional[_Union[_subscriptions_pb2.SubscriptionRef, _Mapping]] = ..., checkpoint: _Optional[str] = ..., upcast: _Optional[bool] = ..., accept_incomplete: _Optional[bool] = ..., keep_removed: _Optional[bool] = ..., accept_unconverted: _Optional[bool] = ...) -> None: ...

class ChangeBatch(_message.Message):
    __slots__ = ("changes", "checkpoint", "next_position", "caught_up", "incomplete", "doubt", "filter_failures")
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[ChangeItem]
    checkpoint: str
    next_position: int
    caught_up: bool
    incomplete: bool
    doubt: bool
    filter_failures: _filter_pb2.FilterFailures
    def __init__(self, changes: _Optional[_Iterable[_Union[ChangeItem, _Mapping]]] = ..., checkpoint: _Optional[str] = ..., next_position: _Optional[int] = ..., caught_up: _Optional[bool] = ..., incomplete: _Optional[bool] = ..., doubt: _Optional[bool] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ...) -> None: ...

class ChangeItem(_message.Message):
    __slots__ = ("event", "removal", "erased_key_id")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    REMOVAL_FIELD_NUMBER: _ClassVar[int]
    ERASED_KEY_ID_FIELD_NUMBER: _ClassVar[int]
    event: _event_pb2.Event
    removal: Removal
    erased_key_id: str
    def __init__(self, event: _Optional[_Union[_event_pb2.Event, _Mapping]] = ..., removal: _Optional[_Union[Removal, _Mapping]] = ..., erased_key_id: _Optional[str] = ...) -> None: ...

class Removal(_message.Message):
    __slots__ = ("stream_id", "first_version", "deleted", "position", "epoch_us")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    FIRST_VERSION_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    first_version: int
    deleted: bool
    position: int
    epoch_us: int
    def __init__(self, stream_id: _Optional[str] = ..., first_version: _Optional[int] = ..., deleted: _Optional[bool] = ..., position: _Optional[int] = ..., epoch_us: _Optional[int] = ...) -> None: ...

class ListErasedKeysRequest(_message.Message):
    __slots__ = ("subscription", "checkpoint")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    subscription: _subscriptions_pb2.SubscriptionRef
    checkpoint: str
    def __init__(self, subscription: _Optional[_Union[_subscriptions_pb2.SubscriptionRef, _Mapping]] = ..., checkpoint: _Optional[str] = ...) -> None: ...

class ListErasedKeysResponse(_message.Message):
    __slots__ = ("key_ids", "checkpoint", "more")
    KEY_IDS_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    key_ids: _containers.RepeatedScalarFieldContainer[str]
    checkpoint: str
    more: bool
    def __init__(self, key_ids: _Optional[_Iterable[str]] = ..., checkpoint: _Optional[str] = ..., more: _Optional[bool] = ...) -> None: ...

class ReportReaderRequest(_message.Message):
    __slots__ = ("subscription", "reader", "checkpoint", "caught_up", "problem", "erasure_checkpoint")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    READER_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    ERASURE_CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    subscription: _subscriptions_pb2.SubscriptionRef
    reader: str
    checkpoint: str
    caught_up: bool
    problem: _subscriptions_pb2.ReaderProblem
    erasure_checkpoint: str
    def __init__(self, subscription: _Optional[_Union[_subscriptions_pb2.SubscriptionRef, _Mapping]] = ..., reader: _Optional[str] = ..., checkpoint: _Optional[str] = ..., caught_up: _Optional[bool] = ..., problem: _Optional[_Union[_subscriptions_pb2.ReaderProblem, _Mapping]] = ..., erasure_checkpoint: _Optional[str] = ...) -> None: ...

class ReportReaderResponse(_message.Message):
    __slots__ = ("shared",)
    SHARED_FIELD_NUMBER: _ClassVar[int]
    shared: bool
    def __init__(self, shared: _Optional[bool] = ...) -> None: ...

class ReaderCheckpoint(_message.Message):
    __slots__ = ("next_position", "history", "last_change", "newest", "start_from", "started_at", "removals_from", "lacks_removals", "erasures", "last_listing", "copy_id", "upcast", "schemas_until_us", "selection")
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    LAST_CHANGE_FIELD_NUMBER: _ClassVar[int]
    NEWEST_FIELD_NUMBER: _ClassVar[int]
    START_FROM_FIELD_NUMBER: _ClassVar[int]
    STARTED_AT_FIELD_NUMBER: _ClassVar[int]
    REMOVALS_FROM_FIELD_NUMBER: _ClassVar[int]
    LACKS_REMOVALS_FIELD_NUMBER: _ClassVar[int]
    ERASURES_FIELD_NUMBER: _ClassVar[int]
    LAST_LISTING_FIELD_NUMBER: _ClassVar[int]
    COPY_ID_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    SCHEMAS_UNTIL_US_FIELD_NUMBER: _ClassVar[int]
    SELECTION_FIELD_NUMBER: _ClassVar[int]
    next_position: int
    history: int
    last_change: HistoryMark
    newest: HistoryMark
    start_from: _subscription_pb2.StartFrom
    started_at: int
    removals_from: int
    lacks_removals: bool
    erasures: ErasureCursor
    last_listing: HistoryMark
    copy_id: int
    upcast: bool
    schemas_until_us: int
    selection: int
    def __init__(self, next_position: _Optional[int] = ..., history: _Optional[int] = ..., last_change: _Optional[_Union[HistoryMark, _Mapping]] = ..., newest: _Optional[_Union[HistoryMark, _Mapping]] = ..., start_from: _Optional[_Union[_subscription_pb2.StartFrom, _Mapping]] = ..., started_at: _Optional[int] = ..., removals_from: _Optional[int] = ..., lacks_removals: _Optional[bool] = ..., erasures: _Optional[_Union[ErasureCursor, _Mapping]] = ..., last_listing: _Optional[_Union[HistoryMark, _Mapping]] = ..., copy_id: _Optional[int] = ..., upcast: _Optional[bool] = ..., schemas_until_us: _Optional[int] = ..., selection: _Optional[int] = ...) -> None: ...

class HistoryMark(_message.Message):
    __slots__ = ("position", "epoch_us", "id_hash")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    ID_HASH_FIELD_NUMBER: _ClassVar[int]
    position: int
    epoch_us: int
    id_hash: int
    def __init__(self, position: _Optional[int] = ..., epoch_us: _Optional[int] = ..., id_hash: _Optional[int] = ...) -> None: ...

class ErasureCursor(_message.Message):
    __slots__ = ("history", "revision", "epoch_us", "next_page", "next_revision", "next_epoch_us")
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_FIELD_NUMBER: _ClassVar[int]
    NEXT_REVISION_FIELD_NUMBER: _ClassVar[int]
    NEXT_EPOCH_US_FIELD_NUMBER: _ClassVar[int]
    history: int
    revision: int
    epoch_us: int
    next_page: int
    next_revision: int
    next_epoch_us: int
    def __init__(self, history: _Optional[int] = ..., revision: _Optional[int] = ..., epoch_us: _Optional[int] = ..., next_page: _Optional[int] = ..., next_revision: _Optional[int] = ..., next_epoch_us: _Optional[int] = ...) -> None: ...
