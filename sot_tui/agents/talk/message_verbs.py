"""The verbs with which an agent talks, how it must run them, and what it is told when one is refused. No I/O."""

from __future__ import annotations

import re

TASK_VERBS = ("poll", "list", "status", "send", "ask", "answer")
"""Those that a planned task may run without a question."""
TALK_VERBS = (*TASK_VERBS, "context", "show", "plan")
"""Those that any other agent may run without a question."""
WRITING_VERBS = ("poll", "status", "send", "ask", "answer", "join", "plan")
"""Those that write to our folders, and so cannot work inside a sandbox."""
GIT_VERBS = ("show", "plan")
"""Those that may start the git on their PATH."""

ALONE_IN_CALL = "alone in its own call (no `cd`, `&&`, pipe, `$(…)` or script), with its text in single quotes"
ESCALATE = "sot-tui fails inside a sandbox, so request escalated permissions for each of its commands whenever you may"
"""For an agent that `escalates_commands`. It is true in every mode, which the user can change at any time."""


def begins_with_writing_verb(line: str) -> bool:
    """Return whether a command was meant as a message, so that its refusal deserves an explanation."""
    return bool(re.match(rf"\s*(?:'[^']*/|\S*/)?sot-tui'? +(?:{'|'.join(WRITING_VERBS)})\b", line))


def may_need_no_question(description: str) -> bool:
    """Return whether the description of a request, such as "approve: sot-tui poll", names one of our commands."""
    command = rf"sot-tui'? +(?:{'|'.join(TALK_VERBS)}|(?:\S+ )?--help)\b|comm-poll\.sh"
    return bool(re.match(rf"(?:approve[^:]*: )?(?:'[^']*/|\S*/)?(?:{command})", description))


def describe_refusal(cause: str) -> str:
    return f"This sot-tui command cannot leave the sandbox: {cause}."
