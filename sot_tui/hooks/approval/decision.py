"""The one function that decides whether an agent's call of a tool may run.

None of the user's rules for the tool's command may be against it. A planned task is then held to its list
(`task_limits.py`), and any other agent to its project (`project_limits.py`). A refusal names that command, so that the
agent's own permission rules decide. Whatever cannot be read counts as a refusal.
"""

import shlex
from collections.abc import Mapping, Sequence

from sot_tui.agents import conversations
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk import trusted_program
from sot_tui.base import config, paths, program
from sot_tui.base.errors import RefusedError, SotError, UsageError, describe_error
from sot_tui.fleet.planned.siblings import find_own_task, read_own_task
lazy from sot_tui.agents.talk.tool_calls import ToolCall
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.approval import project_limits, task_limits

SETTING = "auto_approve_messages"


def check_call(
    home: CommHome, environ: Mapping[str, str], agent: str, call: ToolCall, *, is_planning: bool = False
) -> None:
    """Raise SotError, with the cause and the way on, unless the call needs no question.

    `environ` is that of the agent. `is_planning` is what it has said with this call, which is newer than its screen.
    """
    try:
        _check_call(home, environ, agent, call, is_planning=is_planning)
    except UsageError:  # the command would fail in the same way
        raise
    except (SotError, OSError) as error:
        cause = describe_error(error)
        if environ.get(SANDBOX_VARIABLE):
            raise RefusedError(f"{cause}. Nobody is here to approve it, so tell your user in your answer") from error
        way_on = f"To ask your user, run `{_suggest_command(call)}` in your shell, outside any sandbox"
        raise RefusedError(f"this needs your user's approval, because {cause}. {way_on}") from error


def describe_refusal(error: SotError) -> str:
    return f"Nothing was done: {error.message}."


def _check_call(home: CommHome, environ: Mapping[str, str], agent: str, call: ToolCall, *, is_planning: bool) -> None:
    if not (environ.get("SOT_WORKSPACE_ID") and environ.get("SOT_WORKSPACE_ROOT")):
        raise RefusedError("you do not run in a terminal of sot-tui")
    check_users_rules(home, environ, agent, [word for word in call.arguments if word != "--"])
    if call.verb == "poll":
        return
    if task := read_own_task(home, environ):
        task_limits.check_call(home, environ, task, call)
        return
    if environ.get(SANDBOX_VARIABLE):  # only a plan sets it
        raise RefusedError("no planned task is known to run in this terminal")
    _check_setting(home, environ)
    project_limits.ProjectLimits(home, environ, agent).check_call(call, is_planning=is_planning)


def check_users_rules(home: CommHome, environ: Mapping[str, str], agent: str, words: Sequence[str]) -> None:
    """Raise RefusedError if a deny or ask rule may cover `sot-tui WORDS`. It was written to stop the tool as well."""
    commands = [(name, *words) for name in trusted_program.list_own_programs(environ)]
    if get_adapter(agent).forbids_command(environ, read_own_arguments(home, environ, agent), commands):
        raise RefusedError(f"your user's permission rules cover `{program.NAME} {words[0]}`")


def is_allowed_check(home: CommHome, environ: Mapping[str, str], agent: str, line: str) -> bool:
    """Return whether a line is exactly the project's check, and the task's plan allows it. Raises RefusedError."""
    task = find_own_task(home, environ)
    if task is None or line != task.own.task.allowed_check:
        return False
    # Any other agent that asks for the check would run it outside its sandbox.
    if get_adapter(task.own.task.agent).editing_mode is None:
        return False
    return not get_adapter(agent).forbids_command(environ, task.own.task.arguments, [(line,)])


def read_own_arguments(home: CommHome, environ: Mapping[str, str], agent: str) -> tuple[str, ...]:
    """Return the arguments that the user has given the agent, which may hold permission rules."""
    return conversations.read_extra_arguments(home, paths.row_folder(environ, environ["SOT_WORKSPACE_ID"]), agent)


def _check_setting(home: CommHome, environ: Mapping[str, str]) -> None:
    settings = config.load_config(environ, home.disk)
    # A setting that cannot be read may have been meant to switch this off.
    is_unclear = settings.unreadable or any(SETTING in warning for warning in settings.warnings)
    if is_unclear or not settings.get_bool(SETTING):
        raise RefusedError(f"the setting {SETTING} is off")


def _suggest_command(call: ToolCall) -> str:
    """Return the call as a shell command, with a placeholder for each long text."""
    if call.standard_input:
        return f"{program.NAME} plan FILE"
    operands = ("'TEXT'" if name == "text" else shlex.quote(value) for name, value in call.operands.items())
    return " ".join((program.NAME, call.verb, *map(shlex.quote, call.options), *operands))
