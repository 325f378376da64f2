"""Starts stores on loopback with empty folders, for the benchmarks in this folder.

A benchmark removes only what it has created. `prepare` replaces the option `--data` by a new folder inside it, so that
no benchmark gets the path of the user's folder.
"""

import argparse
import atexit
import collections
import json
import os
import pathlib
import resource
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
TARGET = HERE.parents[1] / "target"
# The profile of `cargo experiment`.
EXPERIMENT = "experiment"
START_SECONDS_MAX = 60
IDLE_SAMPLE_SECONDS, IDLE_PROCESSORS_MAX, MERGE_SECONDS_MAX = 0.5, 0.2, 1800
CLIENT_CONNECTIONS = 8
LOG_LINES_SHOWN = 10
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
TOOLS = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache").resolve() / "reckon/tools"
PEERS = pathlib.Path(os.environ.get("PEERS") or pathlib.Path.home() / ".cache/reckon-peers")
# With --tiny, sizes are divided by the first number, and a load has this many operations instead of a duration.
TINY_DIVISOR = 200
TINY_OPERATIONS = 64

# The result of a load, with the fields of `reckon bench`, `busy_processors` of the servers, and `client_processors`.
Report = dict[str, Any]


def scale(options: argparse.Namespace, size: int) -> int:
    """The size that a benchmark uses for a number of events, streams or clients."""
    return max(1, size // TINY_DIVISOR) if options.tiny else size


def limit_load(options: argparse.Namespace, seconds: int) -> list[object]:
    """The arguments that end a load of `reckon bench` or of a peer's load tool."""
    return ["--operations", TINY_OPERATIONS] if options.tiny else ["--seconds", seconds]


def vary(options: argparse.Namespace, name: str, **changes: object) -> argparse.Namespace:
    """The options for a further store, which has its own folder."""
    return argparse.Namespace(**{**vars(options), "data": options.data / name, **changes})


def list_builds(options: argparse.Namespace) -> list[argparse.Namespace]:
    """The options of the measured build, and then those of the build of --against, if there is one."""
    if not options.against:
        return [options]
    return [options, vary(options, "baseline", programs=find_programs(options.against), secure=False)]


def build_go_load(options: argparse.Namespace, name: str) -> pathlib.Path:
    """Builds the files of this folder that begin with the name, with the Go package, once in a run."""
    program = options.built / name
    if not program.exists():
        require_programs(go="golang")
        command = ["go", "build", "-trimpath", "-o", program, *HERE.glob(f"{name}*.go")]
        subprocess.run(command, check=True, cwd=HERE.parent / "clients/go")
    return program


def delay_syncs(options: argparse.Namespace, delay_us: int) -> list[object]:
    """The words before a server's command that delay each of its syncs."""
    if not delay_us:
        return []
    program = options.built / "slow_sync"
    if not program.exists():
        require_programs(cc="gcc")
        subprocess.run(["cc", "-O2", "-o", program, HERE / "slow_sync.c"], check=True)
    return [program, delay_us]


def report_missing_peer(peer: str, reason: str) -> None:
    print(f"# {peer} is left out: {reason}. Install it with: node/bench/peers/install {peer}", flush=True)


def has_peer(peer: str, folder: pathlib.Path, *programs: str) -> bool:
    """Returns whether the folder has the programs. If not, prints how to install them."""
    missing = [program for program in programs if not os.access(folder / program, os.X_OK)]
    if missing:
        report_missing_peer(peer, f"no {', '.join(missing)} in {folder}")
    return not missing


def processor_seconds(pid: int) -> float:
    """The processor time of a process and all its children, also those that have ended."""
    process = pathlib.Path(f"/proc/{pid}")
    try:
        ticks = (process / "stat").read_text().rpartition(")")[2].split()[11:15]
        children = (process / f"task/{pid}/children").read_text().split()
    except OSError:
        return 0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(processor_seconds(int(it)) for it in children)


def with_busy_processors(pids: Iterable[int], load: Callable[[], Report]) -> Report:
    """Runs a load, and adds the mean number of processors that the servers and the load tool have used meanwhile."""
    servers = list(pids)
    sample = lambda: (
        time.monotonic(), sum(map(processor_seconds, servers)), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]),
    )
    before = sample()
    report = load()
    seconds, by_servers, by_client = (end - start for start, end in zip(before, sample()))
    return {**report, "busy_processors": by_servers / seconds, "client_processors": by_client / seconds}


