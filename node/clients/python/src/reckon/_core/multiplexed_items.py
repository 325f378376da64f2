"""The items of one multiplexed call, from their submission to their answers."""

import threading
import time
from collections import deque
from contextlib import suppress

from reckon.v1.multiplexer_pb2 import MultiplexedItem, MultiplexRequest, MultiplexResponse

from . import limits
from .errors import ReckonError, UnavailableError, convert_failure
from .transport import Mailbox

Answer = bytes | ReckonError | None
"""The encoded result of an item, or its failure. None: the node has declined it."""


class MultiplexedItems:
    def __init__(self, changes: Mailbox[None]) -> None:
        self._changes = changes
        self._expires_s = time.monotonic() + limits.MULTIPLEX_LIFETIME_S
        self._lock = threading.Lock()
        self._unsent = deque([MultiplexRequest()])
        self._is_closed = False
        # By number: whether the item is a read, and the receiver of its answer.
        self._waiting: dict[int, tuple[bool, Mailbox[Answer]]] = {}
        self._next_number = 0
        self._declined_reads = 0

    @property
    def is_open(self) -> bool:
        return not self._is_closed and time.monotonic() < self._expires_s

    @property
    def unanswered(self) -> int:
        return len(self._waiting)

    def submit(self, item: MultiplexedItem, reply: Mailbox[Answer]) -> bool:
        """Returns whether the call takes the item."""
        is_read = item.HasField("read")
        with self._lock:
            is_futile = is_read and self._declined_reads >= limits.DECLINED_READS_MAX
            if not self.is_open or is_futile or len(self._waiting) >= limits.ITEMS_IN_FLIGHT_MAX:
                return False
            if not self._unsent or len(self._unsent[-1].items) == limits.MESSAGE_ITEMS_MAX:
                self._unsent.append(MultiplexRequest())
                self._changes.put(None)
            self._unsent[-1].items.append(item)
            self._waiting[self._next_number] = is_read, reply
            self._next_number += 1
            return True

    def close(self) -> None:
        """Ends the requests after the submitted items."""
        with self._lock:
            self._is_closed = True
        self._changes.put(None)

    async def take_request(self) -> MultiplexRequest | None:
        """Returns the items that are ready as soon as there is one, or None at the end."""
        while True:
            with self._lock:
                if self._unsent:
                    return self._unsent.popleft()
                if not self.is_open:
                    return None
            with suppress(TimeoutError):
                await self._changes.take(max(self._expires_s - time.monotonic(), 0))

    def deliver(self, response: MultiplexResponse) -> None:
        with self._lock:
            for answer in response.answers:
                if answer.number not in self._waiting:
                    continue
                is_read, reply = self._waiting.pop(answer.number)
                outcome = answer.WhichOneof("outcome")
                if is_read:
                    self._declined_reads = max(0, self._declined_reads + (-1 if outcome else 1))
                if outcome == "failed":
                    reply.put(convert_failure(answer.failed))
                else:
                    reply.put(answer.result if outcome else None)
        if response.HasField("declined_from"):
            self.close()
            for reply in self._take_from(response.declined_from):
                reply.put(None)

    def abandon(self, cause: str) -> None:
        """Fails the unanswered items. They may have taken effect, so the cause must not look like a refusal."""
        for reply in self._take_from(0):
            reply.put(UnavailableError(f"the multiplexed call broke: {cause}"))

    def _take_from(self, first: int) -> list[Mailbox[Answer]]:
        with self._lock:
            numbers = [number for number in self._waiting if number >= first]
            return [self._waiting.pop(number)[1] for number in numbers]
