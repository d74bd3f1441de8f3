"""Finished work: today's turns and this week's, under a heading for each project."""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from sot_tui.history import finished, in_git, search, wording
from sot_tui.screens import show
from sot_tui.screens.history.browser import Browser
from sot_tui.screens.widgets.lines import Piece

if TYPE_CHECKING:
    from sot_tui.history.files import Archive


class FinishedScreen(Browser):
    """A heading's key is its number, a turn's is `heading/turn`."""

    NAME, HEADING, HINT = "finished", "Finished work", 'Press / to filter: project, file, "not merged"'
    AUTO_FOCUS = "#index"

    _all: list[finished.Group] | None = None
    _groups: tuple[finished.Group, ...] = ()

    def action_reload(self) -> None:
        """Read the files again; a filter alone does not."""
        self._all = None
        super().action_reload()

    async def fill(self, archive: Archive) -> None:
        """List the turns that have all the words."""
        if self._all is None:
            self._all = await asyncio.to_thread(finished.groups, archive)
        fitting = (one._replace(turns=[turn for turn in one.turns if self._fits(one, turn)]) for one in self._all)
        self._groups, keys = tuple(group for group in fitting if group.turns), []
        for number, group in enumerate(self._groups):
            hits = {f"{number}/{place}": turn.hit for place, turn in enumerate(group.turns)}
            self.hits |= hits
            keys += [str(number), *hits]
        self.lines.show(keys, "0/0")
        today = sum(len(group.turns) for group in self._groups if group.period == finished.TODAY)
        self.entitle(f"{today:,} today, {len(self.hits):,} this week")
        if not keys:
            self.preview.open_at([("", "Nothing matches." if self._all else "Nothing was finished since Monday.")])

    def _fits(self, group: finished.Group, turn: finished.Turn) -> bool:
        parts = (group.period, group.project, turn.hit.text, turn.answered, turn.branch, turn.state, *turn.files)
        return not self.words or search.holds("\n".join(parts), self.words)

    def _at(self, key: str) -> tuple[finished.Group, finished.Turn | None]:
        number, _, place = key.partition("/")
        group = self._groups[int(number)]
        return group, group.turns[int(place)] if place else None

    async def read(self, _archive: Archive, key: str, /) -> None:
        """Show a turn, or the sum of a project."""
        group, turn = self._at(key)
        sections = [(_total(group), wording.path(group.project))]
        if turn:
            facts = " · ".join(filter(None, (turn.facts, turn.branch)))
            sections = [("", facts), ("Asked", turn.hit.text), ("Answered", turn.answered)]
        files = turn.files if turn else sorted({path for one in group.turns for path in one.files})
        sections.append(("Changed", search.cut("\n".join(map(show.plain, files)), (), search.MESSAGE_CHARS, 0)))
        self.preview.open_at([section for section in sections if section[1]], 0, self.words)

    def paint(self, key: str, width: int, chosen: bool) -> tuple[Piece, ...]:
        """Return a heading, or when a turn ended, what was asked, how long it took and what became of it."""
        (group, turn), bar = self._at(key), Piece("▌" if chosen else " ", "bar")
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


def _total(group: finished.Group) -> str:
    return f"{show.counted(len(group.turns), 'task')} in {wording.duration(sum(turn.secs for turn in group.turns))}"
