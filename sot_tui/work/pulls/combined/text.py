"""The title and description of a combined pull request, and the comment that announces an update. No I/O."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.work.pulls.description import MAX_BODY_CHARS, MAX_TITLE_CHARS, PullRequestText

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.pulls.values import CombinedTask

_ANSWER_ROOM_CHARS = MAX_BODY_CHARS // 2
"""The room for all agents' answers together. The rest is for the titles and the repository's template."""


def describe_tasks(tasks: Sequence[CombinedTask], answers: Mapping[str, str], template: str) -> PullRequestText:
    """Return a request's title and description. `answers` has each agent's last answer by its folder."""
    more = f", and {len(tasks) - 1} more" if len(tasks) > 1 else ""
    title = sanitize_line(tasks[0].title, MAX_TITLE_CHARS - len(more)) + more
    body = "\n\n".join(filter(None, (*_format_sections(tasks, answers), template)))
    return PullRequestText(title, body[:MAX_BODY_CHARS])


def describe_update(before: Sequence[CombinedTask], after: Sequence[CombinedTask], answers: Mapping[str, str]) -> str:
    """Say which tasks have changed, joined or left. Empty if the same work was only built on a newer base."""
    heads = {task.folder: task.head for task in before}
    folders = {task.folder for task in after}
    changed = [task for task in after if heads.get(task.folder) != task.head]
    parts = ["New or changed:", *_format_sections(changed, answers)] if changed else []
    parts += [f"Taken out: {sanitize_line(task.title)}" for task in before if task.folder not in folders]
    return "\n\n".join(parts)[:MAX_BODY_CHARS]


def _format_sections(tasks: Sequence[CombinedTask], answers: Mapping[str, str]) -> list[str]:
    limit = _ANSWER_ROOM_CHARS // len(tasks)
    sections = []
    for task in tasks:
        answer = answers[task.folder].strip()
        if len(answer) > limit:
            answer = f"{answer[:limit]} …"
        # A quotation ends any code block that the answer leaves open, and keeps its headings below the task's.
        quoted = "".join(f"\n> {line}".rstrip() for line in sanitize_lines(answer, limit + 2).splitlines())
        sections.append(f"### {sanitize_line(task.title, MAX_TITLE_CHARS)}\n{quoted}".rstrip())
    return sections
