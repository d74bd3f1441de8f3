"""Finds the addresses (endpoints) of the local daemon and of the daemon on the hub.

An endpoint (docs/reference/socket.md) is kept as a string and parsed only to connect. Endpoints come from environment
variables, the daemon's socket directory and `hosts.toml`; no subprocess is run. An unsupported endpoint produces one
warning and is never used. If the user set that endpoint explicitly, there is no fallback to another. A failed hub
lookup never falls back to the local daemon.
"""

import errno
import os
import stat
import sys
from collections.abc import Mapping
lazy import _socket
lazy import hashlib

from sot_tui.base.records import Record
from sot_tui.client import topology
from sot_tui.client.topology import PLAIN_NAME, NoRouteToMachine
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome

DEFAULT_LABEL = "sot"
"""The label of a daemon that was started without one (docs/reference/socket.md)."""
PATH_LIMIT = 103 if sys.platform == "darwin" else 107
"""The maximum length of a socket path in bytes, without the trailing NUL (sockaddr_un)."""


class UnixEndpoint(Record):
    """The address of a Unix socket on this machine."""

    path: str


class SshEndpoint(Record):
    """The address of a daemon that is reached over ssh."""

    target: str
    host: str
    """The machine to reach through its link to `target`. Empty for the target's own daemon."""


class EndpointLookupResult(Record):
    """The address (endpoint) that was found for a daemon, if any, and the warnings from looking it up."""

    endpoint: str
    """Empty if none was found."""
    warnings: tuple[str, ...] = ()
    """Warnings to print to stderr."""


def parse_endpoint(endpoint: str) -> UnixEndpoint | SshEndpoint | None:
    """Parse a `unix:` or `ssh:` endpoint. Return None if it is invalid or unsupported."""
    scheme, _, rest = endpoint.partition(":")
    if scheme == "unix" and rest.startswith("/") and "\0" not in rest:
        return UnixEndpoint(rest)
    if scheme != "ssh":
        return None
    target, slash, host = rest.partition("/")
    if not PLAIN_NAME.fullmatch(target) or (slash and not PLAIN_NAME.fullmatch(host)):
        return None
    return SshEndpoint(target, host)


def find_local_daemon(home: CommHome, environ: Mapping[str, str], explicit: str = "") -> EndpointLookupResult:
    """Find the local daemon's endpoint.

    An endpoint that the user configured is the only one considered. If it is unsupported, the result has only a
    warning.
    """
    configured = explicit or environ.get("SOT_SPAWN_ENDPOINT", "")
    if configured:
        if parse_endpoint(configured):
            return EndpointLookupResult(configured)
        return EndpointLookupResult("", (_format_unsupported_endpoint_warning(configured),))
    path = local_socket_path(home, environ)
    # A row's $SOT_SOCKET is trusted as is. A path derived from the label counts only if a daemon listens there.
    if path and environ.get("SOT_SOCKET"):
        return EndpointLookupResult(f"unix:{path}")
    return EndpointLookupResult(find_running_engine(home, environ))