class Servers:
    """Processes on loopback with a new folder. The end of the `with` block kills them and deletes the folder."""

    def __init__(self, folder, kill_signal=signal.SIGKILL):
        self.folder = folder
        self.kill_signal = kill_signal
        self.processes = []

    def __enter__(self):
        self.folder.mkdir(parents=True)
        # If the start of a store fails or is interrupted, its `with` block has not begun.
        atexit.register(self.kill)
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.folder, ignore_errors=True)

    def start(self, name, *command):
        log = open(self.folder / f"{name}.log", "wb")
        process = subprocess.Popen([str(part) for part in command], stdout=log, stderr=log, cwd=self.folder)
        self.processes.append(process)
        return process

    def kill(self):
        for process in self.processes:
            process.send_signal(self.kill_signal)
        for process in self.processes:
            process.wait()
        self.processes = []

    def run_client(self, *command):
        """Returns the output of a program. A `kill` from another thread also ends it."""
        client = subprocess.Popen([str(part) for part in command], stdout=subprocess.PIPE)
        processes = self.processes
        processes.append(client)
        output, _ = client.communicate()
        if client.returncode != 0:
            sys.exit(f"{command[0]} exited with {client.returncode}")
        processes.remove(client)
        return output

    def measure(self, load):
        return with_busy_processors((process.pid for process in self.processes), load)

    def wait_for(self, what, ready, seconds_max=START_SECONDS_MAX):
        until = time.monotonic() + seconds_max
        while not ready():
            for process in self.processes:
                if process.poll() is not None:
                    sys.exit(f"{what}: a process exited with {process.returncode}{self.last_log_lines()}")
            if time.monotonic() > until:
                sys.exit(f"{what} is not ready after {seconds_max} s{self.last_log_lines()}")
            time.sleep(0.05)

    def last_log_lines(self) -> str:
        logs = {log.name: log.read_text(errors="replace").splitlines() for log in sorted(self.folder.glob("*.log"))}
        return "".join(f"\n{name}: {line}" for name, lines in logs.items() for line in lines[-LOG_LINES_SHOWN:])


def require_free_ports(*ports: int) -> None:
    """Exits if another server has one of the ports: the load would change that server's data."""
    for port in ports:
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError as error:
            sys.exit(f"the benchmark needs port {port} of 127.0.0.1: {os.strerror(error.errno or 0)}")


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def answers(url):
    try:
        with urllib.request.urlopen(url, timeout=1) as answer:
            return answer.status == 200
    except (urllib.error.URLError, OSError):
        return False


