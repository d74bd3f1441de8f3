"""A fake ntfy server that records each request and replies with scripted status codes."""

from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Lock, Thread
from typing import NamedTuple


class ReceivedRequest(NamedTuple):
    path: str
    headers: dict[str, str]
    body: str


class ScriptedNtfy:
    """The server's state. It replies with the codes in `script`, then with 200.

    In `script`, 0 closes the connection without a reply, and -1 leaves the request hanging.
    """

    def __init__(self) -> None:
        self.script: list[int] = []
        self.headers: dict[str, str] = {}
        self.requests: list[ReceivedRequest] = []
        self.lock = Lock()
        self.replies_allowed = Event()
        """Clear this to hold back replies."""
        self.replies_allowed.set()
        self.shutting_down = Event()
        self.url = ""

    @property
    def bodies(self) -> list[str]:
        return [request.body for request in self.requests]


@contextmanager
def serving() -> Iterator[ScriptedNtfy]:
    """Run the server on a free loopback port."""
    topic = ScriptedNtfy()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", "0"))).decode()
            headers = {name.lower(): value.encode("latin-1").decode() for name, value in self.headers.items()}
            with topic.lock:
                topic.requests.append(ReceivedRequest(self.path, headers, body))
                status = topic.script.pop(0) if topic.script else 200
            topic.replies_allowed.wait(60)
            if status == -1:
                topic.shutting_down.wait(60)
            if status <= 0:
                self.close_connection = True
                return
            self.send_response(status)
            for name, value in topic.headers.items():
                self.send_header(name, value)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002  (the base class's name)
            pass

    class Server(ThreadingHTTPServer):
        daemon_threads = True
        request_queue_size = 256  # room for fifty simultaneous clients, without TCP retries

    server = Server(("127.0.0.1", 0), Handler)
    topic.url = f"http://127.0.0.1:{server.server_address[1]}/topic"
    thread = Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield topic
    finally:
        topic.replies_allowed.set()
        topic.shutting_down.set()
        server.shutdown()
        server.server_close()
        thread.join()
