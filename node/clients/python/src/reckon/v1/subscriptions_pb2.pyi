from reckon.v1 import event_pb2 as _event_pb2
from reckon.v1 import filter_pb2 as _filter_pb2
from reckon.v1 import rights_pb2 as _rights_pb2
from reckon.v1 import streams_pb2 as _streams_pb2
from reckon.v1 import subscription_pb2 as _subscription_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Outage(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    OUTAGE_UNSPECIFIED: _ClassVar[Outage]
    OUTAGE_CERTAIN: _ClassVar[Outage]
    OUTAGE_POSSIBLE: _ClassVar[Outage]

class SubscriptionMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SUBSCRIPTION_MODE_UNSPECIFIED: _ClassVar[SubscriptionMode]
    SUBSCRIPTION_MODE_IDLE: _ClassVar[SubscriptionMode]
    SUBSCRIPTION_MODE_CATCHING_UP: _ClassVar[SubscriptionMode]
    SUBSCRIPTION_MODE_LIVE: _ClassVar[SubscriptionMode]
OUTAGE_UNSPECIFIED: Outage
OUTAGE_CERTAIN: Outage
OUTAGE_POSSIBLE: Outage
SUBSCRIPTION_MODE_UNSPECIFIED: SubscriptionMode
SUBSCRIPTION_MODE_IDLE: SubscriptionMode
SUBSCRIPTION_MODE_CATCHING_UP: SubscriptionMode
SUBSCRIPTION_MODE_LIVE: SubscriptionMode

class Subscription(_message.Message):
    __slots__ = ("key", "definition", "created_at_us", "updated_at_us", "checkpoint", "parked", "dropped", "consumers", "consumer_statuses", "revision")
    KEY_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    CREATED_AT_US_FIELD_NUMBER: _ClassVar[int]
    UPDATED_AT_US_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_STATUSES_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    key: str
    definition: _subscription_pb2.SubscriptionDefinition
    created_at_us: int
    updated_at_us: int
    checkpoint: SubscriptionCheckpoint
    parked: int
    dropped: int
    consumers: _containers.RepeatedScalarFieldContainer[str]
    consumer_statuses: _containers.RepeatedCompositeFieldContainer[ConsumerStatus]
    revision: int
    def __init__(self, key: _Optional[str] = ..., definition: _Optional[_Union[_subscription_pb2.SubscriptionDefinition, _Mapping]] = ..., created_at_us: _Optional[int] = ..., updated_at_us: _Optional[int] = ..., checkpoint: _Optional[_Union[SubscriptionCheckpoint, _Mapping]] = ..., parked: _Optional[int] = ..., dropped: _Optional[int] = ..., consumers: _Optional[_Iterable[str]] = ..., consumer_statuses: _Optional[_Iterable[_Union[ConsumerStatus, _Mapping]]] = ..., revision: _Optional[int] = ...) -> None: ...

class ConsumerStatus(_message.Message):
    __slots__ = ("user", "pending_max", "delivered", "in_flight", "connected_ms", "settlement_ms")
    USER_FIELD_NUMBER: _ClassVar[int]
    PENDING_MAX_FIELD_NUMBER: _ClassVar[int]
    DELIVERED_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_MS_FIELD_NUMBER: _ClassVar[int]
    SETTLEMENT_MS_FIELD_NUMBER: _ClassVar[int]
    user: str
    pending_max: int
    delivered: int
    in_flight: int
    connected_ms: int
    settlement_ms: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, user: _Optional[str] = ..., pending_max: _Optional[int] = ..., delivered: _Optional[int] = ..., in_flight: _Optional[int] = ..., connected_ms: _Optional[int] = ..., settlement_ms: _Optional[_Iterable[int]] = ...) -> None: ...

class SubscriptionCheckpoint(_message.Message):
    __slots__ = ("next_position", "pending", "at_us")
    NEXT_POSITION_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    AT_US_FIELD_NUMBER: _ClassVar[int]
    next_position: int
    pending: _containers.RepeatedScalarFieldContainer[int]
    at_us: int
    def __init__(self, next_position: _Optional[int] = ..., pending: _Optional[_Iterable[int]] = ..., at_us: _Optional[int] = ...) -> None: ...

