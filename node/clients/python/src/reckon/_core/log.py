"""The logger of the package."""

import logging
import time

from . import limits

log = logging.getLogger("reckon")
_due_s: dict[str, float] = {}


def warn_throttled(problem: str, example: str) -> None:
    """Logs a problem that can occur for each event or call."""
    if (now_s := time.monotonic()) >= _due_s.get(problem, now_s):
        if len(_due_s) >= limits.WARNINGS_REMEMBERED:
            _due_s.clear()
        _due_s[problem] = now_s + limits.WARNING_INTERVAL_S
        log.warning("%s (%s)", problem, example)
