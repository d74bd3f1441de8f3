"""Sends pushes to an ntfy topic over HTTP, directly or through a proxy, with limits on attempts and time.

Retries are limited (NFA-08): a transport error or 5xx response is retried once, and any other refusal fails at once.
Redirects are not followed, so the token goes to no other server. Failures are reported as fixed messages, because an
error's own text may contain the secret address.

Among the proxy variables, lower-case names win, as in curl. Localhost is never proxied. A proxy that cannot be used
is not bypassed. Its URL may contain a password, so it is never shown.
"""

import http.client
import os
import socket
import ssl
from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from threading import Lock, Thread
from typing import NamedTuple
from urllib.parse import SplitResult, unquote, urlsplit

from sot_tui.base.clock import Clock, SystemClock
from sot_tui.notify.decide import BLOCKED, DONE, WARNING, PushNotification
from sot_tui.notify.decision_log import NOT_AUTHORISED, PushSendResult
from sot_tui.notify.rate_limit import RateLimitFile, RateLimitPause
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify.settings import PushTarget

ATTEMPT_SECS = 5.0
"""The timeout for one attempt, from DNS lookup to status line."""
RETRY_SECS = 1.0
"""The delay before the single retry."""
TOTAL_SECS = 11.0
"""The timeout for a whole delivery."""
BODY_BYTES = 4095
"""ntfy turns a longer message into an attachment, or refuses it."""

_PRIORITIES = {BLOCKED: "5", DONE: "4"}
_TAGS = {BLOCKED: "question", WARNING: "warning"}
_OTHER_PRIORITY = "3"
_OTHER_TAG = "white_check_mark"
_SUCCESS_BELOW = 300
_TOO_MANY = 429
_FIRST_SERVER_ERROR = 500
_TRANSIENT = frozenset({0, _TOO_MANY, 500, 502, 503, 504})
UNTRUSTED = "the server's certificate is not trusted"
_UNUSABLE_PROXY = "the proxy is not an http:// one"
_NEXT_STEPS = {
    _UNUSABLE_PROXY: "use one that is, or add the ntfy server to no_proxy to connect directly",
    UNTRUSTED: "set SSL_CERT_FILE to a file with the certificate of its authority",
    NOT_AUTHORISED: "check STEWARD_NTFY_TOKEN, and that its account may use the topic",
}
_TLS_ERRORS = {
    10: "the server's certificate has expired",
    62: "the server's certificate is for another name",
    64: "the server's certificate is for another name",
}
"""Keyed by OpenSSL's verification code."""


class UnusableProxyError(ValueError):
    """The configured proxy is of a kind that we cannot speak to, such as SOCKS."""


class _HttpRequest(NamedTuple):
    method: str
    headers: list[tuple[str, str]]
    body: bytes = b""
    below_topic: str = ""


