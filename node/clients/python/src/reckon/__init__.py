"""The client of the event store Reckon: `reckon.connect` blocks, and `reckon.aio.connect` is for asyncio."""

from . import aio
from ._blocking import Changes, Client, Events, connect
from ._core.append import Appended, Condition, Expect, NewEvent, StreamAppend
from ._core.arguments import Consistency, Start
from ._core.changes import ChangeBatch, Erasure, Removal
from ._core.decider import Decision
from ._core.encoding import Encoder, RawJson
from ._core.errors import (
    AccessDeniedError,
    AlreadyExistsError,
    AppendConditionFailedError,
    ConflictError,
    HistoryChangedError,
    IncompleteError,
    InvalidArgumentError,
    NotFoundError,
    OutcomeUnknownError,
    ReckonError,
    UnavailableError,
    WrongExpectedVersionError,
)
from ._core.events import Delivery, Event, Snapshot
from ._core.failures import Park, Retry
from ._core.filters import Filter, Query, QueryItem

__all__ = [
    "AccessDeniedError",
    "AlreadyExistsError",
    "AppendConditionFailedError",
    "Appended",
    "ChangeBatch",
    "Changes",
    "Client",
    "Condition",
    "ConflictError",
    "Consistency",
    "Decision",
    "Delivery",
    "Encoder",
    "Erasure",
    "Event",
    "Events",
    "Expect",
    "Filter",
    "HistoryChangedError",
    "IncompleteError",
    "InvalidArgumentError",
    "NewEvent",
    "NotFoundError",
    "OutcomeUnknownError",
    "Park",
    "Query",
    "QueryItem",
    "RawJson",
    "ReckonError",
    "Removal",
    "Retry",
    "Snapshot",
    "Start",
    "StreamAppend",
    "UnavailableError",
    "WrongExpectedVersionError",
    "aio",
    "connect",
]