class SubscriptionRef(_message.Message):
    __slots__ = ("name", "key")
    NAME_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    name: str
    key: str
    def __init__(self, name: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class CreateSubscriptionRequest(_message.Message):
    __slots__ = ("definition", "keep_omitted_settings", "accept_incomplete")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    KEEP_OMITTED_SETTINGS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    definition: _subscription_pb2.SubscriptionDefinition
    keep_omitted_settings: bool
    accept_incomplete: bool
    def __init__(self, definition: _Optional[_Union[_subscription_pb2.SubscriptionDefinition, _Mapping]] = ..., keep_omitted_settings: _Optional[bool] = ..., accept_incomplete: _Optional[bool] = ...) -> None: ...

class CreateSubscriptionResponse(_message.Message):
    __slots__ = ("subscription", "created", "left_out", "doubt")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    LEFT_OUT_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    subscription: Subscription
    created: bool
    left_out: LeftOut
    doubt: bool
    def __init__(self, subscription: _Optional[_Union[Subscription, _Mapping]] = ..., created: _Optional[bool] = ..., left_out: _Optional[_Union[LeftOut, _Mapping]] = ..., doubt: _Optional[bool] = ...) -> None: ...

class UpdateSubscriptionRequest(_message.Message):
    __slots__ = ("definition", "expected_revision")
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_REVISION_FIELD_NUMBER: _ClassVar[int]
    definition: _subscription_pb2.SubscriptionDefinition
    expected_revision: int
    def __init__(self, definition: _Optional[_Union[_subscription_pb2.SubscriptionDefinition, _Mapping]] = ..., expected_revision: _Optional[int] = ...) -> None: ...

class UpdateSubscriptionResponse(_message.Message):
    __slots__ = ("subscription", "changed")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    subscription: Subscription
    changed: bool
    def __init__(self, subscription: _Optional[_Union[Subscription, _Mapping]] = ..., changed: _Optional[bool] = ...) -> None: ...

class GetSubscriptionRequest(_message.Message):
    __slots__ = ("subscription",)
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ...) -> None: ...

class GetSubscriptionResponse(_message.Message):
    __slots__ = ("subscription",)
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    subscription: Subscription
    def __init__(self, subscription: _Optional[_Union[Subscription, _Mapping]] = ...) -> None: ...

class ListSubscriptionsRequest(_message.Message):
    __slots__ = ("page_size", "page_token", "type", "prefix")
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    page_size: int
    page_token: str
    type: str
    prefix: str
    def __init__(self, page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., type: _Optional[str] = ..., prefix: _Optional[str] = ...) -> None: ...

class ListSubscriptionsResponse(_message.Message):
    __slots__ = ("subscriptions", "next_page_token")
    SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    subscriptions: _containers.RepeatedCompositeFieldContainer[Subscription]
    next_page_token: str
    def __init__(self, subscriptions: _Optional[_Iterable[_Union[Subscription, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class DeleteSubscriptionRequest(_message.Message):
    __slots__ = ("subscription", "type")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    type: str
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., type: _Optional[str] = ...) -> None: ...

class DeleteSubscriptionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ExistsSubscriptionRequest(_message.Message):
    __slots__ = ("subscription",)
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ...) -> None: ...

class ExistsSubscriptionResponse(_message.Message):
    __slots__ = ("exists",)
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    exists: bool
    def __init__(self, exists: _Optional[bool] = ...) -> None: ...

class ResetSubscriptionRequest(_message.Message):
    __slots__ = ("subscription", "to", "accept_incomplete")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    to: _subscription_pb2.StartFrom
    accept_incomplete: bool
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., to: _Optional[_Union[_subscription_pb2.StartFrom, _Mapping]] = ..., accept_incomplete: _Optional[bool] = ...) -> None: ...

class ResetSubscriptionResponse(_message.Message):
    __slots__ = ("subscription", "left_out", "doubt", "has_reader")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    LEFT_OUT_FIELD_NUMBER: _ClassVar[int]
    DOUBT_FIELD_NUMBER: _ClassVar[int]
    HAS_READER_FIELD_NUMBER: _ClassVar[int]
    subscription: Subscription
    left_out: LeftOut
    doubt: bool
    has_reader: bool
    def __init__(self, subscription: _Optional[_Union[Subscription, _Mapping]] = ..., left_out: _Optional[_Union[LeftOut, _Mapping]] = ..., doubt: _Optional[bool] = ..., has_reader: _Optional[bool] = ...) -> None: ...

class AckRequest(_message.Message):
    __slots__ = ("subscription", "position", "stream_version")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    STREAM_VERSION_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    position: int
    stream_version: StreamVersion
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., position: _Optional[int] = ..., stream_version: _Optional[_Union[StreamVersion, _Mapping]] = ...) -> None: ...

