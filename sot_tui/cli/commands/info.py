"""`sot-tui info`: print sot-tui's paths, settings and connections.

It lists every path, whether or not it exists; every setting and duration variable, with the source of its value; and
the message folder's file system and lock manager. Nothing is created, locked or written.
"""

import os
import sys
from typing import Any

from msgspec.structs import asdict

from sot_tui.base import about, config, options, paths
from sot_tui.base.clock import format_age, read_env_seconds
from sot_tui.base.errors import ExitCode
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_json, print_stderr, write_stdout
from sot_tui.client import endpoints, topology
from sot_tui.comm import mounts
from sot_tui.comm.home import PROTOCOL_VERSION, CommHome, get_current_comm_home
from sot_tui.fleet import from_registry
from sot_tui.keys.settings import format_actions, load_keymap
from sot_tui.setup import probes, scripts
from sot_tui.setup.doctor import daemon_checks
from sot_tui.setup.doctor.finding import name_process
lazy from sot_tui.notify.notifier_status import read_notifier_status

USAGE = """\
Examples:
  sot-tui info                  show every path and setting, and where each value comes from
  sot-tui info --json           the same as JSON (docs/reference/json.md)
  sot-tui info --keys           list every action and its keys, for [keys] in the settings

Usage: sot-tui info [--json | --keys]

It changes nothing. To check for problems, run `sot-tui doctor`.
"""


def main(argv: list[str]) -> int:
    """Print sot-tui's paths, settings and connections as text or JSON. Exit with 2 on a usage error."""
    args = options.parse_options(argv, USAGE)
    if args.has_option("--json") and args.has_option("--keys"):
        raise options.CommandLineError("choose one of --json and --keys")
    home = get_current_comm_home()
    settings = config.load_config(os.environ, home.disk)
    print_stderr(*(f"note: {warning}" for warning in settings.warnings))
    if args.has_option("--keys"):
        keymap, warnings = load_keymap(settings)
        print_stderr(*(f"note: {warning}" for warning in warnings))
        write_stdout("".join(sanitize_line(line) + "\n" for line in format_actions(keymap)))
        return ExitCode.OK
    facts = _gather_info(home, settings)
    if args.has_option("--json"):
        print_json(facts)
    else:
        lines = (f"{label:<{_LABEL_WIDTH}}{value}" if label or value else "" for label, value in _format_info(facts))
        write_stdout("".join(sanitize_line(line) + "\n" for line in lines))
    return ExitCode.OK


def _gather_info(home: CommHome, settings: config.Config) -> dict[str, Any]:
    host, error = probes.read_host_name(home)
    return {
        "versions": _gather_versions(),
        "host": host or None,
        "host_fault": error or None,
        "operator": (from_registry.get_user_mail_address(host, settings) or None) if host else None,
        "paths": _list_state_and_config_paths(home, settings),
        "settings": [
            {"key": key.name, "value": settings.values[key.name], "source": settings.sources[key.name].value}
            for key in config.KEYS
        ],
        "variables": [_describe_env_variable(variable) for variable in probes.DURATION_VARIABLES],
        "topology": _gather_topology(home, host),
        "endpoints": _gather_daemon_endpoints(home, host),
        "links": _gather_machine_links(home, host),
        "scripts": _gather_script_status(home),
        "notifier": _gather_notifier_status(home, settings),
        "mount": _gather_file_system_info(home),
        "lock_manager": _gather_lock_manager_info(home),
    }


def _gather_versions() -> dict[str, Any]:
    versions: dict[str, Any] = {name: about.get_package_version(name, "") or None for name in ("sot-tui", "textual")}
    versions["python"] = ".".join(map(str, sys.version_info[:3]))
    versions["protocol"] = PROTOCOL_VERSION
    return versions


def _list_state_and_config_paths(home: CommHome, settings: config.Config) -> list[dict[str, Any]]:
    named = {
        "comm home": home.path,
        "registry": home.registry_path,
        "registry lock": home.registry_lock_path,
        "inboxes": home.inbox_folder,
        "cursors": home.cursor_folder,
        "self files": home.session_identity_files_folder,
        "lock manager": home.lock_manager_file_path,
        "settings": settings.path,
        "topology": paths.hosts_file_path(os.environ),
        "state root": paths.daemon_state_folder(os.environ),
        "daemon lock": paths.daemon_lock_path(os.environ),
        "own state": paths.tui_state_folder(os.environ),
        "events": paths.events_log_path(os.environ),
        "set aside": paths.snoozed_agents_file_path(os.environ),
    }
    entries = []
    for name, path in named.items():
        entry = probes.stat_path(home, path)
        exists = None if entry.error else entry.mode is not None
        entries.append({"name": name, "path": path, "there": exists})
    return entries


def _describe_env_variable(variable: probes.DurationEnvVariable) -> dict[str, Any]:
    error = probes.find_env_variable_error(variable)
    source = config.SettingSource.ENVIRONMENT if os.environ.get(variable.name) else config.SettingSource.DEFAULT
    return {
        "name": variable.name,
        "value": None if error else read_env_seconds(os.environ, variable.name, variable.default),
        "source": source.value,
        "help": variable.help,
        "fault": error or None,
    }


