"""Tracks the state of each local row, from the terminal signals that its capsule sends and from its screen.

A screen is read at most every five seconds, as the contract specifies for Claude Code. It is read sooner while a dialog
is open, or if the screen is the only source of state. A change counts only after two identical reads. Nothing is typed.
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
"""The interval between reads of a screen that keeps changing."""

_NO_DIALOG = Report(source=SCREEN)


@dataclass(slots=True)
class _Followed:
    """The latest signals and screen state of one run of a row."""

    id: str
    table: Table = ANY_AGENT
    signs: Signs = NO_SIGNS
    running: str | None = None
    since: float = 0.0
    report: Report = NOTHING
    screen: Report = NOTHING
    looks: Looks = field(default_factory=Looks)
    drawn: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the screen needs to be read."""
    urgent: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the read cannot wait for the end of the pause."""


class RowEvidence:
    """Tracks every row whose capsule socket is open, and calls `changed` when the state of one changes."""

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
        """Stop tracking all rows."""
        await give_up(*self._tasks)
        await self.turns.close()

    def seen(self) -> tuple[RowSeen, ...]:
        """Return the current state of every row, in the form that the fleet stores."""
        rows = self._rows.listed()
        for row_id in self._followed.keys() - {row.id for row in rows if not row.ended}:
            del self._followed[row_id]
        if self._rows.began:
            self.turns.keep_only({row.id for row in rows})
        return tuple(self._seen(row)._replace(interrupted=self.turns.cut_off_at(row)) for row in rows)

    def _seen(self, row: Row) -> RowSeen:
        agent = os.path.basename(row.command[0]) if row.command else row.agent
        identity = (row.id, row.slug, row.label, row.root, agent, row.phase.value, self._rows.handle_of(row))
        ending = (row.ended, row.activation_error, row.crashed)
        run, is_agent = self._followed.get(row.id), row.agent != catalog.SHELL.key
        if run is None or (row.phase not in RUNS and row.phase is not Phase.ENDING):
            return RowSeen(*identity, *ending, row.ended_at, folder=row.folder, beside=row.beside, is_agent=is_agent)
        if is_agent and run.id == row.run:
            self.turns.observe(row, run.report.state or run.screen.state)
        runs = "" if run.table is ANY_AGENT or run.running is not None else run.table.key
        state = RowSeen(*identity, *ending, run.since, run.running, run.report, run.screen, row.folder, row.beside)
        return state._replace(is_agent=is_agent, runs=runs)

    def _opened(self, row_id: str, capsule: Lane) -> None:
        row = self._rows.find(row_id)
        run = self._followed[row_id] = _Followed(row.run if row else "")
        task = asyncio.create_task(self._follow(row_id, capsule, run), name=f"sot-evidence-{row_id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        capsule.on_closed(run.drawn.set)

    async def _follow(self, row_id: str, capsule: Lane, run: _Followed) -> None:
        self._tables = (await self._blocking(partial(custom_agents.read, self._home.disk, self._environ))).tables
        row = self._rows.find(row_id)
        if row is None:
            return
        with suppress(LaneGone):
            sends_signals = await capsule.follow(partial(self._told, row, run))
            capsule.on_changed(run.drawn.set)
            while not capsule.closed.is_set():
                await run.drawn.wait()
                run.drawn.clear()
                run.urgent.clear()
                if sends_signals and not _is_read(row, run):
                    continue
                snapshot = await capsule.snapshot()
                # An older capsule does not report the foreground program. In a shell, the sender may have exited long
                # ago.
                if not sends_signals and (row.command or row.agent != catalog.SHELL.key):
                    self._told(row, run, snapshot.signs)
                read_again_soon = self._read(run, snapshot) or run.screen.asks or run.report.asks or run.table.screen
                await asyncio.sleep(AGAIN_SECS)
                if not read_again_soon:
                    await until(run.urgent, READ_SECS - AGAIN_SECS)

    def _told(self, row: Row, run: _Followed, signs: Signs) -> None:
        """Update a run's state from the terminal signals that its capsule reported."""
        is_agent = row.agent != catalog.SHELL.key
        table = self._tables.get(row.agent) if is_agent else catalog.running(signs.program, self._tables)
        report = terminal_signs.meaning(signs, table or ANY_AGENT)
        if report.source != REPORT and report.state == run.report.state:  # a spinner in the title is not a change
            report = report._replace(since=run.report.since)
        running = "" if signs.at_prompt else None if is_agent or table else signs.program or "a program"
        is_new_state = signs.program != run.signs.program or _asking(report) != _asking(run.report)
        if is_new_state:
            run.screen, run.looks = NOTHING, Looks()
        if is_new_state or report.state != run.report.state:
            run.drawn.set()
            if report.asks or report.source != REPORT:
                run.urgent.set()
        run.table, run.signs = table or ANY_AGENT, signs
        if is_new_state or (report, running) != (run.report, run.running):
            run.since = run.since if running == run.running else signs.since
            run.report, run.running = report, running
            self._changed()

    def _read(self, run: _Followed, snapshot: Snapshot) -> bool:
        """Update a run's state from a screen snapshot. Return whether the screen must be read again soon."""
        if not (snapshot.lag or snapshot.synchronizing):
            open_dialog, now = dialog.read(snapshot.screen), self._home.clock.now()
            run.looks = Looks(open_dialog, open_dialog) if run.report.asks else run.looks.after(open_dialog)
            if run.looks.last == run.looks.settled:
                hints = (
                    terminal_signs.on_screen(prompt.text_of(snapshot.screen), run.table, now)
                    if run.table.screen
                    else NOTHING
                )
                shown = open_dialog.as_report(now) if open_dialog else hints if hints.state else _NO_DIALOG
                if shown._replace(since=0.0) != run.screen._replace(since=0.0):
                    run.screen = shown
                    self._changed()
                return False
        run.drawn.set()
        return bool(run.looks.last or run.looks.settled)


def _asking(report: Report) -> tuple[object, ...]:
    """Return a key that identifies the reported dialog; empty if there is none."""
    return (report.says, *(part.id for part in report.parts if part.state == "blocked")) if report.asks else ()


def _is_read(row: Row, run: _Followed) -> bool:
    """Return whether a row's screen can reveal more than its terminal signals do."""
    if run.report.source == REPORT:
        # Codex reports the end of a turn, but not the menu that follows a plan.
        may_show_plan = run.report.state != WORKING and "plan" in dict(run.table.headings)
        return run.report.asks or run.table.woken or run.screen.asks or may_show_plan
    return run.running is None or bool(run.report.state) or bool(run.running and row.command)
