"""Interrupts a hanging handler. Python can do that to a task and to the main thread, but not to other threads."""

import asyncio
import signal
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

Interrupt = Callable[[], None]


class HandlerInterrupt(BaseException):
    """Like `KeyboardInterrupt`, it passes a handler's `except Exception`."""


@asynccontextmanager
async def allow_task_interrupt() -> AsyncIterator[Interrupt]:
    """The function ends the block by a cancellation."""
    with suppress(TimeoutError):
        async with asyncio.timeout(None) as timeout:
            yield lambda: None if timeout.expired() else timeout.reschedule(0)


@asynccontextmanager
async def allow_thread_interrupt() -> AsyncIterator[Interrupt]:
    """The function ends the block by a signal that the application does not use, or else does nothing."""
    thread = threading.get_ident()
    if sys.platform == "win32" or thread != threading.main_thread().ident or not _is_action(signal.SIG_DFL):
        yield lambda: None
        return
    signal.signal(signal.SIGVTALRM, _raise_interrupt)
    try:
        with suppress(HandlerInterrupt):
            yield lambda: signal.pthread_kill(thread, signal.SIGVTALRM) if _is_action(_raise_interrupt) else None
    finally:
        if _is_action(_raise_interrupt):
            signal.signal(signal.SIGVTALRM, signal.SIG_DFL)


def _is_action(action: object) -> bool:
    return signal.getsignal(signal.SIGVTALRM) is action


def _raise_interrupt(*_: object) -> None:
    raise HandlerInterrupt
