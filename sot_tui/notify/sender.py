"""One push to a topic by HTTP, bounded in everything: attempts, time, and what is said of a failure.

Retries are limited (NFA-08). A transport error or a server's own fault is tried once more; any other refusal fails at
once. No redirect is followed, so a token goes to no one else. A failure is named in fixed words: neither the address
nor an error's text, which may hold it, ever leaves this module.
"""

from __future__ import annotations

import http.client
import os
import ssl
from base64 import b64encode
from contextlib import suppress
from threading import Lock, Thread
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import SplitResult, unquote, urlsplit

from sot_tui.base.clock import SystemClock
from sot_tui.notify.decide import BLOCKED, DONE, WARNING
from sot_tui.notify.decision_log import NOT_AUTHORISED, Sent
from sot_tui.notify.proxies import proxy_for
from sot_tui.notify.rate_limit import Pause, PauseFile

if TYPE_CHECKING:
    from sot_tui.base.clock import Clock
    from sot_tui.comm.home import Home
    from sot_tui.notify.decide import Notice
    from sot_tui.notify.settings import Target

ATTEMPT_SECS = 5.0
"""One attempt as a whole, from the look-up of the name to the status line."""
RETRY_SECS = 1.0
"""Before the one further attempt."""
TOTAL_SECS = 11.0
"""All of a delivery."""
BODY_BYTES = 4095
"""ntfy turns a longer message into an attachment, or refuses it."""

_PRIORITIES = {BLOCKED: "5", DONE: "4"}
_TAGS = {BLOCKED: "question", WARNING: "warning"}
_OTHER_PRIORITY = "3"
_OTHER_TAG = "white_check_mark"
_SUCCESS_BELOW = 300
_TOO_MANY = 429
_FAULT_FROM = 500
_TRANSIENT = frozenset({0, _TOO_MANY, 500, 502, 503, 504})
UNTRUSTED = "the server's certificate is not trusted"
_NEXT_STEPS = {
    UNTRUSTED: "set SSL_CERT_FILE to a file with the certificate of its authority",
    NOT_AUTHORISED: "check STEWARD_NTFY_TOKEN, and that its account may use the topic",
}
_TLS_FAULTS = {
    10: "the server's certificate has expired",
    62: "the server's certificate is for another name",
    64: "the server's certificate is for another name",
}
"""By OpenSSL's verification code."""


class _Request(NamedTuple):
    method: str
    headers: list[tuple[str, str]]
    body: bytes = b""
    below_topic: str = ""


class Sender:
    """Sends to one topic; safe to call from any thread."""

    def __init__(self, target: Target, host: str, clock: Clock | None = None, shared: PauseFile | None = None) -> None:
        self.target = target
        self._host = host
        self._clock = clock or SystemClock()
        self._lock = Lock()
        self._shared = shared
        self._pause = Pause()

    @classmethod
    def sharing(cls, home: Home, base: str, target: Target, host: str) -> Sender:
        """Return a sender that pauses together with all others that use the state folder `base`."""
        return cls(target, host, home.clock, PauseFile(home, base, target))

    def turn_to(self, home: Home, base: str, target: Target) -> None:
        """Send to another topic from now on; the pause of the last one does not hold for it."""
        with self._lock:
            if target != self.target:
                self.target, self._shared, self._pause = target, PauseFile(home, base, target), Pause()

    def send(self, notice: Notice, actions: str = "", sequence: str = "") -> Sent:
        """Send one push and return what came of it; it never raises and takes at most 11 seconds."""
        headers = _headers(notice, self._host)
        headers += [(name, value) for name, value in (("Actions", actions), ("X-Sequence-ID", sequence)) if value]
        body = notice.body.encode(errors="replace")[:BODY_BYTES].decode(errors="ignore").encode()
        deadline = self._clock.monotonic() + TOTAL_SECS
        if not self._wait_for_patience(deadline):
            return Sent(delivered=False, status=_TOO_MANY, held=True)
        sent = self._attempt(_Request("POST", headers, body), deadline)
        if (sent.status == 0 or sent.status >= _FAULT_FROM) and self._clock.monotonic() + RETRY_SECS < deadline:
            self._clock.sleep(RETRY_SECS)
            sent = self._attempt(_Request("POST", headers, body), deadline)
        return sent

    def remove(self, sequence: str) -> bool:
        """Ask the server, once, to take a push off the phones. Return False if that is worth trying again."""
        if self.pause().left(self._clock.now()):
            return False
        request = _Request("DELETE", [], below_topic=f"/{sequence}")
        return self._attempt(request, self._clock.monotonic() + ATTEMPT_SECS).status not in _TRANSIENT

    def pause(self) -> Pause:
        """Return the newest pause that this process or another has recorded."""
        return self._shared.read() if self._shared and not self._pause.refusals else self._pause

    def _wait_for_patience(self, deadline: float) -> bool:
        left = self.pause().left(self._clock.now())
        if self._clock.monotonic() + left > deadline:
            return False
        if left:
            self._clock.sleep(left)
        return True

    def _record(self, status: int, retry_after: str) -> None:
        with self._lock:
            pause, now = self.pause(), self._clock.now()
            if status == _TOO_MANY:
                self._pause = pause.after_refusal(now, retry_after)
            elif 0 < status < _SUCCESS_BELOW and pause.refusals and not pause.left(now):
                self._pause = Pause()
            else:
                return
            if self._shared and self._shared.write(self._pause):
                self._pause = Pause()  # from here on the file decides

    def _attempt(self, request: _Request, deadline: float) -> Sent:
        attempt = _Attempt(self.target, request)
        attempt.start()
        attempt.join(min(ATTEMPT_SECS, max(0.0, deadline - self._clock.monotonic())))
        attempt.give_up()
        self._record(attempt.status, attempt.retry_after)
        return Sent(0 < attempt.status < _SUCCESS_BELOW, attempt.status, tls_fault=attempt.tls_fault)


