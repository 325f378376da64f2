"""A map of limited size that threads can share."""

import threading
from collections import OrderedDict


class BoundedMap[K, V]:
    """Keeps the entries that were set last."""

    def __init__(self, size_max: int) -> None:
        self._size_max = size_max
        self._entries: OrderedDict[K, V] = OrderedDict()
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, key: K) -> V | None:
        with self._lock:
            return self._entries.get(key)

    def take(self, key: K) -> V | None:
        with self._lock:
            return self._entries.pop(key, None)

    def set(self, key: K, value: V) -> None:
        with self._lock:
            self._entries[key] = value
            self._entries.move_to_end(key)
            if len(self._entries) > self._size_max:
                self._entries.popitem(last=False)
