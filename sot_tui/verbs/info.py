"""`sot-tui info`: where everything is, and which value each setting has.

Every path whether or not something is there, every key of the settings with where its value comes from, every variable
that sets a time, the mount and the lock manager. It looks only: nothing is made, locked, stamped or written.
"""

from __future__ import annotations

import os
import sys

from sot_tui.base import about, config, options, paths
from sot_tui.base.clock import age_text, seconds_said
from sot_tui.base.config import Source
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm import mounts
from sot_tui.comm.home import PROTOCOL_VERSION, home_here
from sot_tui.fleet import from_registry
from sot_tui.setup import probes, scripts
from sot_tui.setup.checks import daemon_checks
from sot_tui.verbs.shared.console import misused, say, say_json, tell
from sot_tui.wire import endpoints, topology

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui info                  show every path and setting, and where each value comes from
  sot-tui info --json           the same as JSON (docs/json.md)

Usage: sot-tui info [--json]

It changes nothing. To check for problems, run `sot-tui doctor`.
"""


def main(argv: list[str]) -> int:
    """Print it all; the exit code is 0, or 2 (usage)."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"sot-tui info: {given.stray}")
    home = home_here()
    settings = config.read(os.environ, home.disk)
    tell(*(f"note: {warning}" for warning in settings.warnings))
    facts = _facts(home, settings)
    if given.has("--json"):
        say_json(facts)
    else:
        say("".join(visible(line) + "\n" for line in _lines(facts)))
    return Exit.OK


def _facts(home: Home, settings: Config) -> dict[str, Any]:
    host, fault = probes.host_of(home)
    return {
        "versions": _versions(),
        "host": host or None,
        "host_fault": fault or None,
        "operator": (from_registry.operator(host, settings) or None) if host else None,
        "paths": _paths(home, settings),
        "settings": [
            {"key": key.name, "value": settings.values[key.name], "source": settings.sources[key.name].value}
            for key in config.KEYS
        ],
        "variables": [_variable(variable) for variable in probes.VARIABLES],
        "topology": _topology(home, host),
        "endpoints": _endpoints(home, host),
        "links": _links(home, host),
        "scripts": _scripts(home),
        "notifier": _notifier(home, settings),
        "mount": _mount(home),
        "lock_manager": _lock_manager(home),
    }


def _versions() -> dict[str, Any]:
    found: dict[str, Any] = {name: about.version(name, "") or None for name in ("sot-tui", "textual")}
    found["python"] = ".".join(map(str, sys.version_info[:3]))
    found["protocol"] = PROTOCOL_VERSION
    return found


def _paths(home: Home, settings: Config) -> list[dict[str, Any]]:
    named = {
        "comm home": home.path,
        "registry": home.registry,
        "registry lock": home.lock,
        "inboxes": home.inboxes,
        "cursors": home.cursors,
        "self files": home.selves,
        "lock manager": home.lock_manager,
        "settings": settings.path,
        "topology": paths.topology_file(os.environ),
        "state root": paths.state_root(os.environ),
        "daemon lock": paths.daemon_lock(os.environ),
        "own state": paths.own_state(os.environ),
        "events": paths.events_log(os.environ),
        "set aside": paths.set_aside_file(os.environ),
    }
    found = []
    for name, path in named.items():
        entry = probes.entry_at(home, path)
        there = None if entry.fault else entry.mode is not None
        found.append({"name": name, "path": path, "there": there})
    return found


def _variable(variable: probes.Variable) -> dict[str, Any]:
    fault = probes.fault_of(variable)
    source = Source.ENVIRONMENT if os.environ.get(variable.name) else Source.DEFAULT
    return {
        "name": variable.name,
        "value": None if fault else seconds_said(os.environ, variable.name, variable.default),
        "source": source.value,
        "help": variable.help,
        "fault": fault or None,
    }


def _topology(home: Home, host: str) -> dict[str, Any]:
    found = topology.read(os.environ, home.disk)
    listed = found if isinstance(found, topology.Topology) else None
    return {
        "role": daemon_checks.role(host, found) or None,
        "hub": listed.hub if listed else None,
        "boxes": list(listed.boxes) if listed else [],
        "fault": found.why if isinstance(found, topology.Unlisted) else None,
    }