def _gather_topology(home: CommHome, host: str) -> dict[str, Any]:
    machines = topology.read_topology(os.environ, home.disk)
    listed = machines if isinstance(machines, topology.MachineTopology) else None
    return {
        "role": daemon_checks.describe_topology_role(host, machines) or None,
        "hub": listed.hub if listed else None,
        "boxes": list(listed.machines) if listed else [],
        "fault": machines.reason if isinstance(machines, topology.NoRouteToMachine) else None,
    }


def _gather_daemon_endpoints(home: CommHome, host: str) -> dict[str, Any]:
    own = endpoints.find_local_daemon(home, os.environ)
    hub = endpoints.find_hub(home, os.environ, host)
    return {
        "socket": endpoints.local_socket_path(home, os.environ) or None,
        "daemon": own.endpoint or None,
        "relay": hub.endpoint or None,
        "notes": list(dict.fromkeys((*own.warnings, *hub.warnings))),
    }


def _gather_machine_links(home: CommHome, host: str) -> dict[str, Any] | None:
    probe = probes.query_machine_links(home, host)
    if probe is None:
        return None
    link_state = asdict(probe.standing) if probe.standing is not None else None
    return {
        "to": probe.concern.hub or None,
        "from": list(probe.concern.others),
        "standing": link_state,
        "fault": probe.error or None,
    }


def _gather_script_status(home: CommHome) -> dict[str, Any]:
    status = scripts.inspect_scripts(home, about.RELEASE)
    return {
        "folder": status.folder,
        "state": status.state.value,
        "version": status.version or None,
        "names": list(status.names),
        "fault": status.error or None,
    }


