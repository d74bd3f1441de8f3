"""What each row of this box says and shows: the signs that its capsule sends at once, and its screen when that changed.

A screen is read at most every five seconds, as the contract has it for Claude Code, and sooner where a dialog is open
or the screen is all there is to go by. Two equal reads come before a change. It reads, and types nothing.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, custom_agents, terminal_signs
from sot_tui.agents.report import NOTHING, REPORT, SCREEN, WORKING, Report
from sot_tui.agents.terminal_signs import ANY_AGENT, NO_SIGNS, Signs
from sot_tui.engine.duties import give_up, until
from sot_tui.engine.rows.lane_client import Lane, LaneGone
from sot_tui.engine.rows.row import RUNS, Phase, Row
from sot_tui.engine.unfinished_turns import UnfinishedTurns
from sot_tui.fleet.values import RowSeen
from sot_tui.wake import dialog, prompt
from sot_tui.wake.dialog import AGAIN_SECS, Looks

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.rows.terminal_values import Snapshot

READ_SECS = 5.0
"""Seconds between two reads of a screen that keeps changing."""

_NO_DIALOG = Report(source=SCREEN)


@dataclass(slots=True)
class _Followed:
    """One run, as far as it has spoken."""

    id: str
    table: Table = ANY_AGENT
    signs: Signs = NO_SIGNS
    running: str | None = None
    since: float = 0.0
    report: Report = NOTHING
    screen: Report = NOTHING
    looks: Looks = field(default_factory=Looks)
    drawn: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the screen is to be read."""
    urgent: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when that cannot wait for the end of the pause."""


class RowEvidence:
    """Follows every row whose lane is open; `changed` is called when one of them says something else."""

    def __init__(
        self, home: Home, environ: Mapping[str, str], rows: Rows, blocking: InThread, changed: Callable[[], None]
    ) -> None:
        self._home, self._environ, self._rows = home, environ, rows
        self._blocking, self._changed = blocking, changed
        self._tables = custom_agents.Known().tables
        self._followed: dict[str, _Followed] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self.turns = UnfinishedTurns(home, environ, blocking)
        rows.on_lane = self._opened

    async def close(self) -> None:
        """Follow no more."""
        await give_up(*self._tasks)
        await self.turns.close()

    def seen(self) -> tuple[RowSeen, ...]:
        """Return the rows as the fleet holds them."""
        rows = self._rows.listed()
        for gone in self._followed.keys() - {row.id for row in rows if not row.ended}:
            del self._followed[gone]
        if self._rows.began:
            self.turns.keep_only({row.id for row in rows})
        return tuple(self._seen(row)._replace(interrupted=self.turns.cut_off_at(row)) for row in rows)

    def _seen(self, row: Row) -> RowSeen:
        agent = os.path.basename(row.command[0]) if row.command else row.agent
        what = (row.id, row.slug, row.label, row.root, agent, row.phase.value, self._rows.handle_of(row))
        how = (row.ended, row.activation_error, row.crashed)
        run, is_agent = self._followed.get(row.id), row.agent != catalog.SHELL.key
        if run is None or (row.phase not in RUNS and row.phase is not Phase.ENDING):
            return RowSeen(*what, *how, row.ended_at, folder=row.folder, beside=row.beside, is_agent=is_agent)
        if is_agent and run.id == row.run:
            self.turns.observe(row, run.report.state or run.screen.state)
        runs = "" if run.table is ANY_AGENT or run.running is not None else run.table.key
        seen = RowSeen(*what, *how, run.since, run.running, run.report, run.screen, row.folder, row.beside)
        return seen._replace(is_agent=is_agent, runs=runs)

    def _opened(self, row_id: str, lane: Lane) -> None:
        row = self._rows.find(row_id)
        run = self._followed[row_id] = _Followed(row.run if row else "")
        task = asyncio.create_task(self._follow(row_id, lane, run), name=f"sot-evidence-{row_id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        lane.on_closed(run.drawn.set)

    async def _follow(self, row_id: str, lane: Lane, run: _Followed) -> None:
        self._tables = (await self._blocking(partial(custom_agents.read, self._home.disk, self._environ))).tables
        row = self._rows.find(row_id)
        if row is None:
            return
        with suppress(LaneGone):
            tells = await lane.follow(partial(self._told, row, run))
            lane.on_changed(run.drawn.set)
            while not lane.closed.is_set():
                await run.drawn.wait()
                run.drawn.clear()
                run.urgent.clear()
                if tells and not _is_read(row, run):
                    continue
                seen = await lane.snapshot()
                # An older capsule does not say who has the terminal: in a shell, the sender may be long gone.
                if not tells and (row.command or row.agent != catalog.SHELL.key):
                    self._told(row, run, seen.signs)
                soon = self._read(run, seen) or run.screen.asks or run.report.asks or run.table.screen
                await asyncio.sleep(AGAIN_SECS)
                if not soon:
                    await until(run.urgent, READ_SECS - AGAIN_SECS)

    def _told(self, row: Row, run: _Followed, told: Signs) -> None:
        """Take the signs of a row."""
        is_agent = row.agent != catalog.SHELL.key
        table = self._tables.get(row.agent) if is_agent else catalog.running(told.program, self._tables)
        report = terminal_signs.meaning(told, table or ANY_AGENT)
        if report.source != REPORT and report.state == run.report.state:  # a spinner in a title is no news
            report = report._replace(since=run.report.since)
        running = "" if told.at_prompt else None if is_agent or table else told.program or "a program"
        anew = told.program != run.signs.program or _asking(report) != _asking(run.report)
        if anew:
            run.screen, run.looks = NOTHING, Looks()
        if anew or report.state != run.report.state:
            run.drawn.set()
            if report.asks or report.source != REPORT:
                run.urgent.set()
        run.table, run.signs = table or ANY_AGENT, told
        if anew or (report, running) != (run.report, run.running):
            run.since = run.since if running == run.running else told.since
            run.report, run.running = report, running
            self._changed()

    def _read(self, run: _Followed, seen: Snapshot) -> bool:
        """Take what a screen shows; tell whether it has to be read once more."""
        if not (seen.lag or seen.synchronizing):
            waiting, now = dialog.read(seen.screen), self._home.clock.now()
            run.looks = Looks(waiting, waiting) if run.report.asks else run.looks.after(waiting)
            if run.looks.last == run.looks.settled:
                hints = (
                    terminal_signs.on_screen(prompt.text_of(seen.screen), run.table, now)
                    if run.table.screen
                    else NOTHING
                )
                shown = waiting.as_report(now) if waiting else hints if hints.state else _NO_DIALOG
                if shown._replace(since=0.0) != run.screen._replace(since=0.0):
                    run.screen = shown
                    self._changed()
                return False
        run.drawn.set()
        return bool(run.looks.last or run.looks.settled)


def _asking(report: Report) -> tuple[object, ...]:
    """Return what tells one reported dialog from another, and from none."""
    return (report.says, *(part.id for part in report.parts if part.state == "blocked")) if report.asks else ()


def _is_read(row: Row, run: _Followed) -> bool:
    """Tell whether a row's screen can say more than its signs do."""
    if run.report.source == REPORT:
        # Codex reports the end of a turn, but not the menu that follows a plan.
        may_show_plan = run.report.state != WORKING and "plan" in dict(run.table.headings)
        return run.report.asks or run.table.woken or run.screen.asks or may_show_plan
    return run.running is None or bool(run.report.state) or bool(run.running and row.command)
