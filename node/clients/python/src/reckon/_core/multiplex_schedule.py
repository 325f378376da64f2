"""Decides when a client opens a multiplexed call."""

from . import limits


class MultiplexSchedule:
    def __init__(self) -> None:
        self._period_end_s = float("-inf")
        self._requests = 0
        self._paused_until_s = float("-inf")
        self._pause_s = 0.0

    def count_request(self, now_s: float) -> bool:
        """Counts a short request, and returns whether a new call is due."""
        if now_s >= self._period_end_s:
            self._period_end_s = now_s + limits.MULTIPLEX_PERIOD_S
            self._requests = 0
        self._requests += 1
        return self._requests == limits.MULTIPLEX_REQUESTS_MIN and not self.is_paused(now_s)

    def is_paused(self, now_s: float) -> bool:
        return now_s < self._paused_until_s

    def record_failure(self, now_s: float) -> None:
        """A call was refused, has broken, or has not answered in time."""
        if not self.is_paused(now_s):
            doubled_s = max(2 * self._pause_s, limits.MULTIPLEX_PAUSE_FIRST_S)
            self._pause_s = min(doubled_s, limits.MULTIPLEX_PAUSE_MAX_S)
            self._paused_until_s = now_s + self._pause_s

    def record_success(self, now_s: float) -> None:
        """A call has answered all its items."""
        if not self.is_paused(now_s):
            self._pause_s = 0.0
