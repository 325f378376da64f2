"""Numbers the attempts of a call. A network can deliver an attempt after a later one, and the store then refuses it."""

import os

from google.protobuf.message import Message

from reckon.v1.streams_pb2 import AppendRequest

from . import limits
from .bounded_map import BoundedMap


class Attempts:
    def __init__(self) -> None:
        self._call_id = os.urandom(8).hex()
        self._begun = 0

    def is_repeated(self) -> bool:
        return self._begun > 1

    def begin_next(self) -> str:
        """Returns the value for the header or the item of the next attempt."""
        self._begun += 1
        return f"{self._call_id}-{self._begun}"


class UnansweredCalls:
    """If the application repeats such a call, its numbers continue, so that the store refuses all earlier attempts."""

    def __init__(self) -> None:
        self._by_request = BoundedMap[int, Attempts](limits.UNANSWERED_CALLS_REMEMBERED)

    def begin(self, request: Message) -> Attempts:
        earlier = self._by_request.take(_hash(request)) if self._by_request else None
        return earlier or Attempts()

    def add(self, request: Message, attempts: Attempts) -> None:
        self._by_request.set(_hash(request), attempts)


def _hash(request: Message) -> int:
    # The repetition of an append has the same ids, but may have other times or metadata.
    if isinstance(request, AppendRequest) and request.appends and request.appends[0].events:
        return hash(request.appends[0].events[0].event_id)
    return hash((type(request), request.SerializeToString(deterministic=True)))
