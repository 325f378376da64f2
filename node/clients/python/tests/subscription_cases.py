"""Stuck threads and changes of definitions, against a node."""

import sqlite3
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any
from uuid import uuid4

import pytest
from scenario import spawn

import reckon
from reckon._core import limits
from reckon._core.calls import Caller
from reckon.testing import start_node
from reckon.v1.subscriptions_pb2 import ListParkedRequest, ListParkedResponse


@pytest.fixture(scope="module")
def client() -> Iterator[reckon.Client]:
    with start_node() as url, reckon.connect(f"{url}?timeout=1m") as client:
        yield client


@pytest.mark.parametrize("concurrency", [1, 2])
def test_poison_is_parked_beside_stuck_handler(
    client: reckon.Client, concurrency: int, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "STAND_IN_DELAY_FIRST_S", 0.01)
    monkeypatch.setattr(limits, "CANCELLATION_GRACE_S", 0)
    name = str(uuid4())
    done = threading.Event()
    database = sqlite3.connect(":memory:")
    # Outside the caller's thread, its error must not park the event.
    foreign = [database] if concurrency == 1 else []

    def handle(event: reckon.Delivery) -> None:
        if event.type == "Hangs":
            done.wait()
        elif event.type == "Poison":
            raise ValueError(event.type)
        elif foreign:
            foreign.pop().cursor()
        else:
            done.set()

    def list_parked() -> list[str]:
        answer = client.call(ListParkedRequest(subscription={"name": name}), ListParkedResponse)
        return [event.event_type for event in answer.events]

    client.append(name, [reckon.NewEvent("Hangs")], expect="any")
    client.create_subscription(name, stream=name, max_retries=1, ack_timeout_ms=300, hold_key=False)
    with closing(database):
        consuming = spawn(client.consume, name, handle, concurrency=concurrency, extend_for=0, stop=done)
        wait_until(list_parked)
        client.update_subscription(name, max_retries=0, ack_timeout_ms=60_000)
        client.append(name, [reckon.NewEvent("Poison"), reckon.NewEvent("Good")], expect="any")
        consuming.result(60)
    assert list_parked() == ["Hangs", "Poison"]
    wait_until(lambda: f"failed to stop for {name}@0" in caplog.text)


def test_update_keeps_a_concurrent_update(client: reckon.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    client.create_subscription(name := uuid4())

    async def call_before_rival(caller: Caller, *arguments: Any) -> Any:
        monkeypatch.undo()
        answer = await caller.call(*arguments)
        client.update_subscription(name, pool_size=3)
        return answer

    monkeypatch.setattr(Caller, "call", call_before_rival)
    definition = client.update_subscription(name, max_retries=4).subscription.definition
    assert (definition.pool_size, definition.max_retries) == (3, 4)


def test_ignored_zero_is_logged(client: reckon.Client, caplog: pytest.LogCaptureFixture) -> None:
    name = uuid4()
    for call in (client.create_subscription, client.update_subscription):
        call(name, pool_size=0, max_retries=0, hold_key=False)
    assert caplog.text.count("counts as omitted") == caplog.text.count("pool_size is 0") == 2


def wait_until(condition: Callable[[], object]) -> None:
    deadline_s = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.02)
