"""Stores the list of remote machines whose agents appear in the dashboard.

The list has the machines that the user added, and the hub named in `hosts.toml`.
"""

import re
from collections.abc import Mapping
from typing import Any

from msgspec.structs import astuple

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import links, topology
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome

MACHINES_LIMIT = 50
"""The most machines that can be added. Each keeps one ssh process running while a dashboard is open."""

_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,39}", re.ASCII)
"""A machine's name, such as `build-2`."""
_SSH_TARGET = re.compile(r"(ssh://)?([\w][\w.+@-]*@)?(?P<host>\w[\w.-]*|\[[\w:.%]+\])(?(1)(:\d{1,5})?)", re.ASCII)
"""A destination such as `me@build` or `ssh://me@build:2222`. Only the URL form can have a port."""
_TARGET_CHARS = 300


class RemoteMachine(Record):
    """Another machine that runs agents, and how ssh reaches it."""

    name: str
    """The label of its agents, and the prefix of their addresses on the command line."""
    target: str
    """The destination as ssh takes it: a host, an alias from the ssh config, `user@host` or `ssh://user@host:port`."""
    program: str = ""
    """The path of `sot-tui` there; empty if it has to be searched for."""
    is_hub: bool = False
    """The machine is listed because `hosts.toml` links this one to it, not because the user added it."""


class _StoredMachines(Record):
    machines: tuple[RemoteMachine, ...]
    hidden_hubs: tuple[str, ...] = ()
    """Hubs that the user removed from the list. Their mail link is not affected."""


def machines_file_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/remote-machines.json"


def parse_machine(target: str, name: str = "") -> RemoteMachine:
    """Build a machine from the ssh destination that the user typed. Raises UsageError if it or `name` is invalid.

    `name` defaults to the host name up to its first dot.
    """
    match = _SSH_TARGET.fullmatch(target) if len(target) <= _TARGET_CHARS else None
    if match is None:
        raise UsageError(
            f"'{sanitize_line(target, 80)}' is not an ssh host; use HOST, USER@HOST or ssh://USER@HOST:PORT"
        )
    if not name:
        host = match["host"].lower()
        is_address = host.startswith("[") or host.replace(".", "").isdigit()
        name = re.sub(r"[^a-z0-9._-]+", "-", host if is_address else host.partition(".")[0]).strip("-_")[:40]
    if not _NAME.fullmatch(name.lower()):
        raise UsageError(
            f"'{sanitize_line(name, 80)}' cannot name a machine: use up to 40 letters, digits, '.', '_' or '-'"
        )
    return RemoteMachine(name.lower(), target)


def list_machines(home: CommHome, environ: Mapping[str, str]) -> tuple[RemoteMachine, ...]:
    """Return the remote machines that the user added, followed by the hub if connected to one.

    Raises UnreadableError if the stored list cannot be read.
    """
    stored = _read_machines_file(_open_machines_file(home, environ))
    hub = _find_linked_hub(home, environ)
    if hub is None or hub.name in stored.hidden_hubs or find_machine(stored.machines, hub.name):
        return stored.machines
    return (*stored.machines, hub)


