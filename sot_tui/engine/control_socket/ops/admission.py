"""The handshake of the control socket: validates a connection's first frame, and admits or rejects it.

The first frame must be a `hello` request (docs/reference/socket.md). The checks run in this order: it parses, its
protocol version matches, it names its host and account, and it uses the message folder that this daemon serves. The
kernel has already verified the client's OS account, so the name in the hello grants no access. A
rejected connection gets exactly one error and nothing else. This module does no I/O and keeps no state.
"""

from enum import StrEnum
from typing import Any

from sot_tui.base import about
from sot_tui.base.records import Record
from sot_tui.client import versions
from sot_tui.client.machines import releases
from sot_tui.client.rpc import PROTOCOL, DaemonFrame, format_payload_for_error
from sot_tui.comm import frames

TEXT_LIMIT = 1024
"""The maximum length of any string in a hello."""


class ClientRole(StrEnum):
    """The kind of client at the other end of a connection (docs/reference/socket.md)."""

    CLI = "cli"
    AGENT = "agent"
    FE = "fe"
    BRIDGE = "bridge"
    HANDOFF = "handoff"
    LINK = "link"


class ClientHello(Record):
    """How a client identifies itself in its first frame. The client chooses every string, so none is trusted."""

    client_id: str
    protocol: int
    role: ClientRole
    host: str = ""
    os_user: str = ""
    name: str = ""
    app_version: str = ""
    instance: str = ""
    session_id: str = ""
    last_seen_revision: int = 0
    comm_home: str = ""
    """The comm home of a sot-tui client; empty if the client does not send one."""
    remote: bool = False
    """Whether the client is on the machine `host`, and the connected process only relays for it."""


class HandshakeRejection(Record):
    """The error with which a connection is rejected."""

    code: str
    message: str
    extra: tuple[tuple[str, object], ...] = ()

    def to_payload(self) -> dict[str, object]:
        return {"error": self.message, "code": self.code, **dict(self.extra)}


class HandshakeValidator:
    """Checks a client's first message (hello) against this daemon's protocol version, host and message folder."""

    def __init__(self, version: str, host: str, comm_home: str) -> None:
        self._version = version
        self._host = host
        self._comm_home = frames.encode_utf8(comm_home).decode()  # a path may hold bytes that no frame can carry

    def validate(self, frame: DaemonFrame) -> ClientHello | HandshakeRejection:
        """Check a client's first frame (the handshake). Return it parsed, or the reason to reject the client."""
        hello = parse_hello(frame)
        if isinstance(hello, HandshakeRejection):
            return hello
        return (
            self._check_protocol_version(hello)
            or _reject_if_host_or_user_missing(hello)
            or self._check_comm_home(hello)
            or self._check_release(hello)
            or self._check_dashboard_release(hello)
            or hello
        )

    def _check_protocol_version(self, hello: ClientHello) -> HandshakeRejection | None:
        if hello.protocol == PROTOCOL:
            return None
        client_version = hello.app_version or "<pre-versioning>"
        return self._build_version_rejection(
            hello,
            f"protocol mismatch: backend {self._version} (protocol {PROTOCOL}) vs frontend {client_version} (protocol "
            f"{hello.protocol}) — update the older side",
        )

    def _check_release(self, hello: ClientHello) -> HandshakeRejection | None:
        """Reject another machine's sot-tui of a different release. Links and other programs need only the protocol."""
        if not hello.remote or hello.client_id != "sot-tui":
            return None
        mismatch = releases.find_mismatch(self._host, here=hello.app_version, there=self._version)
        if mismatch is None:
            return None
        return self._build_version_rejection(hello, mismatch.message)

    def _build_version_rejection(self, hello: ClientHello, message: str) -> HandshakeRejection:
        return HandshakeRejection(
            "protocol_mismatch",
            message,
            (
                ("backend_protocol", PROTOCOL),
                ("frontend_protocol", hello.protocol),
                ("backend_version", self._version),
                ("frontend_version", hello.app_version),
            ),
        )

    def _check_comm_home(self, hello: ClientHello) -> HandshakeRejection | None:
        """Reject a client on this machine whose comm home differs from the daemon's.

        Clients on other machines are not checked, because each machine has its own folder.
        """
        if not hello.comm_home or hello.comm_home == self._comm_home or hello.host.lower() != self._host.lower():
            return None
        return HandshakeRejection(
            "comm_home_mismatch",
            f"this daemon serves the comm home {self._comm_home}, and you are on {hello.comm_home}: set SOT_COMM_HOME "
            "to the same folder on both sides, or give the other one a daemon of its own (its own XDG_STATE_HOME and "
            "XDG_RUNTIME_DIR)",
            (("comm_home", self._comm_home),),
        )

    def _check_dashboard_release(self, hello: ClientHello) -> HandshakeRejection | None:
        """Reject a dashboard that was open during an upgrade. If it cannot restart itself, it shows this message."""
        is_dashboard = hello.client_id == "sot-tui" and hello.name.startswith("dashboard-")
        if is_dashboard and about.Build(hello.app_version).is_older_than(about.Build(self._version)):
            return HandshakeRejection("outdated_window", f"sot-tui was upgraded: {versions.REOPEN}")
        return None


