"""The equality of states, and decisions with nodes that a running store cannot imitate."""

import json
from collections import defaultdict, deque
from dataclasses import dataclass, make_dataclass
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from types import MappingProxyType, SimpleNamespace

import pytest
from pydantic import AnyUrl, BaseModel
from test_core import BROKEN, Script, batch, header

import reckon
from reckon._core.revisions import MismatchError
from reckon._core.salt import decrypt_with
from reckon._core.snapshot_record import SnapshotRecord
from reckon._core.snapshots import encode_snapshot
from reckon._core.states import describe_state, digest_state, find_change
from reckon.v1.snapshots_pb2 import LoadSnapshotResponse, SaveSnapshotResponse

NOON = datetime(2020, 1, 1, 12, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Money:
    cents: int


class Cart(BaseModel):
    at: datetime
    link: AnyUrl
    items: list[str] = []
    total: float = 0


class Line(BaseModel, frozen=True):
    count: int

    @cached_property
    def price(self):
        return 2 * self.count


def encode(state):
    return encode_snapshot(SimpleNamespace(encoder=None), "s", 0, state, {})


@pytest.mark.parametrize(
    ("create", "other"),
    [
        (lambda: {"a": 1, "b": 1}, {"b": 1, "a": 1}),
        (lambda: [[1], 2], [[1, 2]]),
        (lambda: [[]] * 2, [[], []]),
        (lambda: 1, True),
        (lambda: deque([1], maxlen=2), deque([1])),
        (lambda: defaultdict(lambda: 1), defaultdict(lambda: 2)),
        (lambda: NOON.replace(fold=1), NOON),
        (lambda: {Money(1), Money(2)}, {Money(1), Money(3)}),
        (lambda: Path("a"), Path("b")),
        (lambda: AnyUrl("a:b"), AnyUrl("a:c")),
        (lambda: SimpleNamespace(a=1), SimpleNamespace(a=2)),
        (lambda: MappingProxyType({"a": 1}), MappingProxyType({"a": 2})),
    ],
)
def test_state_equals_only_its_copy(create, other):
    assert find_change(describe_state(create()), describe_state(create())) is None
    assert find_change(describe_state(create()), describe_state(other))


def test_immutable_value_may_be_shared():
    assert describe_state([Money(1)] * 2) == describe_state([Money(1), Money(1)])


def test_model_keeps_unset_fields_and_integers():
    cart = Cart(at=NOON, link="a:b")
    cart.items.append("pen")
    restored = Cart.model_validate_json(cart.model_dump_json())
    assert find_change(describe_state(cart), describe_state(restored))
    saved = encode(cart)
    SnapshotRecord(saved.metadata).complete(restored, saved.data)
    assert find_change(describe_state(cart), describe_state(restored)) is None


def test_only_a_stale_cached_property_counts():
    line = Line(count=1)
    assert line.price == 2
    assert describe_state(line) == describe_state(Line(count=1))
    assert describe_state(line.model_copy(update={"count": 2})) != describe_state(Line(count=2))


def test_stored_metadata_stays_valid():
    assert digest_state(describe_state(Money(1)), b"1 ") == {
        "root": "abc69c1f7450247e",
        "classes": "cf3998d2137dd85c",
        "values": "0854647c1b6609ac",
    }
    assert decrypt_with(b"1 ", "JSvizD/JHURP9dk=") == [1]


def test_metadata_confirms_no_guessed_state():
    saved, guessed = (json.loads(encode(Cart(at=NOON, link="a:b")).metadata) for _ in range(2))
    assert [key for key in saved if saved[key] == guessed[key]] == ["reckon.revisions", "reckon.checked"]
    assert not saved["reckon.python.digest"].items() & guessed["reckon.python.digest"].items()


def test_plain_state_gets_no_salt():
    assert encode([1]).data == b"[1]"


def test_record_covers_no_converted_state():
    saved = encode({"cents": 1})
    assert SnapshotRecord(saved.metadata).covers({"cents": 1}, saved.data)
    assert not SnapshotRecord(saved.metadata).covers(Money(1), saved.data)


def test_renamed_inner_class_is_only_a_doubt():
    saved = encode([Money(1)])
    record = SnapshotRecord(saved.metadata)
    renamed = make_dataclass("Cash", ["cents"], namespace={"__module__": __name__})
    assert record.compare([renamed(1)], saved.data, upcast=False)
    with pytest.raises(MismatchError):
        record.compare([renamed(2)], saved.data, upcast=False)


def count_events(script, **options):
    return script.store.decide("s", 0, lambda count, _: count + 1, lambda _: [], upcast=True, **options).state


def test_node_without_revisions_folds_all_events():
    snapshot = LoadSnapshotResponse(snapshot={"data": b"7", "metadata": b'{"reckon.revisions":{"T":""}}'})
    script = Script(snapshot, header(1), batch(0, 1), header(1), batch(0, 1), None)
    assert count_events(script, from_snapshot=reckon.Snapshot.json) == 2


def test_upcast_changed_during_a_fold_repeats_it():
    first = batch(0)
    first.events.upcast_revisions.add(revision="a")
    second = batch(1)
    second.events.upcast_revisions.add(revision="b")
    script = Script(header(1), first, BROKEN, header(1), second, None, header(2), batch(0, 1, 2), None)
    assert count_events(script) == 3


def test_loaded_snapshot_is_saved_without_earlier_revisions():
    loaded = LoadSnapshotResponse(snapshot={"version": 0})
    events = batch(0)
    events.events.upcast_revisions.add(revision="a")
    script = Script(header(0), events, None, SaveSnapshotResponse(), loaded, SaveSnapshotResponse())
    count_events(script)
    script.store.save_snapshot("s", 0, [1])
    assert None not in SnapshotRecord(script.requests[-1].metadata).revisions.values()
    script.store.load_snapshot("s")
    script.store.save_snapshot("s", 0, [100])
    assert list(SnapshotRecord(script.requests[-1].metadata).revisions.values()) == [None]


@pytest.mark.parametrize(("state", "keep"), [([1], 1), ([NOON], 0)])
def test_lossy_save_deletes_no_other_snapshot(state, keep):
    script = Script(LoadSnapshotResponse(), header(0), batch(0), None, SaveSnapshotResponse())
    count_events(script, from_snapshot=reckon.Snapshot.json)
    if not keep:
        with pytest.raises(reckon.InvalidArgumentError, match="cannot replace its events"):
            script.store.save_snapshot("s", 0, state)
    script.store.save_snapshot("s", 0, state, keep=1, accept_incomplete=not keep)
    assert script.requests[-1].keep == keep