class StreamVersion(_message.Message):
    __slots__ = ("stream_id", "version")
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    stream_id: str
    version: int
    def __init__(self, stream_id: _Optional[str] = ..., version: _Optional[int] = ...) -> None: ...

class AckResponse(_message.Message):
    __slots__ = ("checkpoint",)
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    checkpoint: SubscriptionCheckpoint
    def __init__(self, checkpoint: _Optional[_Union[SubscriptionCheckpoint, _Mapping]] = ...) -> None: ...

class ConsumeRequest(_message.Message):
    __slots__ = ("open", "demand", "settle", "lost")
    OPEN_FIELD_NUMBER: _ClassVar[int]
    DEMAND_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    open: OpenConsumer
    demand: Demand
    settle: Settle
    lost: bool
    def __init__(self, open: _Optional[_Union[OpenConsumer, _Mapping]] = ..., demand: _Optional[_Union[Demand, _Mapping]] = ..., settle: _Optional[_Union[Settle, _Mapping]] = ..., lost: _Optional[bool] = ...) -> None: ...

class OpenConsumer(_message.Message):
    __slots__ = ("subscription", "consumer", "key_window", "pull", "upcast", "pending_max", "user", "extends_timeouts", "accept_unconverted")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    KEY_WINDOW_FIELD_NUMBER: _ClassVar[int]
    PULL_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    PENDING_MAX_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    EXTENDS_TIMEOUTS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCONVERTED_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    consumer: str
    key_window: int
    pull: bool
    upcast: bool
    pending_max: int
    user: str
    extends_timeouts: bool
    accept_unconverted: bool
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., consumer: _Optional[str] = ..., key_window: _Optional[int] = ..., pull: _Optional[bool] = ..., upcast: _Optional[bool] = ..., pending_max: _Optional[int] = ..., user: _Optional[str] = ..., extends_timeouts: _Optional[bool] = ..., accept_unconverted: _Optional[bool] = ...) -> None: ...

class Demand(_message.Message):
    __slots__ = ("add", "set", "unlimited")
    ADD_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    UNLIMITED_FIELD_NUMBER: _ClassVar[int]
    add: int
    set: int
    unlimited: bool
    def __init__(self, add: _Optional[int] = ..., set: _Optional[int] = ..., unlimited: _Optional[bool] = ...) -> None: ...

class Settle(_message.Message):
    __slots__ = ("ack", "ack_upto", "retry", "park", "skip", "rest_is_unhandled", "extend")
    ACK_FIELD_NUMBER: _ClassVar[int]
    ACK_UPTO_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    PARK_FIELD_NUMBER: _ClassVar[int]
    SKIP_FIELD_NUMBER: _ClassVar[int]
    REST_IS_UNHANDLED_FIELD_NUMBER: _ClassVar[int]
    EXTEND_FIELD_NUMBER: _ClassVar[int]
    ack: _containers.RepeatedScalarFieldContainer[int]
    ack_upto: int
    retry: _containers.RepeatedCompositeFieldContainer[Retry]
    park: _containers.RepeatedCompositeFieldContainer[Park]
    skip: _containers.RepeatedScalarFieldContainer[int]
    rest_is_unhandled: bool
    extend: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, ack: _Optional[_Iterable[int]] = ..., ack_upto: _Optional[int] = ..., retry: _Optional[_Iterable[_Union[Retry, _Mapping]]] = ..., park: _Optional[_Iterable[_Union[Park, _Mapping]]] = ..., skip: _Optional[_Iterable[int]] = ..., rest_is_unhandled: _Optional[bool] = ..., extend: _Optional[_Iterable[int]] = ...) -> None: ...

class Retry(_message.Message):
    __slots__ = ("id", "reason", "after_ms", "outage")
    ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    OUTAGE_FIELD_NUMBER: _ClassVar[int]
    id: int
    reason: str
    after_ms: int
    outage: Outage
    def __init__(self, id: _Optional[int] = ..., reason: _Optional[str] = ..., after_ms: _Optional[int] = ..., outage: _Optional[_Union[Outage, str]] = ...) -> None: ...

