"""What a store returns: events, deliveries and snapshots."""

import json
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from reckon.v1 import event_pb2, snapshots_pb2

from .arguments import decode_time
from .errors import IncompleteError
from .log import warn_throttled


@dataclass(frozen=True, repr=False)
class Event:
    """A stored event. `raw` is the message of the protocol, with all fields."""

    raw: event_pb2.Event

    @property
    def id(self) -> str:
        return self.raw.event_id

    @property
    def stream(self) -> str:
        return self.raw.stream_id

    @property
    def version(self) -> int:
        """The number of the event in its stream, from 0."""
        return self.raw.version

    @property
    def position(self) -> int:
        """The number of the event in the store, from 0."""
        return self.raw.position

    @property
    def type(self) -> str:
        return self.raw.event_type

    @property
    def data(self) -> bytes:
        return self.raw.data

    @property
    def metadata(self) -> bytes:
        return self.raw.metadata

    @property
    def tags(self) -> list[str]:
        return list(self.raw.tags)

    @property
    def time(self) -> datetime:
        """When the leader accepted the append."""
        return decode_time(self.raw.epoch_us)

    @property
    def occurred_at(self) -> datetime | None:
        """When the event happened according to its writer. Beyond the years 1 to 9999, use `raw.occurred_at_us`."""
        return decode_time(self.raw.occurred_at_us) if self.raw.HasField("occurred_at_us") else None

    @property
    def erased(self) -> bool:
        """Whether the encryption key is erased, so that `data` is empty."""
        return self.raw.erased

    @property
    def key_id(self) -> str | None:
        """The id of the encryption key, as in an `Erasure`. None: the event is not encrypted."""
        return self.raw.key_id or None

    @property
    def upcast_error(self) -> str | None:
        """Why the event does not have the current schema version in spite of `upcast`."""
        return self.raw.upcast_error or None

    def json(self, **options: Any) -> Any:
        """Decodes the data with the options of `json.loads`. No data is None; erased data raises `IncompleteError`."""
        if self.erased:
            raise IncompleteError(erased_position=self.position)
        return json.loads(self.data or b"null", **options)

    def __repr__(self) -> str:
        return f"<Event {self.type} {self.stream}@{self.version}>"


@dataclass(frozen=True, repr=False)
class Delivery(Event):
    """An event for a consumer. `attempt` counts from 1; `replayed` is true if the event was parked before."""

    attempt: int
    replayed: bool


@dataclass(frozen=True)
class Snapshot:
    """The state of a stream at one version. `raw` is the message of the protocol, with all fields."""

    raw: snapshots_pb2.Snapshot

    @property
    def version(self) -> int:
        """The version of the last event that the state includes."""
        return self.raw.version

    @property
    def data(self) -> bytes:
        return self.raw.data

    def json(self, **options: Any) -> Any:
        """Decodes the data with the options of `json.loads`. No data is None."""
        return json.loads(self.data or b"null", **options)


def report_upcast(event: event_pb2.Event) -> None:
    if event.upcast_error:
        warn_throttled(
            f"cannot upcast an event of the type {event.event_type}, so it has an earlier schema version",
            f"{event.stream_id}@{event.version}: {event.upcast_error}",
        )
