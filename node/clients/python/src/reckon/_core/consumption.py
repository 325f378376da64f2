"""Runs the handlers for one call of Consume."""

import threading
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol

from reckon.v1.subscriptions_pb2 import ConsumeResponse, Delivery

from . import limits
from .calls import Caller, is_set, require_message
from .errors import ReckonError, UnavailableError, timed_out
from .failures import Failure
from .interrupt import Interrupt, allow_task_interrupt, allow_thread_interrupt
from .transport import Call, Mailbox, Stop
from .window import Window


class Runner(Protocol):
    caller: Caller
    until_caught_up: bool
    stop: Stop | None
    failures: int

    @property
    def runs_inline(self) -> bool: ...

    async def handle(self, batch: list[Delivery]) -> Failure | None:
        """An exception ends the consumer."""

    def give_up(self, batch: list[Delivery], reason: str, prefetch_pause: int) -> None: ...

    def finish_hung(self, delivery: Delivery, overrun_s: float) -> None:
        """A handler has ended this long after `give_up`."""

    def report_disconnected(self, delivery: Delivery) -> None: ...

    def report_late(self, delivery: Delivery, took_s: float, ack_timeout_ms: int) -> None: ...


@dataclass(slots=True)
class _Job:
    """One run of a handler. `interrupt` is set when it begins."""

    batch: list[Delivery]
    interrupt: Interrupt | None = None
    is_given_up: bool = False
    hung_s: float | None = None


