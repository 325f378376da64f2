"""The orders of shop.py in a table of PostgreSQL, with pgbench as the load tool."""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import stores
from stores import Report

FIRST_PORT = 17630
VERSION = 15
# The time of pgbench includes the start of its connections.
WARM_UP_SECONDS = 2
# The server refuses to run as root.
AS_USER = ("setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups") if os.geteuid() == 0 else ()
ADDRESS = ("--host", "127.0.0.1", "--port", FIRST_PORT, "--username", "postgres")

DATA = """json_build_object('customerId', gen_random_uuid(), 'productId', gen_random_uuid(),
  'quantity', 3, 'unitPrice', 119.99, 'currency', 'EUR', 'warehouse', 'W-001', 'addedAt', clock_timestamp())::text"""
TABLE = """create table events (position bigserial primary key, id uuid unique, stream text, version int, type text,
  data text, at timestamptz default now(), unique (stream, version))"""
INSERT = "insert into events (id, stream, version, type, data) select gen_random_uuid()"
ORDER = "'bench-' || md5(:order::int::text)"


def find_programs() -> Path | None:
    """The folder of Debian's PostgreSQL server: the version of the manual's figures, or else the newest."""
    folders = {float(it.parts[-3]): it.parent for it in Path("/usr/lib/postgresql").glob("[0-9]*/bin/initdb")}
    return folders.get(VERSION, folders[max(folders)]) if folders else None


class Postgres(stores.Servers):
    """A primary with optional standbys. It accepts connections with and without TLS."""

    def __init__(self, options: argparse.Namespace, programs: Path, sync_delay_us: int) -> None:
        # SIGKILL would leave shared memory behind.
        super().__init__(options.data / "postgres", signal.SIGQUIT)
        self.options, self.programs = options, programs
        self.launcher = stores.delay_syncs(options, sync_delay_us)
        self.tls_mode = "disable"
        self.orders = self.events = self.standbys = 0

    def fill(self, orders: int, per_order: int, standbys: int) -> None:
        """Starts the servers. With standbys, a commit waits until one of them has synced it."""
        self.orders, self.events, self.standbys = orders, orders * per_order, standbys
        if AS_USER:
            shutil.chown(self.folder, "postgres")
        self.run("initdb", "--pgdata", "p0", "--no-sync", "--auth", "trust", "--username", "postgres")
        self.create_certificate()
        self.start_server(0)
        rows = (
            f"{INSERT}, 'bench-' || md5((n / {per_order})::text), n % {per_order}, 'Benched', {DATA}"
            f" from generate_series(0, {self.events - 1}) n"
        )
        self.query(TABLE, rows, "vacuum analyze", "checkpoint")
        for number in range(1, standbys + 1):
            self.run("pg_basebackup", *ADDRESS, f"--pgdata=p{number}", "--no-sync", "--checkpoint=fast")
            (self.folder / f"p{number}/standby.signal").touch()
            self.start_server(number)
        if standbys:
            self.query("alter system set synchronous_standby_names = 'any 1 (*)'", "select pg_reload_conf()")

    def reset(self, tls: bool) -> None:
        """Removes the events of commands. TLS applies to clients and to replication."""
        self.tls_mode = "require" if tls else "disable"
        source = f"host=127.0.0.1 port={FIRST_PORT} user=postgres sslmode={self.tls_mode}"
        for number in range(1, self.standbys + 1):
            self.query(f"alter system set primary_conninfo = '{source}'", "select pg_reload_conf()", server=number)
        ready = (
            "select count(*) from pg_stat_replication join pg_stat_ssl using (pid)"
            f" where sync_state = 'quorum' and ssl = {tls} and replay_lsn = pg_current_wal_flush_lsn()"
        )
        self.query("set synchronous_commit = local", f"delete from events where position > {self.events}", "vacuum")
        self.wait_for("the replication of postgres", lambda: int(self.query(ready).split()[0]) == self.standbys)

    def handle_commands(self, clients: int) -> Report:
        options, share = self.options, self.orders // clients
        (self.folder / "command.sql").write_text(
            f"\\set order :client_id * {share} + random(0, {share - 1})\n"
            f"select * from events where stream = {ORDER} order by version;\n"
            f"{INSERT}, {ORDER}, max(version) + 1, 'Benched', {DATA} from events where stream = {ORDER};\n"
        )
        timed = ("--time", options.seconds + WARM_UP_SECONDS, "--progress", 1)
        limit = ("--transactions", stores.TINY_OPERATIONS // clients) if options.tiny else timed
        load = ("--no-vacuum", "--protocol", "prepared", "--client", clients, *limit, "--file", "command.sql")
        report = self.measure(lambda: {"text": self.run("pgbench", *ADDRESS, *load)})
        pattern = r"tps = ([\d.]+)" if options.tiny else r"([\d.]+) tps"
        if not (rates := re.findall(pattern, report["text"])[-options.seconds :]):
            sys.exit(f"pgbench has measured nothing, raise --seconds: {report['text']}")
        return {**report, "operations_per_second": sum(map(float, rates)) / len(rates)}

    def create_certificate(self) -> None:
        stores.require_programs(openssl="openssl")
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "server.key")
        command = [*AS_USER, "openssl", "req", "-x509", *key, "-subj", "/CN=127.0.0.1", "-out", "server.crt"]
        subprocess.run(command, cwd=self.folder / "p0", check=True, capture_output=True)

    def start_server(self, number: int) -> None:
        name, port = f"p{number}", FIRST_PORT + number
        stores.require_free_ports(port)
        settings = ("-h", "127.0.0.1", "-p", port, "-k", "", "--ssl=on", "--max_wal_size=4GB", "--wal_keep_size=256MB")
        self.start(name, *self.launcher, *self.build_command("postgres", "-D", name, *settings))
        probe = self.build_command("pg_isready", *ADDRESS, "--port", port, "--quiet")
        self.wait_for("postgres", lambda: subprocess.call(probe, cwd=self.folder) == 0)

    def query(self, *statements: str, server: int = 0) -> str:
        flags = ("--port", FIRST_PORT + server, "--no-psqlrc", "--tuples-only", "--set=ON_ERROR_STOP=on")
        return self.run("psql", *ADDRESS, *flags, *(f"--command={it}" for it in statements))

    def run(self, program: str, *arguments: object) -> str:
        command = self.build_command(program, *arguments)
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"{program}: {done.stderr}")
        return done.stdout + done.stderr

    def build_command(self, program: str, *arguments: object) -> list[str]:
        # libpq looks for certificates in HOME.
        variables = (f"HOME={self.folder}", f"PGSSLMODE={self.tls_mode}")
        return [str(part) for part in (*AS_USER, "env", *variables, self.programs / program, *arguments)]