class Park(_message.Message):
    __slots__ = ("id", "reason")
    ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    id: int
    reason: str
    def __init__(self, id: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class ConsumeResponse(_message.Message):
    __slots__ = ("opened", "deliveries", "caught_up", "role", "definition")
    OPENED_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    opened: ConsumerOpened
    deliveries: Deliveries
    caught_up: _streams_pb2.CaughtUp
    role: ConsumerRole
    definition: _subscription_pb2.SubscriptionDefinition
    def __init__(self, opened: _Optional[_Union[ConsumerOpened, _Mapping]] = ..., deliveries: _Optional[_Union[Deliveries, _Mapping]] = ..., caught_up: _Optional[_Union[_streams_pb2.CaughtUp, _Mapping]] = ..., role: _Optional[_Union[ConsumerRole, _Mapping]] = ..., definition: _Optional[_Union[_subscription_pb2.SubscriptionDefinition, _Mapping]] = ...) -> None: ...

class ConsumerOpened(_message.Message):
    __slots__ = ("subscription", "standby", "can_extend", "reports_updates")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    CAN_EXTEND_FIELD_NUMBER: _ClassVar[int]
    REPORTS_UPDATES_FIELD_NUMBER: _ClassVar[int]
    subscription: Subscription
    standby: bool
    can_extend: bool
    reports_updates: bool
    def __init__(self, subscription: _Optional[_Union[Subscription, _Mapping]] = ..., standby: _Optional[bool] = ..., can_extend: _Optional[bool] = ..., reports_updates: _Optional[bool] = ...) -> None: ...

class ConsumerRole(_message.Message):
    __slots__ = ("standby",)
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    standby: bool
    def __init__(self, standby: _Optional[bool] = ...) -> None: ...

class Deliveries(_message.Message):
    __slots__ = ("deliveries",)
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    deliveries: _containers.RepeatedCompositeFieldContainer[Delivery]
    def __init__(self, deliveries: _Optional[_Iterable[_Union[Delivery, _Mapping]]] = ...) -> None: ...

class Delivery(_message.Message):
    __slots__ = ("event", "id", "attempt", "replayed", "key", "epoch")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    REPLAYED_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    event: _event_pb2.Event
    id: int
    attempt: int
    replayed: bool
    key: str
    epoch: int
    def __init__(self, event: _Optional[_Union[_event_pb2.Event, _Mapping]] = ..., id: _Optional[int] = ..., attempt: _Optional[int] = ..., replayed: _Optional[bool] = ..., key: _Optional[str] = ..., epoch: _Optional[int] = ...) -> None: ...

class FollowRequest(_message.Message):
    __slots__ = ("selector", "filter", "start_from", "include_system", "consistency", "upcast", "accept_unconverted")
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    START_FROM_FIELD_NUMBER: _ClassVar[int]
    INCLUDE_SYSTEM_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    UPCAST_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_UNCONVERTED_FIELD_NUMBER: _ClassVar[int]
    selector: _subscription_pb2.Selector
    filter: _filter_pb2.Filter
    start_from: _streams_pb2.ReadFrom
    include_system: bool
    consistency: _streams_pb2.Consistency
    upcast: bool
    accept_unconverted: bool
    def __init__(self, selector: _Optional[_Union[_subscription_pb2.Selector, _Mapping]] = ..., filter: _Optional[_Union[_filter_pb2.Filter, _Mapping]] = ..., start_from: _Optional[_Union[_streams_pb2.ReadFrom, _Mapping]] = ..., include_system: _Optional[bool] = ..., consistency: _Optional[_Union[_streams_pb2.Consistency, _Mapping]] = ..., upcast: _Optional[bool] = ..., accept_unconverted: _Optional[bool] = ...) -> None: ...

class FollowResponse(_message.Message):
    __slots__ = ("header", "events", "caught_up")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    header: FollowHeader
    events: _streams_pb2.EventBatch
    caught_up: _streams_pb2.CaughtUp
    def __init__(self, header: _Optional[_Union[FollowHeader, _Mapping]] = ..., events: _Optional[_Union[_streams_pb2.EventBatch, _Mapping]] = ..., caught_up: _Optional[_Union[_streams_pb2.CaughtUp, _Mapping]] = ...) -> None: ...

class FollowHeader(_message.Message):
    __slots__ = ("from_position", "left_out", "from_version", "deleted_since")
    FROM_POSITION_FIELD_NUMBER: _ClassVar[int]
    LEFT_OUT_FIELD_NUMBER: _ClassVar[int]
    FROM_VERSION_FIELD_NUMBER: _ClassVar[int]
    DELETED_SINCE_FIELD_NUMBER: _ClassVar[int]
    from_position: int
    left_out: LeftOut
    from_version: int
    deleted_since: int
    def __init__(self, from_position: _Optional[int] = ..., left_out: _Optional[_Union[LeftOut, _Mapping]] = ..., from_version: _Optional[int] = ..., deleted_since: _Optional[int] = ...) -> None: ...

class LeftOut(_message.Message):
    __slots__ = ("removed", "future_positions", "future_versions")
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    FUTURE_POSITIONS_FIELD_NUMBER: _ClassVar[int]
    FUTURE_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    removed: _event_pb2.RemovedEvents
    future_positions: int
    future_versions: int
    def __init__(self, removed: _Optional[_Union[_event_pb2.RemovedEvents, _Mapping]] = ..., future_positions: _Optional[int] = ..., future_versions: _Optional[int] = ...) -> None: ...

class ListParkedRequest(_message.Message):
    __slots__ = ("subscription", "page_size", "page_token")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    page_size: int
    page_token: str
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ...) -> None: ...

