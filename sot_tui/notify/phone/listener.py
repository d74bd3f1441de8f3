"""Subscribes to the ntfy topic on which taps on a push's answer buttons arrive.

A single thread keeps one connection open and waits on it. The text of a connection error is never shown as it is.
"""

import http.client
import json
import re
import socket
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from threading import Event, Thread
from time import monotonic
from urllib.parse import urlsplit

from sot_tui.notify import sender
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.rate_limit import RateLimitPause
lazy from sot_tui.notify.settings import PushTarget

SILENCE_SECS = 130.0
"""ntfy sends a keepalive every 45 seconds; after this long without one the connection is dead."""
PAUSES = (0.5, 1.0, 2.0, 5.0, 5.0, 10.0, 30.0)
LINE_BYTES = 1 << 15
_CONNECTION_ERRORS = (OSError, ValueError, http.client.HTTPException)


class PhoneTapListener(Thread):
    """A thread that streams button taps from the answer topic, and reconnects with backoff.

    It calls `on_message` with each message's id and code. It calls `on_status` with an error message when the
    connection is lost, and with "" when it is restored.
    """

    def __init__(
        self, topic: PushTarget, on_message: Callable[[str, str], object], on_status: Callable[[str], object]
    ) -> None:
        super().__init__(name="sot-answers", daemon=True)
        self._topic = topic
        self._on_message = on_message
        self._on_status = on_status
        self._since = "all"
        self._last_error = ""
        self._stopped = Event()
        self._socket: socket.socket | None = None

    def stop(self) -> None:
        """Close the connection and end the thread."""
        self._stopped.set()
        if self._socket:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def run(self) -> None:
        """Listen until stopped. Each new connection resumes after the last message received."""
        tries = 0
        pause = 0.0
        limit = RateLimitPause()
        with suppress(RuntimeError):  # the event loop that receives the callbacks has closed
            while not self._stopped.wait(pause):
                started_at = monotonic()
                outcome = self._listen_for_taps()
                if outcome.delivered:
                    # A connection that ends again at once must not reset the backoff entirely.
                    has_lasted = monotonic() - started_at > PAUSES[-1]
                    tries = 0 if has_lasted else min(tries, 3)
                    limit = RateLimitPause()
                else:
                    self._report_status(outcome.failure_description)
                if outcome.status == http.client.TOO_MANY_REQUESTS:
                    limit = limit.extend_after_http_429(monotonic(), "")
                pause = max(PAUSES[tries], limit.seconds_left(monotonic()))
                tries = min(tries + 1, len(PAUSES) - 1)

    def _listen_for_taps(self) -> PushSendResult:
        """Read the topic until the connection ends, and return whether the subscription was accepted."""
        status = 0
        try:
            with _subscribe_to_ntfy_topic(self._topic, f"since={self._since}") as (self._socket, stream):
                status = stream.status
                if status == http.client.OK:
                    self._report_status("")
                    self._socket.settimeout(SILENCE_SECS)
                    while not self._stopped.is_set() and (line := stream.readline(LINE_BYTES)):
                        self._handle_ntfy_stream_line(line)
        except _CONNECTION_ERRORS as error:
            return PushSendResult(
                status == http.client.OK, status, connection_error=sender.describe_connection_error(error)
            )
        return PushSendResult(status == http.client.OK, status)

    def _report_status(self, error: str) -> None:
        if error != self._last_error:
            self._last_error = error
            self._on_status(error)

    def _handle_ntfy_stream_line(self, line: bytes) -> None:
        with suppress(ValueError, RecursionError):
            match json.loads(line):
                case {"event": "message", "id": str(message_id), "message": str(code)}:
                    # The id is untrusted, and goes into the URL of the next connection.
                    if re.fullmatch(r"(?a)[\w-]{1,64}", message_id):
                        self._since = message_id
                        self._on_message(message_id, code)


def check_topic_is_readable(topic: PushTarget) -> PushSendResult:
    """Check with one HTTP request that an ntfy topic can be read."""
    try:
        with _subscribe_to_ntfy_topic(topic, "poll=1") as (_, response):
            return PushSendResult(response.status == http.client.OK, response.status)
    except _CONNECTION_ERRORS as error:
        return PushSendResult(delivered=False, connection_error=sender.describe_connection_error(error))


@contextmanager
def _subscribe_to_ntfy_topic(topic: PushTarget, query: str) -> Iterator[tuple[socket.socket, http.client.HTTPResponse]]:
    parts = urlsplit(topic.url)
    url = parts._replace(path=f"{parts.path}/json", query=f"{query}&{parts.query}".rstrip("&")).geturl()
    connection, path, headers = sender.prepare_ntfy_connection(topic._replace(url=url))
    with closing(connection):
        connection.request("GET", path, headers=headers)
        sock = connection.sock
        with connection.getresponse() as response:
            yield sock, response
