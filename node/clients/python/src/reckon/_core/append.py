"""Appends that are safe to retry."""

import os
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime
from typing import Literal
from uuid import UUID

from reckon.v1 import event_pb2
from reckon.v1.streams_pb2 import AppendRequest, AppendResponse, Expectation

from .arguments import Text, check_count, check_number, check_optional_text, check_text, check_texts, encode_time
from .calls import Caller
from .encoding import Encoder, choose_content_type, encode_data
from .errors import invalid
from .filters import Query, encode_query

Expect = int | Literal["no_stream", "exists", "any"]
"""The state that a stream must have before an append. A number is its last version, or -1 for no stream."""

_EXPECTATIONS = {
    "no_stream": Expectation(version=-1),
    "exists": Expectation(stream_exists=True),
    "any": Expectation(version=-2),
}


@dataclass(frozen=True)
class NewEvent:
    """An event to append. Without `id`, each append creates one before its first attempt.

    Bytes in `data` and `metadata` are stored unchanged, None is empty, and other values become JSON.
    The default content type is application/json, or application/octet-stream for bytes that are not JSON.
    """

    type: str
    data: object = None
    _: KW_ONLY
    id: UUID | str | None = None
    tags: Sequence[Text] = ()
    metadata: object = None
    content_type: str | None = None
    metadata_content_type: str | None = None
    causation_id: Text | None = None
    correlation_id: Text | None = None
    actor_id: Text | None = None
    schema_version: int | None = None
    occurred_at: datetime | None = None


@dataclass(frozen=True)
class StreamAppend:
    """The part of an atomic append that goes to one stream."""

    stream: Text
    events: Iterable[NewEvent]
    expect: Expect | None = None


@dataclass(frozen=True)
class Condition:
    """Refuses an append if an event from `from_position` on matches. Use the `next_position` of a read.

    Truncated and scavenged events match too, unless `accept_incomplete` is set.
    """

    query: Query
    from_position: int = 0
    accept_incomplete: bool = False


@dataclass(frozen=True)
class Appended:
    """The result of an append. `versions` has the last version of each stream, and `version` that of the first.

    `epoch_us` is the time at which the store has recorded it, in microseconds since 1970 UTC.
    """

    version: int
    versions: Mapping[str, int]
    first_position: int
    last_position: int
    epoch_us: int = field(default=0, compare=False)


async def append_events(
    caller: Caller, appends: Iterable[StreamAppend], condition: Condition | None, history: int | None = None
) -> Appended:
    request = AppendRequest(history=history)
    if condition is not None:
        request.condition.query.CopyFrom(encode_query(condition.query))
        request.condition.from_position = check_number("from_position", condition.from_position)
        request.condition.accept_incomplete = condition.accept_incomplete
    for part in appends:
        expectation = None if condition and part.expect is None else encode_expectation(part.expect)
        events = [encode_event(event, caller.encoder) for event in part.events]
        request.appends.add(stream_id=check_text("stream", part.stream), expectation=expectation, events=events)
    answer = await caller.call(request, AppendResponse)
    versions = {stream.stream_id: stream.last_version for stream in answer.streams}
    version = answer.streams[0].last_version
    return Appended(version, versions, answer.first_position, answer.last_position, answer.epoch_us)


def encode_expectation(expect: Expect | None) -> Expectation:
    if isinstance(expect, int):
        return Expectation(version=check_number("expect", expect, -1))
    if expect not in _EXPECTATIONS:
        raise invalid("expect", f"is {expect!r}; give a version, 'no_stream', 'exists' or 'any', or a condition")
    return _EXPECTATIONS[expect]


def encode_event(event: NewEvent, encoder: Encoder | None = None) -> event_pb2.NewEvent:
    if not isinstance(event, NewEvent):
        raise invalid("events", f"contains a {type(event).__name__}, but must contain only NewEvent")
    event_type = check_text("type", event.type)
    return event_pb2.NewEvent(
        event_id=str(event.id or _create_uuid7()),
        event_type=event_type,
        data=encode_data("data", event.data, encoder, event_type),
        data_content_type=event.content_type or choose_content_type(event.data),
        metadata=encode_data("metadata", event.metadata, encoder, event_type),
        metadata_content_type=event.metadata_content_type or choose_content_type(event.metadata),
        tags=check_texts("tags", event.tags),
        causation_id=check_optional_text("causation_id", event.causation_id),
        correlation_id=check_optional_text("correlation_id", event.correlation_id),
        actor_id=check_optional_text("actor_id", event.actor_id),
        schema_version=check_count("schema_version", event.schema_version),
        occurred_at_us=encode_time("occurred_at", event.occurred_at) if event.occurred_at else None,
    )


def _create_uuid7() -> UUID:
    # `uuid.uuid7` has no lock for its counter, so the ids of two threads can differ in only 32 random bits.
    octets = bytearray((time.time_ns() // 1_000_000).to_bytes(6) + os.urandom(10))
    octets[6], octets[8] = octets[6] & 0x0F | 0x70, octets[8] & 0x3F | 0x80
    return UUID(bytes=bytes(octets))
