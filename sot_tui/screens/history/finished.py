"""The finished work screen: the agent turns completed today and this week, grouped by project."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from sot_tui.agents.transcripts.reading.entries import ANSWER, NOTE, PROMPT, TranscriptEntry
from sot_tui.history import finished, merge_status, search, wording
from sot_tui.screens import show
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history.browser import HistoryBrowser
from sot_tui.screens.widgets.lines import LineSpan

if TYPE_CHECKING:
    from sot_tui.history.files import TranscriptArchive

_FILES_CHARS = 20_000


class FinishedWorkScreen(HistoryBrowser):
    """Lists finished turns. A heading's key is its index, and a turn's key is `heading/turn`."""

    NAME, HEADING, HINT = "finished", "Finished work", 'Press / to filter: project, file, "not merged"'
    AUTO_FOCUS = "#index"

    _all_groups: list[finished.TurnGroup] | None = None
    _headless: frozenset[str] = frozenset()
    """Paths of the logs that come from headless runs."""
    _groups: tuple[finished.TurnGroup, ...] = ()

    def action_reload(self) -> None:
        """Reread the conversation logs. Changing only the filter does not reread them."""
        self._all_groups = None
        super().action_reload()

    async def load_results(self, archive: TranscriptArchive) -> None:
        """List the turns that match all search terms."""
        if self._all_groups is None:
            groups, self._headless = await asyncio.to_thread(_load_finished_turns, archive)
            self._all_groups = groups
        filtered = (
            candidate._replace(turns=[turn for turn in candidate.turns if self._matches_filter(candidate, turn)])
            for candidate in self._all_groups
        )
        self._groups, keys = tuple(group for group in filtered if group.turns), []
        for number, group in enumerate(self._groups):
            hits = {f"{number}/{index}": turn.hit for index, turn in enumerate(group.turns)}
            self.hits |= hits
            keys += [str(number), *hits]
        self.result_list.show(keys, "0/0")
        today = sum(len(group.turns) for group in self._groups if group.period == finished.TODAY)
        self.show_title(
            f"{today:,} today, {len(self.hits):,} this week", 0 if self.shows_headless else len(self._headless)
        )
        if not keys:
            self.show_note("Nothing matches." if self._all_groups else "Nothing was finished since Monday.")

    def _matches_filter(self, group: finished.TurnGroup, turn: finished.FinishedTurn) -> bool:
        if not self.shows_headless and turn.hit.file.path in self._headless:
            return False
        parts = (group.period, group.project, turn.hit.text, turn.answer, turn.branch, turn.state, *turn.files)
        return not self.search_terms or search.contains_all_terms("\n".join(parts), self.search_terms)

    def _group_and_turn_for_key(self, key: str) -> tuple[finished.TurnGroup, finished.FinishedTurn | None]:
        number, _, index = key.partition("/")
        group = self._groups[int(number)]
        return group, group.turns[int(index)] if index else None

    def transcript_for_key(self, key: str) -> Transcript:
        """Return a preview of a turn and its changed files or, for a heading, the project's totals."""
        group, turn = self._group_and_turn_for_key(key)
        entries = [TranscriptEntry(NOTE, f"{_format_totals(group)}\n{wording.abbreviate_home(group.project)}")]
        if turn:
            entries = [
                TranscriptEntry(NOTE, " · ".join(filter(None, (turn.summary, turn.branch)))),
                TranscriptEntry(PROMPT, turn.hit.text, turn.hit.at),
                TranscriptEntry(ANSWER, turn.answer, turn.ended),
            ]
        if files := turn.files if turn else sorted({path for item in group.turns for path in item.files}):
            listed = "\n".join(["Changed", *map(show.sanitize, files)])
            entries.append(TranscriptEntry(NOTE, search.clip_around_match(listed, (), _FILES_CHARS, 0)))
        agent = turn.hit.file.source.format.table.key if turn else ""
        return Transcript(
            agent, excerpt=tuple(entry for entry in entries if entry.text), search_terms=self.search_terms
        )

    def paint_result(self, key: str, width: int, selected: bool) -> tuple[LineSpan, ...]:
        """Return the spans of a heading, or of a turn: end time, prompt, duration and git state."""
        (group, turn), bar = self._group_and_turn_for_key(key), LineSpan("▌" if selected else " ", "bar")
        if turn is None:
            name = show.sanitize(os.path.basename(group.project) or "Folder not known")
            return bar, LineSpan(f"{group.period} · {name}  ", "strong"), LineSpan(_format_totals(group), "dim")
        return (
            bar,
            LineSpan(wording.format_time(turn.ended, " %H:%M " if group.period == finished.TODAY else " %a   "), "dim"),
            LineSpan(
                show.fit_to_width(show.sanitize(search.make_excerpt(turn.hit.text) or finished.NO_PROMPT), width - 30)
            ),
            LineSpan(show.align_right(wording.format_duration(turn.secs), 7) + " ", "dim"),
            LineSpan(turn.state, "done" if turn.state in {merge_status.MERGED, merge_status.COMMITTED} else "second"),
        )


def _load_finished_turns(archive: TranscriptArchive) -> tuple[list[finished.TurnGroup], frozenset[str]]:
    groups = finished.list_finished_turns(archive)
    files = {turn.hit.file.path: turn.hit.file for group in groups for turn in group.turns}
    return groups, frozenset(path for path, file in files.items() if archive.is_headless(file))


def _format_totals(group: finished.TurnGroup) -> str:
    return (
        f"{show.pluralize(len(group.turns), 'task')} in "
        f"{wording.format_duration(sum(turn.secs for turn in group.turns))}"
    )
