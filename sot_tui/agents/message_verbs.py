"""The verbs with which a planned task talks, and what it is told when one is refused. No I/O."""

from __future__ import annotations

import re

from sot_tui.agents import poll_command

TASK_VERBS = ("list", "status", "send", "ask", "answer")
WRITING_VERBS = ("poll", "status", "send", "ask", "answer")
"""The verbs that write to the message folder, and so cannot work inside a sandbox."""
MISNAMED = "the program must be named"


def begins_with_writing_verb(line: str) -> bool:
    """Return whether a command was meant as a message, so that its refusal deserves an explanation."""
    return bool(re.match(rf"\s*(?:'[^']*/|\S*/)?sot-tui'? +(?:{'|'.join(WRITING_VERBS)})\b", line))


def lacks_full_path(line: str, cause: str) -> bool:
    """Return whether a message command was refused because its short name could lead to another program."""
    is_message = line in poll_command.BY_NAME or line.split()[:2] in [["sot-tui", verb] for verb in TASK_VERBS]
    return is_message and cause.startswith(MISNAMED)


def describe_refusal(cause: str) -> str:
    return f"This sot-tui command cannot leave the sandbox: {cause}."
