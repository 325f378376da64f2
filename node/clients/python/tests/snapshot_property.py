"""Generated states, histories and upcasts: a decision is the same with and without snapshots."""

from collections import OrderedDict, defaultdict
from datetime import datetime
from decimal import Decimal
from random import Random
from uuid import uuid4
from zoneinfo import ZoneInfo

from pydantic import BaseModel

import reckon
from reckon.v1 import schemas_pb2

STEPS = 14


class Guest(BaseModel):
    name: str | None = None
    seat: int = 0

    def __repr__(self):
        return f"Guest {self.model_dump(exclude_unset=True)}"


def keep(saved):
    return saved


# Each kind has a generator, and a conversion from JSON. The first three kinds are restored.
KINDS = [
    (lambda n: n, keep),
    (lambda n: Decimal(n) / 10, Decimal),
    (lambda n: Guest(seat=n), Guest.model_validate),
    (lambda n: Decimal(f"{n}.10"), lambda saved: Decimal(saved).normalize()),
    (lambda n: (n, -0.0), lambda saved: tuple(map(abs, saved))),
    (lambda n: [{"count": n}] * 2, keep),
    (lambda n: OrderedDict(b=n, a=n), lambda saved: OrderedDict(sorted(saved.items()))),
    (lambda n: defaultdict(int, a=n), lambda saved: defaultdict(list, saved)),
    (lambda n: datetime(2020, 1, 1 + n % 28, tzinfo=ZoneInfo("Europe/Berlin")), datetime.fromisoformat),
    (lambda n: {n}, keep),
]


def generate_json(random, depth=2):
    if depth == 0 or random.random() < 0.3:
        return random.choice([None, True, 1, 1.0, -0.0, 2**70, "", "é"])
    members = {key: generate_json(random, depth - 1) for key in random.sample("abc1", random.randrange(4))}
    return random.choice([members, list(members.values())])


def register_schema(client, event_type, version, value):
    steps = [{"from_version": it, "transform": f'{{"data": {{"n": {value}}}}}'} for it in range(1, version)]
    request = schemas_pb2.RegisterSchemaRequest(event_type=event_type, version=version, definition={"upcasts": steps})
    client.call(request, schemas_pb2.RegisterSchemaResponse)


def delete_schema(client, event_type):
    client.call(schemas_pb2.UnregisterSchemaRequest(event_type=event_type), schemas_pb2.UnregisterSchemaResponse)


def check_history(client, seed):
    """Returns the number of events that snapshots have replaced."""
    random = Random(seed)
    generate, convert = KINDS[seed % len(KINDS)]
    stream = str(uuid4())
    versions = {f"{stream}-a": 1, f"{stream}-b": 1}
    fold_version = 1
    upcast = True
    folded = []

    def evolve(state, event):
        folded.append(event)
        n = event.json()["n"] + fold_version
        for value, _ in state:
            if isinstance(value, list) and isinstance(value[0], dict):
                value[0]["count"] += 1
        return [*state, [generate(n), generate_json(Random(n))]]

    def restore(snapshot):
        return [[convert(value), rest] for value, rest in snapshot.json()]

    def decide(**options):
        folded.clear()
        return client.decide(stream, [], evolve, lambda _: [], upcast=upcast, **options)

    replaced = 0
    for step in range(STEPS):
        event_type = random.choice(list(versions))
        match random.randrange(10) if step else None:
            case 0 | 1:
                versions[event_type] += 1
                register_schema(client, event_type, versions[event_type], f"event.data.n + {random.randrange(1, 9)}")
            case 2:
                versions[event_type] = 1
                delete_schema(client, event_type)
            case 3:
                upcast = not upcast
            case 4:
                fold_version += 1
            case _:
                client.append(stream, [reckon.NewEvent(event_type, {"n": random.randrange(99)})], expect="any")
        expected = decide()
        every = random.choice([None, 1, 2])
        actual = decide(from_snapshot=restore, snapshot_schema_version=fold_version, snapshot_every=every)
        assert repr(actual) == repr(expected), f"seed {seed}, step {step}"
        replaced += expected.version + 1 - len(folded)
        if every is None:
            client.save_snapshot(
                stream, actual.version, actual.state, schema_version=fold_version, accept_incomplete=True
            )
    return replaced