def find_running_engine(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return the local engine's endpoint, or "" if none is running. A stale socket file does not count."""
    path = local_socket_path(home, environ)
    return f"unix:{path}" if _is_socket(home, path) and not _is_stale_socket(path) else ""


def is_engine_listening(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether the local engine accepts connections. Use this to wait for an engine that is starting.

    `find_running_engine` does not connect, so it also finds a socket that is bound but does not listen yet.
    """
    path = local_socket_path(home, environ)
    if not _is_socket(home, path):
        return False
    try:
        probe = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    except PermissionError:  # a sandbox forbids sockets
        return False
    try:
        probe.setblocking(False)
        return probe.connect_ex(path) in {0, errno.EAGAIN}  # EAGAIN: it listens, and its backlog is full
    finally:
        probe.close()


def find_hub(home: CommHome, environ: Mapping[str, str], host: str) -> EndpointLookupResult:
    """Find the endpoint through which the machine `host` reaches the daemon on the hub."""
    notes: list[str] = []
    for name in ("SOT_RELAY_ENDPOINT", "SOT_SPAWN_ENDPOINT"):
        configured = environ.get(name, "")
        if configured and parse_endpoint(configured):
            return EndpointLookupResult(configured, tuple(notes))
        if configured:
            notes.append(_format_unsupported_endpoint_warning(configured))
    route = read_route_to_hub(home, environ, host)
    if isinstance(route, NoRouteToMachine):
        return EndpointLookupResult("", (*notes, f"comm-lib: the topology gives no way to the hub: {route.reason}"))
    # The hub, and a machine without a topology file, use their own daemon.
    return EndpointLookupResult(
        route or find_local_daemon(home, {**environ, "SOT_SPAWN_ENDPOINT": ""}).endpoint, tuple(notes)
    )


def read_route_to_hub(home: CommHome, environ: Mapping[str, str], host: str) -> str | NoRouteToMachine:
    """Return the endpoint through which `host` reaches the hub, according to `hosts.toml`.

    Returns "" if `host` is the hub itself.
    """
    hosts = topology.read_topology(environ, home.disk)
    if isinstance(hosts, topology.MachineTopology):
        return topology.find_route_to_hub(hosts, host, topology.default_runtime_dir())
    return hosts if hosts is not None else ""


def read_route_to_machine(home: CommHome, environ: Mapping[str, str], host: str, name: str) -> str | NoRouteToMachine:
    """Return the endpoint through which machine `host` reaches the daemon on machine `name`, from `hosts.toml`."""
    hosts = topology.read_topology(environ, home.disk)
    if isinstance(hosts, topology.MachineTopology):
        return topology.find_route_to_machine(hosts, host, name.lower(), topology.default_runtime_dir())
    return hosts or NoRouteToMachine("there is no list of machines that says how to reach it")


def find_local_daemon_or_hub(home: CommHome, environ: Mapping[str, str], host: str) -> EndpointLookupResult:
    """Find the daemon that manages the inboxes: the local one if there is one, otherwise the hub's."""
    own = find_local_daemon(home, environ)
    return own if own.endpoint or own.warnings else find_hub(home, environ, host)


def socket_path_for_label(home: CommHome, environ: Mapping[str, str], label: str) -> str:
    """Return the socket path of the daemon instance named `label`. An overlong path is replaced by a hashed one."""
    name = names.slugify(label)
    short = f"/tmp/sot-{os.geteuid()}/sessions"  # noqa: S108  (other daemons use this path too)
    path = f"{short}/{name}.sock"
    for base in _list_runtime_dirs(environ):
        if is_private_dir(home, base):
            path = f"{base}/sot/sessions/{name}.sock"
            break
    if len(os.fsencode(path)) <= PATH_LIMIT:
        return path
    return f"{short}/{hashlib.sha256(os.fsencode(path)).hexdigest()[:16]}.sock"


def local_socket_path(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return the local daemon's socket path, or "" if it is invalid.

    It is `$SOT_SOCKET` if that is set. Otherwise it is derived from the daemon's name, `$SOT_BACKEND_LABEL` or the
    default.
    """
    configured = environ.get("SOT_SOCKET", "")
    if configured:
        return configured if parse_endpoint(f"unix:{configured}") else ""
    return socket_path_for_label(home, environ, environ.get("SOT_BACKEND_LABEL") or DEFAULT_LABEL)


def _list_runtime_dirs(environ: Mapping[str, str]) -> tuple[str, ...]:
    configured = environ.get("XDG_RUNTIME_DIR", "")
    if configured.startswith("/"):
        return configured.rstrip("/"), topology.default_runtime_dir()
    return (topology.default_runtime_dir(),)


def is_private_dir(home: CommHome, folder: str) -> bool:
    """Return whether `folder` is a directory, not a symlink, that only the current user can access."""
    try:
        status = home.disk.stat(folder)
    except OSError:
        return False
    return stat.S_ISDIR(status.st_mode) and status.st_uid == os.geteuid() and not stat.S_IMODE(status.st_mode) & 0o077


def _is_socket(home: CommHome, path: str) -> bool:
    try:
        return stat.S_ISSOCK(home.disk.stat(path).st_mode)
    except OSError, ValueError:
        return False


def _is_stale_socket(path: str) -> bool:
    """Return whether a socket file is left over, with no process listening on it.

    The check uses a datagram socket, so a live daemon sees no connection.
    """
    try:
        probe = _socket.socket(_socket.AF_UNIX, _socket.SOCK_DGRAM)
    except PermissionError:  # a sandbox forbids sockets, which proves nothing about the daemon
        return False
    try:
        return probe.connect_ex(path) == errno.ECONNREFUSED  # a live stream socket gives EPROTOTYPE
    finally:
        probe.close()


def _format_unsupported_endpoint_warning(value: str) -> str:
    return f"comm-lib: discarding an endpoint this version cannot dial: {value}"
