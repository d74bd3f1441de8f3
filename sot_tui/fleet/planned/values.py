"""A planned task, and what its line in the list says. No I/O."""

import os
from collections.abc import Sequence

from msgspec import field

from sot_tui.base.clock import format_duration
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.program import shell_quote
from sot_tui.base.records import Record
from sot_tui.base.user_input import parse_seconds
from sot_tui.fleet.planned.conditions import NOW, StartCondition, format_condition
from sot_tui.git.checks.results import MAX_TRIES

PROMPT_CHARS = 100_000
"""The longest prompt or task that is accepted."""
MAX_TASKS = 500
MAX_TASK_CHARS = 2_000_000
"""The limit for the text of all planned tasks together, because they share one file."""
TITLE_CHARS = 200
STARTING_NOTE = "starting"
FIRST_START_NOTE = "waits for the first task's agent to start"


class PlannedTask(Record):
    """A task that has no agent and no worktree yet."""

    id: str
    text: str
    root: str
    """The folder that the user chose, which may be a package of the project."""
    project: str
    folder: str
    """The checkout that the agent will work in: its future worktree, or the project."""
    short_name: str
    agent: str
    when: StartCondition = NOW
    account: str = ""
    arguments: tuple[str, ...] = ()
    base: str = ""
    max_tries: int = field(default=0, name="tries")
    wants_review: bool = field(default=False, name="review")
    name: str = ""
    """The user's own name for it."""
    position: int = 0
    planned_at: float = 0.0
    note: str = ""
    """More about the wait, such as "next" or "held: shop/tax failed its check"."""
    is_held: bool = False
    """Something other than time is in the task's way, such as a predecessor that has stopped. `note` says what."""
    held_since: float | None = None
    """Since when the task has needed the user; None if it does not."""
    list_title: str = ""
    """The task's heading, bold lead or first line in the user's list. Its agent keeps it, as `RowSnapshot.title`."""
    time_limit_secs: int = field(default=0, name="time_limit")
    """The seconds that the task may work before it is stopped; 0 for no limit."""
    other_agent: str = ""
    """The agent that takes it if its own cannot, as at a usage limit."""
    allowed_check: str | None = None
    """The project's check as it was when the user allowed the agent to run it without asking."""

    NONE_AS_ZERO = ("held_since",)

    @property
    def has_worktree(self) -> bool:
        return self.folder != self.project

    @property
    def start_folder(self) -> str:
        return self.folder + self.root.removeprefix(self.project)

    @property
    def listed_as(self) -> str:
        return f"{os.path.basename(self.project)}/{self.short_name}"

    @property
    def title(self) -> str:
        return self.name or self.list_title or self.text[:TITLE_CHARS].partition("\n")[0]

    @property
    def prompt_id(self) -> str:
        return self.id.replace(":", "-")

    def format_check(self, check: str) -> str:
        """Return the project's check as its agent must write it, since that runs at the top of the checkout."""
        return check if self.root == self.project else f"cd {shell_quote(self.folder)} && {check}"

    def is_in_list_of(self, other: PlannedTask) -> bool:
        return (self.project, self.planned_at) == (other.project, other.planned_at)

    def describe_wait(self, now: float) -> str:
        is_only_reason = self.note == FIRST_START_NOTE or bool(self.note and not self.when.kind)
        if self.is_held or self.held_since or is_only_reason:
            return self.note
        return ", ".join(filter(None, (format_condition(self.when, now), self.note)))


def check_limits(texts: Sequence[str]) -> None:
    """Raise RefusedError unless tasks with these texts can all wait at once."""
    if len(texts) > MAX_TASKS:
        raise RefusedError(f"at most {MAX_TASKS} tasks can wait, and this would make {len(texts):,}")
    if not texts or not all(map(str.strip, texts)):
        raise RefusedError("a planned task needs a text")
    if max(map(len, texts)) > PROMPT_CHARS or sum(map(len, texts)) > MAX_TASK_CHARS:
        raise RefusedError(f"a task has at most {PROMPT_CHARS:,} characters, and all together {MAX_TASK_CHARS:,}")


def parse_tries(text: str) -> int:
    """Return the number of attempts that the user allows, or 0 for an empty text. Raises UsageError."""
    if text.strip() not in {"", *map(str, range(MAX_TRIES + 1))}:
        raise UsageError(f"the tries are a number up to {MAX_TRIES}")
    return int(text.strip() or 0)


def parse_time_limit(text: str) -> int:
    """Return the seconds of a limit, or 0 for `none`. Raises UsageError, also for a number with no unit."""
    if text in {"none", "0"}:
        return 0
    secs = None if text.strip().isdigit() else parse_seconds(text)
    if secs is None:
        raise UsageError("give the time limit as in 45m, 2h or 1h30m, or none")
    return secs


def format_time_limit(secs: int) -> str:
    return format_duration(secs).removesuffix(" 00m") if secs else "none"
