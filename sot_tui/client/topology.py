"""Reads `hosts.toml`, which lists the machines and names the hub, and derives routes between them.

Any error invalidates the whole file (docs/reference/socket.md). Unlike a missing file, an invalid one leaves the
machine with no hub and no route to one (RT1-13). An unknown key in a machine's section is only a warning. Values other
than strings, booleans and integers are rejected, as in every implementation of the protocol. This module writes nothing
and contacts no machine.
"""

import os
import re
from collections.abc import Callable, Mapping
from typing import Any

from sot_tui.base import paths, user_input
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.toml_file import (
    format_line_number_of_toml_key,
    format_unknown_key_warnings,
    normalize_key_spelling,
    quote_and_truncate,
    read_toml,
)

PLAIN_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,252}", re.ASCII)
"""The syntax of machine names and ssh targets (docs/reference/socket.md). No host name is longer."""

_SECTIONS = frozenset({"host", "monitor"})
_BOOLEAN_KEYS = ("daemon", "frontend")


class MachineConfig(Record):
    """The settings of one `[host.NAME]` section in `hosts.toml`."""

    daemon: bool = False
    """Whether a daemon runs there."""
    frontend: bool = False
    """Whether a user works there. Such a machine has its own comm folder and reaches the hub over ssh."""


class MachineTopology(Record):
    """The machines listed in `hosts.toml`, and which of them is the hub."""

    hub: str
    machines: Mapping[str, MachineConfig]
    warnings: tuple[str, ...] = ()


class NoRouteToMachine(Record):
    """No route is available, for example because `hosts.toml` is invalid or does not list the machine."""

    reason: str


def read_topology(environ: Mapping[str, str], disk: Disk | None = None) -> MachineTopology | NoRouteToMachine | None:
    """Read and validate `hosts.toml`. Return None if the file does not exist."""
    path = paths.hosts_file_path(environ)
    document, error = read_toml(path, disk or Disk())
    if document is None:
        return NoRouteToMachine(f"{path}: {error}") if error else None
    result = _parse_topology(
        normalize_key_spelling(document, ("hub", *_SECTIONS)),
        lambda *keys: format_line_number_of_toml_key(path, disk, *keys),
    )
    return NoRouteToMachine(f"{path}: {result}") if isinstance(result, str) else result


def is_hub(environ: Mapping[str, str], host: str, disk: Disk | None = None) -> bool:
    """Return whether `host` is the hub. That is true without a topology file, and false with an invalid one."""
    hosts = read_topology(environ, disk)
    return hosts is None or (isinstance(hosts, MachineTopology) and hosts.hub == host)


def find_route_to_hub(hosts: MachineTopology, host: str, runtime_dir: str) -> str | NoRouteToMachine:
    """Return the endpoint through which `host` reaches the hub, or "" if it is the hub itself."""
    if host not in hosts.machines:
        hint = f"; write it in lower case, `{host.lower()}`" if host.lower() in hosts.machines else ""
        return NoRouteToMachine(f"`{host}` is not a listed host{hint}")
    if host == hosts.hub:
        return ""
    return f"ssh:{hosts.hub}" if hosts.machines[host].frontend else f"unix:{runtime_dir}/sot-relay.sock"


def format_routes(hosts: MachineTopology, host: str, runtime_dir: str, local_endpoint: str) -> tuple[str, ...]:
    """Return text lines that list how the machine `host` reaches the hub and each other machine.

    A machine that keeps a connection (link) open to the hub reaches the others through the hub, and the hub reaches it
    through that link's socket (docs/reference/socket.md). Raises RefusedError if `host` is not listed.
    """
    route = find_route_to_hub(hosts, host, runtime_dir)
    if isinstance(route, NoRouteToMachine):
        raise RefusedError(route.reason)
    lines = (f"self {host}", f"hub {hosts.hub}", f"relay-endpoint {route or local_endpoint}")
    routes = ((name, find_route_to_machine(hosts, host, name, runtime_dir)) for name in hosts.machines if name != host)
    return (*lines, *(f"dial {name} {route}" for name, route in routes if isinstance(route, str)))


