"""The failures of handlers, and their reasons for the store."""

import math
from datetime import timedelta

from reckon.v1 import subscriptions_pb2

from . import limits
from .arguments import check_seconds

Failure = subscriptions_pb2.Retry | subscriptions_pb2.Park
_SEPARATOR = "; caused by "


class Park(Exception):
    """A handler raises this to park its event without retries. The text is stored as the reason."""


class Retry(Exception):
    """A handler raises this to get its event again `after` seconds, at most 24 hours. It uses up one retry."""

    def __init__(self, reason: str, *, after: float | timedelta) -> None:
        super().__init__(reason)
        self.after_s = min(check_seconds("after", after), limits.RETRY_DELAY_MAX_S)


def encode_failure(delivery_id: int, error: BaseException) -> Failure:
    if isinstance(error, Park):
        return subscriptions_pb2.Park(id=delivery_id, reason=_explain(error))
    after_ms = math.ceil(error.after_s * 1000) if isinstance(error, Retry) else None
    return subscriptions_pb2.Retry(id=delivery_id, reason=_explain(error), after_ms=after_ms)


def _explain(error: BaseException) -> str:
    chain = [error]
    for link in chain:
        cause = link.__cause__ if link.__suppress_context__ else link.__context__
        for found in link.exceptions if isinstance(link, BaseExceptionGroup) else [cause]:
            if found is not None and len(chain) < limits.REASON_ERRORS_MAX:
                chain.append(found)
    parts = [_describe(link).encode(errors="replace") for link in chain]
    room = limits.REASON_BYTES_MAX - len(_SEPARATOR) * (len(parts) - 1)
    # A long message must not displace its causes.
    share = room if sum(map(len, parts)) <= room else room // len(parts)
    return _SEPARATOR.join(part[:share].decode(errors="ignore") for part in parts)


def _describe(error: BaseException) -> str:
    try:
        text = str(error)
    except Exception:  # noqa: BLE001 - a broken __str__ must not end the consumer
        text = ""
    return text if type(error) in (Park, Retry) else f"{type(error).__name__}: {text}".removesuffix(": ")
