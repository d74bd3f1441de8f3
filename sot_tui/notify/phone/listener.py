"""The one outgoing connection on which taps arrive. Its thread sleeps in a read, and no error's text leaves it."""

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
    """Calls `heard` with a message's id and code, and `stands` when it loses the topic (why) or has it again ("")."""

    def __init__(self, topic: Target, heard: Callable[[str, str], object], stands: Callable[[str], object]) -> None:
        super().__init__(name="sot-answers", daemon=True)
        self._topic, self._heard, self._stands = topic, heard, stands
        self._since, self._fault, self._over = "all", "", Event()
        self._socket: socket.socket | None = None

    def stop(self) -> None:
        """Hang up."""
        self._over.set()
        if self._socket:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def run(self) -> None:
        """Listen until stopped; each new connection goes on behind the last message."""
        tries, pause, limit = 0, 0.0, Pause()
        with suppress(RuntimeError):  # the loop that it reports to has ended
            while not self._over.wait(pause):
                began, outcome = monotonic(), self._listen()
                if outcome.delivered:
                    tries, limit = 0 if monotonic() - began > PAUSES[-1] else min(tries, 3), Pause()
                else:
                    self._say(outcome.failure)
                if outcome.status == http.client.TOO_MANY_REQUESTS:
                    limit = limit.after_refusal(monotonic(), "")
                pause, tries = max(PAUSES[tries], limit.left(monotonic())), min(tries + 1, len(PAUSES) - 1)

    def _listen(self) -> Sent:
        """Read the topic until the connection ends; return how the subscription went."""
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

    def _say(self, fault: str) -> None:
        if fault != self._fault:
            self._fault = fault
            self._stands(fault)

    def _take(self, line: bytes) -> None:
        with suppress(ValueError, RecursionError):
            match json.loads(line):
                case {"event": "message", "id": str(name), "message": str(code)} if re.fullmatch(
                    r"(?a)[\w-]{1,64}", name
                ):
                    self._since = name
                    self._heard(name, code)


def probe(topic: Target) -> Sent:
    """Try once to read a topic."""
    try:
        with _subscribed(topic, "poll=1") as (_, answer):
            return Sent(answer.status == http.client.OK, answer.status)
    except _FAULTS as error:
        return Sent(delivered=False, tls_fault=sender.tls_fault(error))


@contextmanager
def _subscribed(topic: Target, query: str) -> Iterator[tuple[socket.socket, http.client.HTTPResponse]]:
    parts = urlsplit(topic.url)
    url = parts._replace(path=f"{parts.path}/json", query=f"{query}&{parts.query}".rstrip("&")).geturl()
    connection, path, headers = sender.route(topic._replace(url=url))
    with closing(connection):
        connection.request("GET", path, headers=headers)
        line = connection.sock
        with connection.getresponse() as answer:
            yield line, answer
