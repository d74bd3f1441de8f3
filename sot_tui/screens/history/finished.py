"""The finished work screen: the agent turns completed today and this week, grouped by project."""

from __future__ import annotations

import os
import time

from sot_tui.agents.transcripts import text_search
from sot_tui.agents.transcripts.reading.entries import ANSWER, NOTE, PROMPT, TranscriptEntry
from sot_tui.base import clock, paths
from sot_tui.engine.client import FinishedTask, FinishedTaskGroup, FinishedTasksThisWeek, ListFinishedWork
from sot_tui.screens import show
from sot_tui.screens.checks.summary import find_absence
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history import absence
from sot_tui.screens.history.browser import HistoryBrowser
from sot_tui.screens.widgets.lines import StyledTextSpan, fit_span

_FILES_CHARS = 20_000
_WEEK_SECS = 7 * 86400


class FinishedWorkScreen(HistoryBrowser):
    """The screen that lists the turns that agents have finished, grouped under headings.

    A heading's list key is its index, such as `2`. A turn's key adds its index under that heading, such as `2/0`.
    """

    NAME, HEADING, HINT = "finished_work", "Finished work", 'Filter by project, file, "not merged"'
    AUTO_FOCUS = "#index"

    _work: FinishedTasksThisWeek | None = None
    _groups: tuple[FinishedTaskGroup, ...] = ()
    _absence: absence.AbsenceSection

    def action_reload(self) -> None:
        """Reread the conversation logs. Changing only the filter does not reread them."""
        self._work = None
        super().action_reload()

    async def load_results(self) -> None:
        """List the turns that match all search terms."""
        midnight, monday = clock.get_day_and_week_start_times(time.time())
        if (work := self._work) is None:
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
        self._groups, keys = tuple(group for group in filtered if group.tasks), []
        for number, group in enumerate(self._groups):
            hits = {f"{number}/{index}": turn.conversation for index, turn in enumerate(group.tasks)}
            self.hits |= hits
            keys += [str(number), *hits]
        this_week, turns = len(self.hits), [turn for group in work.groups for turn in group.tasks]
        self._absence = absence.AbsenceSection(self.window_state, turns, self.search_terms)
        if tasks := self._absence.tasks:
            self.hits |= {key: task.turns[0].conversation for key, task in tasks.items() if task.turns}
            keys = [absence.HEADING, *tasks, *keys]
        self.result_list.set_line_keys(keys, absence.HEADING if tasks else "0/0")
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
        if key.startswith(absence.HEADING):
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
        if files := turn.files if turn else sorted({path for item in group.tasks for path in item.files}):
            listed = "\n".join(["Changed", *map(show.sanitize, files)])
            entries.append(TranscriptEntry(NOTE, text_search.clip_around_match(listed, (), _FILES_CHARS, 0)))
        agent = turn.conversation.agent if turn else ""
        return Transcript(
            agent, excerpt=tuple(entry for entry in entries if entry.text), search_terms=self.search_terms
        )

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a heading, or of a turn: end time, prompt, duration and git state."""
        bar = StyledTextSpan("▌" if selected else " ", "bar")
        if key.startswith(absence.HEADING):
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
    return (
        f"{show.pluralize(len(group.tasks), 'task')} in {clock.format_duration(sum(turn.secs for turn in group.tasks))}"
    )