class Reckon:
    """A Reckon store, with `reckon bench` as its load tool."""

    def __init__(self, options, nodes, first_port=17430, sync_delay_us=0):
        self.launcher = delay_syncs(options, sync_delay_us)
        self.options = options
        self.servers = Servers(options.data / "reckon")
        self.ports = [first_port + 10 * node for node in range(nodes)]
        self.leader = None
        self.nodes = {}
        self.settings = list(options.set)
        self.credentials = []
        self.url_parameters = {}

    def __enter__(self):
        self.servers.__enter__()
        if getattr(self.options, "secure", False):
            self.secure()
        self.start()
        return self

    def secure(self):
        """Makes the store require TLS and a capability token."""
        folder, store = self.servers.folder / "secrets", "reckon://bench/bench"
        reckon = lambda *arguments: subprocess.check_output([self.options.programs / "reckon", *arguments], text=True)
        reckon("security", "init", folder, "--audience", store, "--node", "127.0.0.1")
        did = reckon("token", "key", folder / "root.key").strip()
        with open(folder / "access.yaml", "a") as policy:
            policy.write(f'- {{to: {{did: "{did}"}}, can: ["*"]}}\n')
        reckon("security", "renew", folder)
        rights = ("--for", store, "--can", "*", "--on", "*", "--lifetime", "8h")
        (folder / "token").write_text(reckon("token", "create", "--signing-key", folder / "root.key", *rights))
        self.settings.append(f"security.dir={folder}/nodes/127.0.0.1")
        self.credentials = ["--ca-file", folder / "ca.crt", "--token-file", folder / "token"]
        self.url_parameters = {"ca_file": folder / "ca.crt", "token_file": folder / "token"}

    def start(self):
        for number in range(len(self.ports)):
            self.start_node(number)
        self.wait_until_ready()

    def start_node(self, number):
        peers = json.dumps([f"127.0.0.1:{port + 1}" for port in self.ports])
        port = self.ports[number]
        require_free_ports(port, port + 1, port + 2)
        settings = {
            "node.name": f"n{number}",
            "node.data_dir": self.servers.folder / f"n{number}",
            "listen.client": f"127.0.0.1:{port}",
            "listen.peer": f"127.0.0.1:{port + 1}",
            "listen.http": f"127.0.0.1:{port + 2}",
            "advertise.client": f"127.0.0.1:{port}",
            "advertise.peer": f"127.0.0.1:{port + 1}",
            "formation.mode": "expect",
            "formation.expect": len(self.ports),
            "discovery.mode": "static",
            "discovery.static": peers,
        }
        settings = [f"{name}={value}" for name, value in settings.items()] + self.settings
        settings = [part for setting in settings for part in ("--set", setting)]
        process = self.servers.start(f"n{number}", *self.launcher, self.options.programs / "reckon-node", "run", *settings)
        self.nodes[number] = process

    def wait_until_ready(self):
        ready = lambda: all(answers(f"http://127.0.0.1:{port + 2}/readyz") for port in self.ports)
        self.servers.wait_for("reckon", ready)
        self.servers.wait_for("reckon's leader", self.find_leader)

    def kill_leader(self):
        """Kills the leader, and returns the number of its node."""
        number = self.ports.index(self.leader)
        process = self.nodes.pop(number)
        process.kill()
        process.wait()
        self.servers.processes.remove(process)
        return number

    def wait_until_idle(self) -> None:
        def pause() -> Report:
            time.sleep(IDLE_SAMPLE_SECONDS)
            return {}

        def is_idle() -> bool:
            return bool(self.options.tiny or self.servers.measure(pause)["busy_processors"] < IDLE_PROCESSORS_MAX)

        self.servers.wait_for("the end of the merges", is_idle, MERGE_SECONDS_MAX)

    def wait_for_leader(self):
        """Waits until a running node reports that it is the leader. Returns the time of the monotonic clock."""
        while True:
            for number in self.nodes:
                status = self.cli(self.ports[number], "status")["endpoints"][0]
                if status.get("role") == "leader":
                    return time.monotonic()

    def restart(self):
        """Kills and restarts all nodes with their data. Returns when they serve."""
        self.servers.kill()
        self.start()

    def __exit__(self, *exception):
        self.servers.__exit__(*exception)

    def find_leader(self):
        self.leader = None
        for port in self.ports:
            status = self.cli(port, "status")["endpoints"][0]
            if status.get("role") == "leader" and status.get("activated"):
                self.leader = port
        return self.leader is not None

    def cli(self, port, *arguments):
        """Runs a command that prints one JSON object, and returns it."""
        return json.loads(self.run(port, *arguments))

    def run(self, port, *arguments):
        program = self.options.programs / "reckon"
        command = [program, "--endpoint", f"127.0.0.1:{port}", "--output", "json", *self.credentials, *arguments]
        done = subprocess.run([str(part) for part in command], capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"{' '.join(map(str, arguments))}: {done.stderr}")
        return done.stdout

    def bench(self, *arguments, seconds=None):
        is_limited = "--operations" in arguments or "--events" in arguments
        limit = [] if is_limited else limit_load(self.options, seconds or self.options.seconds)
        return self.servers.measure(lambda: self.cli(self.leader, "bench", *arguments, *limit))

    def metrics(self, port):
        """The metrics of a node, each summed over all labels."""
        sums = collections.defaultdict(float)
        with urllib.request.urlopen(f"http://127.0.0.1:{port + 2}/metrics") as answer:
            for line in answer.read().decode().splitlines():
                if line.startswith("reckon_"):
                    sums[line.partition("{")[0]] += float(line.split()[-1])
        return sums

    def metric(self, name):
        """A metric of the leader."""
        return self.metrics(self.leader)[name]

    def refusals(self):
        """The number of requests that the leader has refused, with any reason."""
        return int(self.metric("reckon_refusals_total"))

    def memory_mib(self):
        """The current and the highest resident memory of the first node, in MiB."""
        with open(f"/proc/{self.nodes[0].pid}/status") as status:
            fields = dict(line.split(":", 1) for line in status)
        return [int(fields[name].split()[0]) / 1024 for name in ("VmRSS", "VmHWM")]

    def print_sizes_and_restart(self):
        """Prints the size of the first node's files, and the time of a restart. Returns the sealed bytes."""
        self.cli(self.leader, "checkpoint", "--wait")
        sizes = {}
        for name in ("records", "runs", "log"):
            files = (self.servers.folder / "n0" / name).rglob("*")
            sizes[name] = sum(path.stat().st_size for path in files if path.is_file())
            print(f"{name}_mib={sizes[name] / 2**20:.0f}", flush=True)
        started = time.monotonic()
        self.restart()
        print(f"restart seconds={time.monotonic() - started:.2f}", flush=True)
        return sizes["records"] + sizes["runs"]

    def appends(self, clients, *arguments):
        return self.bench("append", "--clients", clients, "--tag-values", 1000, *arguments)


