"""Tests that a benchmark removes its own folder and servers, and nothing else: python3 node/bench/test_stores.py"""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import stores
from foreign_files import ForeignFiles

HERE = Path(__file__).resolve().parent
# Leaves a file and a running server to the cleanup.
BENCHMARK = """
import argparse, signal, stores
for number in stores.STOP_SIGNALS:
    signal.signal(number, signal.SIG_DFL)
parser = argparse.ArgumentParser()
stores.add_arguments(parser)
options = parser.parse_args()
stores.prepare(options)
(options.data / "events.jsonl").write_text("")
print(stores.Servers(options.data / "reckon").__enter__().start("n0", "sleep", 60).pid)
"""


class FolderTest(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.programs = Path(scratch.name)
        for name in ("reckon", "reckon-node"):
            (self.programs / name).touch(0o755)
        self.data = ForeignFiles(self.programs / "data")

    def check_ending(self, ending: str, code: int) -> None:
        command = [
            sys.executable,
            "-c",
            BENCHMARK + ending,
            f"--programs={self.programs}",
            f"--data={self.data.folder}",
        ]
        done = subprocess.run(command, cwd=HERE, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertEqual(self.data.list_damaged(), [])
        self.assertEqual(self.data.list_added(), [])
        self.assertRaises(ProcessLookupError, os.kill, int(done.stdout), 0)

    def test_success_leaves_only_foreign_files(self) -> None:
        self.check_ending("", 0)

    def test_failure_leaves_only_foreign_files(self) -> None:
        self.check_ending("raise RuntimeError", 1)

    def test_signal_leaves_only_foreign_files(self) -> None:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            with self.subTest(number.name):
                self.check_ending(f"signal.raise_signal(signal.{number.name})", 128 + number)

    def test_servers_refuse_an_existing_folder(self) -> None:
        with self.assertRaises(FileExistsError), stores.Servers(self.data.folder / "reckon"):
            pass
        self.assertEqual(self.data.list_damaged(), [])

    def test_file_as_folder_is_refused(self) -> None:
        with self.assertRaisesRegex(SystemExit, "cannot create a folder in .*notes.txt"):
            stores.create_folder(self.data.folder / "notes.txt", "run")

    def test_port_of_another_server_is_refused(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as other, self.assertRaisesRegex(SystemExit, "needs port"):
            stores.require_free_ports(other.getsockname()[1])

    def test_each_benchmark_gets_a_new_folder(self) -> None:
        for path in HERE.iterdir():
            if path.is_file() and os.access(path, os.X_OK) and "stores.add_arguments(" in path.read_text():
                self.assertTrue("stores.prepare(options)" in path.read_text(), path)


if __name__ == "__main__":
    unittest.main()