def _gather_notifier_status(home: CommHome, settings: config.Config) -> dict[str, Any]:
    status = read_notifier_status(home, os.environ, settings)
    server = status.server
    last = status.last
    return {
        "sender": status.sender,
        "disabled": status.disabled,
        "socket": status.socket,
        "served_by": {"pid": server.pid, "what": server.what} if server else None,
        "quiet_hours": status.quiet_hours or None,
        "quiet_now": status.quiet_now,
        "held": status.held,
        "last": asdict(last) if last else None,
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


def _gather_file_system_info(home: CommHome) -> dict[str, Any]:
    mount = mounts.find_comm_home_mount(home)
    return {
        "point": mount.point if mount else None,
        "kind": mount.fs_type if mount else None,
        "source": mount.source if mount else None,
        "fresh_reads": mounts.comm_home_guarantees_fresh_reads(home),
    }


def _gather_lock_manager_info(home: CommHome) -> dict[str, Any]:
    read_error = None
    try:
        record = mounts.read_lock_manager_record(home)
    except OSError as error:
        record = None
        read_error = error.strerror or str(error)
    return {
        "here": mounts.identify_file_locking_system(home),
        "recorded": record.manager if record else None,
        "writer": (record.writer or None) if record else None,
        "files_here": mounts.get_lock_manager_if_may_write_inbox(home) is not None,
        "fault": read_error,
    }


_LABEL_WIDTH = 26
"""Width of the label column: the longest variable name plus two."""
_BLANK = ("", "")


def _format_info(facts: dict[str, Any]) -> list[tuple[str, str]]:
    """Return the report as (label, value) lines. An empty label continues the entry above it."""
    versions = facts["versions"]
    mount = facts["mount"]
    manager = facts["lock_manager"]
    library_versions = [
        f"{name} {version}" for name, version in versions.items() if name in {"python", "textual"} and version
    ]
    lines = [
        ("version", f"sot-tui {versions['sot-tui'] or '(not installed)'}, sot-comm protocol v{PROTOCOL_VERSION}"),
        ("", ", ".join(library_versions)),
        ("machine", facts["host"] or f"none: {facts['host_fault']}"),
        ("you", f"agents write to you at @{facts['operator']}" if facts["operator"] else "none"),
        _BLANK,
    ]
    lines += [
        (_PATH_LABELS.get(item["name"], item["name"]), item["path"] + _EXISTENCE_NOTES[item["there"]])
        for item in facts["paths"]
    ]
    lines.append(_BLANK)
    lines += [
        (item["key"], f"{_format_setting_value(item['value'])}  ({item['source']})") for item in facts["settings"]
    ]
    lines.append(_BLANK)
    for item in facts["variables"]:
        description = item["fault"] or f"{item['value']:g} s  ({item['source']}; {item['help']})"
        lines.append((item["name"], description))
    file_system = f"{mount['kind']}, {mount['source']} mounted on {mount['point']}" if mount["kind"] else "unknown"
    fresh = "reads are up to date" if mount["fresh_reads"] else "reads may be out of date"
    record = manager["recorded"] or (f"could not be read: {manager['fault']}" if manager["fault"] else "none")
    delivery = (
        "sending works without a background service"
        if manager["files_here"]
        else "sending needs a running background service"
    )
    machines = facts["topology"]
    routes = facts["endpoints"]
    script_facts = facts["scripts"]
    role = daemon_checks.format_machine_role(machines["role"] or "")
    state = script_facts["state"]
    if script_facts["fault"]:
        state += f": {script_facts['fault']}"
    if script_facts["version"]:
        state += f", {script_facts['version']}"
    lines += [
        _BLANK,
        ("role", role or f"unknown: {machines['fault'] or 'this machine is not listed'}"),
        ("socket", routes["socket"] or "none"),
        ("background service", routes["daemon"] or "not running"),
        ("hub", routes["relay"] or "none"),
        *(("", note) for note in routes["notes"]),
        *_format_machine_links(facts["links"]),
        ("scripts", f"{state}, in {script_facts['folder']}"),
        *(
            ("", name)
            for name in script_facts["names"]
            if script_facts["state"] != scripts.ScriptsInstallState.MISSING.value
        ),
    ]
    lines += [_BLANK, *_format_notifier_status(facts["notifier"])]
    lines += [
        _BLANK,
        ("file system", f"{file_system}; {fresh}"),
        ("file locks here", manager["here"]),
        ("file locks recorded", record + (f", by {manager['writer']}" if manager["writer"] else "")),
        ("", delivery),
    ]
    return lines


def _format_machine_links(links: dict[str, Any] | None) -> list[tuple[str, str]]:
    """Return the (label, value) lines about links: the hub lists its machines, and any other shows its own link."""
    if links is None:
        return []
    # `standing` is the link's state as the daemon reports it. `to` names the hub, and is empty on the hub itself.
    link_state = links["standing"]
    hub = links["to"]
    if link_state is None:
        return [("link" if hub else "links", links["fault"] or "none: the background service is not running")]
    if not hub:
        missing = f"; not linked: {', '.join(link_state['missing'])}" if link_state["missing"] else ""
        return [("links", f"linked: {', '.join(link_state['linked']) or 'none'}{missing}")]
    age = format_age(link_state["since_s"])
    if link_state["up"]:
        return [("link", f"connected to {link_state['hub']} for {age}")]
    if not link_state["hub"]:
        return [("link", f"none: the background service started before {hub} was set as the hub")]
    retry = f"next try in {link_state['next_try_s']} s" if link_state["next_try_s"] else "trying now"
    why = f"{link_state['why']}; " if link_state["why"] else ""
    return [("link", f"disconnected from {link_state['hub']} for {age}: {why}{retry}")]


def _format_notifier_status(notifier: dict[str, Any]) -> list[tuple[str, str]]:
    """Return the (label, value) lines about phone notifications: who sends them, quiet hours, and the last result."""
    server = notifier["served_by"]
    last = notifier["last"]
    held = notifier["held"]
    sender = "switched off ($STEWARD_NTFY_DISABLED)" if notifier["disabled"] else "off: no topic is configured"
    hours = notifier["quiet_hours"] or "none"
    if notifier["quiet_hours"] and notifier["quiet_now"]:
        hours += ", now"
    if held is None:
        hours += "; the held notifications cannot be read"
    elif held:
        hours += f"; {held} held back"
    return [
        ("phone notifications", "on" if notifier["sender"] else sender),
        ("notification socket", notifier["socket"]),
        ("served by", f"the {name_process(server['what'])} (pid {server['pid']})" if server else "nothing"),
        *(
            (
                "" if index else "senders",
                (
                    f"the {name_process(process['what'])} (pid {process['pid']}) "
                    f"{_SENDER_DESCRIPTIONS[process['sends']]}{_format_process_settings_suffix(process)}"
                ),
            )
            for index, process in enumerate(notifier["serving"])
        ),
        ("quiet hours", hours),
        ("last notification", f"{last['result']} at {last['at']} ({last['reason']})" if last else "none"),
    ]


_SENDER_DESCRIPTIONS = {
    "as here": "uses the same topic as this shell",
    "nowhere": "has no topic",
    "elsewhere": "uses a different topic or token than this shell",
    "somewhere": "has a topic from its own environment",
}
"""Describes a running notification sender by how its topic compares with this shell's."""


def _format_process_settings_suffix(process: dict[str, Any]) -> str:
    return f"; its settings are {process['settings']}" if process["settings"] else ""


_EXISTENCE_NOTES = {True: "", False: "  (does not exist)", None: "  (cannot be read)"}
_PATH_LABELS = {
    "comm home": "message folder",
    "registry": "address book",
    "registry lock": "address book lock",
    "cursors": "read positions",
    "self files": "agent identities",
    "lock manager": "file lock record",
    "topology": "machines",
    "state root": "data folder",
    "daemon lock": "service lock",
    "own state": "dashboard data",
    "events": "event log",
    "set aside": "snoozed agents",
}


def _format_setting_value(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return f'"{value}"' if isinstance(value, str) else f"{value:g}"
