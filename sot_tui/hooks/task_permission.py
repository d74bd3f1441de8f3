"""Decides which commands a planned task may run without asking. Every agent's approval goes through here.

It may list the agents, set its status, and send, ask and answer plain text to the user and to the tasks of its own
list. Anything else, and anything that cannot be read, is left to the agent's own permission rules.

`python -m sot_tui.hooks.task_permission` reads a command on stdin, and exits with 0 if it may run exactly as written.
"""

from __future__ import annotations

import os
import shlex
import sys

from sot_tui.agents import poll_command
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.message_commands import MessageCommand, parse_message_command
from sot_tui.base import program
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import questions, registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.siblings import TaskInList, find_own_task
from sot_tui.fleet.queries import agent_names, recipients

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome


def approve_task_command(home: CommHome, environ: Mapping[str, str], line: str, *, can_rewrite: bool) -> str:
    """Return the command to run without asking, or "" if it is not allowed. `environ` is that of the agent.

    With `can_rewrite` the result names this program by its full path. Without it the line will run as written, so it
    is refused if the agent could have put another program under that name.
    """
    own_path = program.stable_executable_path(environ)
    workspace = environ.get("SOT_WORKSPACE_ROOT", "")
    programs = [program.NAME, own_path] if can_rewrite else poll_command.list_trusted_programs(environ, workspace)
    command = parse_message_command(line, programs)
    task = find_own_task(home, environ) if command else None
    if not (command and task):
        return ""
    rewritten = shlex.join((own_path, *command.arguments))
    spellings = (line.strip(), rewritten, " ".join((program.NAME, *command.arguments)))
    planned = task.own.task
    try:
        if get_adapter(planned.agent).forbids_command(environ, planned.arguments, workspace, spellings):
            return ""
        if not _stays_in_list(home, environ, task, command):
            return ""
    except (SotError, OSError):
        return ""
    return rewritten if can_rewrite else line


def _stays_in_list(home: CommHome, environ: Mapping[str, str], task: TaskInList, command: MessageCommand) -> bool:
    if not (command.recipient or command.question_id):
        return True
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return False
    rows = {handle: (snapshot.entry(handle) or {}).get("workspace_id") for handle in snapshot.entries_by_handle}
    sibling_rows = [sibling.row for sibling in task.siblings if sibling.row]
    allowed = {handle for handle, row in rows.items() if row in sibling_rows}
    allowed.add(recipients.read_user_address(home, environ))
    if command.question_id:
        own_handles = (handle for handle, row in rows.items() if row == environ["SOT_WORKSPACE_ID"])
        asked = [questions.read_questions(home, handle).get(command.question_id) for handle in own_handles]
        return bool(asked) and all(question and question.asker in allowed for question in asked)
    try:
        return recipients.resolve_recipient(home, environ, snapshot, command.recipient) in allowed
    except agent_names.TaskNotStartedError as error:  # the command will fail and say so, which needs no approval
        return error.task.is_in_list_of(task.own.task)


if __name__ == "__main__":
    sys.exit(0 if approve_task_command(get_current_comm_home(), os.environ, sys.stdin.read(), can_rewrite=False) else 1)