def parse_hello(frame: DaemonFrame) -> ClientHello | HandshakeRejection:
    """Parse a client's first message, which must be a `hello` request with no binary attachment.

    Return an "unauthenticated" rejection for anything else.
    """
    if frame.kind != "req" or frame.op != "hello":
        return _build_unauthenticated_rejection("the first frame has to be a hello")
    if not isinstance(frame.payload, dict):
        return _build_unauthenticated_rejection("hello payload: it is no object")
    if "blob" in frame.payload:
        return _build_unauthenticated_rejection("a hello carries no blob")
    payload = frame.payload
    try:
        return ClientHello(
            client_id=_parse_string_field(payload, "client_id", required=True),
            protocol=_parse_integer_field(payload, "protocol"),
            role=_parse_client_role(payload),
            host=_parse_string_field(payload, "host"),
            os_user=_parse_string_field(payload, "os_user"),
            name=_parse_string_field(payload, "name"),
            app_version=_parse_string_field(payload, "app_version"),
            instance=_parse_string_field(payload, "instance"),
            session_id=_parse_string_field(payload, "session_id"),
            last_seen_revision=_parse_integer_field(payload, "last_seen_revision"),
            comm_home=_parse_string_field(payload, "comm_home"),
            remote=payload.get("remote") is True,
        )
    except _InvalidHelloField as error:
        return _build_unauthenticated_rejection(f"hello payload: {error}")


class _InvalidHelloField(Exception):
    """A field of a client's first message (hello) has the wrong type or size."""


def _reject_if_host_or_user_missing(hello: ClientHello) -> HandshakeRejection | None:
    missing = " and ".join(name for name in ("host", "os_user") if not getattr(hello, name))
    return HandshakeRejection("identity_missing", f"this hello does not say its {missing}") if missing else None


def _build_unauthenticated_rejection(message: str) -> HandshakeRejection:
    return HandshakeRejection("unauthenticated", message)


def _parse_string_field(payload: dict[str, Any], key: str, *, required: bool = False) -> str:
    value = payload.get(key)
    if value is None and not required:
        return ""
    if not isinstance(value, str) or len(value) > TEXT_LIMIT:
        raise _InvalidHelloField(f"{key} is no text of up to {TEXT_LIMIT} characters")
    return value


def _parse_integer_field(payload: dict[str, Any], key: str) -> int:
    value = payload.get(key)
    if value is None:
        return 0
    # In Python a bool is an int.
    if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value < 1 << 63:
        raise _InvalidHelloField(f"{key} is no whole number")
    return value


def _parse_client_role(payload: dict[str, Any]) -> ClientRole:
    value = payload.get("role", ClientRole.CLI)
    try:
        return ClientRole(value)
    except ValueError:
        raise _InvalidHelloField(f"there is no role {format_payload_for_error(value)}") from None
