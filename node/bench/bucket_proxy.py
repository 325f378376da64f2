"""A proxy before an S3 server on loopback. It records the requests of nodes, and can delay them."""

import http.client
import os
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# Object stores charge the first two kinds about twelve times as much as a read.
KINDS = ("listings", "writes", "reads")
# The name of an increment ends with its position, the time of its last event, and a digest.
POSITION_IN_NAME = -3


@dataclass(frozen=True)
class Request:
    """A request that the server has answered at this time of the monotonic clock."""

    method: str
    path: str
    status: int
    answered_at: float

    @property
    def kind(self) -> str:
        if "list-type=" in self.path:
            return "listings"
        return "reads" if self.method in ("GET", "HEAD") else "writes"

    def uploads(self, position: int) -> bool:
        """Whether it has stored an increment that covers the position."""
        is_increment = self.method == "PUT" and self.status == http.client.OK and "/increments/" in self.path
        return is_increment and int(self.path.split("-")[POSITION_IN_NAME]) > position


class Proxy(ThreadingHTTPServer):
    def __init__(self, port: int, server_port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.target_port = server_port
        self.delay_seconds = 0.0
        self.answered: list[Request] = []

    def time_of_upload(self, position: int) -> float | None:
        return next((request.answered_at for request in self.answered if request.uploads(position)), None)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        # The benchmark kills nodes and the server in the middle of requests.
        with suppress(ConnectionError):
            super().handle()

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(self.server.delay_seconds)
        with closing(http.client.HTTPConnection("127.0.0.1", self.server.target_port)) as connection:
            # With the original `Host`, which is signed.
            connection.request(self.command, self.path, body, dict(self.headers))
            answer = connection.getresponse()
            contents = answer.read()
        self.server.answered.append(Request(self.command, self.path, answer.status, time.monotonic()))
        self.send_response_only(answer.status)
        for name, value in answer.getheaders():
            if name.lower() != "transfer-encoding":
                self.send_header(name, value)
        if answer.getheader("Content-Length") is None:
            self.send_header("Content-Length", str(len(contents)))
        self.end_headers()
        self.wfile.write(contents)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward


@contextmanager
def start(port: int, server_port: int) -> Iterator[Proxy]:
    """The nodes that start inside the `with` block use the proxy."""
    direct = os.environ["AWS_ENDPOINT"]
    with Proxy(port, server_port) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        os.environ["AWS_ENDPOINT"] = f"http://127.0.0.1:{port}"
        try:
            yield proxy
        finally:
            os.environ["AWS_ENDPOINT"] = direct
            proxy.shutdown()
