"""The stored form of an application. `reckon-connect import` writes the same names and fields."""

import json
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from eventsourcing.persistence import DataError

import reckon

TRACKED = "Tracked"
MOVED = "Moved"
# Stands for a version that the old database lacked too, so it has never been a notification there.
REMOVED_BEFORE_IMPORT = "RemovedBeforeImport"
# Stands for an event of the old database that the store could not accept.
SKIPPED_AT_IMPORT = "SkippedAtImport"

ORIGINATOR_VERSION = "originator_version"
# In the metadata of moved events, and in the data of `Tracked` and `Moved`.
NOTIFICATION_ID = "notification_id"
# In the metadata of all other events. An event thus determines its id, whatever happens to other streams.
NOTIFICATION_OFFSET = "notification_offset"
# The part of that offset that is the number of the store's history. Absent: 0.
STORE_HISTORY = "store_history"
# The store sorts the tags of an event. The metadata has the application's list if that differs.
TAGS = "tags"


@dataclass(frozen=True)
class Layout:
    """The streams of one application. `name` has no hyphen, so no other application has streams with its prefix."""

    name: str
    tracking_name: str
    has_text_ids: bool

    @property
    def prefix(self) -> str:
        return f"{self.name}-"

    @property
    def marker_stream(self) -> str:
        return f"{self.name}.moved"

    @property
    def moving_stream(self) -> str:
        """Exists if an upstream application is moved, and this one has followed it in the old database."""
        return f"{self.name}.moving"

    @property
    def dcb_stream(self) -> str:
        """Also the tag that limits an append condition to this application."""
        return f"{self.name}-dcb"

    def name_tracking_stream(self, upstream: str) -> str:
        return f"{self.tracking_name}.tracking-{upstream}"

    def name_stream(self, originator_id: UUID | str) -> str:
        return f"{self.prefix}{self.convert_id(originator_id)}"

    def parse_stream(self, stream: str) -> UUID | str:
        return self.convert_id(stream.removeprefix(self.prefix))

    def convert_id(self, originator_id: UUID | str) -> UUID | str:
        """Returns the id as the library's column of the type `ORIGINATOR_ID_TYPE` would."""
        if self.has_text_ids:
            return str(originator_id)
        try:
            return originator_id if isinstance(originator_id, UUID) else UUID(originator_id)
        except ValueError:
            raise DataError(f"the originator id {originator_id!r} is not a UUID; set ORIGINATOR_ID_TYPE=text") from None


@dataclass(frozen=True)
class Offset:
    """The difference between the ids and the positions of appended events."""

    # The highest id of the old database.
    moved: int
    history: int

    @property
    def total(self) -> int:
        return self.moved + self.history

    def compute_id(self, position: int) -> int:
        return position + 1 + self.total

    def build_metadata(self) -> dict[str, object]:
        if self.history:
            return {NOTIFICATION_OFFSET: self.total, STORE_HISTORY: self.history}
        return {NOTIFICATION_OFFSET: self.total}


@dataclass(frozen=True)
class Record:
    """An event with the numbers of its metadata. A placeholder or an event of another program has none."""

    event: reckon.Event
    originator_version: int | None
    notification_id: int | None
    # None for a moved event.
    offset: Offset | None

    @classmethod
    def parse(cls, event: reckon.Event) -> Record:
        fields = parse_fields(event.metadata)
        notification_id = get_number(fields, NOTIFICATION_ID)
        offset = None
        if notification_id is None and (total := get_number(fields, NOTIFICATION_OFFSET)) is not None:
            history = get_number(fields, STORE_HISTORY) or 0
            offset = Offset(total - history, history)
            notification_id = offset.compute_id(event.position)
        return cls(event, get_number(fields, ORIGINATOR_VERSION), notification_id, offset)


def describe_unusable(event: reckon.Event) -> str:
    """Says why the library cannot get an event that is erased or lacks its metadata."""
    if event.type in (REMOVED_BEFORE_IMPORT, SKIPPED_AT_IMPORT):
        problem = f"was not moved: it is a placeholder of the type {event.type}"
    elif event.erased:
        problem = "is erased"
    else:
        problem = "was not written by this library: its metadata lacks the library's numbers"
    return f"the event {event.stream}@{event.version} {problem}"


def read_notification_id(event: reckon.Event, expected_type: str) -> int:
    """Returns the id in the data of a `Tracked` or `Moved` event."""
    notification_id = get_number(parse_fields(event.data), NOTIFICATION_ID)
    if event.type != expected_type or notification_id is None:
        problem = "is erased" if event.erased else f"must have the type {expected_type} and the field {NOTIFICATION_ID}"
        raise DataError(f"the event {event.stream}@{event.version} {problem}")
    return notification_id


def build_event(topic: str, state: bytes, metadata: dict[str, object], tags: tuple[str, ...] = ()) -> reckon.NewEvent:
    # The client would call empty data JSON.
    content_type = None if state else "application/octet-stream"
    return reckon.NewEvent(topic, bytes(state), metadata=metadata, tags=tags, content_type=content_type)


def parse_fields(text: bytes) -> dict[str, Any]:
    try:
        fields = json.loads(text)
    except ValueError:
        return {}
    return fields if isinstance(fields, dict) else {}


def get_number(fields: dict[str, Any], name: str) -> int | None:
    value = fields.get(name)
    return value if type(value) is int else None
