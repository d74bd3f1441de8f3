"""The program that decides for the helper of a Codex server, by `approval/decision.py`. Released helpers start it too.

`python -m sot_tui.hooks.task_permission FOLDER THREAD` reads a command on stdin, and exits with 0 if it needs no
question. Otherwise it prints the cause.
"""

from __future__ import annotations

import os
import sys

from sot_tui.agents import catalog
from sot_tui.agents.talk import trusted_program
from sot_tui.agents.talk.message_commands import parse_message_command
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.siblings import find_own_task
from sot_tui.hooks.approval.decision import approve_command
from sot_tui.hooks.approval.request import CommandRequest


def main(arguments: list[str]) -> None:
    """Raises RefusedError."""
    home = get_current_comm_home()
    line = os.fsdecode(sys.stdin.buffer.read())
    (agent,) = (definition.key for definition in catalog.PROTOCOL_AGENTS if definition.server)
    folder, thread = arguments or ("", "")
    if not arguments:
        # A helper of 0.7 or earlier does not try the command's shell, so it gets only what it has always had.
        if find_own_task(home, os.environ) is None:
            raise RefusedError("no planned task is known to run in this terminal")
        _require_trusted_program(line)
    approve_command(home, os.environ, CommandRequest(agent, line, folder, thread))


def _require_trusted_program(line: str) -> None:
    writable = trusted_program.find_writable_folders(os.environ, os.environ.get("SOT_WORKSPACE_ROOT", ""))
    programs = trusted_program.list_trusted_programs(os.environ, writable)
    if not programs:
        raise RefusedError("you can write to what sot-tui would load")
    parse_message_command(line, programs)


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except RefusedError as refusal:
        sys.stdout.write(refusal.message)
        sys.exit(1)
