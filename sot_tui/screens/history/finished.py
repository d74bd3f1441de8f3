"""The finished work screen: this week's tasks and what became of them, grouped by project.

Its first line sums up the user's last absence.
"""

import os
import time
from collections.abc import Sequence

from sot_tui.agents.transcripts import text_search
from sot_tui.agents.transcripts.reading.entries import ANSWER, NOTE, PROMPT, TranscriptEntry
from sot_tui.base import clock, paths
from sot_tui.base.records import Record
from sot_tui.engine.client import STILL_OPEN, FinishedTasksThisWeek, ListFinishedWork
from sot_tui.fleet.checks import morning
from sot_tui.screens import show
from sot_tui.screens.checks.summary import find_absence
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history import week
from sot_tui.screens.history.browser import HistoryBrowser
from sot_tui.screens.widgets.lines import StyledTextSpan, fit_span
lazy from sot_tui.fleet.values.fleet import Fleet

_ABSENCE = "away"
"""The list key of the line about the absence."""
_FILES_CHARS = 20_000
_WEEK_SECS = 7 * 86400
_DETAIL_CELLS = 30
"""The cells of a line that are not its title."""


class _Outcomes(Record):
    """The merges and decisions, by task id. They only tell when to read the list again."""

    merged: set[str]
    accepted_versions: dict[str, str]
    rejected_versions: dict[str, str]


def _collect_outcomes(fleet: Fleet) -> _Outcomes:
    return _Outcomes(
        merged=set(fleet.merged_tasks),
        accepted_versions={task_id: decision.accepted_version for task_id, decision in fleet.decisions.items()},
        rejected_versions={task_id: decision.rejected_version for task_id, decision in fleet.decisions.items()},
    )


