"""Tracks the state of each local terminal, such as whether the agent is working or shows a dialog.

There are two sources: the screen, and the status that the program reports to its terminal ("terminal signals"). The
process that hosts the terminal (capsule) passes that status on. A screen is read at most every five seconds, as the
protocol specifies for Claude Code. It is read sooner while a dialog is open, or if the screen is the only source of
state. A change counts only after two identical reads. This module never types into a terminal.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from sot_tui.agents import abilities, catalog, terminal_status
from sot_tui.agents.report import DONE, NO_REPORT, REPORT, SCREEN, WORKING, StatusReport
from sot_tui.agents.terminal_status import ANY_AGENT, NO_TERMINAL_STATUS, TerminalStatus
from sot_tui.base.clock import is_within
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable
from sot_tui.engine.terminals.capsule.side_shells import name_running_command
from sot_tui.engine.terminals.row import RUNNING_PHASES, Row, TerminalPhase
from sot_tui.engine.turns.outcomes import TurnOutcomes
from sot_tui.engine.turns.unfinished import UnfinishedTurnStore
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.wake import choices, dialog
from sot_tui.wake.screen_lines import read_screen_lines
from sot_tui.wake.turn_endings import read_answer_end, read_early_ending
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot

READ_SECS = 5.0
"""The interval between reads of a screen that keeps changing."""

RETRY_GAP_SECS = 30.0
"""Retries that are seen this close together are one outage. The notice can be missing during an attempt or a redraw."""

_NO_DIALOG = StatusReport(source=SCREEN)


@dataclass(slots=True)
class _TrackedAgentProcess:
    """The latest terminal signals and screen state of one agent process."""

    id: str
    awaits_task: bool = False
    """It was started with a task, and no turn has been seen yet."""
    definition: AgentDefinition = ANY_AGENT
    signs: TerminalStatus = NO_TERMINAL_STATUS
    running: str | None = None
    """What runs in the foreground: None for an agent, "" for a shell at its prompt, or else a program's name."""
    since: float = 0.0
    report: StatusReport = NO_REPORT
    """The state that the program has reported to its terminal."""
    screen: StatusReport = NO_REPORT
    """The state that was read from the screen."""
    outcomes: TurnOutcomes | None = None
    """Only for an agent of which we know nothing but its file."""
    retrying_since: float = 0.0
    retry_seen_at: float | None = None
    dialog_reads: dialog.DialogDebouncer = field(default_factory=dialog.DialogDebouncer)
    needs_read: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the screen needs to be read."""
    urgent: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when the read cannot wait for the end of the pause."""
    was_read: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once its state is known, or it has gone."""

    def note_retry(self, kind: str, now: float) -> StatusReport:
        """Return the report of a screen that shows a retry. It has no state, and dates from the outage's start."""
        if not is_within(now, self.retry_seen_at, RETRY_GAP_SECS):
            self.retrying_since = now
        self.retry_seen_at = now
        return StatusReport(source=SCREEN, since=self.retrying_since, kind=kind)


