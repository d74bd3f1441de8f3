"""Reads tasks from a Markdown list as people type it. A nested item follows its parent. No I/O.

Headings, rules, comments and ticked items are skipped. Any other line that belongs to no task is an error, because
guessing would start the wrong work.
"""

from __future__ import annotations

import re

from sot_tui.base.errors import UsageError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.base.text import sanitize_line

_ITEM = re.compile(r"(?P<marker>[-*+•◦▪‣–—]|\d{1,4}[.)])(?:\s+|$)(?:\[(?P<tick>[ xX]?)\](?:\s+|$))?")
_SKIPPED = re.compile(r"#{1,6}\s.*|(?:[-*_=] ?){3,}|<!--.*-->")
_TITLE = re.compile(r"\w+(?: \w+){0,2}:")
_FENCE = re.compile(r"`{3,}(?=[^`]*$)|~{3,}")


class ListedTask(NamedTuple):
    text: str
    parent: int | None = None
    """The index of the task that it follows."""
    title: str = ""


class _Item(NamedTuple):
    number: int
    indent: int
    marker_end: int
    is_ticked: bool
    lines: list[str]
    parent: _Item | None


def _split_lines(text: str) -> list[str]:
    return re.split(r"\r\n?|\n", text.removeprefix("\ufeff"))


def looks_like_task_list(text: str) -> bool:
    """Return whether a text begins with a list, apart from a title, and has at least two items."""
    lines = filter(None, map(str.strip, _split_lines(text)))
    items = [bool(_ITEM.match(line)) for line in lines if not (_SKIPPED.fullmatch(line) or _TITLE.fullmatch(line))]
    return sum(items) > 1 and items[0]


def parse_task_list(text: str) -> list[ListedTask]:
    """Return the open tasks in their order. Raises UsageError, which names the first ambiguous line."""
    reader = _ListReader()
    for number, line in enumerate(_split_lines(text), 1):
        if problem := reader.read_line(number, line.rstrip()):
            raise UsageError(f"line {number} ('{sanitize_line(line.strip(), 40)}') {problem}")
    if reader.fence:
        raise UsageError(f"the code block in the task on line {reader.path[-1].number} is not closed")
    tasks: list[ListedTask] = []
    indexes: dict[int, int | None] = {}
    for item in reader.items:
        parent = indexes[item.parent.number] if item.parent else None
        task = "\n".join(item.lines).strip()
        is_open = bool(task) and not item.is_ticked
        indexes[item.number] = len(tasks) if is_open else parent
        if is_open:
            tasks.append(ListedTask(task, parent, task.partition("\n")[0]))
    if not tasks:
        raise UsageError("the list has no open task; begin each with '- '")
    return tasks


class _ListReader:
    def __init__(self) -> None:
        self.items: list[_Item] = []
        self.path: list[_Item] = []
        """The newest item, after its ancestors."""
        self.fence = ""

    def read_line(self, number: int, line: str) -> str:
        """Take in one line. Return what is wrong with it, or ""."""
        words = line.lstrip()
        indent = len(line[: len(line) - len(words)].expandtabs(4))
        is_inside = bool(self.path) and indent > self.path[-1].indent
        fence, item = _FENCE.match(words), _ITEM.match(words)
        if self.fence or (self.path and (fence or not words or (is_inside and not item))):
            self.path[-1].lines.append(re.sub(rf"^(?:\t+| {{1,{self.path[-1].marker_end + 1}}})", "", line))
            if fence and words.startswith(self.fence):
                self.fence = "" if self.fence else fence[0]
        elif not words or _SKIPPED.fullmatch(words) or (not self.items and _TITLE.fullmatch(words)):
            self.path.clear()
        elif item:
            return self._add_item(number, indent, item)
        else:
            return "belongs to no task; begin it with '- ', or indent it below its task"
        return ""

    def _add_item(self, number: int, indent: int, match: re.Match[str]) -> str:
        path, marker_end = self.path, indent + len(match["marker"])
        # Numbers may be aligned at their right end.
        level = next(
            (at for at, item in enumerate(path) if indent == item.indent or marker_end == item.marker_end), None
        )
        is_nested = bool(path) and indent >= path[-1].indent + 2
        if path and not is_nested:
            if level is None:
                return "is neither level with an item above it nor clearly nested; fix its indentation"
            del path[level:]
        if is_nested and "".join(path[-1].lines).endswith(":"):
            return "could be a task, or a part of the item above; remove that item's colon, or this line's marker"
        text = match.string[match.end() :]
        path.append(_Item(number, indent, marker_end, match["tick"] in {"x", "X"}, [text], path[-1] if path else None))
        self.items.append(path[-1])
        return ""