class Peer:
    """Another store, with its load tool from the folder `peers`."""

    SERVERS = {"etcd": "etcd", "tephra": "tephra-server", "umadb": "umadb"}

    def __init__(self, options, name):
        self.options = options
        self.name = name
        self.bin = PEERS.resolve() / "bin"
        self.servers = Servers(options.data / name)

    def is_there(self):
        return has_peer(self.name, self.bin, self.SERVERS[self.name], f"{self.name}-load")

    def __enter__(self):
        self.servers.__enter__()
        getattr(self, f"start_{self.name}")()
        return self

    def __exit__(self, *exception):
        self.servers.__exit__(*exception)

    def start_etcd(self):
        members = range(3)
        url = lambda port: f"http://127.0.0.1:{port}"
        cluster = ",".join(f"e{member}={url(12380 + 10000 * member)}" for member in members)
        for member in members:
            client, peer = 12379 + 10000 * member, 12380 + 10000 * member
            require_free_ports(client, peer)
            self.servers.start(
                f"e{member}", self.bin / "etcd", "--name", f"e{member}", "--data-dir", f"e{member}",
                "--listen-client-urls", url(client), "--advertise-client-urls", url(client),
                "--listen-peer-urls", url(peer), "--initial-advertise-peer-urls", url(peer),
                "--initial-cluster", cluster, "--initial-cluster-state", "new",
                "--quota-backend-bytes", 8 << 30,
            )
        self.endpoints = [url(12379 + 10000 * member) for member in members]
        healthy = lambda: all(answers(f"{url(12379 + 10000 * member)}/health") for member in members)
        self.servers.wait_for("etcd", healthy)

    def start_umadb(self):
        require_free_ports(15051)
        database = self.servers.folder / "uma.db"
        self.servers.start("umadb", self.bin / "umadb", "--listen", "127.0.0.1:15051", "--db-path", database)
        self.endpoints = ["http://127.0.0.1:15051"]
        self.servers.wait_for("umadb", lambda: listens(15051))

    def start_tephra(self):
        require_free_ports(9000)
        data = self.servers.folder / "data"
        self.servers.start("tephra", self.bin / "tephra-server", "-b", "127.0.0.1:9000", "-d", data, "-l", "warn")
        self.endpoints = ["127.0.0.1:9000"]
        self.servers.wait_for("tephra", lambda: listens(9000))

    def appends(self, clients, batch):
        """Measures appends to an empty store."""
        with self:
            return self.servers.measure(lambda: self.run_load(clients, batch))

    def run_load(self, clients, batch):
        command = [
            self.bin / f"{self.name}-load", *self.endpoints, "--clients", clients, "--connections", CLIENT_CONNECTIONS,
            "--per-append", batch, *limit_load(self.options, self.options.seconds),
        ]
        done = subprocess.run([str(part) for part in command], capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"{self.name}: {done.stdout}{done.stderr}")
        return json.loads(done.stdout)