class TerminalStateTracker:
    """Tracks the state of every connected terminal, and calls `changed` when one changes."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        rows: RowManager,
        blocking: ThreadRunner,
        changed: Callable[[], None],
    ) -> None:
        self._home = home
        self._rows = rows
        self._changed = changed
        self._runs: dict[str, _TrackedAgentProcess] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self.turns = UnfinishedTurnStore(home, environ, blocking)
        rows.capsules.on_connected = self._start_tracking_terminal
        rows.on_seen = self.forget_unseen_turn

    def forget_unseen_turn(self, row_id: str) -> None:
        if outcomes := self._find_outcomes(row_id):
            outcomes.finished_at = None
        self.turns.forget_unseen_turn(row_id)
        self._changed()

    def expect_mail_turn(self, row_id: str) -> None:
        if outcomes := self._find_outcomes(row_id):
            outcomes.woken_at = self._home.clock.now()

    def _find_outcomes(self, row_id: str) -> TurnOutcomes | None:
        return self._runs[row_id].outcomes if row_id in self._runs else None

    async def close(self) -> None:
        """Stop tracking all agent terminals."""
        await cancel_and_wait(*self._tasks)
        await self.turns.close()

    async def wait_until_read(self) -> None:
        """Wait for the first state of every connected terminal. One that hangs is given up."""
        await asyncio.gather(*(wait_for_event(run.was_read, READ_SECS) for run in self._runs.values()))

    async def apply_edited_definitions(self) -> None:
        """Read the agents' files, and judge each running agent again whose definition has changed."""
        if not self._runs:
            return
        await self._rows.reload_definitions()
        rereads = []
        for row in self._rows.list_rows():
            run = self._runs.get(row.id)
            if run is None or row.phase is not TerminalPhase.READY or run.signs is NO_TERMINAL_STATUS:
                continue
            if run.definition == (self._find_definition(row, run.signs) or ANY_AGENT):
                continue
            if run.outcomes is None:
                self._start_tracking_outcomes(row, run)
            self._update_from_terminal_status(row, run, run.signs)
            self._changed()
            if _needs_screen_read(row, run):
                run.was_read.clear()
                run.needs_read.set()
                run.urgent.set()
                rereads.append(wait_for_event(run.was_read, READ_SECS))
        await asyncio.gather(*rereads)

    def get_terminal_states(self) -> tuple[RowSnapshot, ...]:
        """Return a snapshot of the current state of every terminal."""
        rows = self._rows.list_rows()
        for row_id in self._runs.keys() - {row.id for row in rows if not row.ended}:
            del self._runs[row_id]
        if self._rows.has_finished_startup_checks:
            self.turns.forget_all_terminals_except({row.id for row in rows} | self._rows.hidden_ids)
        for row in rows:
            self.turns.forget_turn_ended_by_user(row)
        return tuple(
            self._build_terminal_state(row).replace(
                interrupted_at=self.turns.get_interrupted_turn_start(row) or None,
                stop_reason=self.turns.get_stop_reason(row.id),
                last_session=row.last_session,
                started_at=row.started_at or None,
                created_at=row.created,
                task_first_line=row.task,
                title=row.title,
                is_unchecked=row.phase is TerminalPhase.STOPPED and not self._rows.has_finished_startup_checks,
            )
            for row in rows
        )

    def _build_terminal_state(self, row: Row) -> RowSnapshot:
        agent = os.path.basename(row.command[0]) if row.command else row.agent
        is_agent = row.agent != catalog.SHELL.key
        definition = self._rows.get_definition(row.agent)
        state = RowSnapshot(
            id=row.id,
            slug=row.slug,
            label=row.label,
            root=row.root,
            agent=agent,
            phase=row.phase.value,
            handle=self._rows.addresses.get_mail_address(row),
            end_reason=row.ended,
            start_error=row.activation_error,
            is_held=row.is_held,
            has_crashed=row.crashed,
            since=row.ended_at or None,
            folder=row.folder,
            is_shared=row.is_shared,
            takes_task=abilities.takes_task(definition),
            is_woken=abilities.is_woken_by_typing(definition),
            loads_conversation=row.loads_conversation,
        )
        if row.last_session:  # stopped because its task is finished, and still listed as it was
            report = self.turns.report_last_turn(row.id, row.last_session.finished)
            return state.replace(report=report, is_agent=True)
        state = state.replace(beside=row.beside, is_agent=is_agent)
        run = self._runs.get(row.id)
        if run is None or (row.phase not in RUNNING_PHASES and row.phase is not TerminalPhase.ENDING):
            return state
        report = run.report
        if run.outcomes:
            report = run.outcomes.report
            state = state.replace(answer_end=run.outcomes.answer_end, was_prompted=run.outcomes.was_prompted)
        if is_agent and run.id == row.run:
            if run.definition.reports_done or run.outcomes:
                report = self.turns.carry_over_unseen_turn(row, report)
            self.turns.record_turn_start_or_end(row, run.report if run.report.state else run.screen)
        runs = "" if run.definition is ANY_AGENT or run.running is not None else run.definition.key
        return state.replace(
            since=run.since or None,
            foreground_program=run.running,
            report=report,
            screen_report=run.screen,
            foreground_agent=runs,
            shell_command="" if is_agent or row.command else name_running_command(run.signs),
        )

    def _start_tracking_terminal(self, row_id: str, capsule: CapsuleClient) -> None:
        row = self._rows.find_terminal(row_id)
        run = _TrackedAgentProcess(row.run, awaits_task=bool(row.task)) if row else _TrackedAgentProcess("")
        self._runs[row_id] = run
        task = asyncio.create_task(self._track_agent_process(row_id, capsule, run), name=f"sot-evidence-{row_id}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: run.was_read.set())
        # This wakes the tracking loop, so that it sees the closed connection and ends.
        capsule.on_closed(run.needs_read.set)

    async def _track_agent_process(self, row_id: str, capsule: CapsuleClient, run: _TrackedAgentProcess) -> None:
        """Follow one run's status reports until it disconnects, and read its screen when they are not enough."""
        await self._rows.reload_definitions()
        row = self._rows.find_terminal(row_id)
        if row is None:
            return
        self._start_tracking_outcomes(row, run)
        with suppress(CapsuleUnreachable):
            await capsule.subscribe_to_status(partial(self._update_from_terminal_status, row, run))
            capsule.on_changed(run.needs_read.set)
            if (run.report.state and not run.outcomes) or not _needs_screen_read(row, run):
                run.was_read.set()
            while not capsule.closed.is_set():
                await run.needs_read.wait()
                run.needs_read.clear()
                run.urgent.clear()
                if not _needs_screen_read(row, run):
                    continue
                snapshot = await capsule.fetch_screen_snapshot()
                is_unsettled = self._update_from_screen(run, snapshot)
                is_unsettled |= self._read_outcome(run, snapshot)
                run.was_read.set()
                read_again_soon = (
                    is_unsettled or run.screen.is_blocked or run.report.is_blocked or bool(run.definition.screen)
                )
                await asyncio.sleep(dialog.RECHECK_SECS)
                if not read_again_soon:
                    await wait_for_event(run.urgent, READ_SECS - dialog.RECHECK_SECS)

    def _start_tracking_outcomes(self, row: Row, run: _TrackedAgentProcess) -> None:
        if row.agent not in catalog.BUILT_IN and abilities.takes_task(self._rows.get_definition(row.agent)):
            finished_at = self.turns.get_unseen_turn_end(row.id)
            run.outcomes = TurnOutcomes(is_in_turn=self.turns.is_in_turn(row), finished_at=finished_at)

    def _find_definition(self, row: Row, signs: TerminalStatus) -> AgentDefinition | None:
        if row.agent == catalog.SHELL.key:
            return catalog.find_agent_by_program(signs.program, self._rows.definitions)
        return self._rows.definitions.get(row.agent)

    def _update_from_terminal_status(self, row: Row, run: _TrackedAgentProcess, signs: TerminalStatus) -> None:
        """Update an agent's tracked state from the signals that its terminal reported."""
        is_agent = row.agent != catalog.SHELL.key
        definition = self._find_definition(row, signs)
        report = terminal_status.terminal_status_to_status_report(signs, definition or ANY_AGENT)
        if report.source != REPORT and report.state == run.report.state:  # a spinner in the title is not a change
            report = report.replace(since=run.report.since)
        if report.state in {WORKING, DONE}:
            run.awaits_task = False
        running: str | None
        if signs.at_prompt:
            running = ""
        elif is_agent or definition:
            running = None
        else:
            running = signs.program or "a program"
        has_dialog_changed = _get_open_dialog_fingerprint(report) != _get_open_dialog_fingerprint(run.report)
        is_new_state = signs.program != run.signs.program or has_dialog_changed
        # What was read from the screen belongs to the earlier program or dialog.
        if is_new_state:
            run.screen = NO_REPORT
            run.dialog_reads = dialog.DialogDebouncer()
        if is_new_state or report.state != run.report.state:
            run.needs_read.set()
            if report.is_blocked or report.source != REPORT:
                run.urgent.set()
        run.definition = definition or ANY_AGENT
        is_new_command = signs.command != run.signs.command
        run.signs = signs
        if run.outcomes and report.state:
            run.outcomes.observe_signal(report, self._home.clock.now())
        if is_new_state or is_new_command or (report, running) != (run.report, run.running):
            if running != run.running:
                run.since = signs.since
            run.report = report
            run.running = running
            self._changed()

    def _read_outcome(self, run: _TrackedAgentProcess, snapshot: TerminalSnapshot) -> bool:
        """Find out how a turn has ended. Return whether the screen must be read again soon."""
        outcomes = run.outcomes
        if outcomes is None:
            return False
        now = self._home.clock.now()
        before = outcomes.report
        if not run.report.state:
            outcomes.observe_signal(run.screen, now)
        if outcomes.needs_screen and not (snapshot.lag or snapshot.synchronizing):
            early_ending = read_early_ending(snapshot.screen, run.definition)
            outcomes.observe_screen(early_ending, read_answer_end(snapshot.screen, run.definition), now)
        if outcomes.report != before:
            self._changed()
        if outcomes.needs_screen:
            run.needs_read.set()
        return outcomes.needs_screen

    def _update_from_screen(self, run: _TrackedAgentProcess, snapshot: TerminalSnapshot) -> bool:
        """Update an agent's tracked state from a screen snapshot. Return whether the screen must be read again soon."""
        if not (snapshot.lag or snapshot.synchronizing):
            open_dialog = dialog.detect_dialog(snapshot.screen)
            if open_dialog is None and (run.awaits_task or (run.outcomes and run.report.is_blocked)):
                open_dialog = choices.detect_any_menu(snapshot.screen)
            now = self._home.clock.now()
            if run.report.is_blocked:  # the agent's own report confirms the dialog, so one read is enough
                run.dialog_reads = dialog.DialogDebouncer(settled=open_dialog, last=open_dialog)
            else:
                run.dialog_reads = run.dialog_reads.record_detected_dialog(open_dialog)
            if run.dialog_reads.last == run.dialog_reads.settled:
                shown = open_dialog.to_status_report(now) if open_dialog else _read_screen_hints(snapshot, run, now)
                if shown.state == WORKING:
                    run.awaits_task = False
                if shown.replace(since=0.0) != run.screen.replace(since=0.0):
                    run.screen = shown
                    self._changed()
                return False
        run.needs_read.set()
        return bool(run.dialog_reads.last or run.dialog_reads.settled)


def _read_screen_hints(snapshot: TerminalSnapshot, run: _TrackedAgentProcess, now: float) -> StatusReport:
    """Return the state that a screen without a dialog suggests, or the retry that it shows."""
    definition = run.definition
    if not (definition.screen or definition.retry_notices):
        return _NO_DIALOG
    lines = read_screen_lines(snapshot.screen)
    if retry := terminal_status.find_retry_on_screen(lines, definition):
        return run.note_retry(retry, now)
    hints = terminal_status.infer_agent_status_from_screen(lines, definition, now)
    return hints if hints.state else _NO_DIALOG


def _get_open_dialog_fingerprint(report: StatusReport) -> tuple[object, ...]:
    """Return a value that tells one dialog in an agent's status report from another; empty if none is open."""
    return (report.summary, *(part.id for part in report.parts if part.state == "blocked")) if report.is_blocked else ()


def _needs_screen_read(row: Row, run: _TrackedAgentProcess) -> bool:
    """Return whether an agent's screen must be read to learn its state, because its own status reports may miss it."""
    if run.outcomes:
        return True
    if run.report.source == REPORT:
        if run.report.state == WORKING and run.definition.retry_notices:
            return True
        # Codex reports the end of a turn, but not the menu that follows a plan.
        may_show_plan = run.report.state != WORKING and "plan" in dict(run.definition.headings)
        return run.report.is_blocked or run.definition.has_protocol_screen or run.screen.is_blocked or may_show_plan
    return run.running is None or bool(run.report.state) or bool(run.running and row.command)
