"""Replaces the package kurrentdbclient in tests. Returns the answers in recorded.jsonl, and opens no connection.

The file has what kurrentdbclient 1.3.5 returned for a simulated gRPC server. It is not from a real KurrentDB server.
"""

import contextlib, datetime, json, pathlib, types, uuid

from . import exceptions

LINES = pathlib.Path(__file__).with_name("recorded.jsonl").read_text().splitlines()
ANSWERS = [json.loads(line) for line in LINES]


def read(name):
    for answer in ANSWERS:
        if answer["read"] != name:
            continue
        if "error" in answer:
            raise getattr(exceptions, answer["error"])()
        event = types.SimpleNamespace(**answer["event"])
        event.id = uuid.UUID(event.id)
        event.data, event.metadata = event.data.encode("latin-1"), event.metadata.encode("latin-1")
        event.recorded_at = datetime.datetime.fromisoformat(event.recorded_at)
        yield event


class KurrentDBClient(contextlib.nullcontext):
    def __init__(self, uri):
        super().__init__(self)

    def read_all(self, *, commit_position, filter_exclude):
        start = (commit_position or 0,) * 2
        return (event for event in read("$all") if (event.commit_position, event.prepare_position) >= start)

    def get_stream(self, stream_name, *, limit):
        return tuple(read(stream_name))[:limit]