class ListParkedResponse(_message.Message):
    __slots__ = ("events", "next_page_token", "parked")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[ParkedEvent]
    next_page_token: str
    parked: int
    def __init__(self, events: _Optional[_Iterable[_Union[ParkedEvent, _Mapping]]] = ..., next_page_token: _Optional[str] = ..., parked: _Optional[int] = ...) -> None: ...

class ParkedEvent(_message.Message):
    __slots__ = ("position", "stream_id", "version", "event_type", "key", "reason", "attempts", "parked_at_us")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    PARKED_AT_US_FIELD_NUMBER: _ClassVar[int]
    position: int
    stream_id: str
    version: int
    event_type: str
    key: str
    reason: str
    attempts: int
    parked_at_us: int
    def __init__(self, position: _Optional[int] = ..., stream_id: _Optional[str] = ..., version: _Optional[int] = ..., event_type: _Optional[str] = ..., key: _Optional[str] = ..., reason: _Optional[str] = ..., attempts: _Optional[int] = ..., parked_at_us: _Optional[int] = ...) -> None: ...

class ReplayParkedRequest(_message.Message):
    __slots__ = ("subscription", "positions")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    positions: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., positions: _Optional[_Iterable[int]] = ...) -> None: ...

class ReplayParkedResponse(_message.Message):
    __slots__ = ("replayed", "removed")
    REPLAYED_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    replayed: int
    removed: int
    def __init__(self, replayed: _Optional[int] = ..., removed: _Optional[int] = ...) -> None: ...

class DiscardParkedRequest(_message.Message):
    __slots__ = ("subscription", "positions", "all")
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    positions: _containers.RepeatedScalarFieldContainer[int]
    all: bool
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ..., positions: _Optional[_Iterable[int]] = ..., all: _Optional[bool] = ...) -> None: ...

class DiscardParkedResponse(_message.Message):
    __slots__ = ("discarded",)
    DISCARDED_FIELD_NUMBER: _ClassVar[int]
    discarded: int
    def __init__(self, discarded: _Optional[int] = ...) -> None: ...

class SubscriptionHealthRequest(_message.Message):
    __slots__ = ("subscription",)
    SUBSCRIPTION_FIELD_NUMBER: _ClassVar[int]
    subscription: SubscriptionRef
    def __init__(self, subscription: _Optional[_Union[SubscriptionRef, _Mapping]] = ...) -> None: ...

class SubscriptionHealthResponse(_message.Message):
    __slots__ = ("subscriptions",)
    SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    subscriptions: _containers.RepeatedCompositeFieldContainer[SubscriptionHealth]
    def __init__(self, subscriptions: _Optional[_Iterable[_Union[SubscriptionHealth, _Mapping]]] = ...) -> None: ...

