"""Reads `hosts.toml`, which lists the machines and names the hub, and derives routes between them.

Any error invalidates the whole file (docs/reference/socket.md). Unlike a missing file, an invalid one leaves the
machine with no hub and no route to one (RT1-13). An unknown key in a machine's section is only a warning. Values other
than strings, booleans and integers are rejected, as in every implementation of the protocol. This module writes nothing
and contacts no machine.
"""

from __future__ import annotations

import os
import re

from sot_tui.base import paths, typed_values
from sot_tui.base.config import line_of, quoted, read_toml, respelled, unknown_keys
from sot_tui.base.disk import Disk
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

PLAIN_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,252}", re.ASCII)
"""The syntax of machine names and ssh targets (docs/reference/socket.md). No host name is longer."""

_SECTIONS = frozenset({"host", "monitor"})
_SWITCHES = ("daemon", "frontend")


class Box(NamedTuple):
    """The settings of one `[host.NAME]` section in `hosts.toml`."""

    daemon: bool = False
    """Whether a daemon runs there."""
    frontend: bool = False
    """Whether a user works there. Such a machine has its own comm folder and reaches the hub over ssh."""


class Topology(NamedTuple):
    """The machines listed in `hosts.toml`, and which of them is the hub."""

    hub: str
    boxes: Mapping[str, Box]
    warnings: tuple[str, ...] = ()


class Unlisted(NamedTuple):
    """No route is available, for example because `hosts.toml` is invalid or does not list the machine."""

    why: str


def read(environ: Mapping[str, str], disk: Disk | None = None) -> Topology | Unlisted | None:
    """Read and validate `hosts.toml`. Return None if the file does not exist."""
    path = paths.topology_file(environ)
    document, error = read_toml(path, disk or Disk())
    if document is None:
        return Unlisted(f"{path}: {error}") if error else None
    result = _checked(respelled(document, ("hub", *_SECTIONS)), lambda *keys: line_of(path, disk, *keys))
    return Unlisted(f"{path}: {result}") if isinstance(result, str) else result


def names_hub(environ: Mapping[str, str], host: str, disk: Disk | None = None) -> bool:
    """Return whether `host` is the hub. That is true without a topology file, and false with an invalid one."""
    hosts = read(environ, disk)
    return hosts is None or (isinstance(hosts, Topology) and hosts.hub == host)


def way_to_hub(hosts: Topology, host: str, runtime_dir: str) -> str | Unlisted:
    """Return the endpoint through which `host` reaches the hub, or "" if it is the hub itself."""
    if host not in hosts.boxes:
        hint = f"; write it in lower case, `{host.lower()}`" if host.lower() in hosts.boxes else ""
        return Unlisted(f"`{host}` is not a listed host{hint}")
    if host == hosts.hub:
        return ""
    return f"ssh:{hosts.hub}" if hosts.boxes[host].frontend else f"unix:{runtime_dir}/sot-relay.sock"


def plan(hosts: Topology, host: str, runtime_dir: str, local_endpoint: str) -> tuple[str, ...]:
    """Return the lines that list a machine's routes to the hub and the other machines (docs/reference/socket.md).

    A linked machine reaches others through the hub, and the hub reaches it through that link's socket. Raises Refused
    if `host` is not listed.
    """
    route = way_to_hub(hosts, host, runtime_dir)
    if isinstance(route, Unlisted):
        raise Refused(route.why)
    lines = (f"self {host}", f"hub {hosts.hub}", f"relay-endpoint {route or local_endpoint}")
    routes = ((name, way_to(hosts, host, name, runtime_dir)) for name in hosts.boxes if name != host)
    return (*lines, *(f"dial {name} {route}" for name, route in routes if isinstance(route, str)))


def way_to(hosts: Topology, host: str, name: str, runtime_dir: str) -> str | Unlisted:
    """Return the endpoint through which `host` reaches the daemon on machine `name` (docs/reference/socket.md)."""
    route = way_to_hub(hosts, host, runtime_dir)
    machine = hosts.boxes.get(name)
    if isinstance(route, Unlisted) or machine is None:
        return route if isinstance(route, Unlisted) else Unlisted(f"`{name}` is not a listed host")
    if not machine.daemon:
        return Unlisted(f"no daemon runs on `{name}`")
    if name == hosts.hub:
        return route
    if not route:
        return f"unix:{link_socket(runtime_dir, name)}" if machine.frontend else f"ssh:{name}"
    if hosts.boxes[host].frontend:
        return f"ssh:{hosts.hub}/{name}"
    return Unlisted(f"`{host}` has a way to its hub alone")


def link_socket(runtime_dir: str, host: str) -> str:
    """Return the path of the socket on the hub that leads to the linked machine `host` (docs/reference/socket.md)."""
    return f"{runtime_dir}/sot-host-{host}.sock"


def runtime_base() -> str:
    """Return the directory for link sockets. It deliberately ignores `$XDG_RUNTIME_DIR`."""
    return f"/run/user/{os.geteuid()}"


def _checked(document: dict[str, Any], locate: Callable[..., str]) -> Topology | str:
    """Build a topology from parsed TOML, or return the first error. `locate` formats a key's line number."""
    for key, value in document.items():
        if key not in {"hub", *_SECTIONS} or (key in _SECTIONS) is not isinstance(value, dict):
            return f'{quoted(key)} is not known there{locate(key)}; use hub = "NAME" and [host.NAME]'
    hub = document.get("hub")
    if not isinstance(hub, str) or not hub:
        return 'it names no hub; start it with hub = "NAME", or delete it if you use only one machine'
    hub = hub.strip().lower()
    machines: dict[str, Box] = {}
    warnings: list[str] = []
    for raw_name, table in document.get("host", {}).items():
        name = raw_name.lower()
        if not PLAIN_NAME.fullmatch(name) or not isinstance(table, dict):
            return (
                f"{quoted(raw_name)} is not a plain host name{locate('host', raw_name)}; use letters, digits and dashes"
            )
        section = respelled(table, _SWITCHES)
        if error := f"is listed twice{locate('host', name)}" if name in machines else _unfit(name, section, locate):
            return f"[host.{name}]: {error}"
        machines[name] = Box(*(bool(typed_values.truth(section.get(switch))) for switch in _SWITCHES))
        warnings += unknown_keys(f"[host.{name}]", section, _SWITCHES)
    if any(not isinstance(value, str | int) for value in document.get("monitor", {}).values()):
        return f"[monitor] has a value that is not allowed{locate('monitor')}; use text in quotes"
    if hub not in machines:
        return f"the hub {quoted(hub)} is not listed{locate('hub')}; it needs a [host.NAME] section of the same name"
    if not machines[hub].daemon:
        return f"the hub {quoted(hub)} has no daemon = true{locate('host', hub)}"
    return Topology(hub, machines, tuple(warnings))


def _unfit(name: str, section: dict[str, Any], locate: Callable[..., str]) -> str:
    """Return the first error in a machine's section, or "" if it is valid."""
    for key, value in section.items():
        if isinstance(value, dict) and key not in _SWITCHES:
            return (
                f"a dot in a name starts a sub-table{locate('host', name, key)}; use the machine's short name, "
                f"[host.{name}], and put its full address in ~/.ssh/config"
            )
        if typed_values.truth(value) is None if key in _SWITCHES else not isinstance(value, str | int):
            expected = "true or false" if key in _SWITCHES else "text in quotes"
            return f"{quoted(key)} has a value that is not allowed{locate('host', name, key)}; use {expected}"
    return ""
