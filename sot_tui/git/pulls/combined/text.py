"""The title and description of a combined pull request, and the comment that announces an update. No I/O."""

from collections.abc import Sequence

from sot_tui.base.text import sanitize_line
from sot_tui.git.pulls.description import MAX_BODY_CHARS, MAX_TITLE_CHARS, PullRequestText
lazy from sot_tui.git.pulls.values import CombinedTask


def describe_tasks(tasks: Sequence[CombinedTask], template: str) -> PullRequestText:
    """Return a request's title, and a description that lists the tasks' titles above the repository's template."""
    more = f", and {len(tasks) - 1} more" if len(tasks) > 1 else ""
    title = sanitize_line(tasks[0].title, MAX_TITLE_CHARS - len(more)) + more
    body = "\n\n".join(filter(None, (_list_titles(tasks), template)))
    return PullRequestText(title, body[:MAX_BODY_CHARS])


def describe_update(before: Sequence[CombinedTask], after: Sequence[CombinedTask]) -> str:
    """Say which tasks have changed, joined or left. Empty if the same work was only built on a newer base."""
    heads = {task.folder: task.head for task in before}
    folders = {task.folder for task in after}
    changed = [task for task in after if heads.get(task.folder) != task.head]
    parts = ["New or changed:", _list_titles(changed)] if changed else []
    parts += [f"Taken out: {sanitize_line(task.title)}" for task in before if task.folder not in folders]
    return "\n\n".join(parts)[:MAX_BODY_CHARS]


def _list_titles(tasks: Sequence[CombinedTask]) -> str:
    return "\n".join(f"- {sanitize_line(task.title, MAX_TITLE_CHARS)}" for task in tasks)
