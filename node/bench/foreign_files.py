"""A user's files, for the checks that a benchmark leaves a folder as it was."""

from pathlib import Path

# All but the first have names that benchmarks use in their own folders.
NAMES = [
    "notes.txt",
    *("fdatasync", "events.jsonl", "faults.so", "leader.svg", "master-keys/key-1", "outage-logs/pause-leader/n0.log"),
    *(f"{folder}/notes.txt" for folder in ("reckon", "etcd", "tephra", "umadb", "nats", "clients", "load", "run")),
    *(f"{side}/reckon/n0.log" for side in ("baseline", "without", "small", "large", "aged", "plain")),
]


class ForeignFiles:
    """Fills a new folder, and reports its later changes."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        for name in NAMES:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(name)
        self.original = self.read_contents()

    def list_damaged(self) -> list[Path]:
        """The paths that were removed or overwritten."""
        return sorted(path for path, _ in self.original.items() - self.read_contents().items())

    def list_added(self) -> list[Path]:
        return sorted(set(self.folder.rglob("*")) - self.original.keys())

    def read_contents(self) -> dict[Path, bytes | None]:
        return {path: path.read_bytes() if path.is_file() else None for path in self.folder.rglob("*")}
