"""PostgreSQL on loopback, and the table in which a service would keep its events."""

import argparse
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import stores

FIRST_PORT = 17630
VERSION = 15
# The server refuses to run as root.
AS_USER = ("setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups") if os.geteuid() == 0 else ()
ADDRESS = ("--host", "127.0.0.1", "--port", FIRST_PORT, "--username", "postgres")

TABLE = """create table events (position bigserial, id uuid, stream text, version int, type text, data text,
  at timestamptz default now())"""
INDEXES = "alter table events add primary key (position), add unique (id), add unique (stream, version)"


def find_programs() -> Path | None:
    """The folder of Debian's PostgreSQL server: the version of the manual's figures, or else the newest."""
    folders = {float(it.parts[-3]): it.parent for it in Path("/usr/lib/postgresql").glob("[0-9]*/bin/initdb")}
    return folders.get(VERSION, folders[max(folders)]) if folders else None


class Postgres(stores.Servers):
    """A primary with optional standbys. It accepts connections with and without TLS."""

    def __init__(
        self, options: argparse.Namespace, programs: Path, sync_delay_us: int = 0, settings: tuple[str, ...] = ()
    ) -> None:
        # SIGKILL would leave shared memory behind.
        super().__init__(options.data / "postgres", signal.SIGQUIT)
        self.options = options
        self.programs = programs
        self.settings = settings
        self.launcher = stores.delay_syncs(options, sync_delay_us)
        self.tls_mode = "disable"
        self.standbys = 0

    @property
    def url(self) -> str:
        return f"postgresql://postgres@127.0.0.1:{FIRST_PORT}/postgres?sslmode={self.tls_mode}"

    def start_primary(self) -> None:
        if AS_USER:
            shutil.chown(self.folder, "postgres")
        # Other locales compare the names of streams more slowly.
        text = ("--encoding", "UTF8", "--locale", "C")
        self.run("initdb", "--pgdata", "p0", "--no-sync", "--auth", "trust", "--username", "postgres", *text)
        self.create_certificate()
        self.start_server(0)

    def add_standbys(self, standbys: int) -> None:
        """Afterwards, a commit waits until one of them has synced it."""
        self.standbys = standbys
        for number in range(1, standbys + 1):
            self.run("pg_basebackup", *ADDRESS, f"--pgdata=p{number}", "--no-sync", "--checkpoint=fast")
            (self.folder / f"p{number}/standby.signal").touch()
            self.start_server(number)
        if standbys:
            self.query("alter system set synchronous_standby_names = 'any 1 (*)'", "select pg_reload_conf()")

    def reset(self, events: int, tls: bool) -> None:
        """Keeps only the first events. TLS applies to clients and to replication."""
        self.tls_mode = "require" if tls else "disable"
        source = f"host=127.0.0.1 port={FIRST_PORT} user=postgres sslmode={self.tls_mode}"
        for number in range(1, self.standbys + 1):
            self.query(f"alter system set primary_conninfo = '{source}'", "select pg_reload_conf()", server=number)
        ready = (
            "select count(*) from pg_stat_replication join pg_stat_ssl using (pid)"
            f" where sync_state = 'quorum' and ssl = {tls} and replay_lsn = pg_current_wal_flush_lsn()"
        )
        self.query("set synchronous_commit = local", f"delete from events where position > {events}", "vacuum")
        self.wait_for("the replication of postgres", lambda: int(self.query(ready).split()[0]) == self.standbys)

    def create_certificate(self) -> None:
        stores.require_programs(openssl="openssl")
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "server.key")
        command = [*AS_USER, "openssl", "req", "-x509", *key, "-subj", "/CN=127.0.0.1", "-out", "server.crt"]
        subprocess.run(command, cwd=self.folder / "p0", check=True, capture_output=True)

    def start_server(self, number: int) -> None:
        name, port = f"p{number}", FIRST_PORT + number
        stores.require_free_ports(port)
        settings = ("-h", "127.0.0.1", "-p", port, "-k", "", "--ssl=on", "--max_wal_size=4GB", "--wal_keep_size=256MB")
        self.start(name, *self.launcher, *self.build_command("postgres", "-D", name, *settings, *self.settings))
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