def _endpoints(home: Home, host: str) -> dict[str, Any]:
    own = endpoints.of_this_box(home, os.environ)
    hub = endpoints.of_the_hub(home, os.environ, host)
    return {
        "socket": endpoints.own_socket(home, os.environ) or None,
        "daemon": own.endpoint or None,
        "relay": hub.endpoint or None,
        "notes": list(dict.fromkeys((*own.notes, *hub.notes))),
    }


def _links(home: Home, host: str) -> dict[str, Any] | None:
    found = probes.links_of(home, host)
    if found is None:
        return None
    stands = found.standing._asdict() if found.standing is not None else None
    return {
        "to": found.concern.hub or None,
        "from": list(found.concern.others),
        "standing": stands,
        "fault": found.fault or None,
    }


def _scripts(home: Home) -> dict[str, Any]:
    found = scripts.standing(home, probes.release())
    return {
        "folder": found.folder,
        "state": found.stand.value,
        "version": found.version or None,
        "names": list(found.names),
        "fault": found.fault or None,
    }


def _notifier(home: Home, settings: Config) -> dict[str, Any]:
    from sot_tui.notify.notifier_status import standing  # noqa: PLC0415  (what serves is heavy, and a usage error needs none)

    found = standing(home, os.environ, settings)
    serves, last = found.server, found.last
    return {
        "sender": found.sender,
        "disabled": found.disabled,
        "socket": found.socket,
        "served_by": {"pid": serves.pid, "what": serves.what} if serves else None,
        "quiet_hours": found.quiet_hours or None,
        "quiet_now": found.quiet_now,
        "held": found.held,
        "last": last._asdict() if last else None,
        "serving": [
            {"pid": one.pid, "what": one.what, "sends": one.sends.value, "settings": one.settings or None}
            for one in found.serving
        ],
    }


def _mount(home: Home) -> dict[str, Any]:
    mount = mounts.home_mount(home)
    return {
        "point": mount.point if mount else None,
        "kind": mount.kind if mount else None,
        "source": mount.source if mount else None,
        "fresh_reads": mounts.proves_fresh_reads(home),
    }


def _lock_manager(home: Home) -> dict[str, Any]:
    fault = None
    try:
        record = mounts.lock_record(home)
    except OSError as error:
        record, fault = None, error.strerror or str(error)
    return {
        "here": mounts.lock_identity(home),
        "recorded": record.manager if record else None,
        "writer": (record.writer or None) if record else None,
        "files_here": mounts.appends_here(home) is not None,
        "fault": fault,
    }


# -- in words ---------------------------------------------------------------------------------------------------------

_WIDE = 26
"""Cells of the first column: the longest name of a variable, and two."""


def _lines(facts: dict[str, Any]) -> list[str]:
    versions, mount, manager = facts["versions"], facts["mount"], facts["lock_manager"]
    told = [f"{name} {version}" for name, version in versions.items() if name in {"python", "textual"} and version]
    lines = [
        _line("version", f"sot-tui {versions['sot-tui'] or '(not installed)'}, sot-comm protocol v{PROTOCOL_VERSION}"),
        _line("", ", ".join(told)),
        _line("machine", facts["host"] or f"none: {facts['host_fault']}"),
        _line("your address", f"@{facts['operator']}" if facts["operator"] else "none"),
        "",
    ]
    lines += [
        _line(_PATH_LABELS.get(one["name"], one["name"]), one["path"] + _THERE[one["there"]]) for one in facts["paths"]
    ]
    lines.append("")
    lines += [_line(one["key"], f"{_value(one['value'])}  ({one['source']})") for one in facts["settings"]]
    lines.append("")
    for one in facts["variables"]:
        said = one["fault"] or f"{one['value']:g} s  ({one['source']}; {one['help']})"
        lines.append(_line(one["name"], said))
    on = f"{mount['kind']}, {mount['source']} mounted on {mount['point']}" if mount["kind"] else "unknown"
    fresh = "reads are up to date" if mount["fresh_reads"] else "reads may be out of date"
    record = manager["recorded"] or (f"could not be read: {manager['fault']}" if manager["fault"] else "none")
    files = "sending works without a daemon" if manager["files_here"] else "sending needs a running daemon"
    boxes, ways, stubs = facts["topology"], facts["endpoints"], facts["scripts"]
    role = daemon_checks.describe_role(boxes["role"] or "")
    state = f"{stubs['state']}{': ' + stubs['fault'] if stubs['fault'] else ''}"
    lines += [
        "",
        _line("role", role or f"unknown: {boxes['fault'] or 'this machine is not listed'}"),
        _line("daemon socket", ways["socket"] or "none"),
        _line("daemon", ways["daemon"] or "not running"),
        _line("hub", ways["relay"] or "none"),
        *(_line("", note) for note in ways["notes"]),
        *_link_lines(facts["links"]),
        _line("scripts", f"{state}{', ' + stubs['version'] if stubs['version'] else ''}, in {stubs['folder']}"),
        *(_line("", name) for name in stubs["names"] if stubs["state"] != scripts.Stand.MISSING.value),
    ]
    lines += ["", *_notifier_lines(facts["notifier"])]
    lines += [
        "",
        _line("file system", f"{on}; {fresh}"),
        _line("file locks here", manager["here"]),
        _line("file locks recorded", record + (f", by {manager['writer']}" if manager["writer"] else "")),
        _line("", files),
    ]
    return lines


