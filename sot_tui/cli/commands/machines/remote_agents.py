"""Resolves the names of agents and requests on other machines, which end in `@machine`."""

import os

from sot_tui.base import user_input
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import stored
from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.comm import registry
from sot_tui.identity import user_check
lazy from sot_tui.comm.home import CommHome


class RemoteAgent(Record):
    """An agent on another machine, with an open connection to that machine."""

    session: RemoteDaemonConnection
    name: str
    key: str
    """How its own machine identifies it."""
    handle: str


def explain_why_caller_is_not_user(home: CommHome) -> str:
    """Return why this process may not act on the user's behalf, or "" if it may.

    The check must run locally, because a remote machine cannot inspect this process.
    """
    return user_check.explain_why_caller_is_not_user(home, os.environ, home.procs.pid())


def open_remote_daemon_session(home: CommHome, machine: RemoteMachine) -> RemoteDaemonConnection:
    """Return a client for the daemon on another machine.

    The client refuses to send commands unless this process acts for the user, and not for an agent.
    """
    return RemoteDaemonConnection(home, os.environ, machine, lambda: explain_why_caller_is_not_user(home))


def split_name_and_machine(home: CommHome, text: str, on: RemoteMachine | None) -> tuple[str, RemoteMachine | None]:
    """Split `NAME@machine` into the name and the machine, if the user has added a machine of that name.

    Otherwise return `text` unchanged with `on`, which is the machine given with `--on`, or None for this machine.
    """
    name, _, suffix = text.rpartition("@")
    if not name.lstrip("@"):
        return text, on
    machine = stored.find_machine((on,) if on else stored.list_machines(home, os.environ), suffix)
    return (name, machine) if machine else (text, on)


def find_remote_agent(
    home: CommHome, text: str, on: RemoteMachine | None, *, by_plain_name: bool = True
) -> RemoteAgent | None:
    """Return the remote agent that `text` names, or None if the name should be looked up on this machine.

    The machine is given by `on` or by a suffix such as `@atlas`. With `by_plain_name`, an address that ends in an added
    machine's name, such as `shop-atlas`, also selects that machine. Only the selected machine is asked. If all were
    asked, one of them could claim a name that is meant for another.
    """
    name, machine = split_name_and_machine(home, user_input.parse_handle(text), on)
    if not machine and by_plain_name:
        machine = _find_machine_of_address(home, name)
    if machine is None:
        return None
    session = open_remote_daemon_session(home, machine)
    try:
        reply = session.send_request("tui.agent", name=name)
    except SotError as error:
        session.close()
        where = f"{machine.name} cannot be reached" if isinstance(error, MachineUnreachable) else f"on {machine.name}"
        raise RefusedError(f"{where}: {error.message}") from error
    return RemoteAgent(session, sanitize_line(name), get_str(reply, "key"), get_str(reply, "handle"))


def _find_machine_of_address(home: CommHome, address: str) -> RemoteMachine | None:
    """Return the remote machine that an address ends in, such as `atlas` for `shop-atlas`.

    None if the user has added no such machine, or if the address is in this machine's registry.
    """
    try:
        machines = stored.list_machines(home, os.environ)
    except SotError:
        return None  # the name is then looked up here, and reported as unknown
    machine = next((added for added in machines if address.lower().endswith(f"-{added.name}")), None)
    if machine is None:
        return None
    known = registry.read_registry(home)
    if isinstance(known, registry.RegistryReadFailed):
        return None if os.path.lexists(home.path) else machine
    return None if user_input.parse_handle(address, known.entries_by_handle) in known.entries_by_handle else machine