def list_hosts_toml_machines_not_added(home: CommHome, environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return the machines in `hosts.toml` whose agents are not shown, except those that the user removed.

    They exchange mail with this machine, but their agents appear only after `sot-tui machine add`.
    """
    hosts = topology.read_topology(environ, home.disk)
    if not isinstance(hosts, topology.MachineTopology):
        return ()
    own = names.get_configured_host_name(environ, home.procs).lower()
    listed = list_machines(home, environ)
    hidden = _read_machines_file(_open_machines_file(home, environ)).hidden_hubs
    is_frontend = own in hosts.machines and hosts.machines[own].frontend and own != hosts.hub
    return tuple(
        name
        for name, config in hosts.machines.items()
        # Machines that are no frontends share the hub's registry, so they already list each other's agents.
        if (config.frontend or (is_frontend and config.daemon))
        and name not in {own, *hidden}
        and not find_machine(listed, name)
    )


def find_machine(machines: tuple[RemoteMachine, ...], name_or_target: str) -> RemoteMachine | None:
    """Return the machine with this name, else the one with this ssh destination."""
    for machine in machines:
        if machine.name == name_or_target.lower():
            return machine
    return next((machine for machine in machines if machine.target == name_or_target), None)


def raise_if_machine_cannot_be_added(machines: tuple[RemoteMachine, ...], new: RemoteMachine) -> None:
    """Raise RefusedError if the new machine's name is used for another ssh destination, or the list is full."""
    others = [machine for machine in machines if machine.target != new.target and not machine.is_hub]
    taken = next((machine for machine in others if machine.name == new.name), None)
    if taken:
        raise RefusedError(f"the name {new.name} already stands for {taken.target}; choose another with --name")
    if len(others) >= MACHINES_LIMIT:
        raise RefusedError(f"there are already {MACHINES_LIMIT} machines; remove one first")


def save_machine(home: CommHome, environ: Mapping[str, str], machine: RemoteMachine) -> None:
    """Add a machine to the list, replacing any entry with the same destination. Raises SotError or OSError."""
    file = _open_machines_file(home, environ)
    with file.hold_lock():
        stored = _read_machines_file(file)
        raise_if_machine_cannot_be_added(stored.machines, machine)
        added = [other for other in stored.machines if other.target != machine.target]
        hidden = tuple(name for name in stored.hidden_hubs if name != machine.name)
        _write_machines_file(
            file, _StoredMachines(tuple(sorted([*added, machine.replace(is_hub=False)], key=astuple)), hidden)
        )


def remove_machine(home: CommHome, environ: Mapping[str, str], name: str) -> RemoteMachine:
    """Take a machine off the list and return it. Nothing changes on that machine. Raises SotError or OSError."""
    file = _open_machines_file(home, environ)
    with file.hold_lock():
        machine = find_machine(list_machines(home, environ), name)
        if machine is None:
            raise RefusedError(f"there is no machine '{sanitize_line(name, 80)}'; `sot-tui machine list` shows them")
        stored = _read_machines_file(file)
        hub = _find_linked_hub(home, environ)
        # The hub comes from `hosts.toml`, so it would reappear unless it is marked as hidden.
        hidden = (hub.name,) if hub and find_machine((machine,), hub.name) else stored.hidden_hubs
        _write_machines_file(
            file, _StoredMachines(tuple(other for other in stored.machines if other != machine), hidden)
        )
    return machine


def _find_linked_hub(home: CommHome, environ: Mapping[str, str]) -> RemoteMachine | None:
    hosts = topology.read_topology(environ, home.disk)
    if hosts is None:
        return None
    link = links.find_hub_link_endpoint(hosts, names.get_configured_host_name(environ, home.procs))
    return RemoteMachine(link.target, link.target, is_hub=True) if link else None


def _open_machines_file(home: CommHome, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(home.disk, machines_file_path(environ))


def _parse_machines_file(fields: dict[str, Any]) -> _StoredMachines:
    stored = decode_stored(_StoredMachines, fields)
    try:
        added = (parse_machine(entry.target, entry.name).replace(program=entry.program) for entry in stored.machines)
        return stored.replace(machines=tuple(added))
    except UsageError as error:
        raise ValueError(error.message) from error


def _read_machines_file(file: JsonFile) -> _StoredMachines:
    return file.read_or_default_only_if_missing(_parse_machines_file, _StoredMachines(()))


def _write_machines_file(file: JsonFile, stored: _StoredMachines) -> None:
    entries = [
        {"name": machine.name, "target": machine.target, "program": machine.program} for machine in stored.machines
    ]
    file.write_or_raise_user_error({"machines": entries, "hidden_hubs": list(stored.hidden_hubs)})
