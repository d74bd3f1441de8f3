"""The finished work screen: the agent turns completed today and this week, grouped by project.

Its first section is the user's last absence: each task, with its check, time and cost.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents.transcripts import text_search
from sot_tui.agents.transcripts.reading.entries import ANSWER, NOTE, PROMPT, TranscriptEntry
from sot_tui.base import clock, paths
from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import FinishedTask, FinishedTaskGroup, FinishedTasksThisWeek, ListFinishedWork
from sot_tui.fleet.checks import morning
from sot_tui.fleet.checks.morning import TaskOutcome
from sot_tui.screens import show
from sot_tui.screens.checks.summary import find_absence
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history.browser import HistoryBrowser
from sot_tui.screens.widgets.lines import StyledTextSpan, fit_span

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.screens.window_state import WindowState

_ABSENCE = "away"
"""The list key of the absence's heading. The keys of its tasks start with it."""
_MAX_FILES = 200
_SHORT_OUTCOME_LABELS = {TaskOutcome.BASE_FAILS: "base fails", TaskOutcome.NO_CHANGES: "no changes"}
_STYLES = {
    TaskOutcome.MERGED: "done",
    TaskOutcome.PASSED: "done",
    TaskOutcome.FAILED: "warn",
    TaskOutcome.STOPPED: "warn",
}
_FILES_CHARS = 20_000
_WEEK_SECS = 7 * 86400


class _AbsenceTask(NamedTuple):
    """One task of the user's last absence, with the turns that worked on it."""

    name: str
    kind: str
    result: morning.TaskResult
    turns: list[FinishedTask]
    """Oldest first."""

    @property
    def time(self) -> str:
        return clock.format_duration(sum(turn.secs for turn in self.turns)) if self.turns else ""

    @property
    def cost(self) -> str:
        return morning.format_total_cost([self.result])

    @property
    def outcome_label(self) -> str:
        outcome = self.result.outcome
        if outcome is TaskOutcome.PASSED and self.result.detail:
            return "tests changed"
        return _SHORT_OUTCOME_LABELS.get(outcome, outcome.value)

    def list_entries(self) -> list[TranscriptEntry]:
        """Return the task's preview: its outcome, its first prompt, its last answer and the files that it changed.

        A task without a finished turn shows only its outcome and the prompt that it was given.
        """
        agent = self.result.agent
        check = agent.check if agent else None
        attempt = f"try {check.attempt} of {check.tries}" if check and check.tries > 1 else ""
        facts = " · ".join(filter(None, (self.result.outcome.value.capitalize(), attempt, self.time, self.cost)))
        entries = [TranscriptEntry(NOTE, f"{facts}\n{self.result.detail}".strip())]
        if not self.turns:
            if agent is None:
                return entries
            if agent.planned:
                task = agent.planned.text
            elif agent.row:
                task = agent.row.task
            else:
                task = ""
            return [*entries, TranscriptEntry(PROMPT, task)]
        first = self.turns[0].conversation
        last = self.turns[-1]
        files = sorted({show.sanitize(name) for turn in self.turns for name in turn.files})[:_MAX_FILES]
        return [
            *entries,
            TranscriptEntry(PROMPT, first.text, first.at),
            TranscriptEntry(ANSWER, last.answer, last.ended),
            TranscriptEntry(NOTE, "\n".join(("Changed", *files)) if files else ""),
        ]


