"""Adds a remote machine: connects to it, installs sot-tui if asked, starts its daemon and saves it in the list.

Both `sot-tui machine add` and the dashboard use this module. Its functions block.
"""

from __future__ import annotations

from sot_tui.base import about
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import names
from sot_tui.wire import client as wire, endpoints
from sot_tui.wire.machines import installing, ssh, stored
from sot_tui.wire.machines.daemon_session import LOGIN_SECS, RemoteDaemonSession

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.wire.machines.stored import RemoteMachine


class AddedMachine(NamedTuple):
    """A remote machine that has just been added, and the version of sot-tui that its daemon runs."""

    machine: RemoteMachine
    version: str

    @property
    def is_same_version(self) -> bool:
        return self.version == about.get_package_version()


def add_machine(
    home: CommHome,
    environ: Mapping[str, str],
    machine: RemoteMachine,
    *,
    may_prompt: bool = False,
    install: bool = False,
) -> AddedMachine:
    """Add a remote machine, or check one that was added before. Nothing is stored unless its daemon answers.

    With `may_prompt`, ssh may prompt on the terminal. With `install`, the running version of sot-tui is installed on
    the machine first. Raises NotInstalledOnMachine if a retry with `install` would help, LoginFailed if one with
    `may_prompt` might, and otherwise SotError or OSError.
    """
    listed = stored.list_machines(home, environ)
    stored.raise_if_machine_cannot_be_added(listed, machine)
    machine = machine._replace(program=next((old.program for old in listed if old.target == machine.target), ""))
    if install:
        machine = machine._replace(
            program=installing.install_this_version(home, environ, machine, may_prompt=may_prompt)
        )
    with RemoteDaemonSession(home, environ, machine, login_secs=None if may_prompt else LOGIN_SECS) as session:
        daemon = session.connect()
    if daemon.session == _query_local_engine_session_id(home, environ):
        raise RefusedError(f"{machine.target} is this machine, whose agents are already listed")
    machine = machine._replace(program=session.program if ssh.is_safe_program_path(session.program) else "")
    stored.save_machine(home, environ, machine)
    return AddedMachine(machine, daemon.version)


def _query_local_engine_session_id(home: CommHome, environ: Mapping[str, str]) -> object:
    """Return the id that identifies the current run of the local engine, or None if no engine answers."""
    endpoint = endpoints.find_running_engine(home, environ)
    caller = wire.build_client_identity(environ, names.get_configured_host_name(environ, home.procs), "")
    reply = wire.send_request(home.clock, endpoint, caller, "hello", {}, 2.0) if endpoint else None
    return reply.payload.get("session_id") if isinstance(reply, wire.DaemonResponse) else None
