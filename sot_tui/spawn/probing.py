"""Runs probes: terminals that the daemon hosts with a plain shell and no agent, for trying things out.

Each probe runs in its own folder, `probe/<handle>/` in the message folder (LAY-17). Its messaging address is built from
the probe's name and the host name, but is not registered automatically. An existing probe is reused.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from sot_tui.base.clock import read_env_seconds
from sot_tui.client import terminal_requests
from sot_tui.client.terminal_requests import DaemonRequestSettings, TerminalRequestFailure
from sot_tui.comm import names
from sot_tui.spawn import spawning
from sot_tui.spawn.spawning import TerminalCommandFailure, TerminalCommandSuccess
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.identity.session_identity import SessionIdentity

ORIGIN = "comm-probe"
"""The sender that the daemon records for input typed into a probe."""


def run_in_probe_shell(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, name: str, line: str, endpoint: str = ""
) -> TerminalCommandSuccess | TerminalCommandFailure:
    """Open the scratch shell `name`, creating it if needed, and type `line` into it once it is ready.

    With no `line`, nothing is typed. Raises UsageError if a timeout environment variable is invalid.
    """
    timeout = read_env_seconds(environ, spawning.START_TIMEOUT_VARIABLE, spawning.DEFAULT_START_SECS)
    refused = spawning.explain_missing_identity("comm-probe.sh", context)
    if refused:
        return TerminalCommandFailure(refused)
    handle = f"probe-{name}-{names.build_handle_host_suffix(context.handle_host)}"
    if not names.is_file_safe_handle(handle):
        return TerminalCommandFailure(f"comm-probe.sh: {names.format_invalid_handle_error(handle)}")
    notes: tuple[str, ...] = ()
    try:
        daemon = terminal_requests.find_daemon(home, environ, context.host, context.name, endpoint)
        notes = daemon.notes
        row = _find_or_create_probe_terminal(home, daemon, handle)
        terminal_requests.wait_until_terminal_ready(daemon, row, timeout)
        message = f"Probe terminal {row} (@{handle}) at {get_probe_shell_working_folder(home, handle)}."
        if line:
            enter_status = terminal_requests.type_line_into_terminal(daemon, row, line, ORIGIN)
            message += f" Typed; Enter: {enter_status or 'unknown'}."
    except TerminalRequestFailure as failure:
        consequence = "what came of it is not known" if failure.outcome_unknown else "nothing was typed"
        return TerminalCommandFailure(f"FAILED: {failure.message}; {consequence}", notes)
    return TerminalCommandSuccess(message, notes)


def get_probe_shell_working_folder(home: CommHome, handle: str) -> str:
    """Return the folder in which a scratch shell runs."""
    return f"{home.path}/probe/{handle}"


def _find_or_create_probe_terminal(home: CommHome, daemon: DaemonRequestSettings, handle: str) -> str:
    """Return the id of the terminal that runs a scratch shell, creating it if needed."""
    existing_rows = terminal_requests.list_terminals(daemon)
    folder = get_probe_shell_working_folder(home, handle)
    real = os.path.realpath(folder)
    row_id = next((row.id for row in existing_rows if os.path.realpath(row.root) == real), "")
    if row_id:
        return row_id
    try:
        for path in (f"{home.path}/probe", folder):
            with suppress(FileExistsError):
                home.disk.mkdir(path)
    except OSError as error:
        raise TerminalRequestFailure(f"{folder} could not be made: {error.strerror}") from error
    request: dict[str, Any] = {
        "label": handle,
        "project_root": folder,
        "autostart_claude": False,
        "agent": "none",
        "agent_name": handle,
        "task": "",
        "boot": True,
    }
    return terminal_requests.create_terminal(daemon, request)[0]