def _link_lines(found: dict[str, Any] | None) -> list[str]:
    if found is None:
        return []
    stands, hub = found["standing"], found["to"]
    if stands is None:
        return [_line("link" if hub else "links", found["fault"] or "none: the daemon is not running")]
    if not hub:
        missing = f"; not linked: {', '.join(stands['missing'])}" if stands["missing"] else ""
        return [_line("links", f"linked: {', '.join(stands['linked']) or 'none'}{missing}")]
    age = age_text(stands["since_s"])
    if stands["up"]:
        return [_line("link", f"connected to {stands['hub']} for {age}")]
    if not stands["hub"]:
        return [_line("link", f"none: the daemon started before {hub} was set as the hub")]
    again = f"next try in {stands['next_try_s']} s" if stands["next_try_s"] else "trying now"
    why = f"{stands['why']}; " if stands["why"] else ""
    return [_line("link", f"disconnected from {stands['hub']} for {age}: {why}{again}")]


def _notifier_lines(found: dict[str, Any]) -> list[str]:
    serves, last, held = found["served_by"], found["last"], found["held"]
    sender = "switched off ($STEWARD_NTFY_DISABLED)" if found["disabled"] else "off: no topic is configured"
    hours = f"{found['quiet_hours']}{', now' if found['quiet_now'] else ''}" if found["quiet_hours"] else "none"
    kept = "the held notifications cannot be read" if held is None else f"{held} held back" if held else ""
    return [
        _line("phone notifications", "on" if found["sender"] else sender),
        _line("notification socket", found["socket"]),
        _line("served by", f"the {serves['what']} (pid {serves['pid']})" if serves else "nothing"),
        *(
            _line("" if at else "senders", f"the {one['what']} (pid {one['pid']}) {_SENDS[one['sends']]}{_reads(one)}")
            for at, one in enumerate(found["serving"])
        ),
        _line("quiet hours", f"{hours}; {kept}" if kept else hours),
        _line("last notification", f"{last['result']} at {last['at']} ({last['reason']})" if last else "none"),
    ]


_SENDS = {
    "as here": "uses the same topic as this shell",
    "nowhere": "has no topic",
    "elsewhere": "uses a different topic or token than this shell",
    "somewhere": "has a topic from its own environment",
}
"""What is said of a process that pushes, by how it stands to this environment."""


def _reads(one: dict[str, Any]) -> str:
    return f"; its settings are {one['settings']}" if one["settings"] else ""


_THERE = {True: "", False: "  (does not exist)", None: "  (cannot be read)"}
_PATH_LABELS = {
    "comm home": "message folder",
    "registry": "agent list",
    "registry lock": "agent list lock",
    "cursors": "read positions",
    "self files": "agent identities",
    "lock manager": "file lock record",
    "topology": "machines",
    "state root": "data folder",
    "own state": "dashboard data",
    "events": "event log",
    "set aside": "snoozed agents",
}


def _line(name: str, said: str) -> str:
    return f"{name:<{_WIDE}}{said}"


def _value(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return f'"{value}"' if isinstance(value, str) else f"{value:g}"
