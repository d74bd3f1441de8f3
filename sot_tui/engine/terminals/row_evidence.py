"""Tracks the state of each local agent terminal (row), such as whether the agent is working or shows a dialog.

There are two sources: the screen, and the status that the program reports to its terminal ("terminal signals"). The
process that hosts the terminal (capsule) passes that status on. A screen is read at most every five seconds, as the
protocol specifies for Claude Code. It is read sooner while a dialog is open, or if the screen is the only source of
state. A change counts only after two identical reads. This module never types into a terminal.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, custom_agents, terminal_status
from sot_tui.agents.report import NO_REPORT, REPORT, SCREEN, WORKING, StatusReport
from sot_tui.agents.terminal_status import ANY_AGENT, NO_TERMINAL_STATUS, TerminalStatus
from sot_tui.engine.rows.capsule_client import CapsuleClient, CapsuleUnreachable
from sot_tui.engine.rows.row import RUNNING_PHASES, Row, TerminalPhase
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.terminals.unfinished_turns import UnfinishedTurnStore
from sot_tui.fleet.values import RowSnapshot
from sot_tui.wake import dialog
from sot_tui.wake.screen_lines import read_screen_lines

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.comm.home import CommHome
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.engine.rows.terminal_values import TerminalSnapshot

READ_SECS = 5.0
"""The interval between reads of a screen that keeps changing."""

_NO_DIALOG = StatusReport(source=SCREEN)


@dataclass(slots=True)
class _TrackedAgentProcess:
    """The latest terminal signals and screen state of one agent process."""

    id: str
    table: AgentDefinition = ANY_AGENT
    signs: TerminalStatus = NO_TERMINAL_STATUS
    running: str | None = None
    since: float = 0.0
    report: StatusReport = NO_REPORT
    screen: StatusReport = NO_REPORT
    dialog_reads: dialog.DialogDebouncer = field(default_factory=dialog.DialogDebouncer)
    needs_read: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the screen needs to be read."""
    urgent: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the read cannot wait for the end of the pause."""


class TerminalStateTracker:
    """Tracks the state of every connected agent terminal (row), and calls `changed` when one changes."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        rows: RowManager,
        blocking: ThreadRunner,
        changed: Callable[[], None],
    ) -> None:
        self._home, self._environ, self._rows = home, environ, rows
        self._blocking, self._changed = blocking, changed
        self._tables = custom_agents.LoadedAgentDefinitions().tables
        self._runs: dict[str, _TrackedAgentProcess] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self.turns = UnfinishedTurnStore(home, environ, blocking)
        rows.capsules.on_connected = self._start_tracking_terminal
        rows.on_seen = self._forget_unseen_turn

    def _forget_unseen_turn(self, row_id: str) -> None:
        self.turns.forget_unseen_turn(row_id)
        self._changed()

    async def close(self) -> None:
        """Stop tracking all agent terminals."""
        await cancel_and_wait(*self._tasks)
        await self.turns.close()

    def get_terminal_states(self) -> tuple[RowSnapshot, ...]:
        """Return a snapshot of the current state of every agent terminal (row)."""
        rows = self._rows.list_rows()
        for row_id in self._runs.keys() - {row.id for row in rows if not row.ended}:
            del self._runs[row_id]
        if self._rows.has_finished_startup_checks:
            self.turns.forget_all_terminals_except({row.id for row in rows})
        return tuple(
            self._build_terminal_state(row)._replace(
                interrupted=self.turns.get_interrupted_turn_start(row),
                stop_reason=self.turns.get_stop_reason(row.id),
                last_session=row.last_session,
                started=row.started_at,
                task=row.task,
                title=row.title,
            )
            for row in rows
        )

    def _build_terminal_state(self, row: Row) -> RowSnapshot:
        agent = os.path.basename(row.command[0]) if row.command else row.agent
        identity = (
            row.id,
            row.slug,
            row.label,
            row.root,
            agent,
            row.phase.value,
            self._rows.addresses.get_mail_address(row),
        )
        ending = (row.ended, row.activation_error, row.crashed)
        run, is_agent = self._runs.get(row.id), row.agent != catalog.SHELL.key
        if row.last_session:
            report = self.turns.report_last_turn(row.id, row.last_session.finished)
            return RowSnapshot(*identity, *ending, row.ended_at, report=report, folder=row.folder, is_agent=True)
        if run is None or (row.phase not in RUNNING_PHASES and row.phase is not TerminalPhase.ENDING):
            return RowSnapshot(
                *identity, *ending, row.ended_at, folder=row.folder, beside=row.beside, is_agent=is_agent
            )
        report = run.report
        if is_agent and run.id == row.run:
            if run.table.reports_done:
                report = self.turns.carry_over_unseen_turn(row, report)
            self.turns.record_turn_start_or_end(row, run.report if run.report.state else run.screen)
        runs = "" if run.table is ANY_AGENT or run.running is not None else run.table.key
        state = RowSnapshot(*identity, *ending, run.since, run.running, report, run.screen, row.folder, row.beside)
        return state._replace(is_agent=is_agent, runs=runs)

    def _start_tracking_terminal(self, row_id: str, capsule: CapsuleClient) -> None:
        row = self._rows.find_terminal(row_id)
        run = self._runs[row_id] = _TrackedAgentProcess(row.run if row else "")
        task = asyncio.create_task(self._track_agent_process(row_id, capsule, run), name=f"sot-evidence-{row_id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        capsule.on_closed(run.needs_read.set)

    async def _track_agent_process(self, row_id: str, capsule: CapsuleClient, run: _TrackedAgentProcess) -> None:
        self._tables = (
            await self._blocking(custom_agents.load_agent_definitions, self._home.disk, self._environ)
        ).tables
        row = self._rows.find_terminal(row_id)
        if row is None:
            return
        with suppress(CapsuleUnreachable):
            sends_signals = await capsule.subscribe_to_status(partial(self._update_from_terminal_status, row, run))
            capsule.on_changed(run.needs_read.set)
            while not capsule.closed.is_set():
                await run.needs_read.wait()
                run.needs_read.clear()
                run.urgent.clear()
                if sends_signals and not _needs_screen_read(row, run):
                    continue
                snapshot = await capsule.fetch_screen_snapshot()
                # An older capsule does not report the foreground program. In a shell, the sender may have exited long
                # ago.
                if not sends_signals and (row.command or row.agent != catalog.SHELL.key):
                    self._update_from_terminal_status(row, run, snapshot.signs)
                read_again_soon = (
                    self._update_from_screen(run, snapshot)
                    or run.screen.is_blocked
                    or run.report.is_blocked
                    or run.table.screen
                )
                await asyncio.sleep(dialog.RECHECK_SECS)
                if not read_again_soon:
                    await wait_for_event(run.urgent, READ_SECS - dialog.RECHECK_SECS)

    def _update_from_terminal_status(self, row: Row, run: _TrackedAgentProcess, signs: TerminalStatus) -> None:
        """Update an agent's tracked state from the signals that its terminal reported."""
        is_agent = row.agent != catalog.SHELL.key
        table = self._tables.get(row.agent) if is_agent else catalog.find_agent_by_program(signs.program, self._tables)
        report = terminal_status.terminal_status_to_status_report(signs, table or ANY_AGENT)
        if report.source != REPORT and report.state == run.report.state:  # a spinner in the title is not a change
            report = report._replace(since=run.report.since)
        running = "" if signs.at_prompt else None if is_agent or table else signs.program or "a program"
        is_new_state = signs.program != run.signs.program or _get_open_dialog_fingerprint(
            report
        ) != _get_open_dialog_fingerprint(run.report)
        if is_new_state:
            run.screen, run.dialog_reads = NO_REPORT, dialog.DialogDebouncer()
        if is_new_state or report.state != run.report.state:
            run.needs_read.set()
            if report.is_blocked or report.source != REPORT:
                run.urgent.set()
        run.table, run.signs = table or ANY_AGENT, signs
        if is_new_state or (report, running) != (run.report, run.running):
            run.since = run.since if running == run.running else signs.since
            run.report, run.running = report, running
            self._changed()

    def _update_from_screen(self, run: _TrackedAgentProcess, snapshot: TerminalSnapshot) -> bool:
        """Update an agent's tracked state from a screen snapshot. Return whether the screen must be read again soon."""
        if not (snapshot.lag or snapshot.synchronizing):
            open_dialog, now = dialog.detect_dialog(snapshot.screen), self._home.clock.now()
            run.dialog_reads = (
                dialog.DialogDebouncer(open_dialog, open_dialog)
                if run.report.is_blocked
                else run.dialog_reads.record_detected_dialog(open_dialog)
            )
            if run.dialog_reads.last == run.dialog_reads.settled:
                hints = (
                    terminal_status.infer_agent_status_from_screen(read_screen_lines(snapshot.screen), run.table, now)
                    if run.table.screen
                    else NO_REPORT
                )
                shown = open_dialog.to_status_report(now) if open_dialog else hints if hints.state else _NO_DIALOG
                if shown._replace(since=0.0) != run.screen._replace(since=0.0):
                    run.screen = shown
                    self._changed()
                return False
        run.needs_read.set()
        return bool(run.dialog_reads.last or run.dialog_reads.settled)


def _get_open_dialog_fingerprint(report: StatusReport) -> tuple[object, ...]:
    """Return a value that tells one dialog in an agent's status report from another; empty if none is open."""
    return (report.says, *(part.id for part in report.parts if part.state == "blocked")) if report.is_blocked else ()


def _needs_screen_read(row: Row, run: _TrackedAgentProcess) -> bool:
    """Return whether an agent's screen must be read to learn its state, because its own status reports may miss it."""
    if run.report.source == REPORT:
        # Codex reports the end of a turn, but not the menu that follows a plan.
        may_show_plan = run.report.state != WORKING and "plan" in dict(run.table.headings)
        return run.report.is_blocked or run.table.woken or run.screen.is_blocked or may_show_plan
    return run.running is None or bool(run.report.state) or bool(run.running and row.command)
