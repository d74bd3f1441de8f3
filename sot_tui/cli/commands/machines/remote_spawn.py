"""Starts an agent on another machine for `sot-tui spawn`. That machine validates the folder, agent and name."""

import os

from sot_tui.base import paths
from sot_tui.base.errors import SotError, UsageError
from sot_tui.base.jsonline import get_str
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.client.machines import stored
from sot_tui.client.machines.stored import RemoteMachine
from sot_tui.spawn.spawning import SpawnRequest, TerminalCommandFailure, TerminalCommandSuccess
lazy from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.terminals import CreateRow


def split_folder_and_machine(home: CommHome, text: str, on: RemoteMachine | None) -> tuple[str, RemoteMachine | None]:
    """Split scp-style `machine:FOLDER` text into the folder and the machine.

    Return `text` and `on` unchanged if `on` is set, if `text` is an existing local path, or if the machine is unknown.
    """
    name, colon, folder = text.partition(":")
    if on or not colon or "/" in name or os.path.lexists(text):
        return text, on
    machine = stored.find_machine(stored.list_machines(home, os.environ), name)
    return (folder, machine) if machine else (text, None)


def spawn_on_machine(
    home: CommHome, machine: RemoteMachine, request: SpawnRequest
) -> TerminalCommandSuccess | TerminalCommandFailure:
    """Start the agent and queue its task. A relative folder is relative to the home folder on the remote machine."""
    if not request.folder:
        raise UsageError(f"say which folder on {machine.name}, as in: sot-tui spawn {machine.name}:src/api")
    notes: tuple[str, ...] = ()
    try:
        with remote_agents.open_remote_daemon_session(home, machine) as session:
            folder, remembered = resolve_remote_folder_and_args(session, request)
            if request.arguments is None and remembered:
                arguments = sanitize_line(" ".join(remembered))
                notes = (f"note: using the remembered arguments {arguments} (a bare -- clears them)",)
            command = CreateRow(
                label=request.label,
                root=folder,
                agent=request.agent,
                agent_name=request.name,
                task=request.task,
                account=request.account,
                arguments=tuple(remembered if request.arguments is None else request.arguments),
            )
            started = session.run(command)
    except SotError as error:
        return TerminalCommandFailure(f"FAILED: {error.message}", notes, undelivered_task=request.task)
    notes += tuple(f"warning: {sanitize_line(text)}" for text in started.warnings)
    row = sanitize_line(started.row)
    return TerminalCommandSuccess(f"On {machine.name}: {sanitize_line(started.message)} (terminal {row}).", notes)


def resolve_remote_folder_and_args(session: RemoteDaemonConnection, request: SpawnRequest) -> tuple[str, list[str]]:
    """Return the folder's path on the remote machine, and the agent's command-line arguments saved for that project."""
    folder = request.folder
    own_home = paths.home_folder(os.environ)
    folder = folder if folder.startswith(("/", "~")) else f"~/{folder}"
    try:
        project = session.send_request("tui.project", folder=folder)
    except SotError as error:
        if not session.daemon.session or not folder.startswith(f"{own_home}/"):
            raise SotError(f"{error.message}; nothing was spawned") from error
        # The shell has replaced `~` with this machine's home folder.
        return resolve_remote_folder_and_args(session, request.replace(folder=folder.replace(own_home, "~", 1)))
    by_agent = project.get("arguments")
    arguments = by_agent.get(request.agent) if isinstance(by_agent, dict) else None
    remembered = [str(argument) for argument in arguments] if isinstance(arguments, list) else []
    return get_str(project, "subfolder") or get_str(project, "root"), remembered