class SubscriptionHealth(_message.Message):
    __slots__ = ("name", "key", "type", "lag_events", "lag_is_at_least", "lag_ms", "consumers", "standby", "mode", "buffered", "capacity", "buffer_warning", "demand", "demand_unlimited", "in_flight", "parked", "dropped", "delivered", "redelivered", "acknowledged", "skipped", "stalled", "reason", "checkpoint_position", "checkpoint_at_us", "last_settled_at_us", "held_keys", "filter_failures", "failing", "failing_events", "reader_problem")
    NAME_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    LAG_EVENTS_FIELD_NUMBER: _ClassVar[int]
    LAG_IS_AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    BUFFERED_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_FIELD_NUMBER: _ClassVar[int]
    BUFFER_WARNING_FIELD_NUMBER: _ClassVar[int]
    DEMAND_FIELD_NUMBER: _ClassVar[int]
    DEMAND_UNLIMITED_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    DELIVERED_FIELD_NUMBER: _ClassVar[int]
    REDELIVERED_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    STALLED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_POSITION_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_AT_US_FIELD_NUMBER: _ClassVar[int]
    LAST_SETTLED_AT_US_FIELD_NUMBER: _ClassVar[int]
    HELD_KEYS_FIELD_NUMBER: _ClassVar[int]
    FILTER_FAILURES_FIELD_NUMBER: _ClassVar[int]
    FAILING_FIELD_NUMBER: _ClassVar[int]
    FAILING_EVENTS_FIELD_NUMBER: _ClassVar[int]
    READER_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    name: str
    key: str
    type: str
    lag_events: int
    lag_is_at_least: bool
    lag_ms: int
    consumers: int
    standby: int
    mode: SubscriptionMode
    buffered: int
    capacity: int
    buffer_warning: bool
    demand: int
    demand_unlimited: bool
    in_flight: int
    parked: int
    dropped: int
    delivered: int
    redelivered: int
    acknowledged: int
    skipped: int
    stalled: bool
    reason: str
    checkpoint_position: int
    checkpoint_at_us: int
    last_settled_at_us: int
    held_keys: int
    filter_failures: _filter_pb2.FilterFailures
    failing: FailingEvent
    failing_events: int
    reader_problem: ReaderProblem
    def __init__(self, name: _Optional[str] = ..., key: _Optional[str] = ..., type: _Optional[str] = ..., lag_events: _Optional[int] = ..., lag_is_at_least: _Optional[bool] = ..., lag_ms: _Optional[int] = ..., consumers: _Optional[int] = ..., standby: _Optional[int] = ..., mode: _Optional[_Union[SubscriptionMode, str]] = ..., buffered: _Optional[int] = ..., capacity: _Optional[int] = ..., buffer_warning: _Optional[bool] = ..., demand: _Optional[int] = ..., demand_unlimited: _Optional[bool] = ..., in_flight: _Optional[int] = ..., parked: _Optional[int] = ..., dropped: _Optional[int] = ..., delivered: _Optional[int] = ..., redelivered: _Optional[int] = ..., acknowledged: _Optional[int] = ..., skipped: _Optional[int] = ..., stalled: _Optional[bool] = ..., reason: _Optional[str] = ..., checkpoint_position: _Optional[int] = ..., checkpoint_at_us: _Optional[int] = ..., last_settled_at_us: _Optional[int] = ..., held_keys: _Optional[int] = ..., filter_failures: _Optional[_Union[_filter_pb2.FilterFailures, _Mapping]] = ..., failing: _Optional[_Union[FailingEvent, _Mapping]] = ..., failing_events: _Optional[int] = ..., reader_problem: _Optional[_Union[ReaderProblem, _Mapping]] = ...) -> None: ...

class ReaderProblem(_message.Message):
    __slots__ = ("reason", "message", "is_warning")
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    IS_WARNING_FIELD_NUMBER: _ClassVar[int]
    reason: str
    message: str
    is_warning: bool
    def __init__(self, reason: _Optional[str] = ..., message: _Optional[str] = ..., is_warning: _Optional[bool] = ...) -> None: ...

class FailingEvent(_message.Message):
    __slots__ = ("position", "stream_id", "version", "event_type", "attempts", "reason")
    POSITION_FIELD_NUMBER: _ClassVar[int]
    STREAM_ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    EVENT_TYPE_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    position: int
    stream_id: str
    version: int
    event_type: str
    attempts: int
    reason: str
    def __init__(self, position: _Optional[int] = ..., stream_id: _Optional[str] = ..., version: _Optional[int] = ..., event_type: _Optional[str] = ..., attempts: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...