def find_route_to_machine(hosts: MachineTopology, host: str, name: str, runtime_dir: str) -> str | NoRouteToMachine:
    """Return the endpoint through which `host` reaches the daemon on machine `name` (docs/reference/socket.md)."""
    route = find_route_to_hub(hosts, host, runtime_dir)
    machine = hosts.machines.get(name)
    if isinstance(route, NoRouteToMachine):
        return route
    if machine is None:
        return NoRouteToMachine(f"`{name}` is not a listed host")
    if not machine.daemon:
        return NoRouteToMachine(f"no daemon runs on `{name}`")
    if name == hosts.hub:
        return route
    if not route:  # `host` is the hub
        return f"unix:{link_socket_path(runtime_dir, name)}" if machine.frontend else f"ssh:{name}"
    if hosts.machines[host].frontend:
        return f"ssh:{hosts.hub}/{name}"
    return NoRouteToMachine(f"`{host}` has a way to its hub alone")


def link_socket_path(runtime_dir: str, host: str) -> str:
    """Return the path of the socket on the hub that forwards to the machine `host`.

    See docs/reference/socket.md.
    """
    return f"{runtime_dir}/sot-host-{host}.sock"


def default_runtime_dir() -> str:
    """Return the folder for sockets that forward to other machines. It deliberately ignores `$XDG_RUNTIME_DIR`."""
    return f"/run/user/{os.geteuid()}"


def _parse_topology(document: dict[str, Any], locate: Callable[..., str]) -> MachineTopology | str:
    """Return the machines and hub listed in a parsed `hosts.toml`, or a message for its first error.

    `locate` returns the text that gives a key's line number in such a message.
    """
    for key, value in document.items():
        is_known = key in _SECTIONS if isinstance(value, dict) else key == "hub"
        if not is_known:
            return f'{quote_and_truncate(key)} is not known there{locate(key)}; use hub = "NAME" and [host.NAME]'
    hub = document.get("hub")
    if not isinstance(hub, str) or not hub:
        return 'it names no hub; start it with hub = "NAME", or delete it if you use only one machine'
    hub = hub.strip().lower()
    machines: dict[str, MachineConfig] = {}
    warnings: list[str] = []
    for raw_name, table in document.get("host", {}).items():
        name = raw_name.lower()
        if not PLAIN_NAME.fullmatch(name) or not isinstance(table, dict):
            return (
                f"{quote_and_truncate(raw_name)} is not a plain host name{locate('host', raw_name)}; "
                "use letters, digits and dashes"
            )
        section = normalize_key_spelling(table, _BOOLEAN_KEYS)
        if name in machines:
            error = f"is listed twice{locate('host', name)}"
        else:
            error = _find_host_section_error(name, section, locate)
        if error:
            return f"[host.{name}]: {error}"
        machines[name] = MachineConfig(
            daemon=bool(user_input.parse_bool(section.get("daemon"))),
            frontend=bool(user_input.parse_bool(section.get("frontend"))),
        )
        warnings += format_unknown_key_warnings(f"[host.{name}]", section, _BOOLEAN_KEYS)
    if any(not isinstance(value, str | int) for value in document.get("monitor", {}).values()):
        return f"[monitor] has a value that is not allowed{locate('monitor')}; use text in quotes"
    if hub not in machines:
        return (
            f"the hub {quote_and_truncate(hub)} is not listed{locate('hub')}; "
            "it needs a [host.NAME] section of the same name"
        )
    if not machines[hub].daemon:
        return f"the hub {quote_and_truncate(hub)} has no daemon = true{locate('host', hub)}"
    return MachineTopology(hub, machines, tuple(warnings))


def _find_host_section_error(name: str, section: dict[str, Any], locate: Callable[..., str]) -> str:
    """Return the first error in a machine's section, or "" if it is valid."""
    for key, value in section.items():
        if isinstance(value, dict) and key not in _BOOLEAN_KEYS:
            return (
                f"a dot in a name starts a sub-table{locate('host', name, key)}; use the machine's short name, "
                f"[host.{name}], and put its full address in ~/.ssh/config"
            )
        if key in _BOOLEAN_KEYS:
            is_valid = user_input.parse_bool(value) is not None
            expected = "true or false"
        else:
            is_valid = isinstance(value, str | int)
            expected = "text in quotes"
        if not is_valid:
            return (
                f"{quote_and_truncate(key)} has a value that is not allowed{locate('host', name, key)}; use {expected}"
            )
    return ""
