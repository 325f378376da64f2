"""The factories that the library finds in this module, and their settings."""

from collections.abc import Sequence
from dataclasses import replace
from types import TracebackType
from typing import Any, ClassVar

from eventsourcing.dcb.persistence import DCBInfrastructureFactory
from eventsourcing.domain import DomainEventProtocol, TAggregateID
from eventsourcing.persistence import (
    AggregateRecorder,
    BaseInfrastructureFactory,
    EventStore,
    InfrastructureFactory,
    InfrastructureFactoryError,
    Mapper,
    Recording,
)
from eventsourcing.utils import Environment, EnvType, resolve_topic, strtobool

from ._connection import connect
from ._dcb import ReckonDCBRecorder
from ._layout import Layout
from ._recorders import (
    ReckonAggregateRecorder,
    ReckonApplicationRecorder,
    ReckonProcessRecorder,
    ReckonRecorder,
    ReckonTrackingRecorder,
)
from ._sequence import SKIP_MISSING, LossPolicy
from ._snapshots import ReckonSnapshotRecorder
from ._storage import Storage


class _EventStore(EventStore[TAggregateID]):
    def put(
        self, domain_events: Sequence[DomainEventProtocol[TAggregateID]], **kwargs: Any
    ) -> list[Recording[TAggregateID]]:
        # An append groups its events by aggregate. Some runners pass this list to followers, whose ids must ascend.
        return sorted(super().put(domain_events, **kwargs), key=lambda recording: recording.notification.id)


class _ConnectedFactory(BaseInfrastructureFactory[ReckonTrackingRecorder]):
    # The prefix of the library's table for an application without a name.
    _DEFAULT_NAME: ClassVar[str]

    def __init__(self, env: Environment | EnvType | None) -> None:
        super().__init__(env)
        # The prefix `shop-` would also select the streams of an application `shop-eu`.
        name = self.env.name.lower().replace("-", "_")
        layout = Layout(name or self._DEFAULT_NAME, name or "notification", _has_text_ids(self.env))
        losses = LossPolicy(layout.name, _skips_missing(self.env))
        self._storage = Storage(connect(self.env), layout, losses)

    def close(self) -> None:
        self._storage.client.close()

    def __exit__(
        self, exc_type: type[BaseException] | None, exc_val: BaseException | None, exc_tb: TracebackType | None
    ) -> None:
        self.close()
        super().__exit__(exc_type, exc_val, exc_tb)


class Factory(_ConnectedFactory, InfrastructureFactory[ReckonTrackingRecorder]):
    """Constructs the recorders of an `Application` or a projection. They share one connection."""

    _DEFAULT_NAME = "stored"

    def event_store(
        self, mapper: Mapper[TAggregateID] | None = None, recorder: AggregateRecorder | None = None
    ) -> EventStore[TAggregateID]:
        return _EventStore(mapper or self.mapper(), recorder or self.application_recorder())

    def aggregate_recorder(self, purpose: str = "events") -> AggregateRecorder:
        storage = self._storage
        if purpose == "snapshots":
            return ReckonSnapshotRecorder(storage)
        if purpose != "events":
            layout = replace(storage.layout, name=f"{storage.layout.name}.{purpose.replace('-', '_')}")
            storage = Storage(storage.client, layout, storage.losses)
        return ReckonAggregateRecorder(storage)

    def application_recorder(self) -> ReckonApplicationRecorder:
        return self._construct(ReckonApplicationRecorder, self.APPLICATION_RECORDER_TOPIC)

    def tracking_recorder(
        self, tracking_recorder_class: type[ReckonTrackingRecorder] | None = None
    ) -> ReckonTrackingRecorder:
        return self._construct(ReckonTrackingRecorder, self.TRACKING_RECORDER_TOPIC, tracking_recorder_class)

    def process_recorder(self) -> ReckonProcessRecorder:
        return self._construct(ReckonProcessRecorder, self.PROCESS_RECORDER_TOPIC)

    def _construct[R: ReckonRecorder](self, base: type[R], variable: str, given: type[R] | None = None) -> R:
        topic = self.env.get(variable)
        chosen: type[R] = given or (resolve_topic(topic) if topic else base)
        if not isinstance(chosen, type) or not issubclass(chosen, base):
            raise InfrastructureFactoryError(
                f"{chosen!r} is not a subclass of {base.__name__}; to keep it on another database, "
                f"set {self.env.create_keys(self.PERSISTENCE_MODULE)[0]}"
            )
        return chosen(self._storage)


class DCBFactory(_ConnectedFactory, DCBInfrastructureFactory[ReckonTrackingRecorder]):
    """Constructs the recorder of a `DCBApplication`."""

    _DEFAULT_NAME = "dcb"

    def dcb_recorder(self) -> ReckonDCBRecorder:
        return ReckonDCBRecorder(self._storage)


def _has_text_ids(env: Environment) -> bool:
    id_type = env.get("ORIGINATOR_ID_TYPE") or "uuid"
    if id_type.lower() not in ("uuid", "text"):
        raise OSError(f"ORIGINATOR_ID_TYPE is {id_type!r}, but must be uuid or text")
    return id_type.lower() == "text"


def _skips_missing(env: Environment) -> bool:
    value = env.get(SKIP_MISSING) or "no"
    try:
        return strtobool(value)
    except ValueError:
        raise OSError(f"{SKIP_MISSING} is {value!r}, but must be yes or no") from None
