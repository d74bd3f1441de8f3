"""The title and description of a combined pull request, and the comment that announces an update. No I/O."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.work.pulls.description import MAX_BODY_CHARS, MAX_TITLE_CHARS, PullRequestText

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.pulls.values import CombinedTask

_TEXT_ROOM_CHARS = MAX_BODY_CHARS // 2
"""The room for all tasks' texts together. The rest is for the titles and the repository's template."""


def describe_tasks(tasks: Sequence[CombinedTask], texts: Mapping[str, str], template: str) -> PullRequestText:
    """Return a request's title and description. `texts` has each planned task's text by its folder."""
    more = f", and {len(tasks) - 1} more" if len(tasks) > 1 else ""
    title = sanitize_line(tasks[0].title, MAX_TITLE_CHARS - len(more)) + more
    body = "\n\n".join(filter(None, (*_format_sections(tasks, texts), template)))
    return PullRequestText(title, body[:MAX_BODY_CHARS])


def describe_update(before: Sequence[CombinedTask], after: Sequence[CombinedTask], texts: Mapping[str, str]) -> str:
    """Say which tasks have changed, joined or left. Empty if the same work was only built on a newer base."""
    heads = {task.folder: task.head for task in before}
    folders = {task.folder for task in after}
    changed = [task for task in after if heads.get(task.folder) != task.head]
    parts = ["New or changed:", *_format_sections(changed, texts)] if changed else []
    parts += [f"Taken out: {sanitize_line(task.title)}" for task in before if task.folder not in folders]
    return "\n\n".join(parts)[:MAX_BODY_CHARS]


def _format_sections(tasks: Sequence[CombinedTask], texts: Mapping[str, str]) -> list[str]:
    limit = _TEXT_ROOM_CHARS // len(tasks)
    sections = []
    for task in tasks:
        text = texts[task.folder].strip()
        if len(text) > limit:
            text = f"{text[:limit]} …"
        # A quotation ends any code block that the text leaves open, and keeps its headings below the task's.
        quoted = "".join(f"\n> {line}".rstrip() for line in sanitize_lines(text, limit + 2).splitlines())
        sections.append(f"### {sanitize_line(task.title, MAX_TITLE_CHARS)}\n{quoted}".rstrip())
    return sections
