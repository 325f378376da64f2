"""Which upcasts a state was folded with."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from reckon.v1.streams_pb2 import UpcastRevision

Revisions = dict[str, str | None]
"""By event type. Empty text: its events were not converted. None: unknown."""

ALL_TYPES = "$all"
"""Stands for the types of a state that `decide` has not folded."""


class MismatchError(Exception):
    """A snapshot has another state than its events would give."""


class UncheckedError(MismatchError):
    """It may have another state."""


@dataclass
class ReadRevisions:
    """The revisions of one read."""

    upcast: bool
    # A continued read has met other upcasts.
    has_changed: bool = False
    _reported: dict[str, str] = field(default_factory=dict)
    _registered_at_us: dict[str, int] = field(default_factory=dict)

    def report(self, revisions: Iterable[UpcastRevision]) -> None:
        for it in revisions:
            self.has_changed |= self._reported.setdefault(it.event_type, it.revision) != it.revision
            self._registered_at_us[it.event_type] = it.registered_at_us

    def get(self, event_type: str) -> str | None:
        return self._reported.get(event_type) if self.upcast else ""

    def compare(self, saved: Revisions, saved_at_us: int | None) -> str | None:
        """Raises if a snapshot was folded with other upcasts. Returns the cause if that is unknown.

        With `saved_at_us`, unknown revisions do not match an upcast that is newer.
        """
        doubt = None
        for event_type, revision in saved.items():
            current = self.get(event_type)
            if current is None:
                doubt = "nodes before version 0.2.5 do not report their upcasts"
            elif current != revision and (revision is None or event_type == ALL_TYPES):
                if saved_at_us is not None and self._registered_at_us.get(event_type, 0) > saved_at_us:
                    raise MismatchError("it does not record its upcasts, and is older than the newest one")
                doubt = "it does not record the upcasts that it was folded with; snapshot_every does"
            elif current != revision:
                raise MismatchError(f"it was folded with other upcasts of {event_type}")
        return doubt

    def select(self, types: Iterable[str], saved: Revisions) -> Revisions:
        """Returns the revisions of a state that continues a snapshot with events of these types."""
        selected = {**dict.fromkeys(types), **saved}
        return {name: known if (it := self.get(name)) is None else it for name, known in selected.items()}
