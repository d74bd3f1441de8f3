"""`sot-tui info`: print sot-tui's paths, settings and connections.

It lists every path, whether or not it exists; every setting and duration variable, with the source of its value; and
the comm home's file system and lock manager. Nothing is created, locked or written.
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
  sot-tui info --json           the same as JSON (docs/reference/json.md)

Usage: sot-tui info [--json]

It changes nothing. To check for problems, run `sot-tui doctor`.
"""


def main(argv: list[str]) -> int:
    """Print the information as text or JSON. Exit with 2 on a usage error."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"sot-tui info: {args.stray}")
    home = home_here()
    settings = config.read(os.environ, home.disk)
    tell(*(f"note: {warning}" for warning in settings.warnings))
    facts = _facts(home, settings)
    if args.has("--json"):
        say_json(facts)
    else:
        say("".join(visible(line) + "\n" for line in _lines(facts)))
    return Exit.OK


def _facts(home: Home, settings: Config) -> dict[str, Any]:
    host, error = probes.host_of(home)
    return {
        "versions": _versions(),
        "host": host or None,
        "host_fault": error or None,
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
    versions: dict[str, Any] = {name: about.version(name, "") or None for name in ("sot-tui", "textual")}
    versions["python"] = ".".join(map(str, sys.version_info[:3]))
    versions["protocol"] = PROTOCOL_VERSION
    return versions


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
    entries = []
    for name, path in named.items():
        entry = probes.entry_at(home, path)
        exists = None if entry.fault else entry.mode is not None
        entries.append({"name": name, "path": path, "there": exists})
    return entries


def _variable(variable: probes.Variable) -> dict[str, Any]:
    error = probes.fault_of(variable)
    source = Source.ENVIRONMENT if os.environ.get(variable.name) else Source.DEFAULT
    return {
        "name": variable.name,
        "value": None if error else seconds_said(os.environ, variable.name, variable.default),
        "source": source.value,
        "help": variable.help,
        "fault": error or None,
    }


def _topology(home: Home, host: str) -> dict[str, Any]:
    machines = topology.read(os.environ, home.disk)
    listed = machines if isinstance(machines, topology.Topology) else None
    return {
        "role": daemon_checks.role(host, machines) or None,
        "hub": listed.hub if listed else None,
        "boxes": list(listed.boxes) if listed else [],
        "fault": machines.why if isinstance(machines, topology.Unlisted) else None,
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
    probe = probes.links_of(home, host)
    if probe is None:
        return None
    link_state = probe.standing._asdict() if probe.standing is not None else None
    return {
        "to": probe.concern.hub or None,
        "from": list(probe.concern.others),
        "standing": link_state,
        "fault": probe.fault or None,
    }


def _scripts(home: Home) -> dict[str, Any]:
    status = scripts.standing(home, probes.release())
    return {
        "folder": status.folder,
        "state": status.stand.value,
        "version": status.version or None,
        "names": list(status.names),
        "fault": status.fault or None,
    }


def _notifier(home: Home, settings: Config) -> dict[str, Any]:
    from sot_tui.notify.notifier_status import standing  # noqa: PLC0415  (slow to import, and not needed for a usage error)

    status = standing(home, os.environ, settings)
    server, last = status.server, status.last
    return {
        "sender": status.sender,
        "disabled": status.disabled,
        "socket": status.socket,
        "served_by": {"pid": server.pid, "what": server.what} if server else None,
        "quiet_hours": status.quiet_hours or None,
        "quiet_now": status.quiet_now,
        "held": status.held,
        "last": last._asdict() if last else None,
        "serving": [
            {
                "pid": process.pid,
                "what": process.what,
                "sends": process.sends.value,
                "settings": process.settings or None,
            }
            for process in status.serving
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
    read_error = None
    try:
        record = mounts.lock_record(home)
    except OSError as error:
        record, read_error = None, error.strerror or str(error)
    return {
        "here": mounts.lock_identity(home),
        "recorded": record.manager if record else None,
        "writer": (record.writer or None) if record else None,
        "files_here": mounts.appends_here(home) is not None,
        "fault": read_error,
    }


_WIDE = 26
"""Width of the label column: the longest variable name plus two."""


def _lines(facts: dict[str, Any]) -> list[str]:
    versions, mount, manager = facts["versions"], facts["mount"], facts["lock_manager"]
    library_versions = [
        f"{name} {version}" for name, version in versions.items() if name in {"python", "textual"} and version
    ]
    lines = [
        _line("version", f"sot-tui {versions['sot-tui'] or '(not installed)'}, sot-comm protocol v{PROTOCOL_VERSION}"),
        _line("", ", ".join(library_versions)),
        _line("machine", facts["host"] or f"none: {facts['host_fault']}"),
        _line("your address", f"@{facts['operator']}" if facts["operator"] else "none"),
        "",
    ]
    lines += [
        _line(_PATH_LABELS.get(item["name"], item["name"]), item["path"] + _THERE[item["there"]])
        for item in facts["paths"]
    ]
    lines.append("")
    lines += [_line(item["key"], f"{_value(item['value'])}  ({item['source']})") for item in facts["settings"]]
    lines.append("")
    for item in facts["variables"]:
        description = item["fault"] or f"{item['value']:g} s  ({item['source']}; {item['help']})"
        lines.append(_line(item["name"], description))
    file_system = f"{mount['kind']}, {mount['source']} mounted on {mount['point']}" if mount["kind"] else "unknown"
    fresh = "reads are up to date" if mount["fresh_reads"] else "reads may be out of date"
    record = manager["recorded"] or (f"could not be read: {manager['fault']}" if manager["fault"] else "none")
    delivery = "sending works without a daemon" if manager["files_here"] else "sending needs a running daemon"
    machines, routes, script_facts = facts["topology"], facts["endpoints"], facts["scripts"]
    role = daemon_checks.describe_role(machines["role"] or "")
    state = f"{script_facts['state']}{': ' + script_facts['fault'] if script_facts['fault'] else ''}"
    lines += [
        "",
        _line("role", role or f"unknown: {machines['fault'] or 'this machine is not listed'}"),
        _line("daemon socket", routes["socket"] or "none"),
        _line("daemon", routes["daemon"] or "not running"),
        _line("hub", routes["relay"] or "none"),
        *(_line("", note) for note in routes["notes"]),
        *_link_lines(facts["links"]),
        _line(
            "scripts",
            f"{state}{', ' + script_facts['version'] if script_facts['version'] else ''}, in {script_facts['folder']}",
        ),
        *(_line("", name) for name in script_facts["names"] if script_facts["state"] != scripts.Stand.MISSING.value),
    ]
    lines += ["", *_notifier_lines(facts["notifier"])]
    lines += [
        "",
        _line("file system", f"{file_system}; {fresh}"),
        _line("file locks here", manager["here"]),
        _line("file locks recorded", record + (f", by {manager['writer']}" if manager["writer"] else "")),
        _line("", delivery),
    ]
    return lines


def _link_lines(links: dict[str, Any] | None) -> list[str]:
    if links is None:
        return []
    link_state, hub = links["standing"], links["to"]
    if link_state is None:
        return [_line("link" if hub else "links", links["fault"] or "none: the daemon is not running")]
    if not hub:
        missing = f"; not linked: {', '.join(link_state['missing'])}" if link_state["missing"] else ""
        return [_line("links", f"linked: {', '.join(link_state['linked']) or 'none'}{missing}")]
    age = age_text(link_state["since_s"])
    if link_state["up"]:
        return [_line("link", f"connected to {link_state['hub']} for {age}")]
    if not link_state["hub"]:
        return [_line("link", f"none: the daemon started before {hub} was set as the hub")]
    retry = f"next try in {link_state['next_try_s']} s" if link_state["next_try_s"] else "trying now"
    why = f"{link_state['why']}; " if link_state["why"] else ""
    return [_line("link", f"disconnected from {link_state['hub']} for {age}: {why}{retry}")]


def _notifier_lines(notifier: dict[str, Any]) -> list[str]:
    server, last, held = notifier["served_by"], notifier["last"], notifier["held"]
    sender = "switched off ($STEWARD_NTFY_DISABLED)" if notifier["disabled"] else "off: no topic is configured"
    hours = (
        f"{notifier['quiet_hours']}{', now' if notifier['quiet_now'] else ''}" if notifier["quiet_hours"] else "none"
    )
    held_note = "the held notifications cannot be read" if held is None else f"{held} held back" if held else ""
    return [
        _line("phone notifications", "on" if notifier["sender"] else sender),
        _line("notification socket", notifier["socket"]),
        _line("served by", f"the {server['what']} (pid {server['pid']})" if server else "nothing"),
        *(
            _line(
                "" if index else "senders",
                f"the {process['what']} (pid {process['pid']}) {_SENDS[process['sends']]}{_reads(process)}",
            )
            for index, process in enumerate(notifier["serving"])
        ),
        _line("quiet hours", f"{hours}; {held_note}" if held_note else hours),
        _line("last notification", f"{last['result']} at {last['at']} ({last['reason']})" if last else "none"),
    ]


_SENDS = {
    "as here": "uses the same topic as this shell",
    "nowhere": "has no topic",
    "elsewhere": "uses a different topic or token than this shell",
    "somewhere": "has a topic from its own environment",
}
"""Describes a running notification sender by how its topic compares with this shell's."""


def _reads(process: dict[str, Any]) -> str:
    return f"; its settings are {process['settings']}" if process["settings"] else ""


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


def _line(name: str, value: str) -> str:
    return f"{name:<{_WIDE}}{value}"


def _value(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return f'"{value}"' if isinstance(value, str) else f"{value:g}"