class PushSender:
    """Sends push notifications to one ntfy topic. Thread-safe."""

    def __init__(
        self, target: PushTarget, host: str, clock: Clock | None = None, shared: RateLimitFile | None = None
    ) -> None:
        self.target = target
        self._host = host
        self._clock = clock or SystemClock()
        self._lock = Lock()
        self._shared = shared
        self._pause = RateLimitPause()

    @classmethod
    def with_shared_rate_limit(cls, home: CommHome, state_dir: str, target: PushTarget, host: str) -> PushSender:
        """Create a sender that shares its rate limit pause with other processes through `state_dir`."""
        return cls(target, host, home.clock, RateLimitFile(home, state_dir, target))

    def switch_push_topic(self, home: CommHome, state_dir: str, target: PushTarget) -> None:
        """Send future pushes to another ntfy topic, and forget any rate limit pause of the previous topic."""
        with self._lock:
            if target != self.target:
                self.target = target
                self._shared = RateLimitFile(home, state_dir, target)
                self._pause = RateLimitPause()

    def send(self, notice: PushNotification, actions: str = "", sequence: str = "") -> PushSendResult:
        """Send a push and return the result. Never raises, and takes at most 11 seconds."""
        headers = _build_ntfy_headers(notice, self._host)
        headers += [(name, value) for name, value in (("Actions", actions), ("X-Sequence-ID", sequence)) if value]
        # The round trip drops a character that the cut has split.
        body = notice.body.encode(errors="replace")[:BODY_BYTES].decode(errors="ignore").encode()
        deadline = self._clock.monotonic() + TOTAL_SECS
        if not self._wait_out_rate_limit(deadline):
            return PushSendResult(delivered=False, status=_TOO_MANY, held=True)
        sent = self._try_http_request(_HttpRequest("POST", headers, body), deadline)
        is_worth_retrying = sent.status == 0 or sent.status >= _FIRST_SERVER_ERROR  # 0 means no response
        if is_worth_retrying and self._clock.monotonic() + RETRY_SECS < deadline:
            self._clock.sleep(RETRY_SECS)
            sent = self._try_http_request(_HttpRequest("POST", headers, body), deadline)
        return sent

    def remove_push_from_phones(self, sequence: str) -> bool:
        """Ask the server to delete a push from the user's phones. Return False if the caller should retry later."""
        if self.current_rate_limit_pause().seconds_left(self._clock.now()):
            return False
        request = _HttpRequest("DELETE", [], below_topic=f"/{sequence}")
        return self._try_http_request(request, self._clock.monotonic() + ATTEMPT_SECS).status not in _TRANSIENT

    def current_rate_limit_pause(self) -> RateLimitPause:
        """Return the latest rate limit pause recorded by this process or another."""
        # `_pause` holds refusals only if they could not be written to the shared file.
        if self._shared and not self._pause.refusals:
            return self._shared.read()
        return self._pause

    def _wait_out_rate_limit(self, deadline: float) -> bool:
        remaining = self.current_rate_limit_pause().seconds_left(self._clock.now())
        if self._clock.monotonic() + remaining > deadline:
            return False
        if remaining:
            self._clock.sleep(remaining)
        return True

    def _update_rate_limit_from_response(self, status: int, retry_after: str) -> None:
        with self._lock:
            pause = self.current_rate_limit_pause()
            now = self._clock.now()
            if status == _TOO_MANY:
                self._pause = pause.extend_after_http_429(now, retry_after)
            elif 0 < status < _SUCCESS_BELOW and pause.refusals and not pause.seconds_left(now):
                self._pause = RateLimitPause()
            else:
                return
            if self._shared and self._shared.write(self._pause):
                self._pause = RateLimitPause()  # the shared file is now authoritative

    def _try_http_request(self, request: _HttpRequest, deadline: float) -> PushSendResult:
        attempt = _HttpRequestThread(self.target, request)
        attempt.start()
        attempt.join(min(ATTEMPT_SECS, max(0.0, deadline - self._clock.monotonic())))
        attempt.cancel()
        self._update_rate_limit_from_response(attempt.status, attempt.retry_after)
        return PushSendResult(
            0 < attempt.status < _SUCCESS_BELOW, attempt.status, connection_error=attempt.connection_error
        )


class _HttpRequestThread(Thread):
    """Runs one HTTP request in its own thread, the only way to time out a DNS lookup or a trickling server."""

    def __init__(self, target: PushTarget, request: _HttpRequest) -> None:
        super().__init__(name="ntfy", daemon=True)
        self._target = target
        self._request = request
        self._connection: http.client.HTTPConnection | None = None
        self._cancelled = False
        self.status = 0
        self.retry_after = ""
        self.connection_error = ""

    def cancel(self) -> None:
        """Abort the request, and ignore any response."""
        self._cancelled = True
        connection = self._connection
        if connection is not None and connection.sock is not None:
            with suppress(OSError):
                connection.sock.shutdown(socket.SHUT_RDWR)  # wakes the thread if it is blocked on the socket

    def run(self) -> None:
        """Send the HTTP request. If no response arrives, `status` stays 0."""
        try:
            self._send_request()
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.connection_error = describe_connection_error(error)
        finally:
            if self._connection is not None:
                self._connection.close()

    def _send_request(self) -> None:
        method, headers, body, below_topic = self._request
        connection, path, credentials = prepare_ntfy_connection(self._target, below_topic)
        self._connection = connection
        connection.connect()
        connection.putrequest(method, path)
        connection.putheader("Content-Length", str(len(body)))
        for name, value in (*headers, *credentials.items()):
            # Pass bytes, because http.client would encode a string as Latin-1.
            connection.putheader(name, value.encode("utf-8"))
        if self._cancelled:
            return
        connection.endheaders(body)
        response = connection.getresponse()
        if not self._cancelled:
            self.retry_after = response.getheader("Retry-After") or ""
            self.status = response.status


