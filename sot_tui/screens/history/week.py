"""Joins the week's tasks with their turns, so that each is listed once. No I/O."""

import os
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence

from sot_tui.agents.transcripts import text_search
from sot_tui.base.clock import format_duration
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.engine.client import LANDED, STILL_OPEN, FinishedTask, FinishedTasksThisWeek, PastTask


class WeekItem(Record):
    """A task with all its turns, or a single turn that belongs to no task."""

    project: str
    turns: Sequence[FinishedTask]
    """Oldest first. A task has none if its agent keeps no conversation that we can read."""
    task: PastTask | None = None

    @property
    def title(self) -> str:
        if self.task and (self.task.title or not self.turns):
            return self.task.title or os.path.basename(self.task.folder)
        return text_search.make_excerpt(self.turns[0].conversation.text) or text_search.NO_PROMPT

    @property
    def outcome(self) -> str:
        return self.task.outcome if self.task else self.turns[0].merge_status

    @property
    def is_saved(self) -> bool:
        return self.task.outcome == LANDED if self.task else self.turns[0].is_saved

    @property
    def is_headless(self) -> bool:
        return self.task is None and self.turns[0].is_headless

    @property
    def changed_at(self) -> float:
        return max([self.task.changed_at if self.task else 0.0, *(turn.ended for turn in self.turns)])

    @property
    def secs(self) -> float:
        return sum(turn.secs for turn in self.turns)

    @property
    def files(self) -> list[str]:
        return sorted({name for turn in self.turns for name in turn.files})

    @property
    def searchable_text(self) -> str:
        said = (text for turn in self.turns for text in (turn.conversation.text, turn.answer, turn.branch))
        return "\n".join((self.project, self.title, self.outcome, *said, *self.files))


class WeekGroup(Record):
    """One project's work of today, or of the days before. The newest comes first."""

    is_today: bool
    project: str
    items: Sequence[WeekItem]

    @property
    def totals(self) -> str:
        """A text such as `3 landed, 1 open, 2h 10m of work`."""
        outcomes = Counter(item.outcome for item in self.items if item.task)
        counts = [f"{count} {outcome}" for outcome, count in sorted(outcomes.items())]
        turns = len(self.items) - outcomes.total()
        if turns:
            counts.append(pluralize(turns, "other task" if counts else "task"))
        secs = sum(item.secs for item in self.items)
        if secs:
            counts.append(f"{format_duration(secs)} of work")
        return ", ".join(counts)


def name_period(*, is_today: bool) -> str:
    return "Today" if is_today else "Earlier"


def list_items(work: FinishedTasksThisWeek, since: float) -> list[WeekItem]:
    """Return the work that has changed since a time, and every task that is still open."""
    tasks_by_folder = defaultdict(list)
    for task in sorted(work.past_tasks, key=lambda task: task.changed_at):
        tasks_by_folder[task.folder].append(task)
    turns_of: dict[PastTask, list[FinishedTask]] = {task: [] for task in work.past_tasks}
    items = []
    for group in work.groups:
        for turn in group.tasks:
            owner = None if turn.is_headless else _find_task_of_turn(turn, tasks_by_folder)
            if owner:
                turns_of[owner].append(turn)
            else:
                items.append(WeekItem(group.project, [turn]))
    for task, turns in turns_of.items():
        items.append(WeekItem(task.project, sorted(turns, key=lambda turn: turn.ended), task))
    return [item for item in items if item.changed_at >= since or item.outcome == STILL_OPEN]


def _find_task_of_turn(turn: FinishedTask, tasks_by_folder: Mapping[str, list[PastTask]]) -> PastTask | None:
    """Return the task in whose worktree a turn ran. If a folder was used again, the turn's time decides."""
    folder = turn.conversation.folder
    while folder not in tasks_by_folder:
        if folder == os.path.dirname(folder):
            return None
        folder = os.path.dirname(folder)
    tasks = tasks_by_folder[folder]
    owner = tasks[0]
    for task in tasks[1:]:
        if turn.ended >= max(task.began_at, owner.changed_at):
            owner = task
    return owner


def group_items(items: Iterable[WeekItem], midnight: float) -> list[WeekGroup]:
    groups = defaultdict(list)
    for item in sorted(items, key=lambda item: -item.changed_at):
        groups[item.changed_at >= midnight, item.project].append(item)
    return [WeekGroup(is_today, project, members) for (is_today, project), members in groups.items()]
