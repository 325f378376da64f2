"""The parts that all recorders of an application share, and their atomic append."""

from collections.abc import Sequence
from dataclasses import replace

from eventsourcing.persistence import IntegrityError, StoredEvent, Tracking

import reckon

from ._aggregates import Aggregates
from ._connection import Connection
from ._history import History
from ._layout import ORIGINATOR_VERSION, Layout, Offset, build_event
from ._numbering import Numbering
from ._sequence import ApplicationSequence, LossPolicy
from ._tracking import TrackingStreams


class Storage:
    """The streams of one application in a store. Threads can share it."""

    def __init__(self, client: Connection, layout: Layout, losses: LossPolicy) -> None:
        self.client = client
        self.layout = layout
        self.losses = losses
        self.numbering = Numbering(client, layout)
        self.history = History(client, layout, self.numbering)
        self.sequence = ApplicationSequence(client, self.numbering, self.history)
        self.aggregates = Aggregates(client, layout)
        self.tracking = TrackingStreams(client, layout)

    def insert(self, stored_events: Sequence[StoredEvent], tracking: Tracking | None) -> list[int]:
        """Appends events and tracking atomically, and returns the notification id of each event."""
        if not stored_events and tracking is None:
            return []
        groups = self._group(stored_events)
        if groups:
            offset, appended = self.numbering.append(
                lambda offset, history: (offset, self._append(groups, offset, history, tracking))
            )
        else:
            self.numbering.require_finished_move()
            # A tracking record has no id, so it fits any history.
            offset = Offset(0, 0)
            appended = self._append(groups, offset, None, tracking)

        if tracking:
            self.tracking.remember(tracking, appended)
        # The events of one stream have consecutive positions, in the order of the request.
        ids = {}
        position = appended.first_position
        for stream, events in groups.items():
            self.aggregates.remember_base(stream, events[-1].originator_version, appended.versions[stream])
            for event in events:
                ids[id(event)] = offset.compute_id(position)
                position += 1
        return [ids[id(event)] for event in stored_events]

    def _group(self, stored_events: Sequence[StoredEvent]) -> dict[str, list[StoredEvent]]:
        groups: dict[str, list[StoredEvent]] = {}
        for event in stored_events:
            stream = self.layout.name_stream(event.originator_id)
            group = groups.setdefault(stream, [])
            if group and event.originator_version != group[-1].originator_version + 1:
                raise IntegrityError(
                    f"the version {event.originator_version} cannot follow {group[-1].originator_version} in the "
                    f"stream {stream}: versions must be consecutive"
                )
            group.append(event)
        return groups

    def _append(
        self, groups: dict[str, list[StoredEvent]], offset: Offset, history: int | None, tracking: Tracking | None
    ) -> reckon.Appended:
        """The client repeats a call with the same event ids. This loop repeats only appends that were refused."""
        parts = {stream: self._build_append(stream, events, offset) for stream, events in groups.items()}
        # Only a read can tell whether the version 1 begins a stream or continues it.
        guessed = {stream for stream, events in groups.items() if Aggregates.may_create(events[0].originator_version)}
        tracked = [self.tracking.build_append(tracking)] if tracking else []
        while True:
            try:
                return self.client.append_to_history(history, [*parts.values(), *tracked])
            except reckon.WrongExpectedVersionError as conflict:
                stream = conflict.stream
                if tracking and stream == tracked[0].stream:
                    # Each repetition means that another process has tracked a lower id.
                    tracked = [self.tracking.build_append(tracking, reload=True)]
                    continue
                if stream not in groups:
                    raise
                first_version = groups[stream][0].originator_version
                if stream in guessed:
                    guessed.remove(stream)
                    expect = self.aggregates.load_expectation(stream, first_version)
                    if expect != parts[stream].expect:
                        parts[stream] = replace(parts[stream], expect=expect)
                        continue
                raise IntegrityError(
                    f"the version {first_version} is not the next one of the stream {stream}"
                ) from conflict

    def _build_append(self, stream: str, events: list[StoredEvent], offset: Offset) -> reckon.StreamAppend:
        new_events = [
            build_event(it.topic, it.state, {ORIGINATOR_VERSION: it.originator_version} | offset.build_metadata())
            for it in events
        ]
        expect = self.aggregates.guess_expectation(stream, events[0].originator_version)
        return reckon.StreamAppend(stream, new_events, expect)
