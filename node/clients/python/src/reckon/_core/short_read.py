"""A read that begins as the item of a multiplexed call."""

import time
from collections.abc import Awaitable, Callable
from typing import Any

from google.protobuf.message import Message

from reckon.v1.multiplexer_pb2 import ShortRead

from .transport import Call


class ShortReadCall:
    """Has the messages of `Read`. If the item is declined, it passes on those of a single call."""

    def __init__(
        self, exchange: Callable[[float], Awaitable[bytes | None]], open_single: Callable[[], Awaitable[Call]]
    ) -> None:
        self._exchange = exchange
        self._open_single = open_single
        self._single: Call | None = None
        # The messages after the header. None: the read has not begun.
        self._rest: list[ShortRead] | None = None

    async def receive(self, timeout_s: float | None) -> Any:
        if self._rest is not None:
            return self._rest.pop() if self._rest else None
        if self._single is None:
            if timeout_s is not None:
                began_s = time.monotonic()
                if (result := await self._exchange(timeout_s)) is not None:
                    # It has both fields of `ReadResponse`, so it serves as the header and as the batch.
                    self._rest = [_decode(result)]
                    return self._rest[0]
                timeout_s = max(timeout_s - (time.monotonic() - began_s), 0)
            self._single = await self._open_single()
        return await self._single.receive(timeout_s)

    def send(self, message: Message | None) -> None:
        """A read has only one request."""

    def close(self, *, is_silent: bool = False) -> None:
        if self._single:
            self._single.close(is_silent=is_silent)


def _decode(result: bytes) -> ShortRead:
    read = ShortRead.FromString(result)
    stream = data_type = metadata_type = ""
    for event in read.events.events:
        event.stream_id = stream = stream or event.stream_id
        event.data_content_type = data_type = event.data_content_type or data_type
        event.metadata_content_type = metadata_type = event.metadata_content_type or metadata_type
    return read
