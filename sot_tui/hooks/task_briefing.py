"""Tells the agent of a planned task about the rest of its list, and how to reach the user, also from a sandbox."""

from __future__ import annotations

import os

from sot_tui.agents import poll_command
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.message_commands import TASK_VERBS
from sot_tui.base import program
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.planned.siblings import find_own_task

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.values import PlannedTask

_SIBLINGS = """\
Your task, {name}, is one of a list. Other agents do the rest, each in a worktree of its own.
- `{program} list` shows those tasks with their titles and changed files.
- Write to one when you change something that it uses, such as a name, a signature or a format, and otherwise not:
  `{program} send @NAME 'text'`. A task that has finished is resumed to read it. Send no thanks.
"""
_ALONE = "Your task, {name}, runs while your user is away.\n"
_QUESTIONS = """\
- If only your user can decide: `{program} ask @operator 'question'`. Then end your turn; the answer wakes you.
- Read your mail with `{program} poll`, when you are told that you have some.
- Run each of these commands {how}. Otherwise it needs approval, or fails in a sandbox.
"""
_ALONE_IN_CALL = "alone in its own call (no `cd`, `&&`, `;`, pipe or script), with plain text in single quotes"
_WRITING_VERBS = frozenset({*TASK_VERBS, "poll"}) - {"list"}


def build_task_briefing(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return "" unless `environ` is that of a planned task's agent."""
    task = find_own_task(home, environ)
    if task is None:
        return ""
    planned = task.own.task
    template = (_SIBLINGS if task.siblings else _ALONE) + _QUESTIONS
    return template.format(name=planned.listed_as, program=_name_program(environ, planned), how=_describe_how(planned))


def explain_how_to_leave_sandbox(home: CommHome, environ: Mapping[str, str], verb: str) -> str:
    """Return how a planned task must run a message command that has just been started inside its sandbox, or ""."""
    if verb not in _WRITING_VERBS or os.access(home.path, os.W_OK):
        return ""
    task = find_own_task(home, environ)
    if task is None:
        return ""
    planned = task.own.task
    command = f"{_name_program(environ, planned)} {verb} …"
    return f"sot-tui: this cannot work inside the sandbox, so run `{command}` again, {_describe_how(planned)}"


def _name_program(environ: Mapping[str, str], task: PlannedTask) -> str:
    # An escalated command is approved as it is written, so its name must not lead to a program of the agent's.
    is_escalated = get_adapter(task.agent).escalates_commands
    if is_escalated and program.NAME not in poll_command.list_trusted_programs(environ, task.folder):
        return program.shell_quote(program.stable_executable_path(environ))
    return program.NAME


def _describe_how(task: PlannedTask) -> str:
    if get_adapter(task.agent).escalates_commands:
        return f"{_ALONE_IN_CALL}, and request escalated permissions for it"
    return _ALONE_IN_CALL