def fdatasync(folder):
    """The median duration of a 4 KiB write with its sync, in microseconds."""
    path = folder / "fdatasync"
    took = []
    with open(path, "xb", buffering=0) as file:
        file.write(bytes(4096 * 1000))
        os.fdatasync(file.fileno())
        for number in range(1000):
            started = time.perf_counter()
            os.pwrite(file.fileno(), bytes(4096), 4096 * number)
            os.fdatasync(file.fileno())
            took.append(time.perf_counter() - started)
    path.unlink()
    return statistics.median(took) * 1e6


def newest_programs() -> pathlib.Path:
    """The folder of the build for experiments or of the release build, whichever has the newest program."""
    programs = [TARGET / profile / name for profile in (EXPERIMENT, "release") for name in ("reckon", "reckon-node", "reckon-connect")]
    return max(programs, key=lambda program: program.stat().st_mtime if program.exists() else 0).parent


def add_arguments(parser, profile=None):
    """Adds the arguments for programs, data and settings."""
    programs = TARGET / profile if profile else newest_programs()
    parser.add_argument("--programs", type=pathlib.Path, default=programs, metavar="DIR", help="has Reckon's programs [default: %(default)s]")
    parser.add_argument("--data", type=pathlib.Path, default=pathlib.Path("/tmp/reckon-bench"), help="all servers store in a temporary folder inside this one")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="configure Reckon's nodes")
    parser.add_argument("--tiny", action="store_true", help="only test the benchmark: tiny loads, and no bounds on times")


def prepare(options: argparse.Namespace) -> None:
    """Finds the programs, and replaces `options.data` by a new folder that is removed when the benchmark exits."""
    options.programs = find_programs(options.programs)
    for number in STOP_SIGNALS:
        # Under nohup, a hangup stays ignored.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, exit_on_signal)
    options.data = create_folder(options.data, "run")
    atexit.register(shutil.rmtree, options.data)
    atexit.register(ignore_stop_signals)
    options.built = create_folder(options.data, "built")


def find_programs(folder: pathlib.Path) -> pathlib.Path:
    """Returns the absolute path of the folder. Exits if it lacks one of Reckon's programs."""
    for program in ("reckon", "reckon-node"):
        if not os.access(folder / program, os.X_OK):
            sys.exit(f"no {program} in {folder}: cargo experiment")
    if folder.resolve().name == EXPERIMENT:
        print(f"# {folder} is a build for experiments: publish only figures of a release build", flush=True)
    return folder.resolve()


def require_programs(**packages: str) -> None:
    """Exits if a program is not in PATH. Each argument is a program with its Debian package."""
    for program, package in packages.items():
        if not shutil.which(program):
            sys.exit(f"no {program} in PATH: install it, on Debian with the package {package}")


def create_folder(parent: pathlib.Path, prefix: str) -> pathlib.Path:
    """Creates a folder with an unused name inside a folder that the user has named."""
    try:
        parent.mkdir(parents=True, exist_ok=True)
        folder = pathlib.Path(tempfile.mkdtemp(prefix=f"{prefix}-", dir=parent.resolve()))
    except OSError as error:
        sys.exit(f"cannot create a folder in {parent}: {error.strerror}")
    # PostgreSQL may run as another user.
    folder.chmod(0o755)
    return folder


def exit_on_signal(number: int, _frame: object) -> None:
    ignore_stop_signals()
    sys.exit(128 + number)


def ignore_stop_signals() -> None:
    """Keeps a further Ctrl-C from interrupting the cleanup."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
