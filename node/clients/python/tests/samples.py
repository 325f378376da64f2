"""The values and handlers that `service-cases.json` names."""

import asyncio
from concurrent.futures import Future
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Enum
from uuid import UUID

from pydantic import BaseModel, Field

import reckon


class Colour(Enum):
    RED = "red"


class Item(BaseModel):
    unit_price: Decimal = Field(alias="unitPrice")


class Hidden(BaseModel):
    _count: int = 0


class BillingError(Exception):
    pass


class UnprintableError(Exception):
    __str__ = None


def encode(value):
    if isinstance(value, complex):
        return "by the encoder"
    raise TypeError


def fail(error, cause=None):
    raise error from cause


def fail_later():
    future = Future()
    future.set_exception(NO_ROUTE)
    return [future]


NO_ROUTE = OSError("no route")
VALUES = {
    "plain": {"a": [1, 1.5, "b", None, True]},
    "time": datetime(2020, 1, 2, 3, 4, 5, tzinfo=UTC),
    "decimal": Decimal("1.10"),
    "uuid": UUID("01890000-0000-7000-8000-000000000001"),
    "enum": Colour.RED,
    "model": Item(unitPrice="1.10"),
    "custom": 1j,
    "nan": float("nan"),
    "cycle": [],
    "set": {1},
    "shared": [{}] * 2,
    "tuple": (1, 2),
    "integer-keys": {1: 2},
    "hidden": Hidden(),
    "raw": reckon.RawJson('{"a":1.10}'),
    "nested-raw": [reckon.RawJson(b'{"a":1.10}')],
    "broken-raw": reckon.RawJson("{"),
    "text": "[note]",
    "twice": "{}",
}
VALUES["cycle"].append(VALUES["cycle"])
VALUES["hidden"]._count = 1
BLANK_STATES = {"null": reckon.RawJson("null"), "empty": None}
CONVERSIONS = {
    "time": datetime.fromisoformat,
    "decimal": Decimal,
    "model": Item.model_validate,
    "hidden": Hidden.model_validate,
}
HANDLERS = {
    "ok": lambda: None,
    "chain": lambda: fail(BillingError("no bill"), NO_ROUTE),
    "long": lambda: fail(BillingError("é" * 2000), NO_ROUTE),
    "group": lambda: fail(ExceptionGroup("both", [BillingError("no bill"), NO_ROUTE])),
    "park": lambda: fail(reckon.Park("not today"), NO_ROUTE),
    "delay": lambda: fail(reckon.Retry("busy", after=timedelta(milliseconds=100))),
    "cancelled": lambda: fail(asyncio.CancelledError()),
    "unprintable": lambda: fail(UnprintableError()),
    "circular": lambda: fail(error := BillingError(), error),
    "foreign": lambda: fail(StopIteration()),
    "deferred": fail_later,
    "unfinished": lambda: (yield),
}
