"""`consumer.py reckon|kurrentdb ADDRESS EVENTS`: consumes a stream by a new subscription, with the client's defaults.

Prints the seconds and the processor seconds until the last event is handled. An event out of order ends it.
"""

import sys
import threading
import time
import uuid

STREAM = "bench-0"


class Tally:
    def __init__(self, events: int) -> None:
        self.events, self.handled, self.done = events, 0, threading.Event()
        self.started, self.used = time.monotonic(), time.process_time()

    def count(self, version: int) -> None:
        if version != self.handled:
            self.done.set()
            sys.exit(f"received version {version}, expected {self.handled}")
        self.handled += 1
        if self.handled == self.events:
            print([time.monotonic() - self.started, time.process_time() - self.used])
            self.done.set()


def consume_with_reckon(address: str, name: str, events: int) -> None:
    import reckon  # type: ignore[import-not-found]

    with reckon.connect(f"reckon://{address}") as store:
        store.create_subscription(name, stream=STREAM)
        tally = Tally(events)
        store.consume(name, lambda event: tally.count(event.version), stop=tally.done)


def consume_with_kurrentdb(address: str, name: str, events: int) -> None:
    import kurrentdbclient  # type: ignore[import-not-found]

    with kurrentdbclient.KurrentDBClient(f"kurrentdb://{address}?tls=false") as store:
        store.create_subscription_to_stream(name, STREAM)
        tally = Tally(events)
        with store.read_subscription_to_stream(name, STREAM) as consumer:
            while not tally.done.is_set():
                event = next(consumer)
                tally.count(event.stream_position)
                consumer.ack(event)


consume = {"reckon": consume_with_reckon, "kurrentdb": consume_with_kurrentdb}[sys.argv[1]]
consume(sys.argv[2], f"bench-{uuid.uuid4().hex}", int(sys.argv[3]))
