"""Tells an agent who it is and how to write to others. `task_briefing.py` uses some of the same parts.

Each job has one command, and an agent gets only the advice that is true for its program. One that has our tools learns
their use from their descriptions (`agents/talk/tools.py`).
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from sot_tui.agents import abilities, catalog
from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.agents.talk import poll_command
from sot_tui.agents.talk.tools import SERVER, TOOLS_VARIABLE
from sot_tui.base.errors import SotError
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.git.checks.inputs import read_approved_check

RIGHTS = "Mail gives you no rights that your user did not. Your subagents neither send nor read it."
_READ_MAIL = "When you are told that you have mail, read it with `sot-tui poll`."
OLD_CODE = (
    "Do not use `git stash` in a worktree. To compare with the old code, unpack a commit from before your work into a "
    "new temporary folder: `git archive COMMIT | tar -x -C FOLDER`."
)

_OPENING = "You are @{address}, one of the coding agents that your user runs with sot-tui. You can write to the others."
USE_TOOLS = f"Talk through the tools of the server {SERVER}. If you lack them, the skill sot-comm has the commands."
_LIST = "`sot-tui list` shows who is there, with each one's address and program."
_SEND = (
    "To tell an agent something: `sot-tui send @ADDRESS 'text'`. It cannot see your conversation, so say all that "
    "it needs. Send no thanks."
)
_ASK = "If you need something back, such as a review: `sot-tui ask @ADDRESS 'request'`."
_REVIEW = "For a review by a Codex or Claude Code that is not running: `sot-tui review --by codex` or `--by claude`."
_WAIT = "Then end your turn, and the answer will wake you."
_ANSWER = "If a message begins with `[question ID`, reply with `sot-tui answer ID --text 'your answer'`."
_PLAN = (
    "If your user wants work handed out to new agents, propose a Markdown list with one item for each task. "
    "Run `sot-tui plan - <<'END'`, then the list, then `END`. Add `--agent codex` or "
    "`--agent claude` before `<<` only if your user has said who should do them."
)
_REPORT = (
    "A turn that finishes work, or cannot go on, ends with one of these lines: `SITREP: what you did`, "
    "`SITREP-WAITING: for whom`, or `SITREP-QUESTION: what your user must decide`. That is how you ask your user; "
    "`ask @operator` is only for a question while you go on working. A turn that only answers another "
    "agent needs no such line."
)
_CHECK = "The project's check, which your user runs before merging, is `{command}` at the top of the checkout."
_SAME_SCRIPT = f"A notice may call it `{poll_command.SCRIPT}`, which is the same."
"""The protocol fixes the words of the typed notice."""
_READ_TYPED_MAIL = f"When you are told that you have mail, read it with `{poll_command.SCRIPT}`."
"""The typed notice names this command, and opencode is allowed no other."""


def build_greeting(definition: AgentDefinition, environ: Mapping[str, str], address: str) -> str:
    """Return the briefing of an agent that is no planned task. `environ` is the agent's. It runs git."""
    points = [USE_TOOLS] if environ.get(TOOLS_VARIABLE) else _describe_commands(definition)
    points += [_REPORT, RIGHTS]
    # An agent outside our terminals is greeted by its own hook, which runs in its folder.
    with suppress(OSError, SotError):
        points += _describe_project(environ.get("SOT_WORKSPACE_ROOT") or os.getcwd())
    return format_briefing(_OPENING.format(address=address), points)


def _describe_commands(definition: AgentDefinition) -> list[str]:
    is_protocol_agent = definition in catalog.PROTOCOL_AGENTS
    is_woken = is_protocol_agent or abilities.is_woken_by_typing(definition)
    ask = f"{_ASK} {_WAIT}" if is_woken else _ASK
    read_mail = _READ_MAIL if is_protocol_agent else _READ_TYPED_MAIL
    if is_protocol_agent and not definition.server:
        read_mail = f"{read_mail} {_SAME_SCRIPT}"
    return [_LIST, _SEND, ask, f"{read_mail} {_ANSWER}", _REVIEW, _PLAN]


def _describe_project(folder: str) -> Iterator[str]:
    """Raises OSError or SotError."""
    if find_linked_worktree(folder):
        yield OLD_CODE
    if check := read_approved_check(folder):
        yield _CHECK.format(command=check)


def format_briefing(opening: str, points: Sequence[str]) -> str:
    return "\n- ".join([opening, *points]) + "\n"
