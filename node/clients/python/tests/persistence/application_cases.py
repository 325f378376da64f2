"""Whole applications, which only their environment connects to the store."""

import os
import re
import subprocess
import sys
from pathlib import Path
from uuid import NAMESPACE_URL, uuid5

import pytest
from eventsourcing.application import AggregateNotFoundError, Application
from eventsourcing.cipher import AESCipher
from eventsourcing.domain import Aggregate, event
from eventsourcing.persistence import IntegrityError
from eventsourcing.system import (
    MultiThreadedRunner,
    NewMultiThreadedRunner,
    NewSingleThreadedRunner,
    ProcessApplication,
    SingleThreadedRunner,
    System,
)

import reckon

PACKAGE = Path(__file__).parents[2]


class Order(Aggregate):
    def __init__(self):
        self.items = []

    @event("Added")
    def add(self, item):
        self.items.append(item)


class Stock(Order):
    INITIAL_VERSION = 0

    @staticmethod
    def create_id():
        return uuid5(NAMESPACE_URL, "stock")


class Warehouse(ProcessApplication):
    def policy(self, domain_event, processing_event):
        if isinstance(domain_event, Order.Added):
            try:
                stock = self.repository.get(Stock.create_id())
            except AggregateNotFoundError:
                stock = Stock()
            stock.add(domain_event.item)
            processing_event.collect_events(stock)


def place_order(shop, *items):
    order = Order()
    for item in items:
        order.add(item)
    return shop.save(order)[-1].notification.id


@pytest.mark.parametrize(
    "runner_class", [SingleThreadedRunner, NewSingleThreadedRunner, MultiThreadedRunner, NewMultiThreadedRunner]
)
def test_system_processes_each_event_once(env, app, runner_class):
    shop_class = type(f"Shop{app}", (Application,), {"__module__": __name__})
    warehouse_class = type(f"Warehouse{app}", (Warehouse,), {"__module__": __name__})
    system = System(pipes=[[shop_class, warehouse_class]])
    expected = []
    for run in range(2):
        # No follower runs during this order.
        with shop_class(env) as shop:
            place_order(shop, *range(12))
        with runner_class(system, env) as runner:
            last_id = place_order(runner.get(shop_class), f"run {run}")
            expected += [*range(12), f"run {run}"]
            warehouse = runner.get(warehouse_class)
            warehouse.recorder.wait(shop_class.name, last_id, timeout=60)
            assert warehouse.repository.get(Stock.create_id()).items == expected


@pytest.mark.parametrize("runner_class", [NewSingleThreadedRunner, NewMultiThreadedRunner])
def test_follower_gets_all_events_of_alternating_save(env, app, runner_class):
    shop_class = type(f"Shop{app}", (Application,), {"__module__": __name__})
    warehouse_class = type(f"Warehouse{app}", (Warehouse,), {"__module__": __name__})
    with runner_class(System(pipes=[[shop_class, warehouse_class]]), env) as runner:
        shop = runner.get(shop_class)
        place_order(shop, "earlier")
        first, second = Order(), Order()
        events = []
        for order, item in [(first, "a1"), (second, "b1"), (first, "a2")]:
            order.add(item)
            events += order.collect_events()
        last_id = shop.save(*events)[-1].notification.id
        warehouse = runner.get(warehouse_class)
        warehouse.recorder.wait(shop_class.name, last_id, timeout=60)
        assert warehouse.repository.get(Stock.create_id()).items == ["earlier", "a1", "a2", "b1"]


def test_encrypted_aggregate_with_snapshots_survives_restart(env, app, store):
    shop_class = type(app, (Application,), {"snapshotting_intervals": {Order: 3}})
    env |= {"CIPHER_KEY": AESCipher.create_key(16), "COMPRESSOR_TOPIC": "zlib"}
    order = Order()
    with shop_class(env) as shop:
        for item in range(6):
            order.add(item)
            shop.save(order)
    with shop_class(env) as shop:
        assert shop.repository.get(order.id, version=2).items == [0]
        assert shop.repository.get(order.id, version=5).items == [0, 1, 2, 3]
        assert len(shop.notification_log.select(None, 10)) == 7
        store.truncate_stream(f"{app}-{order.id}", 6)
        loaded = shop.repository.get(order.id)
        assert loaded == order
        loaded.add("first")
        order.add("second")
        shop.save(loaded)
        with pytest.raises(IntegrityError):
            shop.save(order)


def test_example_of_the_manual_runs(url, store):
    page = (PACKAGE.parents[1] / "docs/pyeventsourcing.md").read_text()
    program = re.search("```python\n(.*?)```", page, re.DOTALL)[1]
    settings = dict(re.findall(r"^([A-Z_]+)=(\S+)$", page, re.MULTILINE))
    settings["RECKON_ENDPOINTS"] = url.removeprefix("reckon://")
    env = os.environ | settings | {"PYTHONPATH": str(PACKAGE / "src")}
    assert subprocess.check_output([sys.executable, "-c", program], env=env, text=True) == "['book']\n"
    assert [it.version for it in store.read_all(reckon.Filter(stream_prefix="shop-"))] == [0, 1]
