"""The load of an ordinary service on Reckon and on a table in PostgreSQL: read an order, then append to it."""

import argparse
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import paired
from stores import TINY_OPERATIONS, Reckon, Report, report_missing_peer, require_free_ports, scale, with_busy_processors

EVENTS_PER_ORDER = 10
ORDERS_PER_APPEND = 10
CONNECTIONS = 4
POSTGRES_PORT = 15432
POSTGRES_VERSION = 15

DATA = """json_build_object('customerId', gen_random_uuid(), 'productId', gen_random_uuid(),
  'quantity', 3, 'unitPrice', 119.99, 'currency', 'EUR', 'warehouse', 'W-001', 'addedAt', clock_timestamp())::text"""
TABLE = """create table events (position bigserial primary key, id uuid unique, stream text, version int, type text,
  data text, at timestamptz default now(), unique (stream, version))"""
INSERT = "insert into events (id, stream, version, type, data) select gen_random_uuid()"
ORDER = "'bench-' || md5(:order::int::text)"

# Handles commands for a number of clients.
Handler = Callable[[int], Report]
COMMAND_RATE = "operations_per_second"


def postgres_programs() -> Path | None:
    """The folder of Debian's PostgreSQL server: the version of the manual's figures, or else the newest."""
    folders = {float(it.parts[-3]): it.parent for it in Path("/usr/lib/postgresql").glob("[0-9]*/bin/initdb")}
    return folders.get(POSTGRES_VERSION, folders[max(folders)]) if folders else None


@contextmanager
def postgres(options: argparse.Namespace, programs: Path, orders: int) -> Iterator[Handler]:
    # The server refuses to run as root.
    user = "postgres" if os.geteuid() == 0 else None
    address = ["--host", "127.0.0.1", "--port", POSTGRES_PORT, "--username", "postgres"]
    require_free_ports(POSTGRES_PORT)
    with tempfile.TemporaryDirectory(dir=options.data) as folder:

        def run(program: str, *arguments: object) -> str:
            command = [str(part) for part in (programs / program, *arguments)]
            return subprocess.check_output(command, cwd=folder, user=user, text=True)

        def handle(clients: int) -> Report:
            share = orders // clients
            Path(folder, "command.sql").write_text(
                f"\\set order :client_id * {share} + random(0, {share - 1})\n"
                f"select * from events where stream = {ORDER} order by version;\n"
                f"{INSERT}, {ORDER}, max(version) + 1, 'Benched', {DATA} from events where stream = {ORDER};\n"
            )
            limit = ("--transactions", TINY_OPERATIONS // clients) if options.tiny else ("--time", options.seconds)
            load = ("--client", clients, *limit, "--file", "command.sql")
            report = run("pgbench", *address, "--no-vacuum", "--protocol", "prepared", *load)
            return {COMMAND_RATE: float(re.findall(r"tps = ([\d.]+)", report)[0])}

        if user:
            shutil.chown(folder, user)
        run("initdb", "--pgdata", "data", "--auth", "trust", "--username", "postgres")
        settings = f"-h 127.0.0.1 -p {POSTGRES_PORT} -k '' -c max_wal_size=4GB"
        pid_file = Path(folder, "data/postmaster.pid")
        try:
            run("pg_ctl", "--pgdata", "data", "--log", "log", "--wait", "--options", settings, "start")
            fill = (
                f"{INSERT}, 'bench-' || md5((n / {EVENTS_PER_ORDER})::text), n % {EVENTS_PER_ORDER}, 'Benched', {DATA}"
                f" from generate_series(0, {orders * EVENTS_PER_ORDER - 1}) n"
            )
            for statement in (TABLE, fill, "vacuum analyze", "checkpoint"):
                run("psql", *address, "--command", statement)
            server = int(pid_file.read_text().split()[0])
            yield lambda clients: with_busy_processors([server], partial(handle, clients))
        finally:
            if pid_file.exists():
                run("pg_ctl", "--pgdata", "data", "--mode", "immediate", "stop")


def add_orders(reckon: Reckon, existing: int, orders: int) -> Report:
    load = ("--clients", 32, "--connections", CONNECTIONS, "--operations", orders // ORDERS_PER_APPEND)
    report: Report = reckon.bench("orders", "--existing", existing, *load)
    return report


def handle_commands(reckon: Reckon, orders: int, clients: int) -> Report:
    report: Report = reckon.bench("commands", "--orders", orders, "--clients", clients, "--connections", CONNECTIONS)
    return report


def compare(options: argparse.Namespace, wants: Callable[[str], bool]) -> None:
    """Measures the wanted rows on a million events."""
    rows = {row: clients for clients in (64, 1) if wants(row := f"commands c{clients}")}
    programs, orders = postgres_programs(), scale(options, 100_000)
    if not rows:
        return
    if programs is None:
        report_missing_peer("postgres", "no server in /usr/lib/postgresql")
        return
    with Reckon(options, 1) as reckon, postgres(options, programs, orders) as table:
        add_orders(reckon, 0, orders)
        for row, clients in rows.items():
            sides = [partial(handle_commands, reckon, orders, clients), partial(table, clients)]
            paired.print_rates(row, "peer=postgres:", paired.alternate(options.rounds, sides), COMMAND_RATE)