class FinishedWorkScreen(HistoryBrowser):
    """The screen that lists the week's tasks, and the turns that belong to none, under headings.

    A heading's list key is its index, such as `2`. An item's key adds its index under that heading, such as `2/0`.
    """

    NAME = "finished_work"
    HEADING = "Finished work"
    HINT = 'Filter by project, file, "landed" or "open"'
    AUTO_FOCUS = "#index"

    _work: FinishedTasksThisWeek | None = None
    _groups: Sequence[week.WeekGroup] = ()
    _listed_outcomes: _Outcomes | None = None
    """What the engine had reported when the list was last filled."""

    def refresh_from_agent_snapshot(self) -> None:
        # The engine reports a merge or a decision a moment after the list shows it, by when this screen may be open.
        if self._work is not None and _collect_outcomes(self.machine_state.fleet) != self._listed_outcomes:
            self._work = None
            self._search_after_delay(0)

    def action_reload(self) -> None:
        """Reread the conversation logs. Changing only the filter does not reread them."""
        self._work = None
        super().action_reload()

    async def load_results(self) -> None:
        """List the work that matches all search terms."""
        midnight, monday = clock.get_day_and_week_start_times(time.time())
        work = self._work
        # The last absence may have begun before Monday. Look back for it by at most one more week.
        since = min(monday, max(find_absence(self.machine_state).since or monday, monday - _WEEK_SECS))
        if work is None:
            self._listed_outcomes = _collect_outcomes(self.machine_state.fleet)
            work = await self.machine_state.client.run_command(ListFinishedWork(midnight, since))
            if work.error:
                self.show_failure(work.error)
                return
            self._work = work
            self.machine_state.show_error(work.warning)
        items = week.list_items(work, since)
        self._groups = week.group_items((item for item in items if self._matches_filter(item, midnight)), midnight)
        has_absence = not self.search_terms and bool(self._list_results_of_absence())
        keys = [_ABSENCE] if has_absence else []
        self.hits = {}
        for number, group in enumerate(self._groups):
            by_key = {f"{number}/{index}": item for index, item in enumerate(group.items)}
            self.hits |= {key: item.turns[-1].conversation for key, item in by_key.items() if item.turns}
            keys += [str(number), *by_key]
        self.result_list.set_line_keys(keys, _ABSENCE if has_absence else "0/0")
        self._preview_selected_result()
        this_week = sum(len(group.items) for group in self._groups)
        today = sum(len(group.items) for group in self._groups if group.is_today)
        headless = {turn.conversation.path for group in work.groups for turn in group.tasks if turn.is_headless}
        left_out = f", {work.left_out:,} more not listed" if work.left_out else ""
        self.show_title(
            f"{today:,} today, {this_week:,} this week{left_out}", 0 if self.shows_headless else len(headless)
        )
        if not keys:
            self.show_notice_in_preview("Nothing matches." if items else "Nothing was finished since Monday.")
        self.refresh_from_agent_snapshot()

    def _matches_filter(self, item: week.WeekItem, midnight: float) -> bool:
        if item.is_headless and not self.shows_headless:
            return False
        if not self.search_terms:
            return True
        period = week.name_period(is_today=item.changed_at >= midnight)
        return text_search.contains_all_terms(f"{period}\n{item.searchable_text}", self.search_terms)

    def _list_results_of_absence(self) -> list[morning.TaskResult]:
        machine = self.machine_state
        return morning.list_results(machine.fleet, find_absence(machine), machine.now())

    def _get_group_and_item(self, key: str) -> tuple[week.WeekGroup, week.WeekItem | None]:
        number, _, index = key.partition("/")
        group = self._groups[int(number)]
        return group, group.items[int(index)] if index else None

    def get_transcript_for_result(self, key: str) -> Transcript:
        """Return a preview of an item's turns and changed files or, for a heading, its totals."""
        if key == _ABSENCE:
            results = self._list_results_of_absence()
            totals = f"{', '.join(morning.format_counts(results))}\n{morning.format_total_cost(results)}"
            return Transcript("", excerpt=(TranscriptEntry(NOTE, totals.strip()),))
        group, item = self._get_group_and_item(key)
        folder = paths.abbreviate_home(group.project, self.machine_state.fleet.user_home)
        entries = [TranscriptEntry(NOTE, self._describe_item(item) if item else f"{group.totals}\n{folder}")]
        turns = item.turns if item else ()
        for turn in turns:
            entries.append(TranscriptEntry(PROMPT, turn.conversation.text, turn.conversation.at))
            entries.append(TranscriptEntry(ANSWER, turn.answer, turn.ended))
        files = item.files if item else sorted({path for member in group.items for path in member.files})
        if files:
            listed = "\n".join(["Changed", *map(show.sanitize, files)])
            entries.append(TranscriptEntry(NOTE, text_search.clip_around_match(listed, (), _FILES_CHARS, 0)))
        agent = turns[0].conversation.agent if turns else ""
        return Transcript(
            agent, excerpt=tuple(entry for entry in entries if entry.text), search_terms=self.search_terms
        )

    def _describe_item(self, item: week.WeekItem) -> str:
        task = item.task
        if task is None:
            return " · ".join(filter(None, (item.turns[0].summary, item.turns[0].branch)))
        line = self.machine_state.find_agent_list_entry(task.agent) if task.agent else None
        reason = line.task_status.reason if line and line.task_status and task.outcome == STILL_OPEN else ""
        cost = f"${task.cost:,.2f}" if task.cost else ""
        return " · ".join(filter(None, (task.outcome.capitalize(), cost, reason)))

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a heading, or of an item: its time, title, duration and outcome."""
        bar = StyledTextSpan("▌" if selected else " ", "bar")
        if key == _ABSENCE:
            machine = self.machine_state
            title = machine.prefix_title_with_machine(morning.format_absence(find_absence(machine), machine.now()))
            return bar, StyledTextSpan(title, "strong")
        group, item = self._get_group_and_item(key)
        if item is None:
            name = show.sanitize(os.path.basename(group.project) or "Folder not known")
            period = week.name_period(is_today=group.is_today)
            return (
                bar,
                StyledTextSpan(f"{period} · {name}  ", "strong"),
                StyledTextSpan(show.sanitize(group.totals), "dim"),
            )
        duration = clock.format_duration(item.secs) if item.turns else ""
        return (
            bar,
            StyledTextSpan(clock.format_time(item.changed_at, " %H:%M " if group.is_today else " %a   "), "dim"),
            fit_span(item.title, width - _DETAIL_CELLS),
            StyledTextSpan(show.align_right(duration, 7) + " ", "dim"),
            StyledTextSpan(show.sanitize(item.outcome), "done" if item.is_saved else "second"),
        )