class AbsenceSection:
    """The section of the finished work screen that lists the tasks of the user's last absence.

    `tasks` maps a list key to each task that matches the search terms. They are in the order of the agent list,
    followed by the merged ones.
    """

    def __init__(self, machine: WindowState, turns: Sequence[FinishedTask], terms: tuple[str, ...]) -> None:
        absence = find_absence(machine)
        self._terms = terms
        self._title = machine.prefix_title_with_machine(morning.format_absence(absence, machine.now()))
        results = morning.list_results(machine.fleet, absence, machine.now())
        by_id = {result.agent.id: result for result in results if result.agent}
        lines = machine.agents_on_this_machine.entries.items()
        named = [(line.label.name_and_title, line.agent.kind, by_id[key]) for key, line in lines if key in by_id]
        named += [(result.merged.name, result.merged.kind, result) for result in results if result.merged]
        recent = sorted((turn for turn in turns if turn.ended >= int(absence.since)), key=lambda turn: turn.ended)
        self.tasks: dict[str, _AbsenceTask] = {}
        for name, kind, result in named:
            task = _AbsenceTask(name, kind, result, [turn for turn in recent if _is_turn_of(turn, result)])
            text = "\n".join((task.name, task.outcome_label, *(entry.text for entry in task.list_entries())))
            if not terms or text_search.contains_all_terms(text, terms):
                self.tasks[f"{_ABSENCE}/{len(self.tasks)}"] = task

    def _format_totals(self) -> str:
        secs = sum(turn.secs for task in self.tasks.values() for turn in task.turns)
        cost = morning.format_total_cost(task.result for task in self.tasks.values())
        return " · ".join(filter(None, (f"{clock.format_duration(secs)} of work" if secs else "", cost)))

    def get_transcript(self, key: str) -> Transcript:
        task = self.tasks.get(key)
        if task:
            entries = tuple(entry for entry in task.list_entries() if entry.text)
            return Transcript(task.kind, excerpt=entries, search_terms=self._terms)
        counts = ", ".join(morning.format_counts([task.result for task in self.tasks.values()]))
        return Transcript("", excerpt=(TranscriptEntry(NOTE, f"{counts}\n{self._format_totals()}"),))

    def paint(self, key: str, width: int) -> tuple[StyledTextSpan, ...]:
        task = self.tasks.get(key)
        if task is None:
            return StyledTextSpan(f"{self._title}  ", "strong"), StyledTextSpan(self._format_totals(), "dim")
        return (
            StyledTextSpan(show.fit_to_width(f" {show.sanitize(task.name)}", width - 30)),
            StyledTextSpan(f"{task.cost:>7}{task.time:>7} ", "dim"),
            StyledTextSpan(task.outcome_label, _STYLES.get(task.result.outcome, "second")),
        )


def _is_turn_of(turn: FinishedTask, result: morning.TaskResult) -> bool:
    """Return whether a turn belongs to a task: by its session if that is known, and otherwise by its folder."""
    agent = result.agent
    if agent is None:
        return result.merged is not None and not turn.is_headless and turn.conversation.folder == result.merged.folder
    if agent.session:
        return turn.conversation.id == agent.session.id
    return not (agent.planned or turn.is_headless) and turn.conversation.folder == agent.work_folder


