"""Events for recorders, and short forms of their answers."""

from functools import partial

from eventsourcing.persistence import StoredEvent

SKIP = {"RECKON_SKIP_MISSING_NOTIFICATIONS": "yes"}


def make_events(originator_id, *versions, topic="Changed"):
    return [StoredEvent(originator_id, version, topic, b'{"version": %d}' % version) for version in versions]


def list_versions(events):
    return [event.originator_version for event in events]


def list_ids(notifications):
    return [notification.id for notification in notifications]


def pull(recorder, after=None, limit=100, **options):
    return recorder.select_notifications(after, limit, inclusive_of_start=False, **options)


def take(subscription, count):
    with subscription:
        return [next(subscription) for _ in range(count)]


def count_reads(monkeypatch, client):
    """Returns a list that gets an entry for each further read of the client."""
    reads = []

    def read(method, *arguments, **options):
        reads.append(arguments)
        return method(*arguments, **options)

    for name in ("read", "read_all"):
        monkeypatch.setattr(client, name, partial(read, getattr(client, name)))
    return reads