class Consumption:
    """It receives in the background, so that the window also advances during a slow handler."""

    def __init__(self, runner: Runner, call: Call, window: Window) -> None:
        self._runner = runner
        self._call = call
        self._window = window
        self._transport = runner.caller.transport
        # Protects the window, the jobs and the workers.
        self._lock = threading.Lock()
        # The unfinished jobs by the id of their first delivery.
        self._jobs: dict[int, _Job] = {}
        self._workers: list[object] = []
        self._lost_workers = 0
        # In both, None follows the last handler.
        self._starts: Mailbox[_Job | None] = self._transport.open_mailbox()
        self._done: Mailbox[None] = self._transport.open_mailbox()
        # The end of the call, with its error.
        self._end: Mailbox[Exception | None] = self._transport.open_mailbox()
        self._fatal: BaseException | None = None
        self._is_over = False
        self._ended_s = float("inf")

    async def run(self) -> None:
        """Returns when all handlers have ended or are given up, and the store has their results."""
        with self._lock:
            self._receiver = self._transport.start_background(self._receive())
        try:
            await (self._work() if self._runner.runs_inline else self._wait_for_workers())
            if self._fatal:
                raise self._fatal
        except GeneratorExit:
            raise
        except BaseException:
            # Results that are still queued must survive Ctrl-C and the cancellation of a task.
            with suppress(ReckonError):
                await self._leave(limits.ATTEMPT_TIMEOUT_FIRST_S)
            raise
        else:
            await self._leave(self._runner.caller.timeout_s)
        finally:
            self._is_over = True

    async def _wait_for_workers(self) -> None:
        try:
            await self._done.take(None)
        except GeneratorExit:
            raise
        except BaseException:
            with self._lock:
                self._window.stop()
                for job in list(self._jobs.values()):
                    if job.interrupt:
                        job.interrupt()
                    else:
                        self._abandon(job)
                self._advance()
            await self._done.take(None)
            raise

    async def _work(self) -> None:
        """Runs jobs until the last one, or until one is given up."""
        has_threads = isinstance(self._receiver, threading.Thread)
        job = None
        async with (allow_thread_interrupt if has_threads else allow_task_interrupt)() as interrupt:
            kept = None
            while job := kept or await self._starts.take(None):
                kept = await self._run_job(job, interrupt)
                if job.is_given_up:
                    break
                if kept and not self._window.has_unsent_acks:
                    await self._transport.let_send()
        if not job:
            self._starts.put(None)
        elif job.hung_s is not None:
            self._runner.finish_hung(job.batch[0], self._transport.now_s() - job.hung_s)

    async def _run_job(self, job: _Job, interrupt: Interrupt) -> _Job | None:
        """Returns a further job for this worker, which saves a change of thread or task."""
        with self._lock:
            if job.is_given_up:
                return None
            job.interrupt = interrupt
        first = job.batch[0]
        began_s = self._transport.now_s()
        try:
            failure = await self._runner.handle(job.batch)
        except BaseException as error:
            with self._lock:
                if job.is_given_up:
                    raise
                # `run` raises it in the caller's thread or task.
                self._fatal = self._fatal or error
                self._abandon(job)
                return self._advance()
        with self._lock:
            if job.is_given_up:
                return None
            del self._jobs[first.id]
            if self._window.finish(first, failure, now_s := self._transport.now_s()):
                self._runner.report_late(first, now_s - began_s, self._window.definition.ack_timeout_ms)
            elif now_s - self._ended_s > limits.CANCELLATION_GRACE_S:
                self._runner.report_disconnected(first)
            return self._advance(keeps_job=True)

    def _abandon(self, job: _Job) -> None:
        self._release(job.batch[0])
        self._window.abandon(job.batch[0])

    def _release(self, first: Delivery) -> _Job:
        """Gives up a job with its worker."""
        job = self._jobs.pop(first.id)
        job.is_given_up = True
        self._lost_workers += 1
        return job

    async def _receive(self) -> None:
        end: Exception | None = UnavailableError("the call was cancelled")
        message = nothing = ConsumeResponse()
        try:
            while not self._is_over and not (message is None and self._window.has_left):
                self._accept(require_message(message))
                try:
                    if (message := await self._call.receive(self._window.tick_s)) is not None:
                        self._runner.failures = 0
                except TimeoutError:
                    message = nothing
            end = None
        except Exception as error:  # noqa: BLE001 - `run` raises it after the running handlers
            end = error
        finally:
            self._ended_s = self._transport.now_s()
            self._end.put(end)
            with self._lock:
                self._window.stop()
                self._advance()
        # A handler can also hang after its call has broken.
        while not self._is_over and not self._window.is_done:
            with suppress(TimeoutError):
                await self._done.take(self._window.tick_s)
            self._accept(nothing)

    def _accept(self, message: ConsumeResponse) -> None:
        with self._lock:
            now_s = self._transport.now_s()
            if message.HasField("definition"):
                self._window.update(message.definition, now_s)
            for delivery in message.deliveries.deliveries:
                self._window.receive(delivery, now_s)
            if message.role.standby:
                self._window.answer_standby()
            if self._runner.until_caught_up and message.HasField("caught_up"):
                self._window.drain()
            self._advance()

    def _advance(self, *, keeps_job: bool = False) -> _Job | None:
        """Starts and gives up handlers. It can return one job for the caller to run. Needs the lock."""
        if is_set(self._runner.stop):
            self._window.stop()
        starts = self._window.advance(self._transport.now_s())
        while self._window.hung:
            first, reason = self._window.hung.pop()
            hung = self._release(first)
            hung.hung_s = self._transport.now_s()
            if self._runner.runs_inline:
                # No worker is left for this call.
                self._window.hand_back()
                while starts:
                    self._window.abandon(starts.pop())
                self._window.advance(self._transport.now_s())
            self._runner.give_up(hung.batch, reason, self._window.prefetch_pause)
            if hung.interrupt:
                hung.interrupt()
        kept = None
        for first in starts:
            job = self._jobs[first.id] = _Job(self._window.batch_of(first))
            if keeps_job and not kept:
                kept = job
            else:
                self._starts.put(job)
        while not self._runner.runs_inline and len(self._workers) - self._lost_workers < len(self._jobs):
            self._workers.append(self._transport.start_background(self._work()))
        if self._window.is_done:
            self._starts.put(None)
            self._done.put(None)
        return kept

    async def _leave(self, timeout_s: float) -> None:
        """The store ends the call when it has processed all results."""
        with self._lock:
            self._window.leave()
        try:
            error = await self._end.take(timeout_s)
        except TimeoutError:
            self._call.close(is_silent=True)
            raise timed_out() from None
        if error:
            raise error
