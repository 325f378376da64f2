"""The changes of a subscription, for a read model that saves its own checkpoint."""

from dataclasses import dataclass

from grpc import StatusCode

from reckon.v1 import changes_pb2

from . import limits
from .calls import Caller, receive_until
from .cursors import EndlessCursor, OnIncomplete
from .errors import IncompleteError, ReckonError
from .events import Event, report_upcast
from .log import warn_throttled
from .transport import Call, Stop


@dataclass(frozen=True)
class Removal:
    """The events of a stream below `first_version` are removed. `deleted` includes a tombstone. It can repeat."""

    stream: str
    first_version: int
    deleted: bool


@dataclass(frozen=True)
class Erasure:
    """The data of the earlier events with this `key_id` is erased. It can repeat, or concern no selected event."""

    key_id: str


@dataclass(frozen=True)
class ChangeBatch:
    """Changes in order, possibly none. Save them in one transaction with `checkpoint`."""

    changes: list[Event | Removal | Erasure]
    checkpoint: str
    next_position: int
    """The checkpoint includes all selected events and removals below this position."""
    caught_up: bool
    """The store has no further changes now."""


class Changes(EndlessCursor[ChangeBatch]):
    """An iterator of batches. Each step declares that the previous batch is saved."""

    def __init__(
        self,
        caller: Caller,
        request: changes_pb2.FollowChangesRequest,
        name: str,
        stop: Stop | None,
        on_incomplete: OnIncomplete | None,
    ) -> None:
        super().__init__(caller, f"the reader of {request.subscription.name}", stop, on_incomplete)
        self._request, self._name = request, name
        self._has_callback = on_incomplete is not None
        self._has_begun = self._is_caught_up = False
        self._unfinished: list[Event | Removal | Erasure] = []
        self._owes_report = False
        self._is_first_pass = True
        self._postponed: changes_pb2.ChangeBatch | None = None
        self._report_due_s = caller.transport.now_s()

    async def _open(self) -> None:
        try:
            opened = await self._start(self._request, (), self._has_begun)
        except ReckonError as error:
            if error.code == StatusCode.UNIMPLEMENTED:
                error.args = (f"reading changes needs a store of version 0.2.4 or later: {error}",)
            raise
        if opened:
            self._call, first = opened
            self._has_begun, self._unfinished = True, []
            await self._handle(first)

    async def _receive(self, call: Call) -> None:
        if self._postponed is not None:
            await self._report_saved(self._postponed.checkpoint, caught_up=True)
            postponed = self._postponed
            self._postponed = None
            await self._handle(postponed)
        elif (message := await receive_until(call, self._stop)) is not None:
            self._has_warned = False
            await self._handle(message)

    async def _handle(self, message: changes_pb2.ChangeBatch) -> None:
        saved = self._request.checkpoint, self._is_caught_up
        self.doubt |= message.doubt
        if message.incomplete and self._has_callback:
            self._report(IncompleteError(overtaken=True))
        elif message.incomplete:
            warn_throttled(f"the subscription {self._request.subscription.name} lacks events", "they are removed")
        if message.HasField("filter_failures"):
            self._report(IncompleteError(filter_failures=message.filter_failures))
        self._unfinished += map(_decode_change, message.changes)
        self._owes_report |= any(self._is_first_pass or not it.HasField("event") for it in message.changes)
        self._is_first_pass &= not message.caught_up
        if message.caught_up and self._owes_report:
            # A program may end when it has caught up, so the store must first learn what is saved. After the first
            # pass, events wait for the next report: one for each batch would slow the reader.
            self._owes_report = False
            self._postponed = changes_pb2.ChangeBatch(
                checkpoint=message.checkpoint, next_position=message.next_position, caught_up=True
            )
        caught_up = message.caught_up and self._postponed is None
        if message.checkpoint:
            changes, self._unfinished = self._unfinished, []
            self._ready.append(ChangeBatch(changes, message.checkpoint, message.next_position, caught_up))
            self._request.checkpoint, self._is_caught_up = message.checkpoint, message.caught_up
        # This comes last, so that a cancelled step loses no message.
        if self._caller.transport.now_s() >= self._report_due_s:
            await self._report_saved(*saved)

    async def _report_saved(self, checkpoint: str, caught_up: bool) -> None:
        report = changes_pb2.ReportReaderRequest(
            subscription=self._request.subscription, reader=self._name, checkpoint=checkpoint, caught_up=caught_up
        )
        try:
            answer = await self._caller.transport.call(report, limits.REPORT_TIMEOUT_S)
            if answer.shared:
                warn_throttled(f"{self._subject} shares its subscription with another copy", "give each copy its own")
        except ReckonError as error:
            if error.reason and not error.retryable:
                warn_throttled(f"{self._subject} cannot report its checkpoint", str(error))
        finally:
            self._report_due_s = self._caller.transport.now_s() + limits.REPORT_INTERVAL_S


def _decode_change(item: changes_pb2.ChangeItem) -> Event | Removal | Erasure:
    match item.WhichOneof("kind"):
        case "event":
            report_upcast(item.event)
            return Event(item.event)
        case "removal":
            return Removal(item.removal.stream_id, item.removal.first_version, item.removal.deleted)
        case "erased_key_id":
            return Erasure(item.erased_key_id)
    raise ReckonError("the store sent a change of an unknown kind; upgrade this package")