def prepare_ntfy_connection(
    target: PushTarget, below_topic: str = ""
) -> tuple[http.client.HTTPConnection, str, dict[str, str]]:
    """Return an unopened connection to the topic or its proxy, the request path and the auth headers.

    Raises ValueError if the URL is invalid.
    """
    parts = urlsplit(target.url)
    headers = build_auth_headers(target)
    connection_types = {"http": http.client.HTTPConnection, "https": http.client.HTTPSConnection}
    if parts.scheme not in connection_types or not parts.hostname:
        raise ValueError("no http or https address")
    proxy = find_proxy_for_url(parts, os.environ)
    if proxy:
        host = proxy.hostname or ""
        port: int | None = proxy.port or 80
    else:
        host = parts.hostname
        port = parts.port
    connection = connection_types[parts.scheme](host, port, timeout=ATTEMPT_SECS)
    path = parts.path or "/"
    if below_topic:
        path = parts.path.rstrip("/") + below_topic
    if parts.query:
        path += f"?{parts.query}"
    proxy_headers = (
        {"Proxy-Authorization": _encode_basic_auth_header(proxy)} if proxy and proxy.username is not None else {}
    )
    if proxy and parts.scheme == "https":
        connection.set_tunnel(parts.hostname, parts.port or 443, proxy_headers)
    elif proxy:
        # A plain HTTP proxy expects the whole URL as the path. Any user name and password are left out.
        path = f"http://{parts.netloc.rpartition('@')[2]}{path}"
        headers |= proxy_headers
    return connection, path, headers


def build_auth_headers(target: PushTarget) -> dict[str, str]:
    """Return the Authorization header for a topic, or an empty dict if it has no credentials."""
    parts = urlsplit(target.url)
    if target.token:
        return {"Authorization": f"Bearer {target.token}"}
    return {} if parts.username is None else {"Authorization": _encode_basic_auth_header(parts)}


def describe_connection_error(error: Exception) -> str:
    """Return a fixed message for a TLS or proxy error, whose own text may contain the address, or "" for others."""
    if isinstance(error, UnusableProxyError):
        return _UNUSABLE_PROXY
    if isinstance(error, ssl.SSLCertVerificationError):
        return _TLS_ERRORS.get(error.verify_code, UNTRUSTED)
    return "the TLS handshake failed" if type(error) is ssl.SSLError else ""


def explain_send_failure(sent: PushSendResult) -> str:
    """Return why a request failed, with the next step where one is known."""
    step = _NEXT_STEPS.get(sent.user_fixable_failure_cause)
    return f"{sent.failure_description}; {step}" if step else sent.failure_description


def _build_ntfy_headers(notice: PushNotification, host: str) -> list[tuple[str, str]]:
    tag = _TAGS.get(notice.urgency, _OTHER_TAG)
    return [
        ("Title", notice.title),
        ("Priority", _PRIORITIES.get(notice.urgency, _OTHER_PRIORITY)),
        ("Tags", f"{tag},{host}" if host else tag),
    ]


def _encode_basic_auth_header(url: SplitResult) -> str:
    pair = f"{unquote(url.username or '')}:{unquote(url.password or '')}"
    return f"Basic {b64encode(pair.encode()).decode()}"


def find_proxy_for_url(url: SplitResult, environ: Mapping[str, str]) -> SplitResult | None:
    """Return the proxy for an address, or None to connect directly; raises ValueError for an unusable one."""
    for_scheme, general, exempt = (
        (environ.get(name) or environ.get(name.upper(), "")).strip()
        for name in (f"{url.scheme}_proxy", "all_proxy", "no_proxy")
    )
    configured = for_scheme or general
    patterns = ("localhost", "127.0.0.0/8", "::1", *exempt.lower().replace(",", " ").split())
    if not configured or any(_is_excluded_by_no_proxy(url, pattern) for pattern in patterns):
        return None
    proxy = urlsplit(configured if "://" in configured else f"http://{configured}")
    if proxy.scheme != "http" or not proxy.hostname:
        raise UnusableProxyError
    return proxy


def _is_excluded_by_no_proxy(url: SplitResult, pattern: str) -> bool:
    host = url.hostname or ""
    with suppress(ValueError):
        return ip_address(host) in ip_network(pattern.strip("[]"), strict=False)
    default_port = 443 if url.scheme == "https" else 80
    domain = pattern.removesuffix(f":{url.port or default_port}").lstrip("*.")
    return pattern == "*" or f".{host}".endswith(f".{domain}")