class FinishedWorkScreen(HistoryBrowser):
    """The screen that lists the turns that agents have finished, grouped under headings.

    A heading's list key is its index, such as `2`. A turn's key adds its index under that heading, such as `2/0`.
    """

    NAME = "finished_work"
    HEADING = "Finished work"
    HINT = 'Filter by project, file, "not merged"'
    AUTO_FOCUS = "#index"

    _work: FinishedTasksThisWeek | None = None
    _groups: tuple[FinishedTaskGroup, ...] = ()
    _absence: AbsenceSection
    _merged_ids: frozenset[str] = frozenset()
    """The merged tasks that the engine had reported when the list was last filled."""

    def refresh_from_agent_snapshot(self) -> None:
        # The engine reports a merged task a moment after its agent has gone, by when this screen may be open.
        if self._work is not None and self.window_state.fleet.merged_tasks.keys() != self._merged_ids:
            self._search_after_delay(0)

    def action_reload(self) -> None:
        """Reread the conversation logs. Changing only the filter does not reread them."""
        self._work = None
        super().action_reload()

    async def load_results(self) -> None:
        """List the turns that match all search terms."""
        midnight, monday = clock.get_day_and_week_start_times(time.time())
        work = self._work
        if work is None:
            # The last absence may have begun before Monday. Look back for it by at most one more week.
            since = max(find_absence(self.window_state).since or monday, monday - _WEEK_SECS)
            work = await self.window_state.client.run_command(ListFinishedWork(midnight, min(since, monday)))
            if work.fault:
                self.show_failure(work.fault)
                return
            self._work = work
            self.window_state.show_error(work.warning)
        filtered = (
            candidate._replace(
                tasks=tuple(
                    turn
                    for turn in candidate.tasks
                    if turn.ended >= monday and self._does_task_match_filter(candidate, turn)
                )
            )
            for candidate in work.groups
        )
        self._groups = tuple(group for group in filtered if group.tasks)
        keys = []
        for number, group in enumerate(self._groups):
            hits = {f"{number}/{index}": turn.conversation for index, turn in enumerate(group.tasks)}
            self.hits |= hits
            keys += [str(number), *hits]
        this_week = len(self.hits)
        turns = [turn for group in work.groups for turn in group.tasks]
        self._absence = AbsenceSection(self.window_state, turns, self.search_terms)
        self._merged_ids = frozenset(self.window_state.fleet.merged_tasks)
        tasks = self._absence.tasks
        if tasks:
            self.hits |= {key: task.turns[0].conversation for key, task in tasks.items() if task.turns}
            keys = [_ABSENCE, *tasks, *keys]
        self.result_list.set_line_keys(keys, _ABSENCE if tasks else "0/0")
        today = sum(len(group.tasks) for group in self._groups if group.is_today)
        headless = {turn.conversation.path for group in work.groups for turn in group.tasks if turn.is_headless}
        left_out = f", {work.left_out:,} more not listed" if work.left_out else ""
        self.show_title(
            f"{today:,} today, {this_week:,} this week{left_out}", 0 if self.shows_headless else len(headless)
        )
        if not keys:
            self.show_notice_in_preview("Nothing matches." if work.groups else "Nothing was finished since Monday.")

    def _does_task_match_filter(self, group: FinishedTaskGroup, turn: FinishedTask) -> bool:
        if not self.shows_headless and turn.is_headless:
            return False
        parts = (
            group.period,
            group.project,
            turn.conversation.text,
            turn.answer,
            turn.branch,
            turn.merge_status,
            *turn.files,
        )
        return not self.search_terms or text_search.contains_all_terms("\n".join(parts), self.search_terms)

    def _get_group_and_task_for_list_key(self, key: str) -> tuple[FinishedTaskGroup, FinishedTask | None]:
        number, _, index = key.partition("/")
        group = self._groups[int(number)]
        return group, group.tasks[int(index)] if index else None

    def get_transcript_for_result(self, key: str) -> Transcript:
        """Return a preview of a turn and its changed files or, for a heading, the project's totals."""
        if key.startswith(_ABSENCE):
            return self._absence.get_transcript(key)
        group, turn = self._get_group_and_task_for_list_key(key)
        entries = [
            TranscriptEntry(
                NOTE,
                f"{_format_finished_work_totals(group)}\n"
                f"{paths.abbreviate_home(group.project, self.window_state.fleet.user_home)}",
            )
        ]
        if turn:
            entries = [
                TranscriptEntry(NOTE, " · ".join(filter(None, (turn.summary, turn.branch)))),
                TranscriptEntry(PROMPT, turn.conversation.text, turn.conversation.at),
                TranscriptEntry(ANSWER, turn.answer, turn.ended),
            ]
        files = turn.files if turn else sorted({path for item in group.tasks for path in item.files})
        if files:
            listed = "\n".join(["Changed", *map(show.sanitize, files)])
            entries.append(TranscriptEntry(NOTE, text_search.clip_around_match(listed, (), _FILES_CHARS, 0)))
        agent = turn.conversation.agent if turn else ""
        return Transcript(
            agent, excerpt=tuple(entry for entry in entries if entry.text), search_terms=self.search_terms
        )

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a heading, or of a turn: end time, prompt, duration and git state."""
        bar = StyledTextSpan("▌" if selected else " ", "bar")
        if key.startswith(_ABSENCE):
            return bar, *self._absence.paint(key, width)
        group, turn = self._get_group_and_task_for_list_key(key)
        if turn is None:
            name = show.sanitize(os.path.basename(group.project) or "Folder not known")
            return (
                bar,
                StyledTextSpan(f"{show.sanitize(group.period)} · {name}  ", "strong"),
                StyledTextSpan(_format_finished_work_totals(group), "dim"),
            )
        return (
            bar,
            StyledTextSpan(clock.format_time(turn.ended, " %H:%M " if group.is_today else " %a   "), "dim"),
            fit_span(text_search.make_excerpt(turn.conversation.text) or text_search.NO_PROMPT, width - 30),
            StyledTextSpan(show.align_right(clock.format_duration(turn.secs), 7) + " ", "dim"),
            StyledTextSpan(show.sanitize(turn.merge_status), "done" if turn.is_saved else "second"),
        )


def _format_finished_work_totals(group: FinishedTaskGroup) -> str:
    return f"{pluralize(len(group.tasks), 'task')} in {clock.format_duration(sum(turn.secs for turn in group.tasks))}"
