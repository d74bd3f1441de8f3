"""A list of tasks, the user's choices about how to read it, and the lines of its plan. The engine reads it. No I/O."""

import re
from collections import Counter
from collections.abc import Iterable

from sot_tui.agents.prompts.syntax import begins_with_literal_slash
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash

RUNS = SIDE_BY_SIDE, IN_ORDER, PHASES = "side-by-side", "in-order", "phases"
NESTINGS = DETAILS, FOLLOWERS = "details", "followers"
MEANINGS = {
    SIDE_BY_SIDE: "side by side",
    IN_ORDER: "in order, each on top of the one before",
    PHASES: "one agent for each phase, in order",
    DETAILS: "details of their task",
    FOLLOWERS: "tasks of their own, after their parent",
}
RUN_COSTS = {
    SIDE_BY_SIDE: "quickest, but no task sees another's work",
    IN_ORDER: "slower, and a failure stops the rest",
}
BY_USER = "by you"
"""Why a line in `TaskList.skip` is left out."""
_EARLIER = re.compile(r"already (\w+) as ")
"""Matches what `describe_earlier_task` returns."""

_ITEM = re.compile(r"(?:[-*+•◦▪‣●○–—]|\d{1,4}[.)])\s+\S|(?P<box>[-*]?\s*\[[\sxX]\]|[☐⬜])")
"""The start of a list item, such as `- Fix it`, `2. Fix it` or `[ ] Fix it`."""
_FILE = re.compile(r"""(?i)@?(["']?)((?:[~.]?/[^\n]*|\S+)\.(?:md|markdown|txt)|(?:\S*/)?(?-i:TODO))\1""")
"""The path of a task list, such as `@notes/plan.md`, `"./my tasks.txt"` or `TODO`."""


class ListedTask(Record):
    text: str
    parent: int | None = None
    """The index of the task that it follows."""


class TaskList(Record):
    """A list of tasks as the user gave it, with their choices about how to read it."""

    text: str = ""
    """The list itself. If it is empty, the engine reads the file at `path`."""
    path: str = ""
    run: str = ""
    """One of `RUNS`. `nested` is one of `NESTINGS`. If either is empty, the list's shape decides."""
    nested: str = ""
    skip: tuple[int, ...] = ()
    """The lines to leave out."""
    keep: tuple[int, ...] = ()
    """The lines to plan although they would be left out."""


class ListLine(Record):
    """What became of one item of a list: a task, a step of a task, or nothing."""

    line: int
    title: str
    left_out: str = ""
    """Why the item is not planned; empty if it is."""
    is_step: bool = False
    """The item is a part of the task above it, not a task of its own."""

    @property
    def is_task(self) -> bool:
        return not (self.left_out or self.is_step)

    @property
    def earlier_state(self) -> str | None:
        """What became of the item if it is left out for having been planned before, such as `merged`."""
        match = _EARLIER.match(self.left_out)
        return match[1] if match else None


def describe_earlier_task(state: str, name: str) -> str:
    return f"already {state} as {name}"


def summarize_earlier_lines(lines: Iterable[ListLine]) -> str:
    """Return one line that stands for all those that were planned before. It is empty unless there are several."""
    states = Counter(line.earlier_state for line in lines if line.earlier_state)
    counts = ", ".join(f"{count} {state}" for state, count in states.items())
    return f"Left out, from earlier plans: {counts}" if states.total() > 1 else ""


class ListReport(Record):
    """How a list was read."""

    source: TaskList
    """The list, with the choices that were made. It has a text only if the engine read the file."""
    lines: tuple[ListLine, ...]
    """The list's items. Those that are tasks have the same order as the tasks of the plan."""
    note: str = ""
    first_nested: int = 0
    """The line of the first nested item; 0 if there is none."""


def fingerprint(text: str) -> str:
    """Identify a task by its words, whatever its ticks, numbers and layout."""
    return short_hash(" ".join(re.sub(r"(?m)^ *(?:[-*+]|\d+[.)])? (?:\[.\])?", " ", text).casefold().split()))


def begins_with_command(text: str) -> bool:
    return text.lstrip().startswith("/") and not begins_with_literal_slash(text)


def quote_command(text: str) -> str:
    """Put a leading `/word` in backticks, so that the agent takes it as text."""
    return re.sub(r"\S+", r"`\g<0>`", text, count=1) if begins_with_command(text) else text


def parse_list_path(text: str) -> str:
    """Return the file that a text consists of, as typed, mentioned or dropped; else ""."""
    match = _FILE.fullmatch(text.strip())
    return match[2] if match else ""


def is_clearly_list(text: str) -> bool:
    """Return whether a text has several checkboxes, or several items with nothing but headings above them."""
    lines = [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
    items = list(filter(None, map(_ITEM.match, lines)))
    boxes = [line for line in lines if re.match(r"[-*+\d.)\s]*\[[\sxX]\]", line)]
    return len(items) > 1 and bool(_ITEM.match(lines[0]) or len(boxes) > 1)


def may_be_list(text: str) -> bool:
    """Return whether a text has several items or headings, or lines that could each stand alone."""
    lines = [line for line in re.sub(r"(?s)```.*?```", "`", text).splitlines() if line.strip()]
    if sum(bool(_ITEM.match(line.strip())) for line in lines) > 1 or sum(line.startswith("#") for line in lines) > 1:
        return True
    is_sentences = any(line.rstrip()[-1] in ".?!:" for line in lines)
    if len(lines) < 2 or (is_sentences and (len(lines) == 2 or "\n\n" in text)):  # paragraphs of one task
        return False
    return all(line[0].isalpha() and line.rstrip()[-1] not in ",;" and " " in line for line in lines)
