"""The progress of a follower: one stream for each upstream application, whose last event counts."""

from dataclasses import dataclass

from eventsourcing.persistence import DataError, IntegrityError, Tracking

import reckon

from ._connection import ignore_removals
from ._layout import NOTIFICATION_ID, TRACKED, Layout, read_notification_id


@dataclass(frozen=True)
class _Progress:
    """The last event of a tracking stream. Without one, `version` is -1."""

    version: int
    notification_id: int | None

    def includes(self, tracking: Tracking) -> bool:
        return self.notification_id is not None and self.notification_id >= tracking.notification_id


class TrackingStreams:
    """Threads can share it. Remembered progress may be stale, which the expectation of an append detects."""

    def __init__(self, client: reckon.Client, layout: Layout) -> None:
        self._client = client
        self._layout = layout
        self._known: dict[str, _Progress] = {}

    def load_max_id(self, upstream: str) -> int | None:
        return self._load(upstream).notification_id

    def build_append(self, tracking: Tracking, *, reload: bool = False) -> reckon.StreamAppend:
        """Raises `IntegrityError` if this notification or a later one is processed."""
        upstream = tracking.application_name
        progress = self._known.get(upstream)
        if reload or progress is None or progress.includes(tracking):
            progress = self._load(upstream)
        if progress.includes(tracking):
            raise IntegrityError(
                f"cannot track the notification {tracking.notification_id} of {upstream!r}, "
                f"because {progress.notification_id} is already processed"
            )
        event = reckon.NewEvent(TRACKED, {NOTIFICATION_ID: tracking.notification_id})
        return reckon.StreamAppend(self._layout.name_tracking_stream(upstream), [event], progress.version)

    def remember(self, tracking: Tracking, appended: reckon.Appended) -> None:
        version = appended.versions[self._layout.name_tracking_stream(tracking.application_name)]
        self._known[tracking.application_name] = _Progress(version, tracking.notification_id)

    def _load(self, upstream: str) -> _Progress:
        stream = self._layout.name_tracking_stream(upstream)
        try:
            events = list(self._client.read(stream, backward=True, limit=1, on_incomplete=ignore_removals))
        except reckon.NotFoundError:
            progress = _Progress(-1, None)
        else:
            if not events:
                raise DataError(f"the last event of {stream} is removed; delete the stream to process all events again")
            progress = _Progress(events[0].version, read_notification_id(events[0], TRACKED))
        self._known[upstream] = progress
        return progress
