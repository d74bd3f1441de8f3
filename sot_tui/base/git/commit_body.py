"""Makes a planned task's text the body of a commit message. No I/O."""

from __future__ import annotations

import textwrap

from sot_tui.base.task_text import ATTACHMENT_TAG
from sot_tui.base.text import sanitize_line

_BODY_COLUMNS = 72


def add_task(message: str, task: str) -> str:
    """Append the task to a message, without repeating the subject or a task that the message already has."""
    task = ATTACHMENT_TAG.sub(r"[\1 \2]", task)
    lines = [sanitize_line(line, len(line) + 1).rstrip() for line in task.expandtabs(4).strip().splitlines()]
    if not message or simplify_wording(" ".join(lines)) in simplify_wording(message):
        return message
    if simplify_wording(lines[0]) == simplify_wording(message.partition("\n")[0]):
        lines = "\n".join(lines[1:]).lstrip("\n").splitlines()
        if simplify_wording(" ".join(lines)) in simplify_wording(message):
            return message
    wrapper = textwrap.TextWrapper(_BODY_COLUMNS, break_long_words=False, break_on_hyphens=False)
    return "\n".join((message, "", *map(wrapper.fill, lines)))


def simplify_wording(text: str) -> str:
    return " ".join(text.split()).rstrip(".!?").lower()
