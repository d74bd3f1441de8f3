"""Records on disk which agents are in the middle of a turn, and which have finished one that nobody has seen.

After a reboot or a kill, both would otherwise read as idle.
"""

import asyncio
from collections.abc import Collection, Mapping
from contextlib import suppress

from msgspec.structs import asdict

from sot_tui.agents.report import DONE, ERROR, IDLE, REPORT, SETTING_UP, WORKING, StatusReport
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule.run_folder import CLEAN_EXIT
from sot_tui.engine.terminals.row import FINAL_PHASES, Row, TerminalPhase
from sot_tui.fleet.terminals import ENDED_BY_USER
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner

_EXIT_COMMAND_SECS = 3.0
"""How long an agent may take to quit after a command such as `/exit`."""

_Turns = Mapping[str, tuple[str, float]]
"""For each terminal, a run and a time."""


class _StoredTurns(Record):
    turns: _Turns
    """For each terminal that is in the middle of a turn, the run's id and when the turn began."""
    unseen: _Turns = frozendict()
    """For each terminal with a finished turn that the user has not seen, the run's id and when it finished."""
    stopped: _Turns = frozendict()
    """For each terminal whose turn we have stopped, the reason and the time."""


_FILE = StateFile("turns.json", _StoredTurns, empty=_StoredTurns({}))


class UnfinishedTurnStore:
    """Records in `tui/turns.json` which agents are in the middle of a turn, and when each turn started."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], blocking: ThreadRunner) -> None:
        self._home = home
        self._blocking = blocking
        self._environ = environ
        self._stored = _FILE.get_empty()
        self._saving: asyncio.Task[None] | None = None

    async def load(self) -> None:
        """Load the saved record of which agents were in the middle of a turn when the last engine stopped."""
        file = _FILE.open(self._home.disk, self._environ)
        self._stored = await self._blocking(lambda: file.read_or_default(_FILE.decode, self._stored))

    async def close(self) -> None:
        """Wait until any save of the unfinished turns has completed."""
        if self._saving:
            await self._saving

    def record_turn_start_or_end(self, row: Row, report: StatusReport) -> None:
        """Record the start or end of a turn, based on the state that an agent reports."""
        if row.phase is not TerminalPhase.READY:
            return
        state = report.state
        if report.kind == SETTING_UP and row.id in self._stored.stopped:
            _, stopped_at = self._stored.stopped[row.id]
            if report.since > stopped_at:
                self._update(stopped=_without(self._stored.stopped, row.id))
        in_this_run = self.is_in_turn(row)
        if state == WORKING and not in_this_run:
            self._update(turns={**self._stored.turns, row.id: (row.run, self._home.clock.now())})
        elif state == DONE or (state in {IDLE, ERROR} and in_this_run):  # a quick turn may never show as working
            self._update(turns=_without(self._stored.turns, row.id))

    def forget_turn_ended_by_user(self, row: Row) -> None:
        """Forget a turn during which the user ended the agent, or that was only the command to quit.

        Claude Code reports that it works while it runs `/exit`.
        """
        if not row.ended or not self.is_in_turn(row):
            return
        _, started_at = self._stored.turns[row.id]
        was_exit_command = row.ended == CLEAN_EXIT and row.ended_at - started_at < _EXIT_COMMAND_SECS
        if was_exit_command or ENDED_BY_USER in row.ended:
            self._update(turns=_without(self._stored.turns, row.id))

    def carry_over_unseen_turn(self, row: Row, report: StatusReport) -> StatusReport:
        """Record a report of a finished turn, and return it in place of the idle report of a later run."""
        run, since = self._stored.unseen.get(row.id, ("", 0.0))
        if report.state == DONE:
            self._update(unseen={**self._stored.unseen, row.id: (row.run, report.since)})
        elif run and run != row.run and report.state == IDLE:
            return report.replace(state=DONE, since=since)
        elif run and report.state in {IDLE, WORKING, ERROR}:
            self.forget_unseen_turn(row.id)
        return report

    def is_in_turn(self, row: Row) -> bool:
        return row.id in self._stored.turns and self._stored.turns[row.id][0] == row.run

    def get_unseen_turn_end(self, row_id: str) -> float | None:
        return self._stored.unseen[row_id][1] if row_id in self._stored.unseen else None

    def report_last_turn(self, row_id: str, finished: float) -> StatusReport:
        """Return what an agent that was stopped after a finished turn would still report."""
        run, since = self._stored.unseen.get(row_id, ("", finished))
        return StatusReport(DONE if run else IDLE, source=REPORT, since=since)

    def mark_stopped(self, row_id: str, reason: str) -> None:
        """Count a turn that we stop as interrupted, until `forget_interrupted_turn` or a new set-up."""
        _, since = self._stored.stopped.get(row_id, ("", self._home.clock.now()))
        self._update(stopped={**self._stored.stopped, row_id: (reason, since)})

    def get_stop_reason(self, row_id: str) -> str:
        reason, _ = self._stored.stopped.get(row_id, ("", 0.0))
        return reason

    def forget_unseen_turn(self, row_id: str) -> None:
        self._update(unseen=_without(self._stored.unseen, row_id))

    def forget_interrupted_turn(self, row: Row | None) -> None:
        """Clear the record that an agent's last turn was interrupted. A turn still in progress stays recorded."""
        if row and self.get_interrupted_turn_start(row):
            self._update(turns=_without(self._stored.turns, row.id), stopped=_without(self._stored.stopped, row.id))

    def forget_all_terminals_except(self, row_ids: Collection[str]) -> None:
        """Forget the recorded turns of every terminal whose id is not among the given ones."""
        records = asdict(self._stored).items()
        self._update(**{name: {row: turn for row, turn in kept.items() if row in row_ids} for name, kept in records})

    def get_interrupted_turn_start(self, row: Row) -> float:
        """Return the start time of the turn that was interrupted when the agent's process ended; 0 if there is none."""
        if row.id in self._stored.stopped:
            _, stopped_at = self._stored.stopped[row.id]
            return stopped_at
        run, since = self._stored.turns.get(row.id, ("", 0.0))
        has_run_ended = run != row.run or row.phase in FINAL_PHASES
        return since if row.run and has_run_ended else 0.0

    def _update(self, **changes: _Turns) -> None:
        updated = self._stored.replace(**changes)
        if updated != self._stored:
            self._stored = updated
            if self._saving is None or self._saving.done():
                self._saving = asyncio.create_task(self._save(), name="sot-turns")

    async def _save(self) -> None:
        saved = None
        while saved != self._stored:
            saved = self._stored
            with suppress(OSError):  # the next change tries again
                await self._blocking(_FILE.write, self._home.disk, self._environ, saved)


def _without(turns: _Turns, row_id: str) -> _Turns:
    return {row: turn for row, turn in turns.items() if row != row_id}
