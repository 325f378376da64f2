"""What a client remembers of its latest decisions."""

import threading
from collections.abc import Callable

from . import limits
from .bounded_map import BoundedMap
from .events import Snapshot
from .revisions import ALL_TYPES, Revisions


class RecentFolds:
    def __init__(self) -> None:
        # By stream and schema version.
        self.conversions = BoundedMap[tuple[str, int], Callable[[Snapshot], object]](limits.CONVERSIONS_REMEMBERED)
        # By stream, version and time of the save. True: the snapshot equals its events. False: they are missing.
        self.verified = BoundedMap[tuple[str, int, int], bool](limits.VERIFIED_SNAPSHOTS_REMEMBERED)
        # By stream and version. True: the state of a decision has lacked removed or erased events.
        self.incomplete = BoundedMap[tuple[str, int], bool](limits.FOLDS_REMEMBERED)
        self._folds = BoundedMap[tuple[str, int, bool], Revisions](limits.FOLDS_REMEMBERED)
        self._lock = threading.Lock()

    def add(self, stream: str, version: int, revisions: Revisions, *, is_appended: bool = False) -> None:
        """`is_appended`: the version includes new events, which the application may fold itself."""
        key = (stream, version, is_appended)
        with self._lock:
            merged = dict(self._folds.get(key) or {})
            for name, revision in revisions.items():
                # The application may save the state of either decision.
                merged[name] = revision if merged.get(name, revision) == revision else None
            self._folds.set(key, merged)

    def forget_revisions(self, stream: str, version: int) -> None:
        """The application has loaded the snapshot with this version, and may save it again in another form."""
        for is_appended in (False, True):
            if known := self._folds.get((stream, version, is_appended)):
                self.add(stream, version, dict.fromkeys(known), is_appended=is_appended)

    def find(self, stream: str, version: int) -> Revisions:
        if self.incomplete.get((stream, version)):
            return {ALL_TYPES: None}
        return self._folds.get((stream, version, False)) or self._folds.get((stream, version, True)) or {ALL_TYPES: ""}
