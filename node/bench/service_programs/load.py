"""The load of load.go, with asyncio."""

import asyncio
import hashlib
import json
import random
import sys
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import datetime
from typing import Any

import reckon.aio  # type: ignore[import-not-found]
from psycopg_pool import AsyncConnectionPool  # type: ignore[import-not-found]

TASK = json.loads(sys.argv[1])
WARMING_UP, MEASURING, ENDED = range(3)
SELECT = "select version, type, data from events where stream = %s order by version"
INSERT = "insert into events (type, id, stream, version, data) select 'ItemAdded', %s, %s, %s, %s"

Handler = Callable[[str], Awaitable[object]]


def add_item() -> dict[str, object]:
    return {
        "customerId": str(uuid.uuid4()),
        "productId": str(uuid.uuid4()),
        "quantity": random.randint(1, 9),
        "unitPrice": random.randrange(50_000) / 100,
        "currency": "EUR",
        "warehouse": f"W-{random.randrange(200)}",
        "addedAt": datetime.now().astimezone().isoformat(),
    }


def create_id() -> uuid.UUID:
    """An id of version 7, like those that Reckon's packages create."""
    return uuid.UUID(int=time.time_ns() // 10**6 << 80 | 7 << 76 | 2 << 62 | random.getrandbits(62))


@asynccontextmanager
async def connect_reckon() -> AsyncIterator[Handler]:
    def evolve(quantity: int, event: Any) -> int:
        return quantity + event.json()["quantity"]

    def decide(quantity: int) -> list[Any]:
        assert quantity > 0
        return [reckon.NewEvent("ItemAdded", add_item())]

    async with reckon.aio.connect(TASK["reckon"]) as store:
        yield lambda stream: store.decide(stream, 0, evolve, decide, attempts=1)


@asynccontextmanager
async def connect_postgres() -> AsyncIterator[Handler]:
    insert = INSERT + (" from pg_advisory_xact_lock(1)" if TASK["locked"] else "")

    async def handle_command(stream: str) -> None:
        async with pool.connection() as connection:
            rows = await (await connection.execute(SELECT, [stream])).fetchall()
            assert sum(json.loads(data)["quantity"] for _, _, data in rows) > 0
            await connection.execute(insert, [create_id(), stream, rows[-1][0] + 1, json.dumps(add_item())])

    settings = {"autocommit": True, "prepare_threshold": 0}
    async with AsyncConnectionPool(TASK["postgres"], min_size=TASK["clients"], kwargs=settings, open=False) as pool:
        await pool.wait()
        yield handle_command


async def measure(handle_command: Handler) -> list[float]:
    """Returns the latencies in milliseconds."""
    phase = WARMING_UP
    latencies = []
    clients = TASK["clients"]

    async def call(client: int) -> None:
        while phase != ENDED:
            began = time.monotonic()
            number = random.randrange(TASK["orders"] // clients) * clients + client
            await handle_command("order-" + hashlib.md5(str(number).encode()).hexdigest())
            if phase == MEASURING:
                latencies.append(1000 * (time.monotonic() - began))

    async with asyncio.TaskGroup() as callers:
        for client in range(clients):
            callers.create_task(call(client))
        for milliseconds in TASK["warm_up_ms"], TASK["measured_ms"]:
            await asyncio.sleep(milliseconds / 1000)
            phase += 1
            print(phase, flush=True)
    return latencies


async def main() -> None:
    async with connect_reckon() if "reckon" in TASK else connect_postgres() as handle_command:
        latencies = await measure(handle_command)
        await asyncio.to_thread(sys.stdin.read)
    print(json.dumps(latencies))


asyncio.run(main())
