"""The finished work screen: the agent turns completed today and this week, grouped by project."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from sot_tui.agents.transcripts.reading.entries import ANSWER, NOTE, PROMPT, Entry
from sot_tui.history import finished, in_git, search, wording
from sot_tui.screens import show
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.history.browser import Browser
from sot_tui.screens.widgets.lines import Piece

if TYPE_CHECKING:
    from sot_tui.history.files import Archive

_FILES_CHARS = 20_000


class FinishedScreen(Browser):
    """Lists finished turns. A heading's key is its index, and a turn's key is `heading/turn`."""

    NAME, HEADING, HINT = "finished", "Finished work", 'Press / to filter: project, file, "not merged"'
    AUTO_FOCUS = "#index"

    _all: list[finished.Group] | None = None
    _headless: frozenset[str] = frozenset()
    """Paths of the logs that come from headless runs."""
    _groups: tuple[finished.Group, ...] = ()

    def action_reload(self) -> None:
        """Reread the log files. Changing the filter alone uses the cached turns."""
        self._all = None
        super().action_reload()

    async def fill(self, archive: Archive) -> None:
        """List the turns that match all search terms."""
        if self._all is None:
            groups, self._headless = await asyncio.to_thread(_read, archive)
            self._all = groups
        filtered = (
            candidate._replace(turns=[turn for turn in candidate.turns if self._fits(candidate, turn)])
            for candidate in self._all
        )
        self._groups, keys = tuple(group for group in filtered if group.turns), []
        for number, group in enumerate(self._groups):
            hits = {f"{number}/{index}": turn.hit for index, turn in enumerate(group.turns)}
            self.hits |= hits
            keys += [str(number), *hits]
        self.lines.show(keys, "0/0")
        today = sum(len(group.turns) for group in self._groups if group.period == finished.TODAY)
        self.entitle(
            f"{today:,} today, {len(self.hits):,} this week", 0 if self.shows_headless else len(self._headless)
        )
        if not keys:
            self.show_note("Nothing matches." if self._all else "Nothing was finished since Monday.")

    def _fits(self, group: finished.Group, turn: finished.Turn) -> bool:
        if not self.shows_headless and turn.hit.file.path in self._headless:
            return False
        parts = (group.period, group.project, turn.hit.text, turn.answered, turn.branch, turn.state, *turn.files)
        return not self.words or search.holds("\n".join(parts), self.words)

    def _at(self, key: str) -> tuple[finished.Group, finished.Turn | None]:
        number, _, index = key.partition("/")
        group = self._groups[int(number)]
        return group, group.turns[int(index)] if index else None

    def transcript_of(self, key: str) -> Transcript:
        """Return a preview of a turn and its changed files or, for a heading, the project's totals."""
        group, turn = self._at(key)
        entries = [Entry(NOTE, f"{_total(group)}\n{wording.path(group.project)}")]
        if turn:
            entries = [
                Entry(NOTE, " · ".join(filter(None, (turn.facts, turn.branch)))),
                Entry(PROMPT, turn.hit.text, turn.hit.at),
                Entry(ANSWER, turn.answered, turn.ended),
            ]
        if files := turn.files if turn else sorted({path for item in group.turns for path in item.files}):
            listed = "\n".join(["Changed", *map(show.plain, files)])
            entries.append(Entry(NOTE, search.cut(listed, (), _FILES_CHARS, 0)))
        agent = turn.hit.file.source.format.table.key if turn else ""
        return Transcript(agent, excerpt=tuple(entry for entry in entries if entry.text), words=self.words)

    def paint(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        """Return the spans of a heading, or of a turn: end time, prompt, duration and git state."""
        (group, turn), bar = self._at(key), Piece("▌" if selected else " ", "bar")
        if turn is None:
            name = show.plain(os.path.basename(group.project) or "Folder not known")
            return bar, Piece(f"{group.period} · {name}  ", "strong"), Piece(_total(group), "dim")
        return (
            bar,
            Piece(wording.moment(turn.ended, " %H:%M " if group.period == finished.TODAY else " %a   "), "dim"),
            Piece(show.fit(show.plain(search.excerpt(turn.hit.text) or finished.NO_PROMPT), width - 30)),
            Piece(show.fit_right(wording.duration(turn.secs), 7) + " ", "dim"),
            Piece(turn.state, "done" if turn.state in {in_git.MERGED, in_git.COMMITTED} else "second"),
        )


def _read(archive: Archive) -> tuple[list[finished.Group], frozenset[str]]:
    groups = finished.groups(archive)
    files = {turn.hit.file.path: turn.hit.file for group in groups for turn in group.turns}
    return groups, frozenset(path for path, file in files.items() if archive.is_headless(file))


def _total(group: finished.Group) -> str:
    return f"{show.counted(len(group.turns), 'task')} in {wording.duration(sum(turn.secs for turn in group.turns))}"
