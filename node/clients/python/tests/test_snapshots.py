"""The equality of states, and decisions with nodes that a running store cannot imitate."""

from collections import defaultdict, deque
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from types import MappingProxyType, SimpleNamespace

import pytest
from pydantic import AnyUrl, BaseModel
from test_core import BROKEN, Script, batch, header

import reckon
from reckon._core.models import encode_unset_fields, restore_unset_fields
from reckon._core.states import describe_state, digest_state, find_change
from reckon.v1.snapshots_pb2 import LoadSnapshotResponse

NOON = datetime(2020, 1, 1, 12, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Money:
    cents: int


class Cart(BaseModel):
    at: datetime
    link: AnyUrl
    items: list[str] = []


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


def test_model_keeps_its_unset_fields():
    cart = Cart(at=NOON, link="a:b")
    cart.items.append("pen")
    restored = Cart.model_validate_json(cart.model_dump_json())
    assert find_change(describe_state(cart), describe_state(restored))
    restore_unset_fields(restored, encode_unset_fields(describe_state(cart)))
    assert find_change(describe_state(cart), describe_state(restored)) is None


def test_digest_is_stable_and_omits_data():
    assert {digest_state(describe_state(Money(it)), b'{"cents":%d}' % it) for it in (1, 2)} == {
        "Money:39e7fef3f1e02fd6"
    }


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
