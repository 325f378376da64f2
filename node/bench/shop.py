"""The load of an ordinary service: read an order, then append to it."""

import argparse
import json
import os
import shutil
import sys
import urllib.parse
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import paired
import stores
from stores import Reckon, Report

ORDERS = 100_000
EVENTS_PER_ORDER = 10
ORDERS_PER_MILLION = 1_000_000 // EVENTS_PER_ORDER
ORDERS_PER_APPEND = 10
CONNECTIONS = 4
FIRST_PORTS = (17430, 17530)
SYNC_DELAY_US = 1000
COMMAND_RATE = "operations_per_second"


class Row(NamedTuple):
    name: str
    clients: int
    in_go: bool = True
    at_follower: bool = False
    tls: bool = False


ONE_NODE = [Row("commands c64", 64, in_go=False), Row("commands c1", 1, in_go=False), Row("commands go c64", 64)]
# The rows with TLS are last, because a store stays secured.
DEPLOYED = [
    Row("deployed leader c64", 64),
    Row("deployed follower c64", 64, at_follower=True),
    Row("deployed leader c1", 1),
    Row("deployed tls leader c64", 64, tls=True),
    Row("deployed tls follower c64", 64, at_follower=True, tls=True),
    Row("deployed tls leader c1", 1, tls=True),
]


def add_orders(reckon: Reckon, existing: int, orders: int) -> Report:
    load = ("--clients", 32, "--connections", CONNECTIONS, "--operations", orders // ORDERS_PER_APPEND)
    report: Report = reckon.bench("orders", "--existing", existing, *load)
    return report


def handle_commands(reckon: Reckon, orders: int, clients: int) -> Report:
    report: Report = reckon.bench("commands", "--orders", orders, "--clients", clients, "--connections", CONNECTIONS)
    return report


def handle_commands_in_go(
    reckon: Reckon, orders: int, clients: int, at_follower: bool = False, **flags: object
) -> Report:
    """Runs shop.go with further flags. Exits unless the chosen node has served the reads."""
    options = reckon.options
    reckon.wait_until_ready()
    port = next(port for port in reckon.ports if (port != reckon.leader) == at_follower)
    defaults = {
        "node": f"127.0.0.1:{port}",
        "parameters": urllib.parse.urlencode({"timeout": "1m", **reckon.url_parameters}, quote_via=urllib.parse.quote),
        "orders": orders,
        "clients": clients,
        "connections": CONNECTIONS,
        "duration": f"{stores.scale(options, 1000 * options.seconds)}ms",
    }
    command = [stores.build_go_load(options, "shop"), *(f"-{name}={it}" for name, it in (defaults | flags).items())]
    before = reckon.metrics(port)
    term = read_term(reckon, port)
    report: Report = reckon.servers.measure(lambda: json.loads(reckon.servers.run_client(*command)))
    growth = {name: value - before[name] for name, value in reckon.metrics(port).items()}
    if flags.get("reads", True) and growth["reckon_read_events_total"] < EVENTS_PER_ORDER * report["operations"]:
        sys.exit(f"the node at port {port} has not served the reads of all {report['operations']} commands")
    if read_term(reckon, port) != term:
        print("# an election took place during the load: the node may have changed its role", flush=True)
    return report


def read_term(reckon: Reckon, port: int) -> int:
    """The metric is up to a second old."""
    return int(reckon.cli(port, "status")["endpoints"][0]["term"])


def fill(reckon: Reckon, orders: int) -> None:
    add_orders(reckon, 0, orders)
    settle(reckon)


def settle(reckon: Reckon) -> None:
    reckon.run(reckon.leader, "checkpoint", "--wait", "--timeout", "5m")
    # An unfinished merge would run again after each reset, during the load.
    reckon.wait_until_idle()


def copy_nodes(reckon: Reckon, source: Path, target: Path) -> None:
    reckon.servers.kill()
    for number in reckon.nodes:
        shutil.rmtree(target / f"n{number}", ignore_errors=True)
        shutil.copytree(source / f"n{number}", target / f"n{number}")


def reset(reckon: Reckon, tls: bool) -> None:
    """Restarts the store with the events that it had at the first call: longer orders would slow down later rows."""
    live, saved = reckon.servers.folder, reckon.servers.folder / "saved"
    copy_nodes(reckon, *((saved, live) if saved.exists() else (live, saved)))
    os.sync()
    if tls and not reckon.credentials:
        reckon.secure()
    reckon.start()


def measure_rows(options: argparse.Namespace, rows: list[Row], nodes: int, sync_delay_us: int) -> None:
    orders = stores.scale(options, ORDERS)
    with ExitStack() as stack:
        builds = []
        for build, port in zip(stores.list_builds(options), FIRST_PORTS, strict=True):
            builds.append(stack.enter_context(Reckon(build, nodes, port, sync_delay_us)))
            fill(builds[-1], orders)
        for row in rows:
            for reckon in builds:
                reset(reckon, row.tls)
            handle = partial(handle_commands_in_go, at_follower=row.at_follower) if row.in_go else handle_commands
            reports = paired.alternate(options.rounds, [partial(handle, it, orders, row.clients) for it in builds])
            paired.print_rates(row.name, "baseline=", reports, COMMAND_RATE)


def compare(options: argparse.Namespace, wants: Callable[[str], bool]) -> None:
    """Compares two builds in the wanted rows, on a million events."""
    for rows, nodes, sync_delay_us in ((DEPLOYED, 3, options.sync_delay_us), (ONE_NODE, 1, 0)):
        if wanted := [row for row in rows if wants(row.name)]:
            measure_rows(options, wanted, nodes, sync_delay_us)
