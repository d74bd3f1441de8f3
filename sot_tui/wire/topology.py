"""The boxes, as `hosts.toml` lists them: which is the hub, and how this box reaches it.

One broken rule voids the whole file (docs/wire.md). Unlike a missing file, an unusable one leaves the box with no hub
and no route to one (RT1-13). A key that is not known in a box's own section is one warning. What a TOML file may hold
beyond strings, switches and whole numbers is refused, as every reader of the protocol refuses it. Nothing here writes,
and no box is asked.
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
"""What the name of a box, and the target of an endpoint, is made of (docs/wire.md); no host's is longer."""

_SECTIONS = frozenset({"host", "monitor"})
_SWITCHES = ("daemon", "frontend")


class Box(NamedTuple):
    """One box of the list."""

    daemon: bool = False
    """Whether a daemon runs there."""
    frontend: bool = False
    """Whether a person sits there; it has a comm folder of its own and reaches the hub over ssh."""


class Topology(NamedTuple):
    """The boxes there are."""

    hub: str
    boxes: Mapping[str, Box]
    warnings: tuple[str, ...] = ()


class Unlisted(NamedTuple):
    """There is no topology to go by: the file cannot be used, or does not list this box."""

    why: str


def read(environ: Mapping[str, str], disk: Disk | None = None) -> Topology | Unlisted | None:
    """Return the topology, None when there is no such file."""
    path = paths.topology_file(environ)
    said, wrong = read_toml(path, disk or Disk())
    if said is None:
        return Unlisted(f"{path}: {wrong}") if wrong else None
    found = _checked(respelled(said, ("hub", *_SECTIONS)), lambda *keys: line_of(path, disk, *keys))
    return Unlisted(f"{path}: {found}") if isinstance(found, str) else found


def names_hub(environ: Mapping[str, str], host: str, disk: Disk | None = None) -> bool:
    """Tell whether there is no topology file, or it names `host` its hub; an unreadable one names nobody."""
    found = read(environ, disk)
    return found is None or (isinstance(found, Topology) and found.hub == host)


def way_to_hub(found: Topology, host: str, base: str) -> str | Unlisted:
    """Return the relay endpoint of the box `host`, "" when it is the hub itself; `base` is its runtime folder."""
    if host not in found.boxes:
        hint = f"; write it in lower case, `{host.lower()}`" if host.lower() in found.boxes else ""
        return Unlisted(f"`{host}` is not a listed host{hint}")
    if host == found.hub:
        return ""
    return f"ssh:{found.hub}" if found.boxes[host].frontend else f"unix:{base}/sot-relay.sock"


def plan(found: Topology, host: str, base: str, own: str) -> tuple[str, ...]:
    """Return the lines by which a box is told of the others (docs/wire.md); `own` is its own daemon's endpoint.

    A box that sits behind its own link reaches another one through the hub; the hub by the socket of that box's link.
    Raises Refused for a box that is not listed.
    """
    way = way_to_hub(found, host, base)
    if isinstance(way, Unlisted):
        raise Refused(way.why)
    lines = (f"self {host}", f"hub {found.hub}", f"relay-endpoint {way or own}")
    ways = ((name, way_to(found, host, name, base)) for name in found.boxes if name != host)
    return (*lines, *(f"dial {name} {way}" for name, way in ways if isinstance(way, str)))


def way_to(found: Topology, host: str, name: str, base: str) -> str | Unlisted:
    """Return the endpoint by which the box `host` reaches the daemon of another one, `name` (docs/wire.md)."""
    way = way_to_hub(found, host, base)
    box = found.boxes.get(name)
    if isinstance(way, Unlisted) or box is None:
        return way if isinstance(way, Unlisted) else Unlisted(f"`{name}` is not a listed host")
    if not box.daemon:
        return Unlisted(f"no daemon runs on `{name}`")
    if name == found.hub:
        return way
    if not way:
        return f"unix:{link_socket(base, name)}" if box.frontend else f"ssh:{name}"
    if found.boxes[host].frontend:
        return f"ssh:{found.hub}/{name}"
    return Unlisted(f"`{host}` has a way to its hub alone")


def link_socket(base: str, host: str) -> str:
    """Return where, on the hub, the link of the box `host` is reached (docs/wire.md)."""
    return f"{base}/sot-host-{host}.sock"


def runtime_base() -> str:
    """Return the folder in which a box's link to its hub lies, whatever `$XDG_RUNTIME_DIR` says."""
    return f"/run/user/{os.geteuid()}"


def _checked(said: dict[str, Any], line: Callable[..., str]) -> Topology | str:
    """Return the topology a file describes, or the first rule it breaks; `line` says where a key is."""
    for key, value in said.items():
        if key not in {"hub", *_SECTIONS} or (key in _SECTIONS) is not isinstance(value, dict):
            return f'{quoted(key)} is not known there{line(key)}; use hub = "NAME" and [host.NAME]'
    hub = said.get("hub")
    if not isinstance(hub, str) or not hub:
        return 'it names no hub; start it with hub = "NAME", or delete it if you use only one machine'
    hub = hub.strip().lower()
    boxes: dict[str, Box] = {}
    warnings: list[str] = []
    for written, table in said.get("host", {}).items():
        name = written.lower()
        if not PLAIN_NAME.fullmatch(name) or not isinstance(table, dict):
            return f"{quoted(written)} is not a plain host name{line('host', written)}; use letters, digits and dashes"
        section = respelled(table, _SWITCHES)
        if why := f"is listed twice{line('host', name)}" if name in boxes else _unfit(name, section, line):
            return f"[host.{name}]: {why}"
        boxes[name] = Box(*(bool(typed_values.truth(section.get(switch))) for switch in _SWITCHES))
        warnings += unknown_keys(f"[host.{name}]", section, _SWITCHES)
    if any(not isinstance(value, str | int) for value in said.get("monitor", {}).values()):
        return f"[monitor] has a value that is not allowed{line('monitor')}; use text in quotes"
    if hub not in boxes:
        return f"the hub {quoted(hub)} is not listed{line('hub')}; it needs a [host.NAME] section of the same name"
    if not boxes[hub].daemon:
        return f"the hub {quoted(hub)} has no daemon = true{line('host', hub)}"
    return Topology(hub, boxes, tuple(warnings))


def _unfit(name: str, section: dict[str, Any], line: Callable[..., str]) -> str:
    """Return what is wrong in the section of one box."""
    for key, value in section.items():
        if isinstance(value, dict) and key not in _SWITCHES:
            return (
                f"a dot in a name starts a sub-table{line('host', name, key)}; use the machine's short name, "
                f"[host.{name}], and put its full address in ~/.ssh/config"
            )
        if typed_values.truth(value) is None if key in _SWITCHES else not isinstance(value, str | int):
            form = "true or false" if key in _SWITCHES else "text in quotes"
            return f"{quoted(key)} has a value that is not allowed{line('host', name, key)}; use {form}"
    return ""
