"""A persistence module for the library `eventsourcing`. `PERSISTENCE_MODULE=reckon.eventsourcing` selects it."""

from ._dcb import ReckonDCBRecorder
from ._factories import DCBFactory, Factory
from ._recorders import (
    ReckonAggregateRecorder,
    ReckonApplicationRecorder,
    ReckonProcessRecorder,
    ReckonTrackingRecorder,
)
from ._snapshots import ReckonSnapshotRecorder

__all__ = [
    "DCBFactory",
    "Factory",
    "ReckonAggregateRecorder",
    "ReckonApplicationRecorder",
    "ReckonDCBRecorder",
    "ReckonProcessRecorder",
    "ReckonSnapshotRecorder",
    "ReckonTrackingRecorder",
]
