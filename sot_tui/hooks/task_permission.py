"""Decides which commands a planned task may run without asking. Every agent's approval goes through here.

It may list the agents, set its status, and send, ask and answer literal text to the user and to the tasks of its own
list. Its plan may also allow it exactly the project's check. Anything else, and anything that cannot be read, is left
to the agent's own permission rules.

`python -m sot_tui.hooks.task_permission` reads a command on stdin, and exits with 0 if it may run exactly as written.
Otherwise it prints the cause.
"""

from __future__ import annotations

import os
import shlex
import sys

from sot_tui.agents import poll_command
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.message_commands import (
    ALONE_IN_CALL,
    MessageCommand,
    encode_arguments,
    parse_message_arguments,
    parse_message_command,
)
from sot_tui.agents.message_verbs import WRITING_VERBS, describe_refusal
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.base import program
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import questions, registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.siblings import TaskInList, find_own_task
from sot_tui.fleet.queries import agent_names, recipients

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.values import PlannedTask


def approve_task_command(home: CommHome, environ: Mapping[str, str], line: str, *, can_rewrite: bool) -> str:
    """Return the command to run without asking. Raises RefusedError with the cause. `environ` is that of the agent.

    With `can_rewrite` the result names this program by its full path. Without it the line will run as written, so it
    is refused if the agent could have put another program under that name.
    """
    own_path = program.stable_executable_path(environ)
    programs = [program.NAME, own_path] if can_rewrite else _require_trusted_programs(environ)
    task = find_own_task(home, environ)
    if task is None:
        raise RefusedError("no planned task is known to run in this terminal")
    can_allow_check = can_rewrite and get_adapter(task.own.task.agent).editing_mode is not None
    # Any other agent that asks for the check would run it outside its sandbox.
    if can_allow_check and line == task.own.task.allowed_check:
        _check_users_rules(environ, task.own.task, [line])
        # Under the shell's name it matches none of the commands that the user's settings let out of the sandbox.
        return shlex.join(("/bin/sh", "-c", line)) if environ.get(SANDBOX_VARIABLE) else line
    command = parse_message_command(line, programs)
    rewritten = shlex.join((own_path, *command.arguments))
    spellings = (line.strip(), rewritten, " ".join((program.NAME, *command.arguments)))
    _check_users_rules(environ, task.own.task, spellings)
    _check_recipient(home, environ, task, command)
    if not can_rewrite:
        return line
    if environ.get(SANDBOX_VARIABLE):
        return shlex.join((own_path, *encode_arguments(command.arguments)))
    return rewritten


def explain_failure_in_sandbox(home: CommHome, environ: Mapping[str, str], arguments: Sequence[str]) -> str | None:
    """Return why a planned task's message command has just been started inside its sandbox, if it has."""
    verb = arguments[0]
    if verb not in WRITING_VERBS or os.access(home.path, os.W_OK):
        return None
    task = find_own_task(home, environ)
    if task is None:
        return None
    planned = task.own.task
    try:
        own_path, *_ = _require_trusted_programs(environ)
        if verb != "poll":
            parse_message_arguments(arguments)
    except RefusedError as refused:
        return describe_refusal(refused.message)
    if program.shell_quote(own_path) != own_path and not get_adapter(planned.agent).escalates_commands:
        return describe_refusal("the path at which sot-tui is installed needs quotes")
    command = f"{name_program(planned, environ)} {verb} …"
    return f"sot-tui: this cannot work inside the sandbox, so run `{command}` again, {describe_how_to_run(planned)}"


def name_program(task: PlannedTask, environ: Mapping[str, str]) -> str:
    # An escalated command is approved as it is written, and a worktree's own tools come first on PATH.
    if get_adapter(task.agent).escalates_commands:
        return program.shell_quote(program.stable_executable_path(environ))
    return program.NAME


def describe_how_to_run(task: PlannedTask) -> str:
    if get_adapter(task.agent).escalates_commands:
        return f"{ALONE_IN_CALL}, and request escalated permissions for it"
    return ALONE_IN_CALL


def _require_trusted_programs(environ: Mapping[str, str]) -> list[str]:
    programs = poll_command.list_trusted_programs(environ, environ.get("SOT_WORKSPACE_ROOT", ""))
    if not programs:
        raise RefusedError("sot-tui is installed in a folder to which you can write")
    return programs


def _check_users_rules(environ: Mapping[str, str], task: PlannedTask, spellings: Sequence[str]) -> None:
    workspace = environ.get("SOT_WORKSPACE_ROOT", "")
    if get_adapter(task.agent).forbids_command(environ, task.arguments, workspace, spellings):
        raise RefusedError("your user's permission rules do not allow it")


def _check_recipient(home: CommHome, environ: Mapping[str, str], task: TaskInList, command: MessageCommand) -> None:
    try:
        is_allowed = _stays_in_list(home, environ, task, command)
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error
    if not is_allowed:
        raise RefusedError(
            "a task may write only to @operator and to the tasks of its list, which `sot-tui list` names"
        )


def _stays_in_list(home: CommHome, environ: Mapping[str, str], task: TaskInList, command: MessageCommand) -> bool:
    if not (command.recipient or command.question_id):
        return True
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError("the address book could not be read")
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
    try:
        approve_task_command(get_current_comm_home(), os.environ, sys.stdin.read(), can_rewrite=False)
    except RefusedError as refusal:
        sys.stdout.write(refusal.message)
        sys.exit(1)
