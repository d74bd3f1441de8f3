"""The one function that decides whether an agent in our terminal may run a `sot-tui` command without a question.

The command must be one verb with literal text, and none of the user's rules may be against it. A planned task is then
held to its list (`task_limits.py`), and any other agent to its project (`project_limits.py`). Whatever is refused
here, and whatever cannot be read, is left to the agent's own permission rules.
"""

from __future__ import annotations

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk import trusted_program
from sot_tui.agents.talk.message_commands import parse_message_command
from sot_tui.base import config
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.planned.siblings import read_own_task
from sot_tui.hooks.approval import task_limits

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.agents.talk.message_commands import MessageCommand
    from sot_tui.comm.home import CommHome
    from sot_tui.hooks.approval.request import CommandRequest

SETTING = "auto_approve_messages"


def approve_command(home: CommHome, environ: Mapping[str, str], request: CommandRequest) -> MessageCommand:
    """Return what a command does, if it needs no question. Raises RefusedError with the cause.

    `environ` is that of the agent. The caller must see to it that the line's first word runs our own program.
    """
    try:
        return _approve_command(home, environ, request)
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error


def _approve_command(home: CommHome, environ: Mapping[str, str], request: CommandRequest) -> MessageCommand:
    programs = trusted_program.list_own_programs(environ)
    command = parse_message_command(request.line, programs)
    spellings = [request.line.strip(), *map(command.format_line, programs)]
    spellings.append(" ".join((programs[0], *command.arguments)))
    if request.leaves_sandbox:
        spellings.append("dangerouslyDisableSandbox:true")  # a rule can name a tool's parameter in this way
    if task := read_own_task(home, environ):
        _check_users_rules(environ, request.agent, task.own.task.arguments, spellings)
        task_limits.check_command(home, environ, task, command)
        return command
    if environ.get(SANDBOX_VARIABLE):  # only a plan sets it
        raise RefusedError("no planned task is known to run in this terminal")
    _check_setting(home, environ)
    from sot_tui.hooks.approval.project_limits import ProjectLimits  # noqa: PLC0415  (it loads the whole fleet)

    limits = ProjectLimits(home, environ, request.agent, request.conversation)
    _check_users_rules(environ, request.agent, limits.arguments, spellings)
    limits.check_command(command, request.folder, is_planning=request.is_planning)
    return command


def is_allowed_check(home: CommHome, environ: Mapping[str, str], request: CommandRequest) -> bool:
    """Return whether a line is exactly the project's check, and the task's plan allows it. Raises RefusedError."""
    try:
        task = read_own_task(home, environ)
    except SotError:
        return False
    if task is None or request.leaves_sandbox or request.line != task.own.task.allowed_check:
        return False
    # Any other agent that asks for the check would run it outside its sandbox.
    if get_adapter(task.own.task.agent).editing_mode is None:
        return False
    _check_users_rules(environ, request.agent, task.own.task.arguments, [request.line])
    return True


def _check_setting(home: CommHome, environ: Mapping[str, str]) -> None:
    settings = config.load_config(environ, home.disk)
    # A setting that cannot be read may have been meant to switch this off.
    is_unclear = settings.unreadable or any(SETTING in warning for warning in settings.warnings)
    if is_unclear or not settings.get_bool(SETTING):
        raise RefusedError(f"the setting {SETTING} is off")


def _check_users_rules(
    environ: Mapping[str, str], agent: str, arguments: Sequence[str], spellings: Sequence[str]
) -> None:
    workspace = environ.get("SOT_WORKSPACE_ROOT", "")
    if get_adapter(agent).forbids_command(environ, arguments, workspace, spellings):
        raise RefusedError("your user's permission rules do not allow it")
