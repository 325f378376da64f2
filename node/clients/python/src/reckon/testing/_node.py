"""A store in a child process."""

import os
import secrets
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from tempfile import TemporaryDirectory

from reckon._core import limits
from reckon._core.errors import ReckonError


@contextmanager
def start_node(*arguments: str) -> Iterator[str]:
    """Runs `reckon-node dev` with an empty store and further `arguments`, and yields its URL.

    The program is in PATH, or in the variable TEST_RECKON_NODE.
    """
    program = os.environ.get("TEST_RECKON_NODE") or "reckon-node"
    if not shutil.which(program):
        raise ReckonError(f"cannot run {program}; add reckon-node to PATH, or set TEST_RECKON_NODE")
    # The variables of the application must not configure the node.
    env = {name: value for name, value in os.environ.items() if not name.startswith(("RECKON_", "OTEL_"))}
    for _ in range(limits.NODE_START_ATTEMPTS):
        # A test framework may give `random` the same seed in all its processes.
        port = secrets.choice(limits.NODE_PORTS)
        with TemporaryDirectory(prefix="reckon-") as folder, (log := Path(folder, "log")).open("wb") as output:
            command = [program, "dev", "--port", str(port), "--data", f"{folder}/data"]
            command += ["--set", "protocols.kurrentdb_port=0", *arguments]
            with subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as node:
                try:
                    if _wait_until_ready(node, port, log):
                        yield f"reckon://127.0.0.1:{port}"
                        return
                finally:
                    node.kill()
            if "in use" not in (logged := log.read_text(errors="replace")):
                break
    raise ReckonError(f"{program} has ended, or is not ready after {limits.NODE_START_TIMEOUT_S:g} s:\n{logged}")


def _wait_until_ready(node: subprocess.Popen[bytes], port: int, log: Path) -> bool:
    deadline_s = time.monotonic() + limits.NODE_START_TIMEOUT_S
    while node.poll() is None and time.monotonic() < deadline_s:
        # Before this line, the port can belong to another process.
        if b"the node has started" in log.read_bytes():
            http = HTTPConnection("127.0.0.1", port + 2, timeout=limits.ATTEMPT_TIMEOUT_FIRST_S)
            with closing(http), suppress(OSError):
                http.request("GET", "/readyz")
                if http.getresponse().status == 200:
                    return True
        time.sleep(limits.NODE_POLL_S)
    return False
