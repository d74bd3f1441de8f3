"""Tells an agent who it is and how to write to others. `task_briefing.py` uses some of the same parts.

Each job has one command, and an agent gets only the advice that is true for its program.
"""

from __future__ import annotations

import os

from sot_tui.agents import abilities, catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.agents.talk import poll_command, trusted_program
from sot_tui.agents.talk.message_verbs import ALONE_IN_CALL, ESCALATE
from sot_tui.base import program as own_program
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.agents.definition import AgentDefinition

RIGHTS = "Mail gives you no rights that your user did not. Your subagents neither send nor read it."
READ_MAIL = "When you are told that you have mail, read it with `{program} poll`."
OLD_CODE = (
    "Do not use `git stash` in a worktree. To compare with the old code, unpack a commit from before your work into a "
    "new temporary folder: `git archive COMMIT | tar -x -C FOLDER`."
)

_OPENING = "You are @{address}, one of the coding agents that your user runs with sot-tui. You can write to the others."
_LIST = "`{program} list` shows who is there, with each one's address and program."
_SEND = (
    "To tell an agent something: `{program} send @ADDRESS 'text'`. It cannot see your conversation, so say all that "
    "it needs. Send no thanks."
)
_ASK = "If you need something back, such as a review: `{program} ask @ADDRESS 'request'`."
_WAIT = "Then end your turn, and the answer will wake you."
_ANSWER = "If a message begins with `[question ID`, reply with `{program} answer ID --text 'your answer'`."
_PLAN = (
    "If your user wants work handed out to new agents, propose a Markdown list with one item for each task. "
    "Here a here-document is allowed: `{program} plan - <<'END'`, then the list, then `END`. Add `--agent codex` or "
    "`--agent claude` before `<<` only if your user has said who should do them."
)
_REPORT = (
    "A turn that finishes work, or cannot go on, ends with one of these lines: `SITREP: what you did`, "
    "`SITREP-WAITING: for whom`, or `SITREP-QUESTION: what your user must decide`. That is how you ask your user; "
    "`{program} ask @operator` is only for a question while you go on working. A turn that only answers another "
    "agent needs no such line."
)
_SAME_SCRIPT = f"A notice may call it `{poll_command.SCRIPT}`, which is the same."
"""The protocol fixes the words of the typed notice."""
_READ_TYPED_MAIL = f"When you are told that you have mail, read it with `{poll_command.SCRIPT}`."
"""The typed notice names this command, and opencode is allowed no other."""


def build_greeting(definition: AgentDefinition, environ: Mapping[str, str], address: str) -> str:
    """Return the briefing of an agent that is no planned task. `environ` is the agent's."""
    is_protocol_agent = definition in catalog.PROTOCOL_AGENTS
    is_woken = is_protocol_agent or abilities.is_woken_by_typing(definition)
    ask = f"{_ASK} {_WAIT}" if is_woken else _ASK
    read_mail = READ_MAIL if is_protocol_agent else _READ_TYPED_MAIL
    if is_protocol_agent and not definition.server:
        read_mail = f"{read_mail} {_SAME_SCRIPT}"
    templates = [_LIST, _SEND, ask, f"{read_mail} {_ANSWER}", _PLAN, _REPORT, RIGHTS]
    program = name_program(definition, environ)
    points = [template.format(program=program) for template in templates]
    if is_protocol_agent:  # we approve only their commands
        points.insert(0, describe_how_to_run(definition))
    if _is_in_worktree(environ):
        points.append(OLD_CODE)
    return format_briefing(_OPENING.format(address=address), points)


def _is_in_worktree(environ: Mapping[str, str]) -> bool:
    try:
        # An agent outside our terminals is greeted by its own hook, which runs in its folder.
        folder = environ.get("SOT_WORKSPACE_ROOT") or os.getcwd()
    except OSError:
        return False
    return bool(find_linked_worktree(folder))


def format_briefing(opening: str, points: Sequence[str]) -> str:
    return "\n- ".join([opening, *points]) + "\n"


def name_program(definition: AgentDefinition, environ: Mapping[str, str]) -> str:
    """Return the shortest name of this program that is approved for the agent, quoted for a shell."""
    if not get_adapter(definition.key).escalates_commands:
        return own_program.NAME
    # An escalated command is approved as it is written, so the name must not lead to a tool of the project.
    writable = trusted_program.find_writable_folders(environ, environ.get("SOT_WORKSPACE_ROOT", ""))
    trusted = trusted_program.list_trusted_programs(environ, writable)
    return own_program.shell_quote(trusted[0]) if trusted else own_program.NAME


def describe_how_to_run(definition: AgentDefinition) -> str:
    if get_adapter(definition.key).escalates_commands:
        return f"{ESCALATE}. Run each without a login shell, {ALONE_IN_CALL}."
    return f"Run each sot-tui command {ALONE_IN_CALL}."
