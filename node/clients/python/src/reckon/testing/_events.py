"""Events without a store."""

from datetime import UTC, datetime
from typing import Any

from reckon._core.append import NewEvent, encode_event
from reckon._core.arguments import Text, check_text, encode_time
from reckon._core.encoding import Encoder
from reckon._core.events import Delivery
from reckon.v1.event_pb2 import Event


def make_event(
    type: Text,
    data: object = None,
    *,
    stream: Text = "test",
    version: int = 0,
    position: int = 0,
    time: datetime | None = None,
    attempt: int = 1,
    replayed: bool = False,
    encoder: Encoder | None = None,
    **options: Any,
) -> Delivery:
    """Returns an event as `evolve` or a handler receives it. `options` are those of `NewEvent`."""
    new = encode_event(NewEvent(check_text("type", type), data, **options), encoder)
    fields: dict[str, Any] = {"schema_version": 1} | {field.name: value for field, value in new.ListFields()}
    epoch_us = encode_time("time", time or datetime.now(UTC))
    raw = Event(stream_id=check_text("stream", stream), version=version, position=position, epoch_us=epoch_us, **fields)
    return Delivery(raw, attempt, replayed)
