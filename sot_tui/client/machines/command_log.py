"""Logs which local process answered or prompted an agent on a remote machine.

The remote event log names only this machine as the origin, so the process is recorded in the local log. The text of an
answer or prompt is never logged.
"""

from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import paths, processes
from sot_tui.base.clock import format_timestamp
from sot_tui.base.text import sanitize_line
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome

_COMMAND_NOUNS = {
    "answer_need": "answer",
    "answer_dialog": "answer",
    "send_prompt": "prompt",
    "create_row": "new agent",
    "plan_tasks": "plan",
    "create_copy": "project",
    "receive_branch": "branch",
    "save_secrets": "secrets",
}


def describe_command(name: str) -> str:
    """Return the name of a command as shown to the user, such as "answer" for `answer_need`."""
    return _COMMAND_NOUNS.get(name, f"command ({name.replace('_', ' ')})")


def log_command(home: CommHome, environ: Mapping[str, str], machine: RemoteMachine, name: str, outcome: str) -> None:
    """Append a line about a command for another machine to the event log. A log that cannot be written is skipped."""
    pid = home.procs.pid()
    origin = ", ".join(filter(None, (f"pid {pid}", processes.read_controlling_terminal(pid))))
    line = (
        f"{format_timestamp(home.clock.now())} machine {name} for {machine.name} ({origin}): {sanitize_line(outcome)}\n"
    )
    with suppress(OSError):
        paths.make_tui_state_folder(home.disk, environ)
        home.disk.append(paths.events_log_path(environ), line.encode())


def describe_lost_command_outcome(fate: object) -> str:
    """Return the log text for a remote command whose connection was lost: it ran, did not run, or is unknown."""
    if fate == "ran":
        return "cut off; it ran"
    if fate == "not_run":
        return "cut off; it did not run"
    return "cut off; whether it ran is unknown"