class _Attempt(Thread):
    """One request in a thread of its own: nothing else bounds the look-up of a name, or a server that drips."""

    def __init__(self, target: Target, request: _Request) -> None:
        super().__init__(name="ntfy", daemon=True)
        self._target, self._request = target, request
        self._connection: http.client.HTTPConnection | None = None
        self._given_up = False
        self.status = 0
        self.retry_after = self.tls_fault = ""

    def give_up(self) -> None:
        """Send nothing any more, and hear nothing."""
        self._given_up = True
        connection = self._connection
        if connection is not None and connection.sock is not None:
            with suppress(OSError):
                connection.sock.shutdown(2)

    def run(self) -> None:
        """Make the request; whatever goes wrong leaves the status at 0."""
        try:
            self._exchange()
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.tls_fault = tls_fault(error)
        finally:
            if self._connection is not None:
                self._connection.close()

    def _exchange(self) -> None:
        method, headers, body, below_topic = self._request
        connection, path, logins = route(self._target, below_topic)
        self._connection = connection
        connection.connect()
        connection.putrequest(method, path)
        connection.putheader("Content-Length", str(len(body)))
        for name, value in (*headers, *logins.items()):
            # As bytes: a string would be written in Latin-1.
            connection.putheader(name, value.encode("utf-8"))
        if self._given_up:
            return
        connection.endheaders(body)
        answer = connection.getresponse()
        if not self._given_up:
            self.retry_after = answer.getheader("Retry-After") or ""
            self.status = answer.status


def route(target: Target, below_topic: str = "") -> tuple[http.client.HTTPConnection, str, dict[str, str]]:
    """Return a connection that is not open yet, the path to ask for, and the login headers; raises ValueError."""
    parts, headers = urlsplit(target.url), login(target)
    kinds = {"http": http.client.HTTPConnection, "https": http.client.HTTPSConnection}
    if parts.scheme not in kinds or not parts.hostname:
        raise ValueError("no http or https address")
    proxy = proxy_for(parts, os.environ)
    host, port = (proxy.hostname or "", proxy.port or 80) if proxy else (parts.hostname, parts.port)
    connection = kinds[parts.scheme](host, port, timeout=ATTEMPT_SECS)
    path = parts.path.rstrip("/") + below_topic if below_topic else parts.path or "/"
    path += f"?{parts.query}" if parts.query else ""
    at_proxy = {"Proxy-Authorization": _basic(proxy)} if proxy and proxy.username is not None else {}
    if proxy and parts.scheme == "https":
        connection.set_tunnel(parts.hostname, parts.port or 443, at_proxy)
    elif proxy:
        path = f"http://{parts.netloc.rpartition('@')[2]}{path}"
        headers |= at_proxy
    return connection, path, headers


def login(target: Target) -> dict[str, str]:
    """Return the header that logs in to a topic, if there is a login."""
    parts = urlsplit(target.url)
    if target.token:
        return {"Authorization": f"Bearer {target.token}"}
    return {} if parts.username is None else {"Authorization": _basic(parts)}


def tls_fault(error: Exception) -> str:
    """Name an error of TLS in fixed words, since its own text may hold the address; empty for any other error."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return _TLS_FAULTS.get(error.verify_code, UNTRUSTED)
    return "the TLS handshake failed" if type(error) is ssl.SSLError else ""


def explain(sent: Sent) -> str:
    """Return why a request failed, with the next step where one is known."""
    step = _NEXT_STEPS.get(sent.cause)
    return f"{sent.failure}; {step}" if step else sent.failure


def _headers(notice: Notice, host: str) -> list[tuple[str, str]]:
    tag = _TAGS.get(notice.urgency, _OTHER_TAG)
    return [
        ("Title", notice.title),
        ("Priority", _PRIORITIES.get(notice.urgency, _OTHER_PRIORITY)),
        ("Tags", f"{tag},{host}" if host else tag),
    ]


def _basic(url: SplitResult) -> str:
    pair = f"{unquote(url.username or '')}:{unquote(url.password or '')}"
    return f"Basic {b64encode(pair.encode()).decode()}"
