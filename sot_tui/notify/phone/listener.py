"""Subscribes to the ntfy topic on which button taps arrive.

One thread blocks on one outgoing connection. Raw error texts are never passed on.
"""

from __future__ import annotations

import http.client
import json
import re
import socket
from contextlib import closing, contextmanager, suppress
from threading import Event, Thread
from time import monotonic
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from sot_tui.notify import sender
from sot_tui.notify.decision_log import Sent
from sot_tui.notify.rate_limit import Pause

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from sot_tui.notify.settings import Target

SILENCE_SECS = 130.0
"""ntfy sends a keepalive every 45 seconds; after this long without one the connection is dead."""
PAUSES = (0.5, 1.0, 2.0, 5.0, 5.0, 10.0, 30.0)
LINE_BYTES = 1 << 15
_FAULTS = (OSError, ValueError, http.client.HTTPException)


class Listener(Thread):
    """A thread that streams button taps from the answer topic, and reconnects with backoff.

    It calls `on_message` with each message's id and code. It calls `on_status` with an error message when the
    connection is lost, and with "" when it is restored.
    """

    def __init__(
        self, topic: Target, on_message: Callable[[str, str], object], on_status: Callable[[str], object]
    ) -> None:
        super().__init__(name="sot-answers", daemon=True)
        self._topic, self._heard, self._stands = topic, on_message, on_status
        self._since, self._fault, self._over = "all", "", Event()
        self._socket: socket.socket | None = None

    def stop(self) -> None:
        """Close the connection and end the thread."""
        self._over.set()
        if self._socket:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def run(self) -> None:
        """Listen until stopped. Each new connection resumes after the last message received."""
        tries, pause, limit = 0, 0.0, Pause()
        with suppress(RuntimeError):  # the event loop that receives the callbacks has closed
            while not self._over.wait(pause):
                started_at, outcome = monotonic(), self._listen()
                if outcome.delivered:
                    tries, limit = 0 if monotonic() - started_at > PAUSES[-1] else min(tries, 3), Pause()
                else:
                    self._say(outcome.failure)
                if outcome.status == http.client.TOO_MANY_REQUESTS:
                    limit = limit.after_refusal(monotonic(), "")
                pause, tries = max(PAUSES[tries], limit.left(monotonic())), min(tries + 1, len(PAUSES) - 1)

    def _listen(self) -> Sent:
        """Read the topic until the connection ends, and return whether the subscription was accepted."""
        status = 0
        try:
            with _subscribed(self._topic, f"since={self._since}") as (self._socket, stream):
                if (status := stream.status) == http.client.OK:
                    self._say("")
                    self._socket.settimeout(SILENCE_SECS)
                    while not self._over.is_set() and (line := stream.readline(LINE_BYTES)):
                        self._take(line)
        except _FAULTS as error:
            return Sent(status == http.client.OK, status, tls_fault=sender.tls_fault(error))
        return Sent(status == http.client.OK, status)

    def _say(self, error: str) -> None:
        if error != self._fault:
            self._fault = error
            self._stands(error)

    def _take(self, line: bytes) -> None:
        with suppress(ValueError, RecursionError):
            match json.loads(line):
                case {"event": "message", "id": str(name), "message": str(code)} if re.fullmatch(
                    r"(?a)[\w-]{1,64}", name
                ):
                    self._since = name
                    self._heard(name, code)


def probe(topic: Target) -> Sent:
    """Check with one request that a topic can be read."""
    try:
        with _subscribed(topic, "poll=1") as (_, response):
            return Sent(response.status == http.client.OK, response.status)
    except _FAULTS as error:
        return Sent(delivered=False, tls_fault=sender.tls_fault(error))


@contextmanager
def _subscribed(topic: Target, query: str) -> Iterator[tuple[socket.socket, http.client.HTTPResponse]]:
    parts = urlsplit(topic.url)
    url = parts._replace(path=f"{parts.path}/json", query=f"{query}&{parts.query}".rstrip("&")).geturl()
    connection, path, headers = sender.route(topic._replace(url=url))
    with closing(connection):
        connection.request("GET", path, headers=headers)
        sock = connection.sock
        with connection.getresponse() as response:
            yield sock, response
